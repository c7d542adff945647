/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
)

const (
	// absoluteTolerance is the difference up to which floats are always equal. Near 0, relative errors mean nothing.
	absoluteTolerance = 1e-6
	// maxCosineDistance is the distance up to which two embeddings are equivalent. Other hardware causes a hundredth of
	// it, and 8-bit quantization a third. 4-bit quantization exceeds it.
	maxCosineDistance = 1e-3
)

// number is a number of a response.
type number struct {
	value float64
	// integer is the literal if it is an integer, which value may have rounded. It is empty otherwise.
	integer string
}

// asNumbers accepts a number, or a list that has only numbers and is not empty.
func asNumbers(value any) ([]number, bool) {
	elements, isList := value.([]any)
	if !isList {
		elements = []any{value}
	}
	var numbers []number
	for _, element := range elements {
		parsed, ok := asNumber(element)
		if !ok {
			return nil, false
		}
		numbers = append(numbers, parsed)
	}
	return numbers, len(numbers) > 0
}

func asNumber(value any) (number, bool) {
	switch value := value.(type) {
	case float64:
		return number{value: value}, true
	case json.Number:
		// A number that is out of range becomes an infinity.
		parsed, err := value.Float64()
		if err != nil && !errors.Is(err, strconv.ErrRange) {
			return number{}, false
		}
		// N and I stand for NaN and Infinity.
		if strings.ContainsAny(string(value), ".eENI") {
			return number{value: parsed}, true
		}
		return number{value: parsed, integer: string(value)}, true
	default:
		return number{}, false
	}
}

func (c *comparison) compareNumbers(a, b []number) {
	for i := range min(len(a), len(b)) {
		if a[i].integer != "" && b[i].integer != "" {
			c.recordEqual(a[i].integer == b[i].integer)
			continue
		}
		relative := relativeError(a[i].value, b[i].value)
		c.maxRelativeError = max(c.maxRelativeError, relative)
		c.recordEqual(relative <= c.Tolerance)
	}
	c.recordUnpaired(len(a), len(b))
}

// relativeError is from 0 to 1. NaN equals itself.
func relativeError(a, b float64) float64 {
	difference := math.Abs(a - b)
	areNaN := math.IsNaN(a) && math.IsNaN(b)
	if a == b || areNaN || difference <= absoluteTolerance {
		return 0
	}
	relative := difference / max(math.Abs(a), math.Abs(b))
	if math.IsNaN(relative) {
		return 1
	}
	return min(relative, 1)
}

// asEmbedding accepts a list of at least two numbers, or little-endian float32 values in base64.
func asEmbedding(value any) ([]float64, bool) {
	if encoded, isString := value.(string); isString {
		return decodeEmbedding(encoded)
	}
	numbers, _ := asNumbers(value)
	vector := make([]float64, len(numbers))
	for i, element := range numbers {
		vector[i] = element.value
	}
	return vector, len(vector) > 1
}

func decodeEmbedding(encoded string) ([]float64, bool) {
	const float32Bytes = 4

	data, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, false
	}
	vector := make([]float64, len(data)/float32Bytes)
	for i := range vector {
		vector[i] = float64(math.Float32frombits(binary.LittleEndian.Uint32(data[i*float32Bytes:])))
	}
	return vector, len(vector) > 0
}

// compareEmbeddings records the cosine distance of two vectors.
func (c *comparison) compareEmbeddings(a, b []float64) {
	if len(a) != len(b) || slices.Equal(a, b) {
		c.recordEqual(len(a) == len(b))
		return
	}

	var dotProduct, squaresA, squaresB float64
	for i := range a {
		dotProduct += a[i] * b[i]
		squaresA += a[i] * a[i]
		squaresB += b[i] * b[i]
	}
	distance := 1 - dotProduct/math.Sqrt(squaresA*squaresB)
	switch {
	case math.IsNaN(distance):
		// One of the vectors is zero, or is not finite.
		c.record(1)
	case distance <= maxCosineDistance:
		c.record(0)
	default:
		c.record(min(distance, 1))
	}
}
