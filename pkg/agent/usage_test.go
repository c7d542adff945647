/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	usageEvents = "usageEvents: true"
	noExchanges = "sampling: {percent: 0.000001}"
)

var chatModel = agenttest.WithModel(respondWith(http.StatusOK, contentTypeSSE, agenttest.ChatStream(2).Body()))

func postPrivateChat(h *agenttest.Harness) {
	const body = `{"model":"chat","user":"ann@example.com","mail":"bo@example.com","messages":[{"content":"secret"}]}`
	h.Do(http.MethodPost, chatPath, http.Header{"X-No-Log": {"1"}, "X-Tenant": {"north"}}, strings.NewReader(body))
}

func usageEventsOf(sink *agenttest.Sink) []agenttest.Event {
	return slices.DeleteFunc(sink.Events(), func(e agenttest.Event) bool { return e.Kind() != "usage" })
}

// checkChatUsage checks the only usage event, that of postPrivateChat.
func checkChatUsage(t *testing.T, sink *agenttest.Sink, user, metadata string) {
	t.Helper()
	events := usageEventsOf(sink)
	if len(events) != 1 {
		t.Fatalf("got %d usage events, want 1", len(events))
	}
	want := `{"model":"chat","outcome":"success","inputTokens":7,"cachedTokens":0,"cacheWriteTokens":0,` +
		`"outputTokens":2,"reasoningTokens":0,"tokens":"final","metadata":{` + metadata + `}}`
	if got := string(events[0].Data()); got != want || events[0].DataContentType() != contentTypeJSON {
		t.Errorf("got the data\n%s\nwant\n%s", got, want)
	}
	checkAttributes(t, events[0], map[string]string{
		"userid": user, "omitted": "", "agentsequence": "", "sidenotesequence": "000000000001", "sidenoteunconfirmed": "",
	})
}

// A restriction has the same effect whether it comes before the exchange, or while its usage event waits.
func TestUsageEventObeysRestrictions(t *testing.T) {
	const listed = usageEvents + ", metadata: {team: ads}, headers: {tenant: X-Tenant}, fields: {mail: mail}"
	const user, owners = "ann@example.com", `"team":"ads","tenant":"north"`
	for _, test := range []struct{ settings, user, metadata string }{
		{listed + ", mode: request", user, `"mail":"bo@example.com",` + owners},
		{listed + ", payload: None", "", owners},
		{listed + ", payloadOptOutHeader: X-No-Log", "", owners},
		{listed + ", deniedValues: ['@', '^north$']", "", `"team":"ads"`},
		{listed + ", redact: {values: [email]}", "", `"mail":"\u003cEMAIL_ADDRESS\u003e",` + owners},
		{usageEvents + ", templateID: t", user, ""},
	} {
		for _, when := range []string{"before", "waiting", "spooled"} {
			t.Run(when+"/"+strings.TrimPrefix(test.settings, listed), func(t *testing.T) {
				t.Parallel()
				server, sink := newFakeSettingsServer(t), agenttest.NewSink(t, agenttest.StartUnavailable)
				server.setSettings("{" + listed + "}")
				if when == "before" {
					server.setSettings("{" + test.settings + "}")
				}
				h := newHarness(t, chatModel, agenttest.WithSink(sink),
					agenttest.WithArgs(server.urlFlag(testService), rootFlag, "--spool-dir="+t.TempDir()))
				postPrivateChat(h)
				before := waitForStatus(t, h, "the usage event waits", func(s admin.Status) bool { return s.Events.UsageNumbered == 1 })

				switch when {
				case "waiting":
					server.setSettings("{" + test.settings + "}")
					waitForNewSettings(t, h, before)
				case "spooled":
					h.Kill()
					sink = agenttest.NewSink(t) // An attempt of the former sidecar may still reach the former sink.
					server.setSettings("{sink: {url: '" + sink.URL + "'}, " + test.settings + "}")
					h.Restart()
				}
				sink.Recover()
				sink.WaitForKind("usage")
				checkChatUsage(t, sink, test.user, test.metadata)
			})
		}
	}
}

func TestUsageEventObeysPaths(t *testing.T) {
	h := newHarness(t, agenttest.WithSettings(usageEvents, "paths: ['!/other']"))
	h.Post("/other", "{}")
	h.Do(http.MethodGet, "/healthz", nil, nil)
	h.Post(predictPath, "{}")
	h.WaitIdle()
	if events := usageEventsOf(h.Sink); len(events) != 1 || !strings.HasPrefix(string(events[0].Data()), `{"model":"m",`) {
		t.Errorf("got %v, want the usage event of the prediction", events)
	}
}

func TestUsageEventsHaveTheirOwnSequence(t *testing.T) {
	h := newHarness(t, agenttest.WithSettings(usageEvents))
	h.Post(predictPath, "{}")
	h.Post(predictPath, "{}")
	waitForStatus(t, h, "the table can confirm the last response", func(s admin.Status) bool {
		return s.Events.Sent == 6 && s.Sink.LastAccepted.Sequence > 0
	})
	h.Terminate()
	report := h.Sink.WaitForKind("report")

	var got []string
	for _, e := range h.Sink.Events() {
		got = append(got, strings.ReplaceAll(e.Attribute("agentsequence")+"/"+e.Attribute("sidenotesequence"), "0", ""))
	}
	slices.Sort(got)
	if fmt.Sprint(got) != "[/1 /2 1/ 2/ 3/ 4/ 5/]" || !strings.Contains(string(report.Data()), `"numbered":6,"usageNumbered":2`) {
		t.Errorf("got the numbers %v and the report %s", got, report.Data())
	}
}

func TestUsageEventOfAPodWithoutSettingsIsUnconfirmed(t *testing.T) {
	server := newFakeSettingsServer(t)
	server.Close()
	h := newHarness(t, chatModel, agenttest.WithSettings(usageEvents), agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	postPrivateChat(h)
	waitForHeldEvents(t, h)
	h.Terminate()
	checkAttributes(t, h.Sink.WaitForKind("usage"), map[string]string{
		"sidenoteunconfirmed": "true", "omitted": "", "userid": "", "genaiinputtokens": "7",
	})
}

func TestRefusedUsageEventKeepsItsData(t *testing.T) {
	refuseData := func(a agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		if a.Event.Kind() == "usage" && len(a.Event.Data()) > 0 {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
	}
	h := newHarness(t, agenttest.WithSettings(usageEvents), agenttest.WithSinkResponder(refuseData))
	h.Post(predictPath, "{}")
	if lost := h.WaitIdle().Events.Lost; lost["size"] != 1 || len(usageEventsOf(h.Sink)) > 0 {
		t.Errorf("got the losses %v and %v, want one loss and no usage event", lost, usageEventsOf(h.Sink))
	}
}

func TestEachTurnOfAWebSocketHasAUsageEvent(t *testing.T) {
	const turns = 3
	events := responsesEvents(1)
	h := newHarness(t, agenttest.WithModel(responsesModel(events...)), agenttest.WithSettings(usageEvents, noExchanges))
	conn := dialSocket(t, h, responsesPath, nil, false)
	for range turns {
		takeTurn(t, conn, createRequest("Hello"), events)
	}
	conn.Close()
	h.WaitIdle()

	if got := len(eventsWithoutReports(h.Sink)); got != turns {
		t.Fatalf("got %d events, want %d", got, turns)
	}
	for _, e := range eventsWithoutReports(h.Sink) {
		checkAttributes(t, e, map[string]string{"genairequestmodel": "my-model", "genaiinputtokens": "7", "sampledrate": ""})
	}
}

func TestGRPCCallHasAUsageEvent(t *testing.T) {
	h := newGRPCHarness(t, insecure.NewCredentials(), insecure.NewCredentials(),
		"--settings={service: m, "+usageEvents+", "+noExchanges+"}")
	if err := unaryCall(&testpb.SimpleRequest{})(t.Context(), h.client); err != nil {
		t.Fatal(err)
	}
	checkAttributes(t, h.Sink.WaitForKind("usage"), map[string]string{"grpcstatus": "0", "endedby": ""})
}

func TestBanReplacesSamplingOnAWaitingEvent(t *testing.T) {
	server, sink := newFakeSettingsServer(t), agenttest.NewSink(t, agenttest.StartUnavailable)
	server.setSettings("sampling: {percent: 0.000001, of: Bodies}")
	h := newHarness(t, chatModel, agenttest.WithSink(sink), agenttest.WithArgs(server.urlFlag(testService), rootFlag))
	postPrivateChat(h)
	before := waitForStatus(t, h, "both events wait", func(s admin.Status) bool { return s.Omitted["sampling"] == 2 })
	server.setSettings("payload: None")
	waitForNewSettings(t, h, before)
	sink.Recover()
	checkAttributes(t, sink.WaitForKind("request"), map[string]string{"omitted": "policy", "userid": ""})
}
