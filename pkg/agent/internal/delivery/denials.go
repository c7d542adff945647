/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"
	"sort"
	"time"
)

const (
	// policySpreadDelay is how long the replicas of a sink may disagree about a changed policy.
	policySpreadDelay = 10 * time.Second
	// maxWrongPolicy is how long a shutdown waits for refused events while the sink answers 403 to every event. It
	// covers a minute to correct the policy, maxCooldown until the next probe, and policySpreadDelay.
	maxWrongPolicy = 90 * time.Second
)

// refusals holds the events that the sink has refused with 403, until another attempt is worthwhile.
//
// A 403 has two possible causes. The sink may exclude this event on purpose, as the filters of a Knative EventPolicy
// do. Or its policy may be briefly wrong. Only the sink's answers to other events tell which. Once the sink has
// accepted a later event, and policySpreadDelay has passed, all its replicas should have a working policy. The event
// then gets its final attempt.
//
//	 0 s  event 1 is refused
//	42 s  event 9 is accepted
//	52 s  event 1 is sent again, and is delivered or lost
//
// An idle model produces no later event, so the refused events also take turns to probe the sink. They have their own
// queue, circuit breaker and spool segments, so that they delay no other event.
type denials struct {
	// entries is ordered by deniedAt.
	entries []*entry
	// acceptances are those of the last policySpreadDelay, oldest first, and at most one for each tickInterval.
	acceptances []acceptance
	// finalBefore is the time before which a refusal leads to the final attempt.
	finalBefore time.Time

	// since is when the sink began to refuse every event. It is zero if the sink has accepted an event since then.
	since time.Time
	// isSelective is true if the sink seems to exclude some events on purpose, because it has accepted one event after
	// refusing another. It is cleared when the sink accepts an event that it had refused, or accepts any event more
	// than maxWrongPolicy after its last 403.
	isSelective  bool
	lastDenialAt time.Time

	nextProbeAt time.Time
	probeCount  int
}

// acceptance records that the sink has accepted an event that was sent at attemptedAt. At finalAt, which is
// policySpreadDelay after the response, the events that were refused before attemptedAt are due for their final attempt.
type acceptance struct {
	attemptedAt time.Time
	finalAt     time.Time
}

// recordAcceptance records that the sink has accepted e.
func (r *denials) recordAcceptance(now time.Time, e *entry) {
	// An attempt that overlaps the refusal may have arrived before the policy changed.
	if !r.since.IsZero() && e.attempt.startedAt.After(r.since) {
		r.since = time.Time{}
		r.isSelective = true
	}
	if e.wasDenied() || now.Sub(r.lastDenialAt) > maxWrongPolicy {
		r.isSelective = false
	}

	finalAt := now.Add(policySpreadDelay)
	if len(r.acceptances) == 0 || finalAt.After(r.acceptances[len(r.acceptances)-1].finalAt) {
		r.acceptances = append(r.acceptances, acceptance{finalAt: finalAt.Add(tickInterval)})
	}
	latest := &r.acceptances[len(r.acceptances)-1]
	latest.attemptedAt = later(latest.attemptedAt, e.attempt.startedAt)
}

func (r *denials) add(e *entry) {
	e.state = stateDenied
	index := sort.Search(len(r.entries), func(i int) bool { return r.entries[i].deniedAt.After(e.deniedAt) })
	r.entries = slices.Insert(r.entries, index, e)
}

// takeDue removes and returns the events that are due for their final attempt, and one more if a probe is due.
func (r *denials) takeDue(now time.Time) []*entry {
	for len(r.acceptances) > 0 && !now.Before(r.acceptances[0].finalAt) {
		r.finalBefore = later(r.finalBefore, r.acceptances[0].attemptedAt)
		r.acceptances = r.acceptances[1:]
	}

	var due []*entry
	for len(r.entries) > 0 && r.entries[0].deniedAt.Before(r.finalBefore) {
		e := popFront(&r.entries)
		e.state = stateFinalAttempt
		due = append(due, e)
	}

	if len(r.entries) > 0 && !now.Before(r.nextProbeAt) {
		// The events take turns, because a corrected policy may still exclude some of them.
		index := r.probeCount % len(r.entries)
		due = append(due, r.entries[index])
		r.entries = slices.Delete(r.entries, index, index+1)
		r.probeCount++
		r.nextProbeAt = now.Add(min(now.Sub(r.since), maxCooldown))
	}
	return due
}

// duration returns for how long the sink has refused everything, or 0.
func (r *denials) duration(now time.Time) time.Duration {
	if r.since.IsZero() {
		return 0
	}
	return now.Sub(r.since)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
