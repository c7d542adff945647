/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"
	"sort"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

const (
	// policySpreadDelay is how long the replicas of a sink may disagree about a changed policy.
	policySpreadDelay = 10 * time.Second
	// maxWrongPolicy is how long a shutdown waits for denied events while the sink returns 403 to every event. It
	// covers a minute to correct the policy, maxCooldown until the next probe, and policySpreadDelay.
	maxWrongPolicy = 90 * time.Second
)

// denials holds the events that the sink has denied with 403, until another attempt is worthwhile.
//
// A 403 has two possible causes. The sink may exclude this event on purpose, as the filters of a Knative EventPolicy
// do. Or its policy may be briefly wrong. Only the sink's answers to other events tell which. Once the sink has
// accepted a later event, and policySpreadDelay has passed, all its replicas should have a working policy. The event
// then gets its final attempt.
//
//	 0 s  event 1 is denied
//	42 s  event 9 is accepted
//	52 s  event 1 is sent again, and is delivered or lost
//
// An idle model produces no later event, so the denied events also take turns to probe the sink. They have their own
// queue, circuit breaker and spool segments, so that they delay no other event.
type denials struct {
	// entries is ordered by deniedAt.
	entries []*entry
	// acceptances are those of the last policySpreadDelay, oldest first, and at most one for each tickInterval.
	acceptances []acceptance
	// finalBefore is the time before which a denial leads to the final attempt.
	finalBefore time.Time

	// since is when the sink began to deny every event. It is zero if the sink has accepted an event since then.
	since time.Time
	// isSelective is true if the sink seems to exclude some events on purpose, because it has accepted one event after
	// denying another. It is cleared when the sink accepts an event that it had denied, or accepts any event more
	// than maxWrongPolicy after its last 403.
	isSelective  bool
	lastDenialAt time.Time

	nextProbeAt time.Time
	probeCount  int
}

// acceptance records that the sink has accepted an event that was sent at attemptedAt. At finalAt, which is
// policySpreadDelay after the response, the events that were denied before attemptedAt are due for their final attempt.
type acceptance struct {
	attemptedAt time.Time
	finalAt     time.Time
}

// recordDenial records a 403 for e.
func (d *denials) recordDenial(now time.Time, e *entry) {
	if !e.wasDenied() {
		e.deniedAt = now
	}
	d.lastDenialAt = now
	if e.state == stateFinalAttempt {
		d.isSelective = true
	} else if d.since.IsZero() {
		d.since = now
		d.nextProbeAt = now.Add(initialCooldown)
	}
}

// recordAcceptance records that the sink has accepted e.
func (d *denials) recordAcceptance(now time.Time, e *entry) {
	// An attempt that overlaps the denial may have arrived before the policy changed.
	if !d.since.IsZero() && e.attempt.startedAt.After(d.since) {
		d.since = time.Time{}
		d.isSelective = true
	}
	if e.wasDenied() || now.Sub(d.lastDenialAt) > maxWrongPolicy {
		d.isSelective = false
	}

	finalAt := now.Add(policySpreadDelay)
	if len(d.acceptances) == 0 || finalAt.After(d.acceptances[len(d.acceptances)-1].finalAt) {
		d.acceptances = append(d.acceptances, acceptance{finalAt: finalAt.Add(tickInterval)})
	}
	latest := &d.acceptances[len(d.acceptances)-1]
	latest.attemptedAt = later(latest.attemptedAt, e.attempt.startedAt)
}

func (d *denials) add(e *entry) {
	index := sort.Search(len(d.entries), func(i int) bool { return d.entries[i].deniedAt.After(e.deniedAt) })
	d.entries = slices.Insert(d.entries, index, e)
}

// takeFinal removes and returns the events that are due for their final attempt.
func (d *denials) takeFinal(now time.Time) (due []*entry) {
	for len(d.acceptances) > 0 && !now.Before(d.acceptances[0].finalAt) {
		d.finalBefore = later(d.finalBefore, d.acceptances[0].attemptedAt)
		d.acceptances = d.acceptances[1:]
	}
	for len(d.entries) > 0 && d.entries[0].deniedAt.Before(d.finalBefore) {
		due = append(due, popFront(&d.entries))
	}
	return due
}

// takeProbe removes and returns an event if a probe is due, or returns nil.
func (d *denials) takeProbe(now time.Time) *entry {
	if len(d.entries) == 0 || now.Before(d.nextProbeAt) {
		return nil
	}
	// The events take turns, because a corrected policy may still exclude some of them.
	index := d.probeCount % len(d.entries)
	e := d.entries[index]
	d.entries = slices.Delete(d.entries, index, index+1)
	d.probeCount++
	d.nextProbeAt = now.Add(min(now.Sub(d.since), maxCooldown))
	return e
}

// maxBacklog returns the backlog above which denied events are dropped.
func (d *denials) maxBacklog() float64 {
	if d.isSelective {
		return memory.FullBacklog
	}
	return memory.CriticalBacklog // If the sink denies every event, its policy may be wrong, and be corrected.
}

// duration returns for how long the sink has denied everything, or 0.
func (d *denials) duration(now time.Time) time.Duration {
	if d.since.IsZero() {
		return 0
	}
	return now.Sub(d.since)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
