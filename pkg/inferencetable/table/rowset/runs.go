/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowset

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// NoCode is the [Run.Code] of a value that is not in a dictionary.
const NoCode = -1

// Run is a range of a [Selection] whose rows have the same value.
type Run struct {
	// First and End are indexes in the selection. End is excluded.
	First, End int
	// Code is a small number, or [NoCode]. Within one scan, runs with the same code have the same value.
	Code  int
	Value table.Value
}

// RunScanner is a [RowSet] with a faster way than Scan to do what [ScanRuns] does.
type RunScanner interface {
	ScanRuns(ctx context.Context, column *table.Column, key string, rows Selection, visit func(*Run)) error
}

// ScanRuns calls visit with the runs of a column's values in ascending order, and skips NULL. Adjacent runs can have the
// same value. For a map column, it reads each row's first entry with the key. For others, key must be empty. A run is
// valid only during the call.
func ScanRuns(ctx context.Context, set RowSet, column *table.Column, key string, rows Selection, visit func(*Run)) error {
	if scanner, isScanner := set.(RunScanner); isScanner {
		return scanner.ScanRuns(ctx, column, key, rows, visit)
	}
	return ScanSingleRuns(ctx, set, column, key, rows, visit)
}

// ScanSingleRuns implements [ScanRuns] with a run for each row.
func ScanSingleRuns(
	ctx context.Context, set RowSet, column *table.Column, key string, rows Selection, visit func(*Run),
) error {
	var run Run
	return ScanIndexed(ctx, set, column, rows, func(i int, value table.Value) {
		// A score's label, or a file from another writer, can repeat the key.
		if value.Key == key && i >= run.End {
			run = Run{First: i, End: i + 1, Code: NoCode, Value: value}
			visit(&run)
		}
	})
}
