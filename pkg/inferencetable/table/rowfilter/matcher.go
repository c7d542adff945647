/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package rowfilter evaluates a [table.Filter]. A [Matcher] selects the matching rows of a [rowset.RowSet], a [Search]
// shows where a row has the filter's words, and a [Tombstone] stands for a filter whose values must not be kept.
package rowfilter

import (
	"context"
	"math"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// Matcher is a compiled [table.Filter]. It is the only implementation of filtering, for the head and for blocks alike.
// It is safe for concurrent use.
type Matcher struct {
	filter table.Filter
	// conditions must all hold. The cheapest come first.
	conditions []condition
	// search holds the filter's search words, or is nil. Each word also adds an entry at the end of conditions.
	search *Search
	// accepts is an extra predicate that rows must satisfy. It is nil unless [Matcher.Narrow] has set it.
	accepts func(*table.Exchange) bool
}

// condition holds for a row if any of its columns has a value that satisfies the predicate.
type condition struct {
	columns   []*table.Column
	predicate func(table.Value) bool
	// newPredicate is set instead of predicate if each scan needs a predicate of its own.
	newPredicate func(*table.Column) func(table.Value) bool
	// excluded is set instead of all other fields if the condition holds for the rows that it does not select.
	excluded *Matcher
	// unless, if set, selects rows that are treated as if no value satisfied the predicate.
	unless *condition
	// isNegated inverts the condition.
	isNegated bool
	// lookup is set if an index can rule out rows first.
	lookup *rowset.Lookup
}

// Compile validates a filter and returns its Matcher. The error matches [table.ErrInvalid].
func Compile(filter table.Filter) (*Matcher, error) {
	if err := filter.Validate(); err != nil {
		return nil, err
	}

	var exclusions []condition
	for _, exclusion := range filter.Excluded() {
		excluded, err := Compile(exclusion)
		if err != nil {
			return nil, err
		}
		exclusions = append(exclusions, condition{excluded: excluded})
	}

	m := &Matcher{filter: filter}
	if filter.Scope != nil {
		m.conditions = append(m.conditions, scopeCondition(filter.Scope))
	}
	if filter.IDs != nil {
		byID := idsCondition(filter.IDs, table.ExchangeIDColumns...)
		if len(exclusions) > 0 {
			// Apply the exclusions after the index, but before the IDs, which are spread over several large columns.
			byID.unless = &condition{excluded: &Matcher{conditions: exclusions}}
		}
		m.conditions = append(m.conditions, byID)
	}
	if filter.DerivedFrom != nil {
		m.conditions = append(m.conditions, idsCondition(filter.DerivedFrom, table.MustColumn("derived_from")))
	}
	for _, clause := range filter.Clauses() {
		if !clause[0].Operator.SearchesText() {
			m.conditions = append(m.conditions, clauseCondition(clause, filter.TeamBy))
		}
	}
	m.conditions = append(m.conditions, exclusions...)
	if !filter.Since.IsZero() || !filter.Until.IsZero() {
		m.conditions = append(m.conditions, timeCondition(m.TimeRange()))
	}
	for _, comparison := range filter.Comparisons {
		if comparison.Operator.SearchesText() {
			compiled, err := textCondition(comparison)
			if err != nil {
				return nil, err
			}
			m.conditions = append(m.conditions, compiled)
		}
	}

	var err error
	if m.search, err = NewSearch(filter); err != nil {
		return nil, err
	}
	m.conditions = append(m.conditions, m.search.conditions()...)
	return m, nil
}

// Narrow returns a copy of m that also requires accepts to be true. accepts gets rows without bodies and texts.
func (m *Matcher) Narrow(accepts func(*table.Exchange) bool) *Matcher {
	narrowed := *m
	narrowed.accepts = accepts
	return &narrowed
}

// Filter returns the filter that m was compiled from.
func (m *Matcher) Filter() table.Filter {
	return m.filter
}

// Lookups returns the filter's index lookups. A row that any lookup rules out cannot match.
func (m *Matcher) Lookups() []rowset.Lookup {
	var lookups []rowset.Lookup
	for _, c := range m.conditions {
		if c.lookup != nil {
			lookups = append(lookups, *c.lookup)
		}
	}
	return lookups
}

// SelectWithoutWords is Select for the conditions other than Text and Search.
func (m *Matcher) SelectWithoutWords(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection,
) (rowset.Selection, error) {
	others := Matcher{conditions: m.conditions[:len(m.conditions)-len(m.search.conditions())]}
	return others.Select(ctx, set, rows)
}

// TimeRange returns the times that can match.
func (m *Matcher) TimeRange() table.TimeRange {
	bounds := table.TimeRange{Min: math.MinInt64, Max: math.MaxInt64}
	if !m.filter.Since.IsZero() {
		bounds.Min = table.NewTimestamp(m.filter.Since)
	}
	if !m.filter.Until.IsZero() {
		bounds.Max = table.NewTimestamp(m.filter.Until) - 1
	}
	return bounds
}

// Select narrows a selection to the rows that match.
func (m *Matcher) Select(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (rowset.Selection, error) {
	for _, condition := range m.conditions {
		var err error
		rows, err = condition.apply(ctx, set, rows)
		if err != nil {
			return nil, err
		}
	}
	if m.accepts == nil {
		return rows, nil
	}
	return rowset.MatchByRead(ctx, set, rows, table.ShortColumns, m.accepts)
}

// Matches reports whether one exchange matches.
func (m *Matcher) Matches(x *table.Exchange) bool {
	// Ignore the error: selecting from rows in memory fails only if the context is canceled.
	rows, _ := m.Select(context.Background(), rowset.Rows{x}, rowset.Selection{0})
	return len(rows) == 1
}

// apply returns the rows that meet the condition. Once a row matches in one column, its other columns are not read.
func (c condition) apply(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (rowset.Selection, error) {
	if c.excluded != nil {
		matched, err := c.excluded.Select(ctx, set, rows)
		return rows.Without(matched), err
	}
	if indexed, hasIndex := set.(rowset.IndexedRowSet); hasIndex && c.lookup != nil && len(rows) > 0 {
		var err error
		if rows, err = indexed.Candidates(ctx, rows, *c.lookup); err != nil {
			return nil, err
		}
	}

	all := rows
	if c.unless != nil && len(rows) > 0 {
		excluded, err := c.unless.apply(ctx, set, rows)
		if err != nil {
			return nil, err
		}
		rows = rows.Without(excluded)
	}

	var matched rowset.Selection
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
		matched = unite(matched, found)
	}
	if c.isNegated {
		return all.Without(matched), nil
	}
	return matched, nil
}

// unite returns the sorted union of two disjoint selections.
func unite(s, other rowset.Selection) rowset.Selection {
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

func timeCondition(bounds table.TimeRange) condition {
	return condition{
		columns: []*table.Column{table.TimeColumn},
		predicate: func(v table.Value) bool {
			return bounds.Min <= table.Timestamp(v.Int) && table.Timestamp(v.Int) <= bounds.Max
		},
	}
}

func scopeCondition(scope *table.Scope) condition {
	column := table.NamespaceColumn
	if scope.TeamBy != "" {
		column = table.MetadataColumn
	}
	return condition{
		columns: []*table.Column{column},
		predicate: func(v table.Value) bool {
			return v.Key == scope.TeamBy && v.Text != "" && slices.Contains(scope.Teams, v.Text)
		},
	}
}

// idsCondition holds if one of the columns, which must be among [table.IndexedColumns], has one of the IDs.
func idsCondition(ids []string, columns ...*table.Column) condition {
	isWanted := make(map[string]bool, len(ids))
	for _, id := range ids {
		isWanted[id] = true
	}
	return condition{
		columns:   columns,
		predicate: func(v table.Value) bool { return isWanted[v.Text] },
		lookup:    new(rowset.NewIDLookup(ids...)),
	}
}
