/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/rows"
)

// referenceFile is the open file of --reference.
type referenceFile struct {
	drift.Dataset
	io.Closer
	// notes name the columns that cannot be read.
	notes []string
}

func openReference(path string) (*referenceFile, error) {
	open := openParquet
	if strings.EqualFold(filepath.Ext(path), ".csv") {
		open = openCSV
	}
	f, err := open(path)
	if err == nil && f.Rows == 0 {
		f.Close()
		return nil, errors.New("the file has no rows: use one with your training data")
	}
	return f, err
}

func openParquet(path string) (*referenceFile, error) {
	reader, err := flatparquet.Open(path)
	if err != nil {
		return nil, err
	}
	f := &referenceFile{Closer: reader}
	var columns []flatparquet.Column
	for _, column := range reader.Columns() {
		if column.Unsupported != "" {
			f.notes = append(f.notes, fmt.Sprintf("Note: the column %s of the reference cannot be read, because %s",
				strutil.Preview(column.Name), column.Unsupported))
			f.Unreadable = append(f.Unreadable, column.Name)
			continue
		}
		if column.IsDecimal { // JSON has decimals as numbers or as strings.
			f.Untyped = append(f.Untyped, column.Name)
		}
		f.Names = append(f.Names, column.Name)
		columns = append(columns, column)
	}
	f.Rows = reader.NumRows()
	f.Cells = func(ctx context.Context, column int) iter.Seq2[rows.Cell, error] {
		return reader.Values(ctx, columns[column])
	}
	return f, nil
}

func openCSV(path string) (*referenceFile, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	header, records, err := sampleCSV(csv.NewReader(file))
	if err != nil {
		file.Close()
		return nil, fmt.Errorf("read %s as CSV with a header: %w", path, err)
	}
	first := 0
	if header[0] == "" { // The index of a pandas data frame.
		first = 1
	}
	cells := func(_ context.Context, column int) iter.Seq2[rows.Cell, error] {
		return func(yield func(rows.Cell, error) bool) {
			for _, record := range records {
				if !yield(rows.ParseCell(strutil.ValidUTF8(record[first+column])), nil) {
					return
				}
			}
		}
	}
	dataset := drift.Dataset{Names: header[first:], Untyped: header, Rows: int64(len(records)), Cells: cells}
	return &referenceFile{Dataset: dataset, Closer: file}, nil
}

// sampleCSV keeps up to drift.MaxRows records by reservoir sampling, the same ones each time.
func sampleCSV(reader *csv.Reader) (header []string, records [][]string, err error) {
	if header, err = reader.Read(); err != nil {
		return nil, nil, err
	}
	for i, name := range header {
		header[i] = strings.TrimSpace(strings.TrimPrefix(name, "\uFEFF"))
	}
	random := rand.New(rand.NewPCG(0, 0))
	for count := 1; ; count++ {
		record, err := reader.Read()
		switch index := random.IntN(count); {
		case errors.Is(err, io.EOF):
			return header, records, nil
		case err != nil:
			return nil, nil, err
		case count <= drift.MaxRows:
			records = append(records, record)
		case index < drift.MaxRows:
			records[index] = record
		}
	}
}
