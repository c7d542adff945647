/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// BenchmarkColdChart runs the query of the web UI's charts on ten teams, which is a tenth of a company: its busy day
// has a million rows in 100 files, and its month 300,000 rows in 3,000 files.
func BenchmarkColdChart(b *testing.B) {
	for _, size := range []struct {
		name       string
		rows, days int
		step       table.Step
	}{{"day", 100_000, 1, "30m"}, {"month", 30_000, 30, "12h"}} {
		b.Run(size.name, func(b *testing.B) {
			until := noon.Add(12 * time.Hour)
			since := until.AddDate(0, 0, -size.days)
			dir := writeChats(b, size.rows, since, until)
			query := table.AggregateQuery{
				// The period of a chart seldom begins before the files do.
				Filter:     table.Filter{Since: since.Add(10 * time.Minute), Until: until},
				GroupBy:    []string{"team"},
				Step:       size.step,
				Sums:       []string{"failed", "input_tokens", "output_tokens", table.MissingTokens},
				Histograms: []string{"duration_ms", "sampled_rate"},
			}
			// The table server has the same ballast, without which this would mostly measure garbage collections.
			ballast := make([]byte, 32<<20)
			defer runtime.KeepAlive(ballast)
			runtime.GC()
			start := cpuTime(b)
			for b.Loop() {
				reader, err := OpenReadOnly(dir, nil)
				check(b, err)
				result, err := reader.Aggregate(b.Context(), query)
				check(b, err)
				check(b, reader.Close())
				if len(result.Groups) < 10*48 || len(result.Unreadable) > 0 {
					b.Fatalf("got %d groups and the unreadable files %v", len(result.Groups), result.Unreadable)
				}
			}
			b.ReportMetric((cpuTime(b)-start).Seconds()/float64(b.N), "cpu-s/op")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// writeChats writes one file for each team and day. The teams have Zipf shares, and each chat has three turns.
func writeChats(b *testing.B, count int, since, until time.Time) (dir string) {
	const turnDistance = 100

	random := rand.New(rand.NewPCG(1, 1))
	rows := make(table.Rows, count)
	for i := range rows {
		chat := i - i/turnDistance%3*turnDistance
		team := fmt.Sprint("team-", rand.NewZipf(rand.New(rand.NewPCG(uint64(chat), 1)), 1.01, 1, 9).Uint64())
		id := fmt.Sprintf("%016x", random.Uint64())
		rows[i] = &table.Exchange{
			Time:       table.NewTimestamp(since.Add(until.Sub(since) / time.Duration(count) * time.Duration(i))),
			DurationMS: new(int64(100 + 900*random.ExpFloat64())), Status: 200, Failed: new(i%2000 == 0),
			InputTokens: new(30 + random.Int64N(300)), OutputTokens: new(20 + random.Int64N(50)),
			Method: "POST", Path: "/v1/chat/completions", Namespace: "models", Service: team, Source: team, Agent: team,
			Model: "small", RequestModel: "small", FinishReason: "stop", Metadata: map[string]string{"team": team},
			CorrelationID: id, ResponseID: id, Salt: id, ConversationID: fmt.Sprint(chat), UserID: fmt.Sprint(chat % 2000),
			Input: id, Output: id, Request: id, Response: id, RequestBytes: new(int64(16)), ResponseBytes: new(int64(16)),
		}
	}

	dir = b.TempDir()
	bucket := faultyDirectory(dir)
	plans, err := block.PlanFlush(b.Context(), rows, "team", uuid.Must(uuid.NewV7()))
	check(b, err)
	for _, plan := range plans {
		check(b, bucket.Create(b.Context(), plan.Name.String(), func(w io.Writer) error {
			return block.Write(b.Context(), w, rows, plan.Rows)
		}))
	}
	return dir
}
