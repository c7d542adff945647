/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	growthDays = 10
	hopDays    = 7
	hopUsers   = 10_000
)

var hopServices = []string{"gateway", "router", "llm"}

// chartRun is what the charts of a table have cost.
type chartRun struct {
	usage
	duckDBSeconds float64
}

// runCharts loads the charts from firstDay on, for requests that a number of hops have logged. DuckDB then computes the
// same numbers, in steps of the same length.
func (b *bench) runCharts(
	ctx context.Context, dir string, until time.Time, step time.Duration, requests, hops int,
) (chartRun, error) {
	used, err := b.measureQuery(ctx, dir, func(s *server) error { return loadCharts(ctx, s, until, requests) })
	if err != nil {
		return chartRun{}, err
	}
	output, _, err := execute(ctx, "python3", "test/performance/tablebench/duckdb_charts.py",
		requestsDir(dir), strconv.Itoa(int(step.Seconds())))
	if err != nil {
		return chartRun{}, err
	}
	var peer struct {
		Seconds  float64
		Requests int
	}
	if err := json.Unmarshal([]byte(output), &peer); err != nil || peer.Requests != requests*hops {
		return chartRun{}, fmt.Errorf("DuckDB printed %s, want %d requests", output, requests*hops)
	}
	return chartRun{usage: used, duckDBSeconds: peer.Seconds}, nil
}

// measureCharts measures the charts of a busy day side by side with DuckDB.
func (b *bench) measureCharts(ctx context.Context) (figures, error) {
	dir, err := b.ensureBusyDays(ctx, 1)
	if err != nil {
		return nil, err
	}
	run, err := b.runCharts(ctx, dir, b.busyDay(0).End(), time.Minute, b.rows, 1)
	if err != nil {
		return nil, err
	}
	return figures{
		chartsServer: run.cpu.Seconds(),
		chartsDuckDB: run.duckDBSeconds,
		chartsRatio:  run.cpu.Seconds() / run.duckDBSeconds,
		chartsMemory: run.peakMebibytes(),
	}, nil
}

// measureGrowth measures the charts of ten busy days.
func (b *bench) measureGrowth(ctx context.Context) (figures, error) {
	dir, err := b.ensureBusyDays(ctx, growthDays)
	if err != nil {
		return nil, err
	}
	run, err := b.runCharts(ctx, dir, b.busyDay(growthDays-1).End(), day, growthDays*b.rows, 1)
	return figures{growthServer: run.cpu.Seconds(), growthDuckDB: run.duckDBSeconds, growthMemory: run.peakMebibytes()}, err
}

// measureHops measures a table whose rows need all the checks for hops, and a report with a row for each user and hop.
func (b *bench) measureHops(ctx context.Context) (figures, error) {
	dir, requests, err := b.ensureHops(ctx)
	if err != nil {
		return nil, err
	}
	until := firstDay.AddDate(0, 0, hopDays)
	run, err := b.runCharts(ctx, dir, until, time.Hour, requests, len(hopServices))
	if err != nil {
		return nil, err
	}
	output, cpu, err := execute(ctx, b.program("sidenote"), "usage", "--from", dir, "--output=csv", "--by=user_id",
		"--since", firstDay.Format(time.RFC3339), "--until", until.Format(time.RFC3339))
	if err == nil && !strings.Contains(output, "Each hop is shown apart") {
		return nil, fmt.Errorf("the report does not warn of hops: %.200q", output)
	}
	return figures{hopsCharts: run.cpu.Seconds(), hopsDuckDB: run.duckDBSeconds, hopsUsage: cpu.Seconds()}, err
}

// ensureDays returns the directory of a table, whose days it writes unless an earlier turn has.
func (b *bench) ensureDays(
	ctx context.Context, name string, days int, newDay func(dir string, index int) (rowset.Rows, error),
) (string, error) {
	dir := filepath.Join(b.dir, name)
	if exists(dir) {
		return dir, nil
	}
	unfinished := dir + ".tmp"
	if err := os.RemoveAll(unfinished); err != nil {
		return "", err
	}
	for i := range days {
		rows, err := newDay(unfinished, i)
		if err != nil {
			return "", err
		}
		if err := writeDay(ctx, requestsDir(unfinished), table.RequestFile, rows); err != nil {
			return "", err
		}
	}
	return dir, os.Rename(unfinished, dir)
}

// withoutBodies returns the rows of some chats. Charts and reports read no bodies, which take most of the time to write.
func (b *bench) withoutBodies(chats traffic.Chats) rowset.Rows {
	var rows rowset.Rows
	for x := range chats.Exchanges(b.corpus) {
		x.Request, x.Response, x.Output = "", "", ""
		rows = append(rows, x)
	}
	return rows
}

// ensureBusyDays returns the directory of a table whose days differ only in their times and IDs, which saves generating
// the texts again.
func (b *bench) ensureBusyDays(ctx context.Context, days int) (string, error) {
	var rows rowset.Rows
	return b.ensureDays(ctx, fmt.Sprint("busy-", days), days, func(_ string, i int) (rowset.Rows, error) {
		if i == 0 {
			rows = b.withoutBodies(b.busyDay(0))
		}
		for _, x := range rows {
			if x.Input = ""; i > 0 {
				x.Time += table.Timestamp(day.Microseconds())
				x.CorrelationID, x.ResponseID = withLastDigit(x.CorrelationID, i), withLastDigit(x.ResponseID, i)
			}
		}
		return rows, nil
	})
}

func withLastDigit(id string, digit int) string {
	return id[:len(id)-1] + strconv.Itoa(digit)
}

// ensureHops returns the directory of a week in which three services of one team have logged each request.
func (b *bench) ensureHops(ctx context.Context) (dir string, requests int, err error) {
	count := b.rows / hopDays / len(hopServices)
	dir, err = b.ensureDays(ctx, "hops", hopDays, func(_ string, i int) (rowset.Rows, error) {
		chats := traffic.Chats{Count: count, Start: firstDay.AddDate(0, 0, i), Interval: day / time.Duration(count), Teams: 1}
		var rows rowset.Rows
		for _, x := range b.withoutBodies(chats) {
			x.RequestID, x.InferenceStatus, x.Input = x.CorrelationID, table.InferenceFinished, ""
			x.UserID = fmt.Sprint("user-", crc32.ChecksumIEEE([]byte(x.ConversationID))%hopUsers)
			x.Metadata["app"] = fmt.Sprint("app-", x.ConversationID[:1])
			for depth, service := range hopServices {
				hop := *x
				hop.CorrelationID = withLastDigit(x.CorrelationID, depth)
				hop.Service, hop.Source, hop.AgentInstance = service, service, service+"-"+x.AgentInstance
				hop.Time += table.Timestamp(depth) * 1000
				hop.DurationMS = new(*x.DurationMS - 2*int64(depth))
				rows = append(rows, &hop)
			}
		}
		return rows, nil
	})
	return dir, count * hopDays, err
}
