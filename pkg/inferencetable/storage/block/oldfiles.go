/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// This file makes the rows of an earlier release read as they would if this release had stored them. A merge or an
// erasure then writes them in the current form.

// findField returns the field that stores a column, under its current or its former name, or nil.
func findField(root *parquet.Column, column *table.Column) *parquet.Column {
	field := root.Column(column.Name)
	if field == nil && column.FormerName != "" {
		return root.Column(column.FormerName)
	}
	return field
}

// mayHaveBlanks reports whether a file may be older than the rule that stores a blank value as NULL. The column
// agent_instance got its name in the same release. A file of scores has no such column, so its age is unknown.
func mayHaveBlanks(root *parquet.Column) bool {
	return root.Column("agent_instance") == nil
}

// lacksDefaults reports whether the file has NULL where a column has a default.
func (b *Block) lacksDefaults(column *table.Column) bool {
	if !column.HasDefault {
		return false
	}
	leaves := b.schema.layout[column]
	return leaves != nil && slices.ContainsFunc(b.rowGroups, func(group rowGroup) bool {
		return group.chunks[leaves[0]].numNulls > 0
	})
}

func (b *Block) scanWithDefaults(
	ctx context.Context, column *table.Column, rows rowset.Selection, visit func(row int, value table.Value),
) error {
	unvisited := rows
	err := b.scanStored(ctx, column, rows, func(row int, value table.Value) {
		for ; unvisited[0] < row; unvisited = unvisited[1:] {
			visit(unvisited[0], column.Default)
		}
		unvisited = unvisited[1:]
		visit(row, value)
	})
	if err != nil {
		return err
	}
	for _, row := range unvisited {
		visit(row, column.Default)
	}
	return nil
}

func (b *Block) scanWithoutBlanks(
	ctx context.Context, column *table.Column, rows rowset.Selection, visit func(row int, value table.Value),
) error {
	return b.scanStored(ctx, column, rows, func(row int, value table.Value) {
		if value, isSet := column.WithoutBlank(value); isSet {
			visit(row, value)
		}
	})
}

func withoutBlanks(column *table.Column, predicate func(table.Value) bool) func(table.Value) bool {
	return func(value table.Value) bool {
		value, isSet := column.WithoutBlank(value)
		return isSet && predicate(value)
	}
}
