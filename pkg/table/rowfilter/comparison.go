/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// comparisonCondition compiles a comparison of a valid filter.
func comparisonCondition(c table.Comparison) condition {
	field := c.ParsedField()
	var predicate func(table.Value) bool
	switch {
	case table.IsScore(c.Field):
		predicate = scorePredicate(c)
	case c.Operator == table.NotEqual && c.Value == table.AnyValue:
		predicate = func(v table.Value) bool { return v.Key == field.MetadataKey && (v.Text != "" || !field.IsMetadata()) }
	case field.Columns[0].IsNumeric():
		low, high, _ := c.Range() // The filter is valid.
		predicate = func(v table.Value) bool {
			nearest := min(max(v.Int, low), high)
			return holds(c.Operator, cmp.Compare(v.Int, nearest))
		}
	default:
		predicate = func(v table.Value) bool {
			return v.Key == field.MetadataKey && holds(c.Operator, strings.Compare(v.Text, c.Value))
		}
	}
	compiled := condition{columns: field.Columns, predicate: predicate, isNegated: c.Operator == table.NotEqual}
	if c.Operator == table.Equal && slices.Contains(table.IDColumns, field.Columns[0]) {
		compiled.lookup = new(table.NewIDLookup(c.Value))
	}
	return compiled
}

func scorePredicate(c table.Comparison) func(table.Value) bool {
	name := c.ParsedField().MetadataKey
	number, isNumber := c.ScoreNumber()
	return func(v table.Value) bool {
		switch {
		case v.Key != name:
			return false
		case c.Value == table.AnyValue:
			return true
		case v.Text != "":
			return !c.Operator.HasOrder() && v.Text == c.Value
		default:
			return isNumber && holds(c.Operator, cmp.Compare(float64(v.Int), number))
		}
	}
}

// holds reports whether an operator accepts the result of comparing a stored value with its operand. It takes NotEqual
// for Equal, because that condition is negated as a whole.
func holds(operator table.Operator, order int) bool {
	switch operator {
	case table.Less:
		return order < 0
	case table.LessOrEqual:
		return order <= 0
	case table.Greater:
		return order > 0
	case table.GreaterOrEqual:
		return order >= 0
	default:
		return order == 0
	}
}
