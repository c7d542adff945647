/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
)

const (
	// maxEraseAttempts bounds how often an erasure lists the bucket again because someone else has changed a file.
	maxEraseAttempts = 5
	// maxParallelFiles hides the latency of a bucket.
	maxParallelFiles = 32

	// The searches that run at a time share maxSearchBytes. Each needs memory for the numbers of its rows. One for a text
	// also needs it for a page of bodies, before and after decompression.
	maxSearchBytes    = 128 << 20
	searchBytesPerRow = 32
	textSearchBytes   = 2 * 16 << 20
)

var errFilesChanging = fmt.Errorf("files keep changing during the erasure: %w", table.ErrConflict)

// eraser removes rows from a table, and purges their old copies.
type eraser struct {
	head    *head.Head
	files   *fileStore
	viewer  *viewer
	flusher *flusher
	purger  *versionPurger
}

// eraseTarget describes the rows that have to go.
type eraseTarget struct {
	// matcher selects pending events and rules out files. selectRows picks the rows in the other files.
	matcher    *rowfilter.Matcher
	selectRows func(context.Context, table.RowSet, table.Selection) (table.Selection, error)
	// directory, unless it is empty, has the only files to search.
	directory string
	// onlyBodies keeps the rows, and removes their bodies.
	onlyBodies bool
	// progress may be nil.
	progress func(table.EraseProgress)
	// recordDays is called with days whose rows are removed. For blocks, that is before they change. It may be nil.
	recordDays dayRecorder
}

// erase needs the rewrite lock. It removes all that was acknowledged before it began. Rows that arrive meanwhile stay,
// unless their flush has ended when it lists the bucket. The result counts what is done, also after an error.
func (e *eraser) erase(ctx context.Context, target eraseTarget) (table.Erasure, error) {
	job := e.newJob(target)
	err := job.run(ctx)
	return job.result, err
}

func (e *eraser) newJob(target eraseTarget) *eraseJob {
	if target.selectRows == nil {
		target.selectRows = target.matcher.Select
	}
	if target.progress == nil {
		target.progress = func(table.EraseProgress) {}
	}
	return &eraseJob{eraser: e, eraseTarget: target}
}

// eraseJob is the state of one erasure.
type eraseJob struct {
	*eraser
	eraseTarget

	// unmatched has the files in which an earlier attempt has found no match, with their numbers of opaque bodies.
	unmatched map[objstore.Object]int
	// isStale is set if someone else has changed a file since it was listed. Its rows may now be in another.
	isStale bool
	result  table.Erasure
}

// removal is a file together with the rows that have to go.
type removal struct {
	file file
	rows table.Selection
	// onlyBodies keeps the rows, and removes their bodies.
	onlyBodies bool
}

// finding is the result of the search of one file.
type finding struct {
	rows table.Selection
	// opaqueBodies counts those of the other rows.
	opaqueBodies int
	err          error
}

// run takes the steps in an order in which a second run finds all that the first has left.
func (e *eraseJob) run(ctx context.Context) error {
	days := make(map[string]bool)
	var err error
	e.result.Exchanges, err = e.flusher.eraseFromHead(ctx, func(x *table.Exchange) bool {
		isMatch := e.matcher.Matches(x)
		if isMatch {
			days[formatDay(x.Time.Time())] = true
		}
		return isMatch
	})
	if e.recordDays != nil {
		err = errors.Join(err, e.recordDays(ctx, slices.Collect(maps.Keys(days))))
	}
	if err != nil {
		return err
	}
	if err := e.eraseFiles(ctx); err != nil {
		return err
	}
	e.progress(table.EraseProgress{Stage: table.StagePurging})
	if e.result.Remains, err = e.purger.purge(ctx, e.matcher); err != nil {
		return err
	}
	if err := e.finishPurge(ctx); err != nil {
		return err
	}
	return e.reportQuarantine()
}

// finishPurge reports the old data that the bucket still lists, because it may have matching rows. It follows the
// purge, which has described the files that are still scheduled.
func (e *eraseJob) finishPurge(ctx context.Context) error {
	bucket, isVersioned := e.files.bucket.(objstore.Versioned)
	if !isVersioned {
		return nil
	}
	// An open view hides each file that a flush is uploading meanwhile.
	v, err := e.viewer.openView()
	if err != nil {
		return err
	}
	defer e.viewer.closeView(v)

	scheduled := e.purger.scheduled()
	mayMatch := func(text string) bool {
		_, isScheduled := slices.BinarySearch(scheduled, text)
		name, err := block.ParseName(text)
		return !isScheduled && err == nil && name.MayMatch(e.matcher) && !e.viewer.isHidden(v, name)
	}
	for _, err := range bucket.FinishPurge(ctx, mayMatch) {
		if !slices.Contains(e.result.Remains, err.Error()) {
			e.result.Remains = append(e.result.Remains, err.Error())
		}
	}
	return ctx.Err()
}

// eraseFiles removes the matching rows from all blocks.
func (e *eraseJob) eraseFiles(ctx context.Context) error {
	e.unmatched = make(map[objstore.Object]int)
	for range maxEraseAttempts {
		e.isStale = false
		removals, err := e.findRemovals(ctx)
		if err == nil {
			err = e.applyRemovals(ctx, removals)
		}
		if err != nil || !e.isStale {
			return err
		}
	}
	return errFilesChanging
}

// findRemovals also counts the opaque bodies. The head comes first, so that no flush hides one from both counts.
func (e *eraseJob) findRemovals(ctx context.Context) ([]removal, error) {
	var err error
	if e.result.OpaqueBodies, err = e.countOpaqueInHead(ctx); err != nil {
		return nil, err
	}
	files, err := e.purger.listSettled(ctx, e.matcher.TimeRange())
	if err != nil {
		return nil, err
	}

	var unknown []file
	for _, f := range files {
		if opaqueBodies, isKnown := e.unmatched[f.object]; isKnown {
			e.result.OpaqueBodies += opaqueBodies
		} else if f.name.MayMatch(e.matcher) && strings.HasPrefix(f.object.Name, e.directory) {
			unknown = append(unknown, f)
		}
	}
	findings, err := e.searchFiles(ctx, unknown)
	if err != nil {
		return nil, err
	}

	var removals []removal
	for i, found := range findings {
		e.result.OpaqueBodies += found.opaqueBodies
		switch {
		case found.err != nil:
			e.skipFile(found.err)
		case len(found.rows) > 0:
			removals = append(removals, removal{file: unknown[i], rows: found.rows, onlyBodies: e.onlyBodies})
		default:
			e.unmatched[unknown[i].object] = found.opaqueBodies
		}
	}
	return removals, nil
}

// searchFiles searches several files at a time. The error of a finding concerns only its file.
func (e *eraseJob) searchFiles(ctx context.Context, files []file) ([]finding, error) {
	progress := table.EraseProgress{Stage: table.StageSearching, Total: len(files)}
	e.progress(progress)
	var progressMu sync.Mutex

	findings := make([]finding, len(files))
	memory := semaphore.NewWeighted(maxSearchBytes)
	group, searchCtx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelFiles)
	for i := 0; i < len(files) && searchCtx.Err() == nil; i++ {
		group.Go(func() error {
			findings[i] = e.searchFile(searchCtx, files[i], memory)
			if err := findings[i].err; err != nil && !concernsOneFile(err) {
				return err
			}
			progressMu.Lock()
			defer progressMu.Unlock()
			progress.Done++
			e.progress(progress)
			return nil
		})
	}
	return findings, cmp.Or(group.Wait(), ctx.Err())
}

// searchFile bypasses the cache and the index, so that it reads what is in the bucket now.
func (e *eraseJob) searchFile(ctx context.Context, f file, memory *semaphore.Weighted) finding {
	opened, err := block.Open(ctx, e.files.bucket, f.object)
	if err != nil {
		return finding{err: err}
	}
	defer opened.Close()

	bytes := int64(opened.NumRows()) * searchBytesPerRow
	if e.matcher.Filter().HasWords() || e.onlyBodies {
		bytes += textSearchBytes
	}
	bytes = min(bytes, maxSearchBytes)
	if err := memory.Acquire(ctx, bytes); err != nil {
		return finding{err: err}
	}
	defer memory.Release(bytes)

	all := table.AllRows(opened)
	rows, err := e.selectRows(ctx, opened, all)
	if err != nil {
		return finding{err: err}
	}
	opaqueBodies, err := e.matcher.CountOpaqueBodies(ctx, opened, all.Without(rows))
	return finding{rows: rows, opaqueBodies: opaqueBodies, err: err}
}

func (e *eraseJob) applyRemovals(ctx context.Context, removals []removal) error {
	e.progress(table.EraseProgress{Stage: table.StageRewriting, Total: len(removals)})
	if err := e.purger.schedule(affectedFiles(removals)); err != nil {
		return err
	}
	if err := e.recordDays.recordRemovals(ctx, e.files, removals); err != nil {
		return err
	}
	for i, r := range removals {
		switch err := r.apply(ctx, e.files); {
		case err == nil:
			e.result.Exchanges += len(r.rows)
			e.result.Files++
		case concernsOneFile(err):
			e.skipFile(err)
		default:
			return err
		}
		e.progress(table.EraseProgress{Stage: table.StageRewriting, Done: i + 1, Total: len(removals)})
	}
	return nil
}

// concernsOneFile reports whether err says that a listed file is corrupt, or that another process has changed it.
func concernsOneFile(err error) bool {
	_, isUnreadable := table.AsUnreadable(err)
	return isUnreadable || errors.Is(err, table.ErrConflict) || errors.Is(err, table.ErrNotFound)
}

// skipFile notes an error that concerns one file.
func (e *eraseJob) skipFile(err error) {
	if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
		e.result.AddUnreadable(unreadable)
	} else {
		e.isStale = true
	}
}

// countOpaqueInHead counts in the pending events, and in the rows that they may have become since the erasure's flush.
func (e *eraseJob) countOpaqueInHead(ctx context.Context) (total int, err error) {
	snapshot, err := e.head.Snapshot()
	if err != nil {
		return 0, err
	}
	defer snapshot.Release()

	for _, set := range append([]*head.RowSet{snapshot.Pending}, snapshot.Segments...) {
		bodies, err := e.matcher.CountOpaqueBodies(ctx, set, table.AllRows(set))
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			e.result.AddUnreadable(unreadable)
		} else if err != nil {
			return 0, err
		}
		total += bodies
	}
	return total, nil
}

// reportQuarantine names the corrupt data of the head, which may hold matching exchanges.
func (e *eraseJob) reportQuarantine() error {
	snapshot, err := e.head.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()
	e.result.AddUnreadable(snapshot.Unreadable...)
	return nil
}

// apply replaces the file with one that has its other rows, or deletes it if there are none. The purge of its old
// version must have been scheduled.
func (r removal) apply(ctx context.Context, files *fileStore) error {
	opened, err := block.Open(ctx, files.bucket, r.file.object)
	if err != nil {
		return err
	}
	defer opened.Close()

	if r.onlyBodies {
		err = files.replace(ctx, r.file, func(w io.Writer) error { return block.WriteExpired(ctx, w, opened, r.rows) })
	} else if kept := table.AllRows(opened).Without(r.rows); len(kept) > 0 {
		err = files.replace(ctx, r.file, func(w io.Writer) error { return block.Write(ctx, w, opened, kept) })
	} else {
		err = files.delete(ctx, r.file)
	}
	if err != nil {
		return fmt.Errorf("remove rows from %s: %w", r.file.name, err)
	}
	return nil
}

func affectedFiles(removals []removal) []file {
	files := make([]file, len(removals))
	for i, r := range removals {
		files[i] = r.file
	}
	return files
}
