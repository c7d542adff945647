//go:build trino

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/trino"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/storetest"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// clockChange is when the clocks of Berlin go back from 03:00 to 02:00.
var clockChange = time.Date(2026, 10, 25, 1, 0, 0, 0, time.UTC)

// fixture has the same rows in the embedded engine and in a new namespace of the catalog.
type fixture struct {
	*query.Executor
	client            *trino.Client
	exchanges, scores [][]string
}

func newFixture(t *testing.T, exchanges, scores rowset.Rows) *fixture {
	t.Helper()
	namespace := newNamespace()
	bucket := openBucket(t, namespace)
	f := &fixture{
		Executor:  query.NewExecutor(querytest.RowsSource(exchanges)),
		client:    open(t, lab.trinoURL()),
		exchanges: flush(t, bucket, namespace, table.RequestFile, exchanges),
		scores:    flush(t, bucket.Scores(), namespace+"_scores", table.ScoreFile, scores),
	}
	f.Scores = querytest.RowsSource(scores)
	return f
}

// flush returns the table of each file that it writes.
func flush(
	t testing.TB, bucket objstore.Bucket, namespace string, kind table.FileKind, rows rowset.Rows,
) (tables [][]string) {
	t.Helper()
	plans, err := block.PlanFlush(t.Context(), rows, storetest.TeamAttribute, uuid.NewV7(), time.Time{})
	check(t, err)
	var change objstore.Change
	for _, plan := range plans {
		write := func(w io.Writer) error { return block.Write(t.Context(), w, kind, rows, plan.Rows) }
		change.Added = append(change.Added, objstore.Upload{Name: plan.Name.String(), Write: write})
		tables = append(tables, []string{namespace, plan.Name.CatalogTable()})
	}
	check(t, bucket.(objstore.Catalog).Commit(t.Context(), change))
	return tables
}

// compare fails unless both engines give the same result, which it returns.
func (f *fixture) compare(t *testing.T, q table.AggregateQuery) table.Aggregation {
	t.Helper()
	want, err := f.Aggregate(t.Context(), q)
	check(t, err)
	got, err := f.client.Aggregate(t.Context(), q, f.exchanges, f.scores)
	check(t, err)
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("query %.300v (-embedded +Trino):\n%s", q, diff)
	}
	return got
}

// router leaves words to the embedded engine, as the table server does.
type router struct {
	*fixture
	// answers spares Trino the repetitions by which the suite tests a cache.
	answers map[string]table.Aggregation
}

func (r router) Aggregate(ctx context.Context, q table.AggregateQuery) (table.Aggregation, error) {
	if q.Filter.ReadsTexts() {
		return r.Executor.Aggregate(ctx, q)
	}
	key, err := json.Marshal(q)
	if err := errors.Join(err, table.CheckNegations(ctx, r.Executor, q.Filter)); err != nil {
		return table.Aggregation{}, err
	}
	answer, isKnown := r.answers[string(key)]
	if !isKnown {
		if answer, err = r.client.Aggregate(ctx, q, r.exchanges, r.scores); err == nil {
			r.answers[string(key)] = answer
		}
	}
	return answer, err
}

func (r router) MetadataKeys(ctx context.Context, filter table.Filter) ([]string, error) {
	if filter.ReadsTexts() {
		return r.Executor.MetadataKeys(ctx, filter)
	}
	if err := table.CheckNegations(ctx, r.Executor, filter); err != nil {
		return nil, err
	}
	return r.client.MetadataKeys(ctx, filter, r.exchanges, r.scores)
}

func TestConformance(t *testing.T) {
	storetest.Run(t, storetest.Backend{Open: func(t *testing.T, data storetest.Dataset) table.Querier {
		complete, pending := data.Rows()
		f := newFixture(t, slices.Concat(complete, pending), data.ScoreRows())
		partitions := []query.Partition{querytest.NewPartition("a", complete), querytest.NewPartition("b", pending)}
		partitions[1].IsPending = true
		f.Executor = query.NewExecutor(querytest.SourceFunc(func(context.Context, *rowfilter.Matcher) (query.Snapshot, error) {
			return query.Snapshot{Partitions: partitions}, nil
		}))
		f.Scores = querytest.RowsSource(data.ScoreRows())
		return router{fixture: f, answers: make(map[string]table.Aggregation)}
	}})
}

func newExchange(number int, team string) *table.Exchange {
	return &table.Exchange{
		Time:          table.NewTimestamp(clockChange),
		CorrelationID: fmt.Sprint("exchange-", number),
		Namespace:     "shop",
		Metadata:      map[string]string{storetest.TeamAttribute: team},
	}
}

func newScoreRow(x *table.Exchange, id string, value float64, teamBy string) *table.Exchange {
	return scoring.Row(x, table.Score{Name: "helpful", ID: id, Value: &value, Time: clockChange}, teamBy)
}

// Trino refuses a plain union of 150 tables.
func TestManyTeamsAcrossClockChange(t *testing.T) {
	const teams = 200

	var exchanges, scores rowset.Rows
	for i := range 3 * teams {
		x := newExchange(i, fmt.Sprint("team-", i%teams))
		// These are the last microsecond of an hour and the first of the next, until after the next midnight in Berlin.
		x.Time = table.NewTimestamp(clockChange.Add(time.Duration(i%23)*time.Hour)) - table.Timestamp(i%2)
		x.DurationMS, x.InputTokens, x.SampledRate = new(int64(i*i)), new(int64(i)), new(int64(i%4))
		exchanges = append(exchanges, x)
		scores = append(scores, newScoreRow(x, "", float64(i%7)/3, storetest.TeamAttribute))
	}
	f := newFixture(t, exchanges, scores)

	period := table.Filter{Since: clockChange.AddDate(0, 0, -1), Until: clockChange.AddDate(0, 0, 2)}
	days := f.compare(t, table.AggregateQuery{Filter: period, Step: table.Day, TimeZone: "Europe/Berlin"}).Groups
	if len(days) != 2 || days[1].Start.Time().Sub(days[0].Start.Time()) != 25*time.Hour {
		t.Errorf("got %v, want a day of 25 hours and the next", days)
	}
	f.compare(t, table.AggregateQuery{})
	f.compare(t, table.AggregateQuery{
		Filter: period, Step: "1h", TimeZone: "Europe/Berlin", GroupBy: []string{storetest.TeamAttribute, "namespace"},
		Sums: []string{"input_tokens", "score.helpful"}, Histograms: []string{"duration_ms"}, IsWeighted: true,
	})
	names, err := f.client.MetadataKeys(t.Context(), table.Filter{}, f.exchanges, f.scores)
	if err != nil || !slices.Equal(names, []string{storetest.TeamAttribute}) {
		t.Errorf("got the attributes %q and %v", names, err)
	}
}

func TestValuesAreNotSQL(t *testing.T) {
	values := []string{
		"'", "''", `"`, `\`, `\'`, "?", "' OR '1'='1", "') OR true --", "/*", "a;b", "a\x00", "a\x00b", "a", "a ",
		"a\nb", "%", "\ufffd", "\uffff", "😀", "\u2019", "X-Trino-User", strings.Repeat("'", table.MaxShortBytes),
	}
	attribute := func(value string) string { return fmt.Sprintf("a%.20sz", value) }
	var exchanges rowset.Rows
	for i, value := range values {
		x := newExchange(i, "risk")
		x.UserID, x.RequestID, x.Metadata[attribute(value)] = value, value, value
		exchanges = append(exchanges, x)
	}
	f := newFixture(t, exchanges, nil)

	for some := range slices.Chunk(values, table.MaxGroupFields) {
		selecting := table.AggregateQuery{Filter: table.Filter{IDs: some}}
		excluding := table.AggregateQuery{GroupBy: []string{"user_id"}}
		for _, value := range some {
			selecting.GroupBy = append(selecting.GroupBy, attribute(value))
			c := table.Comparison{Field: "user_id", Operator: table.NotEqual, Value: value}
			excluding.Filter.Comparisons = append(excluding.Filter.Comparisons, c)
		}
		selected, others := len(f.compare(t, selecting).Groups), len(f.compare(t, excluding).Groups)
		if selected != len(some) || others != len(values)-len(some) {
			t.Errorf("%.20q select %d requests and leave %d", some, selected, others)
		}
	}
	// The order of the values decides which are beyond the limit, and a long one counts as many groups.
	for _, limit := range []int{100, 268} {
		f.compare(t, table.AggregateQuery{GroupBy: []string{"user_id", attribute("?")}, Limit: limit})
	}
}

func TestExtremes(t *testing.T) {
	var exchanges, scores rowset.Rows
	for i, number := range []int64{math.MaxInt64, math.MaxInt64, 1<<60 - 1, 1<<53 + 1, 64, 63, 0, -1, math.MinInt64} {
		x := newExchange(i, "risk")
		x.InputTokens, x.SampledRate = &number, &number
		x.Metadata["tier"] = "gold"
		exchanges = append(exchanges, x)
		if i >= 4 {
			// The server's team attribute has changed between the scores.
			scores = append(scores, newScoreRow(x, "a", -table.MaxScoreValue, storetest.TeamAttribute))
			scores = append(scores, newScoreRow(x, "b", -0.000001*float64(i), "tier"), newScoreRow(x, "c", 1, ""))
		}
	}
	// It has the key of a scored exchange, in another team.
	exchanges = append(exchanges, newExchange(4, "other"))
	f := newFixture(t, exchanges, scores)

	tokens := []string{"input_tokens"}
	period := func(since, until time.Time) table.Filter { return table.Filter{Since: since, Until: until} }
	compare := func(field string, operator table.Operator, value string) table.Filter {
		return table.Filter{Comparisons: []table.Comparison{{Field: field, Operator: operator, Value: value}}}
	}
	queries := map[string]table.AggregateQuery{
		"overflow":         {Sums: tokens, Histograms: tokens, IsWeighted: true},
		"each number":      {GroupBy: tokens, Sums: tokens, Histograms: tokens},
		"scores":           {GroupBy: []string{"score.helpful", "score.*"}, Sums: []string{"score.helpful"}},
		"infinite score":   {Filter: compare("score.helpful", table.Less, "Inf")},
		"NaN as a label":   {Filter: compare("score.helpful", table.NotEqual, "NaN")},
		"least integer":    {Filter: compare("input_tokens", table.Greater, fmt.Sprint(math.MinInt64))},
		"no value":         {Filter: compare("tier", table.NotEqual, table.AnyValue)},
		"no IDs":           {Filter: table.Filter{IDs: []string{}}},
		"empty team":       {Filter: table.Filter{Scope: &table.Scope{TeamBy: "tier", Teams: []string{""}}}},
		"distant years":    {Filter: period(clockChange.AddDate(-5000, 0, 0), clockChange.AddDate(2e4, 0, 0))},
		"nanoseconds":      {Filter: period(clockChange.Add(1), clockChange.Add(1001))},
		"empty period":     {Filter: period(clockChange, clockChange), Step: table.Day},
		"most steps":       {Filter: period(clockChange, clockChange.Add(1e4*time.Second)), Step: "1s"},
		"teams in a scope": {Filter: table.Filter{Scope: &table.Scope{Teams: slices.Repeat([]string{"shop"}, 1000)}}},
		"most names": {
			GroupBy: slices.Repeat([]string{"score.helpful"}, table.MaxGroupFields), IsWeighted: true,
			Sums: slices.Repeat([]string{"score.helpful"}, 16), Histograms: slices.Repeat([]string{table.MissingTokens}, 4),
		},
	}
	for name, q := range queries {
		t.Run(name, func(t *testing.T) { f.compare(t, q) })
	}
	t.Run("no tables of scores", func(t *testing.T) {
		f.scores, f.Scores = nil, querytest.RowsSource()
		f.compare(t, queries["scores"])
	})
}

func TestFailureHidesValues(t *testing.T) {
	client := open(t, lab.trinoURL())
	_, err := client.Aggregate(t.Context(), privateQuery, someTables, nil)
	expectUnavailable(t, err, "SCHEMA_NOT_FOUND")
}

// newProxy returns a handler that forwards to Trino, as a gateway that ends TLS does.
func newProxy(t *testing.T) (proxy *httputil.ReverseProxy, catalogPath string) {
	t.Helper()
	server, err := url.Parse(lab.trinoURL())
	check(t, err)
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: server.Scheme, Host: server.Host})
			r.Out.Header.Del("Authorization")
			r.Out.Header.Del("Accept-Encoding")
		},
		ModifyResponse: func(response *http.Response) error {
			body, err := io.ReadAll(response.Body)
			outer := "https://" + response.Request.Context().Value(http.LocalAddrContextKey).(fmt.Stringer).String()
			response.Body = io.NopCloser(strings.NewReader(strings.ReplaceAll(string(body), "http://"+server.Host, outer)))
			response.Header.Del("Content-Length")
			return err
		},
	}, server.Path
}

func TestPasswordOverTLS(t *testing.T) {
	const password = "p@ss:/?#% ü"

	f := newFixture(t, rowset.Rows{newExchange(0, "risk")}, nil)
	proxy, catalogPath := newProxy(t)
	address := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		if user, got, _ := r.BasicAuth(); user != "sidenote" || got != password {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		proxy.ServeHTTP(w, r)
	}) + catalogPath

	t.Setenv("TRINO_PASSWORD", password)
	f.client = open(t, address)
	f.compare(t, table.AggregateQuery{})

	t.Setenv("TRINO_PASSWORD", secret)
	_, err := open(t, address).Aggregate(t.Context(), privateQuery, f.exchanges, nil)
	expectUnavailable(t, err, "401 Unauthorized")
}

func TestCallerCancelsStatement(t *testing.T) {
	f := newFixture(t, rowset.Rows{newExchange(0, "risk")}, nil)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	proxy, catalogPath := newProxy(t)
	ids := make(chan string, 1)
	address := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		if path, isRunning := strings.CutPrefix(r.URL.Path, "/v1/statement/executing/"); isRunning {
			id, _, _ := strings.Cut(path, "/")
			ids <- id
			cancel()
			<-r.Context().Done()
			return
		}
		proxy.ServeHTTP(w, r)
	}) + catalogPath

	_, err := open(t, address).Aggregate(ctx, table.AggregateQuery{}, f.exchanges, nil)
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want the error of the context", err)
	}
	id := <-ids
	// Trino ends a query a moment after the request to do so.
	var info struct {
		State     string
		ErrorCode struct{ Name string }
	}
	agenttest.Eventually(t, "the end of the query", func() bool {
		check(t, lab.get("/v1/query/"+id, &info))
		return info.State == "FAILED" || info.State == "FINISHED"
	})
	if info.ErrorCode.Name != "USER_CANCELED" {
		t.Errorf("Trino says %+v, want USER_CANCELED", info)
	}
}
