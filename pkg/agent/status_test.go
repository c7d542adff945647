/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// waitForStatus returns the first response of /status that satisfies condition.
func waitForStatus(
	t *testing.T, h *agenttest.Harness, description string, condition func(admin.Status) bool,
) admin.Status {
	t.Helper()
	var status admin.Status
	agenttest.Eventually(t, description, func() bool {
		status = admin.Status{}
		if err := json.Unmarshal([]byte(h.AdminBody("/status")), &status); err != nil {
			t.Fatal(err)
		}
		return condition(status)
	})
	return status
}

func isSinkFailing(status admin.Status) bool { return status.Sink.IsFailing() }

func TestStatusHasLastDeliveryError(t *testing.T) {
	forbid := func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "secret-response", http.StatusForbidden)
	}
	sink := agenttest.NewSink(t, agenttest.WithResponder(forbid))
	deadLetterSink := agenttest.NewSink(t)
	h := newHarness(t, agenttest.WithoutSink, agenttest.WithArgs("--metadata=team=secret-value"), agenttest.WithSettings(
		"sink: {url: '"+sink.URL+"/secret-path?secret-query'}",
		"delivery: {deadLetterSink: {url: '"+deadLetterSink.URL+"'}}",
	))

	h.Post(predictPath, `"secret-payload"`)
	failing := waitForStatus(t, h, "both events are dead letters", func(s admin.Status) bool {
		return s.Events.DeadLettered == 2
	})
	if got := failing.Sink; got.ConsecutiveErrors != 2 || !got.LastSuccess.IsZero() {
		t.Errorf("got %+v, want 2 errors and no success: a dead letter is not a delivery", got)
	}
	lastError := failing.Sink.LastError
	if lastError.Reason != egress.ReasonStatus || lastError.Status != http.StatusForbidden || lastError.Time.IsZero() {
		t.Errorf("got last error %+v, want status 403 with a time", lastError)
	}
	if body := h.AdminBody("/status"); strings.Contains(body, "secret") {
		t.Errorf("the status reveals a secret: %s", body)
	}

	sink.SetResponder(agenttest.Accept)
	h.Post(predictPath, "{}")
	recovered := waitForStatus(t, h, "both events are sent", func(s admin.Status) bool { return s.Events.Sent == 2 })
	if got := recovered.Sink; got.IsFailing() || got.LastSuccess.IsZero() || !got.LastError.Time.Equal(lastError.Time) {
		t.Errorf("got %+v, want a success and the earlier error", got)
	}
}

func TestStatusClassifiesDeliveryErrors(t *testing.T) {
	certificate, _ := agenttest.NewCertificate(t, time.Now().Add(time.Hour))
	tests := []struct {
		url     string
		timeout string
		want    egress.Reason
	}{
		{url: "http://127.0.0.1:1", timeout: "1m", want: egress.ReasonRefused},
		{url: "http://0.0.0.0:1", timeout: "1m", want: egress.ReasonForbidden},
		{url: agenttest.NewSink(t, agenttest.WithTLS(certificate)).URL, timeout: "1m", want: egress.ReasonTLS},
		{url: agenttest.NewSink(t, agenttest.WithResponder(agenttest.Hang)).URL, timeout: "20ms", want: egress.ReasonTimeout},
	}
	for _, test := range tests {
		t.Run(string(test.want), func(t *testing.T) {
			h := newHarness(t, agenttest.WithoutSink, agenttest.WithSettings(
				"sink: {url: '"+test.url+"'}",
				"delivery: {retry: 0, timeout: "+test.timeout+"}",
			))
			h.Post(predictPath, "{}")
			got := waitForStatus(t, h, "an attempt fails", isSinkFailing).Sink.LastError
			if got.Reason != test.want || got.Status != 0 {
				t.Errorf("got %+v, want the reason %s and no status", got, test.want)
			}
		})
	}
}

func TestStatusShowsHangingSink(t *testing.T) {
	h := newHarness(t, agenttest.WithSinkResponder(agenttest.Hang))
	h.Post(predictPath, "{}")
	waitForStatus(t, h, "an attempt waits", func(s admin.Status) bool { return s.Sink.WaitingSeconds > 0 })
}

func TestStatusFollowsDynamicSettings(t *testing.T) {
	server := newFakeSettingsServer(t)
	h := newHarness(t,
		agenttest.WithSinkResponder(agenttest.RespondWithStatuses(http.StatusForbidden)),
		agenttest.WithArgs(server.urlFlag(testService), rootFlag),
	)

	got := waitForStatus(t, h, "a poll fails", func(s admin.Status) bool { return s.Settings.Polls.IsFailing() }).Settings
	if got.Source != admin.SourceArguments || !got.Polling || got.Polls.LastError.Status != http.StatusNotFound {
		t.Errorf("got %+v, want the arguments and a poll with status 404", got)
	}
	server.setSettings("{}")
	h.Post(predictPath, "{}")
	waitForStatus(t, h, "the first sink fails", isSinkFailing)

	server.setSettings("mode: request\nmetadata: {team: a, owner: ''}\nsink: {url: '" + agenttest.NewSink(t).URL + "'}")
	status := waitForStatus(t, h, "the dynamic settings apply", func(s admin.Status) bool {
		return s.Settings.Source == admin.SourceDynamic && s.Settings.Mode != "all"
	})
	if got := status.Settings; got.Mode != "request" || !slices.Equal(got.Metadata, []string{"team"}) {
		t.Errorf("got %+v, want mode request and the attribute team", got)
	}
	waitForStatus(t, h, "the errors of the previous sink are forgotten", func(s admin.Status) bool {
		return s.Sink.LastError == egress.Failure{} && !s.Settings.Polls.IsFailing()
	})

	server.setSettings("mode: [")
	waitForStatus(t, h, "the settings are invalid", func(s admin.Status) bool { return s.Settings.Invalid })
	server.setSettings("mode: all")
	waitForStatus(t, h, "the settings are valid", func(s admin.Status) bool { return !s.Settings.Invalid })

	var impostor http.HandlerFunc = func(http.ResponseWriter, *http.Request) {}
	server.impostor.Store(&impostor)
	waitForStatus(t, h, "a poll is untrusted", func(s admin.Status) bool {
		return s.Settings.Polls.IsFailing() && s.Settings.Polls.LastError.Reason == egress.ReasonUntrusted
	})
}

func TestStatusTellsExchangesFromReports(t *testing.T) {
	server := newFakeSettingsServer(t)
	server.setSettings("{}")
	h := newHarness(t, agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	h.Sink.SetResponder(func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
	})
	h.Post(predictPath, "{}")
	waitForStatus(t, h, "both events are rejected", func(s admin.Status) bool { return s.Sink.ConsecutiveErrors >= 2 })

	h.Sink.SetResponder(agenttest.Accept)
	server.setSettings("off: true") // This causes the final report.
	sink := waitForStatus(t, h, "the report is sent", func(s admin.Status) bool { return s.Events.Sent >= 1 }).Sink
	if sink.IsFailing() || !sink.Exchanges.IsFailing() {
		t.Errorf("got %+v, want a sink that fails only for exchanges", sink)
	}
}

func TestStatusCountsReports(t *testing.T) {
	server := newFakeSettingsServer(t)
	server.setSettings("{}")
	h := newHarness(t, agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	h.Post(predictPath, "{}")
	h.WaitIdle()

	server.setSettings("off: true") // This causes the final report.
	status := waitForStatus(t, h, "the report is sent", func(s admin.Status) bool { return s.Events.Sent >= 3 })
	if got := status.Events.Numbered - status.Reports; got != 2 {
		t.Errorf("got %d events that are not reports, want 2", got)
	}
}

func TestStatusIdentifiesLastAcceptedEvent(t *testing.T) {
	h := newHarness(t, agenttest.WithSettings("mode: request"))
	h.Post(predictPath, "{}")
	instance := h.Sink.WaitForKind("request").Attribute("agentinstance")

	got := waitForStatus(t, h, "the event is sent", func(s admin.Status) bool { return s.Events.Sent == 1 }).Sink
	if want := cloudevent.InstanceDigest(instance); got.LastAccepted.Instance != want || got.LastAccepted.Sequence != 1 {
		t.Errorf("got %+v, want the instance %s and the sequence number 1", got.LastAccepted, want)
	}
	if body := h.AdminBody("/status"); strings.Contains(body, instance) {
		t.Errorf("the status reveals the instance ID: %s", body)
	}
}
