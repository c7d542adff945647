/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics count each event under exactly one outcome, except that truncated and reduced are subsets of accepted.
type metrics struct {
	accepted, truncated, ignored, rejected, invalid, tooLarge prometheus.Counter
	unauthorized, reduced                                     *prometheus.CounterVec
	// The gauges hold the time of the latest event with an outcome.
	lastAccepted, lastRejected, lastUnauthorized prometheus.Gauge
}

func newMetrics(registerer prometheus.Registerer) *metrics {
	factory := promauto.With(registerer)
	invalid := factory.NewCounterVec(prometheus.CounterOpts{
		Name: "sidenote_table_events_invalid_total",
		Help: "Total number of events rejected with a status that senders do not retry, " +
			"by reason: malformed or too_large.",
	}, []string{"reason"})
	lastEvent := factory.NewGaugeVec(prometheus.GaugeOpts{
		Name: "sidenote_table_last_event_timestamp_seconds",
		Help: "Time of the last event, in seconds since the Unix epoch, by result: accepted, rejected or unauthorized. " +
			"It is 0 before the first.",
	}, []string{"result"})

	m := &metrics{
		lastAccepted:     lastEvent.WithLabelValues("accepted"),
		lastRejected:     lastEvent.WithLabelValues("rejected"),
		lastUnauthorized: lastEvent.WithLabelValues("unauthorized"),

		accepted: factory.NewCounter(prometheus.CounterOpts{
			Name: "sidenote_table_events_accepted_total",
			Help: "Total number of events that were acknowledged as stored, including reports, scores and duplicates.",
		}),
		truncated: factory.NewCounter(prometheus.CounterOpts{
			Name: "sidenote_table_events_truncated_total",
			Help: "Total number of events that were stored with truncated attributes.",
		}),
		ignored: factory.NewCounter(prometheus.CounterOpts{
			Name: "sidenote_table_events_ignored_total",
			Help: "Total number of events that were acknowledged and discarded: other types, such as drift events, " +
				"and echoes without data.",
		}),
		rejected: factory.NewCounter(prometheus.CounterOpts{
			Name: "sidenote_table_events_rejected_total",
			Help: "Total number of events rejected with a retryable status " +
				"because they could not be received or stored.",
		}),
		reduced: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "sidenote_table_large_bodies_reduced_total",
			Help: "Total number of bodies above 700 KiB that were not stored whole because the volume was nearly full, " +
				"by result: shortened or omitted.",
		}, []string{"result"}),
		invalid:  invalid.WithLabelValues("malformed"),
		tooLarge: invalid.WithLabelValues("too_large"),
		unauthorized: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "sidenote_table_events_unauthorized_total",
			Help: "Total number of events rejected because their sender may not deliver them, " +
				"by reason: route, token, subject or namespace.",
		}, []string{"reason"}),
	}
	for _, reason := range []string{reasonRoute, reasonToken, reasonSubject, reasonNamespace} {
		m.unauthorized.WithLabelValues(reason)
	}
	for _, result := range []reduction{shortened, omitted} {
		m.reduced.WithLabelValues(string(result))
	}
	return m
}

func (m *metrics) recordUnauthorized(now time.Time, reason string) {
	m.unauthorized.WithLabelValues(reason).Inc()
	m.lastUnauthorized.Set(unixSeconds(now))
}

func unixSeconds(t time.Time) float64 {
	return float64(t.UnixMicro()) / 1e6
}
