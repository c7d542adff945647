/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestServersShareScores(t *testing.T) {
	w := newWarehouse(t)
	now := rowTime
	start := func(shard int) server {
		clock := func() time.Time { return now }
		return w.openServer(w, db.Options{Dir: t.TempDir(), Servers: 2, Shard: shard, RetentionDays: 1, Now: clock})
	}
	first, second := start(0), start(1)
	advance := func(duration time.Duration) {
		now = now.Add(duration)
		w.advance(duration)
		must(t, first.Tick(t.Context(), now.Sub(rowTime)))
	}
	addRow := func(s server, id, requestID string) {
		row := table.Exchange{
			Time: table.NewTimestamp(rowTime), CorrelationID: id, RequestID: requestID, AgentInstance: "agent",
			Namespace: "default", Metadata: map[string]string{"team": "risk"},
		}
		event := table.Event{Kind: table.KindResponse, ID: table.NewDigest(id), IsUnpaired: true, Exchange: row}
		must(t, s.Append(t.Context(), &event))
	}
	wantScored := func(s server, want ...string) {
		t.Helper()
		var got []string
		for x, err := range s.Select(t.Context(), table.Query{WithScores: true, OldestFirst: true}) {
			must(t, err)
			if len(x.Scores) > 0 {
				got = append(got, x.CorrelationID)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got scores for %q, want %q", got, want)
		}
	}

	addRow(first, "a", "")
	addRow(first, "b", "twin")
	addRow(second, "c", "twin")
	addRow(second, "d", "single")
	var scores []table.Score
	for _, id := range []string{"a", "twin", "single"} {
		scores = append(scores, table.Score{Exchange: id, Name: "helpful", Value: new(1.0), ID: "1"})
	}
	_, err := first.AddScores(t.Context(), table.ScoreRequest{Scores: scores, Await: true})
	must(t, err)
	advance(time.Minute)
	wantScored(first, "a")

	second.flush()
	advance(db.DefaultFlushInterval + time.Minute)
	first.flush()
	w.advance(2 * time.Minute)
	wantScored(second, "a", "d")
	scoreTable := []string{"sidenote_scores", "risk"}
	if rows := w.load(scoreTable).CurrentSnapshot().Summary.Properties["total-records"]; rows != "2" {
		t.Errorf("got %s rows in %s, want 2", rows, scoreTable)
	}

	// A server that has never received a score applies retention to the scores of the other servers.
	for range 3 {
		must(t, second.Tick(t.Context(), now.Sub(rowTime)))
		now = now.Add(24 * time.Hour)
	}
	if rows := w.load(scoreTable).CurrentSnapshot().Summary.Properties["total-records"]; rows != "0" {
		t.Errorf("got %s rows in %s after the retention, want none", rows, scoreTable)
	}
}
