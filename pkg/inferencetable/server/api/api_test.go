/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

var (
	noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

	sampleExchange = &table.Exchange{
		Time:          table.NewTimestamp(noon) + 1,
		CorrelationID: "c-1",
		Failed:        new(false),
		GRPCStatus:    new(int64(0)),
		Request:       `{"text":"<Zürich>"}`,
		RequestBinary: []byte{0, 0xFF},
		Metadata:      map[string]string{"team": "risk"},
	}
	sampleTargets = scoring.Targets{
		Exchanges: []*table.Exchange{sampleExchange},
		Scores:    []scoring.Version{scoring.WaitingVersion(table.Score{Exchange: "c-2", Name: "topic", Label: "tax"})},
	}
	sampleFilter = table.Filter{
		Where: map[string][]string{"status": {"5xx"}, "team": {" a&b=c "}, "metadata.text": {"x"}, "metadata._limit": {"y"}},
		Comparisons: []table.Comparison{
			{Field: "duration_ms", Operator: table.Greater, Value: "2000"},
			{Field: "model", Operator: table.Less, Value: "a=&b="},
			{Field: "status", Operator: table.NotEqual, Value: "200"},
			{Field: "status", Operator: table.NotEqual, Value: "4xx"},
			{Field: "team", Operator: table.NotEqual, Value: " a>b "},
		},
		Text:   "two words",
		Search: `one "or two"`,
		Since:  noon,
		Until:  noon.Add(time.Microsecond),
	}
	sampleQuery = table.Query{
		Filter: sampleFilter, OldestFirst: true, SkipPending: true, Projection: table.WithoutBodies, Limit: 7,
		Sample: table.Sample{From: 0.000001, To: 0.25},
		Sort:   table.Sort{By: "model", IsDescending: true},
		After:  &table.Position{HasValue: true, Text: "llama3:8b %", Key: sampleExchange.Key()},
	}
	corruptFile  = &table.UnreadableError{File: "month=2026-12/a.parquet", Reason: "corrupt"}
	corruptFiles = []*table.UnreadableError{corruptFile}
)

// fakeStore records its arguments, and returns results in which every field is set.
type fakeStore struct {
	arguments []any
	err       error
	// streamErr ends a stream after its first records.
	streamErr error
}

func (f *fakeStore) record(arguments ...any) error {
	f.arguments = append(f.arguments, arguments...)
	return f.err
}

func (f *fakeStore) FindScores(ctx context.Context, filter table.Filter) iter.Seq2[scoring.Version, error] {
	return scoring.Versions(f.Select(ctx, table.Query{Filter: filter}))
}

func (f *fakeStore) ReadScores(
	_ context.Context, filter table.Filter, targets scoring.Targets,
) iter.Seq2[scoring.Version, error] {
	return func(yield func(scoring.Version, error) bool) {
		yield(scoring.NewVersion(sampleExchange), f.record(filter, len(targets.Scores), targets.Rows()))
	}
}

func (f *fakeStore) EraseScores(_ context.Context, filter table.Filter, targets scoring.Targets) (erasure.Result, error) {
	return erasure.Result{Scores: 3}, f.record(filter, len(targets.Scores), targets.Rows())
}

func (f *fakeStore) DropOtherEvents(_ context.Context, halves []*table.Exchange) error {
	return f.record(halves)
}

func (f *fakeStore) EraseRows(_ context.Context, rows []*table.Exchange, reason string) (erasure.Result, error) {
	return erasure.Result{Exchanges: 1}, f.record(rows, reason)
}

func (f *fakeStore) PurgeCaches(context.Context) error {
	return f.record()
}

func (f *fakeStore) HoldScores(context.Context) (func(), error) {
	return func() {}, f.err
}

func (f *fakeStore) Select(_ context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		if err := f.record(query); err != nil {
			yield(nil, err)
			return
		}
		if yield(nil, corruptFile) && yield(sampleExchange, nil) && f.streamErr != nil {
			yield(nil, f.streamErr)
		}
	}
}

func (f *fakeStore) Search(_ context.Context, query table.SearchQuery) iter.Seq2[table.Hit, error] {
	snippet := table.Snippet{Place: "tool result", Text: "In Zürich", Marks: []search.Range{{Start: 3, End: 10}}}
	return func(yield func(table.Hit, error) bool) {
		if err := f.record(query); err != nil {
			yield(table.Hit{}, err)
			return
		}
		yield(table.Hit{Exchange: sampleExchange, Snippets: []table.Snippet{snippet}, Resent: 99}, nil)
	}
}

func (f *fakeStore) Aggregate(_ context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	groups := []table.Group{{
		Values: []string{"risk", ""}, Start: 1, Exchanges: 2, Weight: 3,
		Sums: []table.Sum{{Total: 4, Count: 5}}, Histograms: []table.Histogram{{{Min: 6, Count: 7}}, {}},
	}}
	return table.Aggregation{Groups: groups, Others: groups, Unreadable: corruptFiles}, f.record(query)
}

func (f *fakeStore) Conversations(_ context.Context, query table.ConversationQuery) (table.ConversationPage, error) {
	conversation := table.Conversation{
		Latest: sampleExchange, Start: 1, Turns: 2, Failures: 3, InputTokens: 4, OutputTokens: 5,
		TurnsWithTokens: 1, Models: []string{"llama"},
	}
	return table.ConversationPage{
		Conversations: []table.Conversation{conversation}, Next: new(sampleExchange.Key()), Unreadable: corruptFiles,
	}, f.record(query)
}

func (f *fakeStore) MetadataKeys(_ context.Context, filter table.Filter) ([]string, error) {
	return []string{"team"}, f.record(filter)
}

func (f *fakeStore) PreferredEngine(_ context.Context, filter table.Filter) (table.Engine, error) {
	return table.EngineTrino, f.record(filter)
}

func (f *fakeStore) Completeness(_ context.Context, since time.Time) ([]completeness.Summary, error) {
	return []completeness.Summary{{
		Day: noon, Namespace: "default", Service: "my-model", Missing: 1, MissingAtStart: 2, Conflicts: 3,
		Unnumbered: true, ProvenUntil: noon, Limit: completeness.LimitSilent, Losses: completeness.Losses{completeness.LossMemory: 4},
	}}, f.record(since)
}

func (f *fakeStore) Erase(_ context.Context, request erasure.Request) (erasure.Result, error) {
	request.Progress = nil // Functions cannot be compared.
	return erasure.Result{
		Exchanges: 1, Files: 2, Remains: []string{"locked"}, Unreadable: corruptFiles, OpaqueBodies: 3,
		CoversLateEvents: true,
	}, f.record(request)
}

func (f *fakeStore) AddScores(_ context.Context, request table.ScoreRequest) ([]table.ScoreState, error) {
	return []table.ScoreState{table.ScoreAttached, table.ScoreAmbiguous}, f.record(request)
}

func (f *fakeStore) Removals(context.Context) (table.Removals, error) {
	return table.Removals{table.RemovedByRetention: {"2026-11-20", "2026-11-21"}}, f.record()
}

func (f *fakeStore) ServerInfo(context.Context) (table.ServerInfo, error) {
	return table.ServerInfo{ID: "my-server", Shard: 1, Servers: 4}, f.record()
}

func (f *fakeStore) SaveReplay(
	_ context.Context, results iter.Seq2[*table.Exchange, error], report func() []byte,
) (string, error) {
	received, err := collect(results)
	if err != nil {
		return "", err
	}
	return "my-replay", f.record(received, string(report()))
}

func (f *fakeStore) Models(context.Context) ([]table.Model, error) {
	model := table.Model{Namespace: "a", Source: "b", AgentURL: "http://c", ServerURLs: []string{"http://d"}}
	return []table.Model{model}, f.record()
}

// collect returns the exchanges and the unreadable files of a stream, and the error that ended it.
func collect(stream iter.Seq2[*table.Exchange, error]) ([]any, error) {
	var elements []any
	for x, err := range stream {
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			elements = append(elements, *unreadable)
		} else if err != nil {
			return elements, err
		} else {
			elements = append(elements, x)
		}
	}
	return elements, nil
}

type fullStore interface {
	wholetable.Erasable
	ReplaySaver
}

func oneResult(yield func(*table.Exchange, error) bool) {
	yield(sampleExchange, nil)
}

func sampleReport() []byte {
	return []byte(`{"requests":1}`)
}

// storeCalls has one call of each method.
var storeCalls = map[string]func(context.Context, fullStore) (any, error){
	"Select": func(ctx context.Context, s fullStore) (any, error) { return collect(s.Select(ctx, sampleQuery)) },
	"Aggregate": func(ctx context.Context, s fullStore) (any, error) {
		return s.Aggregate(ctx, table.AggregateQuery{
			Filter: sampleFilter, GroupBy: []string{"team", "model"}, Step: table.Day, TimeZone: "Europe/Berlin",
			Sums: []string{"failed"}, Histograms: []string{"duration_ms", "input_tokens"}, IsWeighted: true, Limit: 9,
		})
	},
	"Search": func(ctx context.Context, s fullStore) (any, error) {
		var hits []table.Hit
		for hit, err := range s.Search(ctx, table.SearchQuery{Query: sampleQuery, IncludeResent: true}) {
			if err != nil {
				return nil, err
			}
			hits = append(hits, hit)
		}
		return hits, nil
	},
	"Conversations": func(ctx context.Context, s fullStore) (any, error) {
		return s.Conversations(ctx, table.ConversationQuery{
			Filter: sampleFilter, Before: new(sampleExchange.Key()), AsOf: &table.Key{Time: 7, CorrelationID: "c"}, Limit: 9,
		})
	},
	"MetadataKeys": func(ctx context.Context, s fullStore) (any, error) { return s.MetadataKeys(ctx, sampleFilter) },
	"PreferredEngine": func(ctx context.Context, s fullStore) (any, error) {
		return s.PreferredEngine(ctx, sampleFilter)
	},
	"Completeness": func(ctx context.Context, s fullStore) (any, error) { return s.Completeness(ctx, noon) },
	"Erase": func(ctx context.Context, s fullStore) (any, error) {
		return s.Erase(ctx, erasure.Request{
			Filter: table.Filter{Where: sampleFilter.Where, Text: sampleFilter.Text, Since: noon},
			Reason: " Ticket #7 & Zürich", AllServers: true, SkipsCascade: true, MaxDelete: new(0),
		})
	},
	"AddScores": func(ctx context.Context, s fullStore) (any, error) {
		scores := []table.Score{{Exchange: "c-2", Name: "topic", Label: "tax", ID: "a"}, {
			Exchange: "c-1", Name: "helpful", Value: new(0.0), Label: "no", Explanation: "<Zürich>\nis not Bern",
			Source: table.ScoreSourceHuman, ID: "b", Time: noon,
		}}
		return s.AddScores(ctx, table.ScoreRequest{Scores: scores, Where: map[string]string{"team": " a&b=c "}, Await: true})
	},
	"FindScores": func(ctx context.Context, s fullStore) (any, error) {
		return collect(scoring.Rows(s.FindScores(ctx, sampleFilter)))
	},
	"ReadScores": func(ctx context.Context, s fullStore) (any, error) {
		return collect(scoring.Rows(s.ReadScores(ctx, sampleFilter, sampleTargets)))
	},
	"EraseScores": func(ctx context.Context, s fullStore) (any, error) {
		return s.EraseScores(ctx, sampleFilter, sampleTargets)
	},
	"PurgeCaches": func(ctx context.Context, s fullStore) (any, error) {
		return nil, s.PurgeCaches(ctx)
	},
	"DropOtherEvents": func(ctx context.Context, s fullStore) (any, error) {
		return nil, s.DropOtherEvents(ctx, []*table.Exchange{sampleExchange})
	},
	"EraseRows": func(ctx context.Context, s fullStore) (any, error) {
		return s.EraseRows(ctx, []*table.Exchange{sampleExchange}, "Ticket 7")
	},
	"Select with long lists": func(ctx context.Context, s fullStore) (any, error) {
		ids := strings.Fields(strings.Repeat("c-1 c&2 ", 500))
		return collect(s.Select(ctx, table.Query{Filter: table.Filter{IDs: ids, DerivedFrom: ids}}))
	},
	"Aggregate by a long value": func(ctx context.Context, s fullStore) (any, error) {
		return s.Aggregate(ctx, table.AggregateQuery{Filter: table.Filter{}.With("model", strings.Repeat("{", 64<<10))})
	},
	"Removals":   func(ctx context.Context, s fullStore) (any, error) { return s.Removals(ctx) },
	"ServerInfo": func(ctx context.Context, s fullStore) (any, error) { return s.ServerInfo(ctx) },
	"SaveReplay": func(ctx context.Context, s fullStore) (any, error) {
		return s.SaveReplay(ctx, oneResult, sampleReport)
	},
	"Models": func(ctx context.Context, s fullStore) (any, error) { return s.Models(ctx) },
}

// newTestClient serves a handler behind a guard, and returns a client with the given token.
func newTestClient(t *testing.T, handler http.Handler, token string) *Client {
	server := httptest.NewServer(access.Guard{Token: "my-token"}.Wrap(handler))
	t.Cleanup(server.Close)
	serverURL, err := url.Parse(server.URL + "/?token=" + token)
	if err != nil {
		t.Fatal(err)
	}
	return NewClient(serverURL)
}

func serveStore(t *testing.T, store *fakeStore) *Client {
	return newTestClient(t, NewServer(store, store, zap.NewNop()), "my-token")
}

// TestConformance cannot see unreadable files or the options of an erasure.
func TestEveryFieldCrossesTheWire(t *testing.T) {
	for name, call := range storeCalls {
		t.Run(name, func(t *testing.T) {
			var local, remote fakeStore
			want, _ := call(t.Context(), &local)
			got, err := call(t.Context(), serveStore(t, &remote))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("result (-local +remote):\n%s", diff)
			}
			if diff := cmp.Diff(local.arguments, remote.arguments); diff != "" {
				t.Errorf("arguments (-local +remote):\n%s", diff)
			}
		})
	}
}

func TestErrorsKeepTheirKind(t *testing.T) {
	sentinels := []error{table.ErrInvalid, table.ErrNotFound, table.ErrForbidden, table.ErrConflict, table.ErrUnavailable}
	for _, cause := range append(sentinels, io.ErrShortWrite) {
		client := serveStore(t, &fakeStore{err: fmt.Errorf("some context: %w", cause)})
		for name, call := range storeCalls {
			_, err := call(t.Context(), client)
			if err == nil || !strings.Contains(err.Error(), "some context") {
				t.Fatalf("%s with %q: got error %v, want the store's message", name, cause, err)
			}
			for _, sentinel := range sentinels {
				if got, want := errors.Is(err, sentinel), errors.Is(cause, sentinel); got != want {
					t.Errorf("%s with %q: errors.Is(%q) = %t, want %t", name, cause, sentinel, got, want)
				}
			}
		}
	}
}

func TestIncompleteStreamIsAnError(t *testing.T) {
	t.Run("error after the first record", func(t *testing.T) {
		client := serveStore(t, &fakeStore{streamErr: table.ErrUnavailable})
		elements, err := collect(client.Select(t.Context(), table.Query{}))
		if len(elements) != 2 || !errors.Is(err, table.ErrUnavailable) {
			t.Errorf("got %d elements and error %v, want 2 and ErrUnavailable", len(elements), err)
		}
	})

	t.Run("no last record", func(t *testing.T) {
		truncating := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", cborMediaType)
			_ = newRecordEncoder(w, cborMediaType).Encode(record{Exchange: sampleExchange})
		})
		elements, err := collect(newTestClient(t, truncating, "my-token").Select(t.Context(), table.Query{}))
		if len(elements) != 1 || err == nil || !strings.Contains(err.Error(), "truncated") {
			t.Errorf("got %d elements and error %v, want 1 and a truncation", len(elements), err)
		}
	})
}

func TestInterruptedReplayIsNotSaved(t *testing.T) {
	var store fakeStore
	server := httptest.NewServer(NewServer(&store, &store, zap.NewNop()))
	serverURL, _ := url.Parse(server.URL)

	interruption := errors.New("interrupted")
	results := func(yield func(*table.Exchange, error) bool) {
		_ = yield(sampleExchange, nil) && yield(nil, interruption)
	}
	_, err := NewClient(serverURL).SaveReplay(t.Context(), results, sampleReport)
	server.Close() // It waits for the handler.

	if !errors.Is(err, interruption) || len(store.arguments) > 0 {
		t.Errorf("got error %v and saved %v, want the interruption and nothing saved", err, store.arguments)
	}
}

func TestMalformedRequestsNeverReachTheStore(t *testing.T) {
	for target, wantMessage := range map[string]string{
		"DELETE /exchanges":                       "a filter is required",
		"DELETE /exchanges?team=risk&user_id=":    `\"user_id\": must not be blank`,
		"DELETE /exchanges?team=risk&text=+":      `\"text\": must not be blank`,
		"DELETE /exchanges?user_id=1&user_id=2":   "erase by one at a time",
		"DELETE /exchanges?team=risk&user_id=1;2": "invalid query string",
		"DELETE /exchanges?team=risk&_limit=1":    `unknown parameter \"_limit\"`,
		"DELETE /exchanges?status=high":           "invalid status",
		"GET /exchanges?_limit=-1":                "invalid _limit",
		"GET /exchanges?_oldest_first=yes":        "invalid _oldest_first",
		"GET /exchanges?_projection=few":          "invalid _projection",
		"GET /conversations?_before=1":            "invalid exchange key",
		"GET /aggregate?_weighted=yes":            "invalid _weighted",
		"GET /completeness?since=1h&model=llama":  "no other is allowed",
		"POST /replays":                           "Content-Type must be",
	} {
		var store fakeStore
		method, path, _ := strings.Cut(target, " ")
		response := httptest.NewRecorder()
		NewServer(&store, &store, zap.NewNop()).ServeHTTP(response, httptest.NewRequest(method, Prefix+path, nil))

		if response.Code != http.StatusBadRequest || !strings.Contains(response.Body.String(), wantMessage) {
			t.Errorf("%s: got %d %s, want 400 with %q", target, response.Code, response.Body, wantMessage)
		}
		if len(store.arguments) > 0 {
			t.Errorf("%s reached the store with %v", target, store.arguments)
		}
	}
}

func TestClientNeverDropsAScope(t *testing.T) {
	var store fakeStore
	filter := table.Filter{Text: "a", Scope: &table.Scope{Teams: []string{"b"}}}
	_, err := serveStore(t, &store).Erase(t.Context(), erasure.Request{Filter: filter})
	if !errors.Is(err, table.ErrInvalid) || len(store.arguments) > 0 {
		t.Errorf("got error %v and arguments %v, want ErrInvalid and no call", err, store.arguments)
	}
}

func TestClientExplainsForeignResponses(t *testing.T) {
	respondWithHTML := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") })
	for wantMessage, client := range map[string]*Client{
		"missing or invalid token":             newTestClient(t, respondWithHTML, "other-token"),
		"is not the web UI of a table server":  newTestClient(t, respondWithHTML, "my-token"),
		"use the URL that the server prints":   newTestClient(t, http.NotFoundHandler(), "my-token"),
		"302 Found":                            newTestClient(t, http.RedirectHandler("/login", http.StatusFound), "my-token"),
		"cannot connect to a table server at ": NewClient(&url.URL{Scheme: "http", Host: "127.0.0.1:1"}),
	} {
		_, err := client.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: "personal"}, MaxDelete: new(1)})
		if err == nil || !strings.Contains(err.Error(), wantMessage) || strings.Contains(err.Error(), "personal") {
			t.Errorf("got error %v, want %q without the filter", err, wantMessage)
		}
	}
}

func TestClientRetriesWhileTheServerIsBusy(t *testing.T) {
	for name, tc := range map[string]struct {
		busyFor time.Duration
		wantErr error
	}{
		"for a minute": {busyFor: time.Minute},
		"for an hour":  {busyFor: time.Hour, wantErr: table.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const budgetBytes = 400 << 20
				budget := membudget.New(budgetBytes, nil)
				ctx, lease := budget.Open(t.Context(), membudget.Ingest, "")
				if err := membudget.Reserve(ctx, budgetBytes); err != nil {
					t.Fatal(err)
				}
				// What an overdraft leaves is enough for one reader.
				ctx, reader := budget.Open(t.Context(), membudget.Read, "")
				if err := membudget.Reserve(ctx, 0); err != nil {
					t.Fatal(err)
				}
				defer reader.Close()
				defer time.AfterFunc(tc.busyFor, lease.Close).Stop()

				server := NewServer(new(fakeStore), nil, zap.NewNop())
				server.Budget = budget
				client := newPipeClient(server)
				if _, err := client.MetadataKeys(t.Context(), table.Filter{}); !errors.Is(err, tc.wantErr) {
					t.Errorf("error = %v, want %v", err, tc.wantErr)
				}
			})
		})
	}
}

// largestWrite is a buffer that remembers the size of its largest write.
type largestWrite struct {
	written []byte
	size    int
}

func (w *largestWrite) Write(data []byte) (int, error) {
	w.size = max(w.size, len(data))
	w.written = append(w.written, data...)
	return len(data), nil
}

func TestLongTextsAreEncodedInPieces(t *testing.T) {
	text := strings.Repeat("\x01€\"<x", jsonPieceBytes/2)
	x := *sampleExchange
	x.Request, x.Response, x.Input, x.Output, x.Reasoning, x.SearchText = text, "short", text, text, text, text
	want := record{Exchange: &x, Resent: 2}

	var output largestWrite
	if err := newRecordEncoder(&output, jsonLinesMediaType).Encode(want); err != nil {
		t.Fatal(err)
	}
	var got record
	if err := json.Unmarshal(output.written, &got); err != nil || !reflect.DeepEqual(got, want) || x.Request != text {
		t.Errorf("the record has changed: error = %v", err)
	}
	if output.size > len(text) {
		t.Errorf("%d bytes were held at once", output.size)
	}
}
