/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// recordingTrino answers with one group, whose value lists the tables that it was given.
type recordingTrino struct{ err error }

func (r *recordingTrino) Aggregate(
	_ context.Context, _ table.AggregateQuery, exchanges, scores [][]string,
) (table.Aggregation, error) {
	return table.Aggregation{Groups: []table.Group{{Values: []string{fmt.Sprint(exchanges, scores)}}}}, r.err
}

func (r *recordingTrino) MetadataKeys(_ context.Context, _ table.Filter, exchanges, _ [][]string) ([]string, error) {
	return []string{fmt.Sprint(exchanges)}, r.err
}

func (s server) publishStatus() {
	s.t.Helper()
	must(s.t, s.Tick(s.t.Context(), 0))
}

// aggregate leaves the engine to the server.
func (s server) aggregate(filter table.Filter) (table.Aggregation, error) {
	filter.Engine = table.EngineAuto
	return s.Aggregate(s.t.Context(), table.AggregateQuery{Filter: filter})
}

func TestSizeOfFilesDecidesEngineAndScopeDecidesTables(t *testing.T) {
	w := newWarehouse(t)
	trino := &recordingTrino{}
	// Two files are large, and one is not.
	minBytes := int64(len(blockContent(t, "one"))) * 3 / 2
	s := w.openServer(w, db.Options{Dir: t.TempDir(), Trino: trino, TrinoMinBytes: minBytes})
	dayBefore := rowTime.AddDate(0, 0, -1)
	s.add("risk", "one")
	s.flush()
	w.compact()
	s.addAt(dayBefore, "risk", "two")
	s.add("sales", "three")
	s.addAt(dayBefore, "sales", "four")
	s.add("legal", "five")
	s.flush()
	score := table.Score{Exchange: "sales/three", ID: "1", Name: "helpful", Value: new(1.0)}
	_, err := s.AddScores(t.Context(), table.ScoreRequest{Scores: []table.Score{score}, Await: true})
	must(t, err)
	s.flush()
	s.publishStatus()

	const embedded, all = "embedded", "[[sidenote legal] [sidenote risk] [sidenote sales]]"
	where := func(name, value string) table.Filter { return table.Filter{Where: map[string][]string{name: {value}}} }
	tests := map[string]struct {
		filter table.Filter
		want   string
	}{
		"all teams":      {table.Filter{}, all + " []"},
		"scope":          {scopedTo("sales"), "[[sidenote sales]] []"},
		"compacted team": {where("team", "risk"), "[[sidenote risk]] []"},
		"period":         {table.Filter{Until: dayBefore.Add(time.Second)}, "[[sidenote risk] [sidenote sales]] []"},
		"score":          {where("score.helpful", "1"), all + " [[sidenote_scores sales]]"},
		"small team":     {where("team", "legal"), embedded},
		"words":          {table.Filter{Search: "one"}, embedded},
	}
	for name, test := range tests {
		result, err := s.aggregate(test.filter)
		must(t, err)
		got := result.Engine.String()
		if result.Engine == table.EngineTrino {
			got = result.Groups[0].Values[0]
		}
		if got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}

	// A misspelled name would select every exchange.
	_, err = s.aggregate(table.Filter{Comparisons: []table.Comparison{{Field: "teem", Operator: table.NotEqual, Value: "x"}}})
	wantError(t, err, table.ErrInvalid)

	trino.err = table.ErrUnavailable
	_, err = s.aggregate(table.Filter{})
	wantError(t, err, table.ErrUnavailable)
	s.wantCount(table.Filter{}, 5)
}

// startSharing starts one of two servers that share the catalog and a bucket.
func (w *warehouse) startSharing(shard int, now *time.Time) server {
	shared, err := cloudbucket.Open(w.t.Context(), w.s3.URL()+"&prefix=shared")
	must(w.t, err)
	database, err := db.Open(db.Options{
		Dir: w.t.TempDir(), Syncer: fsync.None{}, TeamBy: "team", RetentionDays: 2,
		Bucket: w.connect(w, shared), Location: objstore.Location{Bucket: "shared", Catalog: "catalog"},
		Servers: 2, Shard: shard, Trino: &recordingTrino{}, TrinoMinBytes: 1, Now: func() time.Time { return *now },
	})
	must(w.t, err)
	w.t.Cleanup(func() { database.Close() })
	return server{DB: database, t: w.t}
}

func TestServersShareDivertedBlocks(t *testing.T) {
	w := newWarehouse(t)
	now := rowTime.Add(30 * time.Minute)
	first, second := w.startSharing(0, &now), w.startSharing(1, &now)
	first.add("sales", "one")
	first.add("risk", "two")
	first.flush()

	w.alter(func(tx *icebergtable.Transaction) error {
		return tx.UpdateSchema(true, false).RenameColumn([]string{"user_id"}, "customer").Commit()
	})
	second.add("risk", "three", "four")
	second.addAt(rowTime.AddDate(0, 0, -5), "risk", "expired")
	wantMessage(t, second.Flush(t.Context()), "restore the schema")
	w.advance(5 * time.Minute)
	second.flush()
	first.wantCount(table.Filter{}, 5)

	// The first server expires and erases what the second has diverted, and keeps Trino from missing the rest.
	must(t, first.cleanUp())
	erasure, err := first.tryErase("three")
	if erasure.Exchanges != 1 || err != nil {
		t.Errorf("got %+v, %v, want one erased exchange", erasure, err)
	}
	second.wantCount(table.Filter{}, 3)
	second.publishStatus()
	_, err = first.aggregate(table.Filter{})
	wantMessage(t, err, "cannot see the files of "+rowTime.Format(time.DateOnly))
}

func TestTrinoKnowsWhatOtherServersHaveNotFlushed(t *testing.T) {
	w := newWarehouse(t)
	now := rowTime.Add(30 * time.Minute)
	first, second := w.startSharing(0, &now), w.startSharing(1, &now)
	want := func(filter table.Filter, tables string, until time.Time) {
		t.Helper()
		result, err := first.aggregate(filter)
		must(t, err)
		if got := result.Groups[0].Values[0]; got != tables+" []" || !result.CompleteUntil.Time().Equal(until) {
			t.Errorf("got %s until %v, want %s until %v", got, result.CompleteUntil.Time(), tables, until)
		}
	}
	first.add("sales", "one")
	first.flush()
	first.publishStatus()
	_, err := first.aggregate(table.Filter{})
	wantMessage(t, err, "--shard=1 has not published")

	second.add("risk", "two")
	second.publishStatus()
	want(table.Filter{}, "[[sidenote sales]]", rowTime)

	// The first server has a cached list of tables.
	const both = "[[sidenote risk] [sidenote sales]]"
	second.flush()
	second.publishStatus()
	want(table.Filter{}, both, now)

	// The second server is down.
	now = now.Add(12 * time.Minute)
	first.publishStatus()
	want(table.Filter{}, both, rowTime.Add(30*time.Minute))

	// It diverts a block of the day before.
	w.alter(func(tx *icebergtable.Transaction) error {
		return tx.UpdateSchema(true, false).RenameColumn([]string{"user_id"}, "customer").Commit()
	})
	dayBefore := rowTime.AddDate(0, 0, -1)
	second.addAt(dayBefore, "risk", "three")
	wantMessage(t, second.Flush(t.Context()), "restore the schema")
	w.advance(5 * time.Minute)
	second.flush()
	second.publishStatus()
	_, err = first.aggregate(table.Filter{})
	wantMessage(t, err, "cannot see the files of "+dayBefore.Format(time.DateOnly))
	want(table.Filter{Since: rowTime}, both, now)
}
