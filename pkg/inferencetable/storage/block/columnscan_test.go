/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var (
	groupFields = []string{"service", "component", "user_id", "response_id", "status", "failed", "redacted", "team", "app"}
	measures    = []string{"input_tokens", "output_tokens", "duration_ms", "failed", table.MissingTokens}
)

func pick[T any](random *rand.Rand, choices ...T) T {
	return choices[random.IntN(len(choices))]
}

// patternedRows returns rows whose fields are constant, have runs or change with each row, with or without NULLs.
func patternedRows(random *rand.Rand, count int) rowset.Rows {
	rows := make(rowset.Rows, count)
	for i := range rows {
		rows[i] = &table.Exchange{Time: noon + table.Timestamp(random.Int64N(180e6))}
	}
	statuses := []string{table.InferenceFinished, table.InferenceInterrupted, table.InferenceAuxiliary}
	for _, name := range slices.Concat(groupFields, measures[:3], []string{"sampled_rate", "inference_status"}) {
		field := table.ParseField(name)
		column := field.Columns[0]
		runLength := pick(random, 1, 3, count/3+1, count, count)
		distinct, nullOdds := pick(random, 2, 5, count), pick(random, 1, 3, 999, 999)
		var n int
		var isNull bool
		for i, x := range rows {
			if i%runLength == 0 {
				n, isNull = random.IntN(distinct), random.IntN(nullOdds) == 0
			}
			value := table.Value{Key: field.MetadataKey, Int: int64(n - 1), Text: fmt.Sprint("v", n)}
			if column == table.InferenceStatusColumn {
				value.Text = statuses[n%len(statuses)]
			} else if field.IsMetadata() && n == 0 {
				value.Text = ""
			}
			if !isNull {
				column.Set(x, value)
			}
		}
	}
	return rows
}

// aggregateByRow is the oracle. It adds one row at a time to the groups, and then applies the limit.
func aggregateByRow(rows rowset.Rows, query table.AggregateQuery) (result table.Aggregation) {
	byValues := make(map[string]map[table.Timestamp]*table.Group)
	for _, x := range rows {
		row := rowAsGroup(x, query)
		key := strings.Join(row.Values, "\x00")
		if byValues[key] == nil {
			byValues[key] = make(map[table.Timestamp]*table.Group)
		}
		if byValues[key][row.Start] == nil {
			byValues[key][row.Start] = &table.Group{Values: row.Values, Start: row.Start}
		}
		byValues[key][row.Start].Add(row)
	}
	others := make(map[table.Timestamp]*table.Group)
	for _, key := range slices.Sorted(maps.Keys(byValues)) {
		isKept := len(others) == 0 && len(result.Groups)+len(byValues[key]) <= query.Limit
		for _, start := range slices.Sorted(maps.Keys(byValues[key])) {
			if isKept {
				result.Groups = append(result.Groups, *byValues[key][start])
				continue
			}
			others[start] = cmp.Or(others[start], &table.Group{Start: start})
			others[start].Add(*byValues[key][start])
		}
	}
	for _, start := range slices.Sorted(maps.Keys(others)) {
		result.Others = append(result.Others, *others[start])
	}
	return result
}

func rowAsGroup(x *table.Exchange, query table.AggregateQuery) table.Group {
	group := table.Group{Exchanges: 1, Weight: 1}
	if rate, _ := table.MustColumn("sampled_rate").Get(x); query.IsWeighted {
		group.Weight = max(rate.Int, 1)
	}
	if query.Step != "" {
		group.Start, group.Last = x.Time-x.Time%60e6, x.Time-x.Time%1e6
	}
	for _, name := range query.GroupBy {
		field, text := table.ParseField(name), x.Metadata[name]
		if !field.IsMetadata() {
			field.Columns[0].Values(x, func(value table.Value) { text = field.Columns[0].Format(value) })
		}
		group.Values = append(group.Values, text)
	}
	for _, name := range query.Sums {
		value, isSet := table.Value{Int: 1}, table.IsMissingTokens(x.InferenceStatus, x.HasTokenCounts())
		if name != table.MissingTokens {
			value, isSet = table.MustColumn(name).Get(x)
		}
		var sum table.Sum
		var histogram table.HistogramBuilder
		if isSet {
			sum = table.Sum{Total: max(value.Int, 0) * group.Weight, Count: group.Weight}
			histogram.Add(max(value.Int, 0), group.Weight)
		}
		group.Sums, group.Histograms = append(group.Sums, sum), append(group.Histograms, histogram.Take())
	}
	return group
}

func assertAggregations(t *testing.T, random *rand.Rand, b *Block, rows rowset.Rows) {
	t.Helper()
	for range 8 {
		query := table.AggregateQuery{
			Filter: table.Filter{Since: noon.Time(), Until: noon.Time().Add(time.Hour)},
			Step:   pick[table.Step](random, "", "1m"), IsWeighted: random.IntN(2) == 0, Limit: pick(random, 1, 7, 10_000),
		}
		for range random.IntN(5) {
			query.GroupBy = append(query.GroupBy, pick(random, groupFields...))
		}
		for range random.IntN(4) {
			query.Sums = append(query.Sums, pick(random, measures...))
		}
		query.Histograms = query.Sums

		density := pick(random, 1, 1, 0.5, 0.02)
		selection := slices.DeleteFunc(rowset.AllRows(b), func(int) bool { return random.Float64() >= density })
		var selected rowset.Rows
		for _, row := range selection {
			selected = append(selected, rows[row])
		}
		aggregator, err := groupby.NewAggregator(query)
		check(t, err)
		partial, err := aggregator.Aggregate(t.Context(), b, selection)
		check(t, err)
		if got, want := fmt.Sprint(partial.Result()), fmt.Sprint(aggregateByRow(selected, query)); got != want {
			t.Fatalf("%+v of %d rows:\ngot  %.1000s\nwant %.1000s", query, len(selected), got, want)
		}

		origins, want := make(map[string]hop.Origin), false
		for _, x := range selected {
			earlier, isKnown := origins[x.ResponseID]
			want = want || (isKnown && x.ResponseID != "" && earlier != hop.NewOrigin(x))
			origins[x.ResponseID] = hop.NewOrigin(x)
		}
		ids, err := hop.ScanIDs(t.Context(), b, selection)
		check(t, err)
		if got := ids.IsShared(); got != want {
			t.Fatalf("%d rows: got shared IDs = %t, want %t", len(selected), got, want)
		}
	}
}

func TestAggregationAgreesWithRowByRow(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := newRandom(seed)
			count := pick(random, 1, 30, 300)
			if seed < 2 {
				count = 10_000 // The columns have several pages.
			}
			rows := patternedRows(random, count)
			b, _ := openBytes(t, appendRows(t, rows, pick(random, maxRowGroupBytes, int64(count)*150)))
			assertAggregations(t, random, b, rows)
		})
	}
}

func TestAggregationOfAbandonedDictionaries(t *testing.T) {
	type foreignRow struct {
		Time          int64             `parquet:"time,timestamp(microsecond)"`
		AgentInstance *string           `parquet:"agent_instance"`
		Redacted      bool              `parquet:"redacted"`
		Service       string            `parquet:"service,optional,dict"`
		Metadata      map[string]string `parquet:"metadata" parquet-key:",dict" parquet-value:",dict"`
	}
	for seed := range uint64(10) {
		random := newRandom(seed)
		var foreign []foreignRow
		var rows rowset.Rows
		for _, x := range patternedRows(random, 400) {
			foreign = append(foreign, foreignRow{Time: int64(x.Time), Service: x.Service, Metadata: x.Metadata})
			rows = append(rows, &table.Exchange{Time: x.Time, Service: x.Service, Metadata: x.Metadata})
		}
		b, _ := openBytes(t, foreignFile(t, foreign,
			parquet.PageBufferSize(256), parquet.DictionaryMaxBytes(100), parquet.MaxRowsPerRowGroup(250)))
		assertAggregations(t, random, b, rows)
	}
}

func TestColumnWithOneValueIsNotRead(t *testing.T) {
	x := &table.Exchange{Service: "a", Status: 200, Failed: new(true), Metadata: map[string]string{"team": "b"}}
	b, reader := openBytes(t, appendRows(t, rowset.Rows{x, x}, maxRowGroupBytes))
	b.tail, reader.err = nil, table.ErrUnavailable

	query := table.AggregateQuery{GroupBy: []string{"service", "status", "failed", "team", "app"}, Sums: []string{"status"}}
	aggregator, err := groupby.NewAggregator(query)
	check(t, err)
	partial, err := aggregator.Aggregate(t.Context(), b, rowset.AllRows(b))
	check(t, err)
	if group := partial.Result().Groups[0]; fmt.Sprint(group.Values, group.Sums) != "[a 200 true b ] [{400 2}]" {
		t.Errorf("got %+v", group)
	}
}
