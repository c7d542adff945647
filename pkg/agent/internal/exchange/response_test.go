/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// answerCounter counts the events that contain an answer.
type answerCounter struct {
	fakeSender
	answer string
	count  int
}

func (c *answerCounter) Enqueue(e *event.Event, _ event.Origin, reservation *memory.Reservation) {
	reservation.Release()
	if strings.Contains(string(e.Data()), c.answer) {
		c.count++
	}
}

// obfuscatedStream returns a chat completion whose frames are padded with random text, as OpenAI's are. The padding is
// so long that the frames take much memory even when they are compressed.
func obfuscatedStream(tokens int) agenttest.LLMStream {
	stream := agenttest.ChatStream(tokens)
	for i := range tokens {
		padding := ""
		for range 8 {
			padding += rand.Text()
		}
		stream.Frames[i] = strings.Replace(stream.Frames[i], "]}\n", `],"obfuscation":"`+padding+"\"}\n", 1)
	}
	return stream
}

// Streams that pause while their frames fill the memory must not cost another stream its answer.
func TestPausedStreamsGiveUpTheirFrames(t *testing.T) {
	stream := obfuscatedStream(8000)
	body := stream.Body()
	model := func(*http.Request) (*http.Response, error) {
		return &http.Response{
			StatusCode:    http.StatusOK,
			Body:          io.NopCloser(strings.NewReader(body)),
			ContentLength: -1,
		}, nil
	}
	sender := &answerCounter{answer: stream.Answer}
	limiter := memory.NewLimiter(1 << 20)
	recorder := newRecorder(sender, limiter, time.Now)

	var responses []*http.Response
	for _, size := range []int64{250_000, 250_000, 120_000, 60_000, 60_000, 30_000, 30_000} {
		response := post(t, recorder, model, stream.Path, nil)
		defer response.Body.Close()
		if _, err := io.CopyN(io.Discard, response.Body, size); err != nil {
			t.Fatal(err)
		}
		responses = append(responses, response)
	}
	for i := range responses {
		response := responses[len(responses)-1-i]
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		buildQueuedEvents(recorder)
	}

	if sender.count != len(responses) {
		t.Errorf("got %d answers, want %d", sender.count, len(responses))
	}
	if got := limiter.Used(); got != 0 {
		t.Errorf("got %d reserved bytes, want 0", got)
	}
}

// This is the documented capacity, 256 streams in 32 MiB, scaled down. Reading the streams in lockstep is the worst
// case, because they all reach their peak memory together.
func TestStreamsInLockstepKeepTheirAnswers(t *testing.T) {
	const streamCount, limit = 32, 4 << 20
	stream := obfuscatedStream(8000)
	body := stream.Body()
	model := func(*http.Request) (*http.Response, error) {
		reader := io.NopCloser(strings.NewReader(body))
		return &http.Response{StatusCode: http.StatusOK, Body: reader, ContentLength: -1}, nil
	}
	sender := &answerCounter{answer: stream.Answer}
	limiter := memory.NewLimiter(limit)
	limiter.Reserve(limit / 100 * 22) // Other events and their connections, waiting for a slow sink.
	recorder := newRecorder(sender, limiter, time.Now)

	var responses []*http.Response
	for range streamCount {
		responses = append(responses, post(t, recorder, model, stream.Path, nil))
	}
	chunk := make([]byte, 32<<10)
	for range len(body) / len(chunk) {
		for _, response := range responses {
			if _, err := response.Body.Read(chunk); err != nil {
				t.Fatal(err)
			}
		}
	}
	// Each event is built while the remaining streams are paused just before their end.
	for _, response := range responses {
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		buildQueuedEvents(recorder)
	}

	if sender.count != streamCount {
		t.Errorf("got %d answers, want %d", sender.count, streamCount)
	}
}

// Others have to wait for the frames of a busy stream, so it releases them before memory runs out.
func TestActiveStreamReleasesFramesUnderPressure(t *testing.T) {
	const limit, frameBytes = 8 << 20, 250_000
	stream := obfuscatedStream(8000)
	model := func(*http.Request) (*http.Response, error) {
		body := io.NopCloser(strings.NewReader(stream.Body()))
		return &http.Response{StatusCode: http.StatusOK, Body: body, ContentLength: -1}, nil
	}
	for _, test := range []struct {
		name       string
		otherBytes int64
		wantFrames bool
	}{
		{name: "half of the memory in use", otherBytes: limit / 2, wantFrames: true},
		{name: "three quarters in use", otherBytes: limit / 4 * 3, wantFrames: false},
	} {
		t.Run(test.name, func(t *testing.T) {
			limiter := memory.NewLimiter(limit)
			limiter.Reserve(test.otherBytes)
			response := post(t, newRecorder(&fakeSender{}, limiter, time.Now), model, stream.Path, nil)
			defer response.Body.Close()
			if _, err := io.CopyN(io.Discard, response.Body, frameBytes); err != nil {
				t.Fatal(err)
			}

			heldBytes := limiter.Used() - test.otherBytes
			if hasFrames := heldBytes >= frameBytes/3; hasFrames != test.wantFrames {
				t.Errorf("the stream holds %d bytes, want its frames to be kept: %t", heldBytes, test.wantFrames)
			}
		})
	}
}

// A stream whose decoder lacks memory asks all streams for their frames. The stream must not wait for its own lock.
func TestStreamContinuesWithoutMemory(t *testing.T) {
	answer := strings.Repeat("word ", 20_000)
	body := `data: {"choices":[{"delta":{"content":"` + answer + `"}}]}` + "\n\ndata: [DONE]\n\n"
	model := func(*http.Request) (*http.Response, error) {
		reader := io.NopCloser(strings.NewReader(body))
		return &http.Response{StatusCode: http.StatusOK, Body: reader, ContentLength: -1}, nil
	}
	// Some of these sizes have room for the frames, but not for the decoder.
	for freeBytes := int64(0); freeBytes <= 256<<10; freeBytes += 8 << 10 {
		limiter := memory.NewLimiter(8 << 20)
		response := post(t, newRecorder(&fakeSender{}, limiter, time.Now), model, "/v1/chat/completions", nil)
		limiter.Reserve(limiter.FreeWithHeadroom() - freeBytes)

		received := make(chan int64, 1)
		go func() {
			size, _ := io.Copy(io.Discard, response.Body)
			response.Body.Close()
			received <- size
		}()
		agenttest.Eventually(t, "the client has read the stream", func() bool { return len(received) > 0 })
		if got := <-received; got != int64(len(body)) {
			t.Errorf("with %d free bytes: got %d bytes, want %d", freeBytes, got, len(body))
		}
	}
}

// Making room for the decompressor releases the frames, which it still has to read.
func TestCompressedStreamKeepsItsAnswerUnderPressure(t *testing.T) {
	const limit = 8 << 20
	stream := agenttest.ChatStream(4000)
	var compressed bytes.Buffer
	writer, _ := gzip.NewWriterLevel(&compressed, gzip.NoCompression) // The level is valid.
	_, _ = io.WriteString(writer, stream.Body())
	_ = writer.Close()
	model := func(*http.Request) (*http.Response, error) {
		return &http.Response{
			StatusCode:    http.StatusOK,
			Header:        http.Header{"Content-Type": {"text/event-stream"}, "Content-Encoding": {"gzip"}},
			Body:          io.NopCloser(&compressed),
			ContentLength: -1,
		}, nil
	}
	sender := &answerCounter{answer: stream.Answer}
	limiter := memory.NewLimiter(limit)
	limiter.Reserve(limit / 4 * 3)
	recorder := newRecorder(sender, limiter, time.Now)

	response := post(t, recorder, model, stream.Path, nil)
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	buildQueuedEvents(recorder)

	if sender.count != 1 {
		t.Errorf("got %d answers, want 1", sender.count)
	}
	if got := limiter.Used() - limit/4*3; got != 0 {
		t.Errorf("got %d reserved bytes, want 0", got)
	}
}

// A request of unknown length may turn out to be a preflight after its response has begun.
func TestSkippedExchangeReleasesItsDecoder(t *testing.T) {
	stream := agenttest.ChatStream(1000)
	model := func(*http.Request) (*http.Response, error) {
		body := io.NopCloser(strings.NewReader(stream.Body()))
		return &http.Response{StatusCode: http.StatusOK, Body: body, ContentLength: -1}, nil
	}
	limiter := memory.NewLimiter(8 << 20)
	recorder := newRecorder(&fakeSender{}, limiter, time.Now)
	request, err := http.NewRequest(http.MethodOptions, "http://model"+stream.Path, io.MultiReader())
	if err != nil {
		t.Fatal(err)
	}
	request.ContentLength = -1

	response, err := recorder.Transport(roundTripperFunc(model)).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		t.Fatal(err)
	}
	if limiter.Used() == 0 {
		t.Fatal("got no reserved bytes while the response is open, so there is nothing to release")
	}
	response.Body.Close()
	buildQueuedEvents(recorder)

	if got := limiter.Used(); got != 0 {
		t.Errorf("got %d reserved bytes, want 0", got)
	}
}

// A stream that is busy, or whose thread is not running, has frames that another stream may need for its answer.
func TestStreamWaitsForFramesOfBusyStream(t *testing.T) {
	stream := obfuscatedStream(8000)
	model := func(*http.Request) (*http.Response, error) {
		body := io.NopCloser(strings.NewReader(stream.Body()))
		return &http.Response{StatusCode: http.StatusOK, Body: body, ContentLength: -1}, nil
	}
	// An exchange reads the clock while it holds its lock, so a clock that blocks keeps the stream busy.
	var blockClock atomic.Bool
	isBusy := make(chan struct{})
	unblock := make(chan struct{})
	now := func() time.Time {
		if blockClock.Swap(false) {
			close(isBusy)
			<-unblock
		}
		return time.Now()
	}
	sender := &answerCounter{answer: stream.Answer}
	limiter := memory.NewLimiter(4 << 20)
	recorder := newRecorder(sender, limiter, now)

	responses := make([]*http.Response, 2)
	for i := range responses {
		responses[i] = post(t, recorder, model, stream.Path, nil)
	}
	busy, waiting := responses[0], responses[1]
	if _, err := io.Copy(io.Discard, busy.Body); err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(io.Discard, waiting.Body, 20_000); err != nil {
		t.Fatal(err)
	}
	limiter.Reserve(limiter.Limit()/16*15 - limiter.Used()) // All that bodies can use.

	var streams sync.WaitGroup
	blockClock.Store(true)
	streams.Go(func() { busy.Body.Close() })
	<-isBusy
	var hasFinished atomic.Bool
	streams.Go(func() {
		_, _ = io.Copy(io.Discard, waiting.Body)
		waiting.Body.Close()
		hasFinished.Store(true)
	})
	stacks := make([]byte, 1<<20)
	agenttest.Eventually(t, "the second stream has finished or waits for the first", func() bool {
		return hasFinished.Load() || bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("[sync.Mutex.Lock"))
	})
	close(unblock)
	streams.Wait()
	buildQueuedEvents(recorder)

	if sender.count != len(responses) {
		t.Errorf("got %d answers, want %d", sender.count, len(responses))
	}
}
