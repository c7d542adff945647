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

// missingColumnError means that a downloaded list was given without --column, or lacks that column.
type missingColumnError struct {
	column string
	header []string
	// attributes are the table's metadata attributes, which only its server can tell from added columns.
	attributes []string
}

func (e *missingColumnError) Error() string {
	problem := "it is a list of requests"
	if e.column != "" {
		problem = fmt.Sprintf("the header does not include the column %.100q", e.column)
	}
	isScore := func(name string) bool { return strings.EqualFold(name, table.ScorePrefix+e.column) }
	added := slices.DeleteFunc(addedColumns(e.header, e.attributes), isExplanation)
	switch i := slices.IndexFunc(e.header, isScore); {
	case i >= 0:
		return problem + ": " + explainCorrection(e.header[i])
	case len(added) == 0:
		return problem + ", and has no added column: add one with your scores, and name it with --column"
	default:
		return problem + ": name each column of scores with --column. The added columns are " + listColumns(added)
	}
}

// addedColumns returns the columns that a download does not have.
func addedColumns(header, attributes []string) []string {
	return slices.DeleteFunc(slices.Clone(header), func(name string) bool {
		return name == "" || export.IsListColumn(name, attributes)
	})
}

// explainCorrection says how to change the scores that a download has in its column score.NAME.
func explainCorrection(column string) string {
	name := strings.TrimSuffix(strings.TrimPrefix(column, table.ScorePrefix), "_"+explanationColumn)
	return fmt.Sprintf("to correct %.100q, add a column %.100q, and name that with --column. Its cells replace the "+
		"scores that were given with the same --id", column, name)
}

// isExplanation reports whether a column has a name for comments, in any spelling.
func isExplanation(column string) bool {
	name := strings.ToLower(strings.ReplaceAll(column, " ", "_"))
	return name == explanationColumn || strings.HasSuffix(name, "_"+explanationColumn)
}

// reviewColumn is a column that a reviewer has added to a list of requests.
type reviewColumn struct {
	index int
	name  string
	// explanation is the index of the column with the comments, or -1.
	explanation int
	// hasLabels means that a cell is neither a number nor a boolean. Beside "maybe", "no" is a label too.
	hasLabels bool
}

// fromReview returns a score for each cell of the named columns that is not empty, and what it leaves out.
func fromReview(sheet *spreadsheet.Sheet, names []string) (scores source, ignored omissions, err error) {
	key, columns, err := findReviewColumns(sheet.Header, names)
	if err == nil {
		ignored.columns, err = findExplanations(sheet.Header, columns)
	}
	if err != nil {
		return nil, ignored, fmt.Errorf("line %d: %w", sheet.HeaderLine, err)
	}
	hopColumns := findHopColumns(sheet.Header)
	identifying := append([]int{key}, hopColumns...)
	err = visitRows(sheet, func(cells []string) error {
		for _, column := range columns {
			cell := cells[column.index]
			_, isBool := spreadsheet.Bool(cell)
			column.hasLabels = column.hasLabels || (cell != "" && !isBool && !spreadsheet.IsNumber(cell))
			if cell == "" && column.explanation >= 0 && cells[column.explanation] != "" {
				ignored.unrated = append(ignored.unrated, usage.ParseCSVCell(cells[key]))
			}
		}
		return nil
	})
	return func(visit func(entry) error) error {
		return visitRows(sheet, func(cells []string) error {
			for _, column := range columns {
				if cells[column.index] == "" {
					continue
				}
				for _, index := range identifying {
					if err := checkCalculated(sheet, cells, index); err != nil {
						return err
					}
				}
				score, err := column.parse(sheet, cells[column.index])
				score.Exchange = usage.ParseCSVCell(cells[key])
				if column.explanation >= 0 {
					if err := checkCalculated(sheet, cells, column.explanation); err != nil {
						return err
					}
					score.Explanation = cells[column.explanation]
				}
				if err == nil {
					err = visit(entry{score, readHop(cells, hopColumns)})
				}
				if err != nil {
					return fmt.Errorf("column %s: %w", column.name, err)
				}
			}
			return nil
		})
	}, ignored, err
}

func checkCalculated(sheet *spreadsheet.Sheet, cells []string, index int) error {
	if err := spreadsheet.CheckCalculated(cells[index]); err != nil {
		return fmt.Errorf("column %.100s: %w", sheet.Header[index], err)
	}
	return nil
}

// findExplanations gives each column its comments: NAME_explanation, or else explanation if it is the only one. It
// returns the columns that are left, without those that every download has.
func findExplanations(header []string, columns []*reviewColumn) (ignored []string, err error) {
	isUsed := make(map[int]bool)
	for _, column := range columns {
		isUsed[column.index] = true
	}
	for _, column := range columns {
		names := []string{column.name + "_" + explanationColumn}
		if len(columns) == 1 {
			names = append(names, explanationColumn)
		}
		respelled, err := spreadsheet.Respell(header, names)
		if err != nil {
			return nil, err
		}
		column.explanation = -1
		for _, name := range names {
			if index := slices.Index(respelled, name); index >= 0 && !isUsed[index] {
				column.explanation, isUsed[index] = index, true
				break
			}
		}
	}
	for i, name := range header {
		if !isUsed[i] && !slices.ContainsFunc(reviewKeys, func(key string) bool { return strings.EqualFold(key, name) }) {
			ignored = append(ignored, name)
		}
	}
	return addedColumns(ignored, nil), nil
}

// findHopColumns returns the index of each of hopFields. Unless the header has all of them, as a download does, a column
// such as service may mean something else, and it returns nil.
func findHopColumns(header []string) []int {
	header, _ = spreadsheet.Respell(header, hopFields[:]) // An ambiguous header has no hop.
	var columns []int
	for _, field := range hopFields {
		columns = append(columns, slices.Index(header, field))
	}
	if slices.Contains(columns, -1) {
		return nil
	}
	return columns
}

func readHop(cells []string, columns []int) (h hop) {
	for i, column := range columns {
		h[i] = usage.ParseCSVCell(cells[column])
	}
	return h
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
			return 0, nil, &missingColumnError{column: name, header: header}
		}
		if table.IsScore(header[index]) {
			return 0, nil, fmt.Errorf("the column belongs to the download: %s", explainCorrection(header[index]))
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
