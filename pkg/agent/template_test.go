/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// sidenote check predicts from the templates what a Trigger receives, so they must describe the real events.
func TestTemplatesDescribeEvents(t *testing.T) {
	const common = "metadata: {team: risk, city: 東京}\nheaders: {tenant: X-Tenant}\nnamespace: ns\ninferenceService: m"
	extras := []string{
		"mode: all", "mode: request", "mode: response", "profile: kserve", "profile: kserve\nmode: response",
		"fields: {asked: model}", "usageEvents: true\nmode: response",
	}
	for _, extra := range extras {
		t.Run(extra, func(t *testing.T) {
			model := http.NewServeMux()
			model.Handle(chatPath, respondWith(http.StatusOK, contentTypeSSE, readTestdata(t, "chat.sse")))
			model.Handle(predictPath, respondWith(http.StatusOK, contentTypeJSON, "{}"))
			h := newHarness(t, agenttest.WithModel(model), agenttest.WithSettings(common, extra))
			header := http.Header{"X-Tenant": {"a"}, "X-Request-Id": {"r"}, "Content-Type": {contentTypeJSON}}
			for _, path := range []string{chatPath, predictPath + "?version=1&key=k", "/missing"} {
				h.Do(http.MethodPost, path, header, strings.NewReader(`{"model":"m-1"}`))
			}
			h.WaitIdle()
			h.Terminate()

			settings, err := agentconfig.ParseSettings([]byte(common + "\n" + extra))
			if err != nil {
				t.Fatal(err)
			}
			settings.Service = agenttest.Source
			builder := event.NewBuilder(settings, event.Pod{})
			templates := builder.ExchangeTemplates()
			if report, ok := builder.ReportTemplate(); ok {
				templates = append(templates, report)
				h.Sink.WaitForKind(report.Kind)
			}
			checkTemplates(t, templates, h.Sink.Events())
		})
	}
}

func checkTemplates(t *testing.T, templates []event.Template, events []agenttest.Event) {
	t.Helper()
	seenTypes := make(map[string]bool)
	for _, e := range events {
		seenTypes[e.Type()] = true
		i := slices.IndexFunc(templates, func(template event.Template) bool { return template.Fixed["type"] == e.Type() })
		if i < 0 {
			t.Fatalf("no template has the type %s", e.Type())
		}

		fixedCount := 0
		for name, value := range event.Attributes(&e.Event) {
			want, isFixed := templates[i].Fixed[name]
			if isFixed && value == want {
				fixedCount++
			} else if !slices.Contains(templates[i].Varying, name) {
				t.Errorf("%s: got %s=%q, want %q", e.Type(), name, value, want)
			}
		}
		if fixedCount != len(templates[i].Fixed) {
			t.Errorf("got event %v, want the attributes %v", e, templates[i].Fixed)
		}
	}
	if len(seenTypes) != len(templates) {
		t.Errorf("got events of the types %v, want %d types", seenTypes, len(templates))
	}
}
