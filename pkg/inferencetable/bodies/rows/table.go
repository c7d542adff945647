/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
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

// listColumn returns the column for the element at index in a named list. The only element of a list gets no index, so
// {"v":[1]} has the same column as {"v":1}. The same goes for the rows of a tensor of shape [n,1].
func listColumn(name string, index, length int) column {
	if length == 1 {
		index = noIndex
	}
	return column{name: name, index: index}
}

// table holds the values of one body in rows and columns. If problem is set, the other fields are empty.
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

// acceptsFeatureNames reports whether configured feature names may be assigned to the columns by position. That
// requires the columns to come from a single list or tensor, whose order is fixed.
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

// frame returns the table without the columns that contain an unreadable cell. It overwrites the table's cells.
func (t table) frame(names []string) Frame {
	if !hasKind(t.cells, cellOdd) {
		return Frame{Names: names, Cells: t.cells, Problem: t.problem}
	}
	problems := make([]Problem, len(names))
	for i, cell := range t.cells {
		if cell.Kind == cellOdd {
			problems[i%len(names)] = Problem(cell.Category)
		}
	}
	frame := Frame{Cells: t.cells[:0]}
	for i, name := range names {
		if problems[i] == ProblemNone {
			frame.Names = append(frame.Names, name)
		} else {
			frame.Omitted = append(frame.Omitted, Omission{Name: name, Problem: problems[i]})
		}
	}
	if len(frame.Names) == 0 {
		return Frame{Problem: problems[0]}
	}
	for i, cell := range t.cells {
		if problems[i%len(names)] == ProblemNone {
			frame.Cells = append(frame.Cells, cell)
		}
	}
	return frame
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
	// record is the body, if that is a plain object that was read as a single row. An object such as
	// {"texts":["a","b"],"lang":"en"} may turn out to be several rows, and [parser.splitRecord] then parses it again.
	record gjson.Result
	// isScalar reports that a response is a bare value rather than a batch of size 1.
	isScalar bool
	// arrays holds the body's lists or tensors. If their lengths differ, a subset may still form a table.
	arrays arraySet
	// declaredRows is the first dimension of the first tensor, or the number of instances or predictions, even if their
	// values cannot be read. It is 0 if the body has neither.
	declaredRows int
}

// likelyRows returns the row count that a body suggests without the other body of its exchange, or 0.
func (l layouts) likelyRows() int {
	if l.preferred.problem == ProblemRagged {
		return l.arrays.commonRowCount()
	}
	return l.preferred.rowCount()
}

// batchRows returns the number of rows of a body that is a batch, and 0 if it may be a single row.
func (l layouts) batchRows() int {
	for _, value := range jsonview.Fields(l.record) {
		if startsWith(value.Raw, "[[") && seriesLength(value) > 1 { // A matrix does not fit into one row.
			return seriesLength(value)
		}
	}
	if l.record.Exists() || l.alternative.isAsLikely {
		return 0
	}
	return l.likelyRows()
}

// alternative is a second way to arrange an ambiguous body in rows. The zero value means that the body is unambiguous.
type alternative struct {
	rowCount int
	// isAsLikely reports that, based on the body alone, this layout is as plausible as the preferred one.
	isAsLikely bool
	// arrange builds the table in this layout. It is a function, because the table is rarely needed.
	arrange func() table
}

func noLayout(problem Problem) layouts {
	return layouts{preferred: table{problem: problem}}
}
