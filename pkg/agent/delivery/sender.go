/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package delivery brings events to their sink.
package delivery

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/protocol"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

const (
	looksEvery = 100 * time.Millisecond // how often the sink and its disk look whether something is due
	diskEnds   = 2 * time.Second        // how long the end of Run waits for the disk
	newsAfter  = 3                      // how many pauses of the sink's gate are worth a line in the log
	tellsEvery = time.Minute            // how often the log has that the sink refuses events
	idleEnds   = time.Second            // how long a goroutine waits for its next attempt at most
)

// Config say where events go, and how often and how long they are tried.
type Config struct {
	Sink     agentconfig.Destination
	Delivery agentconfig.Delivery
	// TokenDir has the tokens for both sinks (agentconfig.TokenFile).
	TokenDir string
	// MaxConnsPerSink is how many each of both sinks may have. 0 is no bound of the caller's.
	MaxConnsPerSink int
	// SpoolDir is where events wait on the disk, and SpoolBytes how many. Empty: none. Only New reads
	// them.
	SpoolDir   string
	SpoolBytes int64
}

// Sender delivers events to a sink, and what that one doesn't take to the dead letter sink. It
// numbers each event (agentsequence), so that a lost one leaves a gap, and counts what became of it.
//
// Its core decides which attempts begin. Each is made in a goroutine. A Sender is safe for concurrent use,
// and none of its methods but Run waits for anything.
type Sender struct {
	budget *memory.Limiter
	log    *zap.Logger
	disk   *disk // nil without a spool
	// idle takes an event to a goroutine that has made an attempt before. A new one would first have to grow
	// its stack. Nil dismisses one.
	idle chan *item
	// closed is closed when no more attempts begin.
	closed chan struct{}

	mu   sync.Mutex
	core *core
	// sink and deadLetterSink make the attempts, and sinkURL is for dead letters.
	sink, deadLetterSink protocol.Sender
	sinkURL              string
	// toldAt is when the log last had a refusal.
	toldAt time.Time
}

// New returns a Sender. What it reads back from the disk has room in the budget.
func New(settings Config, budget *memory.Limiter, log *zap.Logger) *Sender {
	s := &Sender{budget: budget, log: log, idle: make(chan *item), closed: make(chan struct{}), core: newCore(settings.Delivery, rand.Float64)}
	if settings.SpoolDir != "" {
		s.core.counts.SpoolLimit = cmp.Or(settings.SpoolBytes, 1<<30)
		s.disk = &disk{sender: s, directory: settings.SpoolDir, limit: s.core.counts.SpoolLimit}
	}
	s.Configure(settings)
	return s
}

// Configure follows changed settings. Attempts in flight go on as they began.
func (s *Sender) Configure(settings Config) {
	d := settings.Delivery
	sink := newReceiver(settings.Sink, d, settings.MaxConnsPerSink, filepath.Join(settings.TokenDir, agentconfig.TokenFile))
	deadLetterSink := sink // For letters that wait when the owner takes theirs away.
	if d.DeadLetterSink != nil {
		deadLetterSink = newReceiver(*d.DeadLetterSink, d, settings.MaxConnsPerSink, filepath.Join(settings.TokenDir, agentconfig.DeadLetterTokenFile))
	}
	s.locked(func(time.Time) {
		s.sink, s.deadLetterSink, s.sinkURL = sink, deadLetterSink, settings.Sink.URL
		s.core.configure(d)
	})
}

// Enqueue takes an event over with its data, and with the memory that it holds, or nil.
func (s *Sender) Enqueue(e *event.Event, held *memory.Reservation) {
	i := &item{event: e, held: held}
	s.guarded(i, func(now time.Time) {
		i.since = now
		s.core.add(i)
		s.begin(now)
	})
}

// RecordLost counts an event that was never made. It takes a number, and so leaves a gap.
func (s *Sender) RecordLost(reason string) {
	s.locked(func(time.Time) {
		s.core.counts.Numbered++
		s.core.counts.Lost[reason]++
	})
}

// RecordFiltered counts an event that was left out on purpose.
func (s *Sender) RecordFiltered(reason string) {
	s.locked(func(time.Time) { s.core.counts.Filtered[reason]++ })
}

// Stats returns what became of all events.
func (s *Sender) Stats() (counts Stats) {
	s.locked(func(now time.Time) { counts = s.core.snapshot(now) })
	return counts
}

// Run delivers events until ctx is done. What is left then goes to the spool, or is lost.
func (s *Sender) Run(ctx context.Context) {
	diskEnded := make(chan struct{})
	go func() {
		defer close(diskEnded)
		s.disk.run(s.closed)
	}()
	ticker, dismissal := time.NewTicker(looksEvery), time.NewTicker(idleEnds)
	defer ticker.Stop()
	defer dismissal.Stop()
	for ctx.Err() == nil {
		s.guard(func() {
			s.locked(func(now time.Time) {
				s.core.tick(now)
				s.begin(now)
			})
		})
		select {
		case <-ticker.C:
		case <-dismissal.C:
			for s.handOver(nil) {
			}
		case <-ctx.Done():
		}
	}
	s.locked(func(time.Time) { s.core.close() })
	close(s.closed)
	close(s.idle)
	select {
	case <-diskEnded:
	case <-time.After(diskEnds):
	}
	s.locked(func(time.Time) { s.core.loseAll() })
}

// begin starts the attempts that are due. It needs the lock.
func (s *Sender) begin(now time.Time) {
	for i := s.core.next(now); i != nil; i = s.core.next(now) {
		if !s.handOver(i) {
			go s.deliver(i)
		}
	}
}

// handOver gives an attempt to a goroutine that waits for one, and reports whether there was any.
func (s *Sender) handOver(i *item) bool {
	select {
	case s.idle <- i:
		return true
	default:
		return false
	}
}

// deliver makes an attempt, and then those that are due, until it is dismissed.
func (s *Sender) deliver(i *item) {
	for i != nil {
		r := result{panicked: true}
		s.guard(func() { r = s.attempt(i) })
		var next *item
		before, after, isNews := 0, 0, false
		s.guarded(i, func(now time.Time) {
			before = s.core.events.gate.pauses
			s.core.attempted(now, i, r)
			if r.verdict() == taken && !s.core.closed {
				memory.PutBuffer(i.event.Data()) // No attempt and no disk reads it any more.
			}
			after = s.core.events.gate.pauses
			if isNews = r.verdict() == refused && now.Sub(s.toldAt) > tellsEvery; isNews {
				s.toldAt = now
			}
			next = s.core.next(now)
			s.begin(now)
		})
		if down := after >= newsAfter; down != (before >= newsAfter) {
			s.log.Warn("the sink goes down or comes back", zap.Bool("down", down), zap.Int("status", r.status))
		}
		if isNews {
			s.log.Warn("a sink refuses events", zap.Int("status", r.status))
		}
		if i = next; i == nil {
			i = <-s.idle
		}
	}
}

func (s *Sender) attempt(i *item) result {
	s.mu.Lock()
	to, url, isLetter := s.sink, s.sinkURL, i.queue == &s.core.letters
	if isLetter {
		to = s.deadLetterSink
	}
	s.mu.Unlock()
	e := i.event
	if isLetter {
		// As Eventing's own dispatchers do. The code is -1 without a response.
		e = event.ShallowClone(e)
		e.SetExtension("knativeerrordest", url)
		e.SetExtension("knativeerrorcode", strconv.Itoa(cmp.Or(i.refusal.status, -1)))
		if body := i.refusal.body; len(body) > 0 {
			e.SetExtension("knativeerrordata", base64.StdEncoding.EncodeToString(body))
		}
	}
	err := to.Send(context.Background(), binding.ToMessage(e))
	if r, ok := errors.AsType[*result](err); ok {
		return *r
	}
	s.log.Debug("no response to an event", zap.Error(err))
	return result{}
}

func (s *Sender) locked(do func(now time.Time)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do(time.Now())
}

// guarded does the work on one event under the lock. A panic costs the event.
func (s *Sender) guarded(i *item, do func(now time.Time)) {
	if !s.guard(func() { s.locked(do) }) {
		s.locked(func(time.Time) {
			delete(s.core.inFlight, i)
			s.core.lose(i, event.LostPanic)
		})
	}
}

// guard does work that must not end the agent, and reports whether it went without a panic. The log has
// the place of a panic, not its value, which may quote an event.
func (s *Sender) guard(do func()) (sound bool) {
	defer func() {
		if recover() != nil {
			s.log.Error("a panic, which cost an event at most", zap.Stack("stack"))
		}
	}()
	do()
	return true
}
