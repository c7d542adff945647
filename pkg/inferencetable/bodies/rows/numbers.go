/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"math"
	"strconv"
)

// addNumbers adds a valid JSON list of numbers and nulls to p.cells, which is most of the work for a matrix. It adds
// nothing and returns false if the list has any other element, or a large integer.
func (p *parser) addNumbers(list string) bool {
	start := len(p.cells)
	for i := 1; i < len(list); {
		var cell Cell
		switch c := list[i]; {
		case c == '-' || isDigit(c):
			number, length := parseNumber(list[i:])
			if math.Abs(number) >= maxExactInteger {
				p.cells = p.cells[:start]
				return false
			}
			cell = Cell{Kind: CellNumber, Number: number}
			i += length
		case c == ',' || c <= ' ':
			i++
			continue
		case c == 'n':
			i += len("null")
		case c == ']':
			return true
		default:
			p.cells = p.cells[:start]
			return false
		}
		if !p.addCell(cell) {
			break
		}
	}
	return true
}

// parseNumber returns the JSON number at the start of text, and its length in bytes.
func parseNumber(text string) (number float64, length int) {
	// Up to this length, a number's digits and its power of ten are both exact as float64. So their quotient is rounded
	// correctly (Clinger, How to Read Floating Point Numbers Accurately, 1990).
	const maxExactBytes = 15

	var digits int64
	sign, point, hasExponent := 1.0, 0, false
scan:
	for ; length < len(text); length++ {
		switch c := text[length]; {
		case isDigit(c):
			digits = 10*digits + int64(c-'0')
		case c == '.':
			point = length
		case c == '-':
			sign = -1
		case c == 'e' || c == 'E' || c == '+':
			hasExponent = true
		default:
			break scan
		}
	}
	switch {
	case hasExponent || length > maxExactBytes:
		number, _ = strconv.ParseFloat(text[:length], 64) // A number that is out of range becomes an infinity.
		return number, length
	case point > 0:
		return sign * float64(digits) / math.Pow10(length-point-1), length
	default:
		return sign * float64(digits), length
	}
}

func isDigit(c byte) bool {
	return c-'0' <= 9
}
