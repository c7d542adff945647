/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	podModelName = "Qwen/Qwen3-32B"
	// stepsPerSecond is the speed of the model. As on a GPU, each step yields a token for every running request.
	stepsPerSecond = 30
	// maxRunningRequests is how many requests the model runs at a time. It queues the others.
	maxRunningRequests = 256

	// These are the parts of vLLM's frames. A frame with a token has about 230 bytes.
	frameStart = `data: {"id":"chatcmpl-%016s","object":"chat.completion.chunk","created":1790000001,"model":"` +
		podModelName + `","choices":[`
	deltaStart = `{"index":0,"delta":{"content":`
	deltaEnd   = `},"logprobs":null,"finish_reason":null,"token_ids":null}]}` + "\n\n"
)

// playedExchange is an exchange that a client has started.
type playedExchange struct {
	exchange
	// id is the request's X-Request-Id.
	id string
	// These say whether the request reached the model, and whether the response ended, during the measurement.
	isPromptMeasured, isAnswerMeasured atomic.Bool
}

// traffic plays the clients and the model of one pod. It knows neither the proxy between them nor the sink.
// The model advances only during play, so that several pods can take turns while their requests stay open.
type traffic struct {
	// tokensPerStep is above 1 for traffic that is played faster than real time.
	tokensPerStep int
	runningSlots  chan struct{}
	isMeasuring   atomic.Bool
	// These count what happens during the measurement.
	tokens, responses, responseBytes, failedRequests atomic.Int64

	mu sync.Mutex
	// nextStep has a channel for each phase of a step, which is closed and replaced when that phase comes.
	nextStep             []chan struct{}
	exchanges            []*playedExchange
	atModel, peakAtModel int
}

// newTraffic divides the streams among phases, which are evenly spaced within each step.
func newTraffic(tokensPerStep, phases int) *traffic {
	t := &traffic{tokensPerStep: tokensPerStep, runningSlots: make(chan struct{}, maxRunningRequests)}
	for range phases {
		t.nextStep = append(t.nextStep, make(chan struct{}))
	}
	return t
}

// play runs the model for one second of steps.
func (t *traffic) play() {
	phases := len(t.nextStep)
	ticker := time.NewTicker(time.Second / time.Duration(stepsPerSecond*phases))
	defer ticker.Stop()
	for i := range stepsPerSecond * phases {
		t.mu.Lock()
		close(t.nextStep[i%phases])
		t.nextStep[i%phases] = make(chan struct{})
		t.mu.Unlock()
		<-ticker.C
	}
}

// waitSteps returns false if ctx is done first.
func (t *traffic) waitSteps(ctx context.Context, steps int) bool {
	return t.waitPhase(ctx, 0, steps)
}

// waitPhase is waitSteps for the phase of a stream.
func (t *traffic) waitPhase(ctx context.Context, stream, steps int) bool {
	for range steps {
		t.mu.Lock()
		nextStep := t.nextStep[stream%len(t.nextStep)]
		t.mu.Unlock()
		select {
		case <-nextStep:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (t *traffic) count(counter *atomic.Int64, n int64) {
	if t.isMeasuring.Load() {
		counter.Add(n)
	}
}

// started returns the exchanges so far. An exchange's index is its ID.
func (t *traffic) started() []*playedExchange {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.exchanges
}

// find returns nil for the ID of no exchange.
func (t *traffic) find(id string) *playedExchange {
	index, err := strconv.Atoi(id)
	if err != nil {
		return nil
	}
	return t.started()[index]
}

// startClients starts the clients one after the other within rampSteps. They run until ctx is done.
func (t *traffic) startClients(ctx context.Context, proxy *process, next script, clients, rampSteps int) {
	for index := range clients {
		go func() {
			transport := &http.Transport{DisableCompression: true}
			defer transport.CloseIdleConnections()

			// The seed gives every proxy the same requests.
			c := podClient{index: index, clients: clients, random: rand.New(rand.NewPCG(1, uint64(index)))}
			t.waitSteps(ctx, 1+index*rampSteps/clients)
			for ; ctx.Err() == nil; c.turn++ {
				if err := t.send(ctx, transport, proxy, c, t.register(next(c))); err != nil {
					t.count(&t.failedRequests, 1)
					t.waitSteps(ctx, stepsPerSecond)
				}
			}
		}()
	}
}

func (t *traffic) register(x exchange) *playedExchange {
	t.mu.Lock()
	defer t.mu.Unlock()
	played := &playedExchange{exchange: x, id: strconv.Itoa(len(t.exchanges))}
	t.exchanges = append(t.exchanges, played)
	return played
}

func (t *traffic) send(
	ctx context.Context, transport *http.Transport, proxy *process, c podClient, x *playedExchange,
) error {
	body := net.Buffers(slices.Clone(x.request)) // Reading consumes the slice.
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, proxy.url(x.path), &body)
	if err != nil {
		return err
	}
	req.ContentLength = x.requestBytes()
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Session-Id", "session-"+strconv.Itoa(c.index))
	req.Header.Set("X-Request-Id", x.id)
	req.Header.Set("Ce-Id", x.id) // KServe's agent copies only this ID to its events.

	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("got status %s", resp.Status)
	}

	response := io.Reader(resp.Body)
	if x.cancelAfter > 0 {
		response = io.LimitReader(response, int64(x.cancelAfter*len(x.appendFrames(nil, 0, 1))))
	}
	size, err := io.Copy(io.Discard, response)
	if err != nil {
		return err
	}
	x.isAnswerMeasured.Store(t.isMeasuring.Load())
	t.count(&t.responses, 1)
	t.count(&t.responseBytes, size)
	return nil
}

// ServeHTTP is the model. It answers probes and scrapes at once, however long its queue is.
func (t *traffic) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := t.find(r.Header.Get("X-Request-Id"))
	if x == nil {
		return
	}
	t.addAtModel(1)
	defer t.addAtModel(-1)
	_, _ = io.Copy(io.Discard, r.Body)
	x.isPromptMeasured.Store(t.isMeasuring.Load())

	select {
	case t.runningSlots <- struct{}{}:
		defer func() { <-t.runningSlots }()
	case <-r.Context().Done():
		return
	}
	if x.isStream {
		t.serveStream(r.Context(), w, x)
	} else if t.waitSteps(r.Context(), x.steps) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-Length", strconv.Itoa(len(x.body)))
		_, _ = w.Write(x.body)
	}
}

func (t *traffic) addAtModel(delta int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.atModel += delta
	t.peakAtModel = max(t.peakAtModel, t.atModel)
}

func (t *traffic) peakRequestsAtModel() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peakAtModel
}

// serveStream writes the frames of each step at once.
func (t *traffic) serveStream(ctx context.Context, w http.ResponseWriter, x *playedExchange) {
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	stream, _ := strconv.Atoi(x.id) // find has parsed it.
	frames := fmt.Appendf(nil, frameStart+deltaStart+`"","role":"assistant"`+deltaEnd, x.id)
	frames = x.appendFrames(frames, 0, x.resumedTokens)
	for sent := x.resumedTokens; sent < x.outputTokens(); sent += t.tokensPerStep {
		if !t.waitPhase(ctx, stream, 1) {
			return
		}
		end := min(sent+t.tokensPerStep, x.outputTokens())
		frames = x.appendFrames(frames, sent, end)
		_, _ = w.Write(frames)
		_ = http.NewResponseController(w).Flush()
		frames = frames[:0]
		t.count(&t.tokens, int64(end-sent))
	}
	fmt.Fprintf(w, frameStart+deltaStart+`""},"finish_reason":"stop"}]}`+"\n\n", x.id)
	fmt.Fprintf(w, frameStart+"],%s}\n\ndata: [DONE]\n\n", x.id, x.usage())
}

// appendFrames appends a frame for each token of the answer from start to before end.
func (x *playedExchange) appendFrames(frames []byte, start, end int) []byte {
	for i := start; i < end; i++ {
		token := x.answer[i*bytesPerToken : (i+1)*bytesPerToken]
		frames = fmt.Appendf(frames, frameStart+deltaStart+"%q"+deltaEnd, x.id, token)
	}
	return frames
}
