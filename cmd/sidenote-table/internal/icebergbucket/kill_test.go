/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	icebergio "github.com/apache/iceberg-go/io"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const retentionDays = 5

var (
	killRuns    = flag.Int("kill-runs", 1, "how many seeds TestKills tries")
	expiredTime = rowTime.AddDate(0, 0, -2*retentionDays)
	errKilled   = errors.New("the process is killed")
)

// process is a table server that can be killed at any request to the catalog or to S3. It then has no further effect on
// either, and its successor starts from a copy of the directory as it was at that moment.
type process struct {
	*warehouse
	server  server
	options db.Options
	fileIO  icebergio.IO

	mu sync.Mutex
	// killIn counts down the requests. Zero means never.
	killIn int
	// image is the copy of the directory, once the process is killed.
	image string
}

func (w *warehouse) startProcess(dir string, shard int) *process {
	p := &process{warehouse: w, options: db.Options{Dir: dir, Servers: 2, Shard: shard, RetentionDays: retentionDays}}
	target, err := url.Parse(w.s3.Endpoint)
	must(w.t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	front := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		if p.step() != nil {
			response.WriteHeader(http.StatusForbidden) // The client does not retry this.
			return
		}
		proxy.ServeHTTP(response, request)
	}))
	w.t.Cleanup(front.Close)
	properties := w.s3Properties("id")
	properties["s3.endpoint"] = front.URL
	p.fileIO, err = icebergio.LoadFS(context.Background(), properties, warehouseURL)
	must(w.t, err)
	p.server = w.openServer(p, p.options)
	return p
}

func (p *process) step() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.killIn--; p.killIn == 0 {
		p.image = p.t.TempDir()
		if err := os.CopyFS(p.image, os.DirFS(p.options.Dir)); err != nil {
			p.t.Error(err)
		}
	}
	if p.image != "" {
		return errKilled
	}
	return nil
}

// setKill sets killIn, and reports whether the process is killed already.
func (p *process) setKill(requests int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.killIn = requests
	return p.image != ""
}

func (p *process) restart() *process {
	dir := p.options.Dir
	if err := p.server.Close(); p.setKill(0) {
		dir = p.image
	} else {
		must(p.t, err)
	}
	return p.startProcess(dir, p.options.Shard)
}

func (p *process) ListTables(ctx context.Context, namespace []string) iter.Seq2[icebergtable.Identifier, error] {
	if err := p.step(); err != nil {
		return func(yield func(icebergtable.Identifier, error) bool) { yield(nil, err) }
	}
	return p.warehouse.ListTables(ctx, namespace)
}

func (p *process) LoadTable(ctx context.Context, id icebergtable.Identifier) (*icebergtable.Table, error) {
	if err := p.step(); err != nil {
		return nil, err
	}
	loaded, err := p.Catalog.LoadTable(ctx, id)
	if err != nil {
		return nil, err
	}
	fileIO := func(context.Context) (icebergio.IO, error) { return p.fileIO, nil }
	return icebergtable.New(id, loaded.Metadata(), loaded.MetadataLocation(), fileIO, p), nil
}

func (p *process) CommitTable(
	ctx context.Context, id icebergtable.Identifier,
	requirements []icebergtable.Requirement, updates []icebergtable.Update,
) (icebergtable.Metadata, string, error) {
	if err := p.step(); err != nil {
		return nil, "", err
	}
	return p.warehouse.CommitTable(ctx, id, requirements, updates)
}

// killRun is two servers that write the table "risk", and one that reads it. A row is known by its request.
type killRun struct {
	*warehouse
	random    *rand.Rand
	processes [2]*process
	reader    server

	// stored has the rows that must be in the catalog, and erased those that must not.
	stored, erased []string
}

// TestKills lets two servers flush, merge, erase and apply retention beside each other and beside queries, and kills
// them meanwhile. The seed decides all but the order in which their requests arrive.
func TestKills(t *testing.T) {
	const rounds = 6
	for seed := range uint64(*killRuns) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			w := newWarehouse(t)
			w.s3.EnableVersioning()
			r := &killRun{warehouse: w, random: rand.New(rand.NewPCG(seed, 0)), reader: w.startServer(t.TempDir(), 1)}
			for shard := range r.processes {
				r.processes[shard] = w.startProcess(t.TempDir(), shard)
				r.flush(shard, "first")
				r.stored = append(r.stored, fmt.Sprintf("kept-%d-first", shard))
			}
			for round := range rounds {
				r.runRound(round)
			}
			r.finish()
		})
	}
}

// flush stores a row that stays and one that expires.
func (r *killRun) flush(shard int, label string) {
	r.add(shard, label)
	r.processes[shard].server.flush()
}

func (r *killRun) add(shard int, label string) {
	s := r.processes[shard].server
	s.add("risk", fmt.Sprintf("kept-%d-%s", shard, label))
	s.addAt(expiredTime, "risk", fmt.Sprintf("expired-%d-%s", shard, label))
}

// runRound lets one server flush and merge, while the other erases one of that server's rows, or applies retention, or
// flushes and merges too.
func (r *killRun) runRound(round int) {
	first, second := r.processes[round%2], r.processes[1-round%2]
	label := fmt.Sprint("round", round)
	victim := fmt.Sprintf("victim-%d-of-%d", round, first.options.Shard)
	first.server.add("risk", victim)
	r.flush(first.options.Shard, label+"a")
	r.stored = append(r.stored, fmt.Sprintf("kept-%d-%sa", first.options.Shard, label))
	r.add(0, label+"b")
	r.add(1, label+"b")

	merge := func(s server) error { return errors.Join(s.Flush(r.t.Context()), s.Compact(r.t.Context())) }
	erase := func(s server) error {
		_, err := s.tryErase(victim)
		return err
	}
	tasks := map[*process]func(server) error{first: merge}
	tasks[second] = []func(server) error{erase, server.cleanUp, merge}[round%3]
	isErasing := round%3 == 0
	if !isErasing {
		r.stored = append(r.stored, victim)
	}

	r.advance(time.Minute)
	r.check(r.reader)
	var running sync.WaitGroup
	var secondErr error
	for _, p := range []*process{first, second} {
		// About half of the tasks take fewer requests, and are completed.
		p.setKill(1 + r.random.IntN(500))
		running.Go(func() {
			err := tasks[p](p.server)
			isKilled := p.setKill(0)
			r.t.Logf("round %d, server %d: killed %t, failed %t", round, p.options.Shard, isKilled, err != nil)
			if err != nil && !isKilled && !errors.Is(err, table.ErrConflict) && !errors.Is(err, table.ErrNotFound) {
				r.t.Errorf("got error %v from a server that is alive", err)
			}
			if p == second {
				secondErr = err
			}
		})
	}
	running.Go(func() { r.check(r.reader) })
	running.Wait()
	// The reader still has the listing from before the round.
	r.check(r.reader)

	if isErasing && secondErr == nil {
		r.erased = append(r.erased, victim)
	}
	// Unlike Sidenote, another engine would not ignore the inputs of a merge.
	r.checkRequests(r.scanRequests("risk"))
	for shard, p := range r.processes {
		r.processes[shard] = p.restart()
		r.check(r.processes[shard].server, fmt.Sprintf("kept-%d-%sb", shard, label))
		r.processes[shard].server.flush()
		r.stored = append(r.stored, fmt.Sprintf("kept-%d-%sb", shard, label))
	}
	if isErasing {
		r.completeErasure(victim)
	}
}

// completeErasure erases on both servers, as the command does, when the uploads of the killed have become old.
func (r *killRun) completeErasure(victim string) {
	r.advance(10 * time.Minute)
	for _, p := range r.processes {
		// What remains is the reminder to erase on the other server.
		if got, err := p.server.tryErase(victim); len(got.Remains) != 1 || len(got.Unreadable) > 0 || err != nil {
			r.t.Errorf("erase %s: got %+v, %v", victim, got, err)
		}
	}
	r.erased = append(r.erased, victim)
	if keys := r.findText(victim); len(keys) > 0 {
		r.t.Errorf("%s remains in %q", victim, keys)
	}
}

// check queries a server, which may have further rows in its head.
func (r *killRun) check(s server, unflushed ...string) {
	var requests []string
	for x, err := range s.Select(r.t.Context(), table.Query{}) {
		if err != nil {
			r.t.Errorf("query: %v", err)
			return
		}
		requests = append(requests, x.Request)
	}
	r.checkRequests(requests, unflushed...)
}

func (r *killRun) checkRequests(requests []string, unflushed ...string) {
	counts := map[string]int{}
	for _, request := range requests {
		if counts[request]++; counts[request] > 1 || slices.Contains(r.erased, request) {
			r.t.Errorf("got %s %d times, and the erased rows are %q", request, counts[request], r.erased)
		}
	}
	for _, request := range slices.Concat(r.stored, unflushed) {
		if counts[request] == 0 {
			r.t.Errorf("%s is lost", request)
		}
	}
}

func (r *killRun) finish() {
	r.advance(10 * time.Minute)
	for _, p := range r.processes {
		must(r.t, p.server.Compact(r.t.Context()))
		must(r.t, p.server.cleanUp())
	}

	slices.Sort(r.stored)
	r.wantRequests("risk", strings.Join(r.stored, " "))
	if keys := r.findText("expired-"); len(keys) > 0 {
		r.t.Errorf("expired rows remain in %q", keys)
	}
	fallback := objstore.NewDirectory(r.processes[0].options.Dir, fsync.None{})
	wantListed(r.t, r.newBucketWithFallback(fallback), len(r.processes))
}
