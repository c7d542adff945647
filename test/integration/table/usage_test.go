/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

// TestUsageAnswersInThreeClicks begins at the list for each question, and clicks only what is visible and labelled.
func TestUsageAnswersInThreeClicks(t *testing.T) {
	server := newTestServer(t)
	server.addEvents(usageEvents(time.Now())...)
	b := newBrowserIn(t, server, "America/Lima")
	follow := func(labels ...string) {
		t.Helper()
		b.navigate(server.url + "/?since=30d")
		for _, label := range labels {
			clickAndWaitForLoad(b, fmt.Sprintf(`//a[normalize-space(text()[1])=%q]`, label))
		}
	}

	// Who used what?
	follow("Usage", "team and model")
	b.assertText(".usage tbody tr", "search, llama", "300", "600,000")
	b.assertText(".period", "shop-00002")
	follow("Usage", "team and model", "risk, mistral")
	b.assertText(".fields", "team risk", "model mistral")
	b.assertText(".exchanges", "Question")

	// What did it cost?
	follow("Usage", "Cost")
	b.assertText(".measures [aria-current]", "2.04 EUR")
	b.assertText(".usage tbody tr", "search", "1.32 EUR")

	// Is the new Revision worse?
	follow("Usage", "Compare Revisions")
	b.assertText(".pairs summary", "shop-00002", "worse")
	follow("Usage", "shop-00002")
	b.assertText(".pairs summary", "shop-00002", "worse")
	b.assertText(".phases", "only the baseline", "both")
	b.waitUntil(`document.querySelectorAll(".rollout canvas").length === 3`)
	clickAndWaitForLoad(b, `//button[text()="Compare"]`)
	b.assertText(".pairs form", "Show all pairs")
	clickAndWaitForLoad(b, `//a[text()="both"]`)
	b.assertText(".fields", "shop-00001", "shop-00002")

	// A team keeps its color when it moves up, also in the list.
	color := func(path, team string) string {
		b.navigate(server.url + path)
		entry := fmt.Sprintf(`document.querySelector(".legend [title^=%s]")`, team)
		b.waitUntil(entry + ` !== null && document.querySelector("canvas") !== null`)
		return evaluate[string](b, `getComputedStyle(`+entry+`, "::before").backgroundColor`)
	}
	risk := color("/usage?since=30d", "risk")
	if search := color("/usage?since=30d", "search"); search == risk {
		t.Errorf("two teams have the color %s", risk)
	}
	for _, path := range []string{"/usage?team=risk&since=30d", "/?team=risk&since=30d"} {
		if got := color(path, "risk"); got != risk {
			t.Errorf("%s: got the color %s, want %s", path, got, risk)
		}
	}
}

const usagePrices = `
currency: EUR
models:
- {model: llama, input: 2, output: 4}
- {model: mistral, input: 2, output: 4}
`

// usageEvents has 600 requests of 20 days. In the last third, half go to a Revision that takes twice as long.
func usageEvents(now time.Time) []*cloudevents.Event {
	const count = 600
	var events []*cloudevents.Event
	for i := range count {
		team := []string{"search", "search", "search", "support", "support", "risk"}[i%6]
		model, input := "llama", "2000"
		if team != "search" {
			model, input = "mistral", "1000"
		}
		revision, duration := "shop-00001", 800+i*37%400
		if i >= count*2/3 && i/6%2 == 0 {
			revision, duration = "shop-00002", 2*duration
		}
		at := now.Add(-time.Duration(count-i) * 48 * time.Minute)
		attributes := []string{"subject", chatPath, "team", team, "revision", revision, "genairequestmodel", model}
		events = append(events,
			newEvent("request", i+1, at, `{"messages":[{"role":"user","content":"Question"}]}`, attributes...),
			newEvent("response", i+1, at, `{"choices":[{"message":{"content":"Answer"}}]}`, append(attributes,
				"statuscode", "200", "durationms", strconv.Itoa(duration),
				"genaiinputtokens", input, "genaioutputtokens", "100")...))
	}
	return events
}
