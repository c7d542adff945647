/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// rowsQuerier selects rows in memory, by the filter alone.
type rowsQuerier struct {
	table.Querier
	rows []*table.Exchange
}

func (q rowsQuerier) Select(_ context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		matcher, err := rowfilter.Compile(query.Filter)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, x := range q.rows {
			if matcher.Matches(x) && !yield(new(*x), nil) {
				return
			}
		}
	}
}

func (q rowsQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	var rows rowset.Rows
	for x, err := range q.Select(ctx, table.Query{Filter: query.Filter}) {
		if err != nil {
			return table.Aggregation{}, err
		}
		rows = append(rows, x)
	}
	if query.ChecksIDs {
		ids, err := hop.ScanIDs(ctx, rows, rowset.AllRows(rows))
		return table.Aggregation{HasUnsharedIDs: err == nil && !ids.IsShared()}, err
	}
	aggregator, err := groupby.NewAggregator(query)
	if err != nil {
		return table.Aggregation{}, err
	}
	partial, err := aggregator.Aggregate(ctx, rows, rowset.AllRows(rows))
	if err != nil {
		return table.Aggregation{}, err
	}
	return partial.Result(), nil
}

// parseRows reads one row per line: NAME SERVICE[/COMPONENT] START_MS DURATION_MS|- COLUMN=VALUE...
// LONG stands for a unique ID.
func parseRows(text string) []*table.Exchange {
	// Midnight lies within the first 10 ms.
	base := time.Date(2026, 12, 21, 23, 59, 59, 990_000_000, time.UTC)
	var rows []*table.Exchange
	for line := range strings.Lines(strings.TrimSpace(text)) {
		fields := strings.Fields(strings.ReplaceAll(line, "LONG", "chatcmpl-8c1f04b7e2d94a6b"))
		x := &table.Exchange{CorrelationID: fields[0], Namespace: "shop"}
		x.Service, x.Component, _ = strings.Cut(fields[1], "/")
		startMS, _ := strconv.Atoi(fields[2])
		x.Time = table.NewTimestamp(base.Add(time.Duration(startMS) * time.Millisecond))
		if duration, err := strconv.ParseInt(fields[3], 10, 64); err == nil {
			x.DurationMS, x.Failed = &duration, new(false)
		}
		for _, field := range fields[4:] {
			name, value, _ := strings.Cut(field, "=")
			number, _ := strconv.ParseInt(value, 10, 64)
			switch name {
			case "failed_with":
				x.Failed, x.Status = new(true), number
			case "input_tokens":
				x.InputTokens = &number
			case "output_tokens":
				x.OutputTokens = &number
			default:
				table.MustColumn(name).Set(x, table.Value{Text: value})
			}
		}
		rows = append(rows, x)
	}
	return rows
}

// describe writes the hops with the row itself in brackets, and then the candidates with a question mark.
func describe(chain hop.Chain) string {
	var names []string
	for _, x := range chain.Outer() {
		names = append(names, x.CorrelationID)
	}
	names = append(names, "["+chain.Hops[chain.Index].CorrelationID+"]")
	for _, x := range chain.Inner() {
		names = append(names, x.CorrelationID)
	}
	for _, x := range chain.Candidates {
		names = append(names, x.CorrelationID+"?")
	}
	return strings.Join(names, " ")
}

func TestFind(t *testing.T) {
	tests := map[string]struct{ rows, want string }{
		"response ID": {`
			g gateway 0 300 response_id=LONG
			m model 20 250 response_id=LONG`, "[g] m, g [m]"},
		"either request ID": {`
			g gateway 0 300 request_id=envoy client_request_id=q
			m model 20 250 request_id=q`, "[g] m, g [m]"},
		"no shared ID": {`
			g gateway 0 300 request_id=a
			m model 20 250 response_id=a
			n other 20 250`, "[g], [m], [n]"},
		"one service": {`
			a model 0 300 request_id=q
			b model 20 250 request_id=q`, "[a], [b]"},
		"clock skew": {`
			g gateway 900 300 response_id=LONG
			m model 0 250 response_id=LONG`, "[g] m, g [m]"},
		"overlap without enclosure": {`
			g gateway 0 5000 response_id=LONG
			m model 2000 5000 response_id=LONG`, "[g], [m]"},
		"long outer hop": {`
			g gateway 0 600000 response_id=LONG
			m model 590000 250 response_id=LONG`, "[g] m, g [m]"},
		"transformer that seems shorter": {`
			t loan/transformer 5 20 request_id=q
			p loan/predictor 0 21 request_id=q`, "[t] p, t [p]"},
		"no durations": {`
			g gateway 0 - request_id=q
			m model 20 - request_id=q`, "[g] m, g [m]"},
		"through another hop": {`
			g gateway 0 300 response_id=LONG
			t loan/transformer 10 200 response_id=LONG request_id=q
			p loan/predictor 20 100 request_id=q`, "[g] t p, g [t] p, g t [p]"},
		"ID reused later": {`
			g gateway 0 300 response_id=chatcmpl-7 output_tokens=5
			m model 20 250 response_id=chatcmpl-7 output_tokens=5
			h gateway 9000 300 response_id=chatcmpl-7 output_tokens=5
			n model 9020 250 response_id=chatcmpl-7 output_tokens=5`, "[g] m, g [m], [h] n, h [n]"},
		"two outer rows fit": {`
			g gateway 0 300 response_id=LONG
			h gateway 10 300 response_id=LONG
			m model 20 250 response_id=LONG`, "[g] m?, [h] m?, [m] g? h?"},
		"second row fits by another ID": {`
			g gateway 0 300 request_id=q
			h gateway 10 300 response_id=LONG
			m model 20 250 request_id=q response_id=LONG`, "[g] m?, [h] m?, [m] g? h?"},
		"retries behind a linked hop": {`
			g gateway 0 300 response_id=LONG
			t loan/transformer 10 200 response_id=LONG request_id=q
			a loan/predictor 20 50 request_id=q
			b loan/predictor 90 50 request_id=q`, "[g] t a? b?, g [t] a? b?, [a] t?, [b] t?"},
		"short response ID with equal tokens": {`
			g gateway 0 300 response_id=chatcmpl-417 input_tokens=9 output_tokens=5
			m model 20 250 response_id=chatcmpl-417 input_tokens=9 output_tokens=5`, "[g] m, g [m]"},
		"short response ID with other tokens": {`
			a mail 0 300 response_id=chatcmpl-417 input_tokens=9 output_tokens=5
			b code 20 250 response_id=chatcmpl-417 input_tokens=9 output_tokens=6
			c shop 30 200 response_id=chatcmpl-417 input_tokens=8 output_tokens=5`, "[a], [b], [c]"},
		"short response ID without tokens": {`
			a mail 0 300 response_id=chatcmpl-417
			b code 20 250 response_id=chatcmpl-417`, "[a], [b]"},
		"long response ID with other tokens": {`
			g gateway 0 300 response_id=LONG
			m model 20 250 response_id=LONG output_tokens=5`, "[g] m, g [m]"},
		"client gives up": {`
			g gateway 0 2000 request_id=q failed_with=0
			m model 20 9000 request_id=q`, "[g] m, g [m]"},
		"client leaves the stream of a model that began late": {`
			g gateway 0 3000 request_id=q failed_with=200
			m model 2000 9000 request_id=q`, "[g] m, g [m]"},
		"model begins after a timeout": {`
			g gateway 0 2000 request_id=q failed_with=504
			m model 60000 9000 request_id=q`, "[g] m, g [m]"},
		"gateway without a response": {`
			g gateway 0 - request_id=q
			m model 5000 250 request_id=q`, "[g] m, g [m]"},
		"ID reused long after a client gave up": {`
			g gateway 0 2000 request_id=q failed_with=0
			m model 700000 250 request_id=q`, "[g], [m]"},
		"ID reused after an error": {`
			g gateway 0 20 request_id=q failed_with=429
			m model 5000 250 request_id=q`, "[g], [m]"},
		"client gives up and retries": {`
			g gateway 0 2000 request_id=q failed_with=0
			m model 20 1990 request_id=q failed_with=0
			h gateway 5000 300 request_id=q
			n model 5020 250 request_id=q`, "[g] m, g [m], [h] n, h [n]"},
		"gateway retries after the client gave up": {`
			g gateway 0 2000 request_id=q failed_with=0
			m model 20 100 request_id=q failed_with=503
			n model 5000 250 request_id=q`, "[g] m? n?, [m] g?, [n] g?"},
		"another team": {`
			g gateway 0 300 response_id=LONG
			m model 20 250 response_id=LONG namespace=other`, "[g]"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			rows := parseRows(test.rows)
			querier := table.Scoped(rowsQuerier{rows: rows}, table.Scope{Teams: []string{"shop"}})
			var alone []string
			for _, x := range rows[:strings.Count(test.want, "[")] {
				chains, err := hop.Finder{Querier: querier}.Find(t.Context(), []*table.Exchange{x})
				if err != nil {
					t.Fatal(err)
				}
				alone = append(alone, describe(chains[0]))
			}
			if got := strings.Join(alone, ", "); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestFindInBatches(t *testing.T) {
	const requests = 120
	var text strings.Builder
	for i := range requests {
		start := (requests - i) * 5000
		fmt.Fprintf(&text, "g%d gateway %d 300 response_id=LONG%d\n", i, start, i%7)
		fmt.Fprintf(&text, "m%d model %d 250 response_id=LONG%d\n", i, start+20, i%7)
	}
	rows := parseRows(text.String())

	chains, err := hop.Finder{Querier: rowsQuerier{rows: rows}}.Find(t.Context(), rows)
	if err != nil || len(chains) != len(rows) {
		t.Fatalf("got %d chains and error %v", len(chains), err)
	}
	for i := range requests {
		got := describe(chains[2*i]) + ", " + describe(chains[2*i+1])
		if want := fmt.Sprintf("[g%d] m%[1]d, g%[1]d [m%[1]d]", i); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestFindInBulk(t *testing.T) {
	// The first model starts as long after its gateway as any hop can.
	rows := parseRows(`
		g gateway 0 3600000 request_id=q failed_with=504
		m model 4200000 250 request_id=q
		h gateway 90000000 300 request_id=q
		n model 90000020 250 request_id=q`)
	ctx, lease := membudget.New(membudget.DefaultBytes, nil).Open(t.Context(), membudget.Read, "")
	defer lease.Close()

	finder := hop.Finder{Querier: rowsQuerier{rows: rows}, IsBulk: true, Memory: membudget.NewScope(ctx)}
	chains, err := finder.Find(ctx, rows)
	var got []string
	for _, chain := range chains {
		got = append(got, describe(chain))
	}
	if want := "[g] m, g [m], [h] n, h [n]"; err != nil || strings.Join(got, ", ") != want {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}

	_, finder.Memory = membudget.WithScope(ctx, 3*rows[0].SizeBytes())
	_, err = finder.Find(ctx, rows)
	if !errors.Is(err, membudget.ErrScopeFull) {
		t.Errorf("got %v without memory for all hops, want ErrScopeFull", err)
	}
}

func TestMixAdvisesOnlyOnEvidence(t *testing.T) {
	const (
		repeats, shared = "repeats", "share an ID"
		long, short     = "input_tokens=40 output_tokens=300", "input_tokens=40 output_tokens=120"
		label           = "input_tokens=40 output_tokens=1"
		derivedID       = " response_id=chatcmpl-request-1"
	)
	for name, test := range map[string]struct{ outer, inner, want string }{
		"only the request ID":      {"", "", shared},
		"two models":               {long, short, shared},
		"two classifiers":          {label, label, shared},
		"two embedders":            {"input_tokens=40", "input_tokens=40", shared},
		"equal counts":             {long, long, repeats},
		"one response":             {long + " response_id=LONG", short + " response_id=LONG", repeats},
		"derived ID of two models": {long + derivedID, short + derivedID, shared},
		"derived ID of one model":  {derivedID, short + derivedID, repeats},
	} {
		rows := parseRows("a a 0 90 request_id=request-1 " + test.outer + "\nb b 1 50 request_id=request-1 " + test.inner)
		mix := mustFindMix(t, rowsQuerier{rows: rows})
		got := mix.IDWarnings()
		if mix.HasRepeats() {
			got = append(got, repeats)
		}
		if len(got) != 1 || !strings.Contains(got[0], test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func mustFindMix(t *testing.T, querier table.Querier) hop.Mix {
	t.Helper()
	routes, err := hop.CountRoutes(t.Context(), querier, table.Filter{})
	if err != nil {
		t.Fatal(err)
	}
	mix, err := hop.FindMix(t.Context(), querier, table.Filter{}, routes)
	if err != nil {
		t.Fatal(err)
	}
	return mix
}

type countingQuerier struct {
	rowsQuerier
	queries *int
}

func (q countingQuerier) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	*q.queries++
	return q.rowsQuerier.Select(ctx, query)
}

func TestRowsAreReadOnlyIfOriginsShareAnID(t *testing.T) {
	const first = "a a 0 90 request_id=1 client_request_id=2 response_id=LONG input_tokens=9 output_tokens=9\n"
	for second, isHop := range map[string]bool{
		"b 1 50 request_id=3":                 false,
		"a 1 50 request_id=1":                 false,
		"b 1 50 request_id=1":                 true,
		"b 1 50 request_id=2":                 true,
		"b 1 50 client_request_id=1":          true,
		"b 1 50 response_id=LONG":             true,
		"a/predictor 1 50 request_id=1":       true,
		"a 1 50 request_id=1 namespace=other": true,
	} {
		var queries int
		querier := countingQuerier{rowsQuerier{rows: parseRows(first + "b " + second + " input_tokens=9 output_tokens=9")}, &queries}
		if mix := mustFindMix(t, querier); mix.HasRepeats() != isHop || (queries > 0) != isHop {
			t.Errorf("%s: got %v after %d queries, want a hop: %t", second, mix, queries, isHop)
		}
	}
}

func TestJobWithOneRequestIDIsReadOnce(t *testing.T) {
	const requests = 200
	var text strings.Builder
	for i := range requests {
		fmt.Fprintf(&text, "g%d gateway %d 300 request_id=job\nm%[1]d model %[3]d 250 request_id=job\n", i, i*5000, i*5000+20)
	}
	// The last gateway's request is much longer than the others.
	rows := parseRows(text.String() + "g gateway 1100000 900000 request_id=job\nm model 1990000 250 request_id=job")
	var queries int
	chains, err := hop.Finder{Querier: countingQuerier{rowsQuerier{rows: rows}, &queries}}.Find(t.Context(), rows)
	if err != nil || queries != 1 {
		t.Fatalf("got %d queries and error %v, want 1 query", queries, err)
	}
	for _, chain := range chains {
		if len(chain.Hops) != 2 {
			t.Errorf("got %q, want two hops", describe(chain))
		}
	}
}
