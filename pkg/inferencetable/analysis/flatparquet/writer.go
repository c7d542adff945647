/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flatparquet

import (
	"io"

	"github.com/parquet-go/parquet-go"
)

const (
	// rowGroupBytes bounds the uncompressed values that wait in memory for the end of their row group.
	rowGroupBytes = 32 << 20
	// pageBudgetBytes is divided among the open pages of all columns.
	pageBudgetBytes = 4 << 20
	minPageBytes    = 2 << 10
	maxPageBytes    = 256 << 10
	// batchBytes is how many bytes of values are passed to parquet-go at once.
	batchBytes = 32 << 10
)

// Field is a column to write. Every column can have missing values, which are NULL.
type Field struct {
	Name string
	// Kind is Number for DOUBLE, Text for STRING, or Time for a TIMESTAMP in UTC.
	Kind Kind
	// IsExtra is stored in the file's footer, and comes back as [Column.IsExtra]. Other programs ignore it.
	IsExtra bool
}

// extraKeyPrefix and the name of an extra column form a key in the footer's metadata.
const extraKeyPrefix = "sidenote.extra."

// Writer writes a file with the plain encoding, data pages of version 1 and Snappy, which every reader supports. It
// holds one row group in memory.
type Writer struct {
	file   fileWriter
	fields []Field

	batch  []parquet.Row
	values []parquet.Value
	// batchedBytes and groupBytes are the sizes of the values in the batch, and in the row group before the batch.
	batchedBytes, groupBytes int
}

// fileWriter is the part of parquet.GenericWriter that a Writer uses. As an interface, it saves each importer from
// compiling Parquet's generic types again.
type fileWriter interface {
	parquet.RowWriter
	Flush() error
	Close() error
}

// NewWriter starts a file. It needs at least one field, and their names must differ.
func NewWriter(out io.Writer, fields []Field) *Writer {
	root := orderedGroup{Group: make(parquet.Group)}
	for _, field := range fields {
		var node parquet.Node
		switch field.Kind {
		case Number:
			node = parquet.Leaf(parquet.DoubleType)
		case Text:
			node = parquet.String()
		case Time:
			node = parquet.Timestamp(parquet.Microsecond)
		}
		node = parquet.Optional(parquet.Encoded(node, &parquet.Plain))
		root.Group[field.Name] = node
		root.fields = append(root.fields, parquet.Group{field.Name: node}.Fields()...)
	}

	file := parquet.NewGenericWriter[any](out,
		parquet.NewSchema("rows", root),
		parquet.Compression(&parquet.Snappy),
		parquet.DataPageVersion(1),
		parquet.DataPageStatistics(false),
		parquet.PageBufferSize(min(max(pageBudgetBytes/len(fields), minPageBytes), maxPageBytes)),
	)
	for _, field := range fields {
		if field.IsExtra {
			file.SetKeyValueMetadata(extraKeyPrefix+field.Name, "true")
		}
	}
	return &Writer{file: file, fields: fields}
}

// orderedGroup keeps the order of its fields. A parquet.Group would sort them by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field {
	return g.fields
}

// Write appends a row, which has one value for each field: of the field's kind, or missing. It does not keep the slice.
// After an error, the file is unusable.
func (w *Writer) Write(row []Value) error {
	for i, value := range row {
		w.values = append(w.values, encodeValue(value, i))
		w.batchedBytes += 8 + len(value.Text)
	}
	if w.batchedBytes < batchBytes {
		return nil
	}
	return w.writeBatch()
}

func encodeValue(value Value, column int) parquet.Value {
	switch value.Kind {
	case Number:
		return parquet.DoubleValue(value.Number).Level(0, 1, column)
	case Text:
		return parquet.ByteArrayValue([]byte(value.Text)).Level(0, 1, column)
	case Time:
		return parquet.Int64Value(int64(value.Number)).Level(0, 1, column)
	default:
		return parquet.NullValue().Level(0, 0, column)
	}
}

func (w *Writer) writeBatch() error {
	w.batch = w.batch[:0]
	for start := 0; start < len(w.values); start += len(w.fields) {
		w.batch = append(w.batch, w.values[start:start+len(w.fields)])
	}
	if _, err := w.file.WriteRows(w.batch); err != nil {
		return err
	}
	w.groupBytes += w.batchedBytes
	w.values, w.batchedBytes = w.values[:0], 0
	if w.groupBytes < rowGroupBytes {
		return nil
	}
	w.groupBytes = 0
	return w.file.Flush()
}

// Close completes the file. It does not close the underlying writer.
func (w *Writer) Close() error {
	if err := w.writeBatch(); err != nil {
		return err
	}
	return w.file.Close()
}
