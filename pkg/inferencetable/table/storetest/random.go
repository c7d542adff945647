/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package storetest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var (
	// orderedFields lists the columns to compare and sort by. They cover each type, NULLs, and zeros that are not NULL.
	orderedFields = []string{
		"service", "model", "user_id", "conversation_id", "status", "grpc_status", "duration_ms", "input_tokens", "failed",
		"query_partial", "sampled_rate",
	}
	attributeFields = []string{TeamAttribute, "tier", "metadata.model"}

	// invalidFilters must be refused by every method.
	invalidFilters = []table.Filter{
		{Where: map[string][]string{"status": {"ok"}}},
		{Comparisons: []table.Comparison{{Field: TeamAttribute, Operator: table.Less, Value: "a"}}},
		// A negation with a misspelled name is invalid, because it would select everything.
		{Comparisons: []table.Comparison{{Field: "staus", Operator: table.NotEqual, Value: "200"}}},
		{Comparisons: []table.Comparison{{Field: "score.helpfull", Operator: table.NotEqual, Value: "1"}}},
		{Comparisons: []table.Comparison{{Field: "score.helpful", Operator: table.Less, Value: "good"}}},
		{Where: map[string][]string{"score.": {"1"}}},
		{Comparisons: []table.Comparison{{Field: "model", Operator: table.Contains, Value: "m"}}},
		{Text: strings.Repeat("a", 1001)},
		{Exclusions: []table.Conjunction{{{Field: "status", Operator: table.Equal, Value: "ok"}}}},
	}
)

// randomFilter returns a filter of up to three conditions. Their values come from one random exchange, so they often
// match, and test exact bounds. Sometimes that exchange belongs to a team that the backend hides.
func (s *suite) randomFilter() table.Filter {
	anchor := pick(s.random, pick(s.random, s.model, s.model, s.model, s.all)...)
	filter := table.Filter{Where: make(map[string][]string)}
	for range pick(s.random, 0, 1, 1, 1, 1, 2, 2, 2, 3) {
		addCondition := pick(s.random,
			s.addEquality, s.addEquality, s.addEquality, s.addOrder, s.addNegation, s.addPeriod, s.addWords,
			s.addScoreCondition, s.addScoreCondition, s.addExclusion)
		addCondition(&filter, anchor)
	}
	// Leave filter.Scope unset if the filter compares an attribute or a score. A scope could hide every exchange that
	// has the field, and a != comparison on an unknown field is an error.
	isOfAttribute := func(c table.Comparison) bool {
		return slices.Contains(attributeFields, c.Field) || slices.Contains(scoreFields, c.Field)
	}
	if s.backend.supports(FilterScope) && !slices.ContainsFunc(filter.Comparisons, isOfAttribute) && oneIn(s.random, 6) {
		filter.Scope = s.randomScope()
	}
	return filter
}

// operand returns a value to compare a field with: anchor's value, or a random row's if anchor's is NULL.
func (s *suite) operand(field string, anchor *row) string {
	if field == "id" {
		id := pick(s.random, anchor.CorrelationID, anchor.ClientRequestID, anchor.ResponseID, anchor.TraceID)
		return cmp.Or(id, anchor.RequestID)
	}
	if anchor.value(field) == nil {
		anchor = pick(s.random, s.all.keep(func(r *row) bool { return r.value(field) != nil })...)
	}
	text := format(anchor.value(field))
	if field == "status" && oneIn(s.random, 2) {
		return text[:1] + "xx"
	}
	return text
}

func (s *suite) addEquality(filter *table.Filter, anchor *row) {
	field := pick(s.random, pick(s.random, orderedFields, orderedFields, attributeFields, []string{"id", "namespace"})...)
	// Filter by ID instead if the namespace is empty or hidden, because a restricted backend may refuse that query.
	if field == "namespace" && (anchor.Namespace == "" || !anchor.isInScope(s.backend.View)) {
		field = "id"
	}
	filter.Where[field] = []string{s.operand(field, anchor)}
}

// tryAlternatives calls try once per field, with a filter that accepts any of two or three values for that field. It
// then calls try with each filter from contentFilters, numberFilters and addressFilters.
func (s *suite) tryAlternatives(try func(table.Filter) error) error {
	fields := slices.Concat(orderedFields, attributeFields, scoreFields, []string{"id"})
	if s.backend.View == nil {
		fields = append(fields, "namespace")
	}
	for _, field := range fields {
		filter := table.Filter{Where: make(map[string][]string)}
		for range pick(s.random, 2, 3) {
			filter.Where[field] = append(filter.Where[field], s.operand(field, pick(s.random, s.model...)))
		}
		if err := try(filter); err != nil {
			return fmt.Errorf("filter %s: %w", toJSON(filter), err)
		}
	}
	for _, filter := range slices.Concat(s.wildcardFilters(fields), contentFilters(), numberFilters(), addressFilters()) {
		if err := try(filter); err != nil {
			return fmt.Errorf("filter %s: %w", toJSON(filter), err)
		}
	}
	return nil
}

// wildcardFilters returns filters that accept any value of a field, alone and beside one of its values.
func (s *suite) wildcardFilters(fields []string) []table.Filter {
	var filters []table.Filter
	for _, field := range fields {
		for _, values := range [][]string{{table.AnyValue}, {s.operand(field, s.model[0]), table.AnyValue}} {
			filters = append(filters, table.Filter{Where: map[string][]string{field: values}})
		}
	}
	return filters
}

// contentFilters returns filters on the called tools, and on the input and the output for each word of a dataset.
func contentFilters() []table.Filter {
	var filters []table.Filter
	add := func(field string, operator table.Operator, value string) {
		condition := table.Comparison{Field: field, Operator: operator, Value: value}
		filters = append(filters, table.Filter{Comparisons: []table.Comparison{condition}})
	}
	for _, tools := range [][]string{{"look"}, {"look_up", "pay"}, {table.AnyValue}} {
		filters = append(filters, table.Filter{Where: map[string][]string{"tool": tools}})
		add("tool", table.NotEqual, tools[0])
	}
	for i, word := range words {
		field := []string{"input", "output"}[i%2]
		add(field, []table.Operator{table.Contains, table.Contains, table.NotContains}[i%3], strings.ToUpper(word))
	}
	return filters
}

func (s *suite) addOrder(filter *table.Filter, anchor *row) {
	c := table.Comparison{Field: pick(s.random, orderedFields...)}
	c.Operator = pick(s.random, table.Less, table.LessOrEqual, table.Greater, table.GreaterOrEqual)
	c.Value = s.operand(c.Field, anchor)
	filter.Comparisons = append(filter.Comparisons, c)
}

func (s *suite) addNegation(filter *table.Filter, anchor *row) {
	c := table.Comparison{Operator: table.NotEqual}
	c.Field = pick(s.random, pick(s.random, orderedFields, attributeFields, []string{"id", "namespace", "time"})...)
	c.Value = s.operand(c.Field, anchor)
	if c.Field == "time" {
		c.Value = anchor.Time.Time().Format(time.RFC3339Nano)
	}
	filter.Comparisons = append(filter.Comparisons, c)
}

// addExclusion names each field once, because the model does not combine the values of a field.
func (s *suite) addExclusion(filter *table.Filter, _ *row) {
	anchor := pick(s.random, s.all...)
	var exclusion table.Conjunction
	for _, field := range []string{pick(s.random, orderedFields...), pick(s.random, attributeFields...)} {
		operator := pick(s.random, table.Equal, table.Equal, table.NotEqual)
		exclusion = append(exclusion, table.Comparison{Field: field, Operator: operator, Value: s.operand(field, anchor)})
	}
	*filter = filter.Excluding(exclusion[:1+s.random.IntN(2)])
}

func (s *suite) addPeriod(filter *table.Filter, anchor *row) {
	start := anchor.Time.Time()
	switch s.random.IntN(3) {
	case 0:
		filter.Since = start
	case 1:
		filter.Until = start
	default:
		filter.Since = start
		filter.Until = start.Add(pick(s.random, time.Microsecond, 5*time.Minute, 24*time.Hour))
	}
}

func (s *suite) addWords(filter *table.Filter, _ *row) {
	word := func() string {
		return pick(s.random, strings.ToUpper, fold)(pick(s.random, words...))
	}
	switch s.random.IntN(6) {
	case 0:
		filter.Text = word()
	case 1:
		filter.Text = word() + " " + word()
	case 2:
		filter.Search = word() + " " + pick(s.random, word(), word(), "gold", "tier", "grace")
	case 3:
		filter.Search = `"` + word() + " " + word() + `" ` + word()
	default:
		filter.Search = word()
	}
}

func (s *suite) randomScope() *table.Scope {
	scope := &table.Scope{TeamBy: pick(s.random, "", TeamAttribute)}
	if s.backend.View != nil {
		scope.TeamBy = s.backend.View.TeamBy
	}
	teams := Namespaces
	if scope.TeamBy != "" {
		teams = Teams
	}
	for range pick(s.random, 0, 1, 2, 2, 3, 3) {
		scope.Teams = append(scope.Teams, pick(s.random, teams...))
	}
	return scope
}

func (s *suite) randomQuery() table.Query {
	query := table.Query{
		Filter:      s.randomFilter(),
		OldestFirst: oneIn(s.random, 2),
		SkipPending: oneIn(s.random, 4),
		Projection:  pick(s.random, table.AllColumns, table.WithoutBodies, table.WithoutTexts, table.ShortColumns),
		WithScores:  oneIn(s.random, 2),
		Limit:       pick(s.random, 0, 1, 3, 10, 70),
	}
	if oneIn(s.random, 2) {
		names := pick(s.random, orderedFields, orderedFields, scoreFields, []string{"time", "total_tokens"})
		query.Sort.By = pick(s.random, names...)
		query.Sort.IsDescending = oneIn(s.random, 2)
	}
	if oneIn(s.random, 4) {
		// The exchange at the cursor need not match the filter, as if it had been erased since the last page.
		query.After = new(pick(s.random, s.all...).position(query.Sort))
	}
	if oneIn(s.random, 5) {
		query.Sample = pick(s.random, table.Sample{To: 0.5}, table.Sample{From: 0.3, To: 0.9}, table.Sample{To: 1})
	}
	return query
}

func (s *suite) randomSearch() table.SearchQuery {
	query := table.SearchQuery{Query: s.randomQuery(), IncludeResent: oneIn(s.random, 5)}
	if !oneIn(s.random, 8) {
		s.addWords(&query.Filter, nil)
	}
	if query.Filter.HasWords() {
		query.Sample = table.Sample{}
	}
	return query
}

func (s *suite) randomConversationQuery() table.ConversationQuery {
	query := table.ConversationQuery{Filter: s.randomFilter(), Limit: pick(s.random, 1, 4, 15, 1000)}
	query.WithScores = oneIn(s.random, 2)
	if oneIn(s.random, 3) {
		// Set AsOf to simulate that the later exchanges arrived while the caller was paging.
		query.AsOf = new(pick(s.random, s.all...).Key())
	}
	return query
}

// randomErasure returns a filter that an erasure accepts, and that leaves most of the table for the next one.
func (s *suite) randomErasure() table.Filter {
	for {
		filter := s.randomFilter()
		isNegation := func(c table.Comparison) bool { return c.Operator == table.NotEqual }
		isAccepted := filter.Search == "" && filter.Scope == nil && !slices.ContainsFunc(filter.Comparisons, isNegation)
		isAccepted = isAccepted && len(filter.ScoreConditions())+len(filter.Exclusions) == 0
		if count := len(s.model.matching(filter)); isAccepted && count > 0 && count <= len(s.model)/3 {
			return filter
		}
	}
}
