/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package alerts checks that rules_test.yaml covers every alert. It needs no promtool: make alerts runs the cases.
package alerts

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// firingSelector selects one alert while it fires.
var firingSelector = regexp.MustCompile(`ALERTS\{alertname="(\w+)", alertstate="firing"\}`)

// scenario is one test of promtool. See https://prometheus.io/docs/prometheus/latest/configuration/unit_testing_rules.
type scenario struct {
	Name       string
	Inputs     []input `json:"input_series"`
	AlertTests []struct {
		AlertName string
		Alerts    []any `json:"exp_alerts"`
	} `json:"alert_rule_test"`
	QueryTests []struct {
		Expr    string
		Samples []any `json:"exp_samples"`
	} `json:"promql_expr_test"`
}

type input struct{ Series string }

type expectation struct {
	alert string
	fires bool
}

func (s scenario) expectations() []expectation {
	var all []expectation
	for _, test := range s.AlertTests {
		all = append(all, expectation{alert: test.AlertName, fires: len(test.Alerts) > 0})
	}
	for _, test := range s.QueryTests {
		if match := firingSelector.FindStringSubmatch(test.Expr); match != nil {
			all = append(all, expectation{alert: match[1], fires: len(test.Samples) > 0})
		}
	}
	return all
}

// feeds reports whether an expression names a metric of the scenario. The name of a recording rule contains its
// metric's name.
func (s scenario) feeds(expression string) bool {
	return slices.ContainsFunc(s.Inputs, func(in input) bool {
		metric, _, _ := strings.Cut(in.Series, "{")
		return regexp.MustCompile(`\b` + regexp.QuoteMeta(metric) + `\b`).MatchString(expression)
	})
}

func TestEveryAlertHasBothCases(t *testing.T) {
	expressions := readAlerts(t)
	var file struct{ Tests []scenario }
	readYAML(t, "rules_test.yaml", &file)

	isCovered := make(map[expectation]bool)
	for _, s := range file.Tests {
		for _, e := range s.expectations() {
			// promtool agrees that an alert is silent even if the alert does not exist, or gets no input.
			if !s.feeds(expressions[e.alert]) {
				t.Errorf("%q: the alert %s does not exist, or reads none of the input series", s.Name, e.alert)
			}
			isCovered[e] = true
		}
	}
	for alert := range expressions {
		if !isCovered[expectation{alert: alert, fires: true}] {
			t.Errorf("rules_test.yaml needs a case in which %s fires", alert)
		}
		if !isCovered[expectation{alert: alert, fires: false}] {
			t.Errorf("rules_test.yaml needs a case in which %s does not fire", alert)
		}
	}
}

// readAlerts returns the expression of each alert in config/monitoring, keyed by the alert's name.
func readAlerts(t *testing.T) map[string]string {
	t.Helper()
	paths, err := filepath.Glob("../../../config/monitoring/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	expressions := make(map[string]string)
	for _, path := range paths {
		var manifest struct {
			Spec struct {
				Groups []struct {
					Rules []struct{ Alert, Expr string }
				}
			}
		}
		readYAML(t, path, &manifest)
		for _, group := range manifest.Spec.Groups {
			for _, rule := range group.Rules {
				if rule.Alert != "" {
					expressions[rule.Alert] = rule.Expr
				}
			}
		}
	}
	return expressions
}

func readYAML(t *testing.T, path string, into any) {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(content, into); err != nil {
		t.Fatalf("parse %s: %v", path, err)
	}
}
