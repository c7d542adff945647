/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestMonitoringAsksForMetricsThatExist: Prometheus gives nothing for others, and says nothing. The tests of the
// agent and of the controllers compare these names with what they serve.
func TestMonitoringAsksForMetricsThatExist(t *testing.T) {
	known := read(t, ".md")["../docs/guides/troubleshooting.md"]
	for _, file := range []string{"rules.yaml", "sidenote.json"} {
		text, err := os.ReadFile("../config/monitoring/" + file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\b(sidenote|kn)_\w+`).FindAllString(string(text), -1)
		if len(names) == 0 {
			t.Errorf("%s asks for nothing", file)
		}
		for _, name := range names {
			if !strings.Contains(known, "`"+name) {
				t.Errorf("%s asks for %s, which docs/guides/troubleshooting.md lacks", file, name)
			}
		}
	}
}

// TestEachAlertHasItsCauseAndRemedy under a heading with its name.
func TestEachAlertHasItsCauseAndRemedy(t *testing.T) {
	page := read(t, ".md")["../docs/guides/troubleshooting.md"]
	rules, err := os.ReadFile("../config/monitoring/rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, alert := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(string(rules), -1) {
		anchor := strings.ToLower(alert[1])
		if !anchors(page)[anchor] || !strings.Contains(string(rules), "docs/guides/troubleshooting.md#"+anchor+"\n") {
			t.Errorf("the alert %s leads to no heading", alert[1])
		}
	}
}
