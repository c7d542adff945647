/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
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
	switch strings.ToLower(filepath.Ext(path)) {
	case ".csv", ".tsv", ".txt", ".xlsx", ".xlsm", ".xls", ".ods":
		open = openSpreadsheet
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
		if column.IsExtra { // An export's further lists and attributes have no counterpart in the traffic.
			continue
		}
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

func openSpreadsheet(path string) (*referenceFile, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	dataset, err := readSpreadsheet(file)
	if err != nil {
		file.Close()
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return &referenceFile{Dataset: dataset, Closer: file}, nil
}

func readSpreadsheet(file *os.File) (drift.Dataset, error) {
	info, err := file.Stat()
	if err != nil {
		return drift.Dataset{}, err
	}
	sheet, err := spreadsheet.Open(io.NewSectionReader(file, 0, info.Size()))
	if err != nil {
		return drift.Dataset{}, err
	}
	return newSampledDataset(sheet)
}
