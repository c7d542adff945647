/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"io"
	"net/http"
)

// Counter describes a Prometheus counter of the table server.
type Counter struct {
	Name string
	Help string
}

// The table server's counters.
var (
	EventsRejected = Counter{
		Name: "sidenote_table_events_rejected_total",
		Help: "Total number of events rejected with a retryable status because they could not be received or stored.",
	}
	EventsTruncated = Counter{
		Name: "sidenote_table_events_truncated_total",
		Help: "Total number of events that were stored with truncated attributes.",
	}
	EventsUnauthorized = Counter{
		Name: "sidenote_table_events_unauthorized_total",
		Help: "Total number of events without a valid token from an allowed sender. Exported only with --sender.",
	}
	LateBodies = Counter{
		Name: "sidenote_table_late_bodies_discarded_total",
		Help: "Total number of bodies that were discarded because the event was already stored without its body, " +
			"and its row was in a finished file or had been erased.",
	}
	SpansLost = Counter{
		Name: "sidenote_table_spans_lost_total",
		Help: "Total number of spans that the OTLP endpoint did not accept. Exported only with --otlp.",
	}
)

// Counters lists every counter. The metrics reference in the documentation is generated from it.
var Counters = []Counter{EventsRejected, EventsTruncated, EventsUnauthorized, LateBodies, SpansLost}

// WriteSample writes the counter with a value in the Prometheus text format.
func (c Counter) WriteSample(w io.Writer, value uint64) {
	fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s counter\n%s %d\n", c.Name, c.Help, c.Name, c.Name, value)
}

// Metrics serves the table's counters in the Prometheus text format.
func (t *Table) Metrics(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4")
	EventsRejected.WriteSample(w, t.refused.Load())
	EventsTruncated.WriteSample(w, t.cut.Load())
	LateBodies.WriteSample(w, t.lateBodies.Load())
	if t.backend != nil {
		SpansLost.WriteSample(w, t.backend.lost.Load())
	}
}
