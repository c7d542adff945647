/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flatparquet

import (
	"encoding/binary"
	"math/big"
	"regexp"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
	"github.com/x448/float16"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

var pandasIndex = regexp.MustCompile(`^__index_level_\d+__$`)

// Values of Column.Unsupported.
const (
	nestedReason = "it holds lists, maps or structs"
	timeReason   = "it holds times of day, or timestamps of the type INT96"
	typeReason   = "it holds neither numbers nor strings"
)

// converter converts a value that is not NULL.
type converter func(parquet.Value) rows.Cell

func describe(field *parquet.Column) Column {
	column := Column{Name: field.Name(), leaf: field}
	if !field.Leaf() || field.Repeated() {
		column.Unsupported = nestedReason
		return column
	}
	var annotation format.LogicalTypeValue
	if logicalType := field.Type().LogicalType(); logicalType != nil {
		annotation = logicalType.Value
	}
	_, column.IsDecimal = annotation.(*format.DecimalType)
	column.convert, column.Unsupported = newConverter(field.Type(), annotation)
	return column
}

func newConverter(columnType parquet.Type, annotation format.LogicalTypeValue) (convert converter, unsupported string) {
	switch annotation := annotation.(type) {
	case *format.StringType, *format.EnumType, *format.JsonType:
		return func(v parquet.Value) rows.Cell { return textCell(string(v.ByteArray())) }, ""
	case *format.DateType:
		return func(v parquet.Value) rows.Cell { return timeCell(int64(v.Int32())*24*60*60, time.Second) }, ""
	case *format.TimestampType:
		if annotation.Unit.Value == nil {
			return nil, typeReason
		}
		return func(v parquet.Value) rows.Cell { return timeCell(v.Int64(), annotation.Unit.Value.Duration()) }, ""
	case *format.TimeType:
		return nil, timeReason
	case *format.Float16Type:
		return convertFloat16, ""
	case *format.NullType:
		return func(parquet.Value) rows.Cell { return rows.Cell{} }, ""
	case *format.DecimalType:
		return func(v parquet.Value) rows.Cell { return convertDecimal(v, annotation.Scale) }, ""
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
		return func(v parquet.Value) rows.Cell { return rows.BoolCell(v.Boolean()) }, ""
	case parquet.Int32:
		return func(v parquet.Value) rows.Cell { return rows.IntCell(int64(v.Int32())) }, ""
	case parquet.Int64:
		return func(v parquet.Value) rows.Cell { return rows.IntCell(v.Int64()) }, ""
	case parquet.Float:
		return func(v parquet.Value) rows.Cell { return rows.Float32Cell(v.Float()) }, ""
	case parquet.Double:
		return func(v parquet.Value) rows.Cell { return rows.NumberCell(v.Double()) }, ""
	case parquet.Int96: // Spark's timestamps.
		return nil, timeReason
	default:
		return nil, typeReason
	}
}

func textCell(text string) rows.Cell {
	return rows.Cell{Kind: rows.CellCategory, Category: strutil.ValidUTF8(text)}
}

// timeCell formats a timestamp that is given as count units since the Unix epoch.
func timeCell(count int64, unit time.Duration) rows.Cell {
	perSecond := int64(time.Second / unit)
	return textCell(time.Unix(count/perSecond, count%perSecond*int64(unit)).UTC().Format(time.RFC3339Nano))
}

func convertFloat16(v parquet.Value) rows.Cell {
	return rows.Float32Cell(float16.Frombits(binary.LittleEndian.Uint16(v.ByteArray())).Float32())
}

func convertUnsigned(v parquet.Value) rows.Cell {
	if v.Kind() == parquet.Int32 {
		return rows.UintCell(uint64(v.Uint32()))
	}
	return rows.UintCell(v.Uint64())
}

// convertDecimal goes through text, so that the decimal 0.1 gives the same float64 as 0.1 in a JSON body.
func convertDecimal(v parquet.Value, scale int32) rows.Cell {
	var digits string
	switch v.Kind() {
	case parquet.Int32:
		digits = strconv.Itoa(int(v.Int32()))
	case parquet.Int64:
		digits = strconv.FormatInt(v.Int64(), 10)
	default:
		// The bytes hold the unscaled integer in big-endian two's complement.
		encoded := v.ByteArray()
		unscaled := new(big.Int).SetBytes(encoded)
		if len(encoded) > 0 && encoded[0] >= 0x80 {
			unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(encoded))))
		}
		digits = unscaled.String()
	}
	if scale != 0 {
		digits += "e" + strconv.Itoa(-int(scale))
	}
	return rows.ParseCell(digits)
}
