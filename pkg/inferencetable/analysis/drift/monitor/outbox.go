/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package monitor

import (
	"maps"
	"slices"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

const (
	// maxNamespaceEvents bounds both a namespace's events per day, and its events that wait to be sent.
	maxNamespaceEvents = 1000
	// maxPendingEvents bounds the events that wait in all namespaces.
	maxPendingEvents = 10_000

	// The pause after a failed attempt doubles from minBackoff to maxBackoff.
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
)

// outbox decides which event to send next. Each namespace gets its own queue and backoff, because namespaces may use
// different Brokers. An outbox does no I/O, and is not safe for concurrent use.
type outbox struct {
	queues  map[string]*queue
	pending int
	// day is the UTC day of the IDs in queue.known.
	day time.Time
}

type queue struct {
	events []*cloudevents.Event
	// known holds the IDs of the day's events, both pending and delivered.
	known     map[string]bool
	failures  int
	notBefore time.Time
}

// startDay forgets the known IDs when the day changes. Pending events of earlier days stay queued.
func (o *outbox) startDay(day time.Time) {
	if day.Equal(o.day) {
		return
	}
	o.day = day
	maps.DeleteFunc(o.queues, func(_ string, q *queue) bool { return len(q.events) == 0 })
	for _, q := range o.queues {
		clear(q.known)
	}
}

func (o *outbox) isKnown(namespace, id string) bool {
	q := o.queues[namespace]
	return q != nil && q.known[id]
}

// add queues an event, or returns false if a limit is reached. The event's ID then stays unknown, so the next check
// offers the event again.
func (o *outbox) add(namespace string, event *cloudevents.Event) bool {
	q := o.queues[namespace]
	if q == nil {
		q = &queue{known: make(map[string]bool)}
	}
	if max(len(q.known), len(q.events)) >= maxNamespaceEvents || o.pending >= maxPendingEvents {
		return false
	}
	o.queues[namespace] = q
	q.known[event.ID()] = true
	q.events = append(q.events, event)
	o.pending++
	return true
}

func (o *outbox) namespaces() []string {
	return slices.Sorted(maps.Keys(o.queues))
}

// next returns the event to send for a namespace, or nil if none is due.
func (o *outbox) next(namespace string, now time.Time) *cloudevents.Event {
	q := o.queues[namespace]
	if q == nil || len(q.events) == 0 || now.Before(q.notBefore) {
		return nil
	}
	return q.events[0]
}

// finish records an attempt to send an event that next returned. A failed event moves to the end of its queue, so that
// an event which the sink never accepts does not block the others.
func (o *outbox) finish(namespace string, event *cloudevents.Event, isDelivered bool, now time.Time) {
	q := o.queues[namespace]
	if q == nil || len(q.events) == 0 || q.events[0] != event {
		return // The event was discarded during the attempt.
	}
	q.events = slices.Delete(q.events, 0, 1)
	if isDelivered {
		o.pending--
		q.failures = 0
		return
	}
	q.events = append(q.events, event)
	q.failures++
	q.notBefore = now.Add(retry.Backoff(minBackoff, maxBackoff, q.failures))
}

// discard drops all pending events, and returns their number. A later check can queue the same IDs again.
func (o *outbox) discard() int {
	for _, q := range o.queues {
		for _, event := range q.events {
			delete(q.known, event.ID())
		}
		q.events = nil
	}
	discarded := o.pending
	o.pending = 0
	return discarded
}
