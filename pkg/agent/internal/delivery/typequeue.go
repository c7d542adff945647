/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"
	"sort"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

const (
	// backlogAge is how long the oldest unsent event must have waited for a typeQueue to be treated as backlogged.
	backlogAge = time.Second
	// partnerDistance is how many of the newest events are searched for the other event of an exchange.
	partnerDistance = 64

	// minHangAge is the least time after which an attempt is treated as hanging.
	minHangAge = 500 * time.Millisecond
	// latencySmoothing is the weight of the past in a typeQueue's latency, against 1 for the latest result.
	latencySmoothing = 7

	// minRecoveryInterval limits how often a typeQueue retries all its events ahead of their backoff.
	minRecoveryInterval = 30 * time.Second
)

// eventType is the type of an event. A Trigger selects by type, so events tend to fail by type.
type eventType = string

func (e *entry) eventType() eventType {
	return e.event.Type()
}

// typeQueue holds the waiting events of one type.
//
// After minFailuresToTrip consecutive failures, the type is failing. Its events still get their first attempts, because
// a Broker that fails an event may have delivered it to all subscribers but one. Its retries would only be duplicates
// for those subscribers, so they are throttled to one probe at a time, until an event of the type is delivered.
type typeQueue struct {
	key eventType

	// newEntries have not been attempted at this destination, from oldest to newest. Neither have restoredEntries, which
	// come from the spool.
	newEntries, restoredEntries []*entry
	// retryEntries are ordered by notBefore.
	retryEntries []*entry
	// prefersNew alternates with each pop, so that recent events do not have to wait behind a backlog.
	prefersNew bool
	// prefersSmall alternates with each probe.
	prefersSmall bool

	// activeCount and hangingCount divide the attempts in flight. retryCount is the number of retries among them.
	activeCount, hangingCount, retryCount int
	// turn orders the typeQueues by their latest attempt, which began at lastAttemptAt.
	turn          uint64
	lastAttemptAt time.Time
	// lastHangAt and lastDeliveredAttemptAt are the starts of the latest attempts that hung and that delivered an event.
	lastHangAt, lastDeliveredAttemptAt time.Time

	// acceptedAt is when an event of the type was last delivered.
	acceptedAt time.Time
	// latency is a moving average over the delivered events.
	latency time.Duration
	// failedSmallEvent is the sequence of the latest event of a size that the destination takes, if its first attempt has
	// arrived and failed. It is 0 again once an event of that size passes, or this one is gone and cannot show a recovery.
	// A dead letter leaves it set: its retries have shown that the type fails, and large ones should follow it with their
	// complete bodies.
	failedSmallEvent uint64

	consecutiveFailures int
	// failingSince is zero unless the type is failing.
	failingSince time.Time
	// isolatedFailures is how many of the consecutive failures followed a further acceptance of another type, the latest
	// of which was at othersAcceptedAt.
	isolatedFailures int
	othersAcceptedAt time.Time
	// nextProbeAt is when a retry may start although the type is failing, or no retry is due.
	nextProbeAt time.Time
	// recoveredAt is when the cause of the type's failures last seemed to have ended. Events that failed before that are
	// due.
	recoveredAt time.Time

	// prefersFallback is true if the latest attempt in structured mode has delivered its event.
	prefersFallback bool
	// nextFallbackAt is when a probe may repeat structured mode.
	nextFallbackAt time.Time
}

func (tq *typeQueue) isFailing() bool {
	return !tq.failingSince.IsZero()
}

// hangAge returns the age at which an attempt is treated as hanging. A sink that is only slow keeps answering, and the
// age follows its latency.
func (tq *typeQueue) hangAge(now time.Time) time.Duration {
	age := toleratedLatencyRatio * tq.latency
	if now.Sub(tq.acceptedAt) > age {
		return minHangAge
	}
	return max(age, minHangAge)
}

func (tq *typeQueue) lists() entryLists {
	return entryLists{&tq.retryEntries, &tq.restoredEntries, &tq.newEntries}
}

// countDue returns how many retries are due at a time.
func (tq *typeQueue) countDue(at time.Time) int {
	return sort.Search(len(tq.retryEntries), func(i int) bool { return tq.retryEntries[i].notBefore.After(at) })
}

// addRetry adds an event behind all that are due at the same time or earlier.
func (tq *typeQueue) addRetry(e *entry) {
	tq.retryEntries = slices.Insert(tq.retryEntries, tq.countDue(e.notBefore), e)
}

// pop removes the next event. There must be one that has had no attempt, or hasRetry must be true.
//
// New events alternate with the others. They are sent oldest first, but with a backlog every second pop returns the
// newest one, for which skipsBacklog is true.
func (tq *typeQueue) pop(now time.Time, hasRetry bool) (e *entry, skipsBacklog bool) {
	tq.prefersNew = !tq.prefersNew
	prefersOld := len(tq.newEntries) == 0 || !tq.prefersNew
	switch {
	case prefersOld && len(tq.restoredEntries) > 0:
		return popFront(&tq.restoredEntries), false
	case prefersOld && hasRetry:
		return popFront(&tq.retryEntries), false
	case tq.prefersNew && now.Sub(tq.newEntries[0].enqueuedAt) > backlogAge:
		return popBack(&tq.newEntries), true
	default:
		return popFront(&tq.newEntries), false
	}
}

// advance makes one of the retries the next.
func (tq *typeQueue) advance(e *entry) {
	e.notBefore = tq.retryEntries[0].notBefore
	moveToFront(tq.retryEntries, slices.Index(tq.retryEntries, e))
}

// popPartner removes and returns a recent event of the given exchange, or returns nil.
func (tq *typeQueue) popPartner(correlationID string) *entry {
	for i := max(len(tq.newEntries)-partnerDistance, 0); i < len(tq.newEntries); i++ {
		if e := tq.newEntries[i]; event.CorrelationID(e.event) == correlationID {
			tq.newEntries = slices.Delete(tq.newEntries, i, i+1)
			return e
		}
	}
	return nil
}

// scheduleProbe sets the time of the next probe. The cooldown grows with the time that the type has been failing.
func (tq *typeQueue) scheduleProbe(now time.Time, jitter float64) {
	cooldown := maxCooldown
	if tq.isFailing() {
		cooldown = min(max(now.Sub(tq.failingSince), initialCooldown), maxCooldown)
	}
	tq.nextProbeAt = now.Add(withJitter(cooldown, jitter))
}

// recordFailure records that the attempt of e has failed, and may throttle the type.
func (tq *typeQueue) recordFailure(now time.Time, e *entry, jitter float64) {
	tq.consecutiveFailures++
	if e.attempt.othersAcceptedAt.After(tq.othersAcceptedAt) {
		tq.othersAcceptedAt = e.attempt.othersAcceptedAt
		if tq.isFailing() && tq.othersAcceptedAt.After(tq.failingSince) {
			tq.isolatedFailures++
		}
	}
	// Right after a delivery, the destination is more likely to be overloaded.
	isStillAccepting := now.Sub(tq.acceptedAt) < min(toleratedLatencyRatio*tq.latency, minFailingDuration)
	if tq.consecutiveFailures >= minFailuresToTrip && !isStillAccepting {
		tq.throttle(now, jitter)
	}
}

func (tq *typeQueue) throttle(now time.Time, jitter float64) {
	if !tq.isFailing() {
		tq.failingSince = now
		tq.scheduleProbe(now, jitter)
	}
}

func (tq *typeQueue) unthrottle() {
	tq.consecutiveFailures, tq.isolatedFailures, tq.failingSince = 0, 0, time.Time{}
}

// recordAcceptance records that the attempt of e has delivered it.
func (tq *typeQueue) recordAcceptance(now time.Time, e *entry) {
	latency := now.Sub(e.attempt.startedAt)
	if tq.acceptedAt.IsZero() {
		tq.latency = latency
	}
	tq.latency = (latencySmoothing*tq.latency + latency) / (latencySmoothing + 1)
	tq.acceptedAt = now
	tq.lastDeliveredAttemptAt = later(tq.lastDeliveredAttemptAt, e.attempt.startedAt)
}
