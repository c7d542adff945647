/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxRowGroupBytes bounds the uncompressed size of a row group, whose pages stay in memory until it is complete. A
	// head segment usually fits into one.
	maxRowGroupBytes = 96 << 20
	// shortPageBytes is the size of a page of a scalar or label column.
	shortPageBytes = 64 << 10
)

// Writer writes exchanges to a file in the order in which they are appended. It holds at most one row group in memory.
// It is not safe for concurrent use, and must be discarded after an error. It needs no Close to release resources.
type Writer struct {
	schema  fileSchema
	file    *parquet.GenericWriter[any]
	columns []columnWriter
	// output is the destination of the Parquet writer. closeWithIndex redirects it to a buffer.
	output *redirector
	// index builds the search index. It is nil for a file without a search index.
	index *indexWriter

	groupBytes    int64
	maxGroupBytes int64
}

type redirector struct {
	io.Writer
}

// newIndexedWriter returns a Writer for a file of the table, which has an index.
func newIndexedWriter(output io.Writer, kind table.FileKind) *Writer {
	w := NewWriter(output, kind)
	w.index = &indexWriter{setRows: make(map[*table.Column]uint32)}
	return w
}

// NewWriter returns a Writer for a new file without an index.
func NewWriter(output io.Writer, kind table.FileKind) *Writer {
	schema := schemas[kind]
	codec := new(zstdCodec)
	options := []parquet.WriterOption{
		schema.parquet,
		parquet.Compression(codec),
		parquet.PageBufferSize(shortPageBytes),
		parquet.DataPageStatistics(false),
		// fastparquet cannot read a map from pages of version 2.
		parquet.DataPageVersion(1),
		parquet.BloomFilters(parquet.SplitBlockFilter(bitsPerConversation, table.ConversationIDColumn.Name)),
	}
	for _, column := range schema.columns {
		if !hasBounds(column) {
			options = append(options, parquet.SkipPageBounds(column.Name))
		}
	}

	w := &Writer{schema: schema, output: &redirector{Writer: output}, maxGroupBytes: maxRowGroupBytes}
	w.file = parquet.NewGenericWriter[any](w.output, options...)
	leafWriters := w.file.ColumnWriters()
	for _, column := range schema.columns {
		leaves := schema.layout[column]
		first := leafWriters[leaves[0]]
		switch {
		case column.Type == table.TypeMap:
			w.columns = append(w.columns, &mapWriter{column: column, keys: first, values: leafWriters[leaves[1]]})
		case column.IsShort():
			w.columns = append(w.columns, &shortWriter{column: column, leaf: first})
		default:
			w.columns = append(w.columns, &longWriter{column: column, leaf: first, codec: codec})
		}
	}
	return w
}

// Append adds a sanitized copy of x. The bytes of its binary bodies must not be modified until Close.
func (w *Writer) Append(x *table.Exchange) error {
	// Sanitize the row, because one string with invalid UTF-8 would make DuckDB reject the whole file.
	sanitized := *x
	sanitized.Sanitize()
	return w.appendSanitized(&sanitized)
}

func (w *Writer) appendSanitized(x *table.Exchange) error {
	for i, column := range w.columns {
		if err := column.append(x); err != nil {
			return fmt.Errorf("write column %s: %w", w.schema.columns[i].Name, err)
		}
	}
	if w.index != nil {
		w.index.append(x)
	}
	// A client can send a path of many KiB, and each distinct one is kept in a dictionary until its row group is complete.
	w.groupBytes += x.SizeBytes() + x.ShortStringBytes()
	if w.groupBytes >= w.maxGroupBytes {
		return w.flushRowGroup()
	}
	return nil
}

// SetProperty sets an entry of the file's key-value metadata, such as [ReportProperty], at any time before Close.
func (w *Writer) SetProperty(key, value string) {
	w.file.SetKeyValueMetadata(key, value)
}

// Close completes the file, which is valid even without rows. It does not close the output.
func (w *Writer) Close() error {
	if err := w.flushRowGroup(); err != nil {
		return err
	}
	w.SetProperty(versionProperty, strconv.Itoa(FormatVersion))
	closeFile := w.file.Close
	if w.index != nil && w.index.fileRows > 0 {
		closeFile = w.closeWithIndex
	}
	if err := closeFile(); err != nil {
		return fmt.Errorf("write footer: %w", err)
	}
	return nil
}

// closeWithIndex finishes the file, and inserts the search index before Parquet's page indexes, which must stay near
// the footer. parquet-go cannot leave a gap, so its last output is buffered, and the footer's offsets are corrected.
func (w *Writer) closeWithIndex() error {
	indexOffset := w.file.File().Size()
	index, indexLocator := w.index.finish(indexOffset)

	output := w.output.Writer
	var tail bytes.Buffer
	w.output.Writer = &tail
	if err := w.file.Close(); err != nil {
		return err
	}
	// tail holds what Close just wrote. It begins with the end of the last row group, which parquet-go had buffered.
	rowGroupEnd := tail.Next(tail.Len() - int(w.file.File().Size()-indexOffset))
	trailer := tail.Bytes()[tail.Len()-trailerBytes:]
	pageIndexes := tail.Next(tail.Len() - trailerBytes - int(binary.LittleEndian.Uint32(trailer)))

	metadata := w.file.File().Metadata()
	for _, group := range metadata.RowGroups {
		for i := range group.Columns {
			// A column without bounds has no column index.
			if group.Columns[i].ColumnIndexOffset != 0 {
				group.Columns[i].ColumnIndexOffset += int64(w.index.size)
			}
			group.Columns[i].OffsetIndexOffset += int64(w.index.size)
		}
	}
	footer, err := thrift.Marshal(new(thrift.CompactProtocol), metadata)
	if err != nil {
		return err
	}
	footer = indexLocator.appendTo(footer)
	binary.LittleEndian.PutUint32(trailer, uint32(len(footer)))

	for _, part := range slices.Concat([][]byte{rowGroupEnd}, index, [][]byte{pageIndexes, footer, trailer}) {
		if _, err := output.Write(part); err != nil {
			return err
		}
	}
	return nil
}

func (w *Writer) flushRowGroup() error {
	for i, column := range w.columns {
		if err := column.flush(); err != nil {
			return fmt.Errorf("write column %s: %w", w.schema.columns[i].Name, err)
		}
	}
	w.groupBytes = 0
	if err := w.file.Flush(); err != nil {
		return fmt.Errorf("write row group: %w", err)
	}
	return nil
}

type columnWriter interface {
	append(x *table.Exchange) error
	// flush passes the values that append has buffered to parquet-go.
	flush() error
}

// shortWriter writes a scalar or label column, and leaves it to parquet-go where a page ends.
type shortWriter struct {
	column *table.Column
	leaf   *parquet.ColumnWriter

	// batch buffers the next rows, because each call of parquet-go is expensive.
	batch      []parquet.Value
	batchBytes int
}

func (w *shortWriter) append(x *table.Exchange) error {
	const maxBatchRows = 64

	if value, isSet := w.column.Get(x); isSet {
		w.batch = append(w.batch, parquetValue(w.column, value))
		w.batchBytes += len(value.Text)
	} else {
		w.batch = append(w.batch, parquet.NullValue())
	}
	if len(w.batch) < maxBatchRows && w.batchBytes < shortPageBytes {
		return nil
	}
	return w.flush()
}

func (w *shortWriter) flush() error {
	// Skip an empty batch: parquet-go would add an offset to the address of a nil slice, which the race detector forbids.
	if len(w.batch) == 0 {
		return nil
	}
	_, err := w.leaf.WriteRowValues(w.batch)
	w.batch = w.batch[:0]
	w.batchBytes = 0
	return err
}

// mapWriter writes the entries of each map sorted by key, because readers compare maps as lists.
type mapWriter struct {
	column       *table.Column
	keys, values *parquet.ColumnWriter

	// These buffers are reused from row to row.
	entries          []table.Value
	keyRow, valueRow []parquet.Value
}

func (w *mapWriter) append(x *table.Exchange) error {
	w.entries = w.entries[:0]
	w.column.Values(x, func(entry table.Value) { w.entries = append(w.entries, entry) })
	slices.SortFunc(w.entries, func(a, b table.Value) int { return strings.Compare(a.Key, b.Key) })

	w.keyRow = w.keyRow[:0]
	w.valueRow = w.valueRow[:0]
	for i, entry := range w.entries {
		// Repetition level 0 begins a row, and 1 continues it.
		repetition := min(i, 1)
		w.keyRow = append(w.keyRow, stringValue(entry.Key).Level(repetition, 1, 0))
		w.valueRow = append(w.valueRow, stringValue(entry.Text).Level(repetition, 1, 0))
	}
	if len(w.entries) == 0 {
		w.keyRow = append(w.keyRow, parquet.NullValue())
		w.valueRow = append(w.valueRow, parquet.NullValue())
	}

	if _, err := w.keys.WriteRowValues(w.keyRow); err != nil {
		return err
	}
	_, err := w.values.WriteRowValues(w.valueRow)
	return err
}

func (w *mapWriter) flush() error {
	return nil
}

// longWriter writes a text or body column. It collects the values of a page without copying them, so that it can choose
// the size of each page.
type longWriter struct {
	column *table.Column
	leaf   *parquet.ColumnWriter
	codec  *zstdCodec

	// rows holds the page's values including NULL, and texts only those that are not NULL.
	rows      []parquet.Value
	texts     []string
	pageBytes int
}

func (w *longWriter) append(x *table.Exchange) error {
	value, isSet := w.column.Get(x)
	if w.isFull(value.Text) {
		if err := w.flush(); err != nil {
			return err
		}
	}
	if !isSet {
		w.rows = append(w.rows, parquet.NullValue())
		return nil
	}
	w.rows = append(w.rows, parquetValue(w.column, value))
	w.texts = append(w.texts, value.Text)
	w.pageBytes += len(value.Text)
	return nil
}

// isFull reports whether the page should end before the next value, which is empty for NULL.
func (w *longWriter) isFull(next string) bool {
	const (
		smallPageBytes = 256 << 10
		largePageBytes = 8 << 20
		maxPageBytes   = 16 << 20
		maxPageRows    = 16 << 10
		// A page may exceed largePageBytes to hold minValues bodies, because repeated chat history compresses only within a
		// page. maxValues limits the bodies in a large page.
		minValues = 15
		maxValues = 256
	)

	limit := min(max(minValues*len(next), largePageBytes), maxPageBytes)
	switch {
	case len(w.rows) >= maxPageRows:
		return true
	case next == "" || w.pageBytes < smallPageBytes:
		return false
	case w.pageBytes+len(next) > limit || len(w.texts) >= maxValues:
		return true
	default:
		return !repeatsRecent(next, w.texts)
	}
}

// repeatsRecent guesses whether much of a text is in one of the last few earlier texts, by a sample from its middle.
func repeatsRecent(text string, earlier []string) bool {
	const sampleBytes = 32
	// maxCompared is how many earlier texts are searched. One is not enough, because the rows of different conversations
	// can interleave, as in the unsorted results of a traffic replay.
	const maxCompared = 8

	sample := text[len(text)/2:]
	sample = sample[:min(len(sample), sampleBytes)]
	for _, other := range slices.Backward(earlier[max(len(earlier)-maxCompared, 0):]) {
		// A resent history usually keeps its offset, which spares the search.
		isAtSameOffset := strings.HasPrefix(other[min(len(text)/2, len(other)):], sample)
		if isAtSameOffset || strings.Contains(other, sample) {
			return true
		}
	}
	return false
}

func (w *longWriter) flush() error {
	if w.pageBytes > maxFastBytes {
		last := len(w.texts) - 1
		w.codec.hasNoRepeats = !repeatsRecent(w.texts[last], w.texts[:last])
		defer func() { w.codec.hasNoRepeats = false }()
	}
	if _, err := w.leaf.WriteRowValues(w.rows); err != nil {
		return err
	}
	clear(w.rows)
	clear(w.texts)
	w.rows = w.rows[:0]
	w.texts = w.texts[:0]
	w.pageBytes = 0
	return w.leaf.Flush()
}

// parquetValue converts a value that is not NULL, for any column but a map.
func parquetValue(column *table.Column, value table.Value) parquet.Value {
	if column == table.TimeColumn {
		return parquet.Int64Value(value.Int)
	}
	switch column.Type {
	case table.TypeFloat:
		return parquet.DoubleValue(value.Float()).Level(0, 1, 0)
	case table.TypeInt, table.TypeTimestamp:
		return parquet.Int64Value(value.Int).Level(0, 1, 0)
	case table.TypeBool:
		return parquet.BooleanValue(value.Int != 0).Level(0, 1, 0)
	default:
		return stringValue(value.Text).Level(0, 1, 0)
	}
}

// stringValue wraps a string as a Parquet value without a copy, which is safe because parquet-go only reads it.
func stringValue(text string) parquet.Value {
	return parquet.ByteArrayValue(unsafe.Slice(unsafe.StringData(text), len(text)))
}
