/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
	"unsafe"
	"weak"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/exchange"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const predictPath = "/v1/models/m:predict"

// fakeSender counts events and releases their memory immediately.
type fakeSender struct {
	// panicOnce makes the next call to Enqueue panic.
	panicOnce bool

	sent         int
	lostToPanic  int
	lostToMemory int
	// lastStatusCode is the most recent value of the statuscode attribute.
	lastStatusCode string
	// lastData points to the data of the last event without keeping it alive.
	lastData weak.Pointer[byte]
}

func (s *fakeSender) Enqueue(e *event.Event, _ event.Origin, reservation *memory.Reservation) {
	if s.panicOnce {
		s.panicOnce = false
		panic("injected panic")
	}
	reservation.Release()
	s.sent++
	s.lastData = weak.Make(unsafe.SliceData(e.Data()))
	if statusCode, ok := e.Extensions()["statuscode"].(string); ok {
		s.lastStatusCode = statusCode
	}
}

func (s *fakeSender) RecordLost(reason string) {
	switch reason {
	case event.LostPanic:
		s.lostToPanic++
	case event.LostMemory:
		s.lostToMemory++
	}
}

func (s *fakeSender) RecordLostUsage(string, uint64) {}

func (s *fakeSender) RecordFiltered(string) {}

func (s *fakeSender) Backlog() float64 { return 0 }

type roundTripperFunc func(*http.Request) (*http.Response, error)

func (f roundTripperFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// echo responds with the body of the request.
func echo(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: -1}, err
}

// newRecorder returns a Recorder with the default settings and logging enabled.
func newRecorder(sender exchange.Sender, limiter *memory.Limiter, now func() time.Time) *exchange.Recorder {
	recorder, _ := newLoggingRecorder(sender, limiter, now)
	return recorder
}

// newLoggingRecorder is like newRecorder, and also returns the Recorder's log.
func newLoggingRecorder(
	sender exchange.Sender, limiter *memory.Limiter, now func() time.Time,
) (*exchange.Recorder, *observer.ObservedLogs) {
	core, logs := observer.New(zap.ErrorLevel)
	settings := agentconfig.Default().SettingsFor(nil)
	settings.Off = false
	recorder := exchange.NewRecorder(sender, limiter, now, zap.New(core))
	recorder.Configure(settings, event.NewBuilder(settings, event.Pod{Instance: "test-instance"}))
	return recorder, logs
}

// assertStackIsLogged checks that the log has one entry, which shows where a panic began, and not its value.
func assertStackIsLogged(t *testing.T, logs *observer.ObservedLogs) {
	t.Helper()
	text := fmt.Sprint(logs.All())
	if logs.Len() != 1 || !strings.Contains(text, "runtime.gopanic") || strings.Contains(text, "injected panic") {
		t.Errorf("got the log %s, want one stack without the panic's value", text)
	}
}

// post sends a request through the recorder to model.
func post(
	t *testing.T,
	recorder *exchange.Recorder,
	model roundTripperFunc,
	path string,
	body io.Reader,
) *http.Response {
	t.Helper()
	request, err := http.NewRequest(http.MethodPost, "http://model"+path, body)
	if err != nil {
		t.Fatal(err)
	}
	response, err := recorder.Transport(model).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	return response
}

// buildQueuedEvents runs the recorder until its queue is empty.
func buildQueuedEvents(recorder *exchange.Recorder) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	recorder.Run(ctx)
}

func TestUnsplitConnectionCountsWhileItIsOpen(t *testing.T) {
	message := "\x00\x00\x00\x01\x00" + strings.Repeat("m", 256)
	for body, isUnsplit := range map[string]bool{message: false, message + "\x00": true} {
		synctest.Test(t, func(t *testing.T) {
			recorder := newRecorder(new(fakeSender), memory.NewLimiter(1<<20), time.Now)
			ctx, closeConnection := context.WithCancel(t.Context())
			defer closeConnection()
			request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/a.B/C",
				iotest.OneByteReader(strings.NewReader(body)))
			request.Header.Set("Content-Type", "application/grpc+proto")
			response, err := recorder.Transport(roundTripperFunc(echo)).RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()

			got := []bool{recorder.TakeUnsplit(), recorder.TakeUnsplit()}
			closeConnection()
			synctest.Wait()
			got = append(got, recorder.TakeUnsplit(), recorder.TakeUnsplit())
			if want := []bool{isUnsplit, isUnsplit, isUnsplit, false}; !slices.Equal(got, want) {
				t.Errorf("%d bytes: got %v, want %v", len(body), got, want)
			}
		})
	}
}

// A panic loses events, but neither fails the request nor leaks memory.
func TestPanicLosesOnlyEvents(t *testing.T) {
	tests := []struct {
		name string
		// panicOnClockCall is the 1-based number of the call to the clock that panics.
		panicOnClockCall int
		panicInBuilder   bool
		panicInSender    bool
		wantLost         int
	}{
		{name: "at the start of the exchange", panicInBuilder: true, wantLost: 2},
		{name: "at the first response byte", panicOnClockCall: 2, wantLost: 1},
		{name: "at the end of the response", panicOnClockCall: 3, wantLost: 1},
		{name: "in the sender", panicInSender: true, wantLost: 1},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			clockCalls := 0
			clock := func() time.Time {
				clockCalls++
				if clockCalls == test.panicOnClockCall {
					panic("injected panic")
				}
				return time.Now()
			}
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // A batch relies on the Sender's own recovery.
			sender := &fakeSender{panicOnce: test.panicInSender}
			limiter := memory.NewLimiter(1 << 20)
			recorder, logs := newLoggingRecorder(sender, limiter, clock)
			if test.panicInBuilder {
				recorder.Configure(agentconfig.Settings{}, nil)
			}

			response := post(t, recorder, echo, predictPath, io.NopCloser(strings.NewReader("{}")))
			if body, err := io.ReadAll(response.Body); string(body) != "{}" || err != nil {
				t.Errorf("got response body %q and error %v, want {} and no error", body, err)
			}
			response.Body.Close()
			buildQueuedEvents(recorder)

			assertStackIsLogged(t, logs)
			wantSent := 2 - test.wantLost
			if sender.sent != wantSent || sender.lostToPanic != test.wantLost {
				t.Errorf("got %d sent and %d lost events, want %d and %d",
					sender.sent, sender.lostToPanic, wantSent, test.wantLost)
			}
			if got := limiter.Used(); got != 0 {
				t.Errorf("got %d reserved bytes, want 0", got)
			}
		})
	}
}

// If the recorder falls behind, as on a busy machine, bodies must not use up all the memory. Later events omit their
// bodies instead of being lost.
func TestBodiesLeaveMemoryForEvents(t *testing.T) {
	sender := new(fakeSender)
	recorder := newRecorder(sender, memory.NewLimiter(16<<20), time.Now)

	// No event is built until the end. The bodies get smaller in each round, to fill the memory that is still free.
	exchanges := 0
	for size := 512 << 10; size >= 4<<10; size /= 2 {
		for range 24 {
			response := post(t, recorder, echo, predictPath, strings.NewReader(strings.Repeat("x", size)))
			_, _ = io.Copy(io.Discard, response.Body)
			response.Body.Close()
			exchanges++
		}
	}

	buildQueuedEvents(recorder)
	if sender.sent != 2*exchanges || sender.lostToMemory != 0 {
		t.Errorf("got %d sent and %d lost events, want %d and 0", sender.sent, sender.lostToMemory, 2*exchanges)
	}
}

func TestContentLengthIsTrustedAsTheBodyArrives(t *testing.T) {
	const declared, overhead = 600 << 10, 32 << 10
	for _, test := range []struct{ arrived, wantBuffer int64 }{{64 << 10, 64 << 10}, {65 << 10, 640 << 10}} {
		limiter := memory.NewLimiter(16 << 20)
		model := func(r *http.Request) (*http.Response, error) {
			for range test.arrived >> 10 {
				_, _ = io.CopyN(io.Discard, r.Body, 1<<10)
			}
			if used := limiter.Used(); used < test.wantBuffer || used > test.wantBuffer+overhead {
				t.Errorf("after %d bytes, %d are reserved, want about %d", test.arrived, used, test.wantBuffer)
			}
			return echo(r)
		}
		recorder := newRecorder(new(fakeSender), limiter, time.Now)
		post(t, recorder, model, predictPath, strings.NewReader(strings.Repeat("x", declared))).Body.Close()
	}
}

// Slow uploads must not take the last memory for bytes that have yet to arrive, or other exchanges lose their bodies.
func TestContentLengthIsNotTrustedIfMemoryIsShort(t *testing.T) {
	const limit, declared, overhead = 16 << 20, 600 << 10, 32 << 10
	for taken, wantBuffer := range map[int64]int64{7 << 20: 640 << 10, 8 << 20: 128 << 10, 14<<20 + 512<<10: 128 << 10} {
		limiter := memory.NewLimiter(limit)
		limiter.Reserve(taken)
		model := func(r *http.Request) (*http.Response, error) {
			for range 65 {
				_, _ = io.CopyN(io.Discard, r.Body, 1<<10)
			}
			if used := limiter.Used() - taken; used < wantBuffer || used > wantBuffer+overhead {
				t.Errorf("beside %d bytes, %d are reserved, want about %d", taken, used, wantBuffer)
			}
			return echo(r)
		}
		recorder := newRecorder(new(fakeSender), limiter, time.Now)
		post(t, recorder, model, predictPath, strings.NewReader(strings.Repeat("x", declared))).Body.Close()
	}
}

// A response that arrives after the abort must not modify the failure event, which is already queued.
func TestResponseAfterAbortIsIgnored(t *testing.T) {
	sender := new(fakeSender)
	recorder := newRecorder(sender, memory.NewLimiter(1<<20), time.Now)
	respondAfterAbort := func(r *http.Request) (*http.Response, error) {
		recorder.AbortAll()
		return echo(r)
	}

	response := post(t, recorder, respondAfterAbort, predictPath, strings.NewReader("{}"))
	response.Body.Close()
	buildQueuedEvents(recorder)

	if sender.sent != 2 || sender.lastStatusCode != "" {
		t.Errorf("got %d events and statuscode %q, want 2 and no statuscode", sender.sent, sender.lastStatusCode)
	}
}

// The client disconnects after the complete LLM output, which starts the timer of the grace period. That timer must not
// keep the body in memory after its event has been sent.
func TestBodyIsCollectedAfterEvent(t *testing.T) {
	const completion = `{"choices":[{"finish_reason":"stop","message":{"content":"yes"}}]}`
	sender := new(fakeSender)
	limiter := memory.NewLimiter(1 << 20)
	recorder := newRecorder(sender, limiter, time.Now)

	response := post(t, recorder, echo, "/v1/chat/completions", strings.NewReader(completion))
	if _, err := io.ReadFull(response.Body, make([]byte, len(completion))); err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	buildQueuedEvents(recorder)
	runtime.GC()

	if sender.sent != 2 {
		t.Errorf("got %d events, want 2", sender.sent)
	}
	if got := limiter.Used(); got != 0 {
		t.Errorf("got %d reserved bytes, want 0", got)
	}
	if sender.lastData.Value() != nil {
		t.Error("the response body is still reachable, want it garbage collected")
	}
}

// keepingSender keeps its events, as during an outage.
type keepingSender struct {
	fakeSender
	events []*event.Event
}

func (s *keepingSender) Enqueue(e *event.Event, _ event.Origin, reservation *memory.Reservation) {
	reservation.Release()
	s.events = append(s.events, e)
}

// Later exchanges reuse the buffer of a body that was redacted, so no waiting event may refer to it.
func TestRedactedEventOutlivesItsCapturedBody(t *testing.T) {
	const exchanges = 20
	completion := func(i int, key string) string {
		return fmt.Sprintf(`{"model":"model-%02d","api_key":%q,"choices":[{"text":%q,"finish_reason":"stop"}]}`,
			i, key, strings.Repeat(fmt.Sprintf("%02d ", i), 2000))
	}
	sender := &keepingSender{}
	recorder := newRecorder(sender, memory.NewLimiter(64<<20), time.Now)
	for i := range exchanges {
		response := post(t, recorder, echo, "/v1/completions", strings.NewReader(completion(i, "made-up")))
		_, _ = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
		buildQueuedEvents(recorder)
	}

	if len(sender.events) != 2*exchanges {
		t.Fatalf("got %d events, want %d", len(sender.events), 2*exchanges)
	}
	for i, e := range sender.events {
		if want := completion(i/2, "***"); string(e.Data()) != want {
			t.Errorf("event %d has the data %.90s, want %.90s", i, e.Data(), want)
		}
		name := []string{cloudevent.GenAIRequestModel, cloudevent.GenAIResponseModel}[i%2]
		if got, want := e.Extensions()[name], fmt.Sprintf("model-%02d", i/2); got != want {
			t.Errorf("event %d has the %s %v, want %s", i, name, got, want)
		}
	}
}

func TestPanicInRelayedStreamIsCounted(t *testing.T) {
	for _, path := range []string{predictPath, "/inference.GRPCInferenceService/ModelStreamInfer"} {
		for panicOnClockCall := 1; panicOnClockCall <= 3; panicOnClockCall++ {
			synctest.Test(t, func(t *testing.T) {
				clockCalls := 0
				sender, limiter := new(fakeSender), memory.NewLimiter(1<<20)
				recorder, logs := newLoggingRecorder(sender, limiter, func() time.Time {
					clockCalls++
					if clockCalls == panicOnClockCall {
						panic("injected panic")
					}
					return time.Now()
				})
				request := httptest.NewRequest(http.MethodPost, path, strings.NewReader("\x00"))
				request.Header.Set("Content-Type", "application/grpc")

				stream := recorder.Observe(request)
				stream.OnRequestData([]byte{0}, io.EOF)
				stream.OnResponseHeader(&http.Response{StatusCode: http.StatusOK, Header: request.Header})
				stream.OnResponseData([]byte{0})
				stream.OnEnd(nil, nil)
				synctest.Wait()
				buildQueuedEvents(recorder)

				assertStackIsLogged(t, logs)
				if sender.lostToPanic == 0 || limiter.Used() != 0 || recorder.InFlight() != 0 {
					t.Errorf("%s, call %d: got %d lost events, %d bytes and %d exchanges, want a loss and nothing left",
						path, panicOnClockCall, sender.lostToPanic, limiter.Used(), recorder.InFlight())
				}
			})
		}
	}
}
