/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxEraseAttempts bounds how often an erasure lists the bucket again because someone else has changed a file.
const maxEraseAttempts = 3

var errFilesChanging = fmt.Errorf("files keep changing during the erasure: %w", table.ErrConflict)

// eraser carries out one erasure. It needs the write lock.
type eraser struct {
	head    *head.Head
	flusher *flusher
	files   *fileStore
	purger  *purger
	querier table.Querier
	seals   *removalSealer

	matcher *table.Matcher
	// result counts what is done, also after an error.
	result table.Erasure
}

// rowSelector returns the rows of a file that have to go.
type rowSelector func(context.Context, table.RowSet) (table.Selection, error)

// removal is a file together with the rows that have to go.
type removal struct {
	file file
	rows table.Selection
}

// run takes the steps in an order in which a second run finds all that the first has left.
func (e *eraser) run(ctx context.Context) error {
	// Only the recorded exchanges tell which results of a replay are theirs, so those go first.
	if err := e.eraseReplays(ctx); err != nil {
		return err
	}

	// Pending events go before the flush. One that is joined meanwhile is then a row in a closed segment.
	erased, err := e.head.ErasePending(e.matcher)
	e.result.Exchanges += erased
	if err != nil {
		return err
	}
	if err := e.flusher.flushClosed(ctx); err != nil {
		return err
	}

	if err := e.eraseFiles(ctx, block.DayPrefix, e.selectMatching); err != nil {
		return err
	}
	e.seals.finish()
	if e.result.Remains, err = e.purger.purge(ctx, e.matcher); err != nil {
		return err
	}
	if e.result.Remains, err = e.purger.sweep(ctx, e.matcher, e.result.Remains); err != nil {
		return err
	}
	if err := e.countOpaqueBodies(ctx); err != nil {
		return err
	}
	return e.reportQuarantine()
}

func (e *eraser) selectMatching(ctx context.Context, set table.RowSet) (table.Selection, error) {
	return e.matcher.Select(ctx, set, table.AllRows(set))
}

// eraseReplays erases the results that match, and those whose recorded exchange matches.
func (e *eraser) eraseReplays(ctx context.Context) error {
	replays, misnamed, err := e.files.list(ctx, block.ReplayPrefix)
	if err != nil || len(replays)+len(misnamed) == 0 {
		return err
	}
	keys, err := e.matchingKeys(ctx)
	if err != nil {
		return err
	}

	return e.eraseFiles(ctx, block.ReplayPrefix, func(ctx context.Context, set table.RowSet) (table.Selection, error) {
		selected, err := e.selectMatching(ctx, set)
		if err != nil {
			return nil, err
		}
		const batchRows = 16 << 10
		for batch := range slices.Chunk(table.AllRows(set).Without(selected), batchRows) {
			results, err := set.Read(ctx, batch, table.ShortColumns)
			if err != nil {
				return nil, err
			}
			for i, result := range results {
				if keys[keyDigest(result)] {
					selected = append(selected, batch[i])
				}
			}
		}
		slices.Sort(selected)
		return selected, nil
	})
}

// matchingKeys returns digests, because there can be millions.
func (e *eraser) matchingKeys(ctx context.Context) (map[table.Digest]bool, error) {
	// A reused listing could lack the latest blocks of another server.
	if _, err := e.files.listBlocks(ctx); err != nil {
		return nil, err
	}
	keys := make(map[table.Digest]bool)
	for x, err := range e.querier.Select(ctx, table.Query{Filter: e.matcher.Filter(), Projection: table.ShortColumns}) {
		if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
			continue // A later step names the file.
		}
		if err != nil {
			return nil, fmt.Errorf("find the exchanges to erase from replays: %w", err)
		}
		keys[keyDigest(x)] = true
	}
	return keys, nil
}

func keyDigest(x *table.Exchange) table.Digest {
	return table.NewDigest(x.Key().String())
}

// eraseFiles removes the selected rows from all files with a prefix. It starts over if another server or engine has
// changed a file, whose rows may now be in another.
func (e *eraser) eraseFiles(ctx context.Context, prefix string, selectRows rowSelector) error {
	for range maxEraseAttempts {
		removals, err := e.findRemovals(ctx, prefix, selectRows)
		if err == nil {
			err = e.applyRemovals(ctx, removals)
		}
		if !errors.Is(err, table.ErrConflict) && !errors.Is(err, table.ErrNotFound) {
			return err
		}
	}
	return errFilesChanging
}

func (e *eraser) findRemovals(ctx context.Context, prefix string, selectRows rowSelector) ([]removal, error) {
	files, misnamed, err := e.files.list(ctx, prefix)
	if err != nil {
		return nil, err
	}
	e.reportUnreadable(misnamed...)

	var removals []removal
	for _, f := range files {
		if !f.name.MayMatch(e.matcher) {
			continue
		}
		rows, err := selectInFile(ctx, e.files, f, selectRows)
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			e.reportUnreadable(unreadable)
			continue
		}
		if err != nil {
			return nil, err
		}
		if len(rows) > 0 {
			removals = append(removals, removal{file: f, rows: rows})
		}
	}
	return removals, nil
}

func (e *eraser) applyRemovals(ctx context.Context, removals []removal) error {
	if err := e.seals.seal(ctx, removals); err != nil {
		return err
	}
	if err := e.purger.schedule(affectedFiles(removals)); err != nil {
		return err
	}
	for _, r := range removals {
		err := r.apply(ctx, e.files)
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			e.reportUnreadable(unreadable)
			continue
		}
		if err != nil {
			return err
		}
		if r.file.name.Kind() != block.KindReplay {
			e.result.Exchanges += len(r.rows)
			e.result.Files++
		}
	}
	return nil
}

// reportQuarantine names the corrupt data of the head, which may hold matching exchanges.
func (e *eraser) reportQuarantine() error {
	snapshot, err := e.head.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()
	e.reportUnreadable(snapshot.Unreadable...)
	return nil
}

// reportUnreadable keeps the list sorted, and names each file once.
func (e *eraser) reportUnreadable(files ...*table.UnreadableError) {
	byName := func(a, b *table.UnreadableError) int { return strings.Compare(a.File, b.File) }
	for _, unreadable := range files {
		if index, isListed := slices.BinarySearchFunc(e.result.Unreadable, unreadable, byName); !isListed {
			e.result.Unreadable = slices.Insert(e.result.Unreadable, index, unreadable)
		}
	}
}

// selectInFile bypasses the cache, so that it reads what is in the bucket now.
func selectInFile(ctx context.Context, files *fileStore, f file, selectRows rowSelector) (table.Selection, error) {
	opened, err := block.Open(ctx, files.bucket, f.object)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	return selectRows(ctx, opened)
}

// apply replaces the file with one that has its other rows, or deletes it if there are none. The purge of its old
// version must have been scheduled.
func (r removal) apply(ctx context.Context, files *fileStore) error {
	opened, err := block.Open(ctx, files.bucket, r.file.object)
	if err != nil {
		return err
	}
	defer opened.Close()

	properties := make(map[string]string)
	if report, exists := opened.Property(block.ReportProperty); exists {
		properties[block.ReportProperty] = report
	}
	if kept := opened.LiveRows().Without(r.rows); len(kept) > 0 {
		err = files.replace(ctx, r.file, func(w io.Writer) error { return block.Write(ctx, w, opened, kept, properties) })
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
