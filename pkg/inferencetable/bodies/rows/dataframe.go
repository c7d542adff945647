/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// dataFrame is an object of columns that have the same length: {"a":[1,2],"b":[3,4]}. KServe's own servers take named
// features in this form. For TensorFlow Serving, the same object is one row with lists in it.
type dataFrame struct {
	series []series
	// rowKeys are the row numbers in columns that are JSON objects, such as "0" and "1" in {"0":1,"1":2}.
	rowKeys []string
}

// series is a column of a data frame. It is a list, or an object with row numbers as keys, as pandas writes it:
// {"0":1,"1":2}.
type series struct {
	name     string
	cells    []Cell
	isObject bool
}

// isDataFrameList reports whether each element of a list is a data frame.
func isDataFrameList(list gjson.Result) bool {
	for _, object := range jsonview.Elements(list) {
		if !isDataFrame(object) {
			return false
		}
	}
	return true
}

func isDataFrame(object gjson.Result) bool {
	length := 0
	for _, value := range jsonview.Fields(object) {
		count := seriesLength(value)
		hasOtherLength := length > 0 && count != length
		if count == 0 || hasOtherLength {
			return false
		}
		length = count
	}
	return length > 0
}

// seriesLength returns the number of values in a series, and 0 for other JSON.
func seriesLength(value gjson.Result) int {
	if value.Type != gjson.JSON {
		return 0
	}
	count := 0
	for key := range value.ForEach {
		if count == 0 && value.IsObject() && !isRowNumber(key.Str) {
			return 0
		}
		count++
	}
	return count
}

func isRowNumber(key string) bool {
	return key != "" && strings.Trim(key, "0123456789") == ""
}

// parseDataFrames parses a list for which isDataFrameList is true.
func (p *parser) parseDataFrames(list gjson.Result) layouts {
	var frames []dataFrame
	for _, object := range jsonview.Elements(list) {
		frames = append(frames, p.parseDataFrame(object))
		if p.hasFailed() {
			return noLayout(p.problem)
		}
	}
	stacked := stackFrames(&p.records, frames)
	if stacked.problem != ProblemNone {
		return noLayout(stacked.problem)
	}
	return layouts{
		preferred: stacked,
		alternative: alternative{
			rowCount:   len(frames),
			isAsLikely: len(stacked.columns) == 1,
			arrange:    func() table { return flattenFrames(frames, p.maxCells) },
		},
	}
}

func (p *parser) parseDataFrame(object gjson.Result) dataFrame {
	var frame dataFrame
	for name, values := range jsonview.Fields(object) {
		start := len(p.cells)
		values.ForEach(func(key, value gjson.Result) bool {
			// pandas aligns columns by row key. Reading by position is correct only if all columns list the same keys.
			switch row := len(p.cells) - start; {
			case key.Type != gjson.String:
			case row == len(frame.rowKeys):
				frame.rowKeys = append(frame.rowKeys, key.Str)
			case frame.rowKeys[row] != key.Str:
				p.fail(ProblemAmbiguous)
			}
			return p.addCell(p.jsonCell(&value))
		})
		if p.hasFailed() {
			break
		}
		frame.series = append(frame.series, series{name: name, cells: p.cells[start:], isObject: values.IsObject()})
	}
	return frame
}

// stackFrames concatenates the rows of all data frames.
func stackFrames(builder *recordBuilder, frames []dataFrame) table {
	for _, frame := range frames {
		for row := range frame.series[0].cells {
			builder.startRow()
			for _, s := range frame.series {
				builder.set(column{name: s.name, index: noIndex}, s.cells[row])
			}
		}
	}
	return builder.table()
}

// flattenFrames turns each data frame into a single row, with one column for each of its values.
func flattenFrames(frames []dataFrame, maxCells int) table {
	builder := recordBuilder{maxCells: maxCells}
	for _, frame := range frames {
		builder.startRow()
		for _, s := range frame.series {
			if !s.isObject {
				builder.setList(s.name, s.cells)
				continue
			}
			for i := 0; i < len(s.cells) && !builder.isTooLarge; i++ {
				builder.set(column{name: s.name + "." + frame.rowKeys[i], index: noIndex}, s.cells[i])
			}
		}
	}
	return builder.table()
}
