/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"
	"time"

	"github.com/cloudevents/sdk-go/v2/protocol"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// isolatedFailuresToEvict is high enough that a sink which flaps evicts nothing.
	isolatedFailuresToEvict = 3
	// maxFailingAge is how long an evictable event waits if there is no overload. It is checked every ageCheckInterval.
	maxFailingAge    = 24 * time.Hour
	ageCheckInterval = time.Minute
)

// queueSet owns the events that wait in memory, and what is known about their destinations.
type queueSet struct {
	// denied sends to the sink too. It has the denied events that are due for an attempt, and denials has the others.
	sink, deadLetter, denied queue
	denials                  denials
	hasDeadLetterSink        bool
	// ageCheckedAt is when takeTooOld last searched.
	ageCheckedAt time.Time
}

// all returns the queues in the order in which they may start attempts.
func (s *queueSet) all() [3]*queue {
	return [...]*queue{&s.sink, &s.deadLetter, &s.denied}
}

// configure applies new delivery settings, and forgets the failures of the destinations.
func (s *queueSet) configure(delivery agentconfig.Delivery, maxConcurrency int) {
	s.hasDeadLetterSink = delivery.DeadLetterSink != nil
	policy := newRetryPolicy(delivery)
	s.sink.policy, s.denied.policy, s.deadLetter.policy = policy, policy, policy.forDeadLetters()
	for _, q := range s.all() {
		q.reset(maxConcurrency)
	}
}

// setClients sets the clients for new attempts. If isNewSink is true, it forgets the results and the sizes of the sink.
func (s *queueSet) setClients(sink, deadLetterSink protocol.Sender, isNewSink bool) {
	s.sink.client, s.denied.client, s.deadLetter.client = sink, sink, deadLetterSink
	if isNewSink || s.sink.history == nil {
		s.sink.history, s.sink.size = &SinkStatus{}, sizeRecord{}
	}
	s.denied.history = s.sink.history
}

func (s *queueSet) setJitter(random func() float64) {
	for _, q := range s.all() {
		q.random = random
	}
}

func (s *queueSet) setMaxConcurrency(maxConcurrency int) {
	for _, q := range s.all() {
		q.breaker.concurrency.maxLimit = maxConcurrency
	}
}

func (s *queueSet) setHangsTooMuch(hangsTooMuch bool) {
	for _, q := range s.all() {
		q.hangsTooMuch = hangsTooMuch
	}
}

func (s *queueSet) queueFor(e *entry) *queue {
	switch {
	case e.goesToDeadLetterSink():
		return &s.deadLetter
	case e.state == stateDenied, e.state == stateFinalAttempt:
		return &s.denied
	default:
		return &s.sink
	}
}

// lists returns every list in which events wait.
func (s *queueSet) lists() entryLists {
	return slices.Concat(s.deniedLists(), s.sink.lists(), s.deadLetter.lists())
}

// deniedLists returns the lists in which denied events wait.
func (s *queueSet) deniedLists() entryLists {
	return append(entryLists{&s.denials.entries}, s.denied.lists()...)
}

// pop is queue.pop for the first queue that has an event to send. maxAtSink is delivery.maxInFlight, or 0.
func (s *queueSet) pop(now time.Time, hasMemory bool, maxAtSink int) (e *entry, isProbe bool) {
	isSinkBusy := maxAtSink > 0 && s.sink.inFlightCount()+s.denied.inFlightCount() >= maxAtSink
	for _, q := range s.all() {
		if isSinkBusy && q != &s.deadLetter {
			continue
		}
		if e, isProbe := q.pop(now, hasMemory); e != nil {
			return e, isProbe
		}
	}
	return nil, false
}

// isEvictable reports whether events with this past keep failing while the sink accepts others. In an outage, none does.
func (s *queueSet) isEvictable(key eventType, past retries) bool {
	isolatedFailures := max(past.isolatedFailures, s.sink.typeQueue(key).isolatedFailures)
	return isolatedFailures >= isolatedFailuresToEvict && !s.sink.isDown()
}

// takeTooOld removes and returns the evictable events that have reached maxFailingAge.
func (s *queueSet) takeTooOld(now time.Time) []*entry {
	if now.Sub(s.ageCheckedAt) < ageCheckInterval || s.sink.isDown() {
		return nil
	}
	s.ageCheckedAt = now
	return s.sink.lists().removeMatching(func(e *entry) bool {
		return e.age(now) >= maxFailingAge && s.isEvictable(e.eventType(), e.retries)
	})
}

// mayTryDeadLetterSink reports whether there is a dead letter sink that accepts events of a type, or is due for a probe.
func (s *queueSet) mayTryDeadLetterSink(now time.Time, key eventType) bool {
	if !s.hasDeadLetterSink || !s.deadLetter.breaker.allowsAttempt(now) {
		return false
	}
	// Do not add a typeQueue. Their order breaks ties, and callers ask in the order of a map.
	tq := s.deadLetter.findTypeQueue(key)
	if tq == nil {
		return true
	}
	hangs := tq.hangingCount > 0 && now.Sub(tq.lastHangAt) >= failoverPatience
	return !hangs && (!tq.isFailing() || !now.Before(tq.nextProbeAt))
}

// hasNoFailover reports whether there is no dead letter sink, or it fails e.
func (s *queueSet) hasNoFailover(e *entry) bool {
	q := &s.deadLetter
	return !s.hasDeadLetterSink || !e.failoverAt.IsZero() || !q.downSince(q.typeQueue(e.eventType())).IsZero()
}
