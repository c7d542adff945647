/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// maxCellBytes bounds the text of a cell.
const maxCellBytes = 200

// The URL parameters that select a cell of the table on an exchange's page. Each index counts from 0, and the table
// shows the page of rows, features and outputs that has them.
const (
	rowIndexParameter     = "_row"
	featureIndexParameter = "_feature_index"
	outputIndexParameter  = "_output_index"
	// markParameter is the name of the column parameter whose cell is marked.
	markParameter = "_mark"
)

// cellURL leads to a cell of an exchange. If column is negative, it leads to the row.
func cellURL(filter urlFilter, key table.Key, row, column int, isOutput bool) string {
	columnIndex := featureIndexParameter
	if isOutput {
		columnIndex = outputIndexParameter
	}
	return filter.url(exchangePath(key),
		rowIndexParameter, strconv.Itoa(row), columnIndex, strconv.Itoa(column), markParameter, columnIndex) + "#cell"
}

// cellView is a feature or an output of a predictive model.
type cellView struct {
	Text                string
	IsMissing, IsMarked bool
}

// newCellView formats a cell. The numbers of an output are rounded as in the request list.
func newCellView(cell rows.Cell, isOutput bool) cellView {
	switch {
	case cell.Kind != rows.CellNumber:
		text := formatCategory(strutil.Truncate(cell.Category, maxCellBytes))
		return cellView{Text: text, IsMissing: cell.Kind == rows.CellMissing}
	case isOutput:
		return cellView{Text: rows.RoundPrediction(cell.Number)}
	default:
		return cellView{Text: cell.String()}
	}
}

// formatCategory quotes a string that would look like a number.
func formatCategory(category string) string {
	if _, err := strconv.ParseFloat(strings.TrimSpace(category), 64); err == nil {
		return strconv.Quote(category)
	}
	return category
}
