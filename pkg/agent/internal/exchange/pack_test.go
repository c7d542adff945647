/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/exchange"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// lastEvent keeps the last event that it is given.
type lastEvent struct {
	fakeSender
	event *event.Event
}

func (l *lastEvent) Enqueue(e *event.Event, _ event.Origin, reservation *memory.Reservation) {
	reservation.Release()
	l.event = e
}

// streamSettings are the ways in which an open stream can be recorded.
var streamSettings = map[string]func(*agentconfig.Settings){
	"sampled":     func(*agentconfig.Settings) {},
	"not sampled": func(s *agentconfig.Settings) { s.Sampling.Percent = 1e-7 },
	"no payloads": func(s *agentconfig.Settings) { s.Payload = agentconfig.PayloadNone },
}

// configure replaces the settings of a recorder with the defaults, as changed by modify.
func configure(recorder *exchange.Recorder, modify func(*agentconfig.Settings)) {
	settings := agentconfig.Default().SettingsFor(nil)
	settings.Off = false
	modify(&settings)
	recorder.Configure(settings, event.NewBuilder(settings, event.Pod{Instance: "test-instance"}))
}

// openStream returns a response whose frames have all been read, in chunks of the given size, but which has not ended.
func openStream(t *testing.T, recorder *exchange.Recorder, frames string, chunkBytes int) *http.Response {
	t.Helper()
	model := func(*http.Request) (*http.Response, error) {
		return &http.Response{
			StatusCode:    http.StatusOK,
			Header:        http.Header{"Content-Type": {"text/event-stream"}},
			Body:          io.NopCloser(strings.NewReader(frames)),
			ContentLength: -1,
		}, nil
	}
	response := post(t, recorder, model, "/v1/chat/completions", nil)
	t.Cleanup(func() { response.Body.Close() })
	chunk := make([]byte, chunkBytes)
	for rest := len(frames); rest > 0; rest -= chunkBytes {
		if _, err := response.Body.Read(chunk); err != nil {
			t.Fatal(err)
		}
	}
	return response
}

func TestOpenStreamHoldsAFractionOfItsFrames(t *testing.T) {
	for name, modify := range streamSettings {
		for _, tokens := range []int{2400, 8000} { // The frames of the second exceed maxPayloadBytes.
			t.Run(fmt.Sprintf("%s, %d tokens", name, tokens), func(t *testing.T) {
				limiter := memory.NewLimiter(32 << 20)
				recorder := newRecorder(&fakeSender{}, limiter, time.Now)
				configure(recorder, modify)
				frames := strings.Join(agenttest.ChatStream(tokens).Frames[:tokens], "")

				openStream(t, recorder, frames, 300)

				want := min(int64(len(frames)), agentconfig.FallbackPayloadBytes) / 4
				if got := limiter.Used(); got > want {
					t.Errorf("the stream holds %d bytes, want at most %d", got, want)
				}
			})
		}
	}
}

func TestBrokenStreamIsLoggedWithItsFrames(t *testing.T) {
	const audio = `data: {"choices":[{"delta":{"audio":{"data":"%s"}}}]}` + "\n\n"
	short := strings.Join(agenttest.ChatStream(1000).Frames[:1000], "")
	long := strings.Repeat(short, 4)
	silence := fmt.Sprintf(audio, strings.Repeat("A", 300_000))
	note := fmt.Sprintf(audio, "[bytes omitted by Sidenote: 225000]")

	for name, test := range map[string]struct{ frames, want string }{
		"within the limit":       {frames: short},
		"media within the limit": {frames: short + silence},
		"beyond the limit":       {frames: long, want: long[:agentconfig.FallbackPayloadBytes]},
		"media beyond the limit": {
			frames: silence + short + silence + short + silence,
			want:   note + short + note + short + note,
		},
	} {
		for _, chunkBytes := range []int{300, 32 << 10} {
			t.Run(fmt.Sprintf("%s, in chunks of %d", name, chunkBytes), func(t *testing.T) {
				sender := &lastEvent{}
				limiter := memory.NewLimiter(32 << 20)
				recorder := newRecorder(sender, limiter, time.Now)
				configure(recorder, streamSettings["not sampled"])

				response := openStream(t, recorder, test.frames, chunkBytes)
				_, _ = io.Copy(io.Discard, response.Body)
				response.Body.Close()
				buildQueuedEvents(recorder)

				if got, want := string(sender.event.Data()), cmp.Or(test.want, test.frames); got != want {
					t.Errorf("got %d bytes in the failure event, want %d others", len(got), len(want))
				}
				if got := limiter.Used(); got != 0 {
					t.Errorf("got %d reserved bytes, want 0", got)
				}
			})
		}
	}
}

// The streams have paused, so none of them notices that memory is short.
func TestOpenStreamsMakeRoomForAPrompt(t *testing.T) {
	frames := strings.Join(obfuscatedStream(1200).Frames[:1200], "")
	prompt := `{"instances":["` + strings.Repeat("Read this. ", 60_000) + `"]}`
	model := func(r *http.Request) (*http.Response, error) {
		_, err := io.Copy(io.Discard, r.Body)
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, err
	}
	for name, modify := range streamSettings {
		t.Run(name, func(t *testing.T) {
			sender := &lastEvent{}
			limiter := memory.NewLimiter(4 << 20)
			recorder := newRecorder(sender, limiter, time.Now)
			configure(recorder, modify)
			for range 8 {
				openStream(t, recorder, frames, 32<<10)
			}
			limiter.Reserve(limiter.FreeWithHeadroom() - 100_000) // Other events, waiting for a slow sink.

			configure(recorder, streamSettings["sampled"])
			response := post(t, recorder, model, predictPath, strings.NewReader(prompt))
			defer response.Body.Close()
			buildQueuedEvents(recorder)

			if got := sender.event.Data(); string(got) != prompt {
				t.Errorf("got %d bytes in the request event, want the prompt's %d", len(got), len(prompt))
			}
		})
	}
}

// KServe's format has no merged form, so the event of a stream needs all of its frames.
func TestOpenStreamsMakeRoomForAFinishedOne(t *testing.T) {
	stream := obfuscatedStream(1200)
	sender := &lastEvent{}
	limiter := memory.NewLimiter(4 << 20)
	recorder := newRecorder(sender, limiter, time.Now)
	configure(recorder, streamSettings["not sampled"])
	for range 8 {
		openStream(t, recorder, strings.Join(stream.Frames[:1200], ""), 32<<10)
	}
	configure(recorder, func(s *agentconfig.Settings) { s.Profile = agentconfig.ProfileKServe })
	response := openStream(t, recorder, stream.Body(), 32<<10)
	buildQueuedEvents(recorder)
	limiter.Reserve(limiter.FreeWithHeadroom() - 100_000) // Other events, waiting for a slow sink.

	_, _ = io.Copy(io.Discard, response.Body)
	response.Body.Close()
	buildQueuedEvents(recorder)

	if got, want := string(sender.event.Data()), stream.Body(); got != want {
		t.Errorf("got %d bytes in the last event, want the stream's %d", len(got), len(want))
	}
}
