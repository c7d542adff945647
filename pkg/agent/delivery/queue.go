/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"math"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

const (
	defaultRetries = 10 // as Eventing's own for a Broker, and so is defaultDelay
	defaultDelay   = 200 * time.Millisecond
	longestDelay   = 10 * time.Minute
	leastPatience  = 20 * time.Second // longer than a gate's longest pause
)

// schedule says how often and when an event is tried again.
type schedule struct {
	retries int
	// strict counts each failure. Otherwise only those count that are the event's own: the receiver took
	// others since the one before.
	strict bool
	linear bool
	delay  time.Duration
	// patience is how long an event waits for a receiver that takes nothing. 0 is forever.
	patience time.Duration
}

func scheduleOf(d agentconfig.Delivery) schedule {
	s := schedule{retries: defaultRetries, linear: d.BackoffPolicy == agentconfig.BackoffLinear, delay: defaultDelay}
	if d.BackoffDelay != nil {
		s.delay = *d.BackoffDelay
	}
	if d.Retry == nil {
		return s
	}
	s.retries, s.strict = *d.Retry, true
	if d.DeadLetterSink != nil {
		// As long as its own attempts would take.
		for n := 1; n <= s.retries && s.patience < longestDelay; n++ {
			s.patience += s.backoff(n)
		}
		s.patience = max(s.patience, leastPatience)
	}
	return s
}

// backoff is the wait after so many failures, from 1.
func (s schedule) backoff(failures int) time.Duration {
	factor := math.Exp2(float64(min(failures, 64) - 1))
	if s.linear {
		factor = float64(failures)
	}
	return time.Duration(min(float64(s.delay)*factor, float64(longestDelay)))
}

// queue holds the events that wait for one receiver, and decides which goes next.
type queue struct {
	schedule schedule
	gate     gate
	// fresh are events that were never tried, the oldest first. old are those that were, or that come
	// from the disk, by when they may be tried.
	fresh, old []*item
	// newest has the newest event served in every other turn, so that it doesn't wait for a backlog.
	newest bool
	// taken counts the events that the receiver took.
	taken uint64
}

// next returns the event whose attempt begins now, or nil.
func (q *queue) next(now time.Time) (i *item) {
	due := len(q.old) > 0 && !q.old[0].notBefore.After(now)
	last := len(q.fresh) - 1
	if !due && last < 0 || !q.gate.open(now) {
		return nil
	}
	q.newest = !q.newest
	switch {
	case last < 0, due && !q.newest:
		i = pop(&q.old)
	case q.newest && now.Sub(q.fresh[0].since) > time.Second:
		i, q.fresh[last], q.fresh = q.fresh[last], nil, q.fresh[:last]
	default:
		i = pop(&q.fresh)
	}
	i.era = q.gate.begin(now)
	return i
}

func pop(items *[]*item) *item {
	first := (*items)[0]
	(*items)[0] = nil
	*items = (*items)[1:]
	return first
}

// failed puts an event back after a failure, and reports false if that was its last attempt.
func (q *queue) failed(now time.Time, i *item) bool {
	if q.schedule.strict || q.taken > i.taken {
		i.failures++
	}
	i.taken = q.taken
	if i.failures > q.schedule.retries {
		return false
	}
	i.notBefore = now.Add(q.schedule.backoff(max(i.failures, 1)))
	q.putOld(i)
	return true
}

func (q *queue) putOld(i *item) {
	at := len(q.old)
	for at > 0 && q.old[at-1].notBefore.After(i.notBefore) {
		at--
	}
	q.old = slices.Insert(q.old, at, i)
}

// take takes out at most so many waiting events, the oldest first.
func (q *queue) take(most int, wanted func(*item) bool) (out []*item) {
	take := func(i *item) bool {
		if len(out) == most || !wanted(i) {
			return false
		}
		out = append(out, i)
		return true
	}
	q.old = slices.DeleteFunc(q.old, take)
	q.fresh = slices.DeleteFunc(q.fresh, take)
	return out
}
