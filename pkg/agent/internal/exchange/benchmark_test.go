/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/exchange"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// discardingSender releases the memory of events.
type discardingSender struct{ fakeSender }

func (*discardingSender) Enqueue(_ *event.Event, _ event.Origin, reservation *memory.Reservation) {
	reservation.Release()
}

// BenchmarkPredictiveExchange measures an exchange that is no LLM traffic, from its request to its two events.
func BenchmarkPredictiveExchange(b *testing.B) {
	numbers := strings.Repeat("0.125,", 170) + "1"
	records := strings.Repeat(`{"age":41,"income":52000},`, 40) + "{}"
	for _, test := range []struct {
		name, path, body string
		payload          agentconfig.Payload
	}{
		{"instances", predictPath, `{"instances":[` + numbers + `]}`, agentconfig.PayloadAll},
		{"instances without payload", predictPath, `{"instances":[` + numbers + `]}`, agentconfig.PayloadNone},
		{"numbers", "/predict", `{"input":[` + numbers + `]}`, agentconfig.PayloadAll},
		{"numbers without payload", "/predict", `{"input":[` + numbers + `]}`, agentconfig.PayloadNone},
		{"numbers with a model", "/predict", `{"model":"m","input":[` + numbers + `]}`, agentconfig.PayloadAll},
		{"records", "/predict", `{"rows":[` + records + `]}`, agentconfig.PayloadAll},
	} {
		b.Run(test.name, func(b *testing.B) {
			settings := agentconfig.Default().SettingsFor(nil)
			settings.Off, settings.Payload = false, test.payload
			recorder := exchange.NewRecorder(&discardingSender{}, memory.NewLimiter(1<<20), time.Now, zap.NewNop())
			recorder.Configure(settings, event.NewBuilder(settings, event.Pod{Instance: "test-instance"}))
			transport := recorder.Transport(roundTripperFunc(echo))
			b.ReportAllocs()
			for b.Loop() {
				request, _ := http.NewRequest(http.MethodPost, "http://model"+test.path, bytes.NewBufferString(test.body))
				response, err := transport.RoundTrip(request)
				if err != nil {
					b.Fatal(err)
				}
				_, _ = io.Copy(io.Discard, response.Body)
				response.Body.Close()
				buildQueuedEvents(recorder)
			}
		})
	}
}

// BenchmarkStreamUntilFirstToken measures what a client waits for: the serving path up to the first token of a stream.
func BenchmarkStreamUntilFirstToken(b *testing.B) {
	created := `data: {"type":"response.created","response":{"instructions":"` + strings.Repeat("Be brief. ", 3000) +
		`","output":[]}}` + "\n\n"
	for _, test := range []struct {
		name, path string
		chunks     []string
	}{
		{"chat", "/v1/chat/completions", []string{roleFrame, agenttest.ChatStream(1).Frames[0]}},
		{"coding agent", "/v1/responses", []string{created, created, agenttest.ResponsesStream(1).Frames[0]}},
	} {
		b.Run(test.name, func(b *testing.B) {
			recorder := newRecorder(&discardingSender{}, memory.NewLimiter(8<<20), time.Now)
			transport := recorder.Transport(roundTripperFunc(func(*http.Request) (*http.Response, error) {
				body := io.NopCloser(&pacedBody{chunks: test.chunks})
				return &http.Response{StatusCode: http.StatusOK, Body: body, ContentLength: -1}, nil
			}))
			buffer := make([]byte, 32<<10)
			b.ReportAllocs()
			for b.Loop() {
				request, _ := http.NewRequest(http.MethodPost, "http://model"+test.path, nil)
				response, err := transport.RoundTrip(request)
				if err != nil {
					b.Fatal(err)
				}
				for err == nil {
					_, err = response.Body.Read(buffer)
				}
				b.StopTimer()
				response.Body.Close()
				buildQueuedEvents(recorder)
				b.StartTimer()
			}
		})
	}
}

// BenchmarkOversizedNumbers measures an exchange whose response has vectors that are too large to log.
func BenchmarkOversizedNumbers(b *testing.B) {
	for _, test := range []struct {
		name, number string
		dimensions   int
	}{
		{"floats", "-0.012345678918063641,", 1024},
		{"short vectors", "-0.012345678918063641,", 384},
		{"indented floats", "\n        -0.012345679,", 1536},
		{"integers", "-117,", 1024},
	} {
		b.Run(test.name, func(b *testing.B) {
			vector := `{"index":0,"object":"embedding","embedding":[` + strings.Repeat(test.number, test.dimensions) + "1]},"
			body := `{"data":[` + strings.Repeat(vector, 2_800_000/len(vector)) + `{}],"usage":{"prompt_tokens":7}}`
			recorder := newRecorder(&discardingSender{}, memory.NewLimiter(32<<20), time.Now)
			transport := recorder.Transport(roundTripperFunc(func(*http.Request) (*http.Response, error) {
				reader := io.NopCloser(strings.NewReader(body))
				return &http.Response{StatusCode: http.StatusOK, Body: reader, ContentLength: int64(len(body))}, nil
			}))
			buffer := make([]byte, 32<<10)
			b.SetBytes(int64(len(body)))
			for b.Loop() {
				request, _ := http.NewRequest(http.MethodPost, "http://model/v1/embeddings", nil)
				response, err := transport.RoundTrip(request)
				if err != nil {
					b.Fatal(err)
				}
				for err == nil {
					_, err = response.Body.Read(buffer)
				}
				response.Body.Close()
				buildQueuedEvents(recorder)
			}
		})
	}
}
