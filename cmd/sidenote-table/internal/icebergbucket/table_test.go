/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// server is a table server with one Iceberg table for each value of the attribute "team".
type server struct {
	*db.DB
	t testing.TB
}

func (w *warehouse) startServer(dir string, servers int) server {
	w.t.Helper()
	return w.openServer(w, db.Options{Dir: dir, Servers: servers})
}

func (w *warehouse) openServer(client catalog.Catalog, options db.Options) server {
	w.t.Helper()
	options.Bucket = w.connect(client, objstore.NewDirectory(options.Dir, fsync.None{}))
	options.Syncer = fsync.None{}
	options.TeamBy = "team"
	database, err := db.Open(options)
	must(w.t, err)
	w.t.Cleanup(func() { database.Close() })
	return server{DB: database, t: w.t}
}

// rowTime is the time of every row. It is read once, so that the rows share a file even if midnight passes.
var rowTime = time.Now().UTC().Truncate(24 * time.Hour).Add(-time.Hour)

// add adds a row to the head for each request.
func (s server) add(team string, requests ...string) {
	s.t.Helper()
	s.addAt(rowTime, team, requests...)
}

func (s server) addAt(at time.Time, team string, requests ...string) {
	s.t.Helper()
	for _, request := range requests {
		id := table.NewDigest(team, request)
		exchange := table.Exchange{
			Time:          table.NewTimestamp(at),
			Namespace:     "default",
			CorrelationID: team + "/" + request,
			Request:       request,
		}
		if team != "" {
			exchange.Metadata = map[string]string{"team": team}
		}
		receivedAt := time.Now().Add(-time.Second)
		event := table.Event{Kind: table.KindRequest, ID: id, Time: at, ReceivedAt: receivedAt, Exchange: exchange}
		must(s.t, s.Append(s.t.Context(), &event))
	}
	must(s.t, s.ExpirePending())
}

func (s server) flush() {
	s.t.Helper()
	must(s.t, s.Flush(s.t.Context()))
}

// cleanUp does the daily work of a server that has just started: retention, and the purges that are left.
func (s server) cleanUp() error {
	return s.Tick(s.t.Context(), 0)
}

func (s server) tryErase(text string) (erasure.Result, error) {
	return s.Erase(s.t.Context(), erasure.Request{Filter: table.Filter{Text: text}})
}

func (s server) erase(text string, wantExchanges, wantRemains int) {
	s.t.Helper()
	got, err := s.tryErase(text)
	if got.Exchanges != wantExchanges || len(got.Remains) != wantRemains || len(got.Unreadable) > 0 || err != nil {
		s.t.Errorf("erase %q: got %+v, %v, want %d requests and %d remains", text, got, err, wantExchanges, wantRemains)
	}
}

func (s server) wantCount(filter table.Filter, want int) {
	s.t.Helper()
	got, err := table.Count(s.t.Context(), s, filter)
	if got.Exchanges != want || len(got.Unreadable) > 0 || err != nil {
		s.t.Errorf("got %+v, %v, want %d requests", got, err, want)
	}
}

func TestEachTeamGetsItsRows(t *testing.T) {
	w := newWarehouse(t)
	dir := t.TempDir()
	s := w.startServer(dir, 1)
	s.add("risk", "one")
	s.add("Risk & Co", "two")
	s.add("", "three")
	s.flush()
	names := w.tableNames()
	if len(names) != 3 {
		t.Fatalf("got tables %q, want 3", names)
	}
	escaped := names[1]
	w.wantRequests("risk", "one")
	w.wantRequests(escaped, "two")
	w.wantRequests("without_team", "three")

	s.add("risk", "four")
	must(t, s.Close())
	s = w.startServer(dir, 1)
	s.add("risk", "five")
	s.flush()
	w.wantRequests("risk", "five four one")
	s.wantCount(table.Filter{}, 5)

	s.erase("one", 1, 0)
	s.erase("two", 1, 0)
	w.wantRequests("risk", "five four")
	w.wantRequests(escaped, "")
	w.wantDataFiles("risk", 2)
	w.wantDataFiles(escaped, 0)
}

// A team must not get into the table of another by choosing its own name.
func TestTeamsNeverShareATable(t *testing.T) {
	w := newWarehouse(t)
	s := w.startServer(t.TempDir(), 1)
	teams := []string{"", "Risk", "risk", "a_b", "a-b", "a b", "a.b", "Österreich", "é", "-", strings.Repeat("long-", 50)}
	for _, team := range teams {
		s.add(team, "one")
	}
	s.flush()
	for _, name := range w.tableNames() {
		for _, team := range []string{name, strings.ReplaceAll(name, "_", "-")} {
			if !slices.Contains(teams, team) {
				teams = append(teams, team)
				s.add(team, "one")
			}
		}
	}
	s.flush()

	names := w.tableNames()
	if len(names) != len(teams) {
		t.Errorf("got %d tables for %d teams: %q", len(names), len(teams), names)
	}
	// Amazon S3 Tables and SeaweedFS refuse other names.
	validName := regexp.MustCompile(`^[a-z0-9]([a-z0-9_]*[a-z0-9])?$`)
	for _, name := range names {
		if !validName.MatchString(name) {
			t.Errorf("a catalog refuses the name %q", name)
		}
	}
}

func TestServersShareATable(t *testing.T) {
	const count = 3
	w := newWarehouse(t)
	var servers []server
	for range count {
		servers = append(servers, w.startServer(t.TempDir(), count))
	}

	var want []string
	for round := range 3 {
		var flushes errgroup.Group
		for i, s := range servers {
			want = append(want, "request"+strconv.Itoa(round*count+i))
			s.add("risk", want[len(want)-1])
			flushes.Go(func() error { return s.Flush(t.Context()) })
		}
		// As in Run, a flush that has lost a race is repeated.
		if flushes.Wait() != nil {
			for _, s := range servers {
				s.flush()
			}
		}
	}
	w.wantRequests("risk", strings.Join(want, " "))

	// What remains is the reminder to erase on the other servers.
	servers[1].erase(want[0], 1, 1)
	servers[0].erase(want[0], 0, 1)
	w.wantRequests("risk", strings.Join(want[1:], " "))
}

func TestErasureWithOtherWriters(t *testing.T) {
	var all table.Filter
	tests := []struct {
		name string
		run  func(w *warehouse, first, second server)
		want string
	}{
		{
			name: "another engine has compacted the block",
			run: func(w *warehouse, first, _ server) {
				w.compact()
				first.wantCount(table.Filter{Since: time.Now().AddDate(0, 0, -2)}, 3)
				first.erase("two", 1, 0)
				w.wantDataFiles("risk", 1)
			},
			want: "one three",
		},
		{
			name: "another engine compacts a block that is open",
			run: func(w *warehouse, first, _ server) {
				first.wantCount(all, 3)
				w.compact()
				first.erase("two", 1, 0)
			},
			want: "one three",
		},
		{
			name: "another engine compacts during the erasure",
			run: func(w *warehouse, first, _ server) {
				w.aroundCommit = func(commit func() error) error {
					w.compact()
					return commit()
				}
				first.erase("two", 1, 0)
				w.wantDataFiles("risk", 1)
			},
			want: "one three",
		},
		{
			name: "another engine compacts while the whole block is erased",
			run: func(w *warehouse, first, _ server) {
				first.erase("one", 1, 0)
				first.erase("three", 1, 0)
				w.aroundCommit = func(commit func() error) error {
					w.compact()
					return commit()
				}
				first.erase("two", 1, 0)
				w.wantDataFiles("risk", 0)
			},
		},
		{
			name: "two servers erase",
			run: func(_ *warehouse, first, second server) {
				first.wantCount(all, 3)
				second.wantCount(all, 3)
				first.erase("one", 1, 0)
				second.erase("two", 1, 0)
			},
			want: "three",
		},
		{
			name: "a server has only listed the block",
			run: func(_ *warehouse, first, second server) {
				second.wantCount(table.Filter{Since: time.Now().AddDate(1, 0, 0)}, 0)
				first.erase("one", 1, 0)
				second.wantCount(all, 2)
			},
			want: "three two",
		},
		{
			name: "the namespace has another table",
			run: func(w *warehouse, first, _ server) {
				location := catalog.WithLocation("file://" + w.t.TempDir())
				_, err := w.CreateTable(w.t.Context(), []string{"sidenote", "sales"}, iceberg.NewSchema(0, timeField), location)
				must(w.t, err)
				first.erase("one", 1, 0)
			},
			want: "three two",
		},
		{
			name: "a tag keeps the old snapshot",
			run: func(w *warehouse, first, _ server) {
				w.tag()
				first.erase("one", 1, 1)
			},
			want: "three two",
		},
		{
			name: "garbage collection is disabled",
			run: func(w *warehouse, first, _ server) {
				w.setProperty("gc.enabled", "false")
				first.add("risk", "four")
				first.flush()
				first.erase("one", 1, 1)
			},
			want: "four three two",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := newWarehouse(t)
			writer := w.startServer(t.TempDir(), 1)
			writer.add("risk", "one", "two", "three")
			must(t, writer.Close())

			tc.run(w, w.startServer(t.TempDir(), 1), w.startServer(t.TempDir(), 1))
			w.wantRequests("risk", tc.want)
		})
	}
}

func TestErasureInBlocksFromBeforeTheCatalog(t *testing.T) {
	dir := t.TempDir()
	create(t, objstore.NewDirectory(dir, fsync.None{}), 1, "one", "two")
	s := newWarehouse(t).startServer(dir, 1)
	s.erase("one", 1, 0)
	s.erase("one", 0, 0)
	s.wantCount(table.Filter{}, 1)
}
