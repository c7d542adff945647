/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/x448/float16"

	"github.com/sidenote-dev/sidenote/pkg/payload/rows"
)

// cellRef points to one cell of a packedCells.
type cellRef struct {
	*packedCells
	index int
}

// column returns the cells of a feature or an output.
func (r *reservoir) column(name string) []cellRef {
	var cells []cellRef
	for _, row := range r.rows {
		for _, side := range []*namedCells{&row.features, &row.outputs} {
			if index := slices.Index(side.names, name); index >= 0 {
				cells = append(cells, cellRef{&side.packedCells, index})
			}
		}
	}
	return cells
}

// align removes the differences between a column of a reference and of the traffic that come only from how each was
// stored. It changes both sides in the same way: text that is a time becomes a number, and so does any text that
// spells one if a side is untyped. Numbers are rounded to float32, or to float16 if one side has only such fractions.
func align(reference *packedCells, traffic []cellRef, isUntyped bool) {
	cells := slices.Clip(traffic)
	for i := range reference.numbers {
		cells = append(cells, cellRef{reference, i})
	}
	isHalf := isFloat16(traffic) || isFloat16(cells[len(traffic):])
	for _, ref := range cells {
		value := ref.value(ref.index)
		if value.category != "" {
			value = parseText(value.category, isUntyped)
			ref.categories[ref.index] = value.category
		}
		if value.isNumber {
			ref.numbers[ref.index] = round(value.number, isHalf)
		}
	}
}

// timeLayouts are the usual forms of ISO 8601. Each accepts a fraction of a second, and is in UTC if it has no zone.
var timeLayouts = []string{time.DateOnly, time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z07"}

// parseText returns a time as milliseconds since 1970, which is also how pandas writes it to JSON.
func parseText(text string, isUntyped bool) Value {
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, strings.Replace(text, " ", "T", 1)); err == nil {
			return Number(float64(t.UnixMilli()))
		}
	}
	if isUntyped {
		return cellValue(rows.ParseCell(text))
	}
	return Category(text)
}

// isFloat16 reports whether a float16 holds all numbers, and some are no integers.
func isFloat16(cells []cellRef) bool {
	hasFraction := false
	for _, ref := range cells {
		if number := ref.numbers[ref.index]; !math.IsNaN(number) {
			if float16.Fromfloat32(float32(number)).Float32() != float32(number) {
				return false
			}
			hasFraction = hasFraction || number != math.Trunc(number)
		}
	}
	return hasFraction
}

// round leaves a number alone that is too large for a float32 to hold every integer, such as a time or an ID.
func round(number float64, isHalf bool) float64 {
	if math.Abs(number) >= 1<<24 {
		return number
	}
	narrow := float32(number)
	if half := float16.Fromfloat32(narrow); isHalf && half.IsFinite() {
		narrow = half.Float32()
	}
	return rows.Float32Cell(narrow).Number
}
