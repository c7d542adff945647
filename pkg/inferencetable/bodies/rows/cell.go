/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// maxExactInteger is the end of the range in which a float64 holds every integer.
	maxExactInteger = 1 << 53
	// maxInternedStrings limits the number of an interner's strings, and maxInternedBytes the length of each.
	maxInternedStrings = 1 << 13
	maxInternedBytes   = 128
)

// NumberCell returns the cell of a float64. NaN and the infinities become a CellMissing.
func NumberCell(number float64) Cell {
	if math.IsNaN(number) || math.IsInf(number, 0) {
		return Cell{}
	}
	return Cell{Kind: CellNumber, Number: number}
}

// BoolCell returns the number 1 or 0.
func BoolCell(value bool) Cell {
	if value {
		return NumberCell(1)
	}
	return NumberCell(0)
}

// IntCell returns a number cell, or a category cell with the decimal digits if a float64 could lose precision.
func IntCell(value int64) Cell {
	if value >= maxExactInteger || value <= -maxExactInteger {
		return Cell{Kind: CellCategory, Category: strconv.FormatInt(value, 10)}
	}
	return NumberCell(float64(value))
}

// UintCell is IntCell for unsigned integers.
func UintCell(value uint64) Cell {
	if value >= maxExactInteger {
		return Cell{Kind: CellCategory, Category: strconv.FormatUint(value, 10)}
	}
	return NumberCell(float64(value))
}

// Float32Cell returns the shortest decimal of a float32. So 5.1 is the same number in JSON and in a binary tensor,
// and not 5.099999904632568.
func Float32Cell(value float32) Cell {
	number := float64(value)
	if number == math.Trunc(number) || math.IsNaN(number) {
		return NumberCell(number)
	}
	var buffer [32]byte
	number, _ = strconv.ParseFloat(jsonview.View(strconv.AppendFloat(buffer[:0], number, 'e', -1, 32)), 64) // It is valid.
	return NumberCell(number)
}

func oddCell(problem Problem) Cell {
	return Cell{Kind: cellOdd, Category: string(problem)}
}

// isLargeInteger reports whether a decimal is an integer that may have lost digits when it was parsed as number.
func isLargeInteger(decimal string, number float64) bool {
	return math.Abs(number) >= maxExactInteger && strings.Trim(decimal, "-0123456789") == ""
}

// imagePrefixes begin a data URL, and JPEG, PNG, GIF and WebP in base64.
var imagePrefixes = []string{"data:image/", "/9j/", "iVBORw0KGgo", "R0lGOD", "UklGR"}

func isImage(value string) bool {
	const minImageBytes = 64
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(value, prefix) }
	return len(value) >= minImageBytes && slices.ContainsFunc(imagePrefixes, hasPrefix)
}

// interner shares the strings of categories, because most of them repeat.
type interner struct {
	known map[string]string
}

// intern returns a value as valid UTF-8 that does not alias the body.
func (n *interner) intern(value string) string {
	if known, ok := n.known[value]; ok {
		return known
	}
	owned := ownedString(value)
	if len(owned) > maxInternedBytes {
		return owned
	}
	if n.known == nil || len(n.known) == maxInternedStrings {
		n.known = make(map[string]string)
	}
	n.known[owned] = owned
	return owned
}

// ownedString returns a copy of a value as valid UTF-8.
func ownedString(value string) string {
	return strutil.ValidUTF8(strings.Clone(value))
}
