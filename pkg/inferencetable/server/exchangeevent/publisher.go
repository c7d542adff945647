/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package exchangeevent sends each new row of the inference table to a sink as one CloudEvent, for subscribers such as
// judges, which need the request and the response together.
//
// The main type is [Publisher]. Delivery is at most once: rows wait in bounded memory, each gets one attempt, and every
// loss is counted. A slow sink never delays ingestion.
package exchangeevent

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxPendingBytes bounds the memory of the rows that wait or are being sent. One namespace gets a quarter, so that its
	// slow Broker leaves room for the others.
	maxPendingBytes   = 64 << 20
	maxNamespaceBytes = maxPendingBytes / 4
	// rowOverheadBytes estimates the memory of the goroutine that delivers a row.
	rowOverheadBytes = 8 << 10
	// maxSends bounds the requests in flight, each with its encoded event. Requests can be slow: by default, the
	// in-memory Broker waits for its subscribers, and a subscriber may call an LLM to score the exchange.
	maxSends          = 64
	maxNamespaceSends = maxSends / 4
	sendTimeout       = time.Minute
	// closeTimeout is how long Close waits for the sink.
	closeTimeout = 5 * time.Second
)

// The values of the "reason" label on the metric that counts lost events.
const (
	reasonMemory   = "memory"
	reasonSink     = "sink"
	reasonErasure  = "erasure"
	reasonShutdown = "shutdown"
)

// Options configures a [Publisher]. Only TeamBy and Registerer are optional.
type Options struct {
	Sink sink.Sink
	// TeamBy is the metadata attribute whose values are teams.
	TeamBy string
	// Erasures counts the erasures that have ended. A row is dropped if the count changes while the row waits.
	Erasures   func() uint64
	Logger     *zap.Logger
	Registerer prometheus.Registerer
}

// Stats counts the events of a [Publisher].
type Stats struct {
	// Pending events wait or are being sent.
	Pending uint64
	Lost    uint64
}

// Publisher sends exchange events. It is safe for concurrent use.
type Publisher struct {
	options Options
	sent    prometheus.Counter
	lost    *prometheus.CounterVec
	// sends is a semaphore for the requests in flight.
	sends chan struct{}
	// Canceling ctx drops all pending rows.
	ctx   context.Context
	abort context.CancelFunc
	// deliveries tracks one goroutine per pending row.
	deliveries sync.WaitGroup

	// mu guards the fields below, and the pendingBytes of each lane.
	mu sync.Mutex
	// lanes is keyed by namespace. An entry exists only while rows are pending.
	lanes        map[string]*lane
	pendingBytes int64
	stats        Stats
	loggedAt     time.Time
	isClosed     bool
}

// lane tracks one namespace's pending bytes and concurrent sends, so that each namespace has its own limits.
type lane struct {
	pendingBytes int64
	sends        chan struct{}
}

// New returns a Publisher, which the caller must close.
func New(options Options) *Publisher {
	metrics := promauto.With(options.Registerer)
	p := &Publisher{
		options: options,
		sends:   make(chan struct{}, maxSends),
		lanes:   make(map[string]*lane),
		sent: metrics.NewCounter(prometheus.CounterOpts{
			Name: "sidenote_table_exchange_events_sent_total",
			Help: "Total number of exchange events that the sink has accepted. Exported only with --exchange-events.",
		}),
		lost: metrics.NewCounterVec(prometheus.CounterOpts{
			Name: "sidenote_table_exchange_events_lost_total",
			Help: "Total number of exchange events that the sink has not accepted, by reason: " +
				"memory, sink, erasure or shutdown. Exported only with --exchange-events.",
		}, []string{"reason"}),
	}
	for _, reason := range []string{reasonMemory, reasonSink, reasonErasure, reasonShutdown} {
		p.lost.WithLabelValues(reason)
	}
	p.ctx, p.abort = context.WithCancel(context.Background())
	return p
}

// Publish queues the event of an exchange, or counts it as lost. It never blocks. It does not modify the exchange, but
// reads its Metadata and binary bodies later, so those must not be modified in place.
func (p *Publisher) Publish(x *table.Exchange) {
	erasures := p.options.Erasures()
	r := newRow(x)
	weight := r.SizeBytes() + rowOverheadBytes

	p.mu.Lock()
	defer p.mu.Unlock()
	l, exists := p.lanes[r.Namespace]
	if !exists {
		l = &lane{sends: make(chan struct{}, maxNamespaceSends)}
	}
	if p.isClosed {
		p.countLossLocked(reasonShutdown)
		return
	}
	if p.pendingBytes+weight > maxPendingBytes || l.pendingBytes+weight > maxNamespaceBytes {
		p.countLossLocked(reasonMemory)
		return
	}

	p.lanes[r.Namespace] = l
	p.addPendingLocked(r.Namespace, weight)
	p.stats.Pending++
	p.deliveries.Go(func() {
		p.deliver(l, r, erasures)

		p.mu.Lock()
		defer p.mu.Unlock()
		p.addPendingLocked(r.Namespace, -weight)
		p.stats.Pending--
	})
}

func (p *Publisher) addPendingLocked(namespace string, weight int64) {
	p.pendingBytes += weight
	l := p.lanes[namespace]
	l.pendingBytes += weight
	if l.pendingBytes == 0 {
		delete(p.lanes, namespace)
	}
}

// deliver waits for a free send slot, sends a row, and counts it as sent or lost. The wait need not watch p.ctx,
// because canceling it ends the sends that hold the slots.
func (p *Publisher) deliver(l *lane, r *row, erasures uint64) {
	l.sends <- struct{}{}
	defer func() { <-l.sends }()
	p.sends <- struct{}{}
	defer func() { <-p.sends }()

	var err error
	isErased := p.options.Erasures() != erasures
	if !isErased {
		err = p.send(r)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case isErased:
		p.countLossLocked(reasonErasure)
	case err == nil:
		p.sent.Inc()
	case p.ctx.Err() != nil:
		p.countLossLocked(reasonShutdown)
	default:
		p.countLossLocked(reasonSink)
		if time.Since(p.loggedAt) >= time.Minute {
			p.loggedAt = time.Now()
			p.options.Logger.Error("failed to send an exchange event; more losses are only counted for a minute",
				zap.String("namespace", r.Namespace), zap.Error(err))
		}
	}
}

func (p *Publisher) send(r *row) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	event, err := r.newEvent(p.options.TeamBy)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(p.ctx, sendTimeout)
	defer cancel()
	return p.options.Sink.Send(ctx, event)
}

func (p *Publisher) countLossLocked(reason string) {
	p.stats.Lost++
	p.lost.WithLabelValues(reason).Inc()
}

// Stats returns the current counts.
func (p *Publisher) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stats
}

// Close sends the pending events for at most 5 seconds, and counts the rest as lost. It may be called more than once.
func (p *Publisher) Close() {
	p.mu.Lock()
	p.isClosed = true
	lostBefore := p.stats.Lost
	p.mu.Unlock()

	defer time.AfterFunc(closeTimeout, p.abort).Stop()
	p.deliveries.Wait()
	p.abort()
	// Log the loss, because the metrics are not scraped again after shutdown.
	if lost := p.Stats().Lost - lostBefore; lost > 0 {
		p.options.Logger.Error("lost exchange events at shutdown", zap.Uint64("count", lost))
	}
}
