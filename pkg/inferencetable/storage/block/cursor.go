/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"slices"
	"sort"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// cursor moves forward through a Parquet column chunk, and decodes only the pages with a row that it is asked for. It
// checks each page when it decodes it, so that access to the values cannot panic.
//
// Parquet stores two numbers, called levels, for each row or map entry. The definition level tells a value from NULL,
// and the cursor reduces it to 1 or 0. The repetition level is 0 where a row begins, and 1 for a map's further entries.
// The schema check rules out deeper nesting.
type cursor struct {
	src    *source
	group  rowGroup
	column *table.Column
	leaf   int

	// These fields are set by cursor.open. offsets is nil if the file lacks a page index.
	chunk   *chunk
	pages   *parquet.FilePages
	offsets *parquet.FileOffsetIndex
	// unreadLevels counts the values and NULLs that are left to read in a column chunk without a page index.
	unreadLevels int64

	dictionary       parquet.Dictionary
	dictionaryVector vector

	// page is the current Parquet page, or nil before the first read.
	page parquet.Page
	// firstRow and endRow are the range of rows, excluding endRow, that begin in the current Parquet page.
	firstRow, endRow int
	// definitions and repetitions are the page's Parquet definition and repetition levels. definitions is nil if the page
	// has no NULLs, and repetitions is nil unless the column is a map.
	definitions, repetitions []byte
	// vector holds the page's values. If isIndexed, vector is the dictionary, and the page holds indexes into it.
	vector    vector
	isIndexed bool
	indexes   []int32

	// level and value are the cursor's position in the page: level counts entries including NULLs, and value excludes
	// them. In a map, row is the row of the entry that was passed last.
	level, value int
	row          int
}

func newCursor(src *source, group rowGroup, column *table.Column, leaf int) *cursor {
	return &cursor{src: src, group: group, column: column, leaf: leaf, endRow: group.firstRow, row: group.firstRow - 1}
}

func (c *cursor) close() {
	parquet.Release(c.page)
	if c.pages != nil {
		_ = c.pages.Close() // It only returns buffers to their pools.
	}
}

// seek moves the cursor to the page that contains a row. Do not call it for a map column.
func (c *cursor) seek(row int) error {
	for row >= c.endRow {
		if err := c.advance(row); err != nil {
			return err
		}
	}
	return nil
}

// valueIn returns where a row's value is in c.vector, or false for NULL. The row must be in the current page.
func (c *cursor) valueIn(row int) (int, bool) {
	level := row - c.firstRow
	if c.definitions == nil {
		return c.vectorIndex(level), true
	}
	for ; c.level < level; c.level++ {
		c.value += int(c.definitions[c.level])
	}
	if c.definitions[level] == 0 {
		return 0, false
	}
	return c.vectorIndex(c.value), true
}

// nextIn returns where the next key or value of a row's map is in c.vector, or false after the last entry.
func (c *cursor) nextIn(row int) (int, bool, error) {
	for {
		if row >= c.endRow || c.level == len(c.repetitions) {
			// A row can continue in the next page, but not in a file with a page index.
			isRowComplete := row < c.endRow && (c.offsets != nil || c.unreadLevels <= 0)
			if isRowComplete {
				return 0, false, nil
			}
			if err := c.advance(row); err != nil {
				return 0, false, err
			}
			continue
		}

		if c.repetitions[c.level] == 0 {
			if c.row == row {
				return 0, false, nil
			}
			c.row++
		}
		isSet := c.definitions == nil || c.definitions[c.level] != 0
		c.level++
		if isSet {
			c.value++
			if c.row == row {
				return c.vectorIndex(c.value - 1), true, nil
			}
		}
	}
}

// hasFinished cheaply reports that all map entries of a row have been read. It does not look beyond the current page.
func (c *cursor) hasFinished(row int) bool {
	return c.row == row && c.level < len(c.repetitions) && c.repetitions[c.level] == 0
}

func (c *cursor) vectorIndex(value int) int {
	if c.isIndexed {
		return int(c.indexes[value])
	}
	return value
}

// loadDictionary decodes the dictionary into c.vector, if the dictionary covers the whole column chunk. Call it before
// any other method.
func (c *cursor) loadDictionary() (isComplete bool, err error) {
	if err := c.src.decode(c.open); err != nil || !c.chunk.isFullyIndexed() {
		return false, err
	}
	err = c.advance(c.group.firstRow)
	return c.isIndexed, err
}

// advance decodes the next page. With a page index, it skips the pages that end before a row.
func (c *cursor) advance(row int) error {
	return c.src.decode(func() error {
		if err := c.open(); err != nil {
			return err
		}
		// Start at the first page instead of seeking, because only then does parquet-go verify the dictionary's checksum.
		if c.page == nil && c.chunk.hasDictionary() {
			row = c.group.firstRow
		}
		offset, err := c.skipPages(row)
		if err != nil {
			return err
		}
		if err := c.reservePage(offset); err != nil {
			return err
		}
		parquet.Release(c.page)
		if c.page, err = c.pages.ReadPage(); err != nil {
			return err
		}
		if err := c.loadLevels(); err != nil {
			return err
		}
		return c.loadValues()
	})
}

func (c *cursor) open() (err error) {
	if c.pages != nil {
		return nil
	}
	if c.chunk, err = c.src.block.openChunk(c.group, c.column, c.leaf); err != nil {
		return err
	}
	offsets, err := c.chunk.OffsetIndexFrom(c.src)
	if err != nil && !errors.Is(err, parquet.ErrMissingOffsetIndex) {
		return err
	}
	c.offsets = offsets
	c.pages = c.chunk.PagesFrom(c.src)
	c.unreadLevels = c.chunk.NumValues()
	return nil
}

// skipPages seeks to the page that contains a row, and returns its file offset, or 0 without a page index.
func (c *cursor) skipPages(row int) (offset int64, err error) {
	if c.offsets == nil {
		return 0, nil
	}
	firstRowOf := func(page int) int { return c.group.firstRow + int(c.offsets.FirstRowIndex(page)) }
	page := sort.Search(c.offsets.NumPages(), func(page int) bool { return firstRowOf(page) > row }) - 1
	if page < 0 {
		return 0, errCorrupt
	}
	if firstRowOf(page) > c.endRow {
		c.endRow = firstRowOf(page)
		err = c.pages.SeekToRow(c.offsets.FirstRowIndex(page))
	}
	return c.offsets.Offset(page), err
}

// reservePage waits to reserve memory to decode a page. offset is the page's position in the file, or 0 if unknown.
func (c *cursor) reservePage(offset int64) error {
	const (
		// smallChunkBytes is the column chunk size below which a page's header is not read just to learn the page's size.
		smallChunkBytes = 1 << 20
		// headerBytes is enough to read the header of most pages at once.
		headerBytes = 256
		// pageCopies counts the buffers in use at once: the decompressed page, the decoded page, and the previous page.
		pageCopies = 3
		// Pages above largePageBytes are read one at a time. Only other writers produce them, such as DuckDB (100 MiB).
		largePageBytes = 48 << 20
	)

	stored, raw := c.chunk.metadata.TotalCompressedSize, c.chunk.metadata.TotalUncompressedSize
	needsReservation := c.src.pageMemory != nil && raw > smallChunkBytes
	sizeMatters := raw > largePageBytes || needsReservation
	if sizeMatters && offset != 0 && !c.chunk.hasDictionary() {
		var header format.PageHeader
		reader := bufio.NewReaderSize(io.NewSectionReader(c.src, offset, c.src.block.size-offset), headerBytes)
		if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(reader)).Decode(&header); err != nil {
			return err
		}
		stored, raw = int64(header.CompressedPageSize), int64(header.UncompressedPageSize)
	}
	if raw > largePageBytes {
		return c.src.reserveLargePage(stored + pageCopies*raw)
	}
	return c.src.pageMemory.ReserveAtLeast(c.src.ctx, stored+pageCopies*raw)
}

func (c *cursor) loadLevels() error {
	numLevels := int(c.page.NumValues())
	c.definitions = c.page.DefinitionLevels()
	c.repetitions = c.page.RepetitionLevels()
	c.unreadLevels -= int64(numLevels)
	c.level = 0
	c.value = 0

	numRows := numLevels
	if c.repetitions != nil {
		numRows = bytes.Count(c.repetitions, []byte{0})
	}
	c.firstRow = c.endRow
	c.endRow += numRows
	c.row = c.firstRow - 1

	if err := c.reduceDefinitions(); err != nil {
		return err
	}
	numSet := bytes.Count(c.definitions, []byte{1})
	areLevelsValid := numSet+bytes.Count(c.definitions, []byte{0}) == len(c.definitions)
	if !areLevelsValid || c.endRow > c.group.firstRow+c.group.numRows {
		return errCorrupt
	}
	if numSet == len(c.definitions) {
		c.definitions = nil
	}
	return nil
}

// reduceDefinitions maps the page's definition levels to 1 for a value and 0 for NULL. Other engines use more levels,
// because they declare more fields optional.
func (c *cursor) reduceDefinitions() error {
	n := c.chunk.nullability
	if n.setLevel == 1 && n.unsetLevel == 0 {
		return nil
	}
	c.definitions = slices.Clone(c.definitions) // The page counts its NULLs by the originals.
	for i, definition := range c.definitions {
		switch level := int(definition); {
		case level > n.setLevel:
			return errCorrupt
		case level == n.setLevel:
			c.definitions[i] = 1
		case level > n.unsetLevel:
			return nullError(n.column)
		default:
			c.definitions[i] = 0
		}
	}
	return nil
}

func (c *cursor) loadValues() (err error) {
	numValues := int(c.page.NumValues() - c.page.NumNulls())
	data := c.page.Data()
	dictionary := c.page.Dictionary()
	c.isIndexed = dictionary != nil
	if !c.isIndexed {
		c.vector, err = newVector(data, numValues, c.column)
		return err
	}

	if err := c.useDictionary(dictionary); err != nil {
		return err
	}
	c.indexes = data.Int32()
	isInvalid := func(index int32) bool { return index < 0 || int(index) >= c.vector.length }
	if len(c.indexes) < numValues || slices.ContainsFunc(c.indexes[:numValues], isInvalid) {
		return errCorrupt
	}
	return nil
}

func (c *cursor) useDictionary(dictionary parquet.Dictionary) (err error) {
	if dictionary != c.dictionary {
		c.dictionary = dictionary
		c.dictionaryVector, err = newVector(dictionary.Page().Data(), dictionary.Len(), c.column)
	}
	c.vector = c.dictionaryVector
	return err
}

// vector is the decoded values of a page or a dictionary, in parquet-go's memory.
type vector struct {
	length int
	ints   []int64
	// data holds one bit for each boolean, or the concatenated strings, which offsets delimit.
	data    []byte
	offsets []uint32
}

// newVector wraps a page's decoded values, and verifies their count. It refuses an oversized string in a scalar or
// label column, because queries keep such strings for many rows.
func newVector(values encoding.Values, length int, column *table.Column) (vector, error) {
	v := vector{length: length}
	isValid := length == 0
	switch {
	case length <= 0:
	case values.Kind() == encoding.Int64:
		v.ints = values.Int64()
		isValid = len(v.ints) >= length
	case values.Kind() == encoding.Double:
		doubles, _ := values.Data()
		bits := encoding.Int64ValuesFromBytes(doubles) // A table.Value holds the bits of a float.
		v.ints = bits.Int64()
		isValid = len(v.ints) >= length
	case values.Kind() == encoding.Boolean:
		v.data = values.Boolean()
		isValid = 8*len(v.data) >= length
	case values.Kind() == encoding.ByteArray:
		v.data, v.offsets = values.ByteArray()
		isValid = len(v.offsets) > length && slices.IsSorted(v.offsets) && int(v.offsets[length]) <= len(v.data)
	}
	if !isValid {
		return vector{}, errCorrupt
	}
	if column.IsShort() && len(v.offsets) > 0 && len(v.data) > table.MaxShortBytes {
		for i := range v.length {
			if len(v.text(i)) > table.MaxShortBytes {
				return vector{}, tooLargeError(column)
			}
		}
	}
	return v, nil
}

func (v *vector) bit(i int) int64 {
	return int64(v.data[i/8] >> (i % 8) & 1)
}

// text returns string i without a copy, because copying would take most of the time of a search.
func (v *vector) text(i int) string {
	text := v.data[v.offsets[i]:v.offsets[i+1]]
	return unsafe.String(unsafe.SliceData(text), len(text))
}
