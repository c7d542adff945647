/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"encoding/binary"

	"github.com/parquet-go/parquet-go/encoding/thrift"
)

// thriftScanner finds values in Thrift's compact protocol, and skips the others without decoding them. Its methods panic
// if the data is malformed, so they must run within [source.decode].
type thriftScanner struct {
	data   []byte
	offset int
}

// thriftField is the header of a field of a struct. The zero value precedes the first field.
type thriftField struct {
	id   int64
	kind thrift.Type
}

// next moves f to the next field, whose value the caller must read or skip. It returns false at the end of the struct.
func (s *thriftScanner) next(f *thriftField) bool {
	header := s.byte()
	f.id, f.kind = f.id+int64(header>>4), thrift.Type(header&0xf)
	if header>>4 == 0 && f.kind != thrift.STOP {
		f.id = s.int()
	}
	return f.kind != thrift.STOP
}

func (s *thriftScanner) byte() byte {
	s.offset++
	return s.data[s.offset-1]
}

func (s *thriftScanner) uint() (value uint64) {
	for shift := 0; shift < 7*binary.MaxVarintLen64; shift += 7 {
		b := s.byte()
		if value |= uint64(b&0x7f) << shift; b < 0x80 {
			return value
		}
	}
	panic(errCorrupt)
}

func (s *thriftScanner) int() int64 {
	zigzag := s.uint()
	return int64(zigzag>>1) ^ -int64(zigzag&1)
}

// length reads the number of bytes or elements that follow. Each element takes at least one byte.
func (s *thriftScanner) length() int {
	length := s.uint()
	if length > uint64(len(s.data)-s.offset) {
		panic(errCorrupt)
	}
	return int(length)
}

// bytes reads a string, and shares its memory.
func (s *thriftScanner) bytes() []byte {
	length := s.length()
	s.offset += length
	return s.data[s.offset-length : s.offset]
}

// list reads the header of a list.
func (s *thriftScanner) list() (length int, kind thrift.Type) {
	const longForm = 0xf
	header := s.byte()
	if length = int(header >> 4); length == longForm {
		length = s.length()
	}
	return length, thrift.Type(header & 0xf)
}

// skip passes the value of a field.
func (s *thriftScanner) skip(kind thrift.Type) {
	s.offset = skipValue(s.data, s.offset, kind, 0)
}

// skipValue returns the offset after a value that is nested in depth others. Most of a footer passes through it, so it
// handles the common kinds of fields without a call.
func skipValue(data []byte, offset int, kind thrift.Type, depth int) int {
	const maxDepth = 64
	if depth > maxDepth {
		panic(errCorrupt)
	}
	s := thriftScanner{data, offset}
	switch kind {
	case thrift.TRUE, thrift.FALSE: // The field's header has the value.
		return offset
	case thrift.I8:
		return offset + 1
	case thrift.I16, thrift.I32, thrift.I64:
		return skipVarint(data, offset)
	case thrift.DOUBLE:
		return offset + 8
	case thrift.UUID:
		return offset + 16
	case thrift.BINARY:
		s.bytes()
		return s.offset
	case thrift.LIST, thrift.SET:
		length, element := s.list()
		for offset = s.offset; length > 0; length-- {
			offset = skipElement(data, offset, element, depth+1)
		}
		return offset
	case thrift.MAP:
		length := s.length()
		if length == 0 {
			return s.offset
		}
		kinds := s.byte()
		for offset = s.offset; length > 0; length-- {
			offset = skipElement(data, offset, thrift.Type(kinds>>4), depth+1)
			offset = skipElement(data, offset, thrift.Type(kinds&0xf), depth+1)
		}
		return offset
	case thrift.STRUCT:
		for data[offset] != byte(thrift.STOP) {
			header := data[offset]
			if offset++; header>>4 == 0 {
				offset = skipVarint(data, offset) // The field's ID.
			}
			if kind := thrift.Type(header & 0xf); kind == thrift.I32 || kind == thrift.I64 {
				offset = skipVarint(data, offset)
			} else {
				offset = skipValue(data, offset, kind, depth+1)
			}
		}
		return offset + 1
	default:
		panic(errCorrupt)
	}
}

// skipElement is skipValue within a list, set or map, where a boolean takes a byte.
func skipElement(data []byte, offset int, kind thrift.Type, depth int) int {
	if kind == thrift.TRUE || kind == thrift.FALSE {
		return offset + 1
	}
	return skipValue(data, offset, kind, depth)
}

func skipVarint(data []byte, offset int) int {
	for data[offset] >= 0x80 {
		offset++
	}
	return offset + 1
}
