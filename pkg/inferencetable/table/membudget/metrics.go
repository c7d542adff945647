/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package membudget

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	reserved, waiting *prometheus.GaugeVec
	refusals          *prometheus.CounterVec
	evictions         prometheus.Counter
}

func newMetrics(registerer prometheus.Registerer, sizeBytes int64, cachedBytes func() float64) *metrics {
	factory := promauto.With(registerer)
	factory.NewGauge(prometheus.GaugeOpts{
		Name: "sidenote_table_memory_budget_bytes",
		Help: "Memory budget for ingestion, the web UI, queries and caches: half of GOMEMLIMIT.",
	}).Set(float64(sizeBytes))
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sidenote_table_memory_cached_bytes",
		Help: "Part of the memory budget that caches hold until a request needs it.",
	}, cachedBytes)

	m := &metrics{
		reserved: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "sidenote_table_memory_reserved_bytes",
			Help: "Part of the memory budget that requests hold, by kind: ingest or read.",
		}, []string{"kind"}),
		waiting: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "sidenote_table_memory_waiting_requests",
			Help: "Number of requests that wait for memory, by kind: ingest or read.",
		}, []string{"kind"}),
		refusals: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "sidenote_table_memory_refusals_total",
			Help: "Total number of times that a request was denied memory, by kind: ingest or read.",
		}, []string{"kind"}),
		evictions: factory.NewCounter(prometheus.CounterOpts{
			Name: "sidenote_table_memory_evictions_total",
			Help: "Total number of slow clients that were disconnected because another request needed their memory.",
		}),
	}
	for _, kind := range []Kind{Ingest, Read} {
		m.reserved.WithLabelValues(string(kind))
		m.waiting.WithLabelValues(string(kind))
		m.refusals.WithLabelValues(string(kind))
	}
	return m
}
