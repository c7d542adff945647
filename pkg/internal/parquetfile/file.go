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
	"encoding/binary"
	"errors"
	"io"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
)

const (
	// maxMetadataBytes bounds a footer, a page header, and all offset indexes of a file. Some writers put whole values
	// into the first two, as statistics.
	maxMetadataBytes = 32 << 20
	// maxNesting bounds the levels of a schema, and of Thrift.
	maxNesting = 32
)

// LimitError says what is too large in a file, and how to write it instead. It never contains stored data.
type LimitError string

func (e LimitError) Error() string {
	return string(e)
}

const errLargeMetadata LimitError = "the file's metadata is too large: write fewer row groups, and no statistics"

var errCorrupt = errors.New("the file is corrupt")

// Open reads the footer of a file. Read its pages with [NewPages] or [Values], and not with the methods of the result.
func Open(source io.ReaderAt, size int64) (*parquet.File, error) {
	// A file ends with the length of its footer, and a magic number.
	var trailer [8]byte
	end := size - int64(len(trailer))
	if err := readAt(source, trailer[:], end); err != nil {
		return nil, err
	}
	length := int64(binary.LittleEndian.Uint32(trailer[:]))
	if length > end || string(trailer[4:]) != "PAR1" {
		return nil, errors.New("the file is truncated, encrypted or not Parquet")
	}
	if length > maxMetadataBytes {
		return nil, errLargeMetadata
	}
	footer := make([]byte, length)
	if err := readAt(source, footer, end-length); err != nil {
		return nil, err
	}
	if err := checkFooter(footer); err != nil {
		return nil, err
	}

	file, err := parquet.OpenFile(source, size,
		parquet.SkipMagicBytes(true), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, err
	}
	var indexBytes int64
	for _, group := range file.Metadata().RowGroups {
		for i := range group.Columns {
			indexBytes += max(int64(group.Columns[i].OffsetIndexLength), 0)
		}
	}
	switch {
	case indexBytes > size:
		return nil, errCorrupt
	case indexBytes > maxMetadataBytes:
		return nil, errLargeMetadata
	}
	return file, nil
}

// checkFooter also bounds the depth of the schema, because parquet-go keeps the whole path of each column.
func checkFooter(footer []byte) error {
	if _, err := measureStruct(footer); err != nil {
		return err
	}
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

// ReadOffsetIndex returns the locations of the pages of a chunk, or nil if the file lacks them. The chunk caches them.
func ReadOffsetIndex(source io.ReaderAt, chunk *parquet.FileColumnChunk) (*parquet.FileOffsetIndex, error) {
	index, err := chunk.OffsetIndexFrom(structSource{source})
	if errors.Is(err, parquet.ErrMissingOffsetIndex) {
		return nil, nil
	}
	return index, err
}

// structSource fails unless each read returns a Thrift struct that is safe to decode.
type structSource struct {
	io.ReaderAt
}

func (s structSource) ReadAt(buffer []byte, offset int64) (int, error) {
	if err := readAt(s.ReaderAt, buffer, offset); err != nil {
		return 0, err
	}
	if _, err := measureStruct(buffer); err != nil {
		return 0, err
	}
	return len(buffer), nil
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
