/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/union"
)

func (w *warehouse) startWithTeams(dir, teamBy string, servers int) server {
	bucket := w.newBucketWithFallback(objstore.NewDirectory(dir, fsync.None{}))
	database, err := db.Open(db.Options{Dir: dir, Bucket: bucket, Syncer: fsync.None{}, TeamBy: teamBy, Servers: servers})
	must(w.t, err)
	w.t.Cleanup(func() { database.Close() })
	return server{DB: database, t: w.t}
}

// addChat flushes a scored request of a user, its inner hop and a judge's copy. The team is also the namespace.
func (s server) addChat(team, user string) {
	s.t.Helper()
	id := team + "-" + user
	for _, x := range []table.Exchange{
		{CorrelationID: id, Service: "gateway", RequestID: id + "-hop", UserID: user, DurationMS: new(int64(300))},
		{CorrelationID: id + "-model", Service: "llm", RequestID: id + "-hop", DurationMS: new(int64(100))},
		{CorrelationID: id + "-copy", Service: "judge", DerivedFrom: id},
	} {
		x.Time, x.Namespace, x.Metadata = table.NewTimestamp(rowTime), team, map[string]string{"team": team}
		x.Request, x.RequestBytes, x.Failed = "the prompt of "+id, new(int64(20)), new(false)
		event := table.Event{
			Kind: table.KindRequest, ID: table.NewDigest(x.CorrelationID), Time: rowTime,
			ReceivedAt: time.Now().Add(-time.Second), Exchange: x,
		}
		must(s.t, s.Append(s.t.Context(), &event))
	}
	must(s.t, s.ExpirePending())
	score := table.Score{Exchange: id, ID: "1", Name: "thumbs", Label: "the prompt of " + id}
	_, err := s.AddScores(s.t.Context(), table.ScoreRequest{Scores: []table.Score{score}, Await: true})
	must(s.t, err)
	s.flush()
}

// eraseInAll makes the calls of "sidenote erase" for several servers.
func eraseInAll(t *testing.T, filter table.Filter, teamBy string, servers ...server) erasure.Result {
	t.Helper()
	whole := erasure.Table{TeamBy: teamBy}
	var queriers []table.Querier
	for _, s := range servers {
		queriers, whole.Servers = append(queriers, s), append(whole.Servers, s)
	}
	whole.Querier = union.New(queriers...)
	_, err := whole.Preview(t.Context(), filter)
	must(t, err)
	request := erasure.Request{Filter: filter, AllServers: true, SkipsCascade: true}
	result, err := whole.Erase(t.Context(), request)
	must(t, err)
	for _, s := range servers {
		erased, err := s.Erase(t.Context(), request)
		must(t, err)
		result.Add(erased)
	}
	return result
}

func TestErasureInOneTeamLoadsFewTables(t *testing.T) {
	const teams, maxLoads = 20, 160
	w := newWarehouse(t)
	a, b := w.startWithTeams(t.TempDir(), "team", 2), w.startWithTeams(t.TempDir(), "team", 2)
	for i := range teams {
		a.addChat(fmt.Sprint("team", i), "42")
	}
	b.addChat("team0", "7")

	// All listings are out of date, so any query would load the 40 tables of requests and scores on each server.
	w.advance(time.Minute)
	before := w.loads.Load()
	got := eraseInAll(t, table.Filter{}.With("team", "team0").With("user_id", "42"), "team", a, b)
	loads := w.loads.Load() - before
	t.Logf("%d loads", loads)
	if got.Exchanges != 3 || got.Scores != 1 || loads > maxLoads {
		t.Errorf("got %+v after %d loads, want 3 requests and 1 score after at most %d", got, loads, maxLoads)
	}
}

func TestLeftoversFailOnlyTheErasuresOfTheirTeam(t *testing.T) {
	// Each function leaves something in the team risk.
	tests := map[string]func(*warehouse, server){
		"corrupt file":           func(w *warehouse, _ server) { w.damage("sidenote/risk/data/", "garbage") },
		"corrupt file of scores": func(w *warehouse, _ server) { w.damage("_scores/risk/data/", "garbage") },
		"broken tables":          func(w *warehouse, _ server) { w.damage("/risk/metadata/", "") },
		"corrupt compacted file": func(w *warehouse, _ server) {
			w.compact()
			w.damage("compacted.parquet", "garbage")
		},
		"old version": func(w *warehouse, s server) {
			w.s3.EnableVersioning()
			s.addChat("risk", "7")
			repair := w.damage("sidenote/risk/data/", "garbage")
			repair()
		},
		"orphan file": func(w *warehouse, _ server) { w.putObject("sidenote/risk/data/orphan.parquet", "rows") },
		"pending purge": func(w *warehouse, s server) {
			w.compact()
			w.tag()
			_, err := s.tryErase("the prompt of risk-42")
			must(w.t, err)
		},
		"disabled deletion": func(w *warehouse, s server) {
			w.setProperty("gc.enabled", "false")
			_, err := s.tryErase("the prompt of risk-42")
			must(w.t, err)
		},
	}
	for name, leave := range tests {
		for teamBy, field := range map[string]string{"team": "team", "": "namespace"} {
			t.Run(name+" by "+field, func(t *testing.T) {
				w := newWarehouse(t)
				dir := t.TempDir()
				s := w.startWithTeams(dir, teamBy, 1)
				s.addChat("risk", "42")
				s.addChat("sales", "42")
				s.addChat("sales", "7")
				leave(w, s)
				must(t, s.Close())
				s = w.startWithTeams(dir, teamBy, 1)

				erase := func(team string, filter table.Filter) (erased, problems int) {
					got, err := s.Erase(t.Context(), erasure.Request{Filter: filter.With(field, team)})
					must(t, err)
					return got.Exchanges + got.Scores, len(got.Remains) + len(got.Unreadable) + len(got.Kept)
				}
				byUser := table.Filter{}.With("user_id", "42")
				for _, filter := range []table.Filter{byUser, {Text: "the prompt"}} {
					if erased, problems := erase("sales", filter); erased != 4 || problems > 0 {
						t.Errorf("got %d rows and %d problems in the other team, want 4 and none", erased, problems)
					}
				}
				if _, problems := erase("risk", byUser); problems == 0 {
					t.Error("got no problem in the team with the leftover")
				}
			})
		}
	}
}

func TestErasureInOneTeamReachesTablesFromBeforeTeamBy(t *testing.T) {
	w := newWarehouse(t)
	writer := w.startWithTeams(t.TempDir(), "", 1)
	event := table.Event{
		Kind: table.KindRequest, ID: table.NewDigest("old"), Time: rowTime, ReceivedAt: time.Now().Add(-time.Second),
		Exchange: table.Exchange{
			Time: table.NewTimestamp(rowTime), Namespace: "risk", CorrelationID: "old", Request: secret,
			Metadata: map[string]string{"team": "sales"},
		},
	}
	must(t, writer.Append(t.Context(), &event))
	must(t, writer.ExpirePending())
	must(t, writer.Close())
	w.compact()

	request := erasure.Request{Filter: table.Filter{}.With("team", "sales")}
	got, err := w.startWithTeams(t.TempDir(), "team", 1).Erase(t.Context(), request)
	if found := w.findSecret(); got.Exchanges != 1 || len(got.Remains)+len(found) > 0 || err != nil {
		t.Errorf("got %+v, %v and the text in %v, want one request and no copy", got, err, found)
	}
}
