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

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const headDirName = "head"

// plainTable stores rows in a head and in the blocks of a bucket. It treats exchanges and scores alike.
type plainTable struct {
	tableParts
	executor *query.Executor

	flusher   *flusher
	compactor *compactor
	eraser    *eraser
	retention *retentionEnforcer
	joinTimer *joinTimer
}

// tableParts is the storage on which the flusher, the compactor, the eraser, retention and the joinTimer work. Each of
// these fields is safe for concurrent use.
type tableParts struct {
	options  *Options
	head     *head.Head
	files    *fileStore
	state    *stateFile
	clock    *clockGuard
	lock     *bucketLock
	viewer   *viewer
	purger   *versionPurger
	days     *uncompactedDays
	receipts *receiptLog
	// origin is the ID of one of the head's segments. See block.HaveSameOrigin.
	origin uuid.UUID
}

// tableConfig is what a plainTable is given by its DB.
type tableConfig struct {
	// options must have their defaults.
	options Options
	// files is for options.Bucket. The caller closes its cache.
	files *fileStore
	// acquireOwnership precedes each change of the bucket.
	acquireOwnership func(context.Context) error
	// isErased is head.Options.IsErased. It may be nil.
	isErased func(*table.Exchange) bool
	// importErasures is called after each import of receipts, with the write lock. It may be nil.
	importErasures func(context.Context) error
	// journal has the table's receipts under journalPrefix.
	journal       objstore.Journal
	journalPrefix string
	// duplicateWindow is head.Options.DuplicateWindow.
	duplicateWindow time.Duration
	// recordExpiry is called before retention deletes rows of some days. It may be nil.
	recordExpiry dayRecorder
}

// openPlainTable opens or creates a table, and recovers its head. It does not contact the bucket.
func openPlainTable(config tableConfig) (*plainTable, error) {
	options := &config.options
	// A directory in another format is refused before anything is created in it.
	if _, err := loadState(options.Dir, options.Syncer); err != nil {
		return nil, err
	}
	segmentClosed := make(chan struct{}, 1)
	h, err := head.Open(head.Options{
		Dir:             filepath.Join(options.Dir, headDirName),
		Syncer:          options.Syncer,
		SegmentBytes:    options.SegmentBytes,
		FinalizeRow:     options.FinalizeRow,
		IsErased:        config.isErased,
		DuplicateWindow: config.duplicateWindow,
		TeamBy:          options.TeamBy,
		OnCommit:        options.OnCommit,
		OnCut:           func() { wake(segmentClosed) },
		Now:             options.Now,
		Logger:          options.Logger,
	})
	if err != nil {
		return nil, err
	}
	parts, err := loadParts(&config, h)
	if err != nil {
		return nil, errors.Join(err, h.Close())
	}

	t := &plainTable{tableParts: parts}
	t.executor = query.NewExecutor(&source{files: parts.files, takeView: t.takeView, teamBy: options.TeamBy})
	t.executor.OnUnreadable = options.OnUnreadable
	t.flusher = newFlusher(parts, segmentClosed, config.importErasures)
	t.lock.beforeRewrite = t.flusher.ensureCaughtUp
	t.compactor = newCompactor(parts)
	t.eraser = &eraser{tableParts: parts, settler: t.flusher}
	t.retention = &retentionEnforcer{tableParts: parts, settler: t.flusher, recordExpiry: config.recordExpiry}
	t.joinTimer = &joinTimer{tableParts: parts}
	return t, nil
}

// loadParts runs once the head has locked the directory.
func loadParts(config *tableConfig, h *head.Head) (tableParts, error) {
	options := &config.options
	state, err := loadState(options.Dir, options.Syncer)
	if err != nil {
		return tableParts{}, err
	}
	if err := state.ensureOwner(options.Now()); err != nil {
		return tableParts{}, err
	}
	snapshot, err := h.Snapshot()
	if err != nil {
		return tableParts{}, err
	}
	defer snapshot.Release()
	return tableParts{
		options: options,
		head:    h,
		files:   config.files,
		state:   state,
		clock:   loadClockGuard(options.Dir, options.Syncer),
		lock:    newBucketLock(config.acquireOwnership),
		viewer:  newViewer(h, config.files),
		purger:  &versionPurger{head: h, bucket: options.Bucket, state: state, logger: options.Logger},
		days:    newUncompactedDays(state, options.Logger),
		receipts: &receiptLog{
			options: options, head: h, files: config.files, journal: config.journal, prefix: config.journalPrefix,
			acquireOwnership: config.acquireOwnership,
		},
		origin: snapshot.Segments[len(snapshot.Segments)-1].ID,
	}, nil
}

// takeView is viewer.takeView after the head has dropped the rows that another head has flushed.
func (t *plainTable) takeView(ctx context.Context, period table.TimeRange) (*view, error) {
	if err := t.flusher.ensureCaughtUp(ctx); err != nil {
		return nil, err
	}
	v, err := t.viewer.takeView(ctx, period)
	if err != nil || len(v.findCopied(v.blocks)) == 0 {
		return v, err
	}
	// A copy of the volume has been started.
	v.head.Release()
	if err := t.flusher.refresh(ctx); err != nil {
		return nil, err
	}
	return t.viewer.takeView(ctx, period)
}

// wake does not block.
func wake(waiter chan<- struct{}) {
	select {
	case waiter <- struct{}{}:
	default:
	}
}

// run flushes, expires and compacts until ctx is done. The loops are separate, so that a slow bucket does not delay
// each expiry.
func (t *plainTable) run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { t.flusher.run(ctx) })
	loops.Go(func() { t.joinTimer.run(ctx) })
	interval := min(maxCompactionInterval, t.options.FlushInterval)
	repeat(ctx, t.options.Logger, interval, "failed to merge files", t.compactor.compactDue)
	loops.Wait()
}

// cleanUp applies both retentions, and retries the purges that have failed, as under Object Lock.
func (t *plainTable) cleanUp(ctx context.Context, today time.Time) error {
	err := t.lock.rewrite(ctx, func() error {
		var retentionErr error
		if days := t.options.RetentionDays; days > 0 {
			retentionErr = t.retention.deleteBefore(ctx, today.AddDate(0, 0, -days))
			t.executor.Purge()
		}
		return errors.Join(retentionErr, t.purger.purgeAll(ctx), t.receipts.expire(ctx, today))
	})
	if days := t.options.BodyRetentionDays; days > 0 {
		err = errors.Join(err, t.retention.expireBodiesBefore(ctx, today.AddDate(0, 0, -days)))
		t.executor.Purge()
	}
	return err
}

// drain is the last work before the head is closed. It leaves the files as other programs should find them.
func (t *plainTable) drain(ctx context.Context) error {
	if err := t.flusher.flush(ctx); err != nil {
		return fmt.Errorf("unflushed rows stay in %s until the next start: %w", t.options.Dir, err)
	}
	t.compactor.completeInterrupted(ctx)
	return nil
}
