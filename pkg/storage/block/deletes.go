/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"errors"
	"iter"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/internal/parquetfile"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

// errCorruptDeletes replaces the errors of parquet-go, which can quote the file.
var errCorruptDeletes = errors.New("it is corrupt, or could not be downloaded")

// PositionDeletes is a position delete file of Iceberg: https://iceberg.apache.org/spec/#position-delete-files.
type PositionDeletes struct {
	reader           objstore.Reader
	file             *parquetfile.File
	paths, positions *parquet.Column
}

// OpenPositionDeletes reads the footer of a file, which must stay open.
func OpenPositionDeletes(reader objstore.Reader) (deletes *PositionDeletes, err error) {
	defer func() {
		if recover() != nil {
			deletes, err = nil, errCorruptDeletes
		}
	}()
	file, err := parquetfile.Open(reader, reader.Size())
	if err != nil {
		return nil, explainDeletes(err)
	}
	hasKind := func(column *parquet.Column, kind parquet.Kind) bool {
		return column != nil && column.Leaf() && !column.Repeated() && column.Type().Kind() == kind
	}
	paths, positions := file.Root.Column("file_path"), file.Root.Column("pos")
	if !hasKind(paths, parquet.ByteArray) || !hasKind(positions, parquet.Int64) {
		return nil, errCorruptDeletes
	}
	return &PositionDeletes{reader: reader, file: file, paths: paths, positions: positions}, nil
}

// HasOnlyPositions reports whether the file lacks the optional copies of the deleted rows.
func (d *PositionDeletes) HasOnlyPositions() bool {
	return len(d.file.Root.Columns()) == 2
}

// Read calls visit with each deleted row and the path of its data file, which is valid only during the call. It skips
// row numbers that no [Block] has. The file must have count entries.
func (d *PositionDeletes) Read(ctx context.Context, count int64, visit func(path []byte, row uint64)) error {
	var budget parquetfile.Budget
	nextPath, stop := iter.Pull2(parquetfile.Values(ctx, d.reader, d.file, d.paths, &budget))
	defer stop()
	for position, err := range parquetfile.Values(ctx, d.reader, d.file, d.positions, &budget) {
		path, pathErr, _ := nextPath()
		if err != nil || pathErr != nil || path.IsNull() || position.IsNull() || position.Int64() < 0 {
			return explainDeletes(errors.Join(err, pathErr))
		}
		if position.Int64() < maxRows {
			visit(path.ByteArray(), position.Uint64())
		}
		count--
	}
	if count != 0 {
		return errCorruptDeletes
	}
	return nil
}

func explainDeletes(err error) error {
	if limit, isLimit := errors.AsType[parquetfile.LimitError](err); isLimit {
		return limit
	}
	return errCorruptDeletes
}
