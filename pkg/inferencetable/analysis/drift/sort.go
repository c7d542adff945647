/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"math"
	"slices"
)

// A numberSorter sorts by three digits of digitBits each, which cover about the first six decimal digits of a number.
const (
	digitBits = 11
	digitMask = 1<<digitBits - 1
)

// numberSorter is a radix sort for up to MaxRows numbers. It reuses its memory, and the zero value is ready to use.
type numberSorter struct {
	sorted, buffer []float64
}

// sort returns the numbers in ascending order, without NaN. The result is valid until the next call.
func (s *numberSorter) sort(numbers []float64) []float64 {
	// Fewer numbers than this do not pay for the tables of a radix sort.
	const minRadixNumbers = 200

	from := resize(s.sorted, len(numbers))[:0]
	var starts [3][1 << digitBits]uint16
	for _, number := range numbers {
		if !math.IsNaN(number) {
			from = append(from, number)
			key := sortKey(number)
			starts[0][key&digitMask]++
			starts[1][key>>digitBits&digitMask]++
			starts[2][key>>(2*digitBits)]++
		}
	}
	if s.sorted = from; len(from) < minRadixNumbers {
		slices.Sort(from)
		return from
	}

	to := resize(s.buffer, len(from))
	for digit := range starts {
		next, shift := &starts[digit], uint(digit*digitBits)
		var start uint16
		for i, count := range next {
			next[i], start = start, start+count
		}
		for _, number := range from {
			position := &next[sortKey(number)>>shift&digitMask]
			to[*position] = number
			*position++
		}
		from, to = to, from
	}
	s.sorted, s.buffer = from, to

	// Only numbers with the same key can still be out of order.
	for i := 1; i < len(from); i++ {
		if from[i] < from[i-1] {
			key, start := sortKey(from[i]), i-1
			for start > 0 && sortKey(from[start-1]) == key {
				start--
			}
			for i < len(from) && sortKey(from[i]) == key {
				i++
			}
			slices.Sort(from[start:i])
		}
	}
	return from
}

// sortKey returns the first three digits of an integer that ascends with the number. It inverts a negative number's
// bits, and the sign of any other.
func sortKey(number float64) uint64 {
	bits := math.Float64bits(number)
	return (bits ^ (uint64(int64(bits)>>63) | 1<<63)) >> (64 - 3*digitBits)
}
