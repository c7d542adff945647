/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

// backgroundInterval is how often the DB reads the clock, checks whether retention is due, and closes cached blocks.
const backgroundInterval = time.Minute

// Run does the table's background work until ctx is done: it flushes, expires pending events, merges files and
// applies retention. It logs failures and retries. Call it at most once.
func (db *DB) Run(ctx context.Context) {
	logger := db.options.Logger
	statusInterval := min(backgroundInterval, db.options.FlushInterval)

	var loops sync.WaitGroup
	loops.Go(func() { db.exchanges.run(ctx) })
	loops.Go(func() {
		repeat(ctx, logger, backgroundInterval, "failed to delete old data", db.retentionScheduler.cleanUpDue)
	})
	loops.Go(func() { repeat(ctx, logger, backgroundInterval, "failed to close files", db.closeBlocks) })
	readJournal, writeJournal := db.countJournalFailures(db.importJournal), db.countJournalFailures(db.publishStatus)
	loops.Go(func() { repeat(ctx, logger, statusInterval, "failed to read the journal", readJournal) })
	loops.Go(func() { repeat(ctx, logger, statusInterval, "failed to write to the journal", writeJournal) })
	select {
	case <-ctx.Done():
	case <-db.scores.opened:
		store := db.scores.current()
		loops.Go(func() { store.table.run(ctx) })
		loops.Go(func() { db.attacher.run(ctx, store) })
	}
	loops.Wait()
}

// Tick does once what Run does every minute: it reads the clock, expires pending events, and applies retention. It is
// for a caller that simulates time, and so calls Tick and Flush instead of Run. uptime is the simulated time since
// Open, and must not decrease. Calls must not be concurrent.
func (db *DB) Tick(ctx context.Context, uptime time.Duration) error {
	tickScores := func(store *scoreStore) error {
		return errors.Join(store.table.joinTimer.tick(uptime), db.attacher.attachNew(ctx), db.attacher.attachDue(ctx))
	}
	return errors.Join(
		db.exchanges.joinTimer.tick(uptime),
		db.retentionScheduler.cleanUpDue(ctx),
		db.scores.ifOpen(tickScores),
		db.importJournal(ctx),
		db.publishStatus(ctx),
	)
}

// importJournal imports the receipts of earlier volumes once, and the receipts of other servers on every call.
func (db *DB) importJournal(ctx context.Context) error {
	if err := db.journal.recheckFormat(ctx); err != nil {
		return err
	}
	if err := db.losses.ensureLoaded(ctx); err != nil || db.options.Servers == 1 {
		return err
	}
	refreshScores := func(store *scoreStore) error { return store.table.flusher.refresh(ctx) }
	return errors.Join(db.servers.importOthers(ctx), db.scores.ifOpen(refreshScores))
}

func (db *DB) publishStatus(ctx context.Context) error {
	return db.servers.publish(ctx, false)
}

func (db *DB) countJournalFailures(task func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		err := task(ctx)
		if err != nil {
			db.journalFailures.Add(1)
		}
		return err
	}
}

// cleanUp deletes the tombstones, the exchanges and the scores that have expired as of the midnight that began today.
func (db *DB) cleanUp(ctx context.Context, today time.Time) error {
	// Ignore a failure to delete old versions of journal objects. That deletion is required only for tombstones, and
	// tombstones.expire repeats it for them.
	_ = db.journal.PurgeVersions(ctx, "")
	err := errors.Join(db.exchanges.cleanUp(ctx, today), db.cleanUpScores(ctx, today), db.tombstones.expire(ctx, today))
	if summaryErr := db.losses.summarize(ctx, today); summaryErr != nil {
		return errors.Join(err, fmt.Errorf("save the completeness summaries of old days: %w", summaryErr))
	}
	return err
}

// cleanUpScores applies retention to the scores. A score is stored under its exchange's day, so both expire together.
func (db *DB) cleanUpScores(ctx context.Context, today time.Time) error {
	store, err := db.scores.openExisting(ctx)
	if store == nil {
		return err
	}
	return errors.Join(
		store.table.cleanUp(ctx, today),
		store.table.receipts.forget(today.Add(-redeliveryWindow)),
		// Rewrite the file of waiting scores, which still holds copies of the scores that have been attached.
		store.waiting.Compact(),
	)
}

// closeBlocks closes the open blocks, so that no file stays open for long after another process has deleted it.
func (db *DB) closeBlocks(context.Context) error {
	db.caches.blocks.Purge()
	return nil
}

// repeat runs a task at once, and then at an interval until ctx is done.
func repeat(
	ctx context.Context, logger *zap.Logger, interval time.Duration, failure string, task func(context.Context) error,
) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	// Log at most once a minute, because some tasks fail every second while the storage is down.
	sometimes := rate.Sometimes{Interval: time.Minute}
	for ctx.Err() == nil {
		if err := task(ctx); err != nil && ctx.Err() == nil {
			sometimes.Do(func() { logger.Error(failure+"; will retry", zap.Error(err)) })
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}
