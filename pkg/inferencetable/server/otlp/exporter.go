/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package otlp exports the exchanges of the inference table to a tracing backend, each as one span, over OTLP/HTTP.
//
// The main type is [Exporter]. The database calls [Exporter.Export] after it has committed a row. That call only queues
// the row, so a slow backend never delays ingestion. One goroutine turns the queued rows into spans and sends them in
// batches. A batch is retried for about a minute if the backend is overloaded or unreachable. Export is best effort:
// the queue is in memory, and a span that does not fit or that the backend does not take is counted as lost.
//
// Spans follow OpenTelemetry's semantic conventions for generative AI. They have no inputs or outputs unless
// Options.IncludeContent is set.
package otlp

import (
	"cmp"
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink/outbox"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// Help texts of the flags that set Options.Endpoint and Options.IncludeContent.
const (
	EndpointHelp = "`URL` of an OTLP/HTTP endpoint to which each request is exported as a span. " +
		"Set OTEL_EXPORTER_OTLP_HEADERS to authenticate"
	IncludeContentHelp = "include inputs, outputs and tools in the spans, where every user of the tracing backend " +
		"can read them"
)

const (
	// maxPendingBytes bounds the rows that are queued or being sent.
	maxPendingBytes = 64 << 20
	// minRowBytes is the estimated memory of a row without any strings.
	minRowBytes = 1 << 10
	// maxBatchWeight is the memory of the rows at which their batch is sent.
	maxBatchWeight = 4 << 20
	// maxRequestBytes bounds the body of a request. It is nginx's default limit.
	maxRequestBytes = 1 << 20
)

// Options configure an [Exporter].
type Options struct {
	// Endpoint is the http or https URL of the backend, with or without /v1/traces. It must not have credentials. Those
	// come from the environment variable OTEL_EXPORTER_OTLP_TRACES_HEADERS, or else OTEL_EXPORTER_OTLP_HEADERS.
	Endpoint string
	// IncludeContent adds inputs, outputs, tools and the parameters that are free text to the spans.
	IncludeContent bool
	// Logger and Registerer may be nil.
	Logger     *zap.Logger
	Registerer prometheus.Registerer
}

// Stats counts the spans of an [Exporter] since it was created.
type Stats struct {
	Total    uint64
	Exported uint64
	Lost     uint64
}

// Pending returns the number of spans that are queued or being sent.
func (s Stats) Pending() uint64 {
	return s.Total - s.Exported - s.Lost
}

// Exporter sends exchanges to a tracing backend. It is safe for concurrent use.
type Exporter struct {
	client                *client
	includeContent        bool
	logger                *zap.Logger
	queue                 *outbox.Queue[*record]
	total, exported, lost atomic.Uint64
	// isFailing means that the last request failed. Only the first failure of an outage is logged.
	isFailing bool
}

// New starts an Exporter, which the caller must close. It does not connect yet. Its errors contain no credentials.
func New(options Options) (*Exporter, error) {
	return newExporter(options, &http.Transport{
		Proxy:           http.ProxyFromEnvironment,
		DialContext:     egress.Dial,
		IdleConnTimeout: time.Minute,
	})
}

func newExporter(options Options, transport http.RoundTripper) (*Exporter, error) {
	logger := cmp.Or(options.Logger, zap.NewNop())
	client, err := newClient(options.Endpoint, transport, logger)
	if err != nil {
		return nil, err
	}
	e := &Exporter{client: client, includeContent: options.IncludeContent, logger: logger}
	// The rows that arrive during one request form the next batch.
	e.queue = outbox.New(outbox.Limits{
		Weight: maxPendingBytes, LaneWeight: maxPendingBytes, Sends: 1, LaneSends: 1, BatchWeight: maxBatchWeight,
	}, e.sendRows)
	promauto.With(options.Registerer).NewCounterFunc(prometheus.CounterOpts{
		Name: "sidenote_table_spans_lost_total",
		Help: "Total number of spans that were dropped because the queue was full " +
			"or the OTLP endpoint did not accept them. Exported only with --otlp.",
	}, func() float64 { return float64(e.Stats().Lost) })
	return e, nil
}

// Export queues the span of an exchange, or counts it as lost if the queue is full or closed. It never blocks. It does
// not modify the exchange, but reads its Metadata and binary bodies later, so those must not be modified in place.
//
// An exchange of a trace that the client does not sample has no span, which would be an orphan in the backend.
func (e *Exporter) Export(x *table.Exchange) {
	if x.TraceID != "" && x.SpanID == "" {
		return
	}
	row := newRecord(x, e.includeContent)
	e.total.Add(1)
	if e.queue.Add("", row, int64(row.weight())) != nil {
		e.lost.Add(1)
	}
}

// Stats returns the current counts.
func (e *Exporter) Stats() Stats {
	// The total is read last, so that it is never less than the others.
	return Stats{Exported: e.exported.Load(), Lost: e.lost.Load(), Total: e.total.Load()}
}

// Close sends the queued spans for at most 5 seconds, and counts the rest as lost. It may be called more than once.
func (e *Exporter) Close() {
	if !e.queue.Close() {
		e.logger.Error("timed out exporting spans at shutdown; the remaining spans are lost")
	}
	e.client.retrying.HTTPClient.CloseIdleConnections()
}

// sendRows may need several requests, because a span repeats its input and output, and so can be larger than its row.
func (e *Exporter) sendRows(ctx context.Context, rows []*record) {
	if ctx.Err() != nil {
		e.lost.Add(uint64(len(rows)))
		return
	}
	var spans []*tracepb.ResourceSpans
	requestBytes := 0
	for _, row := range rows {
		span := newSpan(row)
		spanBytes := protowire.SizeTag(1) + protowire.SizeBytes(proto.Size(span))
		if len(spans) > 0 && requestBytes+spanBytes > maxRequestBytes {
			e.sendSpans(ctx, spans)
			spans, requestBytes = nil, 0
		}
		spans = append(spans, span)
		requestBytes += spanBytes
	}
	e.sendSpans(ctx, spans)
}

func (e *Exporter) sendSpans(ctx context.Context, spans []*tracepb.ResourceSpans) {
	accepted, err := e.client.send(ctx, spans)
	if err != nil && !e.isFailing && ctx.Err() == nil {
		e.logger.Error("failed to export spans; they are lost until the OTLP endpoint recovers", zap.Error(err))
	}
	e.isFailing = err != nil
	e.exported.Add(uint64(accepted))
	e.lost.Add(uint64(len(spans) - accepted))
}
