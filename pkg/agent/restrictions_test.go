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

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const privateRequest = `{"user":"ann","mail":"ann@example.com"}`

// postPrivate sends privateRequest to a model that echoes it.
func postPrivate(h *agenttest.Harness) {
	header := http.Header{
		"Content-Type": {contentTypeJSON}, "X-No-Log": {"1"}, "X-Tenant": {"north"}, "X-Session-Id": {"s-1"},
	}
	h.Do(http.MethodPost, predictPath, header, strings.NewReader(privateRequest))
}

var privateModel = agenttest.WithModel(respondWith(http.StatusOK, contentTypeJSON, `["ann@example.com"]`))

// describePrivate returns the sorted summaries of the events of postPrivate.
func describePrivate(events []agenttest.Event) (summaries []string) {
	for _, e := range events {
		if e.Kind() == "report" {
			continue
		}
		summary := e.Kind()
		for _, name := range []string{"omitted", "unpaired", "team", "tenant", "mail", "sessionid", "knativeerrordata"} {
			if value := e.Attribute(name); value != "" {
				summary += " " + name + "=" + value
			}
		}
		switch data := string(e.Data()); {
		case strings.Contains(data, "ann@example.com"):
			summary += " body"
		case data != "":
			summary += " redacted"
		}
		summaries = append(summaries, summary)
	}
	slices.Sort(summaries)
	return summaries
}

func checkPrivate(t *testing.T, sink *agenttest.Sink, want ...string) {
	t.Helper()
	if got := describePrivate(sink.Events()); !slices.Equal(got, want) {
		t.Errorf("got events\n%q\nwant\n%q", got, want)
	}
}

func waitForHeldEvents(t *testing.T, h *agenttest.Harness) {
	t.Helper()
	waitForStatus(t, h, "both events wait", func(s admin.Status) bool { return s.Settings.Waiting && s.Unbuilt.Count == 2 })
}

// When a Revision scales from zero, its arguments may be long outdated.
func TestNewPodFollowsFirstSettings(t *testing.T) {
	whole := []string{"request sessionid=s-1 body", "response sessionid=s-1 body"}
	banned := []string{"request omitted=policy", "response omitted=policy"}
	tests := []struct {
		name, arguments, settings string
		want                      []string
	}{
		{"nothing has changed", "{}", "{}", whole},
		{"ban", "fields: {mail: mail}", "{payload: None, fields: {mail: mail}}", banned},
		{"ban lifted", "payload: None", "{}", whole},
		{"logging turned on", "off: true", "{}", whole},
		{"logging turned off", "{}", "off: true", nil},
		{"opt-out", "{}", "payloadOptOutHeader: X-No-Log", banned},
		{"opt-out that the caller has not used", "{}", "payloadOptOutHeader: X-Other", whole},
		{"path excluded", "{}", "paths: [/v2/*]", nil},
		{"path included", "paths: [/v2/*]", "{}", whole},
		{"mode", "mode: request", "mode: response", []string{"response unpaired=true sessionid=s-1 body"}},
		{"sampling", "{}", "sampling: {percent: 0.000001}", nil},
		{"ban in KServe's format", "profile: kserve", "{profile: kserve, payload: None}", nil},
		{
			"redaction", "{}", "redact: {values: [email]}",
			[]string{"request sessionid=s-1 redacted", "response sessionid=s-1 redacted"},
		},
		{"exception", "{}", "redact: {values: [email], keep: [ann@example.com]}", whole},
		{
			"exception of only one source", "{}",
			"redact: {values: [email]}, redactSources: [{values: [email], keep: [ann@example.com]}, {values: [email]}]",
			[]string{"request sessionid=s-1 redacted", "response sessionid=s-1 redacted"},
		},
		{
			"attributes", "{metadata: {team: search}, fields: {mail: mail}}", "{metadata: {team: ads}, headers: {tenant: X-Tenant}}",
			[]string{"request team=ads tenant=north sessionid=s-1 body", "response team=ads tenant=north sessionid=s-1 body"},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			server, newSink := newFakeSettingsServer(t), agenttest.NewSink(t)
			h := newHarness(t, privateModel, agenttest.WithSettings(test.arguments),
				agenttest.WithArgs(server.urlFlag(testService), rootFlag))
			postPrivate(h)
			waitForHeldEvents(t, h)

			settings := test.settings
			if strings.HasPrefix(settings, "{") {
				settings = settings[1 : len(settings)-1]
			}
			server.setSettings("{sink: {url: '" + newSink.URL + "'}, " + settings + "}")
			status := h.WaitIdle()

			checkPrivate(t, h.Sink)
			checkPrivate(t, newSink, test.want...)
			if len(status.Events.Lost) > 0 {
				t.Errorf("got the losses %v, want none", status.Events.Lost)
			}
		})
	}
}

func TestNewPodShutsDownWithoutSettings(t *testing.T) {
	server := newFakeSettingsServer(t)
	settingsURL := strings.Replace(server.urlFlag(testService), "://", "://sidecar:secret-key@", 1)
	server.Close()
	h := newHarness(t, privateModel, agenttest.WithSettings("fields: {mail: mail}"), agenttest.WithArgs(settingsURL, rootFlag))
	postPrivate(h)
	waitForHeldEvents(t, h)
	waitForStatus(t, h, "a poll has failed", func(s admin.Status) bool { return s.Settings.Polls.IsFailing() })

	h.Terminate()
	h.Wait()

	checkPrivate(t, h.Sink, "request omitted=settings", "response omitted=settings")
	if logs := h.Logs.String(); strings.Contains(logs, "secret-key") {
		t.Errorf("got the key in the log:\n%s", logs)
	}
}

// The first poll hangs until the shutdown cancels it, so only a poll after that can get the settings.
func TestNewPodPollsOnceMoreAtShutdown(t *testing.T) {
	server := newFakeSettingsServer(t)
	server.setSettings("metadata: {team: ads}")
	server.impostor.Store(new(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		server.impostor.Store(nil)
		<-r.Context().Done()
	})))
	h := newHarness(t, privateModel, agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	postPrivate(h)
	agenttest.Eventually(t, "the first poll hangs", func() bool { return server.impostor.Load() == nil })

	h.Terminate()
	h.Wait()

	checkPrivate(t, h.Sink, "request team=ads sessionid=s-1 body", "response team=ads sessionid=s-1 body")
}

func TestRestrictionsReachWaitingEvents(t *testing.T) {
	const listed = "metadata: {team: ads}, headers: {tenant: X-Tenant}, fields: {mail: mail}"
	const all = " team=ads tenant=north mail=ann@example.com sessionid=s-1"
	const banned = " omitted=policy team=ads tenant=north"
	tests := []struct {
		name, settings string
		// request and response are what follows the kind in the summaries.
		request, response string
	}{
		{"none", listed + ", streams: frames", all + " body", all + " body"},
		{"ban", listed + ", payload: None", banned, banned},
		{"ban of an invalid logger", "off: true, payload: None", banned, banned},
		{"logging turned off", "off: true", all + " body", all + " body"},
		{"sink refused", "off: true, sinkRefused: true", banned, banned},
		{"opt-out", listed + ", payloadOptOutHeader: x-no-log", banned, banned},
		{"opt-out that the caller has not used", listed + ", payloadOptOutHeader: X-No", all + " body", all + " body"},
		{"path", listed + ", paths: ['!*:predict']", banned, banned},
		{"mode", listed + ", mode: request", all + " body", banned},
		{"attributes unlisted", "metadata: {}", " sessionid=s-1 body", " sessionid=s-1 body"},
		{
			"denied", listed + ", deniedValues: ['@', '^north$'], deniedHeaders: [X-Session-Id]",
			" team=ads body", " team=ads body",
		},
		{
			"redaction", listed + ", redact: {values: [email]}",
			" team=ads tenant=north mail=<EMAIL_ADDRESS> sessionid=s-1 redacted",
			" team=ads tenant=north mail=<EMAIL_ADDRESS> sessionid=s-1 redacted",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			server, sink := newFakeSettingsServer(t), agenttest.NewSink(t, agenttest.StartUnavailable)
			server.setSettings("{" + listed + "}")
			h := newHarness(t, privateModel, agenttest.WithSink(sink), agenttest.WithArgs(server.urlFlag(testService), rootFlag))
			postPrivate(h)
			before := waitForStatus(t, h, "events are retried", func(s admin.Status) bool {
				return s.Events.Numbered == 2 && s.Events.Retried > 0
			})

			server.setSettings("{" + test.settings + "}")
			waitForNewSettings(t, h, before)
			sink.Recover()
			h.WaitIdle()

			checkPrivate(t, sink, "request"+test.request, "response"+test.response)
		})
	}
}

// waitForNewSettings returns once newer settings apply, and no attempt of the former ones is in flight.
func waitForNewSettings(t *testing.T, h *agenttest.Harness, before admin.Status) {
	t.Helper()
	waitForStatus(t, h, "the new settings apply", func(s admin.Status) bool {
		return s.Settings.AppliedAt.After(before.Settings.AppliedAt) && s.Sink.WaitingSeconds == 0
	})
}

func TestBanReachesDeadLetters(t *testing.T) {
	quote := func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		http.Error(w, privateRequest, http.StatusBadRequest)
	}
	server, deadLetterSink := newFakeSettingsServer(t), agenttest.NewSink(t, agenttest.StartUnavailable)
	delivery := "delivery: {deadLetterSink: {url: '" + deadLetterSink.URL + "'}}"
	server.setSettings(delivery)
	h := newHarness(t, privateModel, agenttest.WithSinkResponder(quote), agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	postPrivate(h)
	before := waitForStatus(t, h, "both events are dead letters", func(s admin.Status) bool {
		return h.Sink.AttemptCount() == 2 && s.Sink.WaitingSeconds == 0 && deadLetterSink.AttemptCount() >= 2
	})

	server.setSettings(delivery + "\npayload: None")
	waitForNewSettings(t, h, before)
	attempts := deadLetterSink.AttemptCount()
	agenttest.Eventually(t, "both are tried again", func() bool { return deadLetterSink.AttemptCount() >= attempts+2 })
	deadLetterSink.Recover()
	status := h.WaitIdle()

	checkPrivate(t, deadLetterSink, "request omitted=policy", "response omitted=policy")
	if got := status.Omitted["policy"]; got != 2 {
		t.Errorf("got %d events counted as omitted, want 2", got)
	}
}

func TestBanLosesWaitingEventsInKServeFormat(t *testing.T) {
	server, sink := newFakeSettingsServer(t), agenttest.NewSink(t, agenttest.StartUnavailable)
	server.setSettings("profile: kserve")
	h := newHarness(t, privateModel, agenttest.WithSink(sink), agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	postPrivate(h)
	waitForStatus(t, h, "both events wait", func(s admin.Status) bool { return s.Events.Pending == 2 })

	server.setSettings("{profile: kserve, payload: None}")

	if lost := h.WaitIdle().Events.Lost; lost["policy"] != 2 {
		t.Errorf("got the losses %v, want 2 for policy", lost)
	}
}

// The spool of an earlier process also waits for the controller, and remembers who has opted out.
func TestRestrictionsReachTheSpoolAfterRestart(t *testing.T) {
	for settings, want := range map[string]string{
		"{}":                            " sessionid=s-1 body",
		"payload: None":                 " omitted=policy",
		"payloadOptOutHeader: X-No-Log": " omitted=policy",
		"redact: {values: [email]}":     " sessionid=s-1 redacted",
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			server, sink := newFakeSettingsServer(t), agenttest.NewSink(t, agenttest.StartUnavailable)
			server.setSettings("{}")
			h := newHarness(t, privateModel, agenttest.WithSink(sink),
				agenttest.WithArgs(server.urlFlag(testService), rootFlag, "--spool-dir="+t.TempDir()))
			postPrivate(h)
			waitForStatus(t, h, "both events are spooled", func(s admin.Status) bool { return s.Events.Spooled == 2 })

			h.Kill()
			h.Wait()
			server.settingsYAML.Store(nil)
			h.Restart()
			waitForStatus(t, h, "the spool is read", func(s admin.Status) bool { return s.MemoryUsed > 0 })
			sink.Recover()
			server.setSettings(settings)
			h.WaitIdle()

			checkPrivate(t, sink, "request"+want, "response"+want)
		})
	}
}
