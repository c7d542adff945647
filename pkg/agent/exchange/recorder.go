/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package exchange decides which events an exchange gives, and has them made behind it.
package exchange

import (
	"context"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

const maxWaiting = 1 << 16 // bodies that wait to become events, whatever the budget is

// Sender takes the events, and counts those that there are not.
type Sender interface {
	// Enqueue takes an event over with the memory that it holds.
	Enqueue(e *event.Event, held *memory.Reservation)
	RecordLost(reason string)
	RecordFiltered(reason string)
}

// Recorder copies exchanges on their way through its Transport, and gives their events to a Sender. One
// goroutine makes these, in the order in which the bodies ended, so no exchange waits for that.
type Recorder struct {
	sender Sender
	budget *memory.Limiter
	now    func() time.Time
	rules  atomic.Pointer[rules]
	ended  chan *ended

	mu      sync.Mutex
	open    map[*exchange]bool
	omitted map[string]uint64
}

// rules are the settings that hold for an exchange from its start to its end.
type rules struct {
	agentconfig.Settings
	maker *event.Builder
}

// ended is a request or a response that is over.
type ended struct {
	exchange *event.Exchange
	rules    *rules
	body     *event.Body
	held     *memory.Reservation
	// response is nil for a request.
	response *event.Response
}

// NewRecorder returns a Recorder that has no rules yet: Configure gives them.
func NewRecorder(sender Sender, budget *memory.Limiter, now func() time.Time) *Recorder {
	return &Recorder{
		sender: sender, budget: budget, now: now,
		ended:   make(chan *ended, min(budget.Limit()/event.MinOverhead+1, maxWaiting)),
		open:    make(map[*exchange]bool),
		omitted: make(map[string]uint64),
	}
}

// Configure has new exchanges follow settings, which are valid.
func (r *Recorder) Configure(settings agentconfig.Settings, maker *event.Builder) {
	r.rules.Store(&rules{settings, maker})
}

// begin begins an exchange. It returns nil for one that gives no events.
func (r *Recorder) begin(request *http.Request) (x *exchange) {
	defer func() {
		if recover() != nil {
			x = nil
			r.sender.RecordLost(event.LostPanic)
			r.sender.RecordLost(event.LostPanic)
		}
	}()
	rules := r.rules.Load()
	hops := hopsOf(request.Header)
	is, maybe := isPrediction(request, rules.Paths)
	switch {
	case !is:
		return r.without(event.FilteredPath)
	case rules.Off:
		return r.without(event.FilteredOff)
	case hops > maxHops:
		return r.without(event.FilteredLoop)
	}
	x = &exchange{recorder: r, rules: rules, about: rules.maker.NewExchange(request, uuid.NewString(), r.now()), probe: maybe}
	x.about.Hops = hops
	x.about.Sampled, x.about.SampledRate = sample(rules.Sampling.Percent)
	x.request = body{held: r.budget.Reserve(0), expected: request.ContentLength, Body: event.NewBody(request.Header)}
	x.response = body{held: r.budget.Reserve(0), expected: -1}
	// Without payloads only those bodies are read that events say something of.
	if rules.Payload == agentconfig.PayloadAll || event.DecodesBodies(x.about.Path) {
		if rules.Mode != agentconfig.ModeResponse && x.about.Sampled {
			x.request.most = rules.MaxPayloadBytes
		}
		if rules.Mode != agentconfig.ModeRequest {
			x.response.most = rules.MaxPayloadBytes
		}
	}
	if request.ContentLength == 0 {
		x.requestRead(nil, nil)
	}
	return x
}

// without counts both events of an exchange that gives none.
func (r *Recorder) without(reason string) *exchange {
	r.sender.RecordFiltered(reason)
	r.sender.RecordFiltered(reason)
	return nil
}

// add has an event made.
func (r *Recorder) add(e *ended) {
	if e.held.Resize(e.bytes(e.body.Data)) {
		select {
		case r.ended <- e:
			return
		default:
		}
	}
	e.held.Release()
	r.sender.RecordLost(event.LostMemory)
}

// bytes is what its event takes with such data.
func (e *ended) bytes(data []byte) int64 {
	return e.exchange.EventOverhead() + int64(cap(data))
}

// Run makes events until ctx is done, and then those that are left.
func (r *Recorder) Run(ctx context.Context) {
	for {
		select {
		case e := <-r.ended:
			r.give(e)
		case <-ctx.Done():
			for len(r.ended) > 0 {
				r.give(<-r.ended)
			}
			return
		}
	}
}

// give makes the event of a side and gives it to the Sender. A panic costs this event and nothing else.
func (r *Recorder) give(e *ended) {
	defer func() {
		if recover() != nil {
			e.held.Release()
			r.sender.RecordLost(event.LostPanic)
		}
	}()
	held := e.held.Bytes()
	e.body.TryReserve = func(more int64) bool { return e.held.ResizeForBody(held + more) }
	made, why := e.make()
	if made == nil {
		e.held.Release()
		r.sender.RecordFiltered(why)
		return
	}
	if why != "" {
		r.count(why)
	}
	e.held.Resize(e.bytes(made.Data()))
	r.sender.Enqueue(made, e.held)
}

// make makes the event, or says why there is none.
func (e *ended) make() (made *event.Event, why string) {
	if e.response != nil {
		return e.rules.maker.Response(e.exchange, e.response)
	}
	return e.rules.maker.Request(e.exchange, e.body)
}

func (r *Recorder) count(omitted string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.omitted[omitted]++
}

// InFlight is how many exchanges are under way that may give events.
func (r *Recorder) InFlight() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.open)
}

func (r *Recorder) remember(x *exchange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[x] = true
}

func (r *Recorder) forget(x *exchange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, x)
}

// AbortAll breaks off the exchanges that are under way. They give their events.
func (r *Recorder) AbortAll() {
	r.mu.Lock()
	open := maps.Clone(r.open)
	r.mu.Unlock()
	for x := range open {
		x.cancel()
		x.end(nil)
	}
}

// OmittedCounts counts the events without their body, by the attribute omitted.
func (r *Recorder) OmittedCounts() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.omitted)
}
