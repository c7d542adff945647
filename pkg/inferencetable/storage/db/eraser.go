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
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const (
	// maxEraseAttempts bounds how often an erasure lists the bucket again because another process has changed a file.
	maxEraseAttempts = 5
	// maxParallelFiles is how many files an erasure searches at once, to hide the latency of a bucket.
	maxParallelFiles = 96
	// maxOpenChunkBytes bounds the downloaded chunks that an erasure reads at once, so that they fit into the cache.
	maxOpenChunkBytes = 32 << 20

	// Concurrent searches of files share maxSearchBytes of memory. Each reserves searchBytesPerRow for its row numbers. A
	// text search adds textSearchBytes for one page of bodies, compressed and decompressed.
	maxSearchBytes    = 128 << 20
	searchBytesPerRow = 32
	textSearchBytes   = 2 * 16 << 20
)

var errFilesChanging = fmt.Errorf("files keep changing during the erasure: %w", table.ErrConflict)

// eraser removes the matching rows from the head and the blocks, and purges the old versions of those blocks.
type eraser struct {
	head    *head.Head
	files   *fileStore
	viewer  *viewer
	flusher *flusher
	purger  *versionPurger
	teamBy  string
}

// eraseTarget describes the rows to erase. Only matcher is required.
type eraseTarget struct {
	// matcher selects pending events, and rules out files by their names. selectRows picks the rows within a file, and
	// defaults to matcher.Select.
	matcher    *rowfilter.Matcher
	selectRows func(context.Context, rowset.RowSet, rowset.Selection) (rowset.Selection, error)
	// includes restricts the search to some files. It defaults to all.
	includes func(block.Name) bool
	// onlyBodies keeps the matching rows, and removes only their bodies.
	onlyBodies bool
	// triesAllFiles goes on after a rewrite has failed, so that one team's broken table does not hold up the others.
	triesAllFiles bool
	progress      func(erasure.Progress)
	// recordDays records in the journal which days will lose rows. It is called before any block changes.
	recordDays dayRecorder
}

// erase removes every matching event that was acknowledged before the call: from the head, then from the blocks, then
// from old versions. Rows that arrive meanwhile may stay. The result counts what was removed, also after an error, and
// a repetition finds all that is left. It needs the rewrite lock.
func (e *eraser) erase(ctx context.Context, target eraseTarget) (erasure.Result, error) {
	ctx = objstore.NewRequestLimit(maxParallelFiles).Attach(ctx) // A bucket that throttles must only slow the search down.
	job := e.newJob(target)
	for _, step := range []func(context.Context) error{job.erasePending, job.eraseFiles, job.purge} {
		if err := step(ctx); err != nil {
			return job.result, err
		}
	}
	return job.result, nil
}

func (e *eraser) newJob(target eraseTarget) *eraseJob {
	if target.selectRows == nil {
		target.selectRows = target.matcher.Select
	}
	if target.includes == nil {
		target.includes = func(block.Name) bool { return true }
	}
	if target.progress == nil {
		target.progress = func(erasure.Progress) {}
	}
	return &eraseJob{eraser: e, eraseTarget: target, teams: newTeamScope(target.matcher.Filter(), e.teamBy)}
}

type eraseJob struct {
	*eraser
	eraseTarget
	teams teamScope

	// unmatched maps each searched file without a match to what it may hold all the same.
	unmatched map[objstore.Object]doubts
	// isStale is set if another process has changed a listed file. Its rows may have moved, so the search repeats.
	isStale bool
	// skipped lists the unreadable blocks. The result also lists the unreadable files of the head.
	skipped table.UnreadableFiles
	// failures holds the errors of the rewrites that triesAllFiles has passed over.
	failures []error
	result   erasure.Result
}

// removal names a file, and the rows to remove from that file.
type removal struct {
	file file
	rows rowset.Selection
	// onlyBodies keeps the selected rows, and removes only their bodies.
	onlyBodies bool
}

type finding struct {
	rows   rowset.Selection
	doubts doubts
	err    error
}

// doubts describes the rows that do not match a text, but may contain it.
type doubts struct {
	opaqueBodies            int
	undecoded, acrossDigits []*table.Exchange
}

func (e *eraseJob) findDoubts(ctx context.Context, set rowset.RowSet, unmatched rowset.Selection) (d doubts, err error) {
	if d.opaqueBodies, err = e.matcher.CountOpaqueBodies(ctx, set, unmatched); err != nil {
		return doubts{}, err
	}
	if d.acrossDigits, err = e.matcher.FindAcrossDigits(ctx, set, unmatched); err != nil {
		return doubts{}, err
	}
	d.undecoded, err = e.matcher.FindUndecoded(ctx, set, unmatched)
	return d, err
}

func (e *eraseJob) report(d doubts) {
	e.result.OpaqueBodies += d.opaqueBodies
	for _, x := range d.undecoded {
		e.result.Kept = append(e.result.Kept, erasure.NewKeptExchange(x, erasure.KeptUndecodedText))
	}
	for _, x := range d.acrossDigits {
		e.result.Kept = append(e.result.Kept, erasure.NewKeptExchange(x, erasure.KeptAcrossDigits))
	}
}

// erasePending deletes the matching pending events, and flushes the rows of all teams.
func (e *eraseJob) erasePending(ctx context.Context) (err error) {
	var times []table.Timestamp
	e.result.Exchanges, err = e.flusher.eraseFromHead(ctx, func(x *table.Exchange) bool {
		isMatch := e.matcher.Matches(x)
		if isMatch {
			times = append(times, x.Time)
		}
		return isMatch
	})
	return errors.Join(err, e.recordDays.recordTimes(ctx, times))
}

// purge deletes the old versions of the changed files. It adds the versions and snapshots that may still hold matching
// rows to result.Remains.
func (e *eraseJob) purge(ctx context.Context) (err error) {
	e.progress(erasure.Progress{Stage: erasure.StagePurging})
	due := e.purger.scheduledFor(e.matcher)
	if e.result.Remains, err = e.purger.purgeNames(ctx, due, e.teams, 0); err != nil {
		return err
	}
	bucket, isVersioned := e.files.bucket.(objstore.Versioned)
	if !isVersioned {
		return nil
	}
	// Take a view of the head to recognize the uploads of a concurrent flush, which must not be reported as leftovers.
	v, err := e.viewer.openView()
	if err != nil {
		return err
	}
	defer e.viewer.closeView(v)

	// Skip the files that still await a purge, because purgeNames above has already reported its failures.
	scheduled := e.purger.scheduled()
	mayMatch := func(text string) bool {
		_, isScheduled := slices.BinarySearch(scheduled, text)
		name, err := block.ParseName(text)
		isInScope := err == nil && name.MayMatch(e.matcher) && e.teams.contains(name)
		return isInScope && !isScheduled && !e.viewer.isHidden(v, name)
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
	e.unmatched = make(map[objstore.Object]doubts)
	for range maxEraseAttempts {
		e.isStale, e.failures = false, nil
		removals, err := e.findRemovals(ctx)
		if err == nil {
			err = e.applyRemovals(ctx, removals)
		}
		if err != nil || !e.isStale {
			return errors.Join(err, summarize(e.failures))
		}
	}
	return errFilesChanging
}

// findRemovals searches the blocks for matching rows, and reports the bodies that a text search cannot read. It looks
// in the head first, so that a concurrent flush cannot make it miss a body.
func (e *eraseJob) findRemovals(ctx context.Context) ([]removal, error) {
	e.result.OpaqueBodies, e.result.Kept = 0, nil
	if err := e.inspectHead(ctx); err != nil {
		return nil, err
	}
	files, err := e.purger.listSettled(ctx, e.matcher.TimeRange(), e.teams)
	if err != nil {
		return nil, err
	}

	var unknown []file
	for _, f := range files {
		if known, isKnown := e.unmatched[f.object]; isKnown {
			e.report(known)
		} else if f.name.MayMatch(e.matcher) && e.includes(f.name) {
			unknown = append(unknown, f)
		}
	}
	findings, err := e.searchFiles(ctx, unknown)
	if err != nil {
		return nil, err
	}

	var removals []removal
	for i, found := range findings {
		e.report(found.doubts)
		// Track the Iceberg tables to purge. Another team's table can hold matching rows if --team-by has changed.
		name := unknown[i].name
		if len(found.rows) > 0 || e.teams.contains(name) {
			e.teams.tables[name.CatalogTable()] = true
		}
		switch {
		case found.err != nil:
			e.skipFile(name, found.err)
		case len(found.rows) > 0:
			removals = append(removals, removal{file: unknown[i], rows: found.rows, onlyBodies: e.onlyBodies})
		default:
			e.unmatched[unknown[i].object] = found.doubts
		}
	}
	return removals, nil
}

// searchFiles searches several files at a time. An error that concerns only one file is returned in that file's result.
func (e *eraseJob) searchFiles(ctx context.Context, files []file) ([]finding, error) {
	progress := erasure.Progress{Stage: erasure.StageSearching, Total: len(files)}
	e.progress(progress)
	var progressMu sync.Mutex

	findings := make([]finding, len(files))
	memory := semaphore.NewWeighted(maxSearchBytes)
	chunks := semaphore.NewWeighted(maxOpenChunkBytes)
	group, searchCtx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelFiles)
	for i := 0; i < len(files) && searchCtx.Err() == nil; i++ {
		group.Go(func() error {
			chunkBytes := min(files[i].object.Size, objstore.ChunkBytes)
			if err := chunks.Acquire(searchCtx, chunkBytes); err != nil {
				return err
			}
			defer chunks.Release(chunkBytes)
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

// searchFile finds a file's rows to erase. It bypasses the caches and the search index, which may be stale or forged.
func (e *eraseJob) searchFile(ctx context.Context, f file, memory *semaphore.Weighted) finding {
	needed := someColumns
	if e.matcher.Filter().HasWords() {
		needed = mostColumns
	}
	opened, err := e.files.openFresh(ctx, f, needed)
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

	all := rowset.AllRows(opened)
	rows, err := e.selectRows(ctx, opened, all)
	if err != nil {
		return finding{err: err}
	}
	found, err := e.findDoubts(ctx, opened, all.Without(rows))
	return finding{rows: rows, doubts: found, err: err}
}

func (e *eraseJob) applyRemovals(ctx context.Context, removals []removal) error {
	e.progress(erasure.Progress{Stage: erasure.StageRewriting, Total: len(removals)})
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
			e.skipFile(r.file.name, err)
		case e.triesAllFiles && ctx.Err() == nil:
			e.failures = append(e.failures, err)
		default:
			return err
		}
		e.progress(erasure.Progress{Stage: erasure.StageRewriting, Done: i + 1, Total: len(removals)})
	}
	return nil
}

// concernsOneFile reports whether err says that a listed file is corrupt, or that another process has changed it.
func concernsOneFile(err error) bool {
	_, isUnreadable := table.AsUnreadable(err)
	return isUnreadable || errors.Is(err, table.ErrConflict) || errors.Is(err, table.ErrNotFound)
}

// skipFile reports a corrupt file in the result, or marks the listing as stale if the file has changed.
func (e *eraseJob) skipFile(name block.Name, err error) {
	if unreadable, isUnreadable := table.AsUnreadable(err); !isUnreadable {
		e.isStale = true
	} else if e.teams.contains(name) {
		e.skipped.Add(unreadable)
		e.result.AddUnreadable(unreadable)
	}
}

// inspectHead reports the bodies of pending events and unflushed rows that a text search cannot read. It also reports
// the head's corrupt files, because they may hold matching rows.
func (e *eraseJob) inspectHead(ctx context.Context) error {
	snapshot, err := e.head.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()

	for _, set := range append([]*head.RowSet{snapshot.Pending}, snapshot.Segments...) {
		found, err := e.findDoubts(ctx, set, rowset.AllRows(set))
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			e.result.AddUnreadable(unreadable)
		} else if err != nil {
			return err
		}
		e.report(found)
	}
	e.result.AddUnreadable(snapshot.Unreadable...)
	return nil
}

// apply rewrites the file without the rows, or deletes it if none is left. Call versionPurger.schedule for it first.
func (r removal) apply(ctx context.Context, files *fileStore) error {
	opened, err := files.openFresh(ctx, r.file, mostColumns)
	if err != nil {
		return err
	}
	defer opened.Close()

	if r.onlyBodies {
		err = files.replace(ctx, r.file, func(w io.Writer) error {
			return block.WriteExpired(ctx, w, files.kind, opened, r.rows)
		})
	} else if kept := rowset.AllRows(opened).Without(r.rows); len(kept) > 0 {
		err = files.replace(ctx, r.file, func(w io.Writer) error { return block.Write(ctx, w, files.kind, opened, kept) })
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
