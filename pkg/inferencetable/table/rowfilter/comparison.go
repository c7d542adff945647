/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

func clauseCondition(clause []table.Comparison, teamBy string) condition {
	var predicates []func(table.Value) bool
	for _, c := range clause {
		predicates = append(predicates, comparisonPredicate(c, teamBy))
	}

	columns, operator := clause[0].ParsedField().Columns, clause[0].Operator
	compiled := condition{columns: columns, predicate: predicates[0], isNegated: operator == table.NotEqual}
	if len(predicates) > 1 {
		compiled.predicate = func(v table.Value) bool {
			return slices.ContainsFunc(predicates, func(accepts func(table.Value) bool) bool { return accepts(v) })
		}
	}
	if slices.Contains(table.IndexedColumns, columns[0]) {
		compiled.lookup = clauseLookup(clause)
	}
	// A download names thousands of conversations, which are too many to try one by one for each row.
	namesConversations := columns[0] == table.ConversationIDColumn && len(clause) > 1
	if namesConversations && !slices.ContainsFunc(clause, table.Comparison.IsWildcard) {
		isWanted := make(map[string]bool, len(clause))
		for _, c := range clause {
			isWanted[c.Value] = true
		}
		compiled.predicate = func(v table.Value) bool { return isWanted[v.Text] }
	}
	return compiled
}

// textCondition compiles a condition such as input:refund.
func textCondition(c table.Comparison) (condition, error) {
	terms, err := search.Parse("", c.Value)
	if err != nil {
		return condition{}, table.Invalidf("%w", err)
	}
	compiled := condition{
		columns:   c.ParsedField().Columns,
		predicate: func(v table.Value) bool { return terms.OccursInUnescaped(v.Text) },
		isNegated: c.Operator == table.NotContains,
	}
	if c.Field == outputColumn.Name {
		// Skip responses with an error status, whose output is an error message. Streams that fail later still match.
		hasErrorStatus := table.Comparison{Field: "status", Operator: table.GreaterOrEqual, Value: "400"}
		compiled.unless = new(clauseCondition([]table.Comparison{hasErrorStatus}, ""))
	}
	if !compiled.isNegated {
		compiled.lookup = &rowset.Lookup{Terms: terms}
	}
	return compiled, nil
}

// clauseLookup returns the index lookup that finds all candidates for a clause, or nil if the index cannot help.
func clauseLookup(clause []table.Comparison) *rowset.Lookup {
	var ids []string
	hasFoldedUser := false
	for _, c := range clause {
		switch {
		case c.IsWildcard(), c.Operator.HasOrder():
			// Only NULL matches !=(any), and NULL never matches =(any), < or >, so look up whether the column is set.
			for _, column := range c.ParsedField().Columns {
				ids = append(ids, rowset.PresenceID(column, c.Operator != table.NotEqual))
			}
		case c.Operator == table.Equal:
			ids = append(ids, table.FoldValue(c.Field, c.Value, "")) // No attribute is indexed, so the team does not matter.
			hasFoldedUser = hasFoldedUser || c.IgnoresCase("")
		default:
			return nil // Both NULL and other values match.
		}
	}
	lookup := rowset.NewIDLookup(ids...)
	lookup.HasFoldedUser = hasFoldedUser
	return &lookup
}

func comparisonPredicate(c table.Comparison, teamBy string) func(table.Value) bool {
	field := c.ParsedField()
	switch {
	case table.IsScore(c.Field):
		return scorePredicate(c)
	case c.IsWildcard():
		return func(v table.Value) bool { return v.Key == field.MetadataKey && (v.Text != "" || !field.IsMetadata()) }
	case c.Field == table.ToolField:
		return func(v table.Value) bool { return slices.Contains(strings.Split(v.Text, ","), c.Value) }
	case c.IgnoresCase(teamBy):
		wanted := pseudonym.Normalize(c.Value)
		return func(v table.Value) bool { return v.Key == field.MetadataKey && pseudonym.Normalize(v.Text) == wanted }
	case c.OrdersAttribute():
		operand, _ := table.ParseNumber(c.Value) // The filter is valid.
		return func(v table.Value) bool {
			if v.Key != field.MetadataKey {
				return false
			}
			number, isNumber := table.ParseNumber(v.Text)
			return isNumber && holds(c.Operator, cmp.Compare(number, operand))
		}
	case field.Columns[0].IsNumeric():
		low, high, _ := c.Range() // The filter is valid.
		return func(v table.Value) bool {
			nearest := min(max(v.Int, low), high)
			return holds(c.Operator, cmp.Compare(v.Int, nearest))
		}
	default:
		return func(v table.Value) bool {
			return v.Key == field.MetadataKey && holds(c.Operator, strings.Compare(v.Text, c.Value))
		}
	}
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

// holds reports whether an operator accepts the result of comparing a stored value with its operand. It treats NotEqual
// as Equal, because that condition is negated as a whole.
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
