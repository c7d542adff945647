/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package history_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/history"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// countingQuerier is a table in memory, with the real query engine.
type countingQuerier struct {
	table.Querier
	queries int
}

func newQuerier(rows ...*table.Exchange) *countingQuerier {
	return &countingQuerier{Querier: query.NewExecutor(querytest.RowsSource(rows))}
}

func (q *countingQuerier) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	q.queries++
	return q.Querier.Select(ctx, query)
}

// newTurn returns an exchange that happens n seconds after a noon.
func newTurn(n int, request, response string, changes ...func(*table.Exchange)) *table.Exchange {
	x := &table.Exchange{
		Time:           table.NewTimestamp(time.Date(2026, 12, 21, 12, 0, n, 0, time.UTC)),
		CorrelationID:  fmt.Sprint(n),
		ConversationID: "c",
		Namespace:      "shop",
		Service:        "llama",
		Metadata:       map[string]string{"team": "risk"},
		Path:           "/v1/responses",
		Request:        request,
		Response:       response,
	}
	decode.Response(x)
	for _, change := range changes {
		change(x)
	}
	return x
}

// answer returns the response resp_N with the item msg_N.
func answer(n int, text string) string {
	const format = `{"id":"resp_%d","status":"completed","output":[{"id":"msg_%[1]d","role":"assistant","content":%q}]}`
	return fmt.Sprintf(format, n, text)
}

func continuing(n int, text string) string {
	return fmt.Sprintf(`{"previous_response_id":"resp_%d","input":%q}`, n, text)
}

func referring(n int) string {
	return fmt.Sprintf(`{"input":[{"type":"item_reference","id":"msg_%d"}]}`, n)
}

// resent returns a request with the texts of a user and an assistant in turn.
func resent(texts ...string) string {
	var items []string
	for i, text := range texts {
		items = append(items, fmt.Sprintf(`{"role":%q,"content":%q}`, []string{"user", "assistant"}[i%2], text))
	}
	return `{"input":[` + strings.Join(items, ",") + "]}"
}

func elsewhere(x *table.Exchange) { x.ConversationID = "other" + x.CorrelationID }

func resolve(t *testing.T, resolver *history.Resolver, x *table.Exchange) *table.Exchange {
	t.Helper()
	resolved, err := resolver.Resolve(t.Context(), x)
	if err != nil {
		t.Fatal(err)
	}
	return resolved
}

// resolveAll returns the exchanges of a selection, which like the result is oldest first.
func resolveAll(t *testing.T, querier table.Querier, selection rowset.Rows) (resolved rowset.Rows) {
	t.Helper()
	newestFirst := newQuerier(selection...).Select(t.Context(), table.Query{})
	for x, err := range history.NewResolver(t.Context(), querier).ResolveNewestFirst(t.Context(), newestFirst) {
		if err != nil {
			t.Fatal(err)
		}
		resolved = append(resolved, x)
	}
	if len(resolved) != len(selection) {
		t.Fatalf("got %d requests, want %d", len(resolved), len(selection))
	}
	slices.Reverse(resolved)
	return resolved
}

func TestResolve(t *testing.T) {
	type change = func(*table.Exchange)
	first := func(changes ...change) *table.Exchange {
		return newTurn(1, `{"instructions":"Old.","input":"a"}`, answer(1, "b"), changes...)
	}
	next := newTurn(5, continuing(1, "c"), answer(5, "d"))
	const (
		reasoning = `{"type":"reasoning",%s"encrypted_content":"\u0041"}`
		call      = `{"type":"function_call",%s"call_id":"1","arguments":"{\"n\": 1.0}"}`
		search    = `{"type":"web_search_call", "id":"ws_1"}`
	)

	// The last exchange is resolved. An empty want means that its request stays as it is.
	tests := map[string]struct {
		rows       rowset.Rows
		want       string
		isRedacted bool
	}{
		"request without its media": {
			rows: rowset.Rows{first(func(x *table.Exchange) { x.RequestOmitted = table.OmittedMedia }), next},
		},
		"response without its media": {
			rows: rowset.Rows{first(func(x *table.Exchange) { x.ResponseOmitted = table.OmittedMedia }), next},
		},
		"item of a response without its media": {
			rows: rowset.Rows{
				first(func(x *table.Exchange) { x.ResponseOmitted = table.OmittedMedia }), newTurn(2, referring(1), ""),
			},
		},
		"chain": {
			rows: rowset.Rows{first(), next, newTurn(6, continuing(5, "e"), "")},
			want: resent("a", "b", "c", "d", "e"),
		},
		"own settings stay": {
			rows: rowset.Rows{first(), newTurn(2, `{"seed":1.0,"previous_response_id":"resp_1","instructions":"New."}`, "")},
			want: `{"seed":1.0,"instructions":"New.",` + resent("a", "b")[1:],
		},
		"references with and without a type, beside resent items": {
			rows: rowset.Rows{
				newTurn(1, `{"input":"a"}`, `{"output":[`+fmt.Sprintf(reasoning, `"id":"rs_1",`)+","+search+"]}"),
				newTurn(2, `{"input":[{"type":"item_reference","id":"rs_1"},{"id":"ws_1"},`+
					fmt.Sprintf(call, `"id":"fc_1",`)+"]}", ""),
			},
			want: `{"input":[` + fmt.Sprintf(reasoning, "") + "," + search + "," + fmt.Sprintf(call, "") + "]}",
		},
		"the previous response has a reference": {
			rows: rowset.Rows{first(), newTurn(2, `{"input":[{"role":"user","content":"a"},{"id":"msg_1"},`+
				`{"role":"user","content":"c"}]}`, answer(2, "d")), newTurn(3, continuing(2, "e"), "")},
			want: resent("a", "b", "c", "d", "e"),
		},
		"a missing item stays": {
			rows: rowset.Rows{first(), newTurn(2, `{"input":[{"id":"msg_9"},{"id":"!"},{"id":"msg_1"}]}`, "")},
			want: `{"input":[{"id":"msg_9"},{"id":"!"},{"role":"assistant","content":"b"}]}`,
		},
		"an ID that cannot be searched for": {
			rows: rowset.Rows{newTurn(1, `{"input":[{"id":"`+strings.Repeat("x", 1010)+`"}]}`, "")},
		},
		"warm-up": {
			rows: rowset.Rows{newTurn(1, `{"type":"response.create","generate":false,"input":"a"}`,
				`data: {"type":"response.completed","response":{"id":"resp_1","output":[]}}`),
				newTurn(2, `{"previous_response_id":"resp_1","input":[]}`, "")},
			want: resent("a"),
		},
		"stream whose last event has no items": {
			rows: rowset.Rows{newTurn(1, `{"input":"a"}`,
				`data: {"type":"response.output_item.done","item":{"role":"assistant","content":"b"}}`+"\n\n"+
					`data: {"type":"response.completed","response":{"id":"resp_1","output":[]}}`), next},
			want: resent("a", "b", "c"),
		},
		"stream that broke off": {rows: rowset.Rows{
			newTurn(1, `{"input":"a"}`, `data: {"type":"response.created","response":{"id":"resp_1"}}`), next,
		}},
		"background": {rows: rowset.Rows{newTurn(1, `{"input":"a"}`, `{"id":"resp_1","status":"queued"}`), next}},
		"stored conversation": {
			rows: rowset.Rows{newTurn(1, `{"conversation":"conv_1","input":"a"}`, answer(1, "b")), next},
		},
		"missing":         {rows: rowset.Rows{next}},
		"omitted request": {rows: rowset.Rows{first(func(x *table.Exchange) { x.Request = "" }), next}},
		"later":           {rows: rowset.Rows{newTurn(9, `{"input":"a"}`, answer(1, "b")), next}},
		"cycle": {rows: rowset.Rows{
			newTurn(1, continuing(5, "a"), answer(1, "b"), func(x *table.Exchange) { x.Time = next.Time }), next,
		}},
		"too long": {rows: rowset.Rows{
			newTurn(1, `{"input":"a"}`, answer(1, strings.Repeat("b", 1<<16))),
			newTurn(2, `{"input":[`+strings.Repeat(`{"id":"msg_1"},`, 256)+"{}]}", ""),
		}},

		"another conversation": {rows: rowset.Rows{first(elsewhere), next}, want: resent("a", "b", "c")},
		"another service that shares the store": {
			rows: rowset.Rows{first(elsewhere, func(x *table.Exchange) { x.Service = "small" }), next},
			want: resent("a", "b", "c"),
		},
		"item of another conversation": {
			rows: rowset.Rows{first(elsewhere), newTurn(2, referring(1), "")},
			want: `{"input":[{"role":"assistant","content":"b"}]}`,
		},
		"another namespace": {rows: rowset.Rows{first(func(x *table.Exchange) { x.Namespace = "bank" }), next}},
		"another user":      {rows: rowset.Rows{first(func(x *table.Exchange) { x.UserID = "erika" }), next}},
		"another team": {
			rows: rowset.Rows{first(elsewhere, func(x *table.Exchange) { x.Metadata["team"] = "ads" }), next},
		},
		"another team, and no conversations": {rows: rowset.Rows{
			first(func(x *table.Exchange) { x.ConversationID, x.Metadata = "", nil }),
			newTurn(2, referring(1), "", func(x *table.Exchange) { x.ConversationID = "" }),
		}},

		"repeated ID": {rows: rowset.Rows{first(), newTurn(2, `{"input":"x"}`, answer(1, "y")), next}},
		"repeated ID in other conversations": {
			rows: rowset.Rows{first(elsewhere), newTurn(2, `{"input":"x"}`, answer(1, "y"), elsewhere), next},
		},
		"repeated ID, once in the conversation": {
			rows: rowset.Rows{
				first(), newTurn(2, `{"input":"x"}`, answer(1, "y"), elsewhere),
				newTurn(3, continuing(1, "c"), answer(1, "d")),
			},
			want: resent("a", "b", "c"),
		},
		"logged twice, and fetched": {
			rows: rowset.Rows{
				first(), newTurn(2, `{"input":"a"}`, answer(1, "b")),
				newTurn(3, "", answer(1, "b"), func(x *table.Exchange) { x.Method = "GET" }), next,
			},
			want: resent("a", "b", "c"),
		},

		"redacted answer": {
			rows: rowset.Rows{
				newTurn(1, `{"input":"a"}`, answer(1, "<PHONE>"), func(x *table.Exchange) { x.Redacted = true }), next,
			},
			want:       resent("a", "<PHONE>", "c"),
			isRedacted: true,
		},
		"redacted outside the history": {
			rows: rowset.Rows{first(func(x *table.Exchange) { x.Redacted, x.RequestRedacted = true, true }), next},
			want: resent("a", "b", "c"),
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			querier, last := newQuerier(tc.rows...), tc.rows[len(tc.rows)-1]
			if tc.want == "" {
				tc.want = last.Request
			}
			all := resolveAll(t, querier, tc.rows)
			for way, got := range map[string]*table.Exchange{
				"alone":      resolve(t, history.NewResolver(t.Context(), querier), last),
				"read ahead": all[slices.IndexFunc(all, func(x *table.Exchange) bool { return x.Key() == last.Key() })],
			} {
				if got.Request != tc.want || got.RequestRedacted != tc.isRedacted {
					t.Errorf("%s: got %.300s (redacted: %t), want %.300s", way, got.Request, got.RequestRedacted, tc.want)
				}
			}
		})
	}
}

func TestAFilterHidesNoRepeatedID(t *testing.T) {
	rows := rowset.Rows{
		newTurn(1, `{"input":"a"}`, answer(1, "b")),
		newTurn(2, continuing(1, "c"), answer(1, "d")),
		newTurn(3, continuing(1, "e"), answer(1, "f")),
	}
	if got := resolveAll(t, newQuerier(rows...), rowset.Rows{rows[0], rows[2]})[1]; got.Request != rows[2].Request {
		t.Errorf("got %s, want the recorded request", got.Request)
	}
}

func newChain(turns int, changes ...func(*table.Exchange)) rowset.Rows {
	rows := rowset.Rows{newTurn(0, `{"input":"a"}`, answer(0, "b"), changes...)}
	for n := 1; n < turns; n++ {
		rows = append(rows, newTurn(n, continuing(n-1, "a"), answer(n, "b"), changes...))
	}
	return rows
}

func TestQueriesOfAChain(t *testing.T) {
	const turns = 100
	whole := resent(slices.Repeat([]string{"a", "b"}, turns)[:2*turns-1]...)
	for name, tc := range map[string]struct {
		rows        rowset.Rows
		readsAhead  bool
		want        string
		wantQueries int
	}{
		"one conversation":       {rows: newChain(turns), want: whole, wantQueries: 1},
		"read ahead":             {rows: newChain(turns), readsAhead: true, want: whole},
		"without its first turn": {rows: newChain(turns)[1:], want: continuing(turns-2, "a"), wantQueries: 3},
		"a conversation a turn":  {rows: newChain(turns, elsewhere), want: whole, wantQueries: 2 * (turns - 1)},
	} {
		// The fake clock keeps the cache from expiring.
		synctest.Test(t, func(t *testing.T) {
			querier := newQuerier(tc.rows...)
			var last *table.Exchange
			if tc.readsAhead {
				last = resolveAll(t, querier, tc.rows)[turns-1]
			} else {
				resolver := history.NewResolver(t.Context(), querier)
				for _, x := range tc.rows {
					last = resolve(t, resolver, x)
				}
			}
			if last.Request != tc.want || querier.queries != tc.wantQueries {
				t.Errorf("%s: got %.100s after %d queries, want %d", name, last.Request, querier.queries, tc.wantQueries)
			}
		})
	}
}

// After a restart, a chat refers to many items of its earlier conversation.
func TestOneSearchFindsTheItemsOfASplitChat(t *testing.T) {
	const turns = 20
	var rows rowset.Rows
	var references []string
	for n := range turns {
		rows = append(rows, newTurn(n, `{"input":[`+strings.Join(references, ",")+`]}`, answer(n, "b")))
		references = append(references, fmt.Sprintf(`{"type":"item_reference","id":"msg_%d"}`, n))
	}
	elsewhere(rows[turns-1])

	querier := newQuerier(rows...)
	got := resolve(t, history.NewResolver(t.Context(), querier), rows[turns-1])
	if answers := strings.Count(got.Request, `"content":"b"`); answers != turns-1 || querier.queries != 2 {
		t.Errorf("got %d answers after %d queries, want %d after 2", answers, querier.queries, turns-1)
	}
}

func TestARunningCommandForgetsErasedText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rows := newChain(2)
		querier := newQuerier(rows...)
		resolver := history.NewResolver(t.Context(), querier)
		resolve(t, resolver, rows[1])

		*querier = *newQuerier(rows[1])
		time.Sleep(time.Minute + time.Second)
		if got := resolve(t, resolver, rows[1]); got != rows[1] {
			t.Errorf("got %s, want the recorded request", got.Request)
		}
	})
}

func TestHistoryIsReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The table reads small rows, from which the references make a request of 6 MiB.
		querier := newQuerier(newTurn(1, `{"input":"a"}`, answer(1, strings.Repeat("b", 1<<16))))
		x := newTurn(2, `{"input":[`+strings.Repeat(`{"id":"msg_1"},`, 96)+"{}]}", "")

		budget := membudget.New(128<<20, prometheus.NewRegistry())
		otherCtx, other := budget.Open(t.Context(), membudget.Read, "other")
		defer other.Close()
		if err := membudget.Reserve(otherCtx, 40<<20); err != nil {
			t.Fatal(err)
		}
		ctx, lease := budget.Open(t.Context(), membudget.Read, "risk")
		defer lease.Close()
		if _, err := history.NewResolver(ctx, querier).Resolve(ctx, x); !errors.Is(err, table.ErrBusy) {
			t.Errorf("got %v, want %v", err, table.ErrBusy)
		}
	})
}
