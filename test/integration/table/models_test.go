/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// isInSight evaluates whether the middle of the element that a CSS selector matches can be seen without scrolling.
func isInSight(selector string) string {
	return fmt.Sprintf(`(element => {
		const box = element.getBoundingClientRect();
		return element.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2));
	})(document.querySelector(%q))`, selector)
}

func TestLongNamesLeaveTheNumbersInSight(t *testing.T) {
	server := newTestServer(t)
	events := usageEvents(time.Now())
	for _, event := range events {
		event.SetExtension("team", fmt.Sprint(event.Extensions()["team"], "_", strings.Repeat("t", 30)))
		event.SetExtension("revision", fmt.Sprint(strings.Repeat("r", 52), event.Extensions()["revision"]))
		event.SetExtension("inferenceservicename", strings.Repeat("s", 52))
	}
	server.addEvents(events...)
	b := newBrowser(t)
	b.navigate(server.loginURL())

	const listCutTables = `[...document.querySelectorAll(".table-frame.usage")]
		.map(frame => frame.scrollWidth - frame.clientWidth)`
	for _, path := range []string{"/models?since=30d", "/usage?since=30d&_by=team,service", "/usage?since=30d&_by=revision"} {
		b.navigate(server.url + path)
		if hidden := evaluate[[]int](b, listCutTables); len(hidden) == 0 || strings.Trim(fmt.Sprint(hidden), "[0 ]") != "" {
			t.Errorf("%s: the tables hide %v px, want none", path, hidden)
		}
	}
}

func TestFeatureLeadsToTheBadCell(t *testing.T) {
	const requests, rows, features, badRow, badFeature = 4, 300, 80, 200, 70

	server := newTestServer(t)
	start := time.Now().Add(-time.Hour)
	for n := range requests {
		var instances []string
		for row := range rows {
			cells := make([]string, features)
			for feature := range cells {
				cells[feature] = fmt.Sprint(1000 + (row*7+feature)%50)
			}
			if n >= requests/2 && row >= badRow {
				cells[badFeature] = `"1005"`
			}
			instances = append(instances, "["+strings.Join(cells, ",")+"]")
		}
		at := start.Add(time.Duration(n) * time.Minute)
		attributes := []string{"subject", "/v1/models/my-model:predict", "statuscode", "200"}
		server.addEvents(
			newEvent("request", n+1, at, `{"instances":[`+strings.Join(instances, ",")+`]}`, attributes...),
			newEvent("response", n+1, at, `{"predictions":[`+strings.Repeat("0,", rows-1)+`1]}`, attributes...))
	}
	b := newBrowser(t)
	b.navigate(server.loginURL())

	b.navigate(server.url + "/features")
	b.loadPage(chromedp.Click(`//a[text()="feature_70"]`))
	b.assertText(".feature-requests tbody tr", `"1005"`, "in row 200")
	b.navigateToLink(".feature-requests a")
	b.assertText("#cell", `"1005"`)
	if !evaluate[bool](b, isInSight("#cell")) {
		t.Error("the bad cell is out of sight")
	}
}
