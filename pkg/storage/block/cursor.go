/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"sort"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/internal/parquetfile"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// rowGroup is a range of a block's rows, with one chunk for each Parquet column.
type rowGroup struct {
	firstRow int
	numRows  int
	metadata *parquetfile.RowGroup
}

// chunk returns the chunk of a leaf that stores one of table.Columns.
func (g rowGroup) chunk(src *source, column *table.Column, leaf int) (chunk, error) {
	metadata, err := g.metadata.Chunk(leaf)
	if err != nil {
		return chunk{}, src.explain(err)
	}
	node := src.block.file.Leaves[leaf]
	return chunk{Chunk: metadata, leaf: node, nullability: newNullability(node, column)}, nil
}

// chunk is the pages of one Parquet column in one row group.
type chunk struct {
	*parquetfile.Chunk
	leaf        *parquet.Column
	nullability nullability
}

func (c chunk) isAllNull() bool {
	return c.MetaData.NumValues > 0 && c.MetaData.Statistics.NullCount == c.MetaData.NumValues
}

// isFullyIndexed reports whether the footer says that every value is in the dictionary.
func (c chunk) isFullyIndexed() bool {
	for _, stats := range c.MetaData.EncodingStats {
		//nolint:staticcheck // Other engines still write the deprecated encoding.
		isIndexed := stats.Encoding == format.RLEDictionary || stats.Encoding == format.PlainDictionary
		if stats.PageType != format.DictionaryPage && !isIndexed {
			return false
		}
	}
	return len(c.MetaData.EncodingStats) > 0
}

// cursor moves forward through a chunk, and decodes only the pages with a row that it is asked for. It checks each page
// when it decodes it, so that access to the values cannot panic.
//
// A page has one level for each row, or for each entry of a map. The cursor reduces the definition level to 1 if there
// is a value, or else 0. The repetition level is 0 where a row begins. The schema check rules out deeper nesting.
type cursor struct {
	src   *source
	group rowGroup
	chunk chunk

	// These are set by open. offsets is nil if the file has no page index.
	pages   *parquetfile.Pages
	offsets *format.OffsetIndex
	// unreadLevels counts down to the end of a chunk without a page index.
	unreadLevels int64

	dictionary       *parquetfile.Page
	dictionaryVector vector

	// The rows from firstRow to before endRow begin in the page.
	firstRow, endRow int
	// definitions is nil if the page has no NULL, and repetitions is nil outside a map.
	definitions, repetitions []byte
	// vector has the page's values. If isIndexed, it is the dictionary, and the page has indexes into it.
	vector    vector
	isIndexed bool
	indexes   []int32

	// The cursor has passed this many of the page's levels and values. In a map, the last level was in row.
	level, value int
	row          int
}

func newCursor(src *source, group rowGroup, column *table.Column, leaf int) (*cursor, error) {
	chunk, err := group.chunk(src, column, leaf)
	return &cursor{src: src, group: group, chunk: chunk, endRow: group.firstRow, row: group.firstRow - 1}, err
}

func (c *cursor) close() {
	if c.pages != nil {
		c.pages.Close()
	}
}

// seek moves to the page that has a row, outside a map.
func (c *cursor) seek(row int) error {
	for row >= c.endRow {
		if err := c.advance(row); err != nil {
			return err
		}
	}
	return nil
}

// valueIn returns the index in the vector of the value in a row of the current page, or false for NULL.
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

// nextIn returns the index in the vector of the next key or value of the map in a row, or false at the end of the row.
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

// hasFinished is a cheap way to tell that nextIn would return false. It does not look beyond the current page.
func (c *cursor) hasFinished(row int) bool {
	return c.row == row && c.level < len(c.repetitions) && c.repetitions[c.level] == 0
}

func (c *cursor) vectorIndex(value int) int {
	if c.isIndexed {
		return int(c.indexes[value])
	}
	return value
}

// loadDictionary makes the dictionary the current vector, if it has all values of the chunk.
func (c *cursor) loadDictionary() (isComplete bool, err error) {
	if !c.chunk.isFullyIndexed() {
		return false, nil
	}
	err = c.src.decode(func() error {
		if err := c.open(); err != nil {
			return err
		}
		dictionary, err := c.pages.Dictionary()
		if err != nil || dictionary == nil {
			return err
		}
		isComplete = true
		return c.useDictionary(dictionary)
	})
	return isComplete, err
}

// advance decodes the next page. With a page index, it skips the pages that end before a row.
func (c *cursor) advance(row int) error {
	return c.src.decode(func() error {
		if err := c.open(); err != nil {
			return err
		}
		if err := c.skipPages(row); err != nil {
			return err
		}
		page, err := c.pages.Next()
		if err != nil {
			return err
		}
		if err := c.loadLevels(page); err != nil {
			return err
		}
		return c.loadValues(page)
	})
}

func (c *cursor) open() error {
	if c.pages != nil {
		return nil
	}
	offsets, err := c.chunk.ReadOffsetIndex(c.src)
	if err != nil {
		return err
	}
	c.offsets = offsets
	c.pages = parquetfile.NewPages(c.src.ctx, c.src, c.chunk.leaf, &c.chunk.MetaData, &c.src.budget)
	if c.src.splitsPages {
		c.pages.SplitLargePages()
	}
	c.unreadLevels = c.chunk.MetaData.NumValues
	return nil
}

func (c *cursor) skipPages(row int) error {
	if c.offsets == nil {
		return nil
	}
	locations := c.offsets.PageLocations
	firstRowOf := func(page int) int { return c.group.firstRow + int(locations[page].FirstRowIndex) }
	page := sort.Search(len(locations), func(page int) bool { return firstRowOf(page) > row }) - 1
	if page < 0 {
		return errCorrupt
	}
	if firstRowOf(page) <= c.endRow {
		return nil
	}
	c.endRow = firstRowOf(page)
	c.pages.SeekPage(locations[page].Offset)
	return nil
}

func (c *cursor) loadLevels(page *parquetfile.Page) error {
	numLevels := page.NumLevels
	c.definitions = page.Definitions
	c.repetitions = page.Repetitions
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

// reduceDefinitions translates the levels of a file in which other fields are optional than in Sidenote's.
func (c *cursor) reduceDefinitions() error {
	n := c.chunk.nullability
	if n.setLevel == 1 && n.unsetLevel == 0 {
		return nil
	}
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

func (c *cursor) loadValues(page *parquetfile.Page) (err error) {
	c.isIndexed = page.Dictionary != nil
	if !c.isIndexed {
		c.vector, err = newVector(page, c.chunk.nullability.column)
		return err
	}
	c.indexes = page.Values.Int32()
	return c.useDictionary(page.Dictionary)
}

func (c *cursor) useDictionary(dictionary *parquetfile.Page) (err error) {
	if dictionary != c.dictionary {
		c.dictionary = dictionary
		c.dictionaryVector, err = newVector(dictionary, c.chunk.nullability.column)
	}
	c.vector = c.dictionaryVector
	return err
}

// vector is the decoded values of a page or a dictionary, in the memory of its reader.
type vector struct {
	length int
	ints   []int64
	// data has one bit for each boolean, or all strings, which offsets delimit.
	data    []byte
	offsets []uint32
}

// newVector refuses a string that is too long for a short column, because queries keep such strings for many rows.
func newVector(page *parquetfile.Page, column *table.Column) (vector, error) {
	v := vector{length: page.NumValues}
	switch values := &page.Values; {
	case v.length == 0:
	case values.Kind() == encoding.Int64:
		v.ints = values.Int64()
	case values.Kind() == encoding.Boolean:
		v.data = values.Boolean()
	case values.Kind() == encoding.ByteArray:
		v.data, v.offsets = values.ByteArray()
	default:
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

// text does not copy the string, which would take most of the time of a search.
func (v *vector) text(i int) string {
	text := v.data[v.offsets[i]:v.offsets[i+1]]
	return unsafe.String(unsafe.SliceData(text), len(text))
}
