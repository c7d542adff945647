/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/waiting"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

// sample holds the values of all metrics for one scrape.
type sample struct {
	head.Stats
	oldestUnflushedSeconds      float64
	flushIntervalSeconds        float64
	retentionDelaySeconds       float64
	watermarkSeconds            float64
	flushes, flushFailures      uint64
	merges, compactionFailures  uint64
	divertedBlocks              uint64
	journalFailures             uint64
	trinoQueries, trinoFailures uint64
	scores                      waiting.Stats
}

type metric struct {
	desc      *prometheus.Desc
	valueType prometheus.ValueType
	value     func(*sample) float64
}

func gauge(name, help string, value func(*sample) float64) metric {
	return metric{desc: prometheus.NewDesc(name, help, nil, nil), valueType: prometheus.GaugeValue, value: value}
}

func counter(name, help string, value func(*sample) uint64) metric {
	return metric{
		desc:      prometheus.NewDesc(name, help, nil, nil),
		valueType: prometheus.CounterValue,
		value:     func(s *sample) float64 { return float64(value(s)) },
	}
}

var metrics = []metric{
	gauge("sidenote_table_head_bytes",
		"Size of the head on disk, in bytes.",
		func(s *sample) float64 { return float64(s.DiskBytes) }),
	gauge("sidenote_table_head_rows",
		"Number of rows that are not flushed yet.",
		func(s *sample) float64 { return float64(s.UnflushedRows) }),
	gauge("sidenote_table_pending_events",
		"Number of events that wait for the other event of their exchange.",
		func(s *sample) float64 { return float64(s.PendingEvents) }),
	gauge("sidenote_table_oldest_unflushed_row_age_seconds",
		"Time since the oldest unflushed row was created, in seconds. It is 0 if all rows are flushed.",
		func(s *sample) float64 { return s.oldestUnflushedSeconds }),
	gauge("sidenote_table_flush_interval_seconds",
		"The configured flush interval, in seconds.",
		func(s *sample) float64 { return s.flushIntervalSeconds }),
	gauge("sidenote_table_retention_delay_seconds",
		"Time by which retention stays behind a clock that has jumped ahead, in seconds. It is 0 if the clock is trusted.",
		func(s *sample) float64 { return s.retentionDelaySeconds }),
	gauge("sidenote_table_watermark_timestamp_seconds",
		"Unix time up to which missing events are counted: ten minutes ago, or the oldest flush watermark of the other "+
			"servers. It is 0 until the journal has been read, and while another server has never published its status.",
		func(s *sample) float64 { return s.watermarkSeconds }),
	counter("sidenote_table_flushes_total",
		"Total number of head segments that were flushed to Parquet files.",
		func(s *sample) uint64 { return s.flushes }),
	counter("sidenote_table_flush_failures_total",
		"Total number of flushes that failed. Their rows stay in the head, and the flush is retried.",
		func(s *sample) uint64 { return s.flushFailures }),
	counter("sidenote_table_merges_total",
		"Total number of Parquet files that compaction has written, each in place of several.",
		func(s *sample) uint64 { return s.merges }),
	counter("sidenote_table_compaction_failures_total",
		"Total number of times that the compaction of a day failed. No row is lost, and the next round tries again.",
		func(s *sample) uint64 { return s.compactionFailures }),
	counter("sidenote_table_diverted_blocks_total",
		"Total number of Parquet files that were stored outside the catalog, because their Iceberg table kept failing.",
		func(s *sample) uint64 { return s.divertedBlocks }),
	counter("sidenote_table_journal_failures_total",
		"Total number of times that the server failed to read the bucket's journal, or to write its status there. "+
			"It tries again within a minute.",
		func(s *sample) uint64 { return s.journalFailures }),
	counter("sidenote_table_trino_queries_total",
		"Total number of queries that were meant for Trino.",
		func(s *sample) uint64 { return s.trinoQueries }),
	counter("sidenote_table_trino_query_failures_total",
		"Total number of queries for Trino that failed, other than because their client left.",
		func(s *sample) uint64 { return s.trinoFailures }),
	counter("sidenote_table_duplicate_events_total",
		"Total number of accepted events that had been stored before.",
		func(s *sample) uint64 { return s.Duplicates }),
	counter("sidenote_table_late_bodies_discarded_total",
		"Total number of bodies that were discarded because the event was already stored without its body, "+
			"and its row had been flushed or erased.",
		func(s *sample) uint64 { return s.LateBodies }),
	counter("sidenote_table_erased_events_total",
		"Total number of accepted events that were dropped because they arrived after the erasure of their exchange.",
		func(s *sample) uint64 { return s.ErasedEvents }),
	counter("sidenote_table_early_expiries_total",
		"Total number of events that became a row by themselves before the join window was over, "+
			"because too many events were pending.",
		func(s *sample) uint64 { return s.EarlyExpiries }),
	counter("sidenote_table_quarantined_records_total",
		"Total number of runs of corrupt bytes that were moved from the head to its quarantine directory.",
		func(s *sample) uint64 { return s.Quarantined }),
	gauge("sidenote_table_unmatched_scores",
		"Number of scores that wait for an exchange with their ID.",
		func(s *sample) float64 { return float64(s.scores.Unmatched) }),
	gauge("sidenote_table_ambiguous_scores",
		"Number of scores that are not attached because several exchanges have their ID.",
		func(s *sample) float64 { return float64(s.scores.Ambiguous) }),
	counter("sidenote_table_attached_scores_total",
		"Total number of scores that were attached to their exchange.",
		func(s *sample) uint64 { return s.scores.Attached }),
	counter("sidenote_table_expired_scores_total",
		"Total number of unmatched and ambiguous scores that were deleted after 14 days, or a shorter retention.",
		func(s *sample) uint64 { return s.scores.Expired }),
	counter("sidenote_table_evicted_scores_total",
		"Total number of unmatched and ambiguous scores that were deleted early, because there were too many.",
		func(s *sample) uint64 { return s.scores.Evicted }),
}

func (db *DB) registerMetrics() error {
	if db.options.Registerer == nil {
		return nil
	}
	collector := prometheus.CollectorFunc(func(values chan<- prometheus.Metric) {
		s := db.takeSample()
		for _, m := range metrics {
			values <- prometheus.MustNewConstMetric(m.desc, m.valueType, m.value(s))
		}
	})
	if err := db.options.Registerer.Register(collector); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	return nil
}

func (db *DB) takeSample() *sample {
	s := db.exchanges.takeSample()
	s.retentionDelaySeconds = time.Duration(db.retentionScheduler.retentionDelay.Load()).Seconds()
	if watermark, isKnown := db.losses.watermark(); isKnown {
		s.watermarkSeconds = float64(watermark.Unix())
	}
	s.journalFailures = db.journalFailures.Load()
	s.trinoQueries = db.router.queries.Load()
	s.trinoFailures = db.router.failures.Load()
	if store := db.scores.current(); store != nil {
		s.addScores(store)
	}
	return s
}

func (t *plainTable) takeSample() *sample {
	s := &sample{
		Stats:                t.head.Stats(),
		flushIntervalSeconds: t.options.FlushInterval.Seconds(),
		flushes:              t.flusher.flushes.Load(),
		flushFailures:        t.flusher.failures.Load(),
		merges:               t.compactor.merges.Load(),
		compactionFailures:   t.compactor.failures.Load(),
	}
	if bucket, canDivert := t.options.Bucket.(objstore.Diverter); canDivert {
		s.divertedBlocks = bucket.Diverted()
	}
	if !s.OldestUnflushed.IsZero() {
		s.oldestUnflushedSeconds = max(t.options.Now().Sub(s.OldestUnflushed).Seconds(), 0)
	}
	return s
}

// addScores adds the figures of the scores table to those of the exchanges, so that the same alerts cover both.
func (s *sample) addScores(store *scoreStore) {
	rows := store.table.takeSample()
	s.scores = store.waiting.Stats()
	s.DiskBytes += rows.DiskBytes
	s.UnflushedRows += rows.UnflushedRows
	s.oldestUnflushedSeconds = max(s.oldestUnflushedSeconds, rows.oldestUnflushedSeconds)
	s.flushes += rows.flushes
	s.flushFailures += rows.flushFailures
	s.merges += rows.merges
	s.compactionFailures += rows.compactionFailures
	s.divertedBlocks += rows.divertedBlocks
	s.Quarantined += rows.Quarantined
}
