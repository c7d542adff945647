/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"slices"
	"strconv"
)

const (
	// maxNameBytes limits the name of a column.
	maxNameBytes = 1 << 10
	// noIndex is the index of a column that is a whole field, and not one element of a list.
	noIndex = -1
)

// column is the name and the index of a value in the body. {"v":[1,2],"w":3} has the columns {v 0}, {v 1} and
// {w noIndex}. The name aliases the body, and is empty if the body has none.
type column struct {
	name  string
	index int
}

// listColumn returns the column of an element of a list. A list of one value counts as that value, as in a tensor of
// the shape [n,1].
func listColumn(name string, index, length int) column {
	if length == 1 {
		index = noIndex
	}
	return column{name: name, index: index}
}

// table is the values of one body in rows and columns. A table with a problem has nothing else.
type table struct {
	columns []column
	// cells is in row-major order.
	cells   []Cell
	problem Problem
	// hasTensorNames reports that the columns are named after tensors of the Open Inference Protocol. That protocol
	// requires a name, so a name such as input-0 need not say what the values are.
	hasTensorNames bool
}

func (t table) rowCount() int {
	if len(t.columns) == 0 {
		return 0
	}
	return len(t.cells) / len(t.columns)
}

// acceptsFeatureNames reports whether the columns are the elements of one list or tensor. Only then is their order the
// order of the model's features.
func (t table) acceptsFeatureNames() bool {
	if len(t.columns) == 1 {
		return t.columns[0].name == "" || t.hasTensorNames
	}
	for i, c := range t.columns {
		if c.name != t.columns[0].name || c.index != i {
			return false
		}
	}
	return true
}

// withHeader returns the table with one name per column.
func (t table) withHeader(names []string) table {
	switch {
	case t.problem != ProblemNone:
		return t
	case len(names) != len(t.columns):
		return table{problem: ProblemRagged}
	case isDefaultHeader(names):
		return t
	}
	t.columns = make([]column, len(names))
	for i, name := range names {
		if len(name) > maxNameBytes {
			return table{problem: ProblemTooLarge}
		}
		t.columns[i] = column{name: name, index: noIndex}
	}
	return t
}

// isDefaultHeader reports whether the names are 0, 1, 2 and so on, which pandas writes for columns without names.
func isDefaultHeader(names []string) bool {
	for i, name := range names {
		if name != strconv.Itoa(i) {
			return false
		}
	}
	return true
}

// layouts are the ways in which the values of a body can form a table. Most bodies have one. These have two:
//
//	body               example                  preferred            alternative
//	flat lists         [1,2,3]                  each is a column     together they are one row
//	objects of lists   [{"a":[1,2],"b":[3,4]}]  each has many rows   each is one row
//	CSV                red,small⏎blue,big       line 1 is a header   line 1 is a row, or the reverse
type layouts struct {
	preferred   table
	alternative alternative
	// isRecord reports that the body is a single row, and not a batch of one.
	isRecord bool
}

// batchRows returns the number of rows of a body that is a batch, and 0 if it may be a single row.
func (l layouts) batchRows() int {
	if l.isRecord || l.alternative.isAsLikely {
		return 0
	}
	return l.preferred.rowCount()
}

// alternative is the second layout of a body. The zero value has no rows, and stands for a body with one layout.
type alternative struct {
	rowCount int
	// isAsLikely reports that the body itself gives no reason to prefer the other layout.
	isAsLikely bool
	// arrange builds the table from the parsed values. Few exchanges need it.
	arrange func() table
}

func noLayout(problem Problem) layouts {
	return layouts{preferred: table{problem: problem}}
}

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

func (a array) rowCount() int {
	return len(a.cells) / a.width
}

// arrayLayouts returns the layouts of arrays that stand side by side.
func arrayLayouts(arrays []array, hasTensorNames bool) layouts {
	result := layouts{preferred: joinArrays(arrays, hasTensorNames)}
	needsManyRows := func(a array) bool { return !a.isFlat && a.rowCount() > 1 }
	mayFit := result.preferred.problem == ProblemNone || result.preferred.problem == ProblemRagged
	if !mayFit || slices.ContainsFunc(arrays, needsManyRows) {
		return result
	}
	result.alternative = alternative{
		rowCount:   1,
		isAsLikely: len(arrays) == 1,
		arrange: func() table {
			singleRows := slices.Clone(arrays)
			for i := range singleRows {
				singleRows[i].width = len(singleRows[i].cells)
			}
			return joinArrays(singleRows, hasTensorNames)
		},
	}
	return result
}

// joinArrays puts arrays side by side.
func joinArrays(arrays []array, hasTensorNames bool) table {
	if len(arrays) == 0 {
		return table{problem: ProblemEmpty}
	}
	width := 0
	for _, a := range arrays {
		width += a.width
		if width > MaxColumns || len(a.name) > maxNameBytes {
			return table{problem: ProblemTooLarge}
		}
	}

	rowCount := arrays[0].rowCount()
	t := table{columns: make([]column, 0, width), hasTensorNames: hasTensorNames}
	for _, a := range arrays {
		if a.rowCount() != rowCount {
			return table{problem: ProblemRagged}
		}
		for i := range a.width {
			t.columns = append(t.columns, listColumn(a.name, i, a.width))
		}
	}
	if len(arrays) == 1 {
		t.cells = arrays[0].cells
		return t
	}
	t.cells = make([]Cell, 0, rowCount*width)
	for row := range rowCount {
		for _, a := range arrays {
			t.cells = append(t.cells, a.cells[row*a.width:(row+1)*a.width]...)
		}
	}
	return t
}
