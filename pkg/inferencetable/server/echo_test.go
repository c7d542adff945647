/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

const kserveType = "org.kubeflow.serving.inference."

// binaryEvent is an event in binary mode.
type binaryEvent struct {
	header http.Header
	body   string
}

// newBinaryEvent takes the names and values of further attributes.
func newBinaryEvent(eventType, id, body string, attributes ...string) binaryEvent {
	header := http.Header{
		"Content-Type":   {"application/json"},
		"Ce-Specversion": {"1.0"},
		"Ce-Id":          {id},
		"Ce-Source":      {"my-model"},
		"Ce-Type":        {eventType},
		"Ce-Time":        {time.Now().Format(time.RFC3339Nano)},
		"Ce-Namespace":   {"team-a"},
	}
	for pair := range slices.Chunk(attributes, 2) {
		header.Set("Ce-"+pair[0], pair[1])
	}
	return binaryEvent{header: header, body: body}
}

func newAgentEvent(kind, sequence, path, body string) binaryEvent {
	return newBinaryEvent("io.kubeflow.serving.inference."+kind, "c1-"+kind, body,
		"subject", path, "correlationid", "c1", "httpmethod", "POST", "agentinstance", "a", "agentsequence", sequence)
}

// echo returns the reply of a Consumer of Spring Cloud Function 5.1.1: all attributes, no content type and no data.
func (e binaryEvent) echo() binaryEvent {
	header := maps.Clone(e.header)
	header.Del("Content-Type")
	return binaryEvent{header: header}
}

// storeEvents returns what a new table server makes of some events.
func storeEvents(t *testing.T, events ...binaryEvent) ([]*table.Exchange, []completeness.Summary) {
	t.Helper()
	s := startServer(t, t.TempDir())
	defer s.shutdown()
	for _, event := range events {
		if status, response := s.do(http.MethodPost, s.eventURL, event.header, event.body); status != http.StatusOK {
			t.Fatalf("send event: got %d %s", status, response)
		}
	}
	completeness, err := s.client.Completeness(t.Context(), time.Now().Add(-time.Hour))
	mustSucceed(t, err)
	for i := range completeness {
		completeness[i].CountedUntil = time.Time{} // It depends on the clock.
	}
	return selectAll(t, s.client), completeness
}

func TestEchoesChangeNothing(t *testing.T) {
	const (
		chat     = "/v1/chat/completions"
		question = `{"model":"tiny","user":"ann","pin":"1234","messages":[{"role":"user","content":"Where is it?"}]}`
		answer   = `{"model":"tiny-1","choices":[{"message":{"role":"assistant","content":"In transit."},` +
			`"finish_reason":"stop"}],"usage":{"prompt_tokens":5,"completion_tokens":2}}`
	)
	exchanges := map[string][2]binaryEvent{
		"chat": {newAgentEvent("request", "1", chat, question), newAgentEvent("response", "2", chat, answer)},
		"later turn": {
			newAgentEvent("request", "1", chat, secondRequest),
			newAgentEvent("response", "2", chat, secondResponse),
		},
		"prediction": {
			newAgentEvent("request", "1", "/v2/models/churn/infer", `{"inputs":[]}`),
			newAgentEvent("response", "2", "/v2/models/churn/infer", `{"model_name":"churn_1","outputs":[]}`),
		},
		"failure that repeats a redacted value": {
			newAgentEvent("request", "1", chat, question),
			newAgentEvent("failure", "2", chat, "1234 is wrong"),
		},
		"KServe's logger": {
			newBinaryEvent(kserveType+"request", "c1", question),
			newBinaryEvent(kserveType+"response", "c1", answer),
		},
	}
	// Q and A are the request and the answer, and q and a their echoes.
	orders := []string{"QAqa", "QqAa", "qQaA", "qaQA", "qaAQ", "qAQ", "QaA", "aAQ", "aQqA", "AqQa"}

	for name, exchange := range exchanges {
		t.Run(name, func(t *testing.T) {
			request, response := exchange[0], exchange[1]
			events := map[rune]binaryEvent{'Q': request, 'A': response, 'q': request.echo(), 'a': response.echo()}
			wantRows, wantCompleteness := storeEvents(t, request, response)
			if len(wantRows) != 1 || wantRows[0].Request == "" {
				t.Fatalf("got %d rows without echoes, want one with a request", len(wantRows))
			}

			for _, order := range orders {
				var sent []binaryEvent
				for _, letter := range order {
					sent = append(sent, events[letter])
				}
				rows, completeness := storeEvents(t, sent...)
				if diff := cmp.Diff(wantRows, rows); diff != "" {
					t.Errorf("%s: rows (-want +got):\n%s", order, diff)
				}
				if diff := cmp.Diff(wantCompleteness, completeness); diff != "" {
					t.Errorf("%s: completeness (-want +got):\n%s", order, diff)
				}
			}
		})
	}
}

// With KServe's logger, only the body tells of such a failure.
func TestEchoDoesNotHideErrorInStream(t *testing.T) {
	const stream = `data: {"object":"chat.completion.chunk","choices":[{"delta":{"content":"In"}}]}` + "\n\n" +
		`data: {"error":{"type":"overloaded","message":"Try again."}}` + "\n\n"
	response := newBinaryEvent(kserveType+"response", "c1", stream)
	rows, _ := storeEvents(t, newBinaryEvent(kserveType+"request", "c1", firstRequest), response.echo(), response)
	if len(rows) != 1 || !rows[0].HasFailed() {
		t.Errorf("got %d rows, want one that has failed", len(rows))
	}
}

func TestEchoDoesNotDisplaceFinalReport(t *testing.T) {
	report := newAgentEvent("report", "1", "", `{"final":true,"unsplitSinceLastReport":true}`)
	_, want := storeEvents(t, report)
	_, got := storeEvents(t, report.echo(), report)
	if diff := cmp.Diff(want, got); len(want) != 1 || diff != "" {
		t.Errorf("got %d summaries without the echo, want 1. With it (-want +got):\n%s", len(want), diff)
	}
}

// A row can be flushed, or sent on, although no request has shown whether it has a value to redact.
func TestUnseenRequestDoesNotLetFailureKeepRedactedValue(t *testing.T) {
	request := newAgentEvent("request", "1", "/predict", `{"pin":"1234"}`)
	newFailure := func() binaryEvent { return newAgentEvent("failure", "2", "/predict", "1234 is wrong") }
	unpaired := newFailure()
	unpaired.header.Set("Ce-Unpaired", "true") // It becomes a row at once, as it would after the join timeout.
	omitted := request.echo()
	omitted.header.Set("Ce-Omitted", "size")
	omitted.header.Set("Ce-Bodybytes", "14")

	for name, events := range map[string][]binaryEvent{
		"echo":                     {request.echo(), unpaired},
		"omitted body with a size": {omitted, newFailure(), request},
		"echo of KServe's logger with a content type": {
			newBinaryEvent(kserveType+"request", "c1", ""),
			newBinaryEvent(kserveType+"response", "c1", "1234 is wrong", "statuscode", "400"),
		},
	} {
		rows, _ := storeEvents(t, events...)
		if len(rows) != 1 {
			t.Fatalf("%s: got %d rows, want 1", name, len(rows))
		}
		if rows[0].Response != "" || rows[0].ResponseOmitted != table.OmittedRedaction {
			t.Errorf("%s: got %q, omitted for %q, want it redacted", name, rows[0].Response, rows[0].ResponseOmitted)
		}
	}
}
