/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"

	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// countOpaqueBodies counts the bodies in which an erasure by text cannot rule out a match. It runs after the removals.
func (e *eraser) countOpaqueBodies(ctx context.Context) error {
	if e.matcher.Filter().Text == "" {
		return nil
	}
	count := func(ctx context.Context, set table.RowSet) (table.Selection, error) {
		bodies, err := e.matcher.CountOpaqueBodies(ctx, set)
		e.result.OpaqueBodies += bodies
		return nil, err
	}

	for range maxEraseAttempts {
		e.result.OpaqueBodies = 0
		_, blocksErr := e.findRemovals(ctx, count)
		err := errors.Join(blocksErr, e.visitHead(ctx, count))
		if !errors.Is(err, table.ErrNotFound) {
			return err
		}
	}
	return errFilesChanging
}

// visitHead visits the pending events, and the rows that they may have become since the erasure's flush.
func (e *eraser) visitHead(ctx context.Context, visit rowSelector) error {
	snapshot, err := e.head.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()

	for _, set := range append([]*head.RowSet{snapshot.Pending}, snapshot.Segments...) {
		_, err := visit(ctx, set)
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			e.reportUnreadable(unreadable)
		} else if err != nil {
			return err
		}
	}
	return nil
}
