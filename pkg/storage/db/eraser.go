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
	// Pending events go before the flush. One that is joined meanwhile is then a row in a closed segment.
	erased, err := e.head.ErasePending(e.matcher)
	e.result.Exchanges += erased
	if err != nil {
		return err
	}
	if err := e.flusher.flushClosed(ctx); err != nil {
		return err
	}

	if err := e.eraseFiles(ctx); err != nil {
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

// eraseFiles removes the matching rows from all blocks. It starts over if another server or engine has
// changed a file, whose rows may now be in another.
func (e *eraser) eraseFiles(ctx context.Context) error {
	for range maxEraseAttempts {
		removals, err := e.findRemovals(ctx, e.selectMatching)
		if err == nil {
			err = e.applyRemovals(ctx, removals)
		}
		if !errors.Is(err, table.ErrConflict) && !errors.Is(err, table.ErrNotFound) {
			return err
		}
	}
	return errFilesChanging
}

func (e *eraser) findRemovals(ctx context.Context, selectRows rowSelector) ([]removal, error) {
	listed, err := e.purger.completeMerges(ctx, e.files, e.matcher.TimeRange())
	if err != nil {
		return nil, err
	}

	var removals []removal
	for _, f := range listed.blocks {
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
		err := r.apply(ctx, e.files, e.seals.sealer)
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			e.reportUnreadable(unreadable)
			continue
		}
		if err != nil {
			return err
		}
		e.result.Exchanges += len(r.rows)
		e.result.Files++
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
func (r removal) apply(ctx context.Context, files *fileStore, sealer *sealer) error {
	opened, err := block.Open(ctx, files.bucket, r.file.object)
	if err != nil {
		return err
	}
	defer opened.Close()

	if kept := opened.LiveRows().Without(r.rows); len(kept) > 0 {
		write := func(w io.Writer) error { return block.Write(ctx, w, opened, kept) }
		err = files.replace(ctx, r.file, sealer.sealing(ctx, r.file.name, write))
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
