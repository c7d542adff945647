/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package parquetfile

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"sync"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	// readBufferBytes is how much of a column chunk is read at once. Each read can be a request to a cloud bucket.
	readBufferBytes = 64 << 10
	// partBytes is where [Pages.SplitLargePages] splits.
	partBytes = 16 << 20
)

var readBuffers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, readBufferBytes) }}

// Page is a decoded data page or dictionary. It has one level for each row, or for each element of a list or a map.
type Page struct {
	NumLevels int
	// Repetitions and Definitions have one element for each level, or are nil if the column has no such levels.
	Repetitions, Definitions []byte
	// NumValues counts the levels that are not NULL.
	NumValues int
	// Values has at least NumValues elements. If Dictionary is not nil, they are valid indexes into it, of type int32.
	Values     encoding.Values
	Dictionary *Page
}

// Pages reads the pages of a column chunk. It must be closed, and must not be used after an error.
type Pages struct {
	ctx    context.Context
	column *parquet.Column
	codec  format.CompressionCodec

	source io.ReaderAt
	// The chunk is the bytes of source from start to before end. reader reads it from offset on.
	start, end, offset int64
	reader             *bufio.Reader

	dictionary                   *Page
	pageMemory, dictionaryMemory buffers

	splitsPages bool
	// returnedLevels counts the levels of the page at offset that have been returned as parts.
	returnedLevels int
}

// NewPages returns a reader for a chunk of a leaf column. It takes its memory from the budget, and waits for that until
// ctx is done.
func NewPages(
	ctx context.Context, source io.ReaderAt, column *parquet.Column, chunk *format.ColumnMetaData, budget *Budget,
) *Pages {
	p := &Pages{ctx: ctx, column: column, codec: chunk.Codec, source: source, reader: readBuffers.Get().(*bufio.Reader)}
	p.pageMemory.budget, p.dictionaryMemory.budget = budget, budget
	p.start = cmp.Or(chunk.DictionaryPageOffset, chunk.DataPageOffset)
	p.end = p.start + chunk.TotalCompressedSize
	p.reset(p.start)
	return p
}

// SplitLargePages makes Next return a large page of strings in parts of about 16 MiB, and decode it again for each. It
// trades time for memory, for a caller that reads many columns side by side.
func (p *Pages) SplitLargePages() {
	p.splitsPages = true
}

// Close releases the memory of all pages.
func (p *Pages) Close() {
	p.pageMemory.release()
	p.dictionaryMemory.release()
	p.reader.Reset(nil)
	readBuffers.Put(p.reader)
}

// SeekPage moves to the page at an offset in the file.
func (p *Pages) SeekPage(offset int64) {
	p.returnedLevels = 0
	if gap := offset - p.offset; gap >= 0 && gap <= int64(p.reader.Buffered()) {
		_, _ = p.reader.Discard(int(gap)) // The bytes are buffered.
		p.offset = offset
		return
	}
	p.reset(offset)
}

func (p *Pages) reset(offset int64) {
	p.offset = offset
	p.reader.Reset(io.NewSectionReader(p.source, offset, max(p.end-offset, 0)))
}

// Dictionary returns the chunk's dictionary, or nil. It is valid until Close.
func (p *Pages) Dictionary() (*Page, error) {
	if p.dictionary != nil {
		return p.dictionary, nil
	}
	resumeOffset := p.offset
	p.SeekPage(p.start)
	header, err := p.readHeader()
	if err == nil && header.Type == format.DictionaryPage {
		p.dictionary, err = p.readPage(header, &p.dictionaryMemory)
	}
	if p.dictionary == nil || resumeOffset != p.start {
		p.SeekPage(resumeOffset)
	}
	return p.dictionary, err
}

// Next returns the next data page, or [io.EOF] after the last. The page is valid until the next call, or Close.
func (p *Pages) Next() (*Page, error) {
	p.pageMemory.release()
	offset := p.offset
	if offset >= p.end {
		return nil, io.EOF
	}
	header, err := p.readHeader()
	if err != nil {
		return nil, err
	}
	if header.Type == format.DictionaryPage {
		if p.dictionary != nil {
			return nil, errCorrupt
		}
		if p.dictionary, err = p.readPage(header, &p.dictionaryMemory); err != nil {
			return nil, err
		}
		return p.Next()
	}
	page, err := p.readPage(header, &p.pageMemory)
	if err != nil {
		return nil, err
	}

	data, _ := page.Values.Data()
	hasFlatStrings := page.Values.Kind() == encoding.ByteArray && page.Repetitions == nil
	if p.splitsPages && hasFlatStrings && page.NumValues > 1 && len(data) > partBytes {
		return p.keepPart(page, offset)
	}
	return page, nil
}

func (p *Pages) readHeader() (*format.PageHeader, error) {
	data, _ := p.reader.Peek(shortStructBytes) // An error leaves too few bytes, and recurs below.
	length, err := measureStruct(data)
	for errors.Is(err, io.ErrUnexpectedEOF) && int64(len(data)) < p.end-p.offset {
		if len(data) >= maxMetadataBytes {
			return nil, errLargeMetadata
		}
		data = make([]byte, min(max(4*int64(len(data)), readBufferBytes), maxMetadataBytes, p.end-p.offset))
		if err := readAt(p.source, data, p.offset); err != nil {
			return nil, err
		}
		length, err = measureStruct(data)
	}
	if err != nil {
		return nil, err
	}

	header := new(format.PageHeader)
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), data[:length], header); err != nil {
		return nil, err
	}
	p.offset += int64(length)
	_, err = p.reader.Discard(length)
	return header, err
}

// readPage reads and decodes what follows a header.
func (p *Pages) readPage(header *format.PageHeader, memory *buffers) (*Page, error) {
	if header.UncompressedPageSize > maxPageBytes {
		return nil, errLargePage
	}
	scratch := buffers{budget: memory.budget}
	defer scratch.release()
	stored, err := scratch.get(p.ctx, int(header.CompressedPageSize))
	if err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(p.reader, stored); err != nil {
		return nil, io.ErrUnexpectedEOF
	}
	p.offset += int64(len(stored))
	if header.CRC != 0 && uint32(header.CRC) != crc32.ChecksumIEEE(stored) {
		return nil, errCorrupt
	}

	d := decoder{ctx: p.ctx, column: p.column, codec: p.codec, memory: memory}
	page, isIndexed, err := d.decodePage(header, stored)
	if err != nil || !isIndexed {
		return page, err
	}
	if page.Dictionary, err = p.Dictionary(); err != nil {
		return nil, err
	}
	if page.Dictionary == nil {
		return nil, errCorrupt
	}
	for _, index := range page.Values.Int32()[:page.NumValues] {
		if index < 0 || int(index) >= page.Dictionary.NumValues {
			return nil, errCorrupt
		}
	}
	return page, nil
}

// keepPart replaces the page at an offset with a copy of its next part, and moves back to it unless that is the last.
func (p *Pages) keepPart(page *Page, offset int64) (*Page, error) {
	data, offsets := page.Values.ByteArray()
	setLevel := byte(p.column.MaxDefinitionLevel())
	firstLevel, firstValue := p.returnedLevels, p.returnedLevels
	if page.Definitions != nil {
		firstValue = bytes.Count(page.Definitions[:firstLevel], []byte{setLevel})
	}
	endLevel, endValue := firstLevel, firstValue
	for ; endLevel < page.NumLevels && offsets[endValue]-offsets[firstValue] < partBytes; endLevel++ {
		if page.Definitions == nil || page.Definitions[endLevel] == setLevel {
			endValue++
		}
	}

	whole := p.pageMemory
	defer whole.release()
	p.pageMemory = buffers{budget: whole.budget}
	data, offsets = data[offsets[firstValue]:offsets[endValue]], offsets[firstValue:endValue+1]
	numLevels := endLevel - firstLevel
	buffer, err := p.pageMemory.get(p.ctx, 4*len(offsets)+len(data)+numLevels)
	if err != nil {
		return nil, err
	}
	partOffsets, buffer := castUint32(buffer[:4*len(offsets)]), buffer[4*len(offsets):]
	for i := range offsets {
		partOffsets[i] = offsets[i] - offsets[0]
	}
	part := &Page{NumLevels: numLevels, NumValues: endValue - firstValue}
	part.Values = encoding.ByteArrayValues(append(buffer[:0], data...), partOffsets)
	if page.Definitions != nil {
		part.Definitions = append(buffer[len(data):len(data)], page.Definitions[firstLevel:endLevel]...)
	}

	p.returnedLevels = 0
	if endLevel < page.NumLevels {
		p.reset(offset)
		p.returnedLevels = endLevel
	}
	return part, nil
}
