/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const headDirName = "head"

// plainTable stores rows in a head and in the blocks of a bucket. It treats exchanges and scores alike.
type plainTable struct {
	options  *Options
	head     *head.Head
	files    *fileStore
	state    *stateFile
	clock    *clockGuard
	lock     *bucketLock
	viewer   *viewer
	receipts *receiptLog
	executor *query.Executor

	flusher   *flusher
	compactor *compactor
	eraser    *eraser
	purger    *versionPurger
	retention *retentionEnforcer
	joinTimer *joinTimer
}

type tableConfig struct {
	// options must already have their defaults filled in by applyDefaults. The table ignores their bucket and hooks.
	options Options
	// files is the table's bucket with its caches, which the caller closes.
	files *fileStore
	// acquireOwnership is called before each change of the bucket.
	acquireOwnership func(context.Context) error
	// These hooks are FinalizeRow, OnCommit and OnUnreadable of [Options]. Each may be nil.
	finalizeRow, onCommit func(*table.Exchange)
	onUnreadable          func(file string)
	// isErased reports whether a tombstone matches a new event. It may be nil.
	isErased func(*table.Exchange) bool
	// importErasures applies other servers' erasures to the head. It is called with the write lock, and may be nil.
	importErasures func(context.Context) error
	// journal stores the table's receipts under journalPrefix.
	journal       *journal
	journalPrefix string
	// duplicateWindow is how long the head remembers the IDs of events without sequence numbers.
	duplicateWindow time.Duration
	// recordExpiry receives the days that retention is about to delete. It may be nil.
	recordExpiry dayRecorder
}

// openPlainTable opens or creates a table, and recovers its head. It does not contact the bucket.
func openPlainTable(config tableConfig) (*plainTable, error) {
	options := &config.options
	// Load the state first, to refuse a directory in another format before anything is created in it.
	if _, err := loadState(options.Dir, options.Syncer); err != nil {
		return nil, err
	}
	segmentClosed := make(chan struct{}, 1)
	h, err := head.Open(head.Options{
		Dir:             filepath.Join(options.Dir, headDirName),
		Syncer:          options.Syncer,
		SegmentBytes:    options.SegmentBytes,
		Cache:           config.files.caches.chunks,
		FinalizeRow:     config.finalizeRow,
		IsErased:        config.isErased,
		DuplicateWindow: config.duplicateWindow,
		TeamBy:          options.TeamBy,
		OnCommit:        config.onCommit,
		OnCut:           func() { wake(segmentClosed) },
		Now:             options.Now,
		Logger:          options.Logger,
	})
	if err != nil {
		return nil, err
	}
	t := &plainTable{options: options, head: h, files: config.files}
	if err := t.assemble(&config, segmentClosed); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return t, nil
}

// assemble loads the state and creates the workers. It runs once the head has locked the directory.
func (t *plainTable) assemble(config *tableConfig, segmentClosed <-chan struct{}) (err error) {
	options, h, files := t.options, t.head, t.files
	if t.state, err = loadState(options.Dir, options.Syncer); err != nil {
		return err
	}
	if err := t.state.ensureOwner(options.Now()); err != nil {
		return err
	}
	snapshot, err := h.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()

	t.clock = loadClockGuard(options.Dir, options.Syncer)
	t.lock = newBucketLock(config.acquireOwnership)
	t.viewer = &viewer{head: h, files: files, openViews: make(map[*view]bool)}
	t.receipts = &receiptLog{
		options: options, head: h, files: files, journal: config.journal, prefix: config.journalPrefix,
		acquireOwnership: config.acquireOwnership,
	}
	t.executor = query.NewExecutor(&source{files: files, takeView: t.takeView, teamBy: options.TeamBy})
	t.executor.TeamBy = options.TeamBy
	t.executor.Cache = files.caches.summaries
	t.executor.OnUnreadable = config.onUnreadable

	periods := &uncompactedPeriods{state: t.state, logger: options.Logger, flushedAt: make(map[calendarPeriod]time.Time)}
	t.purger = &versionPurger{head: h, files: files, state: t.state, logger: options.Logger}
	t.flusher = &flusher{
		options: options, head: h, files: files, lock: t.lock, viewer: t.viewer, periods: periods, receipts: t.receipts,
		segmentClosed:  segmentClosed,
		hasResumedRows: h.Stats().UnflushedRows > 0,
		importErasures: config.importErasures,
		attempts:       make(map[uuid.UUID]map[block.Name]bool),
	}
	t.compactor = &compactor{
		options: options, head: h, files: files, lock: t.lock, flusher: t.flusher, purger: t.purger, periods: periods,
		origin:   snapshot.Segments[len(snapshot.Segments)-1].ID,
		sizes:    make(map[calendarPeriod]map[objstore.Object]block.Size),
		refused:  make(map[objstore.Object]bool),
		retries:  make(map[block.Name]retry),
		unpurged: make(map[string]time.Time),
	}
	t.compactor.purgeLater(t.state.get().MergePurges)
	t.eraser = &eraser{
		head: h, files: files, viewer: t.viewer, flusher: t.flusher, purger: t.purger, teamBy: options.TeamBy,
	}
	t.retention = &retentionEnforcer{
		head: h, files: files, state: t.state, flusher: t.flusher, purger: t.purger, eraser: t.eraser,
		logger: options.Logger, recordExpiry: config.recordExpiry,
	}
	t.joinTimer = &joinTimer{options: options, head: h, clock: t.clock}
	return nil
}

// takeView returns the head and the blocks for a query, after the head has dropped the rows that another head flushed.
func (t *plainTable) takeView(ctx context.Context, period table.TimeRange) (*view, error) {
	if err := t.flusher.ensureCaughtUp(ctx); err != nil {
		return nil, err
	}
	v, err := t.viewer.takeView(ctx, period)
	if err != nil || len(v.findCopied(v.blocks)) == 0 {
		return v, err
	}
	// A server on a copy of this volume has flushed some of the head's rows. Import its receipts, and look again.
	v.head.Release()
	if err := t.flusher.refresh(ctx); err != nil {
		return nil, err
	}
	return t.viewer.takeView(ctx, period)
}

// wake signals a waiter without blocking.
func wake(waiter chan<- struct{}) {
	select {
	case waiter <- struct{}{}:
	default:
	}
}

// run flushes, times out joins and compacts until ctx is done. Separate loops keep a slow bucket from delaying joins.
func (t *plainTable) run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { t.flusher.run(ctx) })
	loops.Go(func() { t.joinTimer.run(ctx) })
	loops.Go(func() { t.upgradeColumns(ctx) })
	interval := min(maxCompactionInterval, t.options.FlushInterval)
	repeat(ctx, t.options.Logger, interval, "failed to merge files", t.compactor.compactDue)
	loops.Wait()
}

// upgradeColumns tries until the tables of a catalog have today's columns. A write upgrades them too, but the table
// of an idle team may never get one, and a query engine must find the same columns in all tables.
func (t *plainTable) upgradeColumns(ctx context.Context) {
	catalog, isCatalog := t.files.bucket.(objstore.Catalog)
	if !isCatalog {
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	repeat(ctx, t.options.Logger, backgroundInterval, "failed to upgrade the columns", func(ctx context.Context) error {
		err := catalog.UpgradeColumns(ctx)
		if err == nil {
			stop()
		}
		return err
	})
}

// cleanUp deletes expired rows and bodies, and retries the purges that have failed, as under Object Lock.
func (t *plainTable) cleanUp(ctx context.Context, today time.Time) error {
	defer t.retention.reportBlocked()
	err := t.flusher.catchUpAndRewrite(ctx, func() error {
		var retentionErr error
		if days := t.options.RetentionDays; days > 0 {
			retentionErr = t.retention.deleteBefore(ctx, today.AddDate(0, 0, -days))
			t.files.caches.purge()
		}
		return errors.Join(retentionErr, t.purger.purgeDue(ctx), t.receipts.expire(ctx, today))
	})
	if days := t.options.BodyRetentionDays; days > 0 {
		cutoff := today.AddDate(0, 0, -days)
		err = errors.Join(err, t.retention.expireBodiesBefore(ctx, cutoff))
		// Advance after an error too, so that one team's failing file does not stop the merges of all teams.
		t.compactor.bodyCutoff.Store(int64(table.NewTimestamp(cutoff)))
		t.files.caches.purge()
	}
	return err
}

// drain flushes all rows and completes an interrupted merge, so that other programs see each row once after shutdown.
func (t *plainTable) drain(ctx context.Context) error {
	if err := t.flusher.flush(ctx); err != nil {
		return fmt.Errorf("unflushed rows are kept in %s until the next start: %w", t.options.Dir, err)
	}
	t.compactor.completeInterrupted(ctx)
	return nil
}
