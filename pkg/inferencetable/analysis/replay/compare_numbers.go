/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxWholeFloat is the magnitude from which every float32 is whole, so that being whole no longer suggests a label.
	maxWholeFloat = 1 << 23
	// probabilitySumTolerance is how far rounded probabilities may be from a sum of 1.
	probabilitySumTolerance = 0.01
	// minCosineTolerance is the cosine distance up to which two embeddings are equivalent, unless Comparer.Tolerance is
	// greater. Running a model on different hardware moves its embeddings by about 1e-5, which passes. Quantization does
	// not pass: int8 moved the embeddings of all-MiniLM-L6-v2 by up to 0.016.
	minCosineTolerance = 1e-3
)

type number struct {
	value float64
	// integer holds the exact digits of an integer, which a float64 may round. It is empty for other numbers.
	integer string
}

func (n number) String() string {
	return cmp.Or(n.integer, strconv.FormatFloat(n.value, 'g', -1, 64))
}

// isWhole reports whether the number may be a label or an ID, which many models return as floats.
func (n number) isWhole() bool {
	return n.value == math.Trunc(n.value) && math.Abs(n.value) < maxWholeFloat
}

// asNumbers accepts a number, or a list that has only numbers and is not empty.
func asNumbers(value any) ([]number, bool) {
	elements, isList := value.([]any)
	if !isList {
		elements = []any{value}
	}
	var numbers []number
	for i, element := range elements {
		parsed, ok := asNumber(element)
		if !ok {
			return nil, false
		}
		if i == 0 {
			numbers = make([]number, 0, len(elements))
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
		// Anything with a fraction or an exponent is a float, and so are NaN and Infinity.
		if strings.ContainsAny(string(value), ".eENI") {
			return number{value: parsed}, true
		}
		return number{value: parsed, integer: string(value)}, true
	default:
		return number{}, false
	}
}

func (c *comparison) compareNumbers(a, b []number) {
	c.compareRows(a, b, len(a))
}

// compareData compares the field "data" of two objects. A tensor whose data is a batch in one flat list is compared
// instance by instance.
func (c *comparison) compareData(a, b map[string]any) {
	if rowLength, isBatch := flatRowLength(a); isBatch {
		if a, b, ok := convertBoth(a["data"], b["data"], asNumbers); ok {
			c.compareRows(a, b, rowLength)
			return
		}
	}
	c.compareValues("data", a["data"], b["data"])
}

// flatRowLength returns the last dimension of a tensor whose data is a batch in one flat list.
func flatRowLength(tensor map[string]any) (rowLength int, isBatch bool) {
	shape, hasShape := asNumbers(tensor["shape"])
	data, _ := tensor["data"].([]any)
	if !hasShape || len(shape) < 2 {
		return 0, false
	}
	rowLength, err := strconv.Atoi(shape[len(shape)-1].String())
	return rowLength, err == nil && rowLength > 0 && len(data)%rowLength == 0
}

// compareRows compares flat lists with rowLength numbers per instance. len(a) must be a multiple of rowLength.
func (c *comparison) compareRows(a, b []number, rowLength int) {
	if len(a) == 1 && len(b) == 1 {
		c.compareNumber(a[0], b[0])
		return
	}
	changedBefore := c.changed
	compareElements(c, a, b, c.compareNumber)
	if len(a) != len(b) {
		return
	}

	// Report a label change if another class now gets the highest probability, even within the tolerance.
	isCounted := c.changed != changedBefore
	for start := 0; start < len(a); start += rowLength {
		rowA, rowB := a[start:start+rowLength], b[start:start+rowLength]
		topA, topB := indexOfGreatest(rowA), indexOfGreatest(rowB)
		if topA == topB || !areProbabilities(rowA) || !areProbabilities(rowB) {
			continue
		}
		before, now := describeGreatest(rowA, topA), describeGreatest(rowB, topB)
		if rowLength < len(a) {
			row := fmt.Sprintf(" in row %d", start/rowLength)
			before, now = before+row, now+row
		}
		if isCounted {
			c.noteSeverity(SeverityLabel, before, now)
		} else {
			c.recordChange(1, SeverityLabel, before, now)
		}
	}
}

func (c *comparison) compareNumber(a, b number) {
	var isEqual bool
	switch {
	case a.integer != "" && b.integer != "":
		isEqual = a.integer == b.integer
	case a.isWhole() && b.isWhole():
		isEqual = a.value == b.value
	case isWithin(math.Abs(a.value-b.value), c.AbsoluteTolerance):
		isEqual = true
	default:
		relative := relativeError(a.value, b.value)
		c.maxRelativeError = max(c.maxRelativeError, relative)
		isEqual = isWithin(relative, c.Tolerance)
	}
	if isEqual {
		c.recordSame()
	} else {
		c.recordChange(1, SeverityNumber, a, b)
	}
}

// isWithin reports whether a difference is at most the tolerance. It allows for the error of binary floating point, in
// which 0.0625 - 0.0624 is slightly more than 0.0001.
func isWithin(difference, tolerance float64) bool {
	const roundingMargin = 1e-6
	return difference <= tolerance*(1+roundingMargin)
}

func areProbabilities(numbers []number) bool {
	var sum float64
	for _, n := range numbers {
		if n.value < 0 {
			return false
		}
		sum += n.value
	}
	return math.Abs(sum-1) <= probabilitySumTolerance
}

func indexOfGreatest(numbers []number) int {
	greatest := 0
	for i, n := range numbers {
		if n.value > numbers[greatest].value {
			greatest = i
		}
	}
	return greatest
}

func describeGreatest(probabilities []number, index int) string {
	return fmt.Sprintf("class %d with %s", index, probabilities[index])
}

// relativeError returns |a-b| divided by the larger magnitude, capped at 1. Two NaNs count as equal.
func relativeError(a, b float64) float64 {
	difference := math.Abs(a - b)
	areNaN := math.IsNaN(a) && math.IsNaN(b)
	if a == b || areNaN {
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
	if len(a) != len(b) {
		c.recordChange(1, SeverityLabel, fmt.Sprintf("%d dimensions", len(a)), fmt.Sprintf("%d dimensions", len(b)))
		return
	}
	if slices.Equal(a, b) {
		c.recordSame()
		return
	}

	var dotProduct, squaresA, squaresB float64
	for i := range a {
		dotProduct += a[i] * b[i]
		squaresA += a[i] * a[i]
		squaresB += b[i] * b[i]
	}
	distance := 1 - dotProduct/math.Sqrt(squaresA*squaresB)
	if math.IsNaN(distance) || math.IsInf(distance, 0) {
		// One of the vectors is zero, or is not finite.
		c.maxCosineDistance = max(c.maxCosineDistance, 1)
		c.recordChange(1, SeverityNumber, a, b)
		return
	}
	c.maxCosineDistance = max(c.maxCosineDistance, distance)
	if distance <= max(c.Tolerance, minCosineTolerance) {
		c.recordSame()
	} else {
		c.recordChange(min(distance, 1), SeverityNumber, a, b)
	}
}
