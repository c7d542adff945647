/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

// recordSample reads up to [drift.MaxRows] rows of a spreadsheet. It keeps only the columns that are
// asked for, so its memory depends on neither the length nor the width of the file.
type recordSample struct {
	sheet *spreadsheet.Sheet
	// positions has the index in the sheet of each column of the data set.
	positions []int
	rowCount  int
	columns   map[int][]rows.Cell
}

// newSampledDataset reads all records once, to count and check them.
func newSampledDataset(sheet *spreadsheet.Sheet) (drift.Dataset, error) {
	s := &recordSample{sheet: sheet}
	for _, err := range sheet.Rows() {
		if err != nil {
			return drift.Dataset{}, err
		}
		s.rowCount = min(s.rowCount+1, drift.MaxRows)
	}
	// Columns without a name are a margin, or the index of a pandas data frame.
	var names []string
	for i, name := range sheet.Header {
		if name != "" {
			names, s.positions = append(names, name), append(s.positions, i)
		}
	}
	return drift.Dataset{
		Names: names, Untyped: names, IsSpreadsheet: true, Rows: int64(s.rowCount), Cells: s.cells, Preload: s.load,
	}, nil
}

func (s *recordSample) cells(ctx context.Context, column int) iter.Seq2[rows.Cell, error] {
	return func(yield func(rows.Cell, error) bool) {
		if s.columns[column] == nil {
			if err := s.load(ctx, []drift.WantedColumn{{Index: column, IsNumeric: true}}); err != nil {
				yield(rows.Cell{}, err)
				return
			}
		}
		for _, cell := range s.columns[column] {
			if !yield(cell, nil) {
				return
			}
		}
	}
}

// load replaces the kept columns. It samples with a reservoir, the same rows each time.
func (s *recordSample) load(ctx context.Context, columns []drift.WantedColumn) error {
	s.columns = nil
	loaded := make(map[int][]rows.Cell)
	for _, column := range columns {
		loaded[column.Index] = make([]rows.Cell, s.rowCount)
	}
	random := rand.New(rand.NewPCG(0, 0))
	count := 0
	for record, err := range s.sheet.Rows() {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		count++
		row := random.IntN(count)
		if count <= s.rowCount {
			row = count - 1
		}
		if row >= s.rowCount {
			continue
		}
		for _, column := range columns {
			position := s.positions[column.Index]
			if loaded[column.Index][row], err = s.parse(record.Cells[position], column); err != nil {
				return fmt.Errorf("line %d, column %.100q: %w", record.Line, s.sheet.Header[position], err)
			}
		}
		if count == 1 && isCaption(loaded, columns) {
			return fmt.Errorf("line %d has texts where the traffic has numbers: if it holds units or a second header, "+
				"remove it", record.Line)
		}
	}
	if count < s.rowCount {
		return errFileChanged
	}
	s.columns = loaded
	return nil
}

// isCaption reports whether the first row has no number in the numeric columns, and a text in several of them.
func isCaption(loaded map[int][]rows.Cell, columns []drift.WantedColumn) bool {
	texts := 0
	for _, column := range columns {
		switch cell := loaded[column.Index][0]; {
		case !column.IsNumeric:
		case cell.Kind == rows.CellNumber:
			return false
		case cell.Kind == rows.CellCategory && !drift.IsMissingMark(cell.Category) && !spreadsheet.IsNumber(cell.Category):
			texts++
		}
	}
	return texts > 1
}

// parse converts a cell. In a numeric column, it accepts all spellings of a number, a boolean and a time.
func (s *recordSample) parse(text string, column drift.WantedColumn) (cell rows.Cell, err error) {
	if err := spreadsheet.CheckCalculated(text); err != nil {
		return rows.Cell{}, err
	}
	if err := spreadsheet.CheckResult(text); err != nil && column.IsNumeric && !drift.IsMissingMark(text) {
		return rows.Cell{}, err
	}
	position := s.positions[column.Index]
	if column.IsNumeric {
		if text, err = s.sheet.Number(text, position); err != nil {
			return rows.Cell{}, err
		}
	}
	cell = rows.ParseCell(text)
	// pandas writes milliseconds. These would be within months of 1970, and at no full second.
	if column.IsTime && cell.Kind == rows.CellNumber && math.Abs(cell.Number) < 1e10 && math.Mod(cell.Number, 1000) != 0 {
		return rows.Cell{}, fmt.Errorf("%s is a number, but the traffic has dates: write it as YYYY-MM-DD", text)
	}
	if cell.Kind == rows.CellCategory && column.IsNumeric {
		if value, isBool := spreadsheet.Bool(text); isBool {
			return rows.BoolCell(value), nil
		}
		if t, isTime, err := s.sheet.Time(text, position); isTime || err != nil {
			return rows.NumberCell(float64(t.UnixMilli())), err
		}
	}
	cell.Category = strings.Clone(spreadsheet.Category(cell.Category)) // It would keep the whole line in memory.
	return cell, nil
}

var errFileChanged = errors.New("the file has changed while it was read: run the command again")
