/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package samplemodel

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
)

// elementBytes is the size of one tensor element for each supported datatype.
var elementBytes = map[string]int{"FP64": 8, "INT64": 8, "FP32": 4, "INT32": 4}

// DecodeTensor decodes the binary form of a V2 tensor: little-endian elements in row-major order. It supports the
// datatypes FP64, FP32, INT64 and INT32.
func DecodeTensor(datatype string, raw []byte) ([]float64, error) {
	size, supported := elementBytes[datatype]
	if !supported {
		return nil, fmt.Errorf("unsupported datatype %q: must be FP64, FP32, INT64 or INT32", datatype)
	}
	if len(raw)%size != 0 {
		return nil, fmt.Errorf("invalid %s tensor: %d bytes is not a multiple of %d", datatype, len(raw), size)
	}

	values := make([]float64, 0, len(raw)/size)
	for element := range slices.Chunk(raw, size) {
		switch datatype {
		case "FP64":
			values = append(values, math.Float64frombits(binary.LittleEndian.Uint64(element)))
		case "INT64":
			values = append(values, float64(int64(binary.LittleEndian.Uint64(element))))
		case "FP32":
			values = append(values, float64(math.Float32frombits(binary.LittleEndian.Uint32(element))))
		case "INT32":
			values = append(values, float64(int32(binary.LittleEndian.Uint32(element))))
		}
	}
	return values, nil
}

// EncodeFP64 returns the binary form of an FP64 tensor.
func EncodeFP64(values []float64) []byte {
	raw, _ := binary.Append(nil, binary.LittleEndian, values) // It fails only for a type without a fixed size.
	return raw
}

// decodeJSONTensor returns the elements of a flat or nested JSON array in row-major order.
func decodeJSONTensor(data json.RawMessage) ([]float64, error) {
	var elements []json.RawMessage
	if err := json.Unmarshal(data, &elements); err != nil {
		// It is not an array, so it must be a scalar.
		var value float64
		if err := json.Unmarshal(data, &value); err != nil {
			return nil, fmt.Errorf("invalid data: must be numbers or arrays of numbers: %w", err)
		}
		return []float64{value}, nil
	}

	var values []float64
	for _, element := range elements {
		elementValues, err := decodeJSONTensor(element)
		if err != nil {
			return nil, err
		}
		values = append(values, elementValues...)
	}
	return values, nil
}

// Rows splits the elements of a tensor into instances. It returns an error unless shape is [instances, features] and
// matches the number of values.
func Rows(values []float64, shape []int64) ([][]float64, error) {
	if !isMatrixShape(shape, int64(len(values))) {
		return nil, fmt.Errorf("shape %v does not fit %d values: must be [instances, features]", shape, len(values))
	}
	return slices.Collect(slices.Chunk(values, int(shape[1]))), nil
}

// isMatrixShape reports whether shape has two positive dimensions whose product is elementCount. It divides, because
// the product of dimensions from a request could overflow.
func isMatrixShape(shape []int64, elementCount int64) bool {
	if len(shape) != 2 || shape[0] < 1 || shape[1] < 1 {
		return false
	}
	return elementCount%shape[0] == 0 && elementCount/shape[0] == shape[1]
}
