/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// backgroundInterval is how often the clock is read, retention is considered, and open blocks are closed.
	backgroundInterval = time.Minute
	// A failed flush is retried after a delay that doubles from the first of these to the second.
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
)

// Run does the table's background work until ctx is done: it flushes, expires pending events, merges files and
// applies retention. It logs failures and retries. Call it at most once.
func (db *DB) Run(ctx context.Context) {

	// The loops are separate, so that a slow bucket does not delay each expiry.
	var loops sync.WaitGroup
	loops.Go(func() { db.runFlushes(ctx) })
	loops.Go(func() { db.runExpiry(ctx) })
	if !db.options.isForScores() {
		loops.Go(func() { db.repeat(ctx, backgroundInterval, "failed to delete old data", db.cleanUpDue) })
		loops.Go(func() { db.runScores(ctx) })
		interval := min(backgroundInterval, db.options.FlushInterval)
		loops.Go(func() { db.repeat(ctx, interval, "failed to tell the catalog what is flushed", db.publishStatus) })
	}
	loops.Go(func() { db.repeat(ctx, backgroundInterval, "failed to close files", db.closeBlocks) })
	loops.Go(func() {
		interval := min(maxCompactionInterval, db.options.FlushInterval)
		db.repeat(ctx, interval, "failed to merge files", db.compactDue)
	})
	loops.Wait()
}

func (db *DB) closeBlocks(context.Context) error {
	db.files.cache.closeBlocks()
	if !db.options.isForScores() {
		db.scores.files.cache.closeBlocks()
	}
	return nil
}

// Tick does once what Run does every minute: it reads the clock, expires pending events, and applies retention. It is
// for a caller that simulates time, and so calls Tick and Flush instead of Run. uptime is the simulated time since
// Open, and must not decrease. Calls must not be concurrent.
func (db *DB) Tick(ctx context.Context, uptime time.Duration) error {
	tickScores := func(store *scoreStore) error {
		return errors.Join(store.table.expireDue(uptime), db.attachNew(ctx), db.attachDue(ctx))
	}
	return errors.Join(db.expireDue(uptime), db.cleanUpDue(ctx), db.scores.ifOpen(tickScores), db.publishStatus(ctx))
}

// repeat runs a task at once, and then at an interval until ctx is done.
func (db *DB) repeat(ctx context.Context, interval time.Duration, failure string, task func(context.Context) error) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		if err := task(ctx); err != nil && ctx.Err() == nil {
			db.options.Logger.Error(failure+"; will retry", zap.Error(err))
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// requestFlush wakes runFlushes. It does not block.
func (db *DB) requestFlush() {
	select {
	case db.segmentClosed <- struct{}{}:
	default:
	}
}

// runFlushes flushes a segment as soon as it is full, and all rows within the flush interval. It begins with the rows
// that a crash has left, so that repeated restarts cannot postpone them.
func (db *DB) runFlushes(ctx context.Context) {
	// The margin is for writing the blocks.
	margin := min(db.options.FlushInterval/10, time.Minute)
	ticker := time.NewTicker(db.options.FlushInterval - margin)
	defer ticker.Stop()

	// Without such rows, a cut would only make a tiny block of those that have arrived since Open.
	isCutDue := db.hasResumedRows
	retryDelay := minRetryDelay
	for {
		var cutErr error
		if isCutDue {
			cutErr = db.head.CutSegment()
			isCutDue = cutErr != nil
		}
		err := db.countFailure(errors.Join(cutErr, db.flushClosed(ctx)))
		if ctx.Err() != nil {
			return
		}

		// After a failure, a full segment does not shorten the delay.
		var retry <-chan time.Time
		var segmentClosed <-chan struct{}
		if err == nil {
			segmentClosed = db.segmentClosed
			retryDelay = minRetryDelay
		} else {
			db.options.Logger.Error("failed to flush; the rows stay in the head",
				zap.Duration("retryIn", retryDelay), zap.Error(err))
			retry = time.After(retryDelay)
			retryDelay = min(2*retryDelay, maxRetryDelay)
		}

		select {
		case <-ticker.C:
			isCutDue = true
		case <-segmentClosed:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

func (db *DB) runExpiry(ctx context.Context) {
	start := time.Now()
	interval := min(backgroundInterval, db.options.FlushInterval, db.options.JoinWindow)
	isReconciled := false
	db.repeat(ctx, interval, "failed to expire pending events", func(ctx context.Context) error {
		var err error
		if !isReconciled {
			// Events expire even if this fails: an unavailable bucket is far more likely than a restore.
			if err = db.dropFlushedEvents(ctx); err != nil {
				err = fmt.Errorf("look for pending events in the bucket: %w", err)
			}
			isReconciled = err == nil
		}
		return errors.Join(err, db.expireDue(time.Since(start)))
	})
}

// expireDue reads the clock, and expires the pending events and the knowledge of duplicates whose time is over.
func (db *DB) expireDue(uptime time.Duration) error {
	now := db.options.Now()
	if err := checkPlausible(now); err != nil {
		return err
	}
	previous := db.clock.observe(now, uptime)

	var errs []error
	// The clock can be read many times a second. A saved reading that is a little old does no harm.
	if now.Round(0).Sub(db.clockSavedAt).Abs() >= backgroundInterval/2 {
		db.clockSavedAt = now
		if err := db.clock.save(); err != nil {
			errs = append(errs, fmt.Errorf("save the clock reading: %w", err))
		}
	}
	if !previous.Reading.IsZero() {
		// One reading alone ends no wait.
		confirmed := slices.MinFunc([]time.Time{previous.Reading, now}, time.Time.Compare)
		before := confirmed.Add(-db.options.JoinWindow)
		after := db.LatestTime().Add(table.MaxClockSkew)
		errs = append(errs, db.head.ExpirePending(before, after), db.head.ExpireDuplicates(confirmed))
	}
	return errors.Join(errs...)
}

// cleanUpDue cleans up after a start, and then once a day. Nothing brings deleted data back, so it does not follow a
// clock that has jumped ahead.
func (db *DB) cleanUpDue(ctx context.Context) error {
	now := db.options.Now()
	if err := checkPlausible(now); err != nil {
		return err
	}
	if err := db.ensureTrustedTime(ctx, now); err != nil {
		return err
	}
	clock := db.clock.current().advance(now, 0)
	db.reportRetentionDelay(clock)

	day := clock.safeDay()
	if day.Equal(db.cleanedDay) {
		return nil
	}
	if err := errors.Join(db.tombstones.expire(day), db.cleanUp(ctx, day), db.cleanUpScores(ctx, day)); err != nil {
		return err
	}
	db.cleanedDay = day
	return nil
}

// ensureTrustedTime lets the newest day in the bucket vouch for the clock of a new volume, as after a restore or beside
// other servers.
func (db *DB) ensureTrustedTime(ctx context.Context, now time.Time) error {
	if !db.clock.current().Trusted.IsZero() {
		return nil
	}
	days, err := db.files.days(ctx)
	if err != nil {
		return err
	}
	trusted := now
	if len(days) > 0 && days[len(days)-1].Max.Time().Before(now) {
		trusted = days[len(days)-1].Max.Time()
	}
	db.clock.begin(trusted)
	_ = db.clock.save() // This must not delay retention. expireDue tries again, and reports a failure.
	return nil
}

// reportRetentionDelay sets the metric, and logs when a delay begins.
func (db *DB) reportRetentionDelay(clock clockRecord) {
	if db.options.RetentionDays == 0 {
		return
	}
	delay := max(clock.jump(), 0)
	if wasDelayed := db.retentionDelay.Swap(int64(delay)) > 0; delay > 0 && !wasDelayed {
		db.options.Logger.Warn("retention is held back, because the clock has jumped ahead or the server was off: "+
			"correct the clock if it is wrong, and otherwise wait, or delete the old days with sidenote erase --until",
			zap.Time("clock", clock.Reading), zap.Time("trustedTime", clock.Trusted),
			zap.String("retainedFrom", clock.safeDay().AddDate(0, 0, -db.options.RetentionDays).Format(time.DateOnly)),
			zap.Stringer("resumesIn", clock.remainingDoubt().Round(time.Minute)))
	}
}

// cleanUp applies retention, and retries the purges that have failed, as under Object Lock.
func (db *DB) cleanUp(ctx context.Context, today time.Time) error {
	return db.rewriteBucket(ctx, func() error {
		var retentionErr error
		if days := db.options.RetentionDays; days > 0 {
			retentionErr = db.retention.deleteBefore(ctx, today.AddDate(0, 0, -days))
			db.engine.Purge()
		}
		return errors.Join(retentionErr, db.purgeAll(ctx))
	})
}

// cleanUpScores is cleanUp for the scores, which are in the days of their exchanges.
func (db *DB) cleanUpScores(ctx context.Context, today time.Time) error {
	store, err := db.scores.openExisting(ctx)
	if store == nil {
		return err
	}
	defer db.engine.Purge()
	return store.table.cleanUp(ctx, today)
}

// purgeAll purges the old versions of all scheduled files. It needs the rewrite lock.
func (db *DB) purgeAll(ctx context.Context) error {
	remains, err := db.purger.purgeNames(ctx, db.purger.scheduled(), 0)
	if len(remains) > 0 {
		db.options.Logger.Warn("old versions of deleted files remain in the bucket",
			zap.Int("files", len(remains)), zap.String("first", remains[0]))
	}
	return err
}
