/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// filterCondition returns the condition that selects the same rows as a [rowfilter.Matcher].
func filterCondition(filter table.Filter) (fragment, error) {
	matcher, err := rowfilter.Compile(filter)
	if err != nil {
		return fragment{}, err
	}
	if filter.ReadsTexts() {
		return fragment{}, table.Invalidf("cannot search for words through Trino: remove them from the filter")
	}

	conditions := []fragment{periodCondition(matcher.TimeRange())}
	if scope := filter.Scope; scope != nil {
		team := column(table.NamespaceColumn)
		if scope.TeamBy != "" {
			team = attribute(scope.TeamBy)
		}
		conditions = append(conditions, isAmong(team, scope.Teams))
	}
	if ids := filter.IDs; ids != nil {
		conditions = append(conditions, build("(? OR ? OR ? OR ?)",
			isAmong(named("correlation_id"), ids), isAmong(named("request_id"), ids),
			isAmong(named("client_request_id"), ids), isAmong(named("response_id"), ids)))
	}
	return appendFields(conditions, filter)
}

// appendFields returns the conjunction of some conditions with a valid filter's clauses and exclusions.
func appendFields(conditions []fragment, filter table.Filter) (_ fragment, err error) {
	for _, exclusion := range filter.Excluded() {
		excluded, err := appendFields(nil, exclusion)
		if err != nil {
			return fragment{}, err
		}
		conditions = append(conditions, build("NOT coalesce(?, false)", excluded))
	}
	for _, clause := range filter.Clauses() {
		alternatives := make([]fragment, len(clause))
		for i, comparison := range clause {
			if alternatives[i], err = compare(comparison, filter.TeamBy); err != nil {
				return fragment{}, err
			}
		}
		condition := alternatives[0]
		if len(alternatives) > 1 {
			condition = build("(?)", join(" OR ", alternatives))
		}
		if clause[0].Operator == table.NotEqual {
			condition = build("NOT coalesce(?, false)", condition)
		}
		conditions = append(conditions, condition)
	}
	return join(" AND ", conditions), nil
}

// operators maps each operator to its SQL. NotEqual maps to "=", because filterCondition negates the result.
var operators = map[table.Operator]template{
	table.Equal:          "? = ?",
	table.NotEqual:       "? = ?",
	table.Less:           "? < ?",
	table.LessOrEqual:    "? <= ?",
	table.Greater:        "? > ?",
	table.GreaterOrEqual: "? >= ?",
}

// compare translates a valid comparison to SQL. It treats != as =, and leaves the negation to the caller.
func compare(c table.Comparison, teamBy string) (fragment, error) {
	if table.IsScore(c.Field) {
		return compareScore(c), nil
	}
	field := table.ParseField(c.Field)
	if c.Field == table.TimeColumn.Name {
		field = table.Field{Columns: []*table.Column{table.TimeColumn}}
	}

	var alternatives []fragment
	for _, stored := range field.Columns {
		value := column(stored)
		if field.IsMetadata() {
			value = attribute(field.MetadataKey)
		}
		switch {
		case c.IsWildcard():
			alternatives = append(alternatives, build("? IS NOT NULL", value))
		case c.Field == table.ToolField:
			alternatives = append(alternatives, build("contains(split(?, ','), ?)", value, c.Value))
		case c.IgnoresCase(teamBy):
			// Like Go, Trino maps each code point by itself, whatever the locale.
			alternatives = append(alternatives, build("lower(?) = lower(?)", value, c.Value))
		case c.OrdersAttribute():
			// A cast alone also accepts texts such as NaN, +1 and 1d.
			number := build("try_cast(regexp_extract(?, ?) AS double)", value, table.NumberPattern)
			alternatives = append(alternatives, build(operators[c.Operator], number, build("CAST(? AS double)", c.Value)))
		case stored.Type == table.TypeString || field.IsMetadata():
			alternatives = append(alternatives, build(operators[c.Operator], value, c.Value))
		default:
			return compareRange(c, stored)
		}
	}
	return build("(?)", join(" OR ", alternatives)), nil
}

// compareRange translates a comparison on a number, boolean or time to SQL. The value can be a range, such as 5xx.
func compareRange(c table.Comparison, stored *table.Column) (fragment, error) {
	low, high, err := c.Range()
	if err != nil {
		return fragment{}, err
	}
	operand := func(number int64) any {
		switch stored.Type {
		case table.TypeTimestamp:
			return instant(table.Timestamp(number))
		case table.TypeBool:
			return number != 0
		default:
			return number
		}
	}
	switch c.Operator {
	case table.Less, table.GreaterOrEqual:
		return build(operators[c.Operator], column(stored), operand(low)), nil
	case table.Greater, table.LessOrEqual:
		return build(operators[c.Operator], column(stored), operand(high)), nil
	default:
		return build("? BETWEEN ? AND ?", column(stored), operand(low), operand(high)), nil
	}
}

func periodCondition(period table.TimeRange) fragment {
	return build("? BETWEEN ? AND ?", column(table.TimeColumn), instant(period.Min), instant(period.Max))
}

// instant clamps t to years that Trino can parse, without changing how it compares with any exchange. The result is in
// whole microseconds, because a finer time would make Trino read all files.
func instant(t table.Timestamp) time.Time {
	return min(max(t, -1), table.MaxTimestamp+1).Time()
}

func isAmong(value fragment, choices []string) fragment {
	if len(choices) == 0 {
		return build("false")
	}
	var parameters []fragment
	for _, choice := range choices {
		parameters = append(parameters, build("?", choice))
	}
	return build("? IN (?)", value, join(", ", parameters))
}

// attribute returns the value of a metadata attribute, which is NULL if it is empty.
func attribute(name string) fragment {
	return build("nullif(element_at(?, ?), '')", column(table.MetadataColumn), name)
}

func named(name string) fragment {
	return column(table.MustColumn(name))
}
