/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync/atomic"
	"time"
	"uuid"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// A failed flush is retried after a delay that doubles from minRetryDelay up to maxRetryDelay.
const (
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
)

// maxEncodedBlocks bounds the blocks that a flush holds in memory. Large blocks take less than their segment's size. But
// an import of labels can leave a block for each team and day of a year, and the smallest block takes several KiB.
const maxEncodedBlocks = 500

// flusher moves rows from the head to the bucket. It is safe for concurrent use.
type flusher struct {
	options  *Options
	head     *head.Head
	files    *fileStore
	lock     *bucketLock
	viewer   *viewer
	periods  *uncompactedPeriods
	receipts *receiptLog

	// segmentClosed tells the flush loop that a segment is waiting for its flush.
	segmentClosed <-chan struct{}
	// hasResumedRows is true if the previous process left unflushed rows in the head.
	hasResumedRows bool

	// importErasures applies the erasures of other servers and volumes to the head. It may be nil.
	importErasures func(context.Context) error

	// attempts maps each segment whose flush this process has begun to the blocks that are already stored. A retry must
	// skip those blocks, because another engine may have compacted them since. The write lock guards the map.
	attempts map[uuid.UUID]map[block.Name]bool
	// hasCaughtUp is set once the head has dropped the events that the journal shows to be flushed or erased.
	hasCaughtUp atomic.Bool

	// flushes counts the flushed segments, and failures the failed flushes.
	flushes, failures atomic.Uint64
	// isFailing is true if the latest flush failed.
	isFailing atomic.Bool
}

// catchUp reads the journal, and drops from the head the events that are already in the bucket or were erased
// elsewhere. It keeps the rows of a failed flush that this process can resume. It needs the write lock.
func (f *flusher) catchUp(ctx context.Context) error {
	err := f.receipts.importRecent(ctx)
	if err == nil && f.importErasures != nil {
		err = f.importErasures(ctx)
	}
	if err != nil {
		return ignoreFullVolume(fmt.Errorf("read the journal: %w", err))
	}

	// Forget the failed flushes that cannot be resumed because the head no longer has their segment ID. The ID includes a
	// checksum of the segment's rows, so it changes when a row is dropped.
	closed := f.head.ClosedSegments()
	maps.DeleteFunc(f.attempts, func(id uuid.UUID, _ map[block.Name]bool) bool { return !slices.Contains(closed, id) })
	isResumed := func(segment string) bool {
		id, err := uuid.Parse(segment)
		return err == nil && f.attempts[id] != nil
	}
	if err := f.receipts.settle(ctx, isResumed); err != nil {
		return ignoreFullVolume(err)
	}
	f.hasCaughtUp.Store(true)
	return nil
}

func (f *flusher) refresh(ctx context.Context) error {
	return f.lock.betweenFlushes(ctx, func() error { return f.catchUp(ctx) })
}

// ensureCaughtUp reconciles the head with the journal, once after a start. Until then, a query could see duplicates.
func (f *flusher) ensureCaughtUp(ctx context.Context) error {
	if f.hasCaughtUp.Load() {
		return nil
	}
	return f.refresh(ctx)
}

// catchUpAndRewrite calls change with the rewrite lock, after recovering the flushes that a crash has interrupted.
// Recovery looks for their blocks by name, so it must precede any change that deletes or merges a block.
func (f *flusher) catchUpAndRewrite(ctx context.Context, change func() error) error {
	if err := f.ensureCaughtUp(ctx); err != nil {
		return err
	}
	return f.lock.rewrite(ctx, change)
}

// ignoreFullVolume returns nil for a full volume, so that flushes and retention can go on and free space. An
// interrupted flush is then repeated under the same block names.
func ignoreFullVolume(err error) error {
	if isVolumeFull(err) {
		return nil
	}
	return err
}

// flush writes all rows of the head to blocks.
func (f *flusher) flush(ctx context.Context) error {
	// Flush even if the open segment cannot be closed: on a full disk, flushing the closed segments frees space.
	return f.countFailure(errors.Join(f.head.CutSegment(), f.flushClosed(ctx)))
}

// run flushes each segment as soon as it is full, and every row within the flush interval. It first flushes the rows
// that a crash left, so that repeated restarts cannot postpone them.
func (f *flusher) run(ctx context.Context) {
	// Start early by a margin, so that the blocks are written within the interval.
	margin := min(f.options.FlushInterval/10, time.Minute)
	ticker := time.NewTicker(f.options.FlushInterval - margin)
	defer ticker.Stop()

	// Close the open segment at the start only if the previous process left rows. Otherwise the block would be tiny.
	isCutDue := f.hasResumedRows
	retryDelay := minRetryDelay
	for {
		var cutErr error
		if isCutDue {
			cutErr = f.head.CutSegment()
			isCutDue = cutErr != nil
		}
		err := f.countFailure(errors.Join(cutErr, f.flushClosed(ctx)))
		if ctx.Err() != nil {
			return
		}

		// After a failure, wait for the retry delay even if another segment fills up.
		var retry <-chan time.Time
		var segmentClosed <-chan struct{}
		if err == nil {
			segmentClosed = f.segmentClosed
			retryDelay = minRetryDelay
		} else {
			f.options.Logger.Error("failed to flush; the rows are kept in the head",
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

func (f *flusher) flushClosed(ctx context.Context) error {
	if len(f.head.ClosedSegments()) == 0 {
		return nil
	}
	if err := checkPlausible(f.options.Now()); err != nil {
		return err
	}
	return f.lock.write(ctx, func() error {
		if err := f.catchUp(ctx); err != nil {
			return err
		}
		return f.flushSegments(ctx)
	})
}

func (f *flusher) countFailure(flushErr error) error {
	f.isFailing.Store(flushErr != nil)
	if flushErr != nil && !errors.Is(flushErr, context.Canceled) {
		f.failures.Add(1)
	}
	return flushErr
}

// eraseFromHead deletes and counts the matching pending events. It then flushes all rows, so that every other match is
// in a block. It holds the write lock throughout, or a concurrent flush could take the segments and fail unnoticed.
func (f *flusher) eraseFromHead(ctx context.Context, matches func(*table.Exchange) bool) (erased int, err error) {
	err = f.lock.write(ctx, func() error {
		if err := f.catchUp(ctx); err != nil {
			return err
		}
		// Erase pending events before flushing: an event that is joined in between would otherwise escape both steps.
		erased, err = f.head.ErasePending(matches)
		// Flush even after an error: on a full disk, that frees space for the next attempt.
		return errors.Join(err, f.flushSegments(ctx))
	})
	return erased, err
}

// flushSegments flushes the closed segments. One that fails does not stop the others. It needs the write lock.
func (f *flusher) flushSegments(ctx context.Context) error {
	var errs []error
	for _, id := range f.head.ClosedSegments() {
		if err := f.flushSegment(ctx, id); err != nil {
			errs = append(errs, fmt.Errorf("flush segment %s: %w", id, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	if len(errs) == 0 && ctx.Err() != nil {
		return ctx.Err()
	}
	return summarize(errs)
}

func (f *flusher) flushSegment(ctx context.Context, id uuid.UUID) error {
	// Retry after each corrupt row. The loop ends, because the head removes such a row before reporting it.
	err := f.writeSegment(ctx, id)
	for errors.Is(err, errCorruptRow) {
		if err = f.catchUp(ctx); err == nil {
			err = f.writeSegment(ctx, id)
		}
	}
	return err
}

var errCorruptRow = errors.New("the segment has a corrupt row")

// writeSegment moves the current rows of a segment to blocks, and its receipts to the journal.
func (f *flusher) writeSegment(ctx context.Context, id uuid.UUID) error {
	snapshot, err := f.head.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()
	rows := snapshot.Segment(id)
	if rows == nil {
		return f.head.RemoveSegment(id) // All its rows were corrupt.
	}
	f.viewer.hideFromOpenViews(rows.ID)

	plans, err := block.PlanFlush(ctx, rows, f.options.TeamBy, rows.ID, f.monthlyUntil(rows))
	if err == nil {
		f.periods.add(plans)
		err = f.writePlans(ctx, rows, plans)
	}
	// If a corrupt row was quarantined, the segment's ID has changed, and the flush must start over.
	if _, isUnreadable := table.AsUnreadable(err); isUnreadable && !slices.Contains(f.head.ClosedSegments(), rows.ID) {
		return errCorruptRow
	}
	if err == nil && rows.NumRows() > 0 {
		f.flushes.Add(1)
	}
	return err
}

// monthlyUntil returns the argument for [block.PlanFlush]. An import of labels has scores for every day of the past, so
// the scores of each month that compaction would merge anyway get one block. It does not read the clock, because a
// repeated flush must plan the same blocks even if a month has ended meanwhile.
func (f *flusher) monthlyUntil(rows *head.RowSet) time.Time {
	switch {
	case f.files.kind != table.ScoreFile || isShortRetention(f.options.RetentionDays):
		return time.Time{}
	case isShortRetention(f.options.BodyRetentionDays):
		return rows.FirstRowAt.Time().AddDate(0, 0, -f.options.BodyRetentionDays)
	default:
		return rows.FirstRowAt.Time()
	}
}

// writePlans stores the blocks of a segment, and records the flush in the journal. It encodes maxEncodedBlocks blocks
// before it uploads them, so that a corrupt row is usually found before any block is stored.
func (f *flusher) writePlans(ctx context.Context, rows *head.RowSet, plans []block.Plan) error {
	record, err := encodeFlushRecord(rows, plans)
	if err != nil {
		return err
	}
	written, isRetry := f.attempts[rows.ID]
	if !isRetry {
		if err := f.receipts.begin(ctx, rows.ID, record); err != nil {
			return err
		}
		written = make(map[block.Name]bool)
		f.attempts[rows.ID] = written
	}
	plans = slices.DeleteFunc(slices.Clone(plans), func(plan block.Plan) bool { return written[plan.Name] })
	// Keep a team's months together, because a catalog takes a commit for each team in each group of blocks.
	slices.SortStableFunc(plans, func(a, b block.Plan) int {
		return cmp.Compare(path.Base(a.Name.Partition()), path.Base(b.Name.Partition()))
	})

	var errs []error
	for group := range slices.Chunk(plans, maxEncodedBlocks) {
		var uploads []objstore.Upload
		for _, plan := range group {
			var content bytes.Buffer
			if err := block.Write(ctx, &content, f.files.kind, rows, plan.Rows); err != nil {
				return fmt.Errorf("encode %s: %w", plan.Name, err)
			}
			// An existing block of this name holds the same rows, because the name includes their checksum.
			uploads = append(uploads, objstore.Upload{
				Name:     plan.Name.String(),
				Write:    objstore.WriteBytes(content.Bytes()),
				Content:  content.Bytes(),
				OnStored: func() { written[plan.Name] = true },
			})
		}
		err := f.files.add(ctx, uploads)
		if joined, isJoined := err.(interface{ Unwrap() []error }); isJoined {
			errs = append(errs, joined.Unwrap()...)
		} else {
			errs = append(errs, err)
		}
	}
	if err := summarize(errs); err != nil {
		return err
	}
	return f.receipts.commit(ctx, rows.ID, record)
}

// summarize joins the first few errors that are not nil. An outage causes one error for each file.
func summarize(errs []error) error {
	const maxErrors = 3

	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) > maxErrors {
		errs = append(errs[:maxErrors:maxErrors], fmt.Errorf("and %d more errors", len(errs)-maxErrors))
	}
	return errors.Join(errs...)
}
