/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flatparquet

import (
	"bufio"
	"io"
	"math"
	"math/big"
	"regexp"
	"strconv"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

var pandasIndex = regexp.MustCompile(`^__index_level_\d+__$`)

// Values of Column.Unsupported.
const (
	nestedReason = "it holds lists, maps or structs"
	timeReason   = "it holds dates or times"
	typeReason   = "it holds neither numbers nor strings"
	// parquet-go 0.32 decodes these to wrong values.
	runLengthReason = "its booleans are run-length encoded: write the file with data pages of version 1"
)

// converter converts a value that is not NULL.
type converter func(parquet.Value) Value

func (p *part) describe(field *parquet.Column) (Column, error) {
	column := Column{Name: field.Name(), leaf: field}
	if !field.Leaf() || field.Repeated() {
		column.Unsupported = nestedReason
		return column, nil
	}
	column.convert, column.Unsupported = newConverter(field.Type())
	if field.Type().Kind() != parquet.Boolean {
		return column, nil
	}
	for _, group := range p.file.Metadata().RowGroups {
		isRunLength, err := p.hasRunLengthPages(&group.Columns[field.Index()].MetaData)
		if err != nil {
			return Column{}, err
		}
		if isRunLength {
			column.Unsupported = runLengthReason
			break
		}
	}
	return column, nil
}

// hasRunLengthPages reads the page headers, because the footer also lists RLE if only the levels use it.
func (p *part) hasRunLengthPages(chunk *format.ColumnMetaData) (bool, error) {
	start := chunk.DataPageOffset
	if chunk.DictionaryPageOffset != 0 {
		start = chunk.DictionaryPageOffset
	}
	pages := bufio.NewReader(io.NewSectionReader(p.source, start, chunk.TotalCompressedSize))
	decoder := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(pages))
	for values := int64(0); values < chunk.NumValues; {
		var header format.PageHeader
		if err := decoder.Decode(&header); err != nil {
			return false, err
		}
		v1, v2 := header.DataPageHeader.V, header.DataPageHeaderV2.V
		if v1.Encoding == format.RLE || v2.Encoding == format.RLE {
			return true, nil
		}
		values += int64(v1.NumValues) + int64(v2.NumValues)
		if _, err := pages.Discard(int(header.CompressedPageSize)); err != nil {
			return false, err
		}
	}
	return false, nil
}

func newConverter(columnType parquet.Type) (convert converter, unsupported string) {
	var annotation format.LogicalTypeValue
	if logicalType := columnType.LogicalType(); logicalType != nil {
		annotation = logicalType.Value
	}
	switch annotation := annotation.(type) {
	case *format.StringType, *format.EnumType, *format.JsonType:
		return func(v parquet.Value) Value { return Value{Kind: Text, Text: string(v.ByteArray())} }, ""
	case *format.DateType, *format.TimeType, *format.TimestampType:
		return nil, timeReason
	case *format.NullType:
		return func(parquet.Value) Value { return Value{} }, ""
	case *format.DecimalType:
		return func(v parquet.Value) Value { return convertDecimal(v, annotation.Scale) }, ""
	case *format.IntType:
		if !annotation.IsSigned {
			return convertUnsigned, ""
		}
	case nil:
	default:
		return nil, typeReason
	}

	switch columnType.Kind() {
	case parquet.Boolean:
		return convertBoolean, ""
	case parquet.Int32:
		return func(v parquet.Value) Value { return newNumber(float64(v.Int32())) }, ""
	case parquet.Int64:
		return func(v parquet.Value) Value { return newNumber(float64(v.Int64())) }, ""
	case parquet.Float:
		return func(v parquet.Value) Value { return newNumber(float64(v.Float())) }, ""
	case parquet.Double:
		return func(v parquet.Value) Value { return newNumber(v.Double()) }, ""
	case parquet.Int96: // Spark's timestamps.
		return nil, timeReason
	default:
		return nil, typeReason
	}
}

func newNumber(number float64) Value {
	if math.IsNaN(number) {
		return Value{}
	}
	return Value{Kind: Number, Number: number}
}

func convertBoolean(v parquet.Value) Value {
	if v.Boolean() {
		return Value{Kind: Boolean, Number: 1}
	}
	return Value{Kind: Boolean}
}

func convertUnsigned(v parquet.Value) Value {
	if v.Kind() == parquet.Int32 {
		return newNumber(float64(v.Uint32()))
	}
	return newNumber(float64(v.Uint64()))
}

// convertDecimal goes through text, so that the decimal 0.1 gives the same float64 as 0.1 in a JSON body.
func convertDecimal(v parquet.Value, scale int32) Value {
	var digits string
	switch v.Kind() {
	case parquet.Int32:
		digits = strconv.Itoa(int(v.Int32()))
	case parquet.Int64:
		digits = strconv.FormatInt(v.Int64(), 10)
	default:
		// Big-endian two's complement.
		encoded := v.ByteArray()
		unscaled := new(big.Int).SetBytes(encoded)
		if len(encoded) > 0 && encoded[0] >= 0x80 {
			unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(encoded))))
		}
		digits = unscaled.String()
	}
	// The syntax is valid, and a number out of range becomes infinite.
	number, _ := strconv.ParseFloat(digits+"e"+strconv.Itoa(-int(scale)), 64)
	return newNumber(number)
}
