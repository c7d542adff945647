/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// magic ends a Parquet file.
const magic = "PAR1"

// footer is an outline of Parquet's FileMetaData. A query reads few of a file's columns, and decoding the metadata of all
// would take longer than reading those. The field IDs in this file are those of the format's parquet.thrift.
type footer struct {
	// schema is the encoded list of schema elements.
	schema     []byte
	rowGroups  []rowGroup
	properties map[string]string
}

// rowGroup is a range of a block's rows, with one chunk for each Parquet column.
type rowGroup struct {
	firstRow, numRows int
	// rawBytes is the size of the pages before compression.
	rawBytes int64
	chunks   []chunkOutline
}

// chunkOutline is what a block knows of a column chunk without decoding its metadata.
type chunkOutline struct {
	// encoded is the ColumnChunk, and decoded is set once [Block.openChunk] has opened it.
	encoded []byte
	decoded atomic.Pointer[chunk]

	offset, storedBytes int64
	numValues, numNulls int64
	// onlyValue is the plain encoding of all values, if the statistics state that they are equal and not NULL.
	onlyValue []byte
}

func (c *chunkOutline) isAllNull() bool {
	return c.numValues > 0 && c.numNulls == c.numValues
}

// scanFooter outlines an encoded footer, and shares its memory. It must run within [source.decode].
func scanFooter(encoded []byte) (result footer, err error) {
	s := &thriftScanner{data: encoded}
	result.properties = make(map[string]string)
	for f := (thriftField{}); s.next(&f); {
		switch f {
		case thriftField{2, thrift.LIST}:
			start := s.offset
			s.skip(f.kind)
			result.schema = encoded[start:s.offset]
		case thriftField{4, thrift.LIST}:
			count, _ := s.list()
			result.rowGroups = make([]rowGroup, 0, min(count, 1))
			for range count {
				result.rowGroups = append(result.rowGroups, scanRowGroup(s))
			}
		case thriftField{5, thrift.LIST}:
			for count, _ := s.list(); count > 0; count-- {
				key, value := scanProperty(s)
				result.properties[key] = value
			}
		default:
			s.skip(f.kind)
		}
	}
	if s.offset != len(encoded) || result.rowGroups == nil {
		return footer{}, errCorrupt
	}
	return result, nil
}

func scanProperty(s *thriftScanner) (key, value string) {
	hasKey := false
	for f := (thriftField{}); s.next(&f); {
		switch f {
		case thriftField{1, thrift.BINARY}:
			key, hasKey = string(s.bytes()), true
		case thriftField{2, thrift.BINARY}:
			value = string(s.bytes())
		default:
			s.skip(f.kind)
		}
	}
	if !hasKey {
		panic(errCorrupt)
	}
	return key, value
}

func scanRowGroup(s *thriftScanner) rowGroup {
	group := rowGroup{numRows: -1} // A group without a row count is corrupt, and not empty.
	for f := (thriftField{}); s.next(&f); {
		switch f {
		case thriftField{1, thrift.LIST}:
			count, _ := s.list()
			group.chunks = make([]chunkOutline, min(count, parquet.MaxColumnIndex+1))
			for i := range count {
				group.chunks[i].scan(s)
			}
		case thriftField{2, thrift.I64}:
			group.rawBytes = s.int()
		case thriftField{3, thrift.I64}:
			group.numRows = int(s.int())
		default:
			s.skip(f.kind)
		}
	}
	if len(group.chunks) == 0 {
		panic(errCorrupt)
	}
	return group
}

func (c *chunkOutline) scan(s *thriftScanner) {
	// The eight required fields of the metadata take at least this much. Without the check, each zero in a damaged footer
	// would be a chunk, and take a hundred times its size in memory.
	const minChunkBytes = 16

	start := s.offset
	for f := (thriftField{}); s.next(&f); {
		if f == (thriftField{3, thrift.STRUCT}) {
			c.scanMetadata(s)
		} else {
			s.skip(f.kind)
		}
	}
	if c.encoded = s.data[start:s.offset]; len(c.encoded) < minChunkBytes {
		panic(errCorrupt)
	}
}

func (c *chunkOutline) scanMetadata(s *thriftScanner) {
	for f := (thriftField{}); s.next(&f); {
		switch f {
		case thriftField{5, thrift.I64}:
			c.numValues = s.int()
		case thriftField{7, thrift.I64}:
			c.storedBytes = s.int()
		case thriftField{9, thrift.I64}, thriftField{11, thrift.I64}: // The dictionary, if any, precedes the data pages.
			if offset := s.int(); offset != 0 {
				c.offset = offset
			}
		case thriftField{12, thrift.STRUCT}:
			c.scanStatistics(s)
		default:
			s.skip(f.kind)
		}
	}
}

func (c *chunkOutline) scanStatistics(s *thriftScanner) {
	var highest, lowest []byte
	var hasNoNulls, isHighestExact, isLowestExact bool
	for f := (thriftField{}); s.next(&f); {
		switch f {
		case thriftField{3, thrift.I64}:
			c.numNulls = s.int()
			hasNoNulls = c.numNulls == 0
		case thriftField{5, thrift.BINARY}:
			highest = s.bytes()
		case thriftField{6, thrift.BINARY}:
			lowest = s.bytes()
		case thriftField{7, thrift.TRUE}:
			isHighestExact = true
		case thriftField{8, thrift.TRUE}:
			isLowestExact = true
		default:
			s.skip(f.kind)
		}
	}
	if hasNoNulls && isHighestExact && isLowestExact && bytes.Equal(lowest, highest) {
		c.onlyValue = lowest
	}
}

// onlyValue returns the one value that a column has in all rows of a group, if the statistics show that. It trusts only
// those of this package's writer.
func (b *Block) onlyValue(group rowGroup, column *table.Column) (_ table.Value, isKnown bool) {
	leaves := b.schema.layout[column]
	for _, leaf := range leaves {
		c := &group.chunks[leaf]
		if len(c.onlyValue) == 0 || len(c.onlyValue) > table.MaxShortBytes || c.numValues != int64(group.numRows) {
			return table.Value{}, false
		}
	}
	switch encoded := group.chunks[leaves[0]].onlyValue; {
	case b.properties[versionProperty] == "":
	case column.Type == table.TypeMap:
		return table.Value{Key: string(encoded), Text: string(group.chunks[leaves[1]].onlyValue)}, true
	case column.Type == table.TypeString:
		return table.Value{Text: string(encoded)}, true
	case column.Type == table.TypeInt && len(encoded) == 8:
		return table.Value{Int: int64(binary.LittleEndian.Uint64(encoded))}, true
	case column.Type == table.TypeBool && len(encoded) == 1:
		return table.Value{Int: int64(encoded[0] & 1)}, true
	}
	return table.Value{}, false
}
