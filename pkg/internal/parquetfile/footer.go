/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package parquetfile

import (
	"github.com/parquet-go/parquet-go/encoding/thrift"
)

// The fields of FileMetaData, RowGroup and KeyValue that a [File] has, from
// https://github.com/apache/parquet-format/blob/master/src/main/thrift/parquet.thrift.
var (
	fileSchema     = field{2, thrift.LIST}
	fileNumRows    = field{3, thrift.I64}
	fileRowGroups  = field{4, thrift.LIST}
	fileProperties = field{5, thrift.LIST}

	groupChunks   = field{1, thrift.LIST}
	groupRawBytes = field{2, thrift.I64}
	groupNumRows  = field{3, thrift.I64}

	propertyKey   = field{1, thrift.BINARY}
	propertyValue = field{2, thrift.BINARY}
)

// footerScanner splits a footer in one pass, and leaves its schema and its chunks encoded. A query reads few of the
// columns, and decoding all of them would take most of its time in a small file.
type footerScanner struct {
	thriftScanner
	file *File
}

// scanFile fills s.file, except for its schema, which it returns.
func (s *footerScanner) scanFile() (schema []byte) {
	s.eachField(func(f field) {
		switch f {
		case fileSchema:
			schema = s.takeValue(f.kind)
		case fileNumRows:
			s.file.NumRows = s.varint()
		case fileRowGroups:
			s.file.RowGroups = []RowGroup{}
			s.eachStruct(s.scanRowGroup)
		case fileProperties:
			s.eachStruct(s.scanProperty)
		default:
			s.skipField(f, 0)
		}
	})
	if schema == nil || s.file.RowGroups == nil || len(s.rest) > 0 {
		s.fail(errCorrupt)
	}
	return schema
}

func (s *footerScanner) scanRowGroup() {
	group := RowGroup{NumRows: -1}
	s.eachField(func(f field) {
		switch f {
		case groupChunks:
			s.eachStruct(func() {
				group.chunks = append(group.chunks, &Chunk{file: s.file, encoded: s.takeValue(thrift.STRUCT)})
			})
		case groupRawBytes:
			group.RawBytes = s.varint()
		case groupNumRows:
			group.NumRows = s.varint()
		default:
			s.skipField(f, 0)
		}
	})
	if group.NumRows < 0 {
		s.fail(errCorrupt)
	}
	s.file.RowGroups = append(s.file.RowGroups, group)
}

func (s *footerScanner) scanProperty() {
	var key, value []byte
	s.eachField(func(f field) {
		switch f {
		case propertyKey:
			key = s.take(s.uvarint())
		case propertyValue:
			value = s.take(s.uvarint())
		default:
			s.skipField(f, 0)
		}
	})
	s.file.Properties[string(key)] = string(value)
}

// eachStruct calls scan to read each element of a list of structs.
func (s *footerScanner) eachStruct(scan func()) {
	s.eachElement(func(kind thrift.Type) {
		if kind != thrift.STRUCT {
			s.fail(errCorrupt)
		}
		scan()
	})
}

// takeValue returns the encoding of the next value.
func (s *footerScanner) takeValue(kind thrift.Type) []byte {
	start := s.rest
	s.skip(kind, 0)
	return start[:len(start)-len(s.rest)]
}
