/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/analysis/flatparquet"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/rows"
)

// referenceFile is the open file of --reference.
type referenceFile struct {
	drift.Dataset
	// notes name the columns that cannot be read.
	notes []string

	reader  *flatparquet.Reader
	columns []flatparquet.Column
}

func openReference(path string) (*referenceFile, error) {
	reader, err := flatparquet.Open(path)
	if err != nil {
		return nil, err
	}
	f := &referenceFile{reader: reader}
	f.Dataset = drift.Dataset{Rows: reader.NumRows(), Cells: f.cells}
	if f.Rows == 0 {
		f.close()
		return nil, errors.New("the file has no rows: use one with your training data")
	}
	for _, column := range reader.Columns() {
		if column.Unsupported != "" {
			f.notes = append(f.notes, fmt.Sprintf("Note: the column %s of the reference is ignored, because %s",
				strutil.Preview(column.Name), column.Unsupported))
			continue
		}
		f.Names = append(f.Names, column.Name)
		f.columns = append(f.columns, column)
	}
	return f, nil
}

func (f *referenceFile) close() {
	_ = f.reader.Close() // The file was only read.
}

func (f *referenceFile) cells(ctx context.Context, column int) iter.Seq2[rows.Cell, error] {
	return f.reader.Values(ctx, f.columns[column])
}
