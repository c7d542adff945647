/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package monitor

import (
	"context"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink/outbox"
)

const (
	// maxNamespaceEvents bounds both a namespace's events per day, and its events that wait to be sent.
	maxNamespaceEvents = 1000
	// sendTimeout bounds one attempt to deliver an event. A name lookup alone can take 20 s if a name server is silent.
	sendTimeout = time.Minute
)

var outboxLimits = outbox.Limits{Weight: 10_000, LaneWeight: maxNamespaceEvents, Sends: 1, LaneSends: 1}

// startDay forgets the known IDs when the day changes. Pending events of earlier days stay queued.
func (m *Monitor) startDay(day time.Time) {
	if !day.Equal(m.day) {
		m.day, m.known = day, make(map[string]map[string]bool)
	}
}

// add queues an event, or returns false if a limit is reached. The event's ID then stays unknown, so the next check
// offers the event again.
func (m *Monitor) add(namespace string, event *cloudevents.Event) bool {
	if len(m.known[namespace]) >= maxNamespaceEvents || m.outbox.Add(namespace, event, 1) != nil {
		return false
	}
	if m.known[namespace] == nil {
		m.known[namespace] = make(map[string]bool)
	}
	m.known[namespace][event.ID()] = true
	return true
}

// Deliver sends the events that are due. After a failure, it leaves that namespace's other events to a later call.
func (m *Monitor) Deliver(ctx context.Context) {
	for ctx.Err() == nil {
		var batch *outbox.Batch[*cloudevents.Event]
		var erasures uint64
		m.updateOutbox(func() { batch, erasures = m.outbox.Take(m.options.Now()), m.erasures })
		if batch == nil {
			return
		}
		err := m.send(ctx, batch.Lane, batch.Items[0])
		m.updateOutbox(func() {
			switch {
			case err == nil:
				m.outbox.Finish(batch)
			case erasures != m.erasures:
				m.outbox.Finish(batch)
				m.dropErased(batch.Lane, batch.Items[0])
			default:
				m.outbox.Retry(batch, m.options.Now())
			}
		})
	}
}

func (m *Monitor) send(ctx context.Context, namespace string, event *cloudevents.Event) error {
	sendCtx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	err := m.options.Sink.Send(sendCtx, event)
	if err == nil {
		m.metrics.sent.Inc()
	} else if ctx.Err() == nil {
		m.metrics.sendFailures.Inc()
		m.options.Logger.Warn("cannot deliver a drift event; will retry", zap.String("namespace", namespace), zap.Error(err))
	}
	return err
}

// updateOutbox calls update with the lock held. It first discards the pending events if an erasure has ended, because
// an event contains a feature's name, which may come from an erased payload.
func (m *Monitor) updateOutbox(update func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if erasures := m.options.Erasures(); erasures != m.erasures {
		m.erasures = erasures
		m.outbox.Discard(m.dropErased)
	}
	update()
	m.metrics.pending.Set(float64(m.outbox.Len()))
}

// dropErased counts a discarded event. A later check can queue its ID again.
func (m *Monitor) dropErased(namespace string, event *cloudevents.Event) {
	delete(m.known[namespace], event.ID())
	m.metrics.droppedByErasure.Inc()
}
