/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var knownModels = []table.Model{
	{Namespace: "team-b", Source: "local", AgentURL: "http://127.0.0.1:7000"},
	{
		Namespace: "team-a", Source: "local", AgentURL: "http://127.0.0.1:80",
		ServerURLs: []string{"http://localhost:8000", "https://192.0.2.1"},
	},
	{Namespace: "team-a", Source: "stopped", ServerURLs: []string{"http://localhost:9000"}},
}

func TestModelURL(t *testing.T) {
	for _, test := range []struct{ namespace, source, want string }{
		{"team-a", "local", "http://127.0.0.1:80"},
		{"team-a", "stopped", "http://stopped.team-a.svc"},
		{"team-a", "fraud-predictor", "http://fraud-predictor.team-a.svc"},
		{"team-a", "http://localhost:9081/", "http://fraud.team-a.svc"},
		{"", "fraud-predictor", PlaceholderURL},
		{"team-a", "example.com?", PlaceholderURL},
		{"example.com#", "fraud-predictor", PlaceholderURL},
	} {
		x := &table.Exchange{Namespace: test.namespace, Source: test.source, Service: "fraud"}
		if got := ModelURL(knownModels, x); got != test.want {
			t.Errorf("%s in %s: got %s, want %s", test.source, test.namespace, got, test.want)
		}
	}
}

func TestIsSameModel(t *testing.T) {
	const inCluster = "my-model-predictor-default"
	for _, test := range []struct {
		source, target string
		want           bool
	}{
		{inCluster, "http://my-model", true},
		{inCluster, "http://my-model.", true},
		{inCluster, "http://my-model.team-a", true},
		{inCluster, "https://My-Model.team-a.example.com", true},
		{inCluster, "https://my-model-team-a.example.com", true},
		{inCluster, "http://my-model-predictor-default.team-a.svc:8080", true},
		{inCluster, "http://my-model.team-b", false},
		{inCluster, "http://my-model-2.team-a", false},
		{inCluster, "http://127.0.0.1", false},
		{"local", "http://localhost", true},
		{"local", "http://[::1]:80/", true},
		{"local", "http://127.0.0.1:8000/v1", true},
		{"local", "https://192.0.2.1:443", true},
		{"local", "https://192.0.2.2", false},
		{"local", "https://localhost", false},
		{"local", "http://localhost:7000", false},
		{"stopped", "http://localhost:9000", true},
		{"stopped", "http://localhost", false},
	} {
		x := &table.Exchange{Namespace: "team-a", Service: "my-model", Source: test.source}
		if got := IsSameModel(knownModels, x, mustParseURL(t, test.target)); got != test.want {
			t.Errorf("%s at %s: got %t, want %t", test.source, test.target, got, test.want)
		}
	}
}

func TestRenamesModel(t *testing.T) {
	for _, test := range []struct {
		path, request, name string
		want                bool
	}{
		{chatPath, `{"model":"a"}`, "b", true},
		{chatPath, `{"model":"a"}`, "a", false},
		{chatPath, `{"model":"a"}`, "", false},
		{chatPath, `{"messages":[]}`, "b", false},
		{predictPath, `{}`, "n", true},
		{predictPath, `{}`, "m", false},
	} {
		if got := RenamesModel(newExchange(test.path, test.request, "1"), test.name); got != test.want {
			t.Errorf("%s %s as %q: got %t, want %t", test.path, test.request, test.name, got, test.want)
		}
	}
}
