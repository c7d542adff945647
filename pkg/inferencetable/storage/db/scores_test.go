/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

func (s *script) addScores(t *testing.T, d *datadriven.TestData) error {
	request := table.ScoreRequest{Await: d.HasArg("await")}
	d.MaybeScanArgs(t, "namespaces", &request.Namespaces)
	var field, wanted string
	if d.MaybeScanArgs(t, "where", &field, &wanted) {
		request.Where = map[string]string{field: wanted}
	}
	for line := range strings.Lines(d.Input) {
		fields := strings.Fields(line)
		name, text, _ := strings.Cut(fields[1], "=")
		value, err := strconv.ParseFloat(text, 64)
		check(t, err)
		attributes, err := url.ParseQuery(strings.Join(fields[2:], "&"))
		check(t, err)
		request.Scores = append(request.Scores, table.Score{
			Exchange:    fields[0],
			Name:        name,
			Value:       &value,
			ID:          cmp.Or(attributes.Get("id"), "1"),
			Explanation: attributes.Get("explanation"),
		})
	}
	states, err := s.db.AddScores(t.Context(), request)
	if request.Await {
		s.println(states)
	}
	return err
}

func (s *script) printScores(t *testing.T, d *datadriven.TestData) {
	if !d.HasArg("read-only") {
		s.printLines("", describeScores(t, s.db.scores.source))
		return
	}
	reader, err := OpenReadOnly(s.dir, nil)
	check(t, err)
	defer reader.Close()
	s.printLines("", describeScores(t, reader.scores.source()))
}

// describeScores returns a sorted line for each stored version, such as "models/x1 helpful=1".
func describeScores(t testing.TB, scores query.Source) []string {
	var lines []string
	for _, row := range selectAll(t, query.NewExecutor(scores)) {
		score, _ := scoring.ParseRow(row)
		line := row.Namespace + "/" + score.Exchange + " " + score.Name + "=" + table.FormatScoreValue(*score.Value)
		lines = append(lines, strings.TrimSpace(line+" "+score.Explanation))
	}
	slices.Sort(lines)
	return lines
}

func scoreRequest(id string) table.ScoreRequest {
	return table.ScoreRequest{Scores: []table.Score{{Exchange: id, Name: "helpful", Value: new(1.0), ID: "1"}}}
}

func TestScoresSurviveACrashAtEachSync(t *testing.T) {
	options := Options{Now: atNoon}
	step := 1
	if testing.Short() {
		step = 5
	}
	for crashAt, isCrashed := 1, true; isCrashed; crashAt += step {
		m := newMachine(t)
		check(t, m.start(options))
		check(t, numberedExchange(1).appendTo(t.Context(), m.db))
		m.syncer.CrashAt(crashAt, rand.New(rand.NewPCG(uint64(crashAt), 0)))

		var acknowledged []string
		for _, id := range []string{"x000001", "x000002"} {
			if _, err := m.db.AddScores(t.Context(), scoreRequest(id)); err == nil {
				acknowledged = append(acknowledged, "models/"+id+" helpful=1")
			}
		}
		// These fail from the crash on.
		_ = errors.Join(m.db.Tick(t.Context(), 0), m.db.Flush(t.Context()))
		isCrashed = m.syncer.Crashed()
		m.cutPower(nil)

		check(t, m.start(options))
		check(t, numberedExchange(2).appendTo(t.Context(), m.db))
		check(t, errors.Join(m.db.Tick(t.Context(), 0), m.db.Flush(t.Context())))
		got := describeScores(t, m.db.scores.source)
		// The score whose sender got an error can be there too.
		if len(got) > 2 || !slices.Equal(got[:min(len(got), len(acknowledged))], acknowledged) {
			t.Fatalf("crash at sync %d: got %q, want %q", crashAt, got, acknowledged)
		}
		if !isCrashed && len(acknowledged) != 2 {
			t.Fatalf("got %q without a crash, want both scores", acknowledged)
		}
		check(t, m.shutDown())
		m.syncer.Close()
	}
}

func TestJudgeReadsNoOldFiles(t *testing.T) {
	const seconds = 3
	perSecond := 1000
	if testing.Short() {
		perSecond = 100
	}
	withSimulatedTime(t, func(t *testing.T) {
		dir := t.TempDir()
		start := time.Now()
		bucket := objstoretest.NewFaultyBucket(objstore.NewDirectory(dir, fsync.None{}))
		now := func() time.Time { return noon.Add(time.Since(start)) }
		db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: now})
		old := numberedExchange(1)
		old.time = noon.AddDate(0, 0, -1)
		check(t, errors.Join(old.appendTo(t.Context(), db), db.Flush(t.Context()), db.Compact(t.Context())))
		bucket.Before(func(op objstoretest.Op, name string) error {
			if op == objstoretest.OpOpen && strings.Contains(name, ".20T") {
				t.Errorf("opened %s", name)
			}
			return nil
		})

		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { db.Run(ctx) })
		for n := range seconds * perSecond {
			spec := numberedExchange(n + 2)
			spec.time = now()
			running.Go(func() {
				err := spec.appendTo(t.Context(), db)
				if _, addErr := db.AddScores(t.Context(), scoreRequest(spec.id)); err != nil || addErr != nil {
					t.Error(err, addErr)
				}
			})
			time.Sleep(time.Second / time.Duration(perSecond))
		}
		time.Sleep(10 * time.Second)
		cancel()
		running.Wait()

		got := describeScores(t, db.scores.source)
		if want := seconds * perSecond; len(got) != want || len(slices.Compact(got)) != want {
			t.Errorf("got %d scores, want each of %d once", len(got), want)
		}
	})
}

func TestExclusionHoldsBackNewScores(t *testing.T) {
	db := openTable(t, Options{Now: atNoon})
	check(t, numberedExchange(1).appendTo(t.Context(), db))
	release, err := db.HoldScores(t.Context())
	check(t, err)
	request := scoreRequest("x000001")
	request.Await = true
	states, err := db.AddScores(t.Context(), request)
	check(t, errors.Join(err, db.Tick(t.Context(), 0)))
	if got := describeScores(t, db.scores.source); len(got) > 0 || fmt.Sprint(states) != "[waiting]" {
		t.Errorf("got %q and %v during the exclusion, want a waiting score", got, states)
	}

	release()
	check(t, db.Tick(t.Context(), 0))
	if got := describeScores(t, db.scores.source); len(got) != 1 {
		t.Errorf("got %q afterwards, want the score", got)
	}
}

func TestLookupReadsOnlyTheSendersNamespaces(t *testing.T) {
	m := newMachine(t)
	check(t, m.start(Options{Now: atNoon}))
	for i, namespace := range []string{"mine", "other"} {
		spec := numberedExchange(i + 1)
		spec.namespace = namespace
		spec.requestID = "shared"
		check(t, spec.appendTo(t.Context(), m.db))
	}
	check(t, m.db.Flush(t.Context()))
	m.bucket.Before(func(op objstoretest.Op, name string) error {
		if op == objstoretest.OpOpen && strings.Contains(name, "other") {
			t.Errorf("opened %s", name)
		}
		return nil
	})

	request := scoreRequest("shared")
	request.Namespaces = []string{"mine"}
	request.Await = true
	if states, err := m.db.AddScores(t.Context(), request); fmt.Sprint(states) != "[attached]" {
		t.Errorf("got %v, %v, want an attached score", states, err)
	}
}

// If the journal cannot settle an interrupted flush, as on a full volume, the flush is repeated in full.
func TestRepeatedFlushOfScoresKeepsItsPlanInTheNextMonth(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
	for number := range 2 {
		x := numberedExchange(number + 1)
		x.time = noon.AddDate(0, 0, -number)
		check(t, x.appendTo(t.Context(), db))
		request := scoreRequest(x.id)
		request.Await = true
		_, err := db.AddScores(t.Context(), request)
		check(t, err)
	}
	// The files are stored, but the flush never learns of it.
	scores := bucket.Scores().(*objstoretest.FaultyBucket)
	scores.After(objstoretest.Fail(objstoretest.OpCreate, table.ErrUnavailable))
	flushErr := db.Flush(t.Context())
	scores.Before(func(objstoretest.Op, string) error { return table.ErrUnavailable })
	if closeErr := db.Close(); flushErr == nil || closeErr == nil {
		t.Fatalf("got %v and %v, want two failed flushes", flushErr, closeErr)
	}

	for path := range readTree(t, dir) {
		if strings.Contains(path, flushingDir) {
			check(t, os.WriteFile(filepath.Join(dir, path), []byte("corrupt"), 0o600))
		}
	}
	db = openTable(t, Options{Dir: dir, Now: func() time.Time { return noon.AddDate(0, 1, 0) }})
	check(t, db.Flush(t.Context()))
	if got := describeScores(t, db.scores.source); len(got) != 2 {
		t.Errorf("got %q, want each score once", got)
	}
}
