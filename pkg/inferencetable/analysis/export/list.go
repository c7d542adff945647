/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// csvColumn is a column of [Exporter.WriteCSV]. An empty value is NULL.
type csvColumn struct {
	name  string
	value func(csvRow) string
}

// csvRow is an exchange with its scores by name, so that no column has to search them.
type csvRow struct {
	*table.Exchange
	values map[string]string
	// explanations holds the comments of all who gave a score.
	explanations map[string][]string
}

func newCSVRow(x *table.Exchange) csvRow {
	row := csvRow{Exchange: x, values: scoring.Values(x.Scores), explanations: make(map[string][]string)}
	for _, score := range x.Scores {
		if score.Explanation != "" {
			row.explanations[score.Name] = append(row.explanations[score.Name], score.Explanation)
		}
	}
	return row
}

// WriteCSV writes the columns of the web UI's list for a spreadsheet, with one line for each exchange. Unlike the other
// formats, it skips no exchange. It holds one exchange in memory at a time.
func (e *Exporter) WriteCSV(ctx context.Context, out io.Writer) (*Summary, error) {
	columns, err := e.csvColumns(ctx)
	if err != nil {
		return nil, err
	}
	// Without a byte order mark, Excel does not read the file as UTF-8.
	if _, err := io.WriteString(out, byteOrderMark); err != nil {
		return nil, fmt.Errorf("write CSV: %w", err)
	}
	writer := csv.NewWriter(out)
	record := make([]string, len(columns))
	for i, column := range columns {
		record[i] = usage.CSVCell(column.name)
	}
	_ = writer.Write(record) // The writer keeps its error.

	summary := new(Summary)
	query := table.Query{Filter: e.Filter, Projection: table.WithoutBodies, WithScores: true}
	for x, err := range table.SkipUnreadable(e.selectExchanges(ctx, query), &summary.Unreadable) {
		if err != nil {
			return nil, err
		}
		row := newCSVRow(x)
		for i, column := range columns {
			record[i] = usage.CSVCell(column.value(row))
		}
		if writer.Write(record) != nil {
			break
		}
		if e.Progress != nil {
			e.Progress()
		}
		summary.Records++
		summary.Exchanges++
	}
	writer.Flush()
	if err := writer.Error(); err != nil {
		return nil, fmt.Errorf("write CSV: %w", err)
	}
	return summary, nil
}

// csvColumns returns the file's columns: the fixed ones, two per score, and one per metadata attribute in use.
func (e *Exporter) csvColumns(ctx context.Context) ([]csvColumn, error) {
	scores, err := table.ScoreNames(ctx, e.Querier, e.Filter)
	if err != nil {
		return nil, err
	}
	attributes, err := e.Querier.MetadataKeys(ctx, e.Filter)
	if err != nil {
		return nil, fmt.Errorf("list the attributes: %w", err)
	}

	columns := slices.Concat(
		[]csvColumn{{"time", func(x csvRow) string { return x.Time.Time().Format("2006-01-02T15:04:05.000Z") }}},
		storedColumns("status", "failed", "cancelled"),
		[]csvColumn{{"error_type", csvRow.NamedError}},
		storedColumns("namespace", "service", "component", "model", "input", "output", "duration_ms"),
		storedColumns("input_tokens", "output_tokens"),
		costColumns(e.Prices),
		storedColumns("sampled_rate", "user_id", "session_id", "correlation_id"),
	)
	for _, name := range scores {
		value := func(x csvRow) string { return x.values[name] }
		explanation := func(x csvRow) string { return strings.Join(x.explanations[name], " | ") }
		field := table.ScorePrefix + name
		columns = append(columns, csvColumn{field, value}, csvColumn{field + "_explanation", explanation})
	}
	for _, name := range attributes {
		hasColumn := slices.ContainsFunc(table.Columns, func(c *table.Column) bool { return c.Attribute == name })
		if !hasColumn && name != table.FeatureNamesAttribute {
			value := func(x csvRow) string { return x.Metadata[name] }
			columns = append(columns, csvColumn{table.MetadataField(name), value})
		}
	}
	return columns, nil
}

func storedColumns(names ...string) []csvColumn {
	columns := make([]csvColumn, len(names))
	for i, name := range names {
		column := table.MustColumn(name)
		columns[i] = csvColumn{name, func(x csvRow) string {
			if value, exists := column.Get(x.Exchange); exists {
				return column.Format(value)
			}
			return ""
		}}
	}
	return columns
}

func costColumns(prices *usage.Prices) []csvColumn {
	if prices == nil {
		return nil
	}
	amount := func(x csvRow) string {
		if cost := prices.Cost(x.Exchange); cost.Valid {
			return cost.Decimal.String()
		}
		return ""
	}
	return []csvColumn{{"cost", amount}, {"currency", func(csvRow) string { return prices.Currency }}}
}
