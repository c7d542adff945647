/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package score

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	exchangeColumn    = "exchange"
	explanationColumn = "explanation"
)

var scoreColumns = []string{exchangeColumn, "name", "value", "label", explanationColumn, "source", "id", "time"}

// fromSheet returns the scores of a sheet with one score in each row, and the names of its other columns.
func fromSheet(sheet *spreadsheet.Sheet) (scores source, ignored omissions, err error) {
	header, err := spreadsheet.Respell(sheet.Header, scoreColumns)
	has := func(name string) bool { return slices.Contains(header, name) }
	if isComplete := has(exchangeColumn) && has("name") && (has("value") || has("label")); !isComplete {
		if ids, _ := spreadsheet.Respell(sheet.Header, reviewKeys); slices.Contains(ids, table.CorrelationIDColumn.Name) {
			return nil, ignored, &missingColumnError{header: ids}
		}
		err = cmp.Or(err, fmt.Errorf("the header has %s, but needs exchange, name, and value or label, "+
			"separated by commas, semicolons or tabs. If a column holds scores, name it with --column",
			listColumns(sheet.Header)))
	}
	if err != nil {
		return nil, ignored, fmt.Errorf("line %d: %w", sheet.HeaderLine, err)
	}
	ignored.columns = slices.DeleteFunc(slices.Clone(header), func(name string) bool {
		return name == "" || slices.Contains(scoreColumns, name)
	})
	return func(visit func(entry) error) error {
		return visitRows(sheet, func(cells []string) error {
			score, err := parseRow(sheet, header, cells)
			if err != nil {
				return err
			}
			return visit(entry{Score: score})
		})
	}, ignored, nil
}

// visitRows adds the line to an error of visit.
func visitRows(sheet *spreadsheet.Sheet, visit func(cells []string) error) error {
	for row, err := range sheet.Rows() {
		if err != nil {
			return err
		}
		if err := visit(row.Cells); err != nil {
			return fmt.Errorf("line %d: %w", row.Line, err)
		}
	}
	return nil
}

// parseRow converts a row to a score. An empty cell means that the field is absent.
func parseRow(sheet *spreadsheet.Sheet, header, cells []string) (score table.Score, err error) {
	for i, cell := range cells {
		if cell == "" {
			continue
		}
		if err := spreadsheet.CheckCalculated(cell); err != nil && slices.Contains(scoreColumns, header[i]) {
			return score, fmt.Errorf("invalid %s: %w", header[i], err)
		}
		switch header[i] {
		case exchangeColumn:
			score.Exchange = cell
		case "name":
			score.Name = cell
		case "label":
			if err := spreadsheet.CheckResult(cell); err != nil {
				return score, fmt.Errorf("invalid label: %w", err)
			}
			score.Label = cell
		case explanationColumn:
			score.Explanation = cell
		case "source":
			score.Source = table.ScoreSource(strings.ToLower(cell))
		case "id":
			score.ID = cell
		case "value":
			if score.Value, err = parseValue(sheet, cell, i); err != nil {
				return score, err
			}
			if score.Value == nil {
				return score, fmt.Errorf("invalid value %.100q: must be a number or a boolean; give a text as label", cell)
			}
		case "time":
			var isTime bool
			if score.Time, isTime, err = sheet.Time(cell, i); err != nil {
				return score, fmt.Errorf("invalid time: %w", err)
			}
			if !isTime {
				return score, fmt.Errorf("invalid time %.100q: write it as 2026-12-21 14:00, which is in UTC, "+
					"or as 2026-12-21T15:00:00+01:00", cell)
			}
		}
	}
	return score, nil
}

// parseValue returns nil if a cell is neither a number nor a boolean.
func parseValue(sheet *spreadsheet.Sheet, cell string, column int) (*float64, error) {
	text, err := sheet.Number(cell, column)
	if err = cmp.Or(err, spreadsheet.CheckResult(cell)); err != nil {
		return nil, fmt.Errorf("invalid value: %w", err)
	}
	if value, isBool := spreadsheet.Bool(text); isBool {
		text = fmt.Sprint(value)
	}
	if value, isValue := table.ParseScoreValue(text); isValue {
		return &value, nil
	}
	return nil, nil
}

func listColumns(names []string) string {
	const maxListed = 40
	var quoted []string
	for _, name := range names {
		if len(quoted) == maxListed {
			return strings.Join(quoted, ", ") + " and more"
		}
		if name != "" {
			quoted = append(quoted, fmt.Sprintf("%.100q", name))
		}
	}
	return strings.Join(quoted, ", ")
}
