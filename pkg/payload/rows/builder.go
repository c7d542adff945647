/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"bufio"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"
)

const (
	// wholeField is the index of a column that is not one of several in a list.
	wholeField = -1
	// maxNameBytes limits the name of a column.
	maxNameBytes = 1 << 10
	// maxExactInteger is the end of the range in which a float64 holds every integer.
	maxExactInteger = 1 << 53
	// maxInternedStrings and maxInternedBytes limit the strings that a builder shares between cells, and each of them.
	maxInternedStrings = 1 << 13
	maxInternedBytes   = 128
)

// column identifies a column by what the body says. The name is empty if the body has none.
type column struct {
	name  string
	index int
}

// placedCell is a cell with its position. Records may leave fields out, so the width is known only at the end.
type placedCell struct {
	row, column int32
	Cell
}

// frameBuilder reads one body into a Frame. After the first problem, the rest of its contents has no meaning.
type frameBuilder struct {
	isRequest bool
	reading   reading

	columns []column
	placed  []placedCell
	rows    int
	problem Problem
	// otherRows is the number of rows in the other reading, or 0 if there is only one.
	otherRows int
	// isAmbiguous reports that neither reading is the likely one.
	isAmbiguous bool
	tensors     int
	// hasFlatTensors reports whether all tensors fit into one row.
	hasFlatTensors bool
	// hasTensorNames reports that the names are those of the Open Inference Protocol, where each tensor must have one.
	hasTensorNames bool

	// positions finds the columns of records. nextColumn is a guess that saves the lookup.
	positions  map[column]int
	nextColumn int

	// These only save allocations.
	interned map[string]string
	cells    []Cell
	json     []byte
	csv      *bufio.Reader
}

func (b *frameBuilder) reset(how reading) {
	b.reading = how
	b.columns = b.columns[:0]
	b.placed = b.placed[:0]
	b.rows, b.otherRows = 0, 0
	b.tensors = 0
	b.problem = ProblemNone
	b.isAmbiguous, b.hasFlatTensors, b.hasTensorNames = false, true, false
	b.nextColumn = 0
	clear(b.positions)
}

// fail records a problem, unless there is one already.
func (b *frameBuilder) fail(problem Problem) {
	if b.problem == ProblemNone {
		b.problem = problem
	}
}

func (b *frameBuilder) hasFailed() bool {
	return b.problem != ProblemNone
}

func (b *frameBuilder) hasRows(count int) bool {
	return !b.hasFailed() && b.rows == count
}

// takesNames reports whether the columns are those of one list or tensor. Only then is their order the model's.
func (b *frameBuilder) takesNames() bool {
	if len(b.columns) == 1 {
		return b.columns[0].name == "" || b.hasTensorNames
	}
	for i, c := range b.columns {
		if c.name != b.columns[0].name || c.index != i {
			return false
		}
	}
	return true
}

// intern returns text as valid UTF-8 that does not alias the body.
func (b *frameBuilder) intern(text string) string {
	if known, ok := b.interned[text]; ok {
		return known
	}
	owned := strings.ToValidUTF8(strings.Clone(text), "\uFFFD")
	if len(owned) > maxInternedBytes {
		return owned
	}
	if b.interned == nil || len(b.interned) == maxInternedStrings {
		b.interned = make(map[string]string)
	}
	b.interned[owned] = owned
	return owned
}

// addColumns appends the columns of a list with the given width.
func (b *frameBuilder) addColumns(name string, width int) {
	if len(name) > maxNameBytes || width > MaxColumns-len(b.columns) {
		b.fail(ProblemTooLarge)
		return
	}
	name = b.intern(name)
	if width == 1 {
		b.columns = append(b.columns, column{name: name, index: wholeField})
		return
	}
	for i := range width {
		b.columns = append(b.columns, column{name: name, index: i})
	}
}

// dropNumberedNames makes the columns 0, 1, 2 and so on unnamed. That is how pandas writes a frame without names.
func (b *frameBuilder) dropNumberedNames() {
	for i, c := range b.columns {
		if c.name != strconv.Itoa(i) {
			return
		}
	}
	width := len(b.columns)
	b.columns = b.columns[:0]
	b.addColumns("", width)
}

// findColumn returns the position of a field of a record, and adds the column if it is new.
func (b *frameBuilder) findColumn(name string, index int) int {
	wanted := column{name: name, index: index}
	position := b.nextColumn
	if position >= len(b.columns) || b.columns[position] != wanted {
		var isKnown bool
		if position, isKnown = b.positions[wanted]; !isKnown {
			position = b.addField(name, index)
		}
	}
	b.nextColumn = position + 1
	return position
}

func (b *frameBuilder) addField(name string, index int) int {
	b.addColumns(name, 1)
	if b.hasFailed() {
		return 0
	}
	position := len(b.columns) - 1
	b.columns[position].index = index
	if b.positions == nil {
		b.positions = make(map[column]int)
	}
	b.positions[b.columns[position]] = position
	return position
}

// place sets a cell. If it is set twice, the last value counts, as in the JSON parsers of model servers.
func (b *frameBuilder) place(row, position int, cell Cell) {
	b.rows = max(b.rows, row+1)
	if len(b.placed) == MaxCells || b.rows*len(b.columns) > MaxCells {
		b.fail(ProblemTooLarge)
		return
	}
	b.placed = append(b.placed, placedCell{row: int32(row), column: int32(position), Cell: cell})
}

// addElement adds the next element of a tensor, which gets its position from endTensor.
func (b *frameBuilder) addElement(cell Cell) {
	if len(b.placed) == MaxCells {
		b.fail(ProblemTooLarge)
		return
	}
	b.placed = append(b.placed, placedCell{Cell: cell})
}

// endTensor makes columns of the elements from start on. A flat tensor has one dimension, so its width is 1.
func (b *frameBuilder) endTensor(name string, start, width int, isFlat bool) {
	elements := b.placed[start:]
	if len(elements) == 0 {
		b.fail(ProblemEmpty)
	}
	if b.hasFailed() {
		return
	}
	if isFlat && b.reading == otherReading {
		width = len(elements)
	}
	rows := len(elements) / width
	first := len(b.columns)
	b.addColumns(name, width)
	for i := range elements {
		elements[i].row, elements[i].column = int32(i/width), int32(first+i%width)
	}

	b.tensors++
	b.rows = max(b.rows, rows)
	b.hasFlatTensors = b.hasFlatTensors && (isFlat || rows == 1)
}

// endTensors checks that the tensors form a table.
func (b *frameBuilder) endTensors() {
	if b.hasFailed() || b.tensors == 0 {
		return
	}
	if b.hasFlatTensors {
		b.otherRows = 1
		b.isAmbiguous = b.tensors == 1
	}
	if len(b.placed) != b.rows*len(b.columns) {
		b.fail(ProblemRagged)
	}
}

// frame returns the result, which is valid until the next call.
func (b *frameBuilder) frame(names []string) Frame {
	if b.hasFailed() {
		return Frame{Problem: b.problem}
	}
	width := len(b.columns)
	b.cells = slices.Grow(b.cells[:0], b.rows*width)[:b.rows*width]
	clear(b.cells)
	for i := range b.placed {
		placed := &b.placed[i]
		b.cells[int(placed.row)*width+int(placed.column)] = placed.Cell
	}
	return Frame{Names: names, Cells: b.cells}
}

var imagePrefixes = []string{"data:image/", "/9j/", "iVBORw0KGgo", "R0lGOD", "UklGR"}

// textCell returns a category, unless the text is an image in base64: JPEG, PNG, GIF or WebP.
func (b *frameBuilder) textCell(text string) Cell {
	const minImageBytes = 64
	isPrefix := func(prefix string) bool { return strings.HasPrefix(text, prefix) }
	if len(text) >= minImageBytes && slices.ContainsFunc(imagePrefixes, isPrefix) {
		b.fail(ProblemBinary)
		return Cell{}
	}
	return Cell{Kind: CellCategory, Category: b.intern(text)}
}

// decimalCell returns the cell for a number that was parsed from text.
func (b *frameBuilder) decimalCell(number float64, text string) Cell {
	if math.Abs(number) >= maxExactInteger && strings.Trim(text, "-0123456789") == "" {
		return b.textCell(text)
	}
	return numberCell(number)
}

func numberCell(number float64) Cell {
	if math.IsNaN(number) || math.IsInf(number, 0) {
		return Cell{}
	}
	return Cell{Kind: CellNumber, Number: number}
}

func boolCell(value bool) Cell {
	if value {
		return numberCell(1)
	}
	return numberCell(0)
}

func intCell(value int64) Cell {
	if value >= maxExactInteger || value <= -maxExactInteger {
		return Cell{Kind: CellCategory, Category: strconv.FormatInt(value, 10)}
	}
	return numberCell(float64(value))
}

func uintCell(value uint64) Cell {
	if value >= maxExactInteger {
		return Cell{Kind: CellCategory, Category: strconv.FormatUint(value, 10)}
	}
	return numberCell(float64(value))
}

// float32Cell returns the shortest decimal of a float32. So 5.1 is the same number in JSON and in a binary tensor,
// and not 5.099999904632568.
func float32Cell(value float32) Cell {
	number := float64(value)
	if number == math.Trunc(number) || math.IsNaN(number) {
		return numberCell(number)
	}
	var buffer [32]byte
	number, _ = strconv.ParseFloat(rawjson.View(strconv.AppendFloat(buffer[:0], number, 'e', -1, 32)), 64) // It is valid.
	return numberCell(number)
}
