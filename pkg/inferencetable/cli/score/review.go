/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package score

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/export"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// reviewKeys are the columns that can identify the request of a row, the better one first.
var reviewKeys = []string{table.CorrelationIDColumn.Name, exchangeColumn}

// missingColumnError means that a downloaded list was given without --column.
type missingColumnError struct {
	header []string
	// attributes are the table's metadata attributes, which only its server can tell from added columns.
	attributes []string
}

func (e *missingColumnError) Error() string {
	added := slices.DeleteFunc(slices.Clone(e.header), func(name string) bool {
		return name == "" || export.IsListColumn(name, e.attributes)
	})
	if len(added) == 0 {
		return "it is a list of requests without an added column: add one with your scores, and name it with --column"
	}
	return "it is a list of requests: name each column of scores with --column. The added columns are " + listColumns(added)
}

// reviewColumn is a column that a reviewer has added to a list of requests.
type reviewColumn struct {
	index int
	name  string
	// hasLabels means that a cell is neither a number nor a boolean. Beside "maybe", "no" is a label too.
	hasLabels bool
}

// fromReview returns a score for each cell of the named columns that is not empty.
func fromReview(sheet *spreadsheet.Sheet, names []string) (source, error) {
	key, columns, err := findReviewColumns(sheet.Header, names)
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", sheet.HeaderLine, err)
	}
	hopOf := findHop(sheet.Header)
	err = visitRows(sheet, func(cells []string) error {
		for _, column := range columns {
			cell := cells[column.index]
			_, isBool := spreadsheet.Bool(cell)
			column.hasLabels = column.hasLabels || (cell != "" && !isBool && !spreadsheet.IsNumber(cell))
		}
		return nil
	})
	return func(visit func(entry) error) error {
		return visitRows(sheet, func(cells []string) error {
			for _, column := range columns {
				if cells[column.index] == "" {
					continue
				}
				score, err := column.parse(sheet, cells[column.index])
				if score.Exchange = usage.ParseCSVCell(cells[key]); err == nil {
					err = visit(entry{score, hopOf(cells)})
				}
				if err != nil {
					return fmt.Errorf("column %s: %w", column.name, err)
				}
			}
			return nil
		})
	}, err
}

// findHop returns a function that reads the hop of a row. Unless the header has all of the download's columns for it, a
// column such as service may mean something else, and the hop is empty.
func findHop(header []string) func(cells []string) hop {
	header, _ = spreadsheet.Respell(header, hopFields[:]) // An ambiguous header has no hop.
	var columns []int
	for _, field := range hopFields {
		columns = append(columns, slices.Index(header, field))
	}
	if slices.Contains(columns, -1) {
		columns = nil
	}
	return func(cells []string) (h hop) {
		for i, column := range columns {
			h[i] = usage.ParseCSVCell(cells[column])
		}
		return h
	}
}

func findReviewColumns(header, names []string) (key int, columns []*reviewColumn, err error) {
	respelled, err := spreadsheet.Respell(header, slices.Concat(reviewKeys, names))
	if err != nil {
		return 0, nil, err
	}
	best := slices.IndexFunc(reviewKeys, func(name string) bool { return slices.Contains(respelled, name) })
	if best < 0 {
		return 0, nil, fmt.Errorf("the header has %s, but needs correlation_id: keep that column of the download",
			listColumns(header))
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		index := slices.Index(respelled, name)
		if index < 0 || name == "" {
			return 0, nil, fmt.Errorf("the header lacks the column %.100q: choose one of %s", name, listColumns(header))
		}
		if export.IsListColumn(header[index], nil) {
			return 0, nil, fmt.Errorf("the column %.100q belongs to the download: add a column with another name", name)
		}
		columns = append(columns, &reviewColumn{index: index, name: strings.ReplaceAll(name, " ", "_")})
	}
	return slices.Index(respelled, reviewKeys[best]), columns, nil
}

func (c *reviewColumn) parse(sheet *spreadsheet.Sheet, cell string) (score table.Score, err error) {
	score.Name = c.name
	if _, isBool := spreadsheet.Bool(cell); !isBool || !c.hasLabels {
		score.Value, err = parseValue(sheet, cell, c.index)
	}
	if score.Value == nil {
		score.Label = cell
	}
	return score, err
}
