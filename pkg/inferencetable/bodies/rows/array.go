/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"cmp"
	"slices"
)

// cellBytes is the size of a Cell.
const cellBytes = 32

// array is a list or a tensor with one or two dimensions. It has at least one cell.
type array struct {
	name string
	// cells is in row-major order.
	cells []Cell
	// width is the number of cells per row. It is 1 for a flat array.
	width int
	// isFlat reports that the array has one dimension, so it may be a column or a row.
	isFlat bool
}

// oddArray returns the placeholder for an unreadable array: one column of cellOdd that fits any number of rows.
func oddArray(name string, problem Problem) array {
	return array{name: name, cells: []Cell{oddCell(problem)}, width: 1, isFlat: true}
}

// problem returns why the array is unreadable (see oddArray), or ProblemNone.
func (a array) problem() Problem {
	if len(a.cells) == 1 && a.cells[0].Kind == cellOdd {
		return Problem(a.cells[0].Category)
	}
	return ProblemNone
}

// rowCount returns the number of rows, or 0 for an unreadable array.
func (a array) rowCount() int {
	if a.problem() != ProblemNone {
		return 0
	}
	return len(a.cells) / a.width
}

// cost returns how many cells the array counts for in a table of rowCount rows. If the array must be repeated in each
// row, the size of its text counts too. Otherwise one long string in a small body could produce a huge export.
func (a array) cost(rowCount int) int {
	if a.rowCount() == rowCount {
		return len(a.cells)
	}
	textBytes := 0
	for _, cell := range a.cells {
		textBytes += len(cell.Category)
	}
	return rowCount * (a.width + textBytes/cellBytes)
}

// arraySet holds the arrays whose columns together form one table.
type arraySet struct {
	arrays         []array
	hasTensorNames bool
	maxCells       int
}

func (s arraySet) layouts() layouts {
	result := layouts{preferred: s.join(), arrays: s}
	isReadable := func(a array) bool { return a.rowCount() > 0 }
	needsManyRows := func(a array) bool { return !a.isFlat && a.rowCount() > 1 }
	if !slices.ContainsFunc(s.arrays, isReadable) || slices.ContainsFunc(s.arrays, needsManyRows) {
		return result
	}
	result.alternative = alternative{
		rowCount:   1,
		isAsLikely: len(s.arrays) == 1,
		arrange: func() table {
			singleRows := s
			singleRows.arrays = slices.Clone(s.arrays)
			for i, a := range s.arrays {
				singleRows.arrays[i].width = len(a.cells)
			}
			return singleRows.join()
		},
	}
	return result
}

func (s arraySet) hasRowCount(rowCount int) bool {
	return rowCount > 0 && slices.ContainsFunc(s.arrays, func(a array) bool { return a.rowCount() == rowCount })
}

// commonRowCount returns the most frequent row count among the arrays with several rows, or 0 for a tie.
func (s arraySet) commonRowCount() int {
	votes := make(map[int]int)
	winner, mostVotes := 0, 0
	for _, a := range s.arrays {
		rowCount := a.rowCount()
		votes[rowCount]++
		if rowCount > 1 && votes[rowCount] > mostVotes {
			winner, mostVotes = rowCount, votes[rowCount]
		} else if rowCount > 1 && votes[rowCount] == mostVotes {
			winner = 0
		}
	}
	return winner
}

// join puts the arrays side by side in one table. It reports ProblemRagged if their row counts differ.
func (s arraySet) join() table {
	if len(s.arrays) == 0 {
		return table{problem: ProblemEmpty}
	}
	rowCount := 0
	for _, a := range s.arrays {
		rowCount = cmp.Or(rowCount, a.rowCount())
		if a.rowCount() != 0 && a.rowCount() != rowCount {
			return table{problem: ProblemRagged}
		}
	}
	if rowCount == 0 {
		return table{problem: s.arrays[0].problem()}
	}
	return s.fit(rowCount)
}

// fit joins the arrays into a table of rowCount rows. At least one array must have that many. A single-row array is
// repeated in each row. An array of any other length, or one that would exceed MaxColumns or s.maxCells, becomes one
// unreadable column (see oddArray).
func (s arraySet) fit(rowCount int) table {
	t := table{hasTensorNames: s.hasTensorNames}
	arrays := slices.Clone(s.arrays)
	// Reserve one column per array, because even an array that does not fit needs a placeholder column.
	spareColumns, spareCells := MaxColumns-len(arrays), s.maxCells-rowCount*len(arrays)
	if spareCells < 0 {
		return table{problem: ProblemTooLarge}
	}
	for i, a := range arrays {
		switch moreCells := a.cost(rowCount) - rowCount; {
		case a.rowCount() == 0:
		case a.rowCount() != rowCount && a.rowCount() != 1:
			arrays[i] = oddArray(a.name, ProblemRagged)
		case a.width-1 > spareColumns, moreCells > spareCells:
			arrays[i] = oddArray(a.name, ProblemTooLarge)
		default:
			spareColumns -= a.width - 1
			spareCells -= moreCells
		}
		t.columns = slices.Grow(t.columns, arrays[i].width)
		for index := range arrays[i].width {
			t.columns = append(t.columns, listColumn(a.name, index, arrays[i].width))
		}
	}
	if len(arrays) == 1 {
		t.cells = arrays[0].cells
		return t
	}
	t.cells = make([]Cell, 0, rowCount*len(t.columns))
	for row := range rowCount {
		for _, a := range arrays {
			start := row * a.width % len(a.cells)
			t.cells = append(t.cells, a.cells[start:start+a.width]...)
		}
	}
	return t
}
