/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// parquet-go can decode only a whole footer. This file gives it smaller ones: one with the schema alone, and one for each
// column chunk that is read.

// storedSchema is the decoded schema of a file. Files share it, so it must not be modified.
type storedSchema struct {
	layout layout
	// mayHaveBlanks is true for a file of an earlier release: see [table.Column.WithoutBlank].
	mayHaveBlanks     bool
	hasUnknownColumns bool
	// leafSchemas has an encoded schema for each Parquet column, which consists of that column and its ancestors. It is
	// nil for an unknown column, which is never read.
	leafSchemas [][]byte
}

// storedSchemas caches the schemas by their encoding. A table has one for each release and kind of file.
var storedSchemas = struct {
	sync.Mutex
	decoded map[string]*storedSchema
}{decoded: make(map[string]*storedSchema)}

func loadSchema(encoded []byte) (*storedSchema, error) {
	const maxCachedSchemas = 16

	storedSchemas.Lock()
	defer storedSchemas.Unlock()
	if schema := storedSchemas.decoded[string(encoded)]; schema != nil {
		return schema, nil
	}
	schema, err := decodeSchema(encoded)
	if err != nil {
		return nil, err
	}
	if len(storedSchemas.decoded) == maxCachedSchemas {
		clear(storedSchemas.decoded)
	}
	storedSchemas.decoded[string(encoded)] = schema
	return schema, nil
}

func decodeSchema(encoded []byte) (*storedSchema, error) {
	file, err := openFooter(0, encoded, nil, 0)
	if err != nil {
		return nil, err
	}
	root := file.Root()
	schema := &storedSchema{mayHaveBlanks: mayHaveBlanks(root)}
	if schema.layout, err = newLayout(root); err != nil {
		return nil, err
	}
	schema.hasUnknownColumns = len(root.Columns()) > len(schema.layout)

	knownLeaves := slices.Concat(slices.Collect(maps.Values(schema.layout))...)
	// The elements are in depth-first order.
	elements := file.Metadata().Schema
	var visit func(*parquet.Column, []format.SchemaElement) error
	visit = func(column *parquet.Column, path []format.SchemaElement) (err error) {
		path, elements = append(slices.Clip(path), elements[0]), elements[1:]
		if column.Leaf() {
			var leafSchema []byte
			if slices.Contains(knownLeaves, column.Index()) {
				leafSchema, err = thrift.Marshal(new(thrift.CompactProtocol), path)
			}
			schema.leafSchemas = append(schema.leafSchemas, leafSchema)
			return err
		}
		path[len(path)-1].NumChildren = thrift.New[int32](1)
		for _, child := range column.Columns() {
			if err := visit(child, path); err != nil {
				return err
			}
		}
		return nil
	}
	return schema, visit(root, nil)
}

// chunk is the pages of one Parquet column in one row group.
type chunk struct {
	*parquet.FileColumnChunk
	metadata    *format.ColumnMetaData
	nullability nullability
}

func (c *chunk) hasDictionary() bool {
	return c.metadata.DictionaryPageOffset != 0
}

// isFullyIndexed reports whether the footer says that every value of the column chunk is in the dictionary.
func (c *chunk) isFullyIndexed() bool {
	for _, stats := range c.metadata.EncodingStats {
		//nolint:staticcheck // Other engines still write the deprecated encoding.
		isIndexed := stats.Encoding == format.RLEDictionary || stats.Encoding == format.PlainDictionary
		if stats.PageType != format.DictionaryPage && !isIndexed {
			return false
		}
	}
	return len(c.metadata.EncodingStats) > 0
}

// openChunk decodes the metadata of the column chunk at a Parquet leaf index. It must run within [source.decode].
func (b *Block) openChunk(group rowGroup, column *table.Column, leaf int) (*chunk, error) {
	outline := &group.chunks[leaf]
	if decoded := outline.decoded.Load(); decoded != nil {
		return decoded, nil
	}
	file, err := openFooter(b.size, b.schema.leafSchemas[leaf], outline.encoded, group.numRows)
	if err != nil {
		return nil, err
	}
	stored := file.RowGroups()[0].ColumnChunks()[0].(*parquet.FileColumnChunk)
	decoded := &chunk{
		FileColumnChunk: stored,
		metadata:        &file.Metadata().RowGroups[0].Columns[0].MetaData,
		nullability:     newNullability(stored.Node().(*parquet.Column), column),
	}
	outline.decoded.Store(decoded)
	return decoded, nil
}

// openFooter opens a footer with an encoded schema and at most one encoded column chunk, as if it were appended to a file
// of fileBytes. The result cannot read pages by itself: each call must pass a source.
func openFooter(fileBytes int64, schema, chunk []byte, numRows int) (*parquet.File, error) {
	// These are the headers of a struct's next field, and of a list of structs.
	const nextInt32, nextInt64, nextList, noStructs, oneStruct, stop = 0x15, 0x16, 0x19, 0x0c, 0x1c, 0

	data := append(make([]byte, 0, len(schema)+len(chunk)+40), nextInt32, 2, nextList) // version 1, schema
	data = binary.AppendVarint(append(append(data, schema...), nextInt64), int64(numRows))
	if chunk == nil {
		data = append(data, nextList, noStructs, stop)
	} else {
		data = append(append(data, nextList, oneStruct, nextList, oneStruct), chunk...) // row_groups, columns
		data = append(data, nextInt64, 0, nextInt64)                                    // total_byte_size, num_rows
		data = append(binary.AppendVarint(data, int64(numRows)), stop, stop)
	}
	data = append(binary.LittleEndian.AppendUint32(data, uint32(len(data))), magic...)
	return parquet.OpenFile(appendedFooter{bytes.NewReader(data), fileBytes}, fileBytes+int64(len(data)), footerConfig)
}

var footerConfig = &parquet.FileConfig{
	SkipMagicBytes: true, SkipPageIndex: true, SkipBloomFilters: true, ReadBufferSize: readBufferBytes,
}

type appendedFooter struct {
	footer *bytes.Reader
	offset int64
}

func (a appendedFooter) ReadAt(buffer []byte, offset int64) (int, error) {
	return a.footer.ReadAt(buffer, offset-a.offset)
}
