/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
)

// bytesPerCell is the memory of a cell without its text.
const bytesPerCell = 16

// notCalculated stands for a formula without a result. That is an error only in a cell that is read, because pandas saves
// any text that begins with = as a formula. See [CheckCalculated].
const notCalculated = "#NOT_CALCULATED!"

// cellReader holds what the sheets of a workbook share. It reads a sheet in one pass. The iterator of package excelize
// is ten times slower, holds the sheet's XML in memory, and hides merged cells and formulas.
type cellReader struct {
	sharedStrings []string
	formats       numberFormats
	// isStale means that the workbook is marked for calculation. Some scripts do that, and write 0 as each result.
	isStale bool
	// usedBytes is the memory of the cells, because a few bytes of a file can repeat a long text, or name a distant column.
	usedBytes int
}

func (r *cellReader) reserve(bytes int) error {
	if r.usedBytes += bytes; r.usedBytes > maxUnpackedBytes {
		return errWorkbookTooLarge
	}
	return nil
}

func (r *cellReader) readSharedStrings(part io.Reader) error {
	m := newMarkup(part)
	for m.next() {
		if string(m.name) == "si" && !m.isStart {
			r.sharedStrings, m.text = append(r.sharedStrings, m.value()), m.text[:0]
			m.err = cmp.Or(m.err, r.reserve(bytesPerCell))
		}
	}
	return m.err
}

// readRows returns the rows of a sheet that are not empty.
func (r *cellReader) readRows(part io.Reader) ([]Row, error) {
	var rows []Row
	var row Row
	var column int
	m := newMarkup(part)
	for m.next() {
		var err error
		switch name := string(m.name); {
		case name == "row" && m.isStart:
			row, column = Row{m.number("r", row.Line+1), row.Cells[:0]}, 0
		case name == "row" && len(row.Cells) > 0:
			if len(rows) > 0 && rows[len(rows)-1].Line >= row.Line {
				err = fmt.Errorf("row %d is out of order", row.Line)
			}
			rows = append(rows, Row{row.Line, slices.Clone(row.Cells)})
		case name == "c" && m.isStart:
			column++
			if letters := bytes.TrimRight(m.attribute("r"), "0123456789"); len(letters) > 0 {
				if column, err = excelize.ColumnNameToNumber(string(letters)); err != nil {
					return nil, err
				}
			}
			var value string
			if value, err = r.readCell(m); err != nil {
				cell, _ := excelize.CoordinatesToCellName(column, row.Line)
				err = fmt.Errorf("cell %s: %w", cell, err)
			} else if value != "" {
				err = r.setCell(&row, column, value)
			}
		case name == "mergeCell" && m.isStart: // These follow the rows.
			err = r.fillMergedCell(rows, string(m.attribute("ref")))
		}
		if err != nil {
			return nil, err
		}
	}
	return rows, m.err
}

// readCell reads from the start tag of a cell to its end tag.
func (r *cellReader) readCell(m *markup) (string, error) {
	kind, style := string(m.attribute("t")), m.number("s", 0)
	var hasFormula, hasResult bool
	for m.text = m.text[:0]; m.next() && string(m.name) != "c"; {
		hasFormula, hasResult = hasFormula || string(m.name) == "f", hasResult || string(m.name) == "v"
		if string(m.name) == "is" && m.isStart {
			m.text = m.text[:0] // An inline string replaces a value.
		}
	}
	switch value := m.value(); {
	case m.err != nil:
		return "", m.err
	case hasFormula && (!hasResult || (value == "" && kind != "str") || (value == "0" && r.isStale)):
		return notCalculated, nil
	case value == "", kind == "inlineStr", kind == "str":
		return value, nil
	case kind == "s":
		index, err := strconv.Atoi(value)
		if err != nil || index < 0 || index >= len(r.sharedStrings) {
			return "", errors.New("its text is missing")
		}
		return r.sharedStrings[index], nil
	case kind == "b" && value == "0":
		return "FALSE", nil
	case kind == "b" && value == "1":
		return "TRUE", nil
	case kind == "d":
		return r.formats.formatISODate(value, style), nil
	default: // An error such as #N/A stays as it is.
		return r.formats.format(value, style), nil
	}
}

// setCell sets a cell, whose column counts from 1.
func (r *cellReader) setCell(row *Row, column int, value string) error {
	missing := max(column-len(row.Cells), 0)
	row.Cells = append(row.Cells, make([]string, missing)...)
	row.Cells[column-1] = value
	return r.reserve(bytesPerCell*max(missing, 1) + len(value))
}

// fillMergedCell repeats a merged cell, such as B2:C5, in each of the rows that it spans. It fills no further columns, or
// a title would look like a header.
func (r *cellReader) fillMergedCell(rows []Row, area string) error {
	start, end, _ := strings.Cut(area, ":")
	column, top, topErr := excelize.CellNameToCoordinates(start)
	_, bottom, bottomErr := excelize.CellNameToCoordinates(cmp.Or(end, start))
	if err := cmp.Or(topErr, bottomErr); err != nil {
		return err
	}
	first, isFound := slices.BinarySearchFunc(rows, top, func(r Row, line int) int { return cmp.Compare(r.Line, line) })
	if !isFound || len(rows[first].Cells) < column {
		return nil
	}
	for i := first + 1; i < len(rows) && rows[i].Line <= bottom; i++ {
		if err := r.setCell(&rows[i], column, rows[first].Cells[column-1]); err != nil {
			return err
		}
	}
	return nil
}
