/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino

import (
	"fmt"
	"math"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

var maxBigint = fragment{text: fmt.Sprint(int64(math.MaxInt64))}

// tables lists the Iceberg identifiers of all tables that a statement may name.
type tables struct {
	exchanges, scores [][]string
}

// from returns the SQL for the FROM clause: the exchanges, joined with their scores if the query needs them. readers
// are the other parts of the statement, which determine the columns to select.
func (t tables) from(query table.AggregateQuery, readers ...fragment) (fragment, error) {
	if !query.HasScores() && len(query.Filter.ScoreConditions()) == 0 {
		return union(t.exchanges, readers...)
	}
	matcher, err := rowfilter.Compile(query.Filter)
	if err != nil {
		return fragment{}, err
	}
	return scoredExchanges(t, matcher.TimeRange(), readers...)
}

// metadataKeysStatement selects the sorted names of the attributes of the matching exchanges.
func metadataKeysStatement(filter table.Filter, tables tables) (fragment, error) {
	condition, err := filterCondition(filter)
	if err != nil {
		return fragment{}, err
	}
	names := build("map_keys(?)", column(table.MetadataColumn))
	rows, err := tables.from(table.AggregateQuery{Filter: filter}, condition, names)
	return build("SELECT DISTINCT name\nFROM ?\nCROSS JOIN UNNEST(?) AS attributes(name)\nWHERE ?\nORDER BY name LIMIT ?",
		rows, names, condition, table.MaxGroups), err
}

// aggregateStatement returns the SQL for a valid query's first Limit+1 groups, in the form that [scanGroup] reads.
// cutoff, if set, holds the GroupBy values of the first group beyond the limit. The SQL then sums up that group and all
// later groups instead, for [table.Aggregation.Others].
func aggregateStatement(query table.AggregateQuery, tables tables, cutoff []string) (fragment, error) {
	condition, err := filterCondition(query.Filter)
	if err != nil {
		return fragment{}, err
	}
	steps, err := query.Steps()
	if err != nil {
		return fragment{}, err
	}
	var values []fragment
	for _, field := range query.GroupBy {
		values = append(values, build("coalesce(?, '')", fieldText(field)))
	}
	limit := query.Limit + 1
	if cutoff != nil {
		condition = build("? AND ARRAY[?] >= ?", condition, join(", ", values), cutoff)
		values = nil
		limit = len(steps) + 1
	}

	keys, keyNames := defineKeys("group_key", append(values, stepStart(steps))...)
	groupBy := join(", ", keyNames)
	totals := join(",\n", aggregates(query))
	rows, err := tables.from(query, condition, keys, totals)
	return build("SELECT ?,\n?\nFROM ?\n?\nWHERE ?\nGROUP BY ? ORDER BY ? LIMIT ?",
		groupBy, totals, rows, keys, condition, groupBy, groupBy, limit), err
}

// fieldText returns the value of a field as it is written in a filter, or NULL.
func fieldText(name string) fragment {
	switch field := table.ParseField(name); {
	case table.IsScore(name):
		return scoreText(name)
	case field.IsMetadata():
		return attribute(field.MetadataKey)
	default:
		return build("CAST(? AS VARCHAR)", column(field.Columns[0]))
	}
}

// stepStart returns the SQL for [table.Group.Start]. The steps are precomputed, so Trino needs no time zone.
func stepStart(steps []table.Timestamp) fragment {
	if len(steps) == 0 {
		return build("0")
	}
	var seconds []int64
	for _, step := range steps {
		seconds = append(seconds, step.Time().Unix())
	}
	bounds := build("CAST(? AS ARRAY(BIGINT))", seconds)
	return build("?[width_bucket(to_unixtime(?), CAST(? AS ARRAY(DOUBLE)))] * 1000000",
		bounds, column(table.TimeColumn), seconds)
}

// aggregates returns the SQL aggregates of a group, in order: the row count, the sampling weight, the latest time (only
// with steps), the total and the count of each sum, and each histogram.
func aggregates(query table.AggregateQuery) []fragment {
	weight := build("1")
	if query.IsWeighted {
		weight = build("greatest(?, 1)", named("sampled_rate"))
	}
	list := []fragment{build("count(*)"), sum(weight)}
	if query.Step != "" {
		list = append(list, build("CAST(floor(to_unixtime(max(?))) AS BIGINT) * 1000000", column(table.TimeColumn)))
	}
	for _, name := range query.Sums {
		value := measure(name)
		list = append(list, sum(multiply(value, weight)), sum(build("if(? IS NOT NULL, ?)", value, weight)))
	}
	for _, name := range query.Histograms {
		list = append(list, histogram(measure(name), weight))
	}
	return list
}

// measure returns SQL for a row's value of a field that is summed or put in a histogram. The value can be NULL.
func measure(name string) fragment {
	switch {
	case table.IsScore(name):
		return scoreNumber(name)
	case name == table.MissingTokens:
		status := column(table.InferenceStatusColumn)
		value := build("if(? = ? AND regexp_like(?, ?), BIGINT '0', BIGINT '1')",
			status, table.InferenceFinished, named("path"), table.AudioPath.String())
		return build("if(? = ? OR ? <> ? AND NOT coalesce(? > 0 OR ? > 0, false), ?)",
			status, table.InferenceInterrupted, status, table.InferenceAuxiliary,
			named("input_tokens"), named("output_tokens"), value)
	default:
		return build("greatest(CAST(? AS BIGINT), 0)", named(name))
	}
}

// histogram returns a [table.Histogram] as the text "MIN COUNT MIN COUNT …", which is cheap to decode.
func histogram(value, weight fragment) fragment {
	// Find each value's histogram bucket by keeping its six most significant bits. For example, 128 to 131 map to 128.
	shift := build("CAST(greatest(length(to_base(?, 2)) - 6, 0) AS INTEGER)", value)
	bucket := build("bitwise_left_shift(bitwise_right_shift(?, ?), ?)", value, shift, shift)
	// Trino's histogram has no weights, so it counts the pairs of a bucket and a weight.
	pairs := build("map_entries(histogram(ROW(?, ?)) FILTER (WHERE ? IS NOT NULL))", bucket, weight, value)
	counts := build("multimap_from_entries(transform(?, pair -> ROW(pair[1][1], ?)))",
		pairs, multiply(build("pair[1][2]"), build("pair[2]")))
	buckets := build(`map_values(transform_values(?,
	(bucket, counts) -> ARRAY[bucket, reduce(counts, BIGINT '0', (a, b) -> a + least(b, ? - a), a -> a)]))`,
		counts, maxBigint)
	return build("coalesce(array_join(flatten(array_sort(?)), ' '), '')", buckets)
}

func sum(value fragment) fragment {
	return saturate(build("coalesce(sum(CAST(? AS DECIMAL(19))), 0)", value))
}

func multiply(a, b fragment) fragment {
	return saturate(build("CAST(? AS DECIMAL(19)) * ?", a, b))
}

// saturate returns SQL that clamps a decimal to a BIGINT, so that a forged count cannot fail a query by overflow.
func saturate(decimal fragment) fragment {
	return build("CAST(greatest(least(?, ?), -?) AS BIGINT)", decimal, maxBigint, maxBigint)
}
