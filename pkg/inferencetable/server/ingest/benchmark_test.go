/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var sessionsFile = flag.String("sessions", "",
	`file for BenchmarkSessions, with one line {"request":...,"response":...} per exchange at `+anthropicPath)

// finalizer is an Appender that joins and finalizes consecutive events, and discards them.
type finalizer struct {
	pipeline      *Pipeline
	request       *table.Exchange
	conversations map[string]bool
}

func (f *finalizer) Append(_ context.Context, event *table.Event) error {
	if event.Kind == table.KindRequest {
		f.request = &event.Exchange
		return nil
	}
	f.request.Response = event.Exchange.Response
	f.request.ResponseID = event.Exchange.ResponseID
	f.pipeline.FinalizeRow(f.request)
	f.conversations[f.request.ConversationID] = true
	return nil
}

// benchmarkHandler sends events in binary mode, and returns the number of conversations.
func benchmarkHandler(b *testing.B, options PipelineOptions, events []*cloudevents.Event) int {
	appender := &finalizer{conversations: map[string]bool{}}
	f := newFixture(b, options, func(o *Options) { o.Appender = appender })
	appender.pipeline = f.pipeline

	var requests []*http.Request
	for _, event := range events {
		requests = append(requests, binaryRequest(b, event))
	}
	w := httptest.NewRecorder()
	b.ReportAllocs()
	for b.Loop() {
		for i, r := range requests {
			r.Body = io.NopCloser(bytes.NewReader(events[i].Data()))
			f.ServeHTTP(w, r)
		}
	}
	if w.Code != http.StatusOK {
		b.Fatalf("status %d: %s", w.Code, w.Body)
	}
	return len(appender.conversations)
}

// BenchmarkExchange measures both events of an exchange of 1 KB.
func BenchmarkExchange(b *testing.B) {
	text := strings.Repeat("The invoice is due. ", 18)
	chat := newExchange(1, chatPath,
		`{"model":"m","messages":[{"role":"system","content":"Be brief."},{"role":"user","content":"`+text+`"}]}`,
		`{"id":"c-1","object":"chat.completion","model":"m","choices":[{"index":0,"message":{"role":"assistant",`+
			`"content":"`+text+`"},"finish_reason":"stop"}],"usage":{"prompt_tokens":90,"completion_tokens":80}}`)
	prediction := newExchange(1, predictPath,
		`{"instances":[[`+strings.Repeat("0.123456,", 99)+`1]]}`,
		`{"predictions":[[`+strings.Repeat("0.123456,", 9)+`1]]}`)

	b.Run("chat", func(b *testing.B) { benchmarkHandler(b, PipelineOptions{}, chat) })
	b.Run("prediction", func(b *testing.B) { benchmarkHandler(b, PipelineOptions{}, prediction) })
	b.Run("redact", func(b *testing.B) { benchmarkHandler(b, redacting("password", "card_number"), chat) })
}

// BenchmarkLongChat measures a turn that resends 200 questions, and their answers of 1 KB.
func BenchmarkLongChat(b *testing.B) {
	pair := user("When is the invoice due?") + "," + assistant(strings.Repeat("The invoice is due.\n", 50)) + ","
	request := messages(strings.Repeat(pair, 200) + user("Why?"))
	benchmarkHandler(b, PipelineOptions{}, newExchange(1, chatPath, request, `{"choices":[]}`))
}

func BenchmarkSessions(b *testing.B) {
	if *sessionsFile == "" {
		b.Skip("needs -sessions")
	}
	file, err := os.Open(*sessionsFile)
	if err != nil {
		b.Fatal(err)
	}
	defer file.Close()

	var events []*cloudevents.Event
	for decoder := json.NewDecoder(bufio.NewReader(file)); decoder.More(); {
		var exchange struct{ Request, Response json.RawMessage }
		if err := decoder.Decode(&exchange); err != nil {
			b.Fatal(err)
		}
		n := 1 + len(events)/2
		events = append(events, newExchange(n, anthropicPath, string(exchange.Request), string(exchange.Response))...)
	}
	b.ReportMetric(float64(benchmarkHandler(b, PipelineOptions{}, events)), "conversations")
}
