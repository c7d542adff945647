//go:build trino

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	monthDays       = 30
	trinoWarmUpRuns = 2
)

var monthStart = time.Date(2026, 9, 1, 0, 0, 0, 0, time.UTC)

// BenchmarkMonth measures a usage report of 100 teams and 30 days on both engines, which must give the same rows.
func BenchmarkMonth(b *testing.B) {
	for _, rows := range []int{300_000, 3_000_000} {
		b.Run(fmt.Sprint("rows=", rows), func(b *testing.B) {
			namespace := writeMonth(b, rows)
			embedded := startTableServer(b, namespace)
			want := measureReport(b, embedded, table.EngineEmbedded)
			embedded.kill()

			server := startTableServer(b, namespace, "--trino="+lab.trinoURL(), "--trino-min-bytes=1")
			// New JVMs spend their first reports on compiling, and Trino caches no results.
			for range trinoWarmUpRuns {
				_, err := server.report(b, reportFlags(monthDays)...)
				check(b, err)
			}
			got := measureReport(b, server, table.EngineTrino)
			if diff := cmp.Diff(want.Rows, got.Rows); diff != "" || got.Total.Requests != int64(rows) {
				b.Fatalf("got %d requests (-embedded +Trino):\n%s", got.Total.Requests, diff)
			}
			month := readLastScan(b)
			if len(month.rowsByWorker) != numWorkers {
				b.Fatalf("got rows from the workers %v, want %d workers", month.rowsByWorker, numWorkers)
			}
			b.ReportMetric(100*slices.Min(slices.Collect(maps.Values(month.rowsByWorker)))/float64(rows), "%-least-worker")
			b.ReportMetric(month.bytes/1e6, "MB-read")
			b.ReportMetric(month.cpu.Seconds(), "workers-cpu-s")

			_, err := server.report(b, append(reportFlags(1), "--where=team=t00")...)
			check(b, err)
			b.ReportMetric(100*readLastScan(b).bytes/month.bytes, "%-read-for-largest-team-and-day")
		})
	}
}

// writeMonth returns a namespace with one file for each team and day, as compaction leaves it.
func writeMonth(b *testing.B, count int) string {
	corpus, err := traffic.ReadCorpus(b.Context())
	check(b, err)
	teams := map[string]rowset.Rows{}
	interval := monthDays * 24 * time.Hour / time.Duration(count)
	chats := traffic.Chats{Count: count, Start: monthStart, Interval: interval, Teams: traffic.MaxTeams}
	for x := range chats.Exchanges(corpus) {
		// A report reads no texts, and they would take most of the time to write.
		x.Request, x.Response, x.Input, x.Output = "", "", "", ""
		x.FirstTokenMS = new(*x.DurationMS / 4)
		team := x.Team(traffic.TeamBy)
		teams[team] = append(teams[team], x)
	}
	namespace := newNamespace()
	bucket := openBucket(b, namespace)
	for _, rows := range teams {
		flush(b, bucket, namespace, table.RequestFile, rows)
	}
	return namespace
}

func reportFlags(days int) []string {
	return []string{
		"--by=team,model", "--step=day", "--time-zone=UTC", "--since=" + monthStart.Format(time.RFC3339),
		"--until=" + monthStart.AddDate(0, 0, days).Format(time.RFC3339),
	}
}

func measureReport(b *testing.B, server *tableServer, engine table.Engine) report {
	// A report without rows reads the manifests, which a server keeps.
	_, err := server.report(b, append(reportFlags(monthDays), "--where=namespace=none")...)
	check(b, err)

	start, cpu := time.Now(), server.cpuTime(b)
	result, err := server.report(b, reportFlags(monthDays)...)
	if err != nil || result.Engine != engine {
		b.Fatalf("got the engine %s and %v, want %s", result.Engine, err, engine)
	}
	b.ReportMetric((server.cpuTime(b) - cpu).Seconds(), engine.String()+"-server-cpu-s")
	b.ReportMetric(time.Since(start).Seconds(), engine.String()+"-wall-s")
	return result
}

func (p *process) cpuTime(b *testing.B) (total time.Duration) {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.cmd.Process.Pid))
	check(b, err)
	for _, thread := range threads {
		statistics, err := os.ReadFile(thread)
		check(b, err)
		var running time.Duration
		_, err = fmt.Sscan(string(statistics), &running)
		check(b, err)
		total += running
	}
	return total
}

// scan is what Trino has read for one query.
type scan struct {
	bytes        float64
	cpu          time.Duration
	rowsByWorker map[string]float64
}

// stage is a part of the response of Trino's /v1/query/ID.
type stage struct {
	SubStages []stage
	Tasks     []struct {
		TaskStatus struct{ NodeID string }
		Stats      struct {
			PhysicalInputDataSize, TotalCPUTime string
			PhysicalInputPositions              float64
		}
	}
}

func readLastScan(b *testing.B) scan {
	var queries []struct{ QueryID string }
	check(b, lab.get("/v1/query", &queries))
	var last string
	for _, query := range queries {
		last = max(last, query.QueryID)
	}
	var info struct{ OutputStage stage }
	check(b, lab.get("/v1/query/"+last, &info))

	result := scan{rowsByWorker: map[string]float64{}}
	for stages := []stage{info.OutputStage}; len(stages) > 0; stages = append(stages[1:], stages[0].SubStages...) {
		for _, task := range stages[0].Tasks {
			bytes, err := strconv.ParseFloat(strings.TrimSuffix(task.Stats.PhysicalInputDataSize, "B"), 64)
			check(b, err)
			cpu, err := time.ParseDuration(task.Stats.TotalCPUTime)
			check(b, err)
			result.bytes += bytes
			result.cpu += cpu
			result.rowsByWorker[task.TaskStatus.NodeID] += task.Stats.PhysicalInputPositions
		}
	}
	return result
}
