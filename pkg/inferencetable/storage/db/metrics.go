/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/waiting"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// sample holds the metrics that are summed over the table of exchanges and the table of scores.
type sample struct {
	headBytes                   int64
	headRows                    int
	oldestUnflushedAge          time.Duration
	flushes, flushFailures      uint64
	merges, compactionFailures  uint64
	divertedBlocks, quarantined uint64
	isFlushFailing              bool
	unexpiredFiles              int64
}

// collect implements [prometheus.CollectorFunc].
func (db *DB) collect(metrics chan<- prometheus.Metric) {
	gauge := func(name string, value float64, help string) {
		metrics <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), prometheus.GaugeValue, value)
	}
	counter := func(name string, value uint64, help string) {
		desc := prometheus.NewDesc(name, help, nil, nil)
		metrics <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(value))
	}

	exchanges := db.exchanges.head.Stats()
	var scores waiting.Stats
	if store := db.scores.current(); store != nil {
		scores = store.waiting.Stats()
	}
	s := db.takeSample()
	var isFull float64
	if db.CheckSpace() != nil {
		isFull = 1
	}
	gauge("sidenote_table_volume_full", isFull,
		"Whether the server rejects events, because its volume has only the space that flushes and deletions need.")
	var isRemote float64
	if db.options.Location != (objstore.Location{}) {
		isRemote = 1
	}
	gauge("sidenote_table_flushes_to_remote_storage", isRemote,
		"Whether flushed rows leave the volume for a bucket or a catalog.")
	gauge("sidenote_table_head_bytes", float64(s.headBytes),
		"Size of the head, which holds the unflushed rows on disk, in bytes.")
	gauge("sidenote_table_head_rows", float64(s.headRows),
		"Number of rows that are not flushed yet.")
	gauge("sidenote_table_pending_events", float64(exchanges.PendingEvents),
		"Number of request or response events waiting to be paired into a row.")
	gauge("sidenote_table_oldest_unflushed_row_age_seconds", s.oldestUnflushedAge.Seconds(),
		"Time since the oldest unflushed row was created, in seconds. It is 0 if all rows are flushed.")
	gauge("sidenote_table_flush_interval_seconds", db.options.FlushInterval.Seconds(),
		"The configured flush interval, in seconds.")
	gauge("sidenote_table_retention_delay_seconds", time.Duration(db.retentionScheduler.retentionDelay.Load()).Seconds(),
		"Seconds by which retention postpones deletions because the system clock jumped ahead. It is normally 0.")
	gauge("sidenote_table_retention_blocked_files", float64(s.unexpiredFiles),
		"Number of files that the last run of retention could not read or rewrite, so expired rows or bodies may remain.")
	var watermarkSeconds float64
	if watermark, isKnown := db.losses.watermark(); isKnown {
		watermarkSeconds = float64(watermark.Unix())
	}
	gauge("sidenote_table_watermark_timestamp_seconds", watermarkSeconds,
		"Unix time up to which missing events are counted: ten minutes ago, or the oldest flush watermark of the other "+
			"servers. It is 0 until the journal has been read, and while another server has never published its status.")
	counter("sidenote_table_flushes_total", s.flushes,
		"Total number of head segments that were flushed to Parquet files.")
	counter("sidenote_table_flush_failures_total", s.flushFailures,
		"Total number of flushes that failed. Their rows are kept in the head, and the flush is retried.")
	counter("sidenote_table_merges_total", s.merges,
		"Total number of Parquet files that compaction has written by merging smaller files.")
	counter("sidenote_table_compaction_failures_total", s.compactionFailures,
		"Total number of times that the compaction of a day or month failed. No row is lost, and the next round tries again.")
	counter("sidenote_table_diverted_blocks_total", s.divertedBlocks,
		"Total number of Parquet files that were stored outside the catalog, because their Iceberg table kept failing.")
	counter("sidenote_table_journal_failures_total", db.journalFailures.Load(),
		"Total number of times that the server failed to read the bucket's journal, or to write its status there. "+
			"It tries again within a minute.")
	counter("sidenote_table_trino_queries_total", db.router.queries.Load(),
		"Total number of queries routed to Trino.")
	counter("sidenote_table_trino_query_failures_total", db.router.failures.Load(),
		"Total number of failed Trino queries, excluding those that the client cancelled.")
	counter("sidenote_table_duplicate_events_total", exchanges.Duplicates,
		"Total number of accepted events that had been stored before.")
	counter("sidenote_table_erased_events_total", exchanges.ErasedEvents+db.attacher.dropped.Load(),
		"Total number of accepted events, including scores, that were dropped because they arrived after an erasure that "+
			"covers them.")
	counter("sidenote_table_early_expiries_total", exchanges.EarlyExpiries,
		"Total number of request or response events that were stored unpaired before the join window ended, because too "+
			"many events were pending.")
	counter("sidenote_table_quarantined_records_total", s.quarantined,
		"Total number of corrupt byte ranges that were moved from the head to its quarantine directory.")
	gauge("sidenote_table_unmatched_scores", float64(scores.Unmatched),
		"Number of scores that wait for an exchange with their ID.")
	gauge("sidenote_table_ambiguous_scores", float64(scores.Ambiguous),
		"Number of scores that are not attached because several exchanges have their ID.")
	counter("sidenote_table_attached_scores_total", scores.Attached,
		"Total number of scores that were attached to their exchange.")
	counter("sidenote_table_expired_scores_total", scores.Expired,
		"Total number of unmatched and ambiguous scores that were deleted after 14 days, or a shorter retention.")
	counter("sidenote_table_evicted_scores_total", scores.Evicted,
		"Total number of unmatched and ambiguous scores that were deleted early, because there were too many.")
}

func (db *DB) registerMetrics() error {
	if db.options.Registerer == nil {
		return nil
	}
	if err := db.options.Registerer.Register(prometheus.CollectorFunc(db.collect)); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	return nil
}

func (db *DB) takeSample() sample {
	var s sample
	s.add(db.exchanges)
	if store := db.scores.current(); store != nil {
		s.add(store.table)
	}
	return s
}

// add adds the metrics of one table, so that the same alerts cover exchanges and scores.
func (s *sample) add(t *plainTable) {
	stats := t.head.Stats()
	s.headBytes += stats.DiskBytes
	s.headRows += stats.UnflushedRows
	s.unexpiredFiles += t.retention.numBlocked.Load()
	s.quarantined += stats.Quarantined
	s.flushes += t.flusher.flushes.Load()
	s.flushFailures += t.flusher.failures.Load()
	s.isFlushFailing = s.isFlushFailing || t.flusher.isFailing.Load()
	s.merges += t.compactor.merges.Load()
	s.compactionFailures += t.compactor.failures.Load()
	if catalog, isCatalog := t.files.bucket.(objstore.Catalog); isCatalog {
		s.divertedBlocks += catalog.Diverted()
	}
	if !stats.OldestUnflushed.IsZero() {
		s.oldestUnflushedAge = max(s.oldestUnflushedAge, t.options.Now().Sub(stats.OldestUnflushed))
	}
}
