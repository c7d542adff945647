/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func newRow(second int, service, component, responseID string) *table.Exchange {
	return &table.Exchange{
		Time: table.NewTimestamp(start.Add(time.Duration(second) * time.Second)), Failed: new(false), Model: "b",
		CorrelationID: fmt.Sprint(second, service, component), RequestID: fmt.Sprint("request-", second),
		Service: service, Component: component, ResponseID: responseID, DurationMS: new(int64(40)),
	}
}

func mustReport(t *testing.T, rows rowset.Rows, q usage.Query) *usage.Report {
	t.Helper()
	q.Prices = mustParse(t, priceFile)
	report, err := usage.NewReport(t.Context(), query.NewExecutor(querytest.RowsSource(rows)), q)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestRepeatedHopsAreApart(t *testing.T) {
	const id = "chatcmpl-4f9a1c7be02d"
	edge := newRow(0, "s", "", id)
	edge.Namespace, edge.CorrelationID = "edge", "other"
	buried := rowset.Rows{newRow(0, "g", "", id), newRow(0, "m", "", id)}
	for i := range 30 {
		buried = append(buried, newRow(10+2*i, "g", "", ""), newRow(11+2*i, "m", "", ""))
	}
	for name, test := range map[string]struct {
		rows rowset.Rows
		want string
	}{
		"transformer": {
			rowset.Rows{newRow(0, "s", "transformer", ""), newRow(0, "s", "predictor", "")},
			"[b s predictor]:1 [b s transformer]:1",
		},
		"gateway with a hosted model": {
			rowset.Rows{newRow(0, "g", "", id), newRow(0, "m", "", id), newRow(9, "g", "", "")}, "[b g]:2 [b m]:1",
		},
		"one name in two namespaces": {rowset.Rows{edge, newRow(0, "s", "", id)}, "[b  s]:1 [b edge s]:1"},
		"behind other traffic":       {buried, "[b g]:31 [b m]:31"},
		"ensemble":                   {rowset.Rows{newRow(0, "x", "", ""), newRow(0, "y", "", "")}, "[b]:2"},
	} {
		report := mustReport(t, test.rows, usage.Query{By: []string{"model"}})
		var got []string
		for _, row := range report.Rows {
			got = append(got, fmt.Sprintf("%v:%d", row.Values, row.Requests))
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
		var encoded strings.Builder
		if err := report.WriteJSON(&encoded); err != nil {
			t.Fatal(err)
		}
		if lacksSums := strings.Contains(encoded.String(), `"total":{"estimated":false}`); lacksSums == (name == "ensemble") {
			t.Errorf("%s: got %s", name, &encoded)
		}
	}
}

func TestEmptyBodiesAreApartAndBilled(t *testing.T) {
	var rows rowset.Rows
	for i, model := range []string{"a", "a", "a", "b", "c"} {
		x := newRow(i, "s", "", "")
		x.Model, x.Method, x.RequestBytes = model, "GET", new(int64(0))
		if i == 0 {
			x.Method, x.RequestBytes = "POST", new(int64(9))
		}
		if i < 2 {
			x.InputTokens = new(int64(1e6))
		}
		rows = append(rows, x)
	}
	for _, test := range []struct {
		filter table.Filter
		// want has the requests, the empty bodies, the cost and the requests without a price.
		want string
	}{
		{table.Filter{}, "1 4 0.3 0"},
		{table.Filter{}.With("method", "GET"), "4 0 0.2 1"},
		{table.Filter{}.With("request_bytes", "9"), "1 0 0.1 0"},
	} {
		total := mustReport(t, rows, usage.Query{Filter: test.filter, SeparatesEmptyBodies: true}).Total
		got := fmt.Sprint(total.Requests, total.EmptyBodies, total.Cost.Decimal, total.WithoutPrice)
		if got != test.want || total.IsEstimate() {
			t.Errorf("%v: got %s and estimate = %t, want %s", test.filter.Where, got, total.IsEstimate(), test.want)
		}
	}
}

func TestLimitOfRows(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	var rows rowset.Rows
	add := func(user, model string) {
		at := table.NewTimestamp(start) + table.Timestamp(len(rows))
		rows = append(rows, &table.Exchange{Time: at, UserID: user, Model: model, Failed: new(false)})
	}
	for i := range table.MaxGroups {
		add(fmt.Sprint(i), "c")
	}
	add("0", "d")
	q := usage.Query{By: []string{"user_id"}}
	if got := len(mustReport(t, rows, q).Rows); got != table.MaxGroups {
		t.Errorf("got %d rows at the limit", got)
	}

	add("late and expensive", "b")
	_, err := usage.NewReport(t.Context(), query.NewExecutor(querytest.RowsSource(rows)), q)
	if !errors.Is(err, table.ErrInvalid) {
		t.Errorf("got error %v beyond the limit", err)
	}
	q.KeepsLargest = true
	report := mustReport(t, rows, q)
	for user, requests := range map[string]int64{"0": 2, "late and expensive": 1} {
		if !slices.ContainsFunc(report.Rows, func(r usage.Row) bool { return r.Values[0] == user && r.Requests == requests }) {
			t.Errorf("the report lacks %q with %d requests", user, requests)
		}
	}
	if report.Total.Logged != len(rows) || len(report.Rows)+report.OmittedRows != table.MaxGroups+1 ||
		!strings.Contains(strings.Join(report.Warnings(), " "), "There are 50,001 groups") {
		t.Errorf("got %d requests, %d+%d rows and %q", report.Total.Logged, len(report.Rows), report.OmittedRows,
			report.Warnings())
	}
}

func TestRepeatsOutsideTheSamplesAreFound(t *testing.T) {
	const id, middle = "chatcmpl-4f9a1c7be02d", 2400
	withTokens := func(x *table.Exchange, output int64) *table.Exchange {
		x.InputTokens, x.OutputTokens = new(int64(7)), &output
		return x
	}
	edge := newRow(middle, "m", "", id)
	edge.Namespace, edge.CorrelationID = "edge", "other"
	for name, pair := range map[string][2]*table.Exchange{
		"response ID":  {newRow(middle, "g", "", id), newRow(middle, "m", "", id)},
		"token counts": {withTokens(newRow(middle, "g", "", ""), 9), withTokens(newRow(middle, "m", "", ""), 9)},
		"namespaces":   {edge, newRow(middle, "m", "", id)},
		"ensemble":     {withTokens(newRow(middle, "g", "", ""), 9), withTokens(newRow(middle, "m", "", ""), 8)},
	} {
		rows := rowset.Rows{pair[0], pair[1], newRow(0, "unrelated", "", "")}
		for second := 1; second < 2*middle; second += 2 {
			like := pair[second/2%2]
			x := newRow(second, like.Service, like.Component, "")
			x.Namespace = like.Namespace
			rows = append(rows, x)
		}
		if got := mustReport(t, rows, usage.Query{}).MixesHops(); got == (name == "ensemble") {
			t.Errorf("%s: MixesHops returned %t", name, got)
		}
	}
}

// groupingCounter counts the aggregations that have histograms, which are the passes of a report.
type groupingCounter struct {
	table.Querier
	passes int
}

func (c *groupingCounter) Aggregate(ctx context.Context, q table.AggregateQuery) (table.Aggregation, error) {
	c.passes += min(len(q.Histograms), 1)
	return c.Querier.Aggregate(ctx, q)
}

func TestHopsNeedNoSecondPassForTheSameGroups(t *testing.T) {
	const id = "chatcmpl-4f9a1c7be02d"
	rows := rowset.Rows{newRow(0, "g", "", id), newRow(0, "m", "", id)}
	querier := &groupingCounter{Querier: query.NewExecutor(querytest.RowsSource(rows))}
	report, err := usage.NewReport(t.Context(), querier, usage.Query{By: []string{"user_id"}})
	if err != nil {
		t.Fatal(err)
	}
	if !report.MixesHops() || len(report.Rows) != 2 || querier.passes != 1 {
		t.Errorf("got %d passes and the rows %+v, want one pass and a row for each hop", querier.passes, report.Rows)
	}
}
