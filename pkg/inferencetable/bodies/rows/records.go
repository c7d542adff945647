/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import "slices"

// recordBuilder builds a table from records, which name their fields in any order and may omit some. Begin with reset.
type recordBuilder struct {
	columns   []column
	positions map[column]int
	// nextPosition predicts the next field's column, which saves a map lookup when records share their field order.
	nextPosition int

	// cells is in row-major order. Rows vary in length: each ends at the last column that it sets.
	cells     []Cell
	rowStarts []int
	maxCells  int
	// isTooLarge reports that a bound of Frame was exceeded. Nothing is added after that.
	isTooLarge bool
}

// reset empties the builder and keeps its memory.
func (b *recordBuilder) reset(maxCells int) {
	clear(b.positions)
	*b = recordBuilder{columns: b.columns[:0], positions: b.positions, cells: b.cells[:0], rowStarts: b.rowStarts[:0]}
	b.maxCells = maxCells
}

func (b *recordBuilder) startRow() {
	if b.grow(1, 0) {
		b.rowStarts = append(b.rowStarts, len(b.cells))
		b.nextPosition = 0
	}
}

// grow reports whether moreRows and moreColumns fit within MaxColumns and b.maxCells. If not, it sets b.isTooLarge.
func (b *recordBuilder) grow(moreRows, moreColumns int) bool {
	height := len(b.rowStarts) + moreRows
	width := len(b.columns) + moreColumns
	if width > MaxColumns || height*max(width, 1) > b.maxCells {
		b.isTooLarge = true
	}
	return !b.isTooLarge
}

// set sets a cell of the current row. If it is set twice, the last value counts, as in the parsers of model servers.
func (b *recordBuilder) set(c column, cell Cell) {
	position := b.findOrAddColumn(c)
	if b.isTooLarge {
		return
	}
	b.nextPosition = position + 1
	offset := b.rowStarts[len(b.rowStarts)-1] + position
	for len(b.cells) <= offset {
		b.cells = append(b.cells, Cell{})
	}
	b.cells[offset] = cell
}

// setList stores a list in the current row, one column per element. A list whose new columns could bring the table to
// MaxColumns is stored as one unreadable cell instead, to leave room for other fields.
func (b *recordBuilder) setList(name string, cells []Cell) {
	if len(cells) > 1 && len(b.columns)+len(cells) >= MaxColumns {
		if _, isKnown := b.positions[column{name: name, index: len(cells) - 1}]; !isKnown {
			cells = []Cell{oddCell(ProblemTooLarge)}
		}
	}
	for i, cell := range cells {
		b.set(listColumn(name, i, len(cells)), cell)
	}
}

// findOrAddColumn returns c's position, adding c if it is new. Past a size limit, it sets b.isTooLarge and returns 0.
func (b *recordBuilder) findOrAddColumn(c column) int {
	if b.nextPosition < len(b.columns) && b.columns[b.nextPosition] == c {
		return b.nextPosition
	}
	if position, isKnown := b.positions[c]; isKnown {
		return position
	}
	if len(c.name) > maxNameBytes || !b.grow(0, 1) {
		b.isTooLarge = true
		return 0
	}
	if b.positions == nil {
		b.positions = make(map[column]int)
	}
	b.positions[c] = len(b.columns)
	b.columns = append(b.columns, c)
	return len(b.columns) - 1
}

// table returns the result, which is valid until reset. The fields that a record omits are missing cells.
func (b *recordBuilder) table() table {
	width := len(b.columns)
	switch {
	case b.isTooLarge:
		return table{problem: ProblemTooLarge}
	case width == 0:
		return table{problem: ProblemEmpty}
	case len(b.cells) == len(b.rowStarts)*width:
		return table{columns: b.columns, cells: b.cells}
	}
	padded := make([]Cell, len(b.rowStarts)*width)
	end := len(b.cells)
	for row, start := range slices.Backward(b.rowStarts) {
		copy(padded[row*width:], b.cells[start:end])
		end = start
	}
	return table{columns: b.columns, cells: padded}
}
