/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// A failed flush is retried after a delay that doubles from the first of these to the second.
const (
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
)

// flusher moves rows from the head to the bucket. It is safe for concurrent use.
type flusher struct {
	options  *Options
	head     *head.Head
	lock     *bucketLock
	viewer   *viewer
	days     *uncompactedDays
	receipts *receiptLog

	// segmentClosed tells run that a segment is waiting for its flush.
	segmentClosed <-chan struct{}
	// hasResumedRows is true if the head had unflushed rows when it was opened.
	hasResumedRows bool

	// importErasures applies the erasures of other servers and volumes to the head. It may be nil.
	importErasures func(context.Context) error

	// attempts has an entry for each segment that this process may have written blocks of. It lists those that are known
	// to be durable, which a retry must skip: another engine may have compacted them since. The write lock guards it.
	attempts map[uuid.UUID]map[block.Name]bool
	// hasCaughtUp says that catchUp has succeeded once.
	hasCaughtUp atomic.Bool

	// flushes counts the flushed segments, and failures the calls that have failed.
	flushes, failures atomic.Uint64
}

// catchUp drops from the head what the bucket has already, and what has been erased elsewhere. The rows of an attempt
// that this process can resume stay. It needs the write lock.
func (f *flusher) catchUp(ctx context.Context) error {
	err := f.receipts.importRecent(ctx)
	if err == nil && f.importErasures != nil {
		err = f.importErasures(ctx)
	}
	if err != nil {
		return ignoreFullVolume(fmt.Errorf("read the journal: %w", err))
	}

	// A segment that has just lost a row has another ID, so its attempt cannot be resumed.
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

// refresh calls catchUp between flushes.
func (f *flusher) refresh(ctx context.Context) error {
	return f.lock.betweenFlushes(ctx, func() error { return f.catchUp(ctx) })
}

// ensureCaughtUp calls refresh unless that has succeeded before. It must precede each query, and each change to
// existing blocks, because an interrupted flush is settled by their names.
func (f *flusher) ensureCaughtUp(ctx context.Context) error {
	if f.hasCaughtUp.Load() {
		return nil
	}
	return f.refresh(ctx)
}

// catchUpAndRewrite calls change with the rewrite lock, once the interrupted flushes of earlier processes are settled.
// Settling looks for their blocks by name, so it must precede any change that deletes or merges a block.
func (f *flusher) catchUpAndRewrite(ctx context.Context, change func() error) error {
	if err := f.ensureCaughtUp(ctx); err != nil {
		return err
	}
	return f.lock.rewrite(ctx, change)
}

// ignoreFullVolume lets flushes and retention go on, which make room. An interrupted flush is then repeated under the
// same names.
func ignoreFullVolume(err error) error {
	if isVolumeFull(err) {
		return nil
	}
	return err
}

// flush writes all rows of the head to blocks.
func (f *flusher) flush(ctx context.Context) error {
	// If a full disk prevents the cut, flushing the closed segments is what makes room.
	return f.countFailure(errors.Join(f.head.CutSegment(), f.flushClosed(ctx)))
}

// run flushes a segment as soon as it is full, and all rows within the flush interval. It begins with the rows that a
// crash has left, so that repeated restarts cannot postpone them.
func (f *flusher) run(ctx context.Context) {
	// The margin is for writing the blocks.
	margin := min(f.options.FlushInterval/10, time.Minute)
	ticker := time.NewTicker(f.options.FlushInterval - margin)
	defer ticker.Stop()

	// Without such rows, a cut would only make a tiny block of those that have arrived since Open.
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

		// After a failure, a full segment does not shorten the delay.
		var retry <-chan time.Time
		var segmentClosed <-chan struct{}
		if err == nil {
			segmentClosed = f.segmentClosed
			retryDelay = minRetryDelay
		} else {
			f.options.Logger.Error("failed to flush; the rows stay in the head",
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
	if flushErr != nil && !errors.Is(flushErr, context.Canceled) {
		f.failures.Add(1)
	}
	return flushErr
}

// eraseFromHead deletes and counts the matching pending events, and flushes all rows, so that what else matches is in
// blocks. Both steps share the write lock, or another flush could take the segments and keep its error to itself.
func (f *flusher) eraseFromHead(ctx context.Context, matches func(*table.Exchange) bool) (erased int, err error) {
	err = f.lock.write(ctx, func() error {
		if err := f.catchUp(ctx); err != nil {
			return err
		}
		// Pending events go first. One that is joined meanwhile is then a row in a closed segment.
		erased, err = f.head.ErasePending(matches)
		// If a full disk has made that fail, the flush makes room.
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
	// The head has quarantined the corrupt row when it reports one, so each attempt gets further.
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

	plans, err := block.PlanFlush(ctx, rows, f.options.TeamBy, rows.ID)
	if err == nil {
		f.days.add(plans)
		err = f.writePlans(ctx, rows, plans)
	}
	// Quarantining a row changes the segment's ID.
	if _, isUnreadable := table.AsUnreadable(err); isUnreadable && !slices.Contains(f.head.ClosedSegments(), rows.ID) {
		return errCorruptRow
	}
	if err == nil && rows.NumRows() > 0 {
		f.flushes.Add(1)
	}
	return err
}

// writePlans encodes all files before it stores any, so that a corrupt row is found first. Together they are smaller
// than the segment.
func (f *flusher) writePlans(ctx context.Context, rows *head.RowSet, plans []block.Plan) error {
	record, err := encodeFlushRecord(rows, plans)
	if err != nil {
		return err
	}
	written, isRetry := f.attempts[rows.ID]
	var uploads []objstore.Upload
	for _, plan := range plans {
		if written[plan.Name] {
			continue
		}
		var content bytes.Buffer
		if err := block.Write(ctx, &content, rows, plan.Rows); err != nil {
			return fmt.Errorf("encode %s: %w", plan.Name, err)
		}
		// An existing block of this name holds the same rows, because the name includes their checksum.
		uploads = append(uploads, objstore.Upload{
			Name: plan.Name.String(),
			Write: func(w io.Writer) error {
				_, err := w.Write(content.Bytes())
				return err
			},
			OnStored: func() { written[plan.Name] = true },
		})
	}

	if !isRetry {
		if err := f.receipts.begin(ctx, rows.ID, record); err != nil {
			return err
		}
		written = make(map[block.Name]bool)
		f.attempts[rows.ID] = written
	}
	err = objstore.Add(ctx, f.options.Bucket, uploads)
	if joined, isJoined := err.(interface{ Unwrap() []error }); isJoined {
		return summarize(joined.Unwrap())
	}
	if err != nil {
		return err
	}
	return f.receipts.commit(ctx, rows.ID, record)
}

// summarize joins errors. An outage causes one for each file, so it keeps only the first few.
func summarize(errs []error) error {
	const maxErrors = 3

	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) > maxErrors {
		errs = append(errs[:maxErrors:maxErrors], fmt.Errorf("and %d more errors", len(errs)-maxErrors))
	}
	return errors.Join(errs...)
}
