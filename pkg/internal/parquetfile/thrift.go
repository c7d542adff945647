/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package parquetfile

import (
	"bufio"
	"encoding/binary"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
)

// An element of a list can take one byte in a file, and this many once it is decoded.
const (
	decodedStructBytes = 512
	decodedScalarBytes = 24
	maxDecodedBytes    = 64 << 20
)

// shortStructBytes is enough for a header without statistics.
const shortStructBytes = 256

// scanner reads bytes and varints. After its first error, it reads zeros.
type scanner struct {
	rest []byte
	err  error
}

func (s *scanner) fail(err error) {
	if s.err == nil {
		s.rest, s.err = nil, err
	}
}

func (s *scanner) take(length uint64) []byte {
	if length > uint64(len(s.rest)) {
		s.fail(io.ErrUnexpectedEOF)
		return nil
	}
	taken := s.rest[:length]
	s.rest = s.rest[length:]
	return taken
}

func (s *scanner) byte() byte {
	if taken := s.take(1); taken != nil {
		return taken[0]
	}
	return 0
}

func (s *scanner) uvarint() uint64 {
	value, length := binary.Uvarint(s.rest)
	if length <= 0 {
		s.fail(io.ErrUnexpectedEOF)
		return 0
	}
	s.rest = s.rest[length:]
	return value
}

// varint reads a signed number in zigzag encoding.
func (s *scanner) varint() int64 {
	value := s.uvarint()
	return int64(value>>1) ^ -int64(value&1)
}

// measureStruct returns the length of the struct with which data begins, or [io.ErrUnexpectedEOF] if it has no end. It
// fails for a struct that would take too much memory or stack to decode. The encoding is at
// https://github.com/apache/thrift/blob/master/doc/specs/thrift-compact-protocol.md.
func measureStruct(data []byte) (int, error) {
	s := thriftScanner{scanner: scanner{rest: data}}
	s.skip(thrift.STRUCT, 0)
	return len(data) - len(s.rest), s.err
}

// ReadStruct decodes a Thrift struct of at most 256 bytes, such as the header of a bloom filter.
func ReadStruct(reader *bufio.Reader, target any) error {
	data, _ := reader.Peek(shortStructBytes) // An error leaves too few bytes.
	length, err := measureStruct(data)
	if err != nil {
		return err
	}
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), data[:length], target); err != nil {
		return err
	}
	_, err = reader.Discard(length)
	return err
}

type thriftScanner struct {
	scanner
	decodedBytes uint64
}

func (s *thriftScanner) skip(kind thrift.Type, depth int) {
	if depth > maxNesting {
		s.fail(errCorrupt)
		return
	}
	switch kind {
	case thrift.TRUE, thrift.FALSE, thrift.I8:
		s.take(1)
	case thrift.I16, thrift.I32, thrift.I64:
		s.uvarint()
	case thrift.DOUBLE:
		s.take(8)
	case thrift.BINARY:
		s.take(s.uvarint())
	case thrift.LIST:
		s.eachElement(func(kind thrift.Type) { s.skip(kind, depth+1) })
	case thrift.STRUCT:
		s.eachField(func(f field) { s.skipField(f, depth) })
	default: // Parquet uses no maps and sets.
		s.fail(errCorrupt)
	}
}

// field is the header of a field of a struct.
type field struct {
	id   int64
	kind thrift.Type
}

// eachField calls scan to read the value of each field of a struct.
func (s *thriftScanner) eachField(scan func(field)) {
	var id int64
	for header := s.byte(); header != 0; header = s.byte() {
		id += int64(header >> 4)
		if hasLongID := header>>4 == 0; hasLongID {
			id = s.varint()
		}
		scan(field{id: id, kind: thrift.Type(header & 0x0F)})
	}
}

func (s *thriftScanner) skipField(f field, depth int) {
	// The type of a boolean field is its value.
	if f.kind != thrift.TRUE && f.kind != thrift.FALSE {
		s.skip(f.kind, depth+1)
	}
}

// eachElement calls scan to read each element of a list.
func (s *thriftScanner) eachElement(scan func(thrift.Type)) {
	const longList = 0x0F

	header := s.byte()
	kind, length := thrift.Type(header&0x0F), uint64(header>>4)
	if length == longList {
		length = s.uvarint()
	}
	for ; length > 0 && s.err == nil; length-- {
		scan(kind)
		s.decodedBytes += decodedScalarBytes
		if kind == thrift.STRUCT {
			s.decodedBytes += decodedStructBytes
		}
		if s.decodedBytes > maxDecodedBytes {
			s.fail(errLargeMetadata)
		}
	}
}
