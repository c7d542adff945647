/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// Agents of all versions must agree, so the vectors must never change. They were computed with Python's hashlib.
func TestSamplingByKey(t *testing.T) {
	// The keys are the numbers from 1 to 40 as 32 hex digits. The vectors map each sampled one to its rate.
	vectorsByPercent := map[int]map[int]int{
		10: {21: 10, 30: 10},
		30: {3: 3, 5: 3, 20: 4, 21: 3, 22: 4, 26: 3, 27: 3, 30: 3, 34: 4},
	}
	tests := []struct{ name, by, header, format, settings string }{
		{name: "session", by: "sessionid", header: "X-Claude-Code-Session-Id"},
		{name: "another session header", by: "sessionid", header: "X-Session-Id"},
		{name: "owner's header", by: "sessionid", header: "X-Chat", settings: "headers: {sessionid: x-chat}"},
		{name: "request ID", by: "requestid", header: "X-Request-Id"},
		{name: "client's request ID", by: "clientrequestid", header: "X-Client-Request-Id"},
		{name: "trace", by: "traceparent", header: "Traceparent", format: "00-%032x-00f067aa0ba902b7-01"},
		{name: "without bodies", by: "sessionid", header: "Session-Id", settings: "payload: None"},
		{name: "KServe's format", by: "sessionid", header: "Session-Id", settings: "profile: kserve"},
	}
	for _, test := range tests {
		for percent, want := range vectorsByPercent {
			t.Run(fmt.Sprintf("%s/%d", test.name, percent), func(t *testing.T) {
				sampling := fmt.Sprintf("sampling: {percent: %d, by: %s}", percent, test.by)
				h := newHarness(t, agenttest.WithSettings(sampling, test.settings),
					agenttest.WithModel(respondWith(http.StatusOK, contentTypeJSON, `{}`)))
				for key := 1; key <= 40; key++ {
					header := http.Header{test.header: {fmt.Sprintf(cmp.Or(test.format, "%032x"), key)}}
					h.Do(http.MethodPost, fmt.Sprintf("/%d", key), header, strings.NewReader(`{}`))
				}
				h.WaitIdle()

				got := make(map[int]int)
				for _, e := range eventsWithoutReports(h.Sink) {
					key, _ := strconv.Atoi(strings.TrimPrefix(e.Subject(), "/"))
					got[key], _ = strconv.Atoi(e.Attribute("sampledrate"))
				}
				if !maps.Equal(got, want) {
					t.Errorf("got the rates %v, want %v", got, want)
				}
			})
		}
	}
}

func TestRequestWithoutKeyIsSampledAtRandom(t *testing.T) {
	const exchanges = 64
	h := newHarness(t, agenttest.WithSettings("sampling: {percent: 50, by: sessionid}", "mode: request"))
	for range exchanges {
		h.Post(predictPath, `{}`)
	}
	h.WaitIdle()
	if got := len(eventsWithoutReports(h.Sink)); got == 0 || got == exchanges {
		t.Errorf("got %d of %d requests, want about half", got, exchanges)
	}
}

func TestTurnsAreSampledByTheHandshake(t *testing.T) {
	const sampledKey, skippedKey = "s7", "s0"
	const turns = 5
	tests := []struct {
		name, key, wantRate string
		events              []string
		wantCount           int
	}{
		{name: "sampled", key: sampledKey, events: responsesEvents(1), wantCount: 2 * turns, wantRate: "10"},
		{name: "skipped", key: skippedKey, events: responsesEvents(1)},
		{name: "failures", key: skippedKey, events: []string{rejection}, wantCount: 2 * turns, wantRate: "1"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			h := newHarness(t, agenttest.WithModel(responsesModel(test.events...)),
				agenttest.WithSettings("sampling: {percent: 10, by: sessionid}"))
			conn := dialSocket(t, h, responsesPath, http.Header{"Session-Id": {test.key}}, false)
			for range turns {
				takeTurn(t, conn, createRequest("Hello"), test.events)
			}
			conn.Close()
			h.WaitIdle()

			events := eventsWithoutReports(h.Sink)
			if len(events) != test.wantCount {
				t.Fatalf("got %d events, want %d", len(events), test.wantCount)
			}
			for _, e := range events {
				checkAttributes(t, e, map[string]string{"sampledrate": test.wantRate})
			}
		})
	}
}

func TestHeldRequestGivesWayToSampledOnes(t *testing.T) {
	const sampledKey, unsampledKey = 21, 1
	for sampled, wantOmitted := range map[int]string{0: "", 12: "memory"} {
		t.Run(fmt.Sprint(sampled, " sampled requests"), func(t *testing.T) {
			release := make(chan struct{})
			model := func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				if r.Header.Get("X-Request-Id") == fmt.Sprintf("%032x", unsampledKey) {
					release <- struct{}{}
					<-release
				}
				w.WriteHeader(http.StatusInternalServerError)
			}
			accept := make(chan struct{})
			h := newHarness(t, agenttest.WithModel(http.HandlerFunc(model)),
				agenttest.WithArgs("--buffer-bytes=4194304"),
				agenttest.WithSettings("sampling: {percent: 10, by: requestid}", "maxPayloadBytes: 1000000"),
				agenttest.WithSinkResponder(func(a agenttest.Attempt, w http.ResponseWriter, r *http.Request) {
					<-accept
					agenttest.Accept(a, w, r)
				}))
			send := func(key, size int) {
				body := `{"prompt":"` + strings.Repeat(" ", size) + `","model":"chat","user":"ada"}`
				header := http.Header{"X-Request-Id": {fmt.Sprintf("%032x", key)}}
				h.Do(http.MethodPost, "/v1/completions", header, strings.NewReader(body))
			}

			var held sync.WaitGroup
			held.Go(func() { send(unsampledKey, 990_000) })
			<-release
			for range sampled {
				send(sampledKey, 240_000)
			}
			close(release)
			held.Wait()
			close(accept)

			for _, e := range h.Sink.WaitForEvents(2*sampled + 2) {
				want := ""
				if e.Kind() == "request" && e.Attribute("sampledrate") == "1" {
					want = wantOmitted
				}
				claims := e.Attribute("genairequestmodel") + " " + e.Attribute("userid")
				if e.Attribute("omitted") != want || (want != "" && claims != "chat ada") {
					t.Errorf("got %s of %q, want omitted=%s", describeEvent(e), claims, want)
				}
			}
			agenttest.Eventually(t, "all memory is free", func() bool { return h.Status().MemoryUsed == 0 })
		})
	}
}

func TestConditionsApplyToEachTurnOfAWebSocket(t *testing.T) {
	events := responsesEvents(3)
	h := newHarness(t, agenttest.WithModel(responsesModel(events...)), agenttest.WithSettings("fields: {asked: input}",
		`sampling: {percent: 10, by: sessionid, always: ["asked = 'Rude'"]}`))
	conn := dialSocket(t, h, responsesPath, http.Header{"Session-Id": {"s0"}}, false)
	for _, input := range []string{"Kind", "Rude", "Kind"} {
		takeTurn(t, conn, createRequest(input), events)
	}
	conn.Close()
	h.WaitIdle()

	got := eventsWithoutReports(h.Sink)
	if len(got) != 2 {
		t.Fatalf("got %v, want the events of one turn", got)
	}
	for _, e := range got {
		checkAttributes(t, e, map[string]string{"asked": "Rude", "sampledrate": "1", "omitted": ""})
	}
	if metrics := h.AdminBody("/metrics"); !strings.Contains(metrics, "\nsidenote_exchanges_kept_total 1\n") {
		t.Errorf("got the metrics %s, want one kept exchange", metrics)
	}
}

func TestConditionsApplyToGRPC(t *testing.T) {
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A response that ends before the request's body has arrived would leave that body incomplete.
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/grpc")
		_, _ = io.WriteString(w, grpcFrame("answer"))
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	})
	h := newHarness(t, agenttest.WithModel(model),
		agenttest.WithSettings(`sampling: {percent: 0.0001, always: ["subject LIKE '%/Pay' AND grpcstatus = 0"]}`))
	client := agenttest.HTTP2Client(t)
	for _, method := range []string{"Ask", "Pay"} {
		response, err := client.Post("http://"+h.Address()+"/shop.Shop/"+method, "application/grpc",
			strings.NewReader(grpcFrame(method)))
		if err != nil {
			t.Fatal(err)
		}
		agenttest.ReadAll(t, response)
	}
	h.WaitIdle()

	got := map[string]string{}
	for _, e := range eventsWithoutReports(h.Sink) {
		got[e.Kind()] += string(e.Data())
	}
	if want := map[string]string{"request": "Pay", "response": "answer"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
