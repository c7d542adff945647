//go:build trino

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/parquet-go/parquet-go"
	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

// person is the user of every tenth exchange of the first seconds.
const person = "person-to-erase"

// load sends 20 exchanges a second to each server, so all commit to the same tables. Like a Broker, it repeats
// an event until it is accepted. It ends after half an hour at the latest.
type load struct {
	stop func()

	mu   sync.Mutex
	sent []*table.Exchange
}

func startLoad(t *testing.T, servers []*tableServer) *load {
	const interval = 50 * time.Millisecond

	corpus, err := traffic.ReadCorpus(t.Context())
	check(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var senders sync.WaitGroup
	l := &load{stop: func() {
		cancel()
		senders.Wait()
	}}
	t.Cleanup(l.stop)
	for i, server := range servers {
		// The start seeds the IDs.
		chats := traffic.Chats{Count: 36_000, Start: time.Now().AddDate(0, 0, -i), Interval: interval, Teams: 4}
		senders.Go(func() {
			ticks, count := time.Tick(interval), 0
			for x := range chats.Exchanges(corpus) {
				<-ticks
				if count++; count <= 100 && count%10 == 0 {
					x.Request = strings.Replace(x.Request, x.UserID, person, 1)
					x.UserID = person
				}
				if ctx.Err() != nil {
					return
				}
				l.send(t, server, x)
			}
		})
	}
	return l
}

func (l *load) send(t *testing.T, server *tableServer, x *table.Exchange) {
	x.Time, x.DurationMS = table.NewTimestamp(time.Now()), new(int64(0))
	for _, kind := range []table.EventKind{table.KindRequest, table.KindResponse} {
		err := waitFor(func() error {
			request, err := traffic.NewEventRequest(t.Context(), server.eventsURL, x, kind)
			if err != nil || t.Failed() {
				return err
			}
			response, err := httpClient.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				return errors.New(response.Status)
			}
			return nil
		})
		if err != nil {
			t.Errorf("send an event: %v", err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = append(l.sent, x)
}

// totals sums up some of the accepted exchanges by team.
func (l *load) totals(matches func(*table.Exchange) bool) map[string]totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	teams := map[string]totals{}
	for _, x := range l.sent {
		if matches(x) {
			team := x.Team(traffic.TeamBy)
			sum := teams[team]
			sum.Group.Team = team
			sum.Requests++
			sum.InputTokens += *x.InputTokens
			sum.OutputTokens += *x.OutputTokens
			teams[team] = sum
		}
	}
	return teams
}

// expectReport repeats a report until it is complete up to now. Each must succeed, and the last must be exact.
func (l *load) expectReport(t *testing.T, server *tableServer, erasedUser string) report {
	t.Helper()
	until := time.Now().Truncate(time.Second).Add(time.Second)
	var result report
	check(t, waitFor(func() (err error) {
		result, err = server.report(t, "--by=team", "--until="+until.Format(time.RFC3339))
		check(t, err)
		if result.Engine != table.EngineTrino || result.CompleteUntil.Before(until) {
			return fmt.Errorf("the engine %s is complete until %s", result.Engine, result.CompleteUntil)
		}
		return nil
	}))
	got := map[string]totals{}
	for _, row := range result.Rows {
		got[row.Group.Team] = row
	}
	want := l.totals(func(x *table.Exchange) bool { return x.Time.Time().Before(until) && x.UserID != erasedUser })
	if diff := cmp.Diff(want, got); diff != "" || len(want) == 0 {
		t.Fatalf("usage of %d teams (-sent +reported):\n%s", len(want), diff)
	}
	t.Logf("the report has all %d requests", result.Total.Requests)
	return result
}

func TestReportSurvivesKills(t *testing.T) {
	namespace := newNamespace()
	var servers []*tableServer
	for shard := range 2 {
		servers = append(servers, startTableServer(t, namespace, "--tables=2", fmt.Sprint("--shard=", shard),
			"--bucket=s3://journal/"+namespace+"?use_path_style=true&region=us-east-1&endpoint="+lab.s3URL,
			"--flush-interval=3s", "--trino="+lab.trinoURL(), "--trino-min-bytes=1"))
	}
	load := startLoad(t, servers)
	// A period without exchanges stays below --trino-min-bytes, so Trino would never answer the first report.
	agenttest.Eventually(t, "the first exchange", func() bool {
		return len(load.totals(func(*table.Exchange) bool { return true })) > 0
	})

	// No report may fail while the servers flush and merge. The name of a merged file counts its 16 or more inputs.
	isMerged := regexp.MustCompile(`\.m00[1-9]\d\.`).MatchString
	for hasMerged := false; !hasMerged; {
		walkBucket(t, namespace, func(key string, _ func() []byte) { hasMerged = hasMerged || isMerged(key) })
		load.expectReport(t, servers[0], "")
	}
	load.expectReport(t, servers[1], "")

	t.Log("killing a table server")
	servers[1].kill()
	killedAt := time.Now()
	result, err := servers[0].report(t)
	if err != nil || result.CompleteUntil.After(killedAt) {
		t.Fatalf("got %+v and %v, want a report that is not complete beyond %s", result, err, killedAt)
	}
	check(t, servers[1].start())
	whole := load.expectReport(t, servers[0], "")

	t.Log("killing a worker during a query")
	var query sync.WaitGroup
	var hasEnded atomic.Bool
	query.Go(func() {
		defer hasEnded.Store(true)
		result, err = servers[0].report(t, "--by=team", "--until="+whole.Until.Format(time.RFC3339))
	})
	agenttest.Eventually(t, "a running query", func() bool {
		var running []any
		check(t, lab.get("/v1/query?state=RUNNING", &running))
		return len(running) > 0 || hasEnded.Load()
	})
	lab.workers[0].kill()
	killedAt = time.Now()
	query.Wait()
	t.Logf("after %s: %v", time.Since(killedAt).Round(time.Second), err)
	if !strings.Contains(fmt.Sprint(err), "query Trino at") && result.Total != whole.Total {
		t.Fatalf("got %+v and %v, want the whole result or an error that names Trino", result.Total, err)
	}
	agenttest.Eventually(t, "ingestion without the worker", func() bool {
		return len(load.totals(func(x *table.Exchange) bool { return x.Time.Time().After(killedAt) })) > 0
	})
	check(t, lab.workers[0].start())
	check(t, lab.waitForWorkers())
	load.expectReport(t, servers[1], "")

	t.Log("erasing a person")
	if rows, files := searchAsInGuide(t, namespace), findInBucket(t, namespace); rows == 0 || len(files) == 0 {
		t.Fatalf("before the erasure, the person is in %d rows and %d files", rows, len(files))
	}
	check(t, waitFor(func() error {
		_, err := runCommand(t, "erase", "--yes", "--allow-anonymous=all", "--where=user_id="+person,
			"--from="+servers[0].uiURL, "--from="+servers[1].uiURL)
		// An upload that a merge has not committed, as after a kill, is left alone for that long.
		if err != nil && !strings.Contains(err.Error(), "erase again in ten minutes") {
			t.Fatal(err)
		}
		return err
	}))
	load.stop()
	load.expectReport(t, servers[0], person)
	if rows, files := searchAsInGuide(t, namespace), findInBucket(t, namespace); rows > 0 || len(files) > 0 {
		t.Errorf("after the erasure, the person is in %d rows and in the files %q", rows, files)
	}
}

// searchAsInGuide runs the guide's statements for a search across all teams, and counts the rows with the person.
func searchAsInGuide(t *testing.T, namespace string) (count int) {
	t.Helper()
	guide, err := os.ReadFile("../../../../docs/table/scale-out.md")
	check(t, err)
	statement := regexp.MustCompile("(?s)# Search all teams in SQL\n.*?```sql\n(.*?);\n```").FindSubmatch(guide)[1]
	names := strings.NewReplacer("'sidenote'", "'"+namespace+"'", "invoice", strings.ToUpper(person))

	database, err := lab.openSQL()
	check(t, err)
	defer database.Close()
	var search string
	check(t, database.QueryRowContext(t.Context(), names.Replace(string(statement))).Scan(&search))
	rows, err := database.QueryContext(t.Context(), search)
	check(t, err)
	defer rows.Close()
	for rows.Next() {
		count++
	}
	check(t, rows.Err())
	return count
}

// findInBucket returns the objects that have the person in their bytes or in their rows, whatever the catalog lists.
func findInBucket(t *testing.T, namespace string) (keys []string) {
	t.Helper()
	type row struct {
		UserID  string `parquet:"user_id,optional"`
		Request string `parquet:"request,optional"`
	}
	walkBucket(t, namespace, func(key string, read func() []byte) {
		content := read()
		if strings.HasSuffix(key, ".parquet") && len(content) > 0 {
			rows, err := parquet.Read[row](bytes.NewReader(content), int64(len(content)))
			check(t, err)
			content = fmt.Append(content, rows)
		}
		if bytes.Contains(content, []byte(person)) {
			keys = append(keys, key)
		}
	})
	return keys
}

// walkBucket visits each object of a namespace. read returns nil for an object that has been deleted meanwhile.
func walkBucket(t *testing.T, namespace string, visit func(key string, read func() []byte)) {
	t.Helper()
	bucket, err := blob.OpenBucket(t.Context(), "s3://warehouse?use_path_style=true&region=us-east-1&endpoint="+lab.s3URL)
	check(t, err)
	defer bucket.Close()
	objects := bucket.List(&blob.ListOptions{Prefix: namespace + "/"})
	for {
		object, err := objects.Next(t.Context())
		if errors.Is(err, io.EOF) {
			return
		}
		check(t, err)
		visit(object.Key, func() []byte {
			content, err := bucket.ReadAll(t.Context(), object.Key)
			if gcerrors.Code(err) != gcerrors.NotFound {
				check(t, err)
			}
			return content
		})
	}
}
