/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

// labelColumn converts a column of [Labels] that has only numbers, only booleans or only times. Among texts, 1,2 can be
// a list. The fields are kept as they are written too, because a key must match a feature's text exactly.
type labelColumn struct {
	index                     int
	name                      string
	isNumeric, isBool, isTime bool
	// plain has the plain spelling of each record's field, where that differs.
	plain []string
	// err is about the first field that cannot be converted.
	err error
}

func newLabelColumns(sheet *spreadsheet.Sheet, header []string) ([]labelColumn, error) {
	columns := make([]labelColumn, len(header))
	for i, name := range header {
		if name != "" && !slices.Contains(idNames, name) {
			columns[i] = labelColumn{index: i, name: name, isNumeric: true, isBool: true, isTime: true}
		}
	}
	for row, err := range sheet.Rows() {
		if err != nil {
			return nil, err
		}
		for i, cell := range row.Cells {
			columns[i].classify(sheet, cell)
		}
	}
	return columns, nil
}

func (c *labelColumn) classify(sheet *spreadsheet.Sheet, cell string) {
	kind := rows.ParseCell(cell).Kind
	if kind != rows.CellNumber && kind != rows.CellCategory { // It is missing.
		return
	}
	c.isNumeric = c.isNumeric && (kind == rows.CellNumber || spreadsheet.IsNumber(cell))
	if c.isBool {
		// A model can predict yes or no as a text, and its label must then compare equal.
		_, isBool := spreadsheet.Bool(cell)
		c.isBool = isBool && !slices.Contains([]string{"yes", "no", "y", "n"}, strings.ToLower(cell))
	}
	if c.isTime {
		_, isTime, err := sheet.Time(cell, c.index)
		c.isTime = isTime || errors.Is(err, spreadsheet.ErrAmbiguousDate)
	}
}

func (c *labelColumn) convert(sheet *spreadsheet.Sheet, cell string, record, line int) {
	if c.name == "" || c.err != nil {
		return
	}
	if plain, err := c.respell(sheet, cell); err != nil {
		c.err = fmt.Errorf("line %d, column %.100q: %w", line, c.name, err)
	} else if plain != cell {
		c.plain = append(append(c.plain, make([]string, record-len(c.plain))...), plain)
	}
}

func (c *labelColumn) respell(sheet *spreadsheet.Sheet, cell string) (string, error) {
	if c.isNumeric {
		return sheet.Number(cell, c.index)
	}
	if value, isBool := spreadsheet.Bool(cell); c.isBool && isBool {
		return strconv.FormatBool(value), nil
	}
	if !c.isTime {
		return cell, spreadsheet.CheckResult(cell)
	}
	t, isTime, err := sheet.Time(cell, c.index)
	switch {
	case !isTime || strings.HasPrefix(cell, t.Format(time.DateOnly)):
		return cell, err
	case strings.Contains(cell, ":"):
		return t.Format(time.RFC3339Nano), nil
	default:
		return t.Format(time.DateOnly), nil
	}
}

func (c *labelColumn) plainAt(record int) string {
	if record < len(c.plain) {
		return c.plain[record]
	}
	return ""
}
