/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rows"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// records yields a header, and then rows of the same length. It can be iterated several times. A record is valid only
// until the next one.
type records = iter.Seq2[[]string, error]

// recordSample reads up to [drift.MaxRows] rows of a file that is stored by row. It keeps only the columns that are
// asked for, so its memory depends on neither the length nor the width of the file.
type recordSample struct {
	records records
	// firstColumn is the number of leading columns that are not data.
	firstColumn int
	rowCount    int
	columns     map[int][]rows.Cell
}

// newSampledDataset reads all records once, to count and check them.
func newSampledDataset(source records) (drift.Dataset, error) {
	s := &recordSample{records: source}
	var header []string
	for record, err := range source {
		switch {
		case err != nil:
			return drift.Dataset{}, err
		case header == nil:
			for _, name := range record {
				header = append(header, strings.TrimSpace(strings.TrimPrefix(name, "\uFEFF")))
			}
		default:
			s.rowCount = min(s.rowCount+1, drift.MaxRows)
		}
	}
	if header == nil {
		return drift.Dataset{}, errors.New("the file is empty")
	}
	if header[0] == "" { // The index of a pandas data frame.
		s.firstColumn = 1
	}
	return drift.Dataset{
		Names: header[s.firstColumn:], Untyped: header, Rows: int64(s.rowCount), Cells: s.cells, Preload: s.load,
	}, nil
}

func (s *recordSample) cells(ctx context.Context, column int) iter.Seq2[rows.Cell, error] {
	return func(yield func(rows.Cell, error) bool) {
		if err := s.load(ctx, []int{column}); err != nil {
			yield(rows.Cell{}, err)
			return
		}
		for _, cell := range s.columns[column] {
			if !yield(cell, nil) {
				return
			}
		}
	}
}

// load replaces the kept columns, unless it has these already. It samples with a reservoir, the same rows each time.
func (s *recordSample) load(ctx context.Context, columns []int) error {
	if !slices.ContainsFunc(columns, func(column int) bool { return s.columns[column] == nil }) {
		return nil
	}
	s.columns = nil
	loaded := make(map[int][]rows.Cell)
	for _, column := range columns {
		loaded[column] = make([]rows.Cell, s.rowCount)
	}
	random := rand.New(rand.NewPCG(0, 0))
	count := -1
	for record, err := range s.records {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if count++; count == 0 { // The header.
			continue
		}
		row := random.IntN(count)
		if count <= s.rowCount {
			row = count - 1
		}
		if row >= s.rowCount {
			continue
		}
		if s.firstColumn+slices.Max(columns) >= len(record) {
			return errFileChanged
		}
		for column, cells := range loaded {
			cells[row] = rows.ParseCell(strutil.ValidUTF8(record[s.firstColumn+column]))
			cells[row].Category = strings.Clone(cells[row].Category) // It would keep the whole line in memory.
		}
	}
	if count < s.rowCount {
		return errFileChanged
	}
	s.columns = loaded
	return nil
}

var errFileChanged = errors.New("the file has changed while it was read: run the command again")
