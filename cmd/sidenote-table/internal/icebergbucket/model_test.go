/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

var modelSeeds = flag.Int("model-seeds", 2, "number of random histories that TestModel tries")

// TestModel goes from one server to two and back. Meanwhile one agent's events reach any server, are lost, are delivered
// again and are erased, and volumes are replaced. A ledger of the events judges the files and the count of missing events.
// Each step also queries all servers, so the next one meets full caches. The month ends while two servers run.
func TestModel(t *testing.T) {
	for seed := range *modelSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := &simulation{
				warehouse: newWarehouse(t),
				t:         t,
				random:    rand.New(rand.NewPCG(uint64(seed), 0)),
				now:       time.Date(2026, time.December, 30, 12, 0, 0, 0, time.UTC),
				shown:     make(map[*db.DB]map[string]int),
				dirs:      [2]string{t.TempDir(), t.TempDir()},
			}
			s.restart(1)
			s.sendExchange(0, 0)
			s.settle()
			s.run(s.servers)

			t.Log("add a server")
			s.restart(2)
			s.sendExchange(1, 0)
			s.checkCounts()
			s.run(s.servers)
			s.endMonth()
			s.run(s.servers)
			for shard := range s.servers {
				s.settle()
				s.replaceVolume(shard)
				s.run(s.servers)
			}

			t.Log("drain and remove it")
			s.sendExchange(1, 0)
			s.run(s.servers[:1])
			s.settle()
			s.restart(1)
			s.run(s.servers)
			s.servers[0].erase("nobody", 0, 1)

			t.Log("delete its volume and its status")
			s.dirs[1] = t.TempDir()
			must(t, s.openSharedBucket().Journal().Delete(t.Context(), "servers/1.json"))
			s.run(s.servers)
			s.settle()
			s.servers[0].erase("nobody", 0, 0)

			t.Log("add it again, and remove it with a pending event")
			s.restart(2)
			s.sendExchange(1, 0)
			s.restart(1)
			s.ledger[len(s.ledger)-2].isDelivered = false
			s.now = s.now.Add(completeness.WatermarkDelay)
			s.checkCounts()
			s.servers[0].erase("nobody", 0, 1)
		})
	}
}

// ledgerEvent is what the test knows of one event.
type ledgerEvent struct {
	sequence uint64
	time     time.Time
	user     string

	isDelivered, isFlushed, isErased bool
}

func (e *ledgerEvent) body() string {
	return fmt.Sprintf("body-%d-of-%s", e.sequence, e.user)
}

func (e *ledgerEvent) event(receivedAt time.Time) *table.Event {
	x := table.Exchange{
		Time:          table.NewTimestamp(e.time),
		CorrelationID: fmt.Sprint("exchange-", (e.sequence+1)/2),
		Namespace:     "risk",
		Service:       "fraud",
		AgentInstance: "agent",
		UserID:        e.user,
	}
	kind := table.KindRequest
	if e.sequence%2 == 1 {
		x.Request, x.RequestSequence = e.body(), int64(e.sequence)
	} else {
		kind = table.KindResponse
		x.Response, x.Failed = e.body(), new(false)
	}
	return &table.Event{
		Kind: kind, ID: table.NewDigest(e.body()), Sequence: e.sequence, Time: e.time, ReceivedAt: receivedAt, Exchange: x,
	}
}

type simulation struct {
	*warehouse
	t      *testing.T
	random *rand.Rand
	now    time.Time
	dirs   [2]string
	// servers are those that run.
	servers []server
	ledger  []*ledgerEvent
	// erasures also names the two users who send now: an erased user never returns.
	erasures int
	// shown holds the bodies that each running server has returned.
	shown map[*db.DB]map[string]int
}

// restart stops all servers, and starts a number of them on their old volumes.
func (s *simulation) restart(servers int) {
	for _, server := range s.servers {
		must(s.t, server.Close())
	}
	s.servers = nil
	for shard := range servers {
		s.servers = append(s.servers, s.start(shard, servers))
	}
}

// endMonth gives each server rows of both remaining days of the month, and then has each merge its days into one file.
func (s *simulation) endMonth() {
	for range 2 {
		for shard := range s.servers {
			s.sendExchange(shard, shard)
		}
		s.settle()
		s.now = s.now.Add(20 * time.Hour)
	}
	for _, server := range s.servers {
		must(s.t, server.Compact(s.t.Context()))
		s.checkQueries(false)
	}
	s.checkFiles()
	objects, err := s.newBucket().List(s.t.Context(), "month=2026-12/")
	if err != nil || len(objects) != len(s.servers) {
		s.t.Fatalf("got the files %v, %v, want one for each server", objects, err)
	}
}

// replaceVolume loses an event with a server's volume, and starts the server on a new volume.
func (s *simulation) replaceVolume(shard int) {
	s.t.Log("replace the volume of", shard)
	// A pending event stays on the volume when the server stops.
	request, _ := s.newExchange()
	must(s.t, s.servers[shard].Append(s.t.Context(), request.event(s.now)))
	must(s.t, s.servers[shard].Close())
	s.dirs[shard] = s.t.TempDir()
	s.servers[shard] = s.start(shard, len(s.servers))
	s.checkCounts()
}

func (s *simulation) openSharedBucket() objstore.Storage {
	shared, err := cloudbucket.Open(s.t.Context(), s.s3.URL()+"&prefix=shared")
	must(s.t, err)
	return shared
}

func (s *simulation) start(shard, servers int) server {
	shared := s.openSharedBucket()
	database, err := db.Open(db.Options{
		Dir: s.dirs[shard], Syncer: fsync.None{}, Servers: servers, Shard: shard, FlushInterval: 10 * time.Second,
		Bucket: s.connect(s.warehouse, shared), Location: objstore.Location{Bucket: "shared", Catalog: "catalog"},
		Now: func() time.Time { return s.now },
	})
	must(s.t, err)
	s.t.Cleanup(func() { database.Close() })
	started := server{DB: database, t: s.t}
	must(s.t, started.Tick(s.t.Context(), 0))
	return started
}

// run does random operations. Only the receivers get events.
func (s *simulation) run(receivers []server) {
	const steps = 10
	choose := func() server { return receivers[s.random.IntN(len(receivers))] }
	for range steps {
		s.now = s.now.Add(time.Duration(s.random.IntN(4)) * time.Minute)
		s.checkCounts()
		s.checkQueries(true)
		switch choice := s.random.IntN(14); {
		case choice < 7:
			request, response := s.newExchange()
			for _, event := range []*ledgerEvent{request, response} {
				if s.random.IntN(8) > 0 {
					s.deliver(choose(), event)
				}
			}
		case choice < 9:
			s.t.Log("flush")
			choose().flush()
			s.checkFiles()
		case choice < 10:
			s.erase()
		case choice < 12:
			s.t.Log("flush and compact")
			compacting := choose()
			compacting.flush()
			must(s.t, compacting.Compact(s.t.Context()))
			s.checkFiles()
		default:
			s.t.Log("deliver all again")
			receiver := choose()
			for _, event := range s.ledger {
				if event.isDelivered {
					must(s.t, receiver.Append(s.t.Context(), event.event(s.now)))
				}
			}
		}
		s.checkQueries(false)
	}
}

// checkQueries compares each server's rows with the ledger, and with the rows that the server has returned before. Until
// it has read the journal, a server may lack what another has flushed.
func (s *simulation) checkQueries(hasReadJournal bool) {
	for shard, server := range s.servers {
		copies := s.countBodies(server)
		for _, event := range s.ledger {
			isDue := s.shown[server.DB][event.body()] > 0 || (event.isFlushed && hasReadJournal)
			switch got := copies[event.body()]; {
			case got > 1:
				s.t.Fatalf("server %d shows %s %d times", shard, event.body(), got)
			case got == 1 && event.isErased:
				s.t.Fatalf("server %d shows %s after its erasure", shard, event.body())
			case got == 0 && isDue && !event.isErased:
				s.t.Fatalf("server %d does not show %s", shard, event.body())
			}
		}
		s.shown[server.DB] = copies
	}
}

func (s *simulation) countBodies(querier table.Querier) map[string]int {
	copies := make(map[string]int)
	for x, err := range querier.Select(s.t.Context(), table.Query{}) {
		must(s.t, err)
		copies[x.Request]++
		copies[x.Response]++
	}
	return copies
}

func (s *simulation) newExchange() (request, response *ledgerEvent) {
	s.now = s.now.Add(time.Second)
	user := fmt.Sprintf("user%03d", s.erasures+s.random.IntN(2))
	for range 2 {
		s.ledger = append(s.ledger, &ledgerEvent{sequence: uint64(len(s.ledger) + 1), time: s.now, user: user})
	}
	return s.ledger[len(s.ledger)-2], s.ledger[len(s.ledger)-1]
}

func (s *simulation) sendExchange(requestShard, responseShard int) {
	request, response := s.newExchange()
	s.deliver(s.servers[requestShard], request)
	s.deliver(s.servers[responseShard], response)
}

func (s *simulation) deliver(receiver server, event *ledgerEvent) {
	s.t.Log("deliver", event.body(), "to", slices.Index(s.servers, receiver))
	must(s.t, receiver.Append(s.t.Context(), event.event(s.now)))
	event.isDelivered = true
}

func (s *simulation) erase() {
	user := fmt.Sprintf("user%03d", s.erasures)
	s.t.Log("erase", user)
	s.erasures++
	s.now = s.now.Add(time.Second)
	request := erasure.Request{Filter: table.Filter{Where: map[string][]string{"user_id": {user}}}, AllServers: true}
	for _, server := range s.servers {
		_, err := server.Erase(s.t.Context(), request)
		must(s.t, err)
	}
	for _, event := range s.ledger {
		event.isErased = event.isErased || event.user == user
	}
	s.checkFiles()
}

// tick lets a moment pass in which each server writes its status, and then reads the others'.
func (s *simulation) tick() {
	s.now = s.now.Add(time.Second)
	for _, server := range slices.Concat(s.servers, s.servers[:len(s.servers)-1]) {
		must(s.t, server.Tick(s.t.Context(), 0))
	}
}

// settle stands for an hour without events, after which all of them must be in the catalog.
func (s *simulation) settle() {
	s.t.Log("settle")
	for _, server := range s.servers {
		server.flush()
	}
	for _, server := range s.servers {
		s.tick()
		must(s.t, server.ExpirePending())
		server.flush()
	}
	s.checkFiles()
	for _, event := range s.ledger {
		if event.isDelivered && !event.isErased && !event.isFlushed {
			s.t.Fatalf("%s was never flushed", event.body())
		}
	}
	s.now = s.now.Add(completeness.WatermarkDelay + 2*time.Minute)
	if watermark := s.checkCounts(); s.now.Sub(watermark) > completeness.WatermarkDelay {
		s.t.Fatalf("the watermark is %s at %s, although all servers have flushed", watermark, s.now)
	}
}

// checkFiles reads the catalog as an analyst does.
func (s *simulation) checkFiles() {
	copies := make(map[string]int)
	for _, body := range slices.Concat(s.scanColumn("risk", "request"), s.scanColumn("risk", "response")) {
		copies[body]++
	}
	for _, event := range s.ledger {
		switch got := copies[event.body()]; {
		case got > 1:
			s.t.Fatalf("%s is stored %d times", event.body(), got)
		case got == 1 && event.isErased:
			s.t.Fatalf("%s is stored after its erasure", event.body())
		case got == 0 && event.isFlushed && !event.isErased:
			s.t.Fatalf("%s is lost after its flush", event.body())
		case got == 1:
			event.isFlushed = true
		}
	}
}

// checkCounts compares each server's count with the ledger, below the watermark that the server names. It returns the
// oldest of those watermarks.
func (s *simulation) checkCounts() (oldest time.Time) {
	s.tick()
	oldest = s.now
	for shard, server := range s.servers {
		summaries, err := server.Completeness(s.t.Context(), time.Time{})
		must(s.t, err)
		var total completeness.Summary
		for _, summary := range summaries {
			total.Merge(summary)
		}
		got := total.Missing + total.MissingAtStart + total.Losses.Rows() + total.Conflicts
		if want := s.wantMissing(total.CountedUntil); got != want {
			s.t.Fatalf("server %d counts %d missing events until %s, want %d", shard, got, total.CountedUntil, want)
		}
		if total.CountedUntil.Before(oldest) {
			oldest = total.CountedUntil
		}
	}
	return oldest
}

// wantMissing counts the events that a later event below the watermark proves to be lost. A request is assumed to be
// numbered within a minute.
func (s *simulation) wantMissing(watermark time.Time) (missing uint64) {
	var delivered uint64
	for _, event := range s.ledger {
		if !event.isDelivered {
			continue
		}
		delivered++
		if numberedBy := event.time.Add(time.Duration(event.sequence%2) * time.Minute); numberedBy.Before(watermark) {
			missing = event.sequence - delivered
		}
	}
	return missing
}
