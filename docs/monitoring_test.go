/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	metricName = regexp.MustCompile(`\b(sidenote|kn)_\w+`)
	alertName  = regexp.MustCompile(`alert: (\w+)`)
)

// A query for an unknown metric returns no data and no error, so a stale name would silently disable an alert.
func TestReferencedMetricsExist(t *testing.T) {
	reference := readFile(t, "docs/reference/metrics.md") + readFile(t, "docs/table/metrics.md")
	for _, path := range []string{
		"config/monitoring/rules.yaml",
		"config/monitoring/dashboards/sidenote.json",
		"docs/guides/check.md",
		"docs/concepts/delivery.md",
		"docs/guides/sizing.md",
		"docs/table/access.md",
		"docs/reference/delivery.md",
		"docs/reference/filtering.md",
		"docs/table/operate.md",
		"docs/table/api.md",
		"docs/reference/events.md",
	} {
		names := metricName.FindAllString(readFile(t, path), -1)
		if len(names) == 0 {
			t.Errorf("%s: got no metric names, want at least one", path)
		}
		for _, name := range names {
			name = strings.TrimSuffix(name, "_bucket")
			if !strings.Contains(reference, "| `"+name+"` |") {
				t.Errorf("%s refers to %s, which is not in the metrics reference", path, name)
			}
		}
	}
}

func TestEveryAlertHasRunbook(t *testing.T) {
	rules := readFile(t, "config/monitoring/rules.yaml")

	alerts := alertName.FindAllStringSubmatch(rules, -1)
	if len(alerts) == 0 {
		t.Fatal("got no alerts, want at least one")
	}
	for _, alert := range alerts {
		anchor := strings.ToLower(alert[1])
		runbookURL := regexp.MustCompile(`/(docs/\S+)#` + anchor + `\n`).FindStringSubmatch(rules)
		if runbookURL == nil {
			t.Errorf("the alert %s has no runbook_url that ends in #%s", alert[1], anchor)
			continue
		}
		if page := runbookURL[1]; !slices.Contains(headingAnchors(readFile(t, page)), anchor) {
			t.Errorf("%s has no heading for the alert %s", page, alert[1])
		}
	}
}

func TestPodMonitorSkipsKServesAgent(t *testing.T) {
	manifest, err := os.ReadFile("../config/monitoring/podmonitors.yaml")
	if err != nil {
		t.Fatal(err)
	}
	firstRegex := regexp.MustCompile(`regex: (.*)`).FindSubmatch(manifest)[1]
	keep := regexp.MustCompile("^(?:" + string(firstRegex) + ")$")
	for sourceLabels, want := range map[string]bool{
		"sidenote-agent;mirror/agent;;":                          true,
		"agent;sidenote/agent-kserve;true;":                      true,
		"agent;sidenote/agent-kserve;true;http://sink#sidenote":  true,
		"agent;sidenote/agent-kserve;true;http://sidenote-table": false,
		"agent;sidenote/agent-kserve;;":                          false,
		"agent;kserve/agent;true;http://sink#sidenote":           false,
	} {
		if got := keep.MatchString(sourceLabels); got != want {
			t.Errorf("%s: got %t, want %t", sourceLabels, got, want)
		}
	}
}
