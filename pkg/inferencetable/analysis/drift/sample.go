/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package drift finds the features and outputs of a predictive model whose values are unusual.
//
// Rows go into a Sample, which is reduced to a Summary. Compare evaluates one summary against the summaries of earlier
// days, and returns a Report. See docs/table/drift.md for the rule.
package drift

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// MaxRows is the number of rows that a Sample holds.
	MaxRows = 10_000
	// MaxColumns is the number of features that a Sample holds. Up to maxOutputs outputs come on top.
	MaxColumns = 500

	maxOutputs = 20
	// Each column of a Sample can store ownCategories distinct strings. Further strings draw on sharedCategories, a
	// budget for all columns together.
	ownCategories    = 100
	sharedCategories = 50_000
	// maxCategoryBytes is the length to which a string is abridged.
	maxCategoryBytes = 100
	// maxNameBytes bounds a column's name. A column with a longer name is omitted.
	maxNameBytes = 256
)

// Column identifies a feature or an output.
type Column struct {
	Name   string `json:"name"`
	Output bool   `json:"output,omitempty"`
}

// Value is a number, a category or missing. The zero value is missing.
type Value struct {
	category string
	number   float64
	isNumber bool
}

// Number returns a numeric value. NaN is missing. Infinities are numbers beyond every range.
func Number(number float64) Value {
	if math.IsNaN(number) {
		return Value{}
	}
	if number == 0 {
		return Value{isNumber: true} // Drops the sign of -0.
	}
	return Value{number: number, isNumber: true}
}

// Category returns a categorical value, such as "red" or "true". The empty string is missing. A string of more than 100
// bytes is abridged, and ends in a checksum that distinguishes it from others with its prefix.
func Category(category string) Value {
	if len(category) > maxCategoryBytes {
		checksum := fmt.Sprintf("… %08x", hashCategory(category))
		category = strutil.Clip(category, maxCategoryBytes-len(checksum)) + checksum
	}
	return Value{category: category}
}

// redactedCategory marks a value that redaction has removed. The marker is invalid UTF-8, so no real category equals
// it.
const redactedCategory = "\xff"

func (v Value) isMissing() bool {
	return !v.isNumber && v.category == ""
}

// Cell is the value of one column in one row.
type Cell struct {
	Column Column
	Value  Value
}

// Sample collects the rows of one period. The zero value is an empty sample. It takes 8 bytes per cell and 2 more
// per category, so hold one Sample at a time, and then keep only its Summary. It is not safe for concurrent use.
type Sample struct {
	columns []*sampleColumn
	byName  map[Column]*sampleColumn
	outputs int
	// shared counts the strings that draw on sharedCategories.
	shared int
	// omitted is true if a column exceeded MaxColumns, maxOutputs or maxNameBytes.
	omitted bool
	// numbers is indexed by row, and then like columns. It holds NaN for a cell without a number, and a row may end early.
	numbers [][]float64
	// batches holds the index of each row's request in batchSizes, which counts the rows of the requests.
	batches, batchSizes []uint16
	requests            map[string]uint16
	// parts holds the part of the period that each row falls in. An ID, such as a session's, tends to occur in only one
	// part, whereas a category recurs.
	parts []uint16
	// buffer is reused by add.
	buffer []float64
}

// sampleColumn stores one column's strings.
type sampleColumn struct {
	Column
	// index is the position in Sample.columns.
	index int
	// codes holds 1 + the index of the row's string in categories, 0 for a row without a string, or otherCode. It ends at
	// the last row with a string.
	codes      []uint16
	categories []string
	codeOf     map[string]uint16
	// redacted counts the redacted values, which are stored as missing.
	redacted int
}

func (c *sampleColumn) codeAt(row int) uint16 {
	if row >= len(c.codes) {
		return 0
	}
	return c.codes[row]
}

// otherCode marks a string that was not stored, because the limits on distinct strings were reached.
const otherCode = math.MaxUint16

// Rows returns the number of rows in the sample.
func (s *Sample) Rows() int {
	return len(s.batches)
}

// Add adds a row, or returns false if the sample already holds MaxRows rows. The caller must sample the rows evenly
// over the period. request identifies the row's request: rows of one batch must share it, because they may be
// correlated. An empty request marks an independent row. A column without a cell is missing in this row. Add keeps no
// reference to its arguments.
func (s *Sample) Add(request string, cells []Cell) bool {
	if s.Rows() == MaxRows {
		return false
	}
	columns := make([]*sampleColumn, len(cells))
	values := packedCells{numbers: make([]float64, len(cells)), categories: make([]string, len(cells))}
	var isSet [MaxColumns + maxOutputs]bool
	for i, cell := range cells {
		// If a row names a column twice, the first value wins.
		if c := s.column(i, cell.Column); c != nil && !cell.Value.isMissing() && !isSet[c.index] {
			columns[i], isSet[c.index] = c, true
		}
		values.numbers[i], values.categories[i] = math.NaN(), cell.Value.category
		if cell.Value.isNumber {
			values.numbers[i] = cell.Value.number
		}
	}
	// IDs are detected as strings that occur in only one time slice (part) of the period. These rows carry no timestamps,
	// so treat each request as its own slice.
	batch := s.batch(request)
	s.add(batch, batch, columns, &values)
	return true
}

// add adds a row. columns has the column of each cell, or nil to skip the cell. The sample takes over cells.numbers and
// may reorder it, because a copy would double the memory.
func (s *Sample) add(part, batch uint16, columns []*sampleColumn, cells *packedCells) {
	for i, category := range cells.categories {
		if category != "" && columns[i] != nil {
			s.setCategory(columns[i], s.Rows(), category)
		}
	}
	if !slices.Equal(columns, s.columns) {
		s.buffer = resize(s.buffer, len(s.columns))
		for i := range s.buffer {
			s.buffer[i] = math.NaN()
		}
		for i, column := range columns {
			if column != nil {
				s.buffer[column.index] = cells.numbers[i]
			}
		}
		cells.numbers = resize(cells.numbers, len(s.buffer))
		copy(cells.numbers, s.buffer)
	}
	s.numbers = append(s.numbers, cells.numbers)
	s.parts = append(s.parts, part)
	s.batches = append(s.batches, batch)
	s.batchSizes[batch]++
}

// resize returns a slice of n arbitrary elements, in the memory of buffer if they fit.
func resize[T any](buffer []T, n int) []T {
	if cap(buffer) < n {
		return make([]T, n)
	}
	return buffer[:n]
}

// batch finds or adds a request, and returns its index in batchSizes.
func (s *Sample) batch(request string) uint16 {
	if batch, ok := s.requests[request]; ok {
		return batch
	}
	batch := uint16(len(s.batchSizes))
	s.batchSizes = append(s.batchSizes, 0)
	if request != "" {
		if s.requests == nil {
			s.requests = map[string]uint16{}
		}
		s.requests[strings.Clone(request)] = batch
	}
	return batch
}

// column finds or adds the named column. position is its likely index in s.columns, which saves a map lookup. It
// returns nil if a new column would exceed MaxColumns, maxOutputs or maxNameBytes.
func (s *Sample) column(position int, name Column) *sampleColumn {
	if position < len(s.columns) && s.columns[position].Column == name {
		return s.columns[position]
	}
	if column, ok := s.byName[name]; ok {
		return column
	}

	full := len(s.columns)-s.outputs == MaxColumns
	if name.Output {
		full = s.outputs == maxOutputs
	}
	if full || len(name.Name) > maxNameBytes {
		s.omitted = true
		return nil
	}
	if name.Output {
		s.outputs++
	}
	if s.byName == nil {
		s.byName = map[Column]*sampleColumn{}
	}
	name.Name = strings.Clone(name.Name)
	column := &sampleColumn{Column: name, index: len(s.columns)}
	s.byName[name] = column
	s.columns = append(s.columns, column)
	return column
}

func (s *Sample) setCategory(c *sampleColumn, row int, category string) {
	if category == redactedCategory {
		c.redacted++
		return
	}
	for len(c.codes) < row {
		c.codes = append(c.codes, 0)
	}
	c.codes = append(c.codes, s.code(c, category))
}

func (s *Sample) code(c *sampleColumn, category string) uint16 {
	if code, ok := c.codeOf[category]; ok {
		return code
	}
	needsShared := len(c.categories) >= ownCategories
	if needsShared && s.shared == sharedCategories {
		return otherCode
	}
	if needsShared {
		s.shared++
	}
	if c.codeOf == nil {
		c.codeOf = map[string]uint16{}
	}
	category = strings.Clone(category)
	c.categories = append(c.categories, category)
	c.codeOf[category] = uint16(len(c.categories))
	return uint16(len(c.categories))
}
