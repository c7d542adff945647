/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// batch is the rows of one exchange.
type batch struct {
	time                                           table.Timestamp
	clientRequestID                                string
	correlationID, requestID, responseID, revision string
	sampledRate                                    int64
	rows                                           int
	attributes                                     []attribute
	// columns lists the column IDs. cells is in row-major order.
	columns []int
	cells   []rows.Cell
}

// spillFile keeps the batches on disk until all columns and their types are known. Reading the table twice instead
// would cost twice the time, and could find other exchanges the second time.
type spillFile struct {
	file   *os.File
	stream *bufio.ReadWriter
	record []byte
}

func createSpillFile(dir string) (*spillFile, error) {
	const bufferBytes = 256 << 10

	file, err := os.CreateTemp(dir, ".sidenote-*.tmp")
	if err != nil {
		return nil, err
	}
	// Unlink the file now, so that no payload survives a kill. On Windows this fails, and close removes the file.
	os.Remove(file.Name())
	stream := bufio.NewReadWriter(bufio.NewReaderSize(file, bufferBytes), bufio.NewWriterSize(file, bufferBytes))
	return &spillFile{file: file, stream: stream}, nil
}

func (s *spillFile) close() {
	s.file.Close()
	os.Remove(s.file.Name())
}

func (s *spillFile) write(b *batch) error {
	record := s.record[:0]
	for _, number := range []int64{int64(b.time), b.sampledRate, int64(b.rows), int64(len(b.columns))} {
		record = binary.AppendVarint(record, number)
	}
	for _, text := range []string{b.correlationID, b.requestID, b.clientRequestID, b.responseID, b.revision} {
		record = appendText(record, text)
	}
	record = binary.AppendVarint(record, int64(len(b.attributes)))
	for _, a := range b.attributes {
		record = appendText(appendText(record, a.name), a.value)
	}
	for _, id := range b.columns {
		record = binary.AppendVarint(record, int64(id))
	}
	for _, cell := range b.cells {
		record = append(record, byte(cell.Kind))
		switch cell.Kind {
		case rows.CellNumber:
			record = binary.LittleEndian.AppendUint64(record, math.Float64bits(cell.Number))
		case rows.CellCategory:
			record = appendText(record, cell.Category)
		}
	}
	s.record = record

	if _, err := s.stream.Write(binary.AppendUvarint(s.stream.AvailableBuffer(), uint64(len(record)))); err != nil {
		return err
	}
	_, err := s.stream.Write(record)
	return err
}

func appendText(record []byte, text string) []byte {
	return append(binary.AppendVarint(record, int64(len(text))), text...)
}

// rewind ends the writing, and starts the reading.
func (s *spillFile) rewind() error {
	flushErr := s.stream.Flush()
	_, seekErr := s.file.Seek(0, io.SeekStart)
	return errors.Join(flushErr, seekErr)
}

// read replaces b with the next batch.
func (s *spillFile) read(b *batch) error {
	size, err := binary.ReadUvarint(s.stream)
	if err != nil {
		return err
	}
	s.record = slices.Grow(s.record[:0], int(size))[:size]
	if _, err := io.ReadFull(s.stream, s.record); err != nil {
		return err
	}

	record := spillRecord(s.record)
	b.time = table.Timestamp(record.integer())
	b.sampledRate = record.integer()
	b.rows = int(record.integer())
	width := int(record.integer())
	for _, text := range []*string{&b.correlationID, &b.requestID, &b.clientRequestID, &b.responseID, &b.revision} {
		*text = record.text()
	}
	b.attributes, b.columns, b.cells = b.attributes[:0], b.columns[:0], b.cells[:0]
	for range record.integer() {
		b.attributes = append(b.attributes, attribute{name: record.text(), value: record.text()})
	}
	for range width {
		b.columns = append(b.columns, int(record.integer()))
	}
	for range b.rows * width {
		cell := rows.Cell{Kind: rows.CellKind(record.take(1)[0])}
		switch cell.Kind {
		case rows.CellNumber:
			cell.Number = math.Float64frombits(binary.LittleEndian.Uint64(record.take(8)))
		case rows.CellCategory:
			cell.Category = record.text()
		}
		b.cells = append(b.cells, cell)
	}
	return nil
}

// spillRecord is the unread part of a record. It is trusted, because this process wrote it.
type spillRecord []byte

func (r *spillRecord) take(size int) []byte {
	taken := (*r)[:size]
	*r = (*r)[size:]
	return taken
}

func (r *spillRecord) integer() int64 {
	number, size := binary.Varint(*r)
	r.take(size)
	return number
}

func (r *spillRecord) text() string {
	return string(r.take(int(r.integer())))
}
