/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// observedBucket counts the reads of the journal, and can delay each read.
type observedBucket struct {
	objstore.Storage
	reads   atomic.Int64
	latency time.Duration
}

func (b *observedBucket) Journal() objstore.Journal {
	return observedJournal{Journal: b.Storage.Journal(), bucket: b}
}

type observedJournal struct {
	objstore.Journal
	bucket *observedBucket
}

func (j observedJournal) Get(ctx context.Context, name string) ([]byte, error) {
	j.bucket.reads.Add(1)
	time.Sleep(j.bucket.latency)
	return j.Journal.Get(ctx, name)
}

func (j observedJournal) List(ctx context.Context, prefix string) ([]objstore.Object, error) {
	const objectsPerRequest = 1000
	objects, err := j.Journal.List(ctx, prefix)
	time.Sleep(time.Duration(1+len(objects)/objectsPerRequest) * j.bucket.latency)
	return objects, err
}

// fleet is some servers of one table, in simulated time.
type fleet struct {
	t        testing.TB
	now      time.Time
	bucket   *observedBucket
	servers  []*DB
	openedAt []time.Time
}

func newFleet(t testing.TB, servers int) *fleet {
	f := &fleet{t: t, now: noon, servers: make([]*DB, servers), openedAt: make([]time.Time, servers)}
	f.bucket = &observedBucket{Storage: sharedBucket{objstore.NewDirectory(t.TempDir(), fsync.None{})}}
	for shard := range servers {
		f.start(shard)
	}
	return f
}

// start gives a shard a new volume.
func (f *fleet) start(shard int) *DB {
	f.servers[shard] = openTable(f.t, Options{
		Bucket: f.bucket, Servers: len(f.servers), Shard: shard, Now: func() time.Time { return f.now },
	})
	f.openedAt[shard] = f.now
	return f.servers[shard]
}

// flushAndTick lets each server flush and publish its watermark, and then read the other servers' watermarks.
func (f *fleet) flushAndTick() {
	for range min(len(f.servers), 2) {
		for shard, server := range f.servers {
			check(f.t, server.Flush(f.t.Context()))
			check(f.t, server.Tick(f.t.Context(), f.now.Sub(f.openedAt[shard])))
		}
	}
}

// pod is an agent that sends only reports.
type pod struct {
	name, service string
	sequence      uint64
}

func (p *pod) report(at time.Time, isFinal bool) *table.Event {
	p.sequence++
	return &table.Event{
		Kind: table.KindReport, ID: table.NewDigest(p.name, fmt.Sprint(p.sequence)), Sequence: p.sequence,
		Time: at, ReceivedAt: at, IsFinal: isFinal,
		Exchange: table.Exchange{Namespace: "models", Service: p.service, AgentInstance: p.name},
	}
}

// TestCountSurvivesFolding runs a permanent pod and some short-lived pods for weeks, and loses random events.
func TestCountSurvivesFolding(t *testing.T) {
	const roundsPerDay = 2
	days := 50
	if testing.Short() {
		days = 20
	}
	for servers := 1; servers <= 2; servers++ {
		t.Run(fmt.Sprint("servers=", servers), func(t *testing.T) {
			f := newFleet(t, servers)
			random := rand.New(rand.NewPCG(1, uint64(servers)))
			want := make(map[string]uint64)
			// send delivers three reports, and loses up to two before the second and before the third.
			send := func(p *pod, isFinal bool) {
				for i := range 3 {
					lost := uint64(min(i, 1) * random.IntN(3))
					p.sequence += lost
					want[formatDay(f.now)+" "+p.service] += lost
					check(t, f.servers[random.IntN(servers)].Append(t.Context(), p.report(f.now, isFinal && i == 2)))
				}
			}
			permanent := &pod{name: "permanent", service: "permanent"}
			var earlyReads int64
			for round := range days * roundsPerDay {
				// This gap lies between two rounds, and so sometimes spans midnight.
				if round > 0 && random.IntN(2) == 0 {
					permanent.sequence += 100
					want[formatDay(f.now)+" permanent"] += 100
				}
				send(permanent, false)
				for i := range 20 {
					send(&pod{name: fmt.Sprint(round, "-", i), service: fmt.Sprint("model-", i%2)}, true)
				}
				f.now = f.now.Add(oneDay / roundsPerDay)
				f.flushAndTick()

				if round%10 == 9 {
					shard := random.IntN(servers)
					check(t, f.servers[shard].Close())
					f.bucket.reads.Store(0)
					_, err := f.start(shard).Completeness(t.Context(), f.now)
					check(t, err)
					if reads := f.bucket.reads.Load(); round == 39 {
						earlyReads = reads
					} else if round > 39 && reads > earlyReads*5/4 {
						t.Fatalf("a new volume reads %d objects in round %d, but %d on day 20", reads, round, earlyReads)
					}
				}
				maps.DeleteFunc(want, func(_ string, missing uint64) bool { return missing == 0 })
				for shard, server := range f.servers {
					if diff := cmp.Diff(want, countByDay(t, server)); diff != "" {
						t.Fatalf("missing events on server %d in round %d (-want +got):\n%s", shard, round, diff)
					}
				}
			}
		})
	}
}

func countByDay(t *testing.T, server *DB) map[string]uint64 {
	summaries, err := server.Completeness(t.Context(), time.Time{})
	check(t, err)
	counts := make(map[string]uint64)
	for _, summary := range summaries {
		if missing := summary.Missing + summary.MissingAtStart; missing > 0 {
			counts[formatDay(summary.Day)+" "+summary.Service] += missing
		}
	}
	return counts
}

// runHealthy lets the first server receive all reports of a pod for some days.
func (f *fleet) runHealthy(p *pod, days int) {
	for range days {
		check(f.t, f.servers[0].Append(f.t.Context(), p.report(f.now, false)))
		f.now = f.now.Add(oneDay)
		f.flushAndTick()
	}
}

func TestRaisingTheRetentionInventsNoLoss(t *testing.T) {
	f := newFleet(t, 1)
	permanent := &pod{name: "permanent", service: "permanent"}
	options := f.servers[0].options
	for _, days := range []int{7, 90} {
		check(t, f.servers[0].Close())
		options.RetentionDays = days
		f.servers[0], f.openedAt[0] = openTable(t, options), f.now
		f.runHealthy(permanent, 25)
		if got := countByDay(t, f.servers[0]); len(got) > 0 {
			t.Errorf("got the missing events %v with a retention of %d days, want none", got, days)
		}
	}
}

func TestServerCatchesUpAfterWeeksWithoutTheBucket(t *testing.T) {
	f := newFleet(t, 2)
	permanent := &pod{name: "permanent", service: "permanent"}
	f.runHealthy(permanent, 2)
	both := f.servers
	f.servers = both[:1]
	f.runHealthy(permanent, 20)
	f.servers = both
	f.runHealthy(permanent, 2)
	for shard, server := range both {
		if got := countByDay(t, server); len(got) > 0 {
			t.Errorf("got the missing events %v on server %d, want none", got, shard)
		}
	}
}

func TestCheckpointStopsGrowing(t *testing.T) {
	f := newFleet(t, 1)
	permanent := &pod{name: "permanent", service: "permanent"}
	var sizes []int64
	for day := range 60 {
		for range 300 {
			check(t, f.servers[0].Append(t.Context(), permanent.report(f.now, false)))
		}
		f.startPods(20)
		f.now = f.now.Add(oneDay)
		f.flushAndTick()
		if day == 24 || day == 59 {
			sizes = append(sizes, f.checkpointBytes())
		}
	}
	if sizes[1] > sizes[0]*11/10 {
		t.Errorf("the checkpoint has grown from %d bytes on day 25 to %d on day 60", sizes[0], sizes[1])
	}
}

// startPods sends the reports of some pods that run for five minutes, and belong to 20 models.
func (f *fleet) startPods(count int) {
	for i := range count {
		p := &pod{name: fmt.Sprint(f.now.Unix(), "-", i), service: fmt.Sprint("model-", i%20)}
		for minute := range 5 {
			check(f.t, f.servers[0].Append(f.t.Context(), p.report(f.now.Add(time.Duration(minute)*time.Minute), minute == 4)))
		}
	}
}

func (f *fleet) checkpointBytes() int64 {
	info, err := os.Stat(filepath.Join(f.servers[0].options.Dir, headDirName, "checkpoint.db"))
	check(f.t, err)
	return info.Size()
}

// BenchmarkYearOfPods simulates 1,008 pod starts a day, with hourly flushes. Run it with -benchtime=1x.
func BenchmarkYearOfPods(b *testing.B) {
	const counts = 10
	for b.Loop() {
		f := newFleet(b, 1)
		for day := 1; day <= 365; day++ {
			for range 24 {
				f.startPods(42)
				f.now = f.now.Add(time.Hour)
				f.flushAndTick()
			}
			if day != 30 && day != 365 {
				continue
			}
			start := time.Now()
			for range counts {
				_, err := f.servers[0].Completeness(b.Context(), f.now.Add(-oneDay))
				check(b, err)
			}
			b.ReportMetric(time.Since(start).Seconds()/counts, fmt.Sprint("s/count-on-day-", day))
			b.ReportMetric(float64(f.checkpointBytes())/(1<<20), fmt.Sprint("checkpoint-MiB-on-day-", day))
		}

		f.bucket.latency = 30 * time.Millisecond
		start := time.Now()
		summaries, err := f.start(0).Completeness(b.Context(), time.Time{})
		if err != nil || len(summaries) < 365*20 {
			b.Fatalf("got %d summaries, %v, want one for each model and day", len(summaries), err)
		}
		b.ReportMetric(time.Since(start).Seconds(), "s/new-volume")
	}
}

func TestEveryJournalObjectHasAVersion(t *testing.T) {
	f := newFleet(t, 1)
	spec := numberedExchange(1)
	spec.user = "ada"
	check(t, spec.appendTo(t.Context(), f.servers[0]))
	for range 16 {
		f.now = f.now.Add(oneDay)
		f.flushAndTick()
	}
	_, err := f.servers[0].Erase(t.Context(), erasure.Request{
		Filter: table.Filter{Where: map[string][]string{"user_id": {"ada"}}},
	})
	check(t, err)

	journal := f.bucket.Journal()
	for _, directory := range []string{"exchanges/", summariesDir, tombstonesDir, removalsDir, serversDir} {
		objects, err := journal.List(t.Context(), directory)
		if err != nil || len(objects) == 0 {
			t.Fatalf("got %v, %v, want objects in %s", objects, err, directory)
		}
		name := objects[len(objects)-1].Name
		original, err := journal.Get(t.Context(), name)
		check(t, err)
		newer := strings.Replace(string(original), `"format_version":1`, `"format_version":3`, 1)
		check(t, journal.Put(t.Context(), name, []byte(newer)))

		server := f.start(0)
		_, countErr := server.Completeness(t.Context(), time.Time{})
		appendErr := numberedExchange(2).appendTo(t.Context(), server)
		for _, err := range []error{countErr, appendErr} {
			if err == nil || !strings.Contains(err.Error(), name+" has format version 3") {
				t.Errorf("got %v, want an error that names %s and its version", err, name)
			}
		}
		check(t, journal.Put(t.Context(), name, original))
	}
}
