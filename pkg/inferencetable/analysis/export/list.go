/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/spreadsheet"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// listColumn is a column of the list, as a spreadsheet has it.
type listColumn struct {
	name string
	// value returns nil for NULL, or else a string, a number, a bool or a time.
	value func(listRow) any
}

// number is a decimal number. It is a text so that CSV gets all digits.
type number string

// listRow is an exchange with its scores by name, so that no column has to search them.
type listRow struct {
	*table.Exchange
	values map[string]string
	// explanations holds the comments of all who gave a score.
	explanations map[string][]string
	// isLabel has the name and the label of each score.
	isLabel map[[2]string]bool
}

func newListRow(x *table.Exchange) listRow {
	row := listRow{Exchange: x, values: scoring.Values(x.Scores), explanations: make(map[string][]string)}
	row.isLabel = make(map[[2]string]bool)
	for _, score := range x.Scores {
		row.isLabel[[2]string{score.Name, score.Label}] = true
		if score.Explanation != "" && !score.IsWithdrawn() {
			row.explanations[score.Name] = append(row.explanations[score.Name], score.Explanation)
		}
	}
	return row
}

// score returns a label as a text, even if it has only digits.
func (r listRow) score(name string) any {
	value := r.values[name]
	if value == "" || r.isLabel[[2]string{name, value}] {
		return value
	}
	return number(value)
}

// WriteCSV writes the columns of the web UI's list, with one line for each exchange. Unlike the formats for training, it
// skips no exchange. It holds one exchange in memory at a time.
func (e *Exporter) WriteCSV(ctx context.Context, out io.Writer) (*Summary, error) {
	columns, err := e.listColumns(ctx)
	if err != nil {
		return nil, err
	}
	// Without a byte order mark, Excel does not read the file as UTF-8.
	if _, err := io.WriteString(out, "\uFEFF"); err != nil {
		return nil, fmt.Errorf("write CSV: %w", err)
	}
	writer := csv.NewWriter(out)
	record := make([]string, len(columns))
	for i, column := range columns {
		record[i] = usage.CSVCell(column.name)
	}
	_ = writer.Write(record) // The writer keeps its error.

	summary, err := e.visitList(ctx, columns, func(cells []any) error {
		for i, cell := range cells {
			record[i] = usage.CSVCell(formatCell(cell))
		}
		return writer.Write(record)
	})
	if err == nil {
		writer.Flush()
	}
	if err := writer.Error(); err != nil {
		return nil, fmt.Errorf("write CSV: %w", err)
	}
	return summary, err
}

func formatCell(cell any) string {
	switch value := cell.(type) {
	case string:
		return value
	case number:
		return string(value)
	case bool:
		return strconv.FormatBool(value)
	case time.Time:
		return value.Format("2006-01-02T15:04:05.000Z")
	default:
		return ""
	}
}

// WriteWorkbook is like [Exporter.WriteCSV], but writes an Excel workbook, in which texts need no guard.
func (e *Exporter) WriteWorkbook(ctx context.Context, out io.Writer) (*Summary, error) {
	columns, err := e.listColumns(ctx)
	if err != nil {
		return nil, err
	}
	writer, err := spreadsheet.NewWriter(out, listNames(columns))
	if err != nil {
		return nil, explainWorkbookError(err)
	}
	summary, err := e.visitList(ctx, columns, func(cells []any) error {
		for i, cell := range cells {
			if digits, isNumber := cell.(number); isNumber {
				cells[i], _ = strconv.ParseFloat(string(digits), 64) // It is valid.
			}
		}
		return explainWorkbookError(writer.Write(cells))
	})
	if err != nil {
		return nil, err
	}
	if writer.CutTexts > 0 {
		summary.Notes = append(summary.Notes, fmt.Sprintf("Cut %s to Excel's limit of 32,767 characters, with the mark%s",
			strutil.Count(writer.CutTexts, "text"), spreadsheet.CutMark))
	}
	return summary, explainWorkbookError(writer.Close())
}

func explainWorkbookError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, spreadsheet.ErrSheetFull):
		return table.Invalidf("%v: select fewer requests, or choose CSV", err)
	default:
		return fmt.Errorf("write the workbook: %w", err)
	}
}

// visitList passes the cells of each exchange to visit, which may change them.
func (e *Exporter) visitList(ctx context.Context, columns []listColumn, visit func([]any) error) (*Summary, error) {
	summary := new(Summary)
	cells := make([]any, len(columns))
	query := table.Query{Filter: e.Filter, Projection: table.WithoutBodies, WithScores: true}
	for x, err := range table.SkipUnreadable(e.selectExchanges(ctx, query), &summary.Unreadable) {
		if err != nil {
			return nil, err
		}
		row := newListRow(x)
		for i, column := range columns {
			cells[i] = column.value(row)
		}
		if x.Redacted && slices.ContainsFunc(cells, func(cell any) bool { return table.HasPlaceholder(formatCell(cell)) }) {
			summary.Placeholders++
		}
		if err := visit(cells); err != nil {
			return nil, err
		}
		if e.Progress != nil {
			e.Progress()
		}
		summary.Records++
		summary.Exchanges++
	}
	summary.notePlaceholders("row")
	return summary, nil
}

// IsListColumn reports whether the list can have a column of this name, if requests have the given attributes.
func IsListColumn(name string, attributes []string) bool {
	isScore := strings.HasPrefix(name, table.ScorePrefix)
	return isScore || slices.Contains(listNames(newListColumns(new(usage.Prices), nil, attributes)), name)
}

func listNames(columns []listColumn) []string {
	names := make([]string, len(columns))
	for i, column := range columns {
		names[i] = column.name
	}
	return names
}

func (e *Exporter) listColumns(ctx context.Context) ([]listColumn, error) {
	scores, err := table.ScoreNames(ctx, e.Querier, e.Filter)
	if err != nil {
		return nil, err
	}
	attributes, err := e.Querier.MetadataKeys(ctx, e.Filter)
	if err != nil {
		return nil, fmt.Errorf("list the attributes: %w", err)
	}
	return newListColumns(e.Prices, scores, attributes), nil
}

// newListColumns returns the fixed columns, two for each score, and one for each metadata attribute.
func newListColumns(prices *usage.Prices, scores, attributes []string) []listColumn {
	columns := slices.Concat(
		[]listColumn{{"time", func(x listRow) any { return x.Time.Time() }}},
		storedColumns("status", "failed", "cancelled"),
		[]listColumn{{"error_type", func(x listRow) any { return x.NamedError() }}},
		storedColumns("namespace", "service", "component", "model", "input", "output", "duration_ms"),
		storedColumns("input_tokens", "output_tokens"),
		costColumns(prices),
		storedColumns("sampled_rate", "user_id", "session_id", "correlation_id", "request_omitted", "response_omitted"),
	)
	for _, name := range scores {
		value := func(x listRow) any { return x.score(name) }
		explanation := func(x listRow) any { return strings.Join(x.explanations[name], " | ") }
		field := table.ScorePrefix + name
		columns = append(columns, listColumn{field, value}, listColumn{field + "_explanation", explanation})
	}
	for _, name := range attributes {
		hasColumn := slices.ContainsFunc(table.Columns, func(c *table.Column) bool { return c.Attribute == name })
		if !hasColumn && name != table.FeatureNamesAttribute {
			value := func(x listRow) any { return attributeCell(x.Metadata[name]) }
			columns = append(columns, listColumn{table.MetadataField(name), value})
		}
	}
	return columns
}

// attributeCell returns a number if a spreadsheet shows it with the same digits. IDs such as 007 and versions such as
// 1.10 stay texts.
func attributeCell(value string) any {
	const firstWithExponent = 1e11 // In Excel's format General.

	parsed, isNumber := table.ParseNumber(value)
	if isNumber && math.Abs(parsed) < firstWithExponent && strconv.FormatFloat(parsed, 'f', -1, 64) == value {
		return number(value)
	}
	return value
}

func storedColumns(names ...string) []listColumn {
	columns := make([]listColumn, len(names))
	for i, name := range names {
		column := table.MustColumn(name)
		columns[i] = listColumn{name, func(x listRow) any {
			value, exists := column.Get(x.Exchange)
			switch {
			case !exists:
				return nil
			case column.Type == table.TypeInt:
				return number(column.Format(value))
			case column.Type == table.TypeBool:
				return value.Int != 0
			default:
				return column.Format(value)
			}
		}}
	}
	return columns
}

func costColumns(prices *usage.Prices) []listColumn {
	if prices == nil {
		return nil
	}
	amount := func(x listRow) any {
		if cost := prices.Cost(x.Exchange); cost.Valid {
			return number(cost.Decimal.String())
		}
		return nil
	}
	return []listColumn{{"cost", amount}, {"currency", func(listRow) any { return prices.Currency }}}
}
