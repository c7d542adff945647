/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func deletedRows(reader objstore.Reader, numRows int) table.Selection {
	masked, isMasked := reader.(objstore.MaskedReader)
	if !isMasked {
		return nil
	}
	var deleted table.Selection
	for row := range numRows {
		if masked.IsDeleted(row) {
			deleted = append(deleted, row)
		}
	}
	return deleted
}

// LiveRows selects the rows that are not marked as deleted. A rewrite must keep no others, because the marks do not
// apply to the new file.
func (b *Block) LiveRows() table.Selection {
	return table.AllRows(b).Without(b.deleted)
}

// Live returns the rows that are not marked as deleted, numbered from 0. It is valid while the block is open.
func (b *Block) Live() table.RowSet {
	if len(b.deleted) == 0 {
		return b
	}
	return subset{set: b, rows: b.LiveRows()}
}

// subset is a [table.RowSet] whose row i is rows[i] of another.
type subset struct {
	set  table.RowSet
	rows table.Selection
}

func (s subset) NumRows() int {
	return len(s.rows)
}

func (s subset) Match(
	ctx context.Context, column *table.Column, rows table.Selection, predicate func(table.Value) bool,
) (table.Selection, error) {
	stored, err := s.set.Match(ctx, column, s.toStored(rows), predicate)
	var matched table.Selection
	for _, row := range stored {
		matched = append(matched, s.fromStored(row))
	}
	return matched, err
}

func (s subset) Scan(
	ctx context.Context, column *table.Column, rows table.Selection, visit func(int, table.Value),
) error {
	return s.set.Scan(ctx, column, s.toStored(rows), func(row int, value table.Value) { visit(s.fromStored(row), value) })
}

func (s subset) Read(
	ctx context.Context, rows table.Selection, projection table.Projection,
) ([]*table.Exchange, error) {
	return s.set.Read(ctx, s.toStored(rows), projection)
}

func (s subset) toStored(rows table.Selection) table.Selection {
	stored := make(table.Selection, len(rows))
	for i, row := range rows {
		stored[i] = s.rows[row]
	}
	return stored
}

func (s subset) fromStored(stored int) int {
	row, _ := slices.BinarySearch(s.rows, stored)
	return row
}
