/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"maps"
	"slices"
)

// isReordered reports whether a response names its rows in another order than the request, so that rows at the same
// position are no pair. For example, a history alternates between two shops, and the forecast has one after the other.
//
// That is so if a column of both tables has the same values in other positions. But another such column that agrees row
// by row proves the pairs, as when a model echoes IDs and corrects a category. A response's only column is no name.
func isReordered(features, outputs table) bool {
	if len(outputs.columns) < 2 {
		return false
	}
	hasMovedValues := false
	for output, c := range outputs.columns {
		feature := slices.Index(features.columns, c)
		if c.name == "" || feature < 0 {
			continue
		}
		asked, answered := features.columnCells(feature), outputs.columnCells(output)
		if !slices.Equal(asked, answered) {
			hasMovedValues = hasMovedValues || maps.Equal(countCells(asked), countCells(answered))
		} else if isConstant := len(countCells(asked)) == 1; !isConstant {
			return false
		}
	}
	return hasMovedValues
}

func (t table) columnCells(index int) []Cell {
	cells := make([]Cell, t.rowCount())
	for row := range cells {
		cells[row] = t.cells[row*len(t.columns)+index]
	}
	return cells
}

func countCells(cells []Cell) map[Cell]int {
	counts := make(map[Cell]int)
	for _, cell := range cells {
		counts[cell]++
	}
	return counts
}
