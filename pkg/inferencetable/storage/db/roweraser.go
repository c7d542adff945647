/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/split"
)

// DropOtherEvents implements [erasure.Server].
func (db *DB) DropOtherEvents(_ context.Context, halves []*table.Exchange) error {
	return db.exchanges.head.AddTombstones(halves)
}

// EraseRows implements [erasure.Server]. Each call is an entry in the list of removals.
func (db *DB) EraseRows(ctx context.Context, rows []*table.Exchange, reason string) (erasure.Result, error) {
	if err := erasure.ValidateReason(reason); err != nil {
		return erasure.Result{}, err
	}
	// Record the call as incomplete in the journal, because it is only one step of an erasure.
	step := erasure.Request{Reason: reason, IsCascadeIncomplete: true}
	return db.recordErasure(ctx, step, func(recordDays dayRecorder) (erasure.Result, error) {
		return db.eraseRows(ctx, rows, recordDays)
	})
}

// erasureStep is the [erasure.Server] within a larger erasure, which has the only entry in the list of removals.
type erasureStep struct {
	erasure.Server
	eraseRows  func(context.Context, []*table.Exchange, dayRecorder) (erasure.Result, error)
	recordDays dayRecorder
}

// EraseRows implements [erasure.Server].
func (s erasureStep) EraseRows(ctx context.Context, rows []*table.Exchange, _ string) (erasure.Result, error) {
	return s.eraseRows(ctx, rows, s.recordDays)
}

func (db *DB) eraseRows(
	ctx context.Context, rows []*table.Exchange, recordDays dayRecorder,
) (result erasure.Result, err error) {
	if len(rows) == 0 {
		return erasure.Result{}, nil
	}
	set := split.NewSet(db.options.TeamBy, rows)
	candidates, err := rowfilter.Compile(set.Filter())
	if err != nil {
		return erasure.Result{}, err
	}
	matcher := candidates.Narrow(set.Contains)
	err = db.rewriteExchanges(ctx, func() error {
		result, err = db.exchanges.eraser.erase(ctx, eraseTarget{matcher: matcher, recordDays: recordDays})
		return err
	})
	return result, err
}
