/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxMissingSeries bounds the per-service series, because senders can invent service names.
	maxMissingSeries = 2000
	// countTimeout limits the query for missing events, to stay well within Prometheus's default scrape timeout.
	countTimeout = 3 * time.Second
	// A count is cached for reuseFactor times its query's duration, up to maxReuse.
	reuseFactor = 100
	maxReuse    = 2 * time.Minute
)

// These metrics use the label model_namespace, because Prometheus sets namespace to the table server's own.
var (
	missingDesc = prometheus.NewDesc("sidenote_table_missing_events",
		"Number of a service's overdue events, counted from gaps in sequence numbers, for today and yesterday in UTC. A "+
			"late event lowers it. Servers that share a table count the same events, so take their maximum. Beyond 2000 "+
			"series, the services with the fewest are summed up as _OTHER.",
		[]string{"day", "model_namespace", "service"}, nil)
	silentDesc = prometheus.NewDesc("sidenote_table_silent_agents",
		"Number of a service's sidecars that stopped sending without a final report, at least two minutes before the "+
			"watermark. They were killed, or their events are being lost. The day is the date of their last event.",
		[]string{"day", "model_namespace", "service"}, nil)
	missingUnknownDesc = prometheus.NewDesc("sidenote_table_missing_events_unknown",
		"1 if counting the missing events failed, otherwise 0. The server's log has the error.", nil, nil)
)

// missingCollector exports [completeness.Summary.Missing] and [completeness.Summary.SilentAgents]. Each day has its own
// series, so that no value falls at midnight and hides a new loss. It is safe for concurrent use.
type missingCollector struct {
	store  wholetable.Table
	budget *membudget.Budget
	now    func() time.Time
	logger *zap.Logger

	mu      sync.Mutex
	metrics []prometheus.Metric
	// countedAt is when the last query for missing events began, and validFor is how long its result is cached.
	countedAt time.Time
	validFor  time.Duration
}

func (c *missingCollector) Describe(descs chan<- *prometheus.Desc) {
	descs <- missingDesc
	descs <- silentDesc
	descs <- missingUnknownDesc
}

func (c *missingCollector) Collect(metrics chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if start := c.now(); start.Sub(c.countedAt).Abs() >= c.validFor {
		c.metrics = c.count(start)
		c.countedAt = start
		c.validFor = min(reuseFactor*c.now().Sub(start), maxReuse)
	}
	for _, metric := range c.metrics {
		metrics <- metric
	}
}

func (c *missingCollector) count(now time.Time) []prometheus.Metric {
	const other = "_OTHER"

	ctx, cancel := context.WithTimeout(context.Background(), countTimeout)
	defer cancel()
	ctx, lease := c.budget.Open(ctx, membudget.Read, "")
	defer lease.Close()
	summaries, err := c.store.Completeness(ctx, now.Add(-24*time.Hour))
	if err != nil {
		c.logger.Warn("failed to count the missing events", zap.Error(err))
		return []prometheus.Metric{prometheus.MustNewConstMetric(missingUnknownDesc, prometheus.GaugeValue, 1)}
	}

	totals := make(map[[3]string]completeness.Summary)
	slices.SortStableFunc(summaries, func(a, b completeness.Summary) int {
		return cmp.Or(cmp.Compare(b.Missing, a.Missing), cmp.Compare(b.SilentAgents, a.SilentAgents))
	})
	for _, summary := range summaries {
		if summary.Unnumbered && summary.Missing == 0 && summary.SilentAgents == 0 {
			continue // The number of missing events is unknown, and not 0.
		}
		day := summary.Day.Format(time.DateOnly)
		labels := [3]string{day, strutil.ValidUTF8(summary.Namespace), strutil.ValidUTF8(summary.Service)}
		if len(totals) >= maxMissingSeries {
			labels = [3]string{day, other, other}
		}
		total := totals[labels]
		total.Merge(summary)
		totals[labels] = total
	}
	metrics := []prometheus.Metric{prometheus.MustNewConstMetric(missingUnknownDesc, prometheus.GaugeValue, 0)}
	for labels, total := range totals {
		metrics = append(metrics,
			prometheus.MustNewConstMetric(missingDesc, prometheus.GaugeValue, float64(total.Missing), labels[:]...),
			prometheus.MustNewConstMetric(silentDesc, prometheus.GaugeValue, float64(total.SilentAgents), labels[:]...))
	}
	return metrics
}
