/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"encoding/json"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"sigs.k8s.io/yaml"

	"github.com/sidenote-dev/sidenote/pkg/dev/filter"
)

func TestTriggerSelectsTheSameEventsAsTheFilter(t *testing.T) {
	events := []map[string]string{
		{"inferenceservicename": "fraud", "team": "risk", "statuscode": "200", "type": "response"},
		{"inferenceservicename": "fraud", "team": "risk", "statuscode": "503", "type": "failure"},
		{"inferenceservicename": "fraud", "team": "search", "statuscode": "500", "type": "failure"},
		{"source": "plain", "team": "risk", "statuscode": "404", "type": "failure"},
		{"inferenceservicename": "chat", "genairesponsemodel": "llama", "statuscode": "200", "type": "response"},
	}
	tests := map[string]struct {
		wantEvents  []int
		wantDropped string
	}{
		"":                       {wantEvents: []int{0, 1, 2, 3, 4}},
		"service=fraud":          {wantEvents: []int{0, 1, 2}},
		"service=plain":          {wantEvents: []int{3}},
		"team=risk&status=5xx":   {wantEvents: []int{1}},
		"status=404":             {wantEvents: []int{3}},
		"failed=true&team=risk":  {wantEvents: []int{1, 3}},
		"failed=false":           {wantEvents: []int{0, 4}},
		"model=llama":            {wantEvents: []int{4}},
		"metadata.team=search":   {wantEvents: []int{2}},
		"team=risk&text=hi&id=1": {wantEvents: []int{0, 1, 3}, wantDropped: "id, text"},
		"since=1h&trace_id=1":    {wantEvents: []int{0, 1, 2, 3, 4}, wantDropped: "since, trace_id"},
	}
	c := newClient(t, newStore())
	for query, tc := range tests {
		p := c.get("/trigger?" + query)
		var trigger struct {
			Spec struct{ Filters []json.RawMessage }
		}
		if err := yaml.Unmarshal([]byte(p.find(`<pre id="yaml"[^>]*>(.*?)</pre>`)), &trigger); err != nil {
			t.Fatal(err)
		}

		var delivered []int
		for i, attributes := range events {
			if passesFilters(t, trigger.Spec.Filters, attributes) {
				delivered = append(delivered, i)
			}
		}
		assertEqual(t, query+": delivered events", delivered, tc.wantEvents)
		assertEqual(t, query+": dropped conditions", p.find(`cannot express: ([^.]*)`), tc.wantDropped)
	}
}

func passesFilters(t *testing.T, expressions []json.RawMessage, attributes map[string]string) bool {
	t.Helper()
	event := cloudevents.New()
	for name, value := range attributes {
		event.SetExtension(name, value)
	}
	event.SetSource(attributes["source"])
	event.SetType("io.kubeflow.serving.inference." + attributes["type"])

	for _, expression := range expressions {
		compiled, err := filter.Compile(string(expression))
		if err != nil {
			t.Fatal(err)
		}
		if !compiled.Matches(&event) {
			return false
		}
	}
	return true
}
