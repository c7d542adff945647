/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

var busyTeams = flag.Int("busy-teams", 2, "teams in TestErasureOnBusyCatalog, 20 in make bench SUITE=erasure")

func teamName(n int) string {
	return fmt.Sprintf("team%02d", n)
}

// rateLimit returns a throttle that accepts so many requests in each second of the clock.
func rateLimit(perSecond int) func(int) bool {
	accepted := map[int64]int{}
	return func(int) bool {
		accepted[time.Now().Unix()]++
		return accepted[time.Now().Unix()] > perSecond
	}
}

func TestErasureOnThrottlingBucket(t *testing.T) {
	const files, maxInFlight = 8, 16
	tests := []struct {
		name        string
		teams       int
		isThrottled func(inFlight int) bool
		// wantThrottled concerns only the purge, because the search before it sends more requests at once.
		wantThrottled bool
	}{
		{"16 requests at once", 4, func(inFlight int) bool { return inFlight >= maxInFlight }, false},
		{"2 requests at once", 4, func(inFlight int) bool { return inFlight >= 2 }, true},
		{"3 requests a second", 4, rateLimit(3), true},
		{"tables that wait longer than a timeout", 18, rateLimit(2), true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			teams := tc.teams
			withSlowNetwork(t, func(t *testing.T, network *slowNetwork) {
				s := network.startServer(0, 1)
				for file := range files {
					for team := range teams {
						s.addAt(time.Now(), teamName(team), fmt.Sprint(secret, " ", file))
					}
					s.flush()
				}

				network.isThrottled = tc.isThrottled
				network.delaysReads = true
				var beforePurge sync.Once
				got, err := s.Erase(measured(t.Context()), erasure.Request{
					Filter: table.Filter{Text: secret}, SkipsCascade: true,
					Progress: func(progress erasure.Progress) {
						if progress.Stage == erasure.StagePurging {
							beforePurge.Do(func() { network.takeCounts() })
						}
					},
				})
				if got.Exchanges != teams*files || len(got.Remains) > 0 || err != nil {
					t.Fatalf("got %+v, %v, want %d exchanges, and no remains", got, err, teams*files)
				}
				if keys := network.warehouse.findSecret(); len(keys) > 0 {
					t.Errorf("the secret remains in %q", keys)
				}
				counts := network.takeCounts()
				if counts.expiries != teams || (counts.throttled > 0) != tc.wantThrottled {
					t.Errorf("got %+v, want %d expiries, and throttled requests: %t", counts, teams, tc.wantThrottled)
				}
				if !tc.wantThrottled && counts.maxInFlight != maxInFlight {
					t.Errorf("got %d requests in flight, want %d", counts.maxInFlight, maxInFlight)
				}
			})
		})
	}
}

func TestPurgeGivesUpOnBucketThatRefusesEverything(t *testing.T) {
	withSlowNetwork(t, func(t *testing.T, network *slowNetwork) {
		bucket := network.warehouse.connect(network, network.warehouse.newBucket())
		must(t, bucket.Delete(t.Context(), create(t, bucket, 1, "one")))
		network.isThrottled = func(int) bool { return true }
		wantMessage(t, bucket.PurgeVersions(measured(t.Context()), blockName(1)), "SlowDown")
	})
}

// TestErasureOnBusyCatalog is also a benchmark, with a simulated clock. Two servers flush each team's rows every
// ten seconds, and compact them. After six minutes, one row is erased while the flushes go on.
func TestErasureOnBusyCatalog(t *testing.T) {
	const servers, flushInterval = 2, 10 * time.Second

	withSlowNetwork(t, func(t *testing.T, network *slowNetwork) {
		var loops sync.WaitGroup
		defer loops.Wait()
		running, stop := context.WithCancel(t.Context())
		defer stop()

		var started []server
		for shard := range servers {
			s := network.startServer(shard, servers)
			started = append(started, s)
			loops.Go(func() { s.Run(running) })
			loops.Go(func() {
				time.Sleep(time.Second + time.Duration(shard)*flushInterval/servers)
				if shard == 0 {
					s.addAt(time.Now(), teamName(0), secret)
				}
				for ticker := time.NewTicker(flushInterval); running.Err() == nil; <-ticker.C {
					for team := range *busyTeams {
						s.addAt(time.Now(), teamName(team), fmt.Sprint("request ", shard, time.Now().UnixNano()))
					}
					if err := s.Flush(t.Context()); err != nil {
						t.Errorf("a flush has failed: %v", err)
					}
				}
			})
		}
		time.Sleep(6 * time.Minute)

		start := time.Now()
		got, err := started[0].Erase(measured(running), erasure.Request{Filter: table.Filter{Text: secret}, AllServers: true})
		if got.Exchanges != 1 || len(got.Remains) > 0 || err != nil {
			t.Fatalf("got %+v, %v, want one exchange, and no remains", got, err)
		}
		counts := network.takeCounts()
		t.Logf("%d teams: %v, %d requests, %d expiries, at most %d requests in flight",
			*busyTeams, time.Since(start), counts.all, counts.expiries, counts.maxInFlight)
		for key, content := range network.warehouse.s3.Versions() {
			if strings.Contains(key, teamName(0)) && bytes.Contains(decompress(t, key, content), []byte(secret)) {
				t.Errorf("the secret remains in %s", key)
			}
		}
	})
}
