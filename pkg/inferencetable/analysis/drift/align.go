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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

// cellRef points to one cell of a packedCells.
type cellRef struct {
	*packedCells
	index int
}

// column returns the cells of the named feature or output, from all sampled rows.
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

// align removes the differences between a reference's column and the traffic's column that come only from their storage
// formats. It converts both sides in place, by the same rules. Dates and times become numbers. If isUntyped, so does
// numeric text such as "42". Numbers are rounded to float32, or to float16 if isFloat16 is true for either side. Among
// numbers, a mark such as NA becomes a missing value.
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

	// A client can send the same marks as the reference has. Any other mark in the traffic is a change.
	marks := findMissingMarks(reference)
	for _, ref := range cells {
		if marks[ref.value(ref.index).category] {
			ref.categories[ref.index] = ""
		}
	}
}

// classify reports whether align would turn most values of a column into numbers, and whether most are times.
func classify(cells []cellRef) (isNumeric, isTime bool) {
	var numbers, times, texts int
	for _, ref := range cells {
		switch value := ref.value(ref.index); {
		case value.isMissing(), IsMissingMark(value.category):
		case value.isNumber:
			numbers++
		case parseText(value.category, false).isNumber:
			times++
		case parseText(value.category, true).isNumber:
			numbers++
		default:
			texts++
		}
	}
	return numbers+times > texts, times > numbers+texts
}

// IsMissingMark reports whether a text stands for a missing value in a column of numbers.
func IsMissingMark(text string) bool {
	return slices.Contains(missingMarks, strings.TrimSpace(text))
}

// missingMarks are what R, pandas, Excel, SQL dumps, SAS and Weka write for a missing value, apart from the marks that
// [rows.ParseCell] accepts in any column.
var missingMarks = []string{"NA", "N/A", "n/a", "#N/A", "<NA>", "None", `\N`, ".", "?"}

// findMissingMarks returns the strings of a column that otherwise has numbers, if they are all missingMarks. Among
// other strings, a mark can be a value: NA is also Namibia.
func findMissingMarks(column *packedCells) map[string]bool {
	marks := make(map[string]bool)
	hasNumber := false
	for i := range column.numbers {
		switch value := column.value(i); {
		case value.isNumber:
			hasNumber = true
		case IsMissingMark(value.category):
			marks[value.category] = true
		case !value.isMissing():
			return nil
		}
	}
	if !hasNumber {
		return nil
	}
	return marks
}

// timeLayouts are the usual forms of ISO 8601. A time may include a fraction of a second, and defaults to UTC.
var timeLayouts = []string{time.DateOnly, time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z07"}

// parseText converts a date or time to milliseconds since the Unix epoch, as pandas does when it writes JSON. Other
// text is parsed like a CSV field if isUntyped, and otherwise stays a category.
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

// isFloat16 reports whether the cells seem to have been stored as float16: every number fits a float16 to the precision
// of a float32, and at least one number is not an integer.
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

// round rounds to float32, or to float16 if isHalf. Magnitudes from 2^24 on, such as times and IDs, stay unchanged,
// because a float32 cannot represent every integer there.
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
