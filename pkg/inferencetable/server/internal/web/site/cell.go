/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// MaxCellBytes bounds the text of a cell.
const MaxCellBytes = 200

// The URL parameters that select a cell of the table on an exchange's page. Each index counts from 0, and the table
// shows the page of rows, features and outputs that has them.
const (
	RowIndexParameter     = "_row"
	FeatureIndexParameter = "_feature_index"
	OutputIndexParameter  = "_output_index"
	// MarkParameter is the name of the column parameter whose cell is marked.
	MarkParameter = "_mark"
)

// CellURL leads to a cell of an exchange. If column is negative, it leads to the row.
func CellURL(filter Filter, key table.Key, row, column int, isOutput bool) string {
	columnIndex := FeatureIndexParameter
	if isOutput {
		columnIndex = OutputIndexParameter
	}
	return filter.URL(ExchangePath(key),
		RowIndexParameter, strconv.Itoa(row), columnIndex, strconv.Itoa(column), MarkParameter, columnIndex) + "#cell"
}

// CellView is a feature or an output of a predictive model.
type CellView struct {
	Text                string
	IsMissing, IsMarked bool
}

// NewCellView formats a cell. The numbers of an output are rounded as in the request list.
func NewCellView(cell rows.Cell, isOutput bool) CellView {
	switch {
	case cell.Kind != rows.CellNumber:
		text := FormatCategory(strutil.Truncate(cell.Category, MaxCellBytes))
		return CellView{Text: text, IsMissing: cell.Kind == rows.CellMissing}
	case isOutput:
		return CellView{Text: rows.RoundPrediction(cell.Number)}
	default:
		return CellView{Text: cell.String()}
	}
}

// FormatCategory quotes a string that would look like a number.
func FormatCategory(category string) string {
	if _, err := strconv.ParseFloat(strings.TrimSpace(category), 64); err == nil {
		return strconv.Quote(category)
	}
	return category
}
