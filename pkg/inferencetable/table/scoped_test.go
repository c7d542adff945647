/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/storetest"
)

// callAll calls every method of a Querier, and returns the results as text, and the errors.
func callAll(t *testing.T, querier table.Querier, filter table.Filter) (map[string]string, map[string]error) {
	ctx := t.Context()
	filter.Since, filter.Until = filterNow, filterNow.Add(time.Second)
	results, errs := make(map[string]string), make(map[string]error)
	record := func(method string, unreadable []*table.UnreadableError, err error, result ...any) {
		results[method] += fmt.Sprint(result, unreadable, err)
		errs[method] = err
	}

	record("Select", nil, nil)
	for x, err := range querier.Select(ctx, table.Query{Filter: filter}) {
		record("Select", nil, err, cmp.Or(x, new(table.Exchange)).Namespace)
	}
	record("Search", nil, nil)
	for hit, err := range querier.Search(ctx, table.SearchQuery{Query: table.Query{Filter: filter}}) {
		record("Search", nil, err, cmp.Or(hit.Exchange, new(table.Exchange)).Namespace)
	}
	result, err := querier.Aggregate(ctx, table.AggregateQuery{Filter: filter, GroupBy: []string{"namespace"}})
	record("Aggregate", result.Unreadable, err, result.Groups)
	page, err := querier.Conversations(ctx, table.ConversationQuery{Filter: filter, Limit: 9})
	record("Conversations", page.Unreadable, err, len(page.Conversations))
	keys, err := querier.MetadataKeys(ctx, filter)
	record("MetadataKeys", nil, err, keys)

	// PreferredEngine returns nothing about the rows.
	if len(results) != reflect.TypeFor[table.Querier]().NumMethod()-1 {
		t.Fatal("a method of Querier is not tested")
	}
	return results, errs
}

func teamRows(teams ...string) table.Querier {
	var rows rowset.Rows
	for _, team := range teams {
		rows = append(rows, &table.Exchange{
			Time: table.NewTimestamp(filterNow), CorrelationID: team, Namespace: team, Metadata: map[string]string{team: "x"},
		})
	}
	return query.NewExecutor(querytest.RowsSource(rows))
}

func TestScopedIsLikeATableWithoutTheOtherTeams(t *testing.T) {
	tests := []struct {
		name             string
		teams, wantTeams []string
		filter           table.Filter
	}{
		{name: "no teams"},
		{name: "some teams", teams: []string{"a", "b"}, wantTeams: []string{"a", "b"}},
		{name: "filter for another team", teams: []string{"a"}, filter: table.Filter{Text: "c"}},
		{
			name: "filter with a scope", teams: []string{"a", "b"}, wantTeams: []string{"b"},
			filter: table.Filter{Scope: &table.Scope{Teams: []string{"b", "c"}}},
		},
		{
			name: "filter with another kind of scope", teams: []string{"x", "a"},
			filter: table.Filter{Scope: &table.Scope{TeamBy: "c", Teams: []string{"x", "a"}}},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got, _ := callAll(t, table.Scoped(teamRows("a", "b", "c"), table.Scope{Teams: test.teams}), test.filter)
			want, _ := callAll(t, teamRows(test.wantTeams...), table.Filter{})
			for method := range want {
				if got[method] != want[method] {
					t.Errorf("%s: got %s, want %s", method, got[method], want[method])
				}
			}
		})
	}
}

func TestScopedHidesFileNames(t *testing.T) {
	failing := func(snapshot query.Snapshot, err error) table.Querier {
		source := func(context.Context, *rowfilter.Matcher) (query.Snapshot, error) { return snapshot, err }
		return table.Scoped(query.NewExecutor(querytest.SourceFunc(source)), table.Scope{Teams: []string{"a"}})
	}

	corrupt := query.Snapshot{Unreadable: []*table.UnreadableError{{File: "secret", Reason: "secret"}}}
	results, _ := callAll(t, failing(corrupt, nil), table.Filter{})
	for method, result := range results {
		isReported := strings.Contains(result, "cannot read some requests") || method == "MetadataKeys"
		if !isReported || strings.Contains(result, "secret") {
			t.Errorf("%s with an unreadable file: got %s", method, result)
		}
	}

	for _, cause := range []error{table.ErrUnavailable, errors.New("other")} {
		results, errs := callAll(t, failing(query.Snapshot{}, fmt.Errorf("secret: %w", cause)), table.Filter{})
		for method, result := range results {
			if !errors.Is(errs[method], cause) || strings.Contains(result, "secret") {
				t.Errorf("%s with the error %q: got %s", method, cause, result)
			}
		}
	}

	results, _ = callAll(t, failing(query.Snapshot{}, nil), table.Filter{Where: map[string][]string{"status": {"ok"}}})
	for method, result := range results {
		if !strings.Contains(result, "invalid status") {
			t.Errorf("%s with an invalid filter: got %s", method, result)
		}
	}
}

func TestScopedConformance(t *testing.T) {
	for name, scope := range map[string]table.Scope{
		"namespaces": {Teams: storetest.Namespaces[:2]},
		"attribute":  {TeamBy: storetest.TeamAttribute, Teams: storetest.Teams[:1]},
	} {
		t.Run(name, func(t *testing.T) {
			open := func(_ *testing.T, data storetest.Dataset) table.Querier {
				return table.Scoped(querytest.NewExecutor(data), scope)
			}
			storetest.Run(t, storetest.Backend{Open: open, View: &scope})
		})
	}
}
