/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowset

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Rows is a [RowSet] in memory.
type Rows []*table.Exchange

// NumRows implements [RowSet].
func (r Rows) NumRows() int {
	return len(r)
}

// Match implements [RowSet].
func (r Rows) Match(ctx context.Context, column *table.Column, rows Selection, predicate func(table.Value) bool) (Selection, error) {
	return MatchByScan(ctx, r, column, rows, predicate)
}

// Scan implements [RowSet].
func (r Rows) Scan(ctx context.Context, column *table.Column, rows Selection, visit func(row int, value table.Value)) error {
	for _, row := range rows {
		column.Values(r[row], func(value table.Value) { visit(row, value) })
	}
	return ctx.Err()
}

// Read implements [RowSet].
func (r Rows) Read(ctx context.Context, rows Selection, projection table.Projection) ([]*table.Exchange, error) {
	exchanges := make([]*table.Exchange, len(rows))
	for i, row := range rows {
		exchanges[i] = projection.Apply(r[row])
	}
	return exchanges, ctx.Err()
}
