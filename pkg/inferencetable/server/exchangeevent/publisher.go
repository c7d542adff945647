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
	"errors"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink/outbox"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxPendingBytes bounds the memory of the rows that wait or are being sent. One namespace gets a quarter, so that its
	// slow Broker leaves room for the others.
	maxPendingBytes   = 64 << 20
	maxNamespaceBytes = maxPendingBytes / 4
	// rowOverheadBytes is added to the size of each row, which bounds the number of small ones.
	rowOverheadBytes = 8 << 10
	// maxSends bounds the requests in flight, each with its encoded event. Requests can be slow: by default, the
	// in-memory Broker waits for its subscribers, and a subscriber may call an LLM to score the exchange.
	maxSends          = 64
	maxNamespaceSends = maxSends / 4
	sendTimeout       = time.Minute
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
	queue   *outbox.Queue[pendingRow]
	numLost atomic.Uint64
	// failureLog limits the log lines about a failing sink.
	failureLog rate.Sometimes
}

type pendingRow struct {
	*row
	// erasures is the result of Options.Erasures when the row was queued.
	erasures uint64
}

// New returns a Publisher, which the caller must close.
func New(options Options) *Publisher {
	metrics := promauto.With(options.Registerer)
	p := &Publisher{
		options:    options,
		failureLog: rate.Sometimes{Interval: time.Minute},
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
	p.queue = outbox.New(outbox.Limits{
		Weight: maxPendingBytes, LaneWeight: maxNamespaceBytes, Sends: maxSends, LaneSends: maxNamespaceSends,
	}, func(ctx context.Context, batch []pendingRow) { p.deliver(ctx, batch[0]) })
	return p
}

// Publish queues the event of an exchange, or counts it as lost. It never blocks. It does not modify the exchange, but
// reads its Metadata and binary bodies later, so those must not be modified in place.
func (p *Publisher) Publish(x *table.Exchange) {
	erasures := p.options.Erasures()
	r := newRow(x)
	switch err := p.queue.Add(r.Namespace, pendingRow{r, erasures}, r.SizeBytes()+rowOverheadBytes); {
	case errors.Is(err, outbox.ErrClosed):
		p.countLoss(reasonShutdown)
	case err != nil:
		p.countLoss(reasonMemory)
	}
}

// deliver sends a row, and counts it as sent or lost.
func (p *Publisher) deliver(ctx context.Context, r pendingRow) {
	if p.options.Erasures() != r.erasures {
		p.countLoss(reasonErasure)
		return
	}
	switch err := p.send(ctx, r.row); {
	case err == nil:
		p.sent.Inc()
	case ctx.Err() != nil:
		p.countLoss(reasonShutdown)
	default:
		p.countLoss(reasonSink)
		p.failureLog.Do(func() {
			p.options.Logger.Error("failed to send an exchange event; more losses are only counted for a minute",
				zap.String("namespace", r.Namespace), zap.Error(err))
		})
	}
}

func (p *Publisher) send(ctx context.Context, r *row) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	event, err := r.newEvent(p.options.TeamBy)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return p.options.Sink.Send(ctx, event)
}

func (p *Publisher) countLoss(reason string) {
	p.numLost.Add(1)
	p.lost.WithLabelValues(reason).Inc()
}

// Stats returns the current counts.
func (p *Publisher) Stats() Stats {
	return Stats{Pending: uint64(p.queue.Len()), Lost: p.numLost.Load()}
}

// Close sends the pending events for at most 5 seconds, and counts the rest as lost. It may be called more than once.
func (p *Publisher) Close() {
	lostBefore := p.numLost.Load()
	p.queue.Close()
	// Log the loss, because the metrics are not scraped again after shutdown.
	if lost := p.numLost.Load() - lostBefore; lost > 0 {
		p.options.Logger.Error("lost exchange events at shutdown", zap.Uint64("count", lost))
	}
}
