/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

func TestRequestIDs(t *testing.T) {
	builder := event.NewBuilder(agentconfig.Settings{}, event.Pod{})
	wantAttribute := map[string]bool{
		"a/b:1":                  true,
		strings.Repeat("a", 128): true,
		strings.Repeat("a", 129): false,
		"a b":                    false,
		"":                       false,
	}
	for header, name := range map[string]string{"X-Request-Id": "requestid", "X-Client-Request-Id": "clientrequestid"} {
		for id, want := range wantAttribute {
			request := httptest.NewRequest(http.MethodPost, "/", nil)
			request.Header.Set(header, id)

			e, _ := builder.Request(builder.NewExchange(request, "x", time.Now()), &event.Body{Complete: true})
			if got := e.Extensions()[name] == id; got != want {
				t.Errorf("ID %q: got %s attribute %t, want %t", id, name, got, want)
			}
		}
	}
}

func TestSetSequence(t *testing.T) {
	tests := map[uint64]string{
		7:                 "000000000007",
		999_999_999_999:   "999999999999",
		1_000_000_000_000: "1000000000000",
	}
	for sequence, want := range tests {
		e := event.New(nil, "", nil)
		event.SetSequence(e, sequence)
		if got := e.Extensions()["agentsequence"]; got != want {
			t.Errorf("got agentsequence %q, want %q", got, want)
		}
	}
}

func TestShallowClone(t *testing.T) {
	original := newEvent(map[string]string{"source": "my model: 50%"}, "text/plain", "data")
	want := maps.Collect(event.Attributes(original))

	clone := event.ShallowClone(original)
	if got := maps.Collect(event.Attributes(clone)); !maps.Equal(got, want) {
		t.Errorf("got clone with attributes %q, want %q", got, want)
	}
	if &clone.Data()[0] != &original.Data()[0] {
		t.Error("got a copy of the data, want the original slice")
	}

	clone.SetExtension("knativeerrorcode", "400")
	if got := maps.Collect(event.Attributes(original)); !maps.Equal(got, want) {
		t.Errorf("got original with attributes %q after modifying the clone, want %q", got, want)
	}
}

// heapBytesPerEvent measures the heap memory that each result of build retains.
func heapBytesPerEvent(build func() *event.Event) int64 {
	liveHeapBytes := func() int64 {
		// The second collection empties the sync.Pools.
		runtime.GC()
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}

	events := make([]*event.Event, 100)
	before := liveHeapBytes()
	for i := range events {
		events[i] = build()
	}
	after := liveHeapBytes()
	runtime.KeepAlive(events)
	return (after - before) / int64(len(events))
}

// The extension map grows in steps, so the test covers every number of metadata attributes.
func TestEventOverheadCoversHeapUsage(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency for the race detector")
	}
	// queueEntryBytes is the part of the overhead for the delivery queue's entry and the memory reservation.
	const queueEntryBytes = 256
	const completion = `{"model":"m","choices":[{"finish_reason":"stop"}],"usage":{"prompt_tokens":40,` +
		`"completion_tokens":30,"prompt_tokens_details":{"cached_tokens":20},` +
		`"completion_tokens_details":{"reasoning_tokens":10}}}`
	body := event.Body{ContentType: "application/json", Data: []byte(completion), Complete: true}
	// The exchanges with the fewest and the most extensions of the agent's own.
	pathByProfile := map[agentconfig.Profile]string{
		agentconfig.ProfileSidenote: "/v1/models/m:predict",
		agentconfig.ProfileKServe:   "/v1/chat/completions",
	}

	for profile, path := range pathByProfile {
		settings := agentconfig.Settings{
			Service:          "m-predictor",
			InferenceService: "m",
			Namespace:        "default",
			Component:        "predictor",
			Metadata:         make(map[string]string),
			Payload:          agentconfig.PayloadAll,
			Profile:          profile,
		}
		for count := range metadata.MaxAttributes + 1 {
			builder := event.NewBuilder(settings, event.Pod{Revision: "m-00001", Instance: "instance"})
			request := httptest.NewRequest(http.MethodPost, path, nil)
			exchange := builder.NewExchange(request, "bae259fe-2868-4126-a1c8-d7a0adb8b640", time.Now())
			exchange.Sampled = true
			exchange.SampledRate = 10
			exchange.Hops = 1
			exchange.Chain = "AAAAAAAAAA"
			response := &event.Response{Status: http.StatusOK, EndedAt: time.Now(), Body: body}

			got := queueEntryBytes + heapBytesPerEvent(func() *event.Event {
				e, _ := builder.Response(exchange, response)
				event.SetSequence(e, 1)
				return e
			})
			built, _ := builder.Response(exchange, response)
			if want := min(exchange.EventOverhead(&body), exchange.BuiltEventOverhead(built)); got <= queueEntryBytes || got > want {
				t.Errorf("profile %s with %d metadata attributes: got %d bytes per event, want %d to %d",
					profile, count, got, queueEntryBytes+1, want)
			}

			settings.Metadata[fmt.Sprint("attribute", count)] = "value"
		}
	}
}

func TestKServeProfileExtensions(t *testing.T) {
	builder := event.NewBuilder(agentconfig.Settings{
		Service:    "m",
		Profile:    agentconfig.ProfileKServe,
		Mode:       agentconfig.ModeRequest,
		Metadata:   map[string]string{"team": "東京"},
		Attributes: []agentconfig.MappedAttribute{{Name: "user", Header: "x-user"}},
	}, event.Pod{})
	request := httptest.NewRequest(http.MethodPost, "/v1/models/m:predict", nil)
	request.Header.Set("X-User", "a b")
	receivedAt := time.Date(2026, 11, 22, 20, 1, 2, 241108798, time.UTC)

	e, _ := builder.Request(builder.NewExchange(request, "x", receivedAt), &event.Body{Complete: true})
	got := strings.Split(strings.TrimSpace(string(encodeHTTP(t, e))), "\r\n")[1:]
	slices.Sort(got)

	want := []string{
		`Ce-Annotations: {"team":"\u6771\u4eac"}`,
		`Ce-Correlationid: x`,
		`Ce-Emptybody: true`,
		`Ce-Encodedattributes: team=%E6%9D%B1%E4%BA%AC`,
		`Ce-Id: x`,
		`Ce-Metadata: {"X-User":["a b"]}`,
		`Ce-Recordedtime: 2026-11-22T20:01:02.241108798Z`,
		`Ce-Source: m`,
		`Ce-Specversion: 1.0`,
		`Ce-Subject: /v1/models/m:predict`,
		`Ce-Team: %E6%9D%B1%E4%BA%AC`,
		`Ce-Time: 2026-11-22T20:01:02.241108798Z`,
		`Ce-Type: org.kubeflow.serving.inference.request`,
		`Ce-User: a b`,
		`Content-Length: 0`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got headers\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
