/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package decimalmark decides whether the numbers in a table have a decimal point or a decimal comma.
package decimalmark

import (
	"regexp"
	"strings"
)

// Set is a set of decimal marks.
type Set uint8

// The decimal marks.
const (
	Point Set = 1 << iota
	Comma

	Both = Point | Comma
)

var (
	pointNumber = regexp.MustCompile(`^[-+−]?([1-9]\d{0,2}([,'’\p{Zs}]\d{3})+|\d*)(\.\d+)?([eE][-+]?\d+)?$`)
	commaNumber = regexp.MustCompile(`^[-+−]?([1-9]\d{0,2}([.'’\p{Zs}]\d{3})+|\d*)(,\d+)?([eE][-+]?\d+)?$`)
)

// Of returns the decimal marks with which a cell is a number.
func Of(cell string) (fits Set) {
	if cell == "" || cell[len(cell)-1]-'0' > 9 || cell[0] == 'e' || cell[0] == 'E' {
		return 0
	}
	if pointNumber.MatchString(cell) {
		fits |= Point
	}
	if commaNumber.MatchString(cell) {
		fits |= Comma
	}
	return fits
}

// Decide returns the decimal mark for a cell such as 1,234 or 1.234, or 0 if its table does not tell. inColumn and
// inTable are the marks of the unambiguous cells, and separator is what divides the cells.
func Decide(cell string, separator rune, inColumn, inTable Set) Set {
	own, isUsual := Point, separator == '\t'
	if strings.Contains(cell, ",") {
		own, isUsual = Comma, separator == ';'
	}
	switch {
	case separator == ',':
		if (own|inColumn)&Comma != 0 {
			return 0
		}
		return Point
	case inColumn == Both:
		return 0
	case inColumn != 0:
		return inColumn
	// The other columns and the separator are weaker evidence. They suffice to take the cell's mark for a decimal one.
	case inTable == own, isUsual && inTable != Both&^own:
		return own
	default:
		return 0
	}
}

// Normalize returns a number that has the given mark with a decimal point, and without grouped digits.
func Normalize(number string, mark Set) string {
	return strings.Map(func(char rune) rune {
		switch {
		case char == '.' && mark == Point, char == ',' && mark == Comma:
			return '.'
		case char == '−':
			return '-'
		case strings.ContainsRune("0123456789-+eE", char):
			return char
		default:
			return -1
		}
	}, number)
}
