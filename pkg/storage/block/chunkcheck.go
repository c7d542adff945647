/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"io"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/bloom"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// The parts of a file that can be forged, as they appear in messages.
const (
	forgedStatistics  = "statistics"
	forgedPageIndex   = "page index"
	forgedBloomFilter = "bloom filter"
)

// chunkCheck compares each page that a cursor decodes with what the file claims about it.
type chunkCheck struct {
	kind parquet.Kind
	// These are nil if the file does not have them.
	bounds  *format.ColumnIndex
	offsets *format.OffsetIndex
	filter  bloom.SplitBlockFilter

	headerReader *bufio.Reader
	// nextOffset is the position in the file of the next page's header.
	nextOffset int64
	numPages   int
	numNulls   int64
	// forged names the first part that a page has contradicted.
	forged string
}

// beginCheck makes a new cursor decode every page in the order of the file, and check it.
func (c *cursor) beginCheck() (err error) {
	const headerBytes = 128

	footer := c.chunk.footer
	check := &chunkCheck{
		kind:         c.chunk.Type().Kind(),
		headerReader: bufio.NewReaderSize(nil, headerBytes),
		nextOffset:   cmp.Or(c.chunk.metadata.DictionaryPageOffset, c.chunk.metadata.DataPageOffset),
	}
	check.bounds, err = readIndex[format.ColumnIndex](c.src, footer.ColumnIndexOffset, footer.ColumnIndexLength)
	if err != nil {
		return err
	}
	check.offsets, err = readIndex[format.OffsetIndex](c.src, footer.OffsetIndexOffset, footer.OffsetIndexLength)
	if err != nil {
		return err
	}
	check.filter, err = readBloomFilter(c.src, c.chunk.metadata.BloomFilterOffset, c.src.block.size)
	if err != nil {
		return err
	}

	c.check = check
	c.pages = c.chunk.PagesFrom(c.src)
	c.unreadLevels = c.chunk.NumValues()
	return nil
}

// readIndex returns nil if the file has no such index.
func readIndex[T any](src *source, offset int64, length int32) (*T, error) {
	if offset == 0 {
		return nil, nil
	}
	if length < 0 || int64(length) > src.block.size {
		return nil, errCorrupt
	}
	encoded := make([]byte, length)
	if _, err := src.ReadAt(encoded, offset); err != nil {
		return nil, err
	}
	// As for the footer, this verifies the lengths of the lists before they are allocated.
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), encoded, &struct{}{}); err != nil {
		return nil, err
	}
	index := new(T)
	return index, thrift.Unmarshal(new(thrift.CompactProtocol), encoded, index)
}

func (k *chunkCheck) require(holds bool, part string) {
	if !holds && k.forged == "" {
		k.forged = part
	}
}

// checkPage checks the page that the cursor has just loaded.
func (k *chunkCheck) checkPage(c *cursor) error {
	header, offset, err := k.nextDataHeader(c.src)
	if err != nil {
		return err
	}
	page := k.numPages
	k.numPages++
	numNulls := c.page.NumNulls()
	k.numNulls += numNulls

	values := k.scanValues(c, int(c.page.NumValues()-numNulls))
	k.require(values.isWithinStatistics(&c.chunk.metadata.Statistics), forgedStatistics)
	k.require(c.isIndexed || values.isEmpty || !c.chunk.isFullyIndexed(), forgedStatistics)
	if header.DataPageHeader.Valid {
		k.require(values.isWithinStatistics(&header.DataPageHeader.V.Statistics), forgedStatistics)
	}
	if header.DataPageHeaderV2.Valid {
		k.require(values.isWithinStatistics(&header.DataPageHeaderV2.V.Statistics), forgedStatistics)
	}

	if k.offsets != nil {
		location := format.PageLocation{
			Offset:             offset,
			CompressedPageSize: int32(k.nextOffset - offset),
			FirstRowIndex:      int64(c.firstRow - c.group.firstRow),
		}
		beginsRow := len(c.repetitions) == 0 || c.repetitions[0] == 0
		isListed := page < len(k.offsets.PageLocations) && k.offsets.PageLocations[page] == location
		k.require(beginsRow && isListed, forgedPageIndex)
	}
	if index := k.bounds; index != nil {
		isListed := page < min(len(index.NullPages), len(index.MinValues), len(index.MaxValues))
		k.require(isListed && (values.isEmpty || !index.NullPages[page]), forgedPageIndex)
		k.require(isListed && values.isWithin(index.MinValues[page], index.MaxValues[page]), forgedPageIndex)
		// The null counts of a map are counted differently by different writers.
		if page < len(index.NullCounts) && c.repetitions == nil {
			k.require(index.NullCounts[page] == numNulls, forgedPageIndex)
		}
	}
	return nil
}

// nextDataHeader returns the header of the next data page, and its position, which parquet-go does not reveal.
func (k *chunkCheck) nextDataHeader(src *source) (*format.PageHeader, int64, error) {
	for {
		offset := k.nextOffset
		section := io.NewSectionReader(src, offset, src.block.size-offset)
		k.headerReader.Reset(section)
		header := new(format.PageHeader)
		if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(k.headerReader)).Decode(header); err != nil {
			return nil, 0, err
		}
		position, err := section.Seek(0, io.SeekCurrent)
		if err != nil || header.CompressedPageSize < 0 {
			return nil, 0, errCorrupt
		}
		k.nextOffset += position - int64(k.headerReader.Buffered()) + int64(header.CompressedPageSize)
		if header.Type != format.DictionaryPage {
			return header, offset, nil
		}
	}
}

// scanValues returns the range of the page's values, and looks each one up in the bloom filter.
func (k *chunkCheck) scanValues(c *cursor, numValues int) valueRange {
	values := valueRange{kind: k.kind, isEmpty: true}
	previous := -1
	for i := range numValues {
		index := c.vectorIndex(i)
		if index == previous {
			continue
		}
		previous = index

		var value scalar
		switch k.kind {
		case parquet.Boolean:
			value.number = c.vector.bit(index)
		case parquet.Int64:
			value.number = c.vector.ints[index]
			k.require(k.filter == nil || k.filter.Check(bloom.XXH64{}.Sum64Uint64(uint64(value.number))),
				forgedBloomFilter)
		default:
			value.text = c.vector.text(index)
			k.require(k.filter == nil || k.filter.Check(bloom.XXH64{}.Sum64(stringValue(value.text).ByteArray())),
				forgedBloomFilter)
		}
		values.add(value)
	}
	return values
}

// finish checks the claims about the whole chunk, after its last row. It returns the first forged part, or "".
func (k *chunkCheck) finish(c *cursor) string {
	k.require(c.unreadLevels == 0, forgedStatistics)
	claimedNulls := c.chunk.NullCount()
	isMap := c.repetitions != nil
	hasNoCount := claimedNulls == 0 && !c.chunk.hasNullCount
	k.require(claimedNulls == k.numNulls || hasNoCount || isMap && !c.chunk.isAllNull(), forgedStatistics)

	k.require(k.offsets == nil || len(k.offsets.PageLocations) == k.numPages, forgedPageIndex)
	if k.bounds != nil && k.forged == "" {
		k.require(len(k.bounds.NullPages) == k.numPages && k.isOrdered(), forgedPageIndex)
	}
	return k.forged
}

// isOrdered reports whether the pages' bounds have the order that the index claims for a binary search.
func (k *chunkCheck) isOrdered() bool {
	if k.bounds.BoundaryOrder == format.Unordered {
		return true
	}
	for _, encoded := range [][][]byte{k.bounds.MinValues, k.bounds.MaxValues} {
		var bounds []scalar
		for page, isNull := range k.bounds.NullPages {
			if bound, isValid := decodeBound(k.kind, encoded[page]); isValid && !isNull {
				bounds = append(bounds, bound)
			}
		}
		if k.bounds.BoundaryOrder == format.Descending {
			slices.Reverse(bounds)
		}
		if !slices.IsSortedFunc(bounds, scalar.compare) {
			return false
		}
	}
	return true
}

// scalar is a value of any kind. Only one of its fields is set.
type scalar struct {
	number int64
	text   string
}

func (s scalar) compare(other scalar) int {
	return cmp.Or(cmp.Compare(s.number, other.number), strings.Compare(s.text, other.text))
}

func decodeBound(kind parquet.Kind, encoded []byte) (bound scalar, isValid bool) {
	switch {
	case kind == parquet.ByteArray:
		return scalar{text: string(encoded)}, true
	case kind == parquet.Int64 && len(encoded) == 8:
		return scalar{number: int64(binary.LittleEndian.Uint64(encoded))}, true
	case kind == parquet.Boolean && len(encoded) == 1:
		return scalar{number: int64(encoded[0])}, true
	default:
		return scalar{}, false
	}
}

// valueRange has the least and the greatest value of a page.
type valueRange struct {
	kind            parquet.Kind
	isEmpty         bool
	least, greatest scalar
}

func (r *valueRange) add(value scalar) {
	if r.isEmpty || value.compare(r.least) < 0 {
		r.least = value
	}
	if r.isEmpty || value.compare(r.greatest) > 0 {
		r.greatest = value
	}
	r.isEmpty = false
}

func (r *valueRange) isWithinStatistics(statistics *format.Statistics) bool {
	return r.isWithin(statistics.MinValue, statistics.MaxValue) && r.isWithin(statistics.Min, statistics.Max)
}

// isWithin reports whether the values respect two bounds. One that is nil makes no claim.
func (r *valueRange) isWithin(lower, upper []byte) bool {
	if r.isEmpty {
		return true
	}
	if bound, isValid := decodeBound(r.kind, lower); lower != nil && (!isValid || r.least.compare(bound) < 0) {
		return false
	}
	// No short bound is above a binary body that begins with these bytes.
	if upper == nil || r.kind == parquet.ByteArray && bytes.Equal(upper, aboveAllStrings) {
		return true
	}
	bound, isValid := decodeBound(r.kind, upper)
	return isValid && r.greatest.compare(bound) <= 0
}
