/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tensor

import (
	"encoding/binary"
	"iter"
	"math"

	"github.com/x448/float16"
)

// Kind is the type of a Value.
type Kind uint8

// The kinds of values. FP16 and BF16 are widened to Float32.
const (
	Bool Kind = iota
	Int
	Uint
	Float32
	Float64
	Bytes
)

// Value is an element of a binary tensor. Unlike an interface value, it needs no allocation.
type Value struct {
	Kind Kind
	// Integer holds the value if Kind is Uint, Int (in two's complement) or Bool (nonzero means true).
	Integer uint64
	// Float is the value of a Float32 or a Float64.
	Float float64
	Bytes []byte
}

func intValue(number int64) Value       { return Value{Kind: Int, Integer: uint64(number)} }
func uintValue(number uint64) Value     { return Value{Kind: Uint, Integer: number} }
func float32Value(number float32) Value { return Value{Kind: Float32, Float: float64(number)} }
func float64Value(number float64) Value { return Value{Kind: Float64, Float: number} }

var littleEndian = binary.LittleEndian

// numberFormats maps each datatype except BYTES to its width in bytes and its decoder.
var numberFormats = map[string]struct {
	width  int
	decode func([]byte) Value
}{
	"BOOL":   {1, func(b []byte) Value { return Value{Kind: Bool, Integer: uint64(b[0])} }},
	"INT8":   {1, func(b []byte) Value { return intValue(int64(int8(b[0]))) }},
	"UINT8":  {1, func(b []byte) Value { return uintValue(uint64(b[0])) }},
	"INT16":  {2, func(b []byte) Value { return intValue(int64(int16(littleEndian.Uint16(b)))) }},
	"UINT16": {2, func(b []byte) Value { return uintValue(uint64(littleEndian.Uint16(b))) }},
	"INT32":  {4, func(b []byte) Value { return intValue(int64(int32(littleEndian.Uint32(b)))) }},
	"UINT32": {4, func(b []byte) Value { return uintValue(uint64(littleEndian.Uint32(b))) }},
	"INT64":  {8, func(b []byte) Value { return intValue(int64(littleEndian.Uint64(b))) }},
	"UINT64": {8, func(b []byte) Value { return uintValue(littleEndian.Uint64(b)) }},
	"FP16":   {2, func(b []byte) Value { return float32Value(float16.Frombits(littleEndian.Uint16(b)).Float32()) }},
	"BF16":   {2, func(b []byte) Value { return float32Value(math.Float32frombits(uint32(littleEndian.Uint16(b)) << 16)) }},
	"FP32":   {4, func(b []byte) Value { return float32Value(math.Float32frombits(littleEndian.Uint32(b))) }},
	"FP64":   {8, func(b []byte) Value { return float64Value(math.Float64frombits(littleEndian.Uint64(b))) }},
}

// Decode yields the elements of binary data, and nothing for an unknown datatype. Of a truncated BYTES element, it
// yields the available bytes.
func Decode(datatype string, data []byte) iter.Seq[Value] {
	return func(yield func(Value) bool) {
		rest := data
		for datatype == "BYTES" && len(rest) >= lengthBytes {
			end := min(bytesElementEnd(rest), int64(len(rest)))
			if !yield(Value{Kind: Bytes, Bytes: rest[lengthBytes:end]}) {
				return
			}
			rest = rest[end:]
		}
		format, isNumeric := numberFormats[datatype]
		for isNumeric && len(rest) >= format.width {
			if !yield(format.decode(rest)) {
				return
			}
			rest = rest[format.width:]
		}
	}
}

// lengthBytes is the size of the length that precedes each element of a BYTES tensor.
const lengthBytes = 4

// bytesElementEnd returns the end offset of a BYTES tensor's first element, according to its length prefix.
func bytesElementEnd(data []byte) int64 {
	return lengthBytes + int64(littleEndian.Uint32(data))
}

func hasWholeElements(datatype string, data []byte) bool {
	if format, isNumeric := numberFormats[datatype]; isNumeric {
		return len(data)%format.width == 0
	}
	for datatype == "BYTES" && len(data) >= lengthBytes && bytesElementEnd(data) <= int64(len(data)) {
		data = data[bytesElementEnd(data):]
	}
	return len(data) == 0
}

// maskedBits is a quiet NaN whose payload survives a conversion to float32 and back.
const maskedBits = 0x7ff8_2a2a_0000_0000

// MaskedFloat returns the NaN that replaces a redacted element. It differs from the NaN with which a client marks a
// missing value.
func MaskedFloat() float64 {
	return math.Float64frombits(maskedBits)
}
