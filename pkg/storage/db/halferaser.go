/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/split"
)

// EraseOtherHalves implements [table.HalfEraser].
func (db *DB) EraseOtherHalves(ctx context.Context, halves []*table.Exchange) (result table.Erasure, err error) {
	if len(halves) == 0 {
		return table.Erasure{}, nil
	}
	err = db.exchanges.lock.rewrite(ctx, func() error {
		defer db.options.OnErase()
		defer db.exchanges.engine.Purge()
		result, err = halfEraser{db: db}.EraseOtherHalves(ctx, halves)
		return err
	})
	return result, err
}

// halfEraser erases both halves of the exchanges that were split. Its methods need the rewrite lock.
type halfEraser struct {
	db *DB
}

// eraseWhole erases the matching rows and pending events. The other half of each goes first, so that a second run
// finds what the first has left.
func (e halfEraser) eraseWhole(ctx context.Context, target eraseTarget) (table.Erasure, error) {
	others, err := e.eraseOthersOfPending(ctx, target.matcher)
	if err != nil {
		return others, err
	}
	target.beforeRemovals = func(ctx context.Context, removals []removal) error {
		erased, err := split.Erase(ctx, e.readHalves(ctx, removals), e)
		others.Add(erased)
		return err
	}
	result, err := e.db.exchanges.eraser.erase(ctx, target)
	result.Add(others)
	return result, err
}

func (e halfEraser) eraseOthersOfPending(ctx context.Context, matcher *rowfilter.Matcher) (table.Erasure, error) {
	snapshot, err := e.db.exchanges.head.Snapshot()
	if err != nil {
		return table.Erasure{}, err
	}
	defer snapshot.Release()

	rows, err := matcher.Select(ctx, snapshot.Pending, table.AllRows(snapshot.Pending))
	if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
		// The erasure goes on, and reports the quarantined event as a place that it could not check.
		return table.Erasure{}, nil
	}
	if err != nil {
		return table.Erasure{}, err
	}
	return split.Erase(ctx, split.Read(ctx, snapshot.Pending, rows), e)
}

// readHalves skips a file that has changed or is unreadable. Its removal then fails in the same way.
func (e halfEraser) readHalves(ctx context.Context, removals []removal) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		isWanted := true
		readFile := func(r removal) error {
			opened, err := block.Open(ctx, e.db.exchanges.files.bucket, r.file.object)
			if err != nil {
				return err
			}
			defer opened.Close()
			for half, err := range split.Read(ctx, opened, r.rows) {
				if err != nil {
					return err
				}
				if isWanted = yield(half, nil); !isWanted {
					break
				}
			}
			return nil
		}
		for i := 0; i < len(removals) && isWanted; i++ {
			if err := readFile(removals[i]); err != nil && !concernsOneFile(err) {
				isWanted = yield(nil, err)
			}
		}
	}
}

// EraseOtherHalves implements [table.HalfEraser] for at least one half.
func (e halfEraser) EraseOtherHalves(ctx context.Context, halves []*table.Exchange) (table.Erasure, error) {
	exchanges := e.db.exchanges
	// This precedes the search, or an event could arrive in between.
	if err := exchanges.head.ExpectOrphans(halves); err != nil {
		return table.Erasure{}, err
	}
	invalidate(exchanges.options.Bucket)
	var result table.Erasure
	var unreadable table.UnreadableFiles
	others, err := split.NewSet(exchanges.options.TeamBy, halves).FindOthers(ctx, exchanges.engine, &unreadable)
	result.AddUnreadable(unreadable...)
	if err != nil || len(others.Halves()) == 0 {
		return result, err
	}

	scores, err := e.db.EraseScores(ctx, table.Filter{}, others.Halves())
	result.Add(scores)
	if err != nil {
		return result, err
	}
	candidates, err := rowfilter.Compile(others.Filter())
	if err != nil {
		return result, err
	}
	matcher := candidates.Narrow(others.Contains)
	erased, err := exchanges.eraser.erase(ctx, eraseTarget{matcher: matcher, selectRows: matcher.Select})
	result.Add(erased)
	return result, err
}
