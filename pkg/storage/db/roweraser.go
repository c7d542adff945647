/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/split"
)

// DropOtherEvents implements [table.RowEraser].
func (db *DB) DropOtherEvents(_ context.Context, halves []*table.Exchange) error {
	return db.exchanges.head.AddTombstones(halves)
}

// EraseRows implements [table.RowEraser]. Each call is an entry in the list of removals.
func (db *DB) EraseRows(ctx context.Context, rows []*table.Exchange, reason string) (table.Erasure, error) {
	if err := table.ValidateReason(reason); err != nil {
		return table.Erasure{}, err
	}
	// This is only one step of an erasure, so its entry must not say that the erasure is complete.
	step := table.EraseRequest{Reason: reason, IsCascadeIncomplete: true}
	return db.recordErasure(ctx, step, func(recordDays dayRecorder) (table.Erasure, error) {
		return rowEraser{DB: db, recordDays: recordDays}.EraseRows(ctx, rows, reason)
	})
}

// rowEraser is a DB whose EraseRows is a step of a running erasure, and so adds no entry to the list of removals.
type rowEraser struct {
	*DB
	recordDays dayRecorder
}

// EraseRows implements [table.RowEraser].
func (e rowEraser) EraseRows(ctx context.Context, rows []*table.Exchange, _ string) (result table.Erasure, err error) {
	if len(rows) == 0 {
		return table.Erasure{}, nil
	}
	set := split.NewSet(e.options.TeamBy, rows)
	candidates, err := rowfilter.Compile(set.Filter())
	if err != nil {
		return table.Erasure{}, err
	}
	matcher := candidates.Narrow(set.Contains)
	err = e.rewriteExchanges(ctx, func() error {
		result, err = e.exchanges.eraser.erase(ctx, eraseTarget{matcher: matcher, recordDays: e.recordDays})
		return err
	})
	return result, err
}
