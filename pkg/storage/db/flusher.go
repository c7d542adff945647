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
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
)

// A failed flush is retried after a delay that doubles from the first of these to the second.
const (
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
)

// flusher moves rows from the head to the bucket. It is safe for concurrent use.
type flusher struct {
	tableParts

	// segmentClosed tells run that a segment is waiting for its flush.
	segmentClosed <-chan struct{}
	// hasResumedRows is true if the head had unflushed rows when it was opened.
	hasResumedRows bool

	// attempts has an entry for each segment that may have blocks already. It lists those that are known to be durable,
	// which a retry must skip: another engine may have compacted them since. The write lock guards it.
	attempts map[uuid.UUID]map[block.Name]bool
	// recovered has the segments whose blocks, if there are any, come from after a backup. The write lock guards it.
	recovered map[uuid.UUID]bool
	// resumed has the segments that are from before the start, until wasFlushed has cleared them. It needs the write lock.
	resumed map[uuid.UUID]bool

	// flushes counts the flushed segments, and failures the calls that have failed.
	flushes, failures atomic.Uint64
}

func newFlusher(parts tableParts, segmentClosed <-chan struct{}) *flusher {
	f := &flusher{
		tableParts:     parts,
		segmentClosed:  segmentClosed,
		hasResumedRows: parts.head.Stats().UnflushedRows > 0,
		attempts:       make(map[uuid.UUID]map[block.Name]bool),
		recovered:      make(map[uuid.UUID]bool),
		resumed:        make(map[uuid.UUID]bool),
	}
	// The previous process may have been flushing these.
	for _, id := range f.head.ClosedSegments() {
		f.attempts[id] = make(map[block.Name]bool)
		f.resumed[id] = true
	}
	for _, id := range f.head.RecoveredSegments() {
		f.recovered[id] = true
		f.resumed[id] = true
	}
	return f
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
	return f.lock.write(ctx, func() error { return f.flushSegments(ctx) })
}

func (f *flusher) countFailure(flushErr error) error {
	if flushErr != nil && !errors.Is(flushErr, context.Canceled) {
		f.failures.Add(1)
	}
	return flushErr
}

// eraseFromHead deletes and counts the matching pending events, and flushes all rows, so that what else matches is in
// blocks. Both steps share the write lock, or another flush could take the segments and keep its error to itself.
func (f *flusher) eraseFromHead(ctx context.Context, matcher *rowfilter.Matcher) (erased int, err error) {
	err = f.lock.write(ctx, func() error {
		// Pending events go first. One that is joined meanwhile is then a row in a closed segment.
		erased, err = f.head.ErasePending(matcher)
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
	if f.resumed[id] {
		if isFlushed, err := f.wasFlushed(ctx, id); err != nil {
			return err
		} else if isFlushed {
			return f.dropRestored(id)
		}
	}
	if f.recovered[id] {
		if err := f.head.AdoptSegment(id); err != nil {
			return err
		}
		delete(f.recovered, id)
	}
	delete(f.resumed, id)
	// This follows the adoption, so that no view takes the new blocks as a sign of a restore.
	f.viewer.hideFromOpenViews(id)

	// The head has quarantined the corrupt row when it reports one, so each attempt gets further.
	err := f.writeBlocks(ctx, id)
	for errors.Is(err, errCorruptRow) {
		err = f.writeBlocks(ctx, id)
	}
	if err != nil {
		return err
	}

	if err := f.head.RemoveSegment(id); err != nil {
		return err
	}
	delete(f.attempts, id)
	f.flushes.Add(1)
	return nil
}

// wasFlushed reports whether the bucket proves that a segment from before the start has left the head once, which
// means that the head is from a backup.
func (f *flusher) wasFlushed(ctx context.Context, id uuid.UUID) (bool, error) {
	blocks, err := f.listSince(ctx, id)
	if err != nil {
		return false, err
	}
	if f.recovered[id] && blocks.hasSegment(id) {
		return true, nil
	}
	merged, err := f.files.findMerged(ctx, blocks, []uuid.UUID{id})
	return len(merged) > 0, err
}

// listSince lists the days on which a segment can have blocks. That includes the days of rows that have become corrupt
// since an earlier attempt, which are still uncompacted, and of rows that arrived after a backup.
func (f *flusher) listSince(ctx context.Context, id uuid.UUID) (fileList, error) {
	snapshot, err := f.head.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snapshot.Release()
	period := table.TimeRange{Min: allTimes.Max, Max: allTimes.Max}
	if rows := snapshot.Segment(id); rows != nil && rows.NumRows() > 0 {
		period.Min = rows.TimeRange.Min
	}
	if days := f.days.list(); len(days) > 0 {
		period.Min = min(period.Min, block.DirectoryTimes(days[0]).Min)
	}
	return f.files.listBlocks(ctx, period)
}

// dropRestored removes a segment that was flushed after the head's backup. Its blocks have the rows that were added
// since, and lack those that were erased.
func (f *flusher) dropRestored(id uuid.UUID) error {
	if err := f.head.RemoveSegment(id); err != nil {
		return err
	}
	delete(f.recovered, id)
	delete(f.resumed, id)
	delete(f.attempts, id)
	f.options.Logger.Warn("the head was restored from a backup: keeping the newer blocks of a segment instead of its rows",
		zap.Stringer("segment", id))
	return nil
}

var errCorruptRow = errors.New("the segment has a corrupt row")

// writeBlocks makes the bucket hold exactly the blocks of a segment's current rows.
func (f *flusher) writeBlocks(ctx context.Context, id uuid.UUID) error {
	snapshot, err := f.head.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()
	rows := snapshot.Segment(id)
	if rows == nil {
		return nil // All its rows were corrupt.
	}

	plans, err := block.PlanFlush(ctx, rows, f.options.TeamBy, id)
	if err == nil {
		f.days.add(plans)
		err = f.writePlans(ctx, rows, plans)
	}
	if _, isUnreadable := table.AsUnreadable(err); isUnreadable && f.hasLostRows(rows) {
		return errCorruptRow
	}
	return err
}

// hasLostRows reports whether the head has quarantined a row of a segment since its snapshot.
func (f *flusher) hasLostRows(before *head.RowSet) bool {
	snapshot, err := f.head.Snapshot()
	if err != nil {
		return false
	}
	defer snapshot.Release()
	after := snapshot.Segment(before.ID)
	return after == nil || after.NumRows() < before.NumRows()
}

// encodedBlock is a file that is not in the bucket yet.
type encodedBlock struct {
	name    block.Name
	content []byte
}

func (b encodedBlock) write(w io.Writer) error {
	_, err := w.Write(b.content)
	return err
}

// writePlans encodes all files before it stores any, so that a corrupt row is found first. Together they are smaller
// than the segment.
func (f *flusher) writePlans(ctx context.Context, rows *head.RowSet, plans []block.Plan) error {
	written, isRetry := f.attempts[rows.ID]
	var blocks []encodedBlock
	for _, plan := range plans {
		if written[plan.Name] {
			continue
		}
		var content bytes.Buffer
		if err := block.Write(ctx, &content, rows, plan.Rows); err != nil {
			return fmt.Errorf("encode %s: %w", plan.Name, err)
		}
		blocks = append(blocks, encodedBlock{name: plan.Name, content: content.Bytes()})
	}

	var deleteErr error
	if !isRetry {
		written = make(map[block.Name]bool)
		f.attempts[rows.ID] = written
	} else if err := f.deleteUnplanned(ctx, rows.ID, plans); err != nil {
		deleteErr = fmt.Errorf("delete the blocks of an earlier attempt: %w", err)
	}
	return errors.Join(deleteErr, f.upload(ctx, blocks, written))
}

// upload stores as many blocks as it can, and adds their names to written.
func (f *flusher) upload(ctx context.Context, blocks []encodedBlock, written map[block.Name]bool) error {
	var uploads []objstore.Upload
	for _, encoded := range blocks {
		// Only an earlier attempt can have taken the name, because it contains the segment's ID.
		uploads = append(uploads, objstore.Upload{
			Name:     encoded.name.String(),
			Write:    encoded.write,
			OnStored: func() { written[encoded.name] = true },
		})
	}
	err := objstore.Add(ctx, f.files.bucket, uploads)
	if joined, isJoined := err.(interface{ Unwrap() []error }); isJoined {
		return summarize(joined.Unwrap())
	}
	return err
}

// deleteUnplanned deletes the blocks that an earlier attempt has written under other names, which would duplicate rows.
// Names change with the team attribute, and if a row has become corrupt.
func (f *flusher) deleteUnplanned(ctx context.Context, id uuid.UUID, plans []block.Plan) error {
	blocks, err := f.listSince(ctx, id)
	if err != nil {
		return err
	}
	var unplanned []file
	for _, existing := range blocks {
		hasName := func(plan block.Plan) bool { return plan.Name == existing.name }
		if existing.name.Segment() == id && !slices.ContainsFunc(plans, hasName) {
			unplanned = append(unplanned, existing)
		}
	}

	if err := f.purger.schedule(unplanned); err != nil {
		return err
	}
	for _, existing := range unplanned {
		if err := f.files.delete(ctx, existing); err != nil {
			return err
		}
	}
	return nil
}

// listSettled returns the blocks of a period that erasures and retention may change. Their segments have left the head,
// so no flush will write them again. It needs the rewrite lock.
func (f *flusher) listSettled(ctx context.Context, period table.TimeRange) (fileList, error) {
	listed, err := f.purger.completeMerges(ctx, f.files, period)
	unflushed := f.head.ClosedSegments()
	isUnflushed := func(b file) bool { return slices.Contains(unflushed, b.name.Segment()) }
	return slices.DeleteFunc(listed.blocks, isUnflushed), err
}

// summarize joins errors. An outage causes one for each file, so it keeps only the first few.
func summarize(errs []error) error {
	const maxErrors = 3

	if len(errs) > maxErrors {
		errs = append(errs[:maxErrors:maxErrors], fmt.Errorf("and %d more errors", len(errs)-maxErrors))
	}
	return errors.Join(errs...)
}
