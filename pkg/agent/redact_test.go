/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestOnlyEventsAreRedacted(t *testing.T) {
	const body = `{"api_key":"kkkk","salary":7}`
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		received, _ := io.ReadAll(r.Body)
		if string(received) != body {
			t.Errorf("the model got %s", received)
		}
		_, _ = w.Write(received)
	})
	for settings, want := range map[string]string{
		"mode: all":                  `{"api_key":"***","salary":7}`,
		"profile: kserve":            `{"api_key":"***","salary":7}`,
		"redact: {fields: [salary]}": `{"api_key":"***","salary":"***"}`,
	} {
		t.Run(settings, func(t *testing.T) {
			h := newHarness(t, agenttest.WithModel(echo), agenttest.WithSettings(settings))
			if _, got := h.Post(predictPath, body); got != body {
				t.Errorf("the client got %s", got)
			}
			for _, e := range waitForNextExchange(h.Sink, 0) {
				if string(e.Data()) != want || e.Attribute("sidenoteredacted") != "data" {
					t.Errorf("got the event %s with the data %s, want %s", describeEvent(e), e.Data(), want)
				}
			}
		})
	}
}

func checkRuleCounts(t *testing.T, h *agenttest.Harness, want ...string) {
	t.Helper()
	var got []string
	for line := range strings.Lines(h.AdminBody("/metrics")) {
		if sample, isSample := strings.CutPrefix(line, "sidenote_events_redacted_total"); isSample {
			got = append(got, strings.TrimSpace(sample))
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the samples\n%q\nwant\n%q", got, want)
	}
}

func TestMetricCountsTheEventsOfEachRule(t *testing.T) {
	server := newFakeSettingsServer(t)
	server.setSettings("redact: {fields: [salary, slry], values: [email]}")
	h := newHarness(t, privateModel, agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	before := waitForStatus(t, h, "the rules apply", func(s admin.Status) bool { return s.Settings.Redacts })
	checkRuleCounts(t, h, `{rule="credentials",type="default"} 0`, `{rule="email",type="value"} 0`,
		`{rule="salary",type="field"} 0`, `{rule="slry",type="field"} 0`)

	// The response has an address too.
	h.Post(predictPath, `{"ann_salary": 7, "salary": 8, "to": ["a@example.com", "b@example.com"], "password": "pppp"}`)
	h.Sink.WaitForEvents(2)
	checkRuleCounts(t, h, `{rule="credentials",type="default"} 1`, `{rule="email",type="value"} 2`,
		`{rule="salary",type="field"} 1`, `{rule="slry",type="field"} 0`)

	server.setSettings("redact: {fields: [salary], patterns: ['BADGE=B-[0-9]+']}")
	waitForNewSettings(t, h, before)
	checkRuleCounts(t, h, `{rule="BADGE",type="pattern"} 0`, `{rule="credentials",type="default"} 1`,
		`{rule="salary",type="field"} 1`)
}

func TestMetricCountsWaitingEvents(t *testing.T) {
	server, sink := newFakeSettingsServer(t), agenttest.NewSink(t, agenttest.StartUnavailable)
	server.setSettings("{}")
	h := newHarness(t, privateModel, agenttest.WithSink(sink), agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	postPrivate(h)
	before := waitForStatus(t, h, "events are retried", func(s admin.Status) bool {
		return s.Events.Numbered == 2 && s.Events.Retried > 0
	})

	server.setSettings("redact: {values: [email]}")
	waitForNewSettings(t, h, before)
	sink.Recover()
	h.WaitIdle()

	checkRuleCounts(t, h, `{rule="credentials",type="default"} 0`, `{rule="email",type="value"} 2`)
}

func TestProcessLearnsOfRulesThatArriveLater(t *testing.T) {
	var redactsBodies atomic.Bool
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, _ io.Writer) agenttest.Instance {
		config, errs := loggerspec.ParseArguments(args)
		return agent.New(config, errs, agent.Environment{
			Logger: zap.NewNop(), Pod: event.Pod{Service: testService}, PollInterval: 10 * time.Millisecond,
			Listener: proxy, AdminListener: admin, OnSettings: redactsBodies.Store,
		})
	})
	server := newFakeSettingsServer(t)
	h := agenttest.NewHarness(t, launch, agenttest.WithArgs(server.urlFlag(testService), rootFlag))

	for _, step := range []struct {
		settings string
		want     bool
	}{
		{"{}", false},
		{"redact: {pseudonyms: [userid]}", false},
		{"redact: {values: [email]}", true},
		{"off: true", true}, // Waiting events must still comply.
		{"{redact: {values: [email]}, payload: None}", false},
	} {
		before := waitForStatus(t, h, "it answers", func(admin.Status) bool { return true }).Settings.AppliedAt
		server.setSettings(step.settings)
		waitForStatus(t, h, "the settings apply", func(s admin.Status) bool { return s.Settings.AppliedAt.After(before) })
		if got := redactsBodies.Load(); got != step.want {
			t.Errorf("%s: got redactsBodies %t, want %t", step.settings, got, step.want)
		}
	}
}

// Patterns that cannot be compiled might have matched the path, so it must not leave either.
func TestExcessPatternsOmitBodiesAndHideThePath(t *testing.T) {
	var spec loggerspec.Spec
	spec.Redact = &loggerspec.Redact{Patterns: []string{"BADGE=B-[0-9]+", "LONG=" + strings.Repeat("[a-z]{1000}", 101)}}
	settings, _ := loggerspec.Resolve(spec, metadata.Object{}, loggerspec.DefaultPolicy())
	h := newHarness(t, privateModel, agenttest.WithSettings(string(settings.Marshal())))

	h.Post("/v1/models/B-123:predict?badge=B-123", privateRequest)

	for _, e := range waitForNextExchange(h.Sink, 0) {
		checkPayloadOmitted(t, e)
		if strings.Contains(e.String(), "B-123") {
			t.Errorf("got the badge in the event %s", e)
		}
	}
}
