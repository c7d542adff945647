/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flatparquet

import (
	"math"
	"math/big"
	"regexp"
	"strconv"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

var pandasIndex = regexp.MustCompile(`^__index_level_\d+__$`)

// Values of Column.Unsupported.
const (
	nestedReason = "it holds lists, maps or structs"
	timeReason   = "it holds dates or times"
	typeReason   = "it holds neither numbers nor strings"
)

// converter converts a value that is not NULL.
type converter func(parquet.Value) Value

func describe(field *parquet.Column) Column {
	column := Column{Name: field.Name(), leaf: field}
	if !field.Leaf() || field.Repeated() {
		column.Unsupported = nestedReason
		return column
	}
	column.convert, column.Unsupported = newConverter(field.Type())
	return column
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
