/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Matcher is a compiled [Filter]. It is the only implementation of filtering, for the head and for blocks alike. It is
// safe for concurrent use.
type Matcher struct {
	filter Filter
	// conditions must all hold. The cheapest come first.
	conditions []condition
	// search is nil for a filter without words. Its terms are the last conditions.
	search *Search
}

// condition holds for a row if any of its columns has a value that satisfies the predicate.
type condition struct {
	columns   []*Column
	predicate func(Value) bool
	// newPredicate is set instead of predicate if each scan needs a predicate of its own.
	newPredicate func(*Column) func(Value) bool
	// isNegated makes the condition hold for all other rows instead.
	isNegated bool
	// lookup is set if an index can rule out rows first.
	lookup *Lookup
}

// Compile validates a filter. The error matches [ErrInvalid].
func Compile(filter Filter) (*Matcher, error) {
	if err := filter.Validate(); err != nil {
		return nil, err
	}

	m := &Matcher{filter: filter}
	if filter.Scope != nil {
		m.conditions = append(m.conditions, scopeCondition(filter.Scope))
	}
	if filter.IDs != nil {
		m.conditions = append(m.conditions, idsCondition(filter.IDs))
	}
	for _, comparison := range filter.Conditions() {
		m.conditions = append(m.conditions, comparisonCondition(comparison))
	}
	if !filter.Since.IsZero() || !filter.Until.IsZero() {
		m.conditions = append(m.conditions, timeCondition(m.TimeRange()))
	}

	var err error
	if m.search, err = NewSearch(filter); err != nil {
		return nil, err
	}
	m.conditions = append(m.conditions, m.search.conditions()...)
	return m, nil
}

// Filter returns the filter that m was compiled from.
func (m *Matcher) Filter() Filter {
	return m.filter
}

// SelectWithoutWords is Select for the conditions other than Text and Search.
func (m *Matcher) SelectWithoutWords(ctx context.Context, set RowSet, rows Selection) (Selection, error) {
	others := Matcher{conditions: m.conditions[:len(m.conditions)-len(m.search.conditions())]}
	return others.Select(ctx, set, rows)
}

// TimeRange returns the times that can match.
func (m *Matcher) TimeRange() TimeRange {
	bounds := TimeRange{Min: math.MinInt64, Max: math.MaxInt64}
	if !m.filter.Since.IsZero() {
		bounds.Min = NewTimestamp(m.filter.Since)
	}
	if !m.filter.Until.IsZero() {
		bounds.Max = NewTimestamp(m.filter.Until) - 1
	}
	return bounds
}

// Select narrows a selection to the rows that match.
func (m *Matcher) Select(ctx context.Context, set RowSet, rows Selection) (Selection, error) {
	for _, condition := range m.conditions {
		var err error
		rows, err = condition.apply(ctx, set, rows)
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// Matches reports whether one exchange matches.
func (m *Matcher) Matches(x *Exchange) bool {
	// Rows fails only if the context is done.
	rows, _ := m.Select(context.Background(), Rows{x}, Selection{0})
	return len(rows) == 1
}

// apply reads each column only in the rows that the columns before it did not match.
func (c condition) apply(ctx context.Context, set RowSet, rows Selection) (Selection, error) {
	if indexed, hasIndex := set.(IndexedRowSet); hasIndex && c.lookup != nil && len(rows) > 0 {
		var err error
		if rows, err = indexed.Candidates(ctx, rows, *c.lookup); err != nil {
			return nil, err
		}
	}

	all := rows
	var matched Selection
	for i, column := range c.columns {
		if len(rows) == 0 {
			break
		}
		predicate := c.predicate
		if c.newPredicate != nil {
			predicate = c.newPredicate(column)
		}
		found, err := set.Match(ctx, column, rows, predicate)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 && i < len(c.columns)-1 {
			rows = rows.Without(found)
		}
		matched = matched.union(found)
	}
	if c.isNegated {
		return all.Without(matched), nil
	}
	return matched, nil
}

// union returns the rows of two selections that have none in common.
func (s Selection) union(other Selection) Selection {
	switch {
	case len(other) == 0:
		return s
	case len(s) == 0:
		return other
	default:
		rows := slices.Concat(s, other)
		slices.Sort(rows)
		return rows
	}
}

// Without returns the rows that are not in other.
func (s Selection) Without(other Selection) Selection {
	remaining := make(Selection, 0, max(len(s)-len(other), 0))
	for _, row := range s {
		for len(other) > 0 && other[0] < row {
			other = other[1:]
		}
		if len(other) == 0 || other[0] != row {
			remaining = append(remaining, row)
		}
	}
	return remaining
}

// TimeRange is a period that includes both its ends.
type TimeRange struct {
	Min, Max Timestamp
}

// Overlaps reports whether two periods have a time in common.
func (r TimeRange) Overlaps(other TimeRange) bool {
	return max(r.Min, other.Min) <= min(r.Max, other.Max)
}

// Intersect returns the times that two periods have in common. If there are none, the result overlaps no period.
func (r TimeRange) Intersect(other TimeRange) TimeRange {
	return TimeRange{Min: max(r.Min, other.Min), Max: min(r.Max, other.Max)}
}

// Contains reports whether all of other is within r.
func (r TimeRange) Contains(other TimeRange) bool {
	return r.Min <= other.Min && other.Max <= r.Max
}

func timeCondition(bounds TimeRange) condition {
	return condition{
		columns: []*Column{TimeColumn},
		predicate: func(v Value) bool {
			return bounds.Min <= Timestamp(v.Int) && Timestamp(v.Int) <= bounds.Max
		},
	}
}

func scopeCondition(scope *Scope) condition {
	column := NamespaceColumn
	if scope.TeamBy != "" {
		column = MetadataColumn
	}
	return condition{
		columns: []*Column{column},
		predicate: func(v Value) bool {
			return v.Key == scope.TeamBy && v.Text != "" && slices.Contains(scope.Teams, v.Text)
		},
	}
}

func idsCondition(ids []string) condition {
	isWanted := make(map[string]bool, len(ids))
	for _, id := range ids {
		isWanted[id] = true
	}
	return condition{
		columns:   []*Column{CorrelationIDColumn, MustColumn("request_id"), MustColumn("response_id")},
		predicate: func(v Value) bool { return isWanted[v.Text] },
		lookup:    new(NewIDLookup(ids...)),
	}
}

// parseIntRange returns the inclusive range of stored integers that a filter's value stands for.
func parseIntRange(column *Column, wanted string) (low, high int64, err error) {
	if column.Type == TypeBool {
		if wanted != "true" && wanted != "false" {
			return 0, 0, Invalidf("invalid value %q for %s: must be true or false", wanted, column.Name)
		}
		value := boolValue(wanted == "true")
		return value.Int, value.Int, nil
	}
	if column.Type == TypeTimestamp {
		return parseTimeRange(wanted)
	}
	if column.Name == "status" {
		return parseStatusRange(wanted)
	}

	number, err := strconv.ParseInt(wanted, 10, 64)
	if err != nil {
		return 0, 0, Invalidf("invalid value %q for %s: must be an integer", wanted, column.Name)
	}
	return number, number, nil
}

func parseStatusRange(wanted string) (low, high int64, err error) {
	digits, isClass := strings.CutSuffix(wanted, "xx")
	low, err = strconv.ParseInt(digits, 10, 64)
	high = low
	if isClass {
		low, high = 100*low, 100*low+99
	}
	if err != nil || len(wanted) != 3 || low < 100 || high > 599 {
		return 0, 0, Invalidf("invalid status %q: must be a code such as 503 or a class such as 5xx", wanted)
	}
	return low, high, nil
}

// SearchedColumns are all string columns. Bodies come last: they have most of the bytes, and what a person would
// search for is often in a shorter column too. The list must not be modified.
var SearchedColumns = func() []*Column {
	var columns []*Column
	for _, class := range []Class{ClassLabel, ClassScalar, ClassText, ClassBody} {
		for _, column := range Columns {
			hasStrings := column.Type == TypeString || column.Type == TypeBytes || column.Type == TypeMap
			// The table makes these up, so a word such as "ada" would occur in them by chance.
			isGenerated := column == ConversationIDColumn || column == ParentConversationIDColumn
			if hasStrings && !isGenerated && column.Class == class {
				columns = append(columns, column)
			}
		}
	}
	return columns
}()
