/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/llm"
)

// exchange is one request and what came of it. Its transport tells it what flows; it copies the bytes and
// leaves everything else to the Recorder. The methods of the request may be called at the same time as those
// of the response. A panic in one costs events, and never the exchange.
type exchange struct {
	recorder *Recorder
	rules    *rules
	about    *event.Exchange
	// probe says that the request asks for the model's health if it turns out to be empty.
	probe bool
	// cancel ends the exchange with the model.
	cancel context.CancelFunc

	mu          sync.Mutex
	request     body
	response    body
	outcome     event.Response
	requestOver bool
	over        bool
}

// leave is called when the client has left.
func (x *exchange) leave() {
	wait := time.Duration(0)
	if x.answered() {
		wait = lastSecond
	}
	time.AfterFunc(wait, func() {
		x.cancel()
		x.end(nil) // Nobody closes the body of a response that can't be passed on.
	})
}

// answered reports whether a language model has given its answer. It may still have to say how many tokens that took.
func (x *exchange) answered() bool {
	x.mu.Lock()
	defer x.unlock()
	last := x.response.Tail
	if len(last) == 0 {
		last = x.response.Data[max(0, len(x.response.Data)-tailBytes):]
	}
	return llm.Read(x.about.Path, last).Complete
}

// requestRead takes the next bytes of the request's body, and the error after them.
func (x *exchange) requestRead(p []byte, err error) {
	x.mu.Lock()
	defer x.unlock()
	if x.requestOver {
		return
	}
	x.request.write(p)
	if x.request.ends(err) {
		x.endRequest()
	}
}

// responds takes the head of the model's response.
func (x *exchange) responds(response *http.Response) {
	x.mu.Lock()
	defer x.unlock()
	if x.over {
		return
	}
	x.outcome.Status, x.outcome.GRPCStatus = response.StatusCode, response.Header.Get("Grpc-Status")
	x.response.Body, x.response.expected = event.NewBody(response.Header), response.ContentLength
	if response.StatusCode == http.StatusSwitchingProtocols {
		x.response.Omitted, x.response.Complete = event.OmittedUpgrade, true
	}
}

// responseRead takes the next bytes of the response's body, and the error after them.
func (x *exchange) responseRead(p []byte, err error) {
	x.mu.Lock()
	defer x.unlock()
	if x.over {
		return
	}
	if len(p) > 0 && x.response.Size == 0 {
		x.outcome.FirstByteAt = x.recorder.now()
	}
	x.response.write(p)
	x.response.ends(err)
}

// end says that the exchange is over, with the response's trailer. A side that hasn't ended by now broke
// off.
func (x *exchange) end(trailer http.Header) {
	x.mu.Lock()
	defer x.unlock()
	defer x.recorder.forget(x) // Its events are under way then.
	if !x.requestOver {
		x.endRequest()
	}
	if x.over {
		return
	}
	x.outcome.EndedAt = x.recorder.now()
	if status := trailer.Get("Grpc-Status"); status != "" {
		x.outcome.GRPCStatus = status
	}
	outcome := x.outcome
	outcome.Body = x.response.Body
	switch {
	case x.rules.Mode == agentconfig.ModeRequest:
		x.response.leaveOut(x.recorder.sender, event.FilteredMode)
	case !x.about.Sampled && outcome.HasSuccessStatus(x.about.Path):
		x.response.leaveOut(x.recorder.sender, event.FilteredSampling)
	default:
		x.response.Data = nil // The timer of leave may hold the exchange for longer than the event.
		x.recorder.add(&ended{exchange: x.about, rules: x.rules, body: &outcome.Body, held: x.response.held, response: &outcome})
	}
	x.over = true
}

// endRequest gives the request's event, whatever becomes of the response.
func (x *exchange) endRequest() {
	switch {
	case x.probe && x.request.Size == 0:
		x.over = true
		x.response.drop()
		x.recorder.without(event.FilteredPath)
	case x.rules.Mode == agentconfig.ModeResponse:
		x.request.leaveOut(x.recorder.sender, event.FilteredMode)
	case !x.about.Sampled:
		x.request.leaveOut(x.recorder.sender, event.FilteredSampling)
	default:
		body := x.request.Body
		x.request.Data = nil // The exchange may go on for long after the event.
		x.recorder.add(&ended{exchange: x.about, rules: x.rules, body: &body, held: x.request.held})
	}
	x.requestOver = true
}

// unlock ends a method, and loses the events that are still to come if it has panicked.
func (x *exchange) unlock() {
	defer x.mu.Unlock()
	if recover() == nil {
		return
	}
	for side, over := range map[*body]*bool{&x.request: &x.requestOver, &x.response: &x.over} {
		if !*over {
			*over = true
			side.drop()
			x.recorder.sender.RecordLost(event.LostPanic)
		}
	}
}

// ends notes the end of a body, and reports whether it is there.
func (b *body) ends(err error) bool {
	b.Complete = b.Complete || errors.Is(err, io.EOF) || b.expected >= 0 && b.Size == b.expected
	return b.Complete
}

const (
	firstBytes    = 4 << 10
	maxFirstBytes = 64 << 10 // of a length that was only announced
	tailBytes     = 2 << 10  // enough for the last frame of a stream, which has the tokens
)

// body is a body as it flows, and what is kept of it, as far as the memory and the settings allow.
type body struct {
	event.Body
	// held is for Data.
	held *memory.Reservation
	// most is how many bytes it keeps.
	most int64
	// expected is the announced length of the body, or -1.
	expected int64
}

func (b *body) write(p []byte) {
	b.Size += int64(len(p))
	kept := int64(len(b.Data))
	if fits := p[:min(int64(len(p)), b.most-kept)]; len(fits) > 0 && b.grow(kept+int64(len(fits))) {
		b.Data = append(b.Data, fits...)
		if len(fits) == len(p) {
			return
		}
	}
	tail := append(b.Tail, p[max(0, len(p)-tailBytes):]...)
	b.Tail = append(b.Tail[:0], tail[max(0, len(tail)-tailBytes):]...)
}

// grow makes room for need bytes in all. Without it the body is not kept.
func (b *body) grow(need int64) bool {
	before := int64(cap(b.Data))
	if need <= before {
		return true
	}
	size := max(need, 2*before, firstBytes)
	if b.expected >= need {
		size = min(max(size, maxFirstBytes), b.expected)
	}
	size = memory.BufferCapacity(min(size, b.most))
	if !b.held.ResizeForBody(before + size) {
		b.drop()
		b.Omitted = event.OmittedMemory
		return false
	}
	smaller := b.Data
	b.Data = append(memory.GetBuffer(size), smaller...)
	memory.PutBuffer(smaller)
	b.held.Resize(size)
	return true
}

// drop keeps nothing from now on.
func (b *body) drop() {
	b.held.Release()
	b.Data, b.most = nil, 0
}

// leaveOut drops the body of an event that there is not to be.
func (b *body) leaveOut(sender Sender, reason string) {
	b.drop()
	sender.RecordFiltered(reason)
}
