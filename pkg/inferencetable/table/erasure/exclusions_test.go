/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// countingQuerier counts the rows that Select returns. It can also ignore the exclusions of each query.
type countingQuerier struct {
	table.Querier
	ignoresExclusions bool
	rows              int
	// maxFilterBytes is the size of the longest filter in a URL, without its lists of IDs.
	maxFilterBytes int
}

func (q *countingQuerier) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	if q.ignoresExclusions {
		query.Filter.Exclusions = nil
	}
	q.maxFilterBytes = max(q.maxFilterBytes, len(query.Filter.Values().Encode()))
	return func(yield func(*table.Exchange, error) bool) {
		for x, err := range q.Querier.Select(ctx, query) {
			q.rows++
			if !yield(x, err) {
				return
			}
		}
	}
}

var firstRowAt = time.Now().Add(-time.Hour)

// storeRows stores the rows with times that are a millisecond apart, so that any two can be hops of one request.
func storeRows(t *testing.T, rows []table.Exchange) *db.DB {
	database, err := db.Open(db.Options{Dir: t.TempDir(), Syncer: fsync.None{}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { database.Close() })
	for i, x := range rows {
		at := firstRowAt.Add(time.Duration(i) * time.Millisecond)
		x.Time, x.CorrelationID = table.NewTimestamp(at), fmt.Sprint("row-", i)
		x.RequestBytes, x.Failed = new(int64(1)), new(false)
		event := table.Event{
			Kind: table.KindResponse, ID: table.NewDigest(x.CorrelationID), Time: at, ReceivedAt: at, IsUnpaired: true,
			Exchange: x,
		}
		if err := database.Append(t.Context(), &event); err != nil {
			t.Fatal(err)
		}
	}
	return database
}

// copyIDs returns the sorted IDs of the rows that an erasure would delete.
func copyIDs(t *testing.T, whole erasure.Table, filter table.Filter) (ids []string) {
	out := &erasure.Copy{WriteRow: func(hit table.Hit) error {
		ids = append(ids, hit.Exchange.CorrelationID)
		return nil
	}}
	if err := whole.Copy(t.Context(), filter, out); err != nil {
		t.Fatal(err)
	}
	slices.Sort(ids)
	return ids
}

func TestExclusionsChangeNoSelection(t *testing.T) {
	const seeds, rowsPerTable = 80, 7
	responses := []string{"", "resp_0123456789abcdef", "resp_fedcba9876543210"}
	byUser := table.Filter{}.With("user_id", "ada@example.com")
	byPeriod := byUser
	byPeriod.Until = firstRowAt.Add(3 * time.Millisecond)

	var linked, kept int
	for seed := range uint64(seeds) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(values ...string) string { return values[random.IntN(len(values))] }
		services := []string{"model", pick("model", "gateway", "Model", "a,b=c", table.AnyValue, "")}
		rows := make([]table.Exchange, rowsPerTable)
		for i := range rows {
			rows[i] = table.Exchange{
				Namespace: pick("shop", "shop", "shop", "bank"), Service: pick(services...),
				Component: pick("", "", "", "predictor"), UserID: pick("", "", "ada@example.com", "Ada@example.com", "bob"),
				Method: pick("POST", "POST", "GET", ""), Path: pick("/v1/responses", "/v1/responses/"+pick(responses...), ""),
				ResponseID: pick(responses...), RequestID: pick("", "", "", "r"), ConversationID: pick("", "c", "d"),
			}
		}
		database := storeRows(t, rows)
		fast := erasure.Table{Querier: database, Servers: []erasure.Server{database}}
		slow := fast
		slow.Querier = &countingQuerier{Querier: database, ignoresExclusions: true}

		for _, filter := range []table.Filter{byUser, byUser.With("namespace", "shop"), byPeriod} {
			got, err := fast.Preview(t.Context(), filter)
			want, wantErr := slow.Preview(t.Context(), filter)
			count, countErr := table.Count(t.Context(), database, filter)
			if err != nil || wantErr != nil || countErr != nil {
				t.Fatal(err, wantErr, countErr)
			}
			if diff := cmp.Diff(want.Kept, got.Kept); diff != "" || got.Linked != want.Linked {
				t.Errorf("seed %d, %v: got %d linked rows, want %d. Kept:\n%s", seed, filter.Values(), got.Linked, want.Linked, diff)
			}
			if ids := copyIDs(t, fast, filter); len(ids) != count.Exchanges+want.Linked {
				t.Errorf("seed %d, %v: copied %v, want %d+%d rows", seed, filter.Values(), ids, count.Exchanges, want.Linked)
			}
			linked, kept = linked+want.Linked, kept+len(want.Kept)
		}
	}
	if min(linked, kept) < seeds/2 {
		t.Errorf("the tables have only %d linked and %d kept rows", linked, kept)
	}
}

func TestFetchAtThePathOfAnotherCreatorIsSelected(t *testing.T) {
	const first, second = "resp_0123456789abcdef", "resp_fedcba9876543210"
	database := storeRows(t, []table.Exchange{
		{UserID: "ada", Method: "POST", Path: "/v1/responses", ResponseID: first},
		{UserID: "ada", Method: "POST", Path: "/v1/responses/" + first, ResponseID: second},
		{Method: "POST", Path: "/v1/responses/" + first, ResponseID: first},
	})
	whole := erasure.Table{Querier: database, Servers: []erasure.Server{database}}
	if ids := copyIDs(t, whole, table.Filter{}.With("user_id", "ada")); len(ids) != 3 {
		t.Errorf("got the rows %v, want the two matches and the fetch", ids)
	}
}

func TestUnlinkedMatchesAreReadOnce(t *testing.T) {
	rows := make([]table.Exchange, 20)
	for i := range rows {
		rows[i] = table.Exchange{
			Namespace: "shop", Service: "model", UserID: "ada", Method: "POST", Path: "/v1/chat/completions",
			ResponseID: fmt.Sprint("chatcmpl-0123456789-", i), ConversationID: fmt.Sprint(i / 2),
		}
	}
	database := storeRows(t, rows)
	querier := &countingQuerier{Querier: database}
	whole := erasure.Table{Querier: querier, Servers: []erasure.Server{database}}
	filter := table.Filter{}.With("user_id", "ada")

	if _, err := whole.Preview(t.Context(), filter); err != nil || querier.rows != len(rows) {
		t.Errorf("the preview selected %d rows with the error %v, want %d", querier.rows, err, len(rows))
	}
	querier.rows = 0
	if ids := copyIDs(t, whole, filter); len(ids) != len(rows) || querier.rows > 0 {
		t.Errorf("got %d rows, and %d more reads after their search, want %d and 0", len(ids), querier.rows, len(rows))
	}
}

func TestLongPathsLeaveRoomForTheIDsOfAQuery(t *testing.T) {
	// The IDs of one batch can take a little more than 6 of the 8 MiB that a table server accepts.
	const maxFilterBytes = 1 << 20
	rows := make([]table.Exchange, 8)
	for i := range rows {
		rows[i] = table.Exchange{
			UserID: "ada", Method: "POST", Path: fmt.Sprint("/", i, strings.Repeat(`\`, 60<<10)),
			ResponseID: fmt.Sprint("chatcmpl-0123456789-", i),
		}
	}
	database := storeRows(t, rows)
	querier := &countingQuerier{Querier: database}
	whole := erasure.Table{Querier: querier, Servers: []erasure.Server{database}}
	_, err := whole.Preview(t.Context(), table.Filter{}.With("user_id", "ada"))
	if err != nil || querier.maxFilterBytes > maxFilterBytes {
		t.Errorf("got a filter of %d bytes and the error %v, want at most %d", querier.maxFilterBytes, err, maxFilterBytes)
	}
}

func TestCopyByTextHasAMatchThatIsJoinedMeanwhile(t *testing.T) {
	// The search reads the bodies of these newer rows in an earlier batch than that of the pending response.
	rows := make([]table.Exchange, 100)
	for i := range rows {
		rows[i].Output = "Lovelace"
	}
	database := storeRows(t, rows)
	send := func(kind table.EventKind, age time.Duration, x table.Exchange) error {
		at := firstRowAt.Add(-age)
		x.Time, x.CorrelationID = table.NewTimestamp(at), "late"
		event := table.Event{Kind: kind, ID: table.NewDigest(string(kind)), Time: at, ReceivedAt: time.Now(), Exchange: x}
		return database.Append(t.Context(), &event)
	}
	if err := send(table.KindResponse, time.Second, table.Exchange{Output: "Lovelace", Failed: new(false)}); err != nil {
		t.Fatal(err)
	}

	var ids []string
	out := &erasure.Copy{WriteRow: func(hit table.Hit) error {
		if ids = append(ids, hit.Exchange.CorrelationID); len(ids) > 1 {
			return nil
		}
		return send(table.KindRequest, time.Minute, table.Exchange{RequestBytes: new(int64(1))})
	}}
	whole := erasure.Table{Querier: database, Servers: []erasure.Server{database}}
	if err := whole.Copy(t.Context(), table.Filter{Text: "Lovelace"}, out); err != nil || !slices.Contains(ids, "late") {
		t.Errorf("copied %d rows with the error %v, want %d with the joined one", len(ids), err, len(rows)+1)
	}
}
