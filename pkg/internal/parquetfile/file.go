/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package parquetfile reads untrusted Parquet files in bounded memory.
//
// Parquet compresses at three levels, so a few bytes of a file can stand for gigabytes. parquet-go allocates whatever a
// file declares, and has no hook for a limit. A check of page headers would not be enough, because compressed data and
// run lengths declare sizes of their own. So this package reads the pages, and checks each size before it is allocated.
// It leaves the decoding of numbers to parquet-go, which can still panic on a corrupt file, and quote it in an error.
//
// The format is at https://parquet.apache.org/docs/file-format/.
package parquetfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	// maxMetadataBytes bounds a footer, a page header, and all offset indexes of a file. Some writers put whole values
	// into the first two, as statistics.
	maxMetadataBytes = 32 << 20
	// maxNesting bounds the levels of a schema, and of Thrift.
	maxNesting = 32

	magic = "PAR1"
)

// LimitError says what is too large in a file, and how to write it instead. It never contains stored data.
type LimitError string

func (e LimitError) Error() string {
	return string(e)
}

const errLargeMetadata LimitError = "the file's metadata is too large: write fewer row groups, and no statistics"

var errCorrupt = errors.New("the file is corrupt")

// File is the footer of a file. It is safe for concurrent use, and must not be modified.
type File struct {
	*Schema
	NumRows   int64
	RowGroups []RowGroup
	// Properties is the key-value metadata.
	Properties map[string]string

	size int64
	// indexBytes is the size of the offset indexes of the chunks that have been decoded.
	indexBytes atomic.Int64
}

// Schema describes the columns of a file. They have no pages: read those with [NewPages] or [Values].
type Schema struct {
	Root     *parquet.Column
	Elements []format.SchemaElement
	// Leaves is in the order of [parquet.Column.Index].
	Leaves []*parquet.Column
}

// RowGroup has one chunk for each leaf of the schema.
type RowGroup struct {
	// NumRows is not negative. RawBytes is the size of the pages before compression.
	NumRows, RawBytes int64

	chunks []*Chunk
}

// Chunk describes the pages of one leaf in one row group.
type Chunk struct {
	*format.ColumnChunk

	file    *File
	encoded []byte
	once    sync.Once
	err     error
	offsets atomic.Pointer[format.OffsetIndex]
}

// Open reads the footer of a file.
func Open(source io.ReaderAt, size int64) (*File, error) {
	// A file ends with the length of its footer, and a magic number.
	var trailer [8]byte
	end := size - int64(len(trailer))
	if err := readAt(source, trailer[:], end); err != nil {
		return nil, err
	}
	length := int64(binary.LittleEndian.Uint32(trailer[:]))
	if length > end || string(trailer[4:]) != magic {
		return nil, errors.New("the file is truncated, encrypted or not Parquet")
	}
	if length > maxMetadataBytes {
		return nil, errLargeMetadata
	}
	footer := make([]byte, length)
	if err := readAt(source, footer, end-length); err != nil {
		return nil, err
	}

	file := &File{Properties: make(map[string]string), size: size}
	s := footerScanner{thriftScanner: thriftScanner{scanner: scanner{rest: footer}}, file: file}
	encodedSchema := s.scanFile()
	if s.err != nil {
		return nil, s.err
	}
	var err error
	if file.Schema, err = decodeSchema(encodedSchema); err != nil {
		return nil, err
	}
	for _, group := range file.RowGroups {
		if len(group.chunks) != len(file.Leaves) {
			return nil, errCorrupt
		}
	}
	return file, nil
}

// schemas caches by the encoding, because the files of a table have few. New fails only for a size below 1.
var schemas, _ = lru.New[string, *Schema](8)

// decodeSchema decodes a list of schema elements.
func decodeSchema(encoded []byte) (*Schema, error) {
	// parquet-go makes columns only from a file. This one has version 1, the schema, 0 rows and no row groups.
	const beforeSchema, afterSchema = "\x15\x02\x19", "\x16\x00\x19\x0c\x00"
	const maxCachedBytes = 8 << 10

	if schema, isCached := schemas.Get(string(encoded)); isCached {
		return schema, nil
	}
	footer := slices.Concat([]byte(beforeSchema), encoded, []byte(afterSchema))
	if err := checkNesting(footer); err != nil {
		return nil, err
	}
	content := append(binary.LittleEndian.AppendUint32(footer, uint32(len(footer))), magic...)
	file, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)),
		parquet.SkipMagicBytes(true), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, err
	}
	schema := &Schema{Root: file.Root(), Elements: file.Metadata().Schema, Leaves: appendLeaves(nil, file.Root())}
	if len(encoded) <= maxCachedBytes {
		schemas.Add(string(encoded), schema)
	}
	return schema, nil
}

func appendLeaves(leaves []*parquet.Column, column *parquet.Column) []*parquet.Column {
	if column.Leaf() {
		return append(leaves, column)
	}
	for _, child := range column.Columns() {
		leaves = appendLeaves(leaves, child)
	}
	return leaves
}

// checkNesting bounds the depth of the schema, because parquet-go keeps the whole path of each column.
func checkNesting(footer []byte) error {
	var metadata struct {
		Schema []struct {
			NumChildren int32 `thrift:"5,optional"`
		} `thrift:"2,required"`
	}
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), footer, &metadata); err != nil {
		return err
	}

	// The elements are in depth-first order. unseen counts the remaining children of each open group.
	var unseen []int32
	for _, element := range metadata.Schema {
		for len(unseen) > 0 && unseen[len(unseen)-1] <= 0 {
			unseen = unseen[:len(unseen)-1]
		}
		if len(unseen) > maxNesting {
			return LimitError("the file's columns are nested too deeply: remove the nested ones")
		}
		if len(unseen) > 0 {
			unseen[len(unseen)-1]--
		}
		unseen = append(unseen, element.NumChildren)
	}
	return nil
}

// Chunk returns the chunk of a leaf by its index. The first call decodes it.
func (g *RowGroup) Chunk(leaf int) (*Chunk, error) {
	c := g.chunks[leaf]
	c.once.Do(func() { c.err = c.decode() })
	return c, c.err
}

func (c *Chunk) decode() (err error) {
	defer func() {
		if recover() != nil {
			err = errCorrupt
		}
	}()
	c.ColumnChunk = new(format.ColumnChunk)
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), c.encoded, c.ColumnChunk); err != nil {
		return err
	}
	switch indexBytes := c.file.indexBytes.Add(max(int64(c.OffsetIndexLength), 0)); {
	case c.OffsetIndexLength < 0 || indexBytes > c.file.size:
		return errCorrupt
	case indexBytes > maxMetadataBytes:
		return errLargeMetadata
	}
	return nil
}

// ReadOffsetIndex returns the locations of the chunk's pages, or nil if the file lacks them. The chunk caches them.
func (c *Chunk) ReadOffsetIndex(source io.ReaderAt) (*format.OffsetIndex, error) {
	if index := c.offsets.Load(); index != nil || c.OffsetIndexOffset == 0 {
		return index, nil
	}
	encoded := make([]byte, c.OffsetIndexLength)
	if err := readAt(source, encoded, c.OffsetIndexOffset); err != nil {
		return nil, err
	}
	if _, err := measureStruct(encoded); err != nil {
		return nil, err
	}
	index := new(format.OffsetIndex)
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), encoded, index); err != nil {
		return nil, err
	}
	c.offsets.Store(index)
	return index, nil
}

// readAt fills a buffer.
func readAt(source io.ReaderAt, buffer []byte, offset int64) error {
	if offset < 0 {
		return io.ErrUnexpectedEOF
	}
	if n, err := source.ReadAt(buffer, offset); n < len(buffer) {
		return err
	}
	return nil
}
