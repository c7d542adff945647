/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package storetest

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var (
	measures = []string{"duration_ms", "input_tokens", "output_tokens", "failed", "sampled_rate", table.MissingTokens}
	// timeZones lists the zones to test: some switch daylight saving time near the dataset, and one is offset by 5:45.
	timeZones = []string{"", "Europe/Berlin", "America/New_York", "Asia/Kathmandu", "Pacific/Auckland"}
)

func (s *suite) checkAggregate() error {
	period := table.Filter{Since: firstNoon, Until: Now}
	invalid := []table.AggregateQuery{
		{GroupBy: []string{""}}, {GroupBy: []string{"id"}}, {GroupBy: []string{"time"}},
		{GroupBy: []string{"input"}}, {GroupBy: []string{"metadata"}}, {GroupBy: []string{"service", " model"}},
		{Sums: []string{"model"}}, {Histograms: []string{TeamAttribute}}, {Histograms: scoreFields},
		{Limit: -1}, {Limit: table.MaxGroups + 1},
		{ChecksIDs: true, GroupBy: []string{"model"}},
		{CountsUnsearched: true}, {CountsUnsearched: true, Filter: table.Filter{Text: "a"}, GroupBy: []string{"model"}},
		{Step: table.Day, Filter: table.Filter{Since: firstNoon}}, {Step: table.Day, Filter: table.Filter{Until: Now}},
		{Filter: period, Step: "week"}, {Filter: period, Step: "0s"}, {Filter: period, Step: "1s"},
		{Filter: period, Step: table.Day, TimeZone: "Local"}, {Filter: period, Step: table.Day, TimeZone: "Berlin"},
	}
	for _, filter := range invalidFilters {
		invalid = append(invalid, table.AggregateQuery{Filter: filter})
	}
	for _, query := range invalid {
		_, err := s.querier.Aggregate(s.t.Context(), query)
		if err := expectInvalid(query, err); err != nil {
			return err
		}
	}

	// Half of the queries differ from the one before in one part, which a cache must notice.
	var query table.AggregateQuery
	newQuery := func() table.AggregateQuery {
		changes := s.aggregateChanges(&query)
		if oneIn(s.random, 2) {
			changes = []func(){pick(s.random, changes[1:]...)}
		}
		for _, change := range changes {
			change()
		}
		if query.Step != "" {
			query.Filter.Since = cmp.Or(query.Filter.Since, firstNoon.AddDate(0, 0, -pick(s.random, 1, 10)))
			query.Filter.Until = cmp.Or(query.Filter.Until, Now)
		}
		return query
	}
	err := repeat(s, newQuery, func(query table.AggregateQuery) error {
		rows := s.model.matching(query.Filter)
		want := rows.aggregate(query)
		isWeighted := func(g table.Group) bool { return g.Weight > int64(g.Exchanges) }
		isCalendar := query.Step == table.Day || query.Step == table.Month
		s.coverRows(rows)
		s.cover("weights", slices.ContainsFunc(want.Groups, isWeighted))
		s.cover("groups within and beyond the limit", len(want.Groups) > 0 && len(want.Others) > 0)
		s.cover("calendar steps in a time zone", isCalendar && query.TimeZone != "" && len(want.Groups) > 1)
		return s.tryAggregate(query, want)
	})
	if err != nil {
		return err
	}
	return s.tryAlternatives(s.tryCount)
}

// aggregateChanges returns functions that each randomize one part of query. The first randomizes the filter.
func (s *suite) aggregateChanges(query *table.AggregateQuery) []func() {
	some := func(names []string, counts ...int) (picked []string) {
		for range pick(s.random, counts...) {
			picked = append(picked, pick(s.random, names...))
		}
		return picked
	}
	return []func(){
		func() { query.Filter = s.randomFilter() },
		func() {
			query.GroupBy = some(slices.Concat(orderedFields, attributeFields, scoreFields), 0, 1, 1, 2, 3)
		},
		func() { query.Step = pick(s.random, "", "", "7m", "6h", table.Day, table.Day, table.Month) },
		func() { query.TimeZone = pick(s.random, timeZones...) },
		func() { query.Sums = some(slices.Concat(measures, scoreFields), 0, 2, 4) },
		func() { query.Histograms = some(measures, 0, 1, 2) },
		func() { query.IsWeighted = oneIn(s.random, 2) },
		func() { query.Limit = pick(s.random, 0, 0, 1, 3, 8) },
	}
}

func (s *suite) tryCount(filter table.Filter) error {
	query := table.AggregateQuery{Filter: filter}
	return s.tryAggregate(query, s.model.matching(filter).aggregate(query))
}

// tryAggregate checks a query's result against want. It runs the query twice, to test the cached result too.
func (s *suite) tryAggregate(query table.AggregateQuery, want table.Aggregation) error {
	for range 2 {
		got, err := s.querier.Aggregate(s.t.Context(), query)
		if err != nil {
			return err
		}
		// JSON is many times faster than a Diff that equates nil and empty slices.
		if toJSON(got) != toJSON(want) {
			if err := compare("aggregation", got, want); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m model) aggregate(query table.AggregateQuery) table.Aggregation {
	// Group the rows by their NUL-joined values. No value contains a NUL, so the keys sort as the values do.
	byValues := make(map[string]model)
	for _, r := range m {
		key := strings.Join(r.groupValues(query), "\x00")
		byValues[key] = append(byValues[key], r)
	}

	var result table.Aggregation
	var others model
	for _, key := range slices.Sorted(maps.Keys(byValues)) {
		rows := byValues[key]
		groups := rows.groupBySteps(query, rows[0].groupValues(query))
		if len(others) == 0 && len(result.Groups)+len(groups) <= cmp.Or(query.Limit, table.DefaultGroups) {
			result.Groups = append(result.Groups, groups...)
		} else {
			others = append(others, rows...)
		}
	}
	result.Others = others.groupBySteps(query, nil)
	return result
}

func (r *row) groupValues(query table.AggregateQuery) []string {
	values := make([]string, len(query.GroupBy))
	for i, field := range query.GroupBy {
		values[i] = r.labels[field]
		if value := r.value(field); value != nil {
			values[i] = format(value)
		}
	}
	return values
}

func (m model) groupBySteps(query table.AggregateQuery, values []string) []table.Group {
	zone, _ := time.LoadLocation(query.TimeZone)
	byStart := make(map[table.Timestamp]model)
	for _, r := range m {
		start := r.stepStart(query, zone)
		byStart[start] = append(byStart[start], r)
	}

	var groups []table.Group
	for _, start := range slices.Sorted(maps.Keys(byStart)) {
		rows := byStart[start]
		group := table.Group{Values: values, Start: start, Exchanges: len(rows)}
		for _, r := range rows {
			group.Weight += r.weight(query)
			if query.Step != "" {
				group.Last = max(group.Last, table.NewTimestamp(r.Time.Time().Truncate(time.Second)))
			}
		}
		for _, name := range query.Sums {
			sum, _ := rows.measure(query, name)
			group.Sums = append(group.Sums, sum)
		}
		for _, name := range query.Histograms {
			_, histogram := rows.measure(query, name)
			group.Histograms = append(group.Histograms, histogram)
		}
		groups = append(groups, group)
	}
	return groups
}

func (r *row) stepStart(query table.AggregateQuery, zone *time.Location) table.Timestamp {
	year, month, day := r.Time.Time().In(zone).Date()
	switch query.Step {
	case "":
		return 0
	case table.Day:
		return table.NewTimestamp(time.Date(year, month, day, 0, 0, 0, 0, zone))
	case table.Month:
		return table.NewTimestamp(time.Date(year, month, 1, 0, 0, 0, 0, zone))
	default:
		length, _ := time.ParseDuration(string(query.Step))
		_, offsetSeconds := query.Filter.Since.In(zone).Zone()
		return r.Time - (r.Time+table.Timestamp(offsetSeconds)*1e6)%table.Timestamp(length.Microseconds())
	}
}

func (r *row) weight(query table.AggregateQuery) int64 {
	if !query.IsWeighted {
		return 1
	}
	return max(orZero(r.SampledRate), 1)
}

func (m model) measure(query table.AggregateQuery, name string) (sum table.Sum, histogram table.Histogram) {
	counts := make(map[int64]int64)
	for _, r := range m {
		value, isSet := r.measureValue(name)
		if !isSet {
			continue
		}
		sum.Total += value * r.weight(query)
		sum.Count += r.weight(query)
		width := int64(1)
		for value >= 64*width {
			width *= 2
		}
		counts[value-value%width] += r.weight(query)
	}
	for _, least := range slices.Sorted(maps.Keys(counts)) {
		histogram = append(histogram, table.Bucket{Min: least, Count: counts[least]})
	}
	return sum, histogram
}

func (r *row) measureValue(name string) (value int64, isSet bool) {
	if name == table.MissingTokens {
		isAnswered := r.InferenceStatus == table.InferenceFinished || r.InferenceStatus == table.InferenceCutOff
		isUncounted := isAnswered && orZero(r.InputTokens)+orZero(r.OutputTokens) == 0
		if r.InferenceStatus == table.InferenceFinished && r.Path == speechPath {
			return 0, isUncounted
		}
		return 1, isUncounted || r.InferenceStatus == table.InferenceInterrupted
	}
	if r.value(name) == true {
		return 1, true
	}
	number, _ := r.value(name).(float64)
	if slices.Contains(scoreFields, name) {
		return millionths(number), r.value(name) != nil
	}
	return int64(number), r.value(name) != nil
}
