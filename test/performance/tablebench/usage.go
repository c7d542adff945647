/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const usageDays = 30

// duckDBReport is the output of duckdb_usage.py. Its rows have the first columns of the CSV of sidenote usage.
type duckDBReport struct {
	Seconds float64
	Rows    [][]string
}

// measureUsage measures a month's usage report side by side with DuckDB.
func (b *bench) measureUsage(ctx context.Context) (figures, error) {
	dir, err := b.ensureMonth(ctx, "usage", nil)
	if err != nil {
		return nil, err
	}
	var want duckDBReport
	report := func(from string) (time.Duration, error) {
		output, cpu, err := execute(ctx, b.program("sidenote"), "usage", "--from", from, "--output=csv",
			"--by=team,model", "--step=day", "--time-zone=UTC", "--since", firstDay.Format(time.RFC3339),
			"--until", firstDay.AddDate(0, 0, usageDays).Format(time.RFC3339))
		if err != nil {
			return 0, err
		}
		return cpu, checkUsage(output, want.Rows)
	}

	output, _, err := execute(ctx, "python3", "test/performance/tablebench/duckdb_usage.py", requestsDir(dir))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(output), &want); err != nil {
		return nil, fmt.Errorf("decode DuckDB's report: %w", err)
	}
	cpu, err := report(dir)
	if err != nil {
		return nil, err
	}

	used, err := b.measureQuery(ctx, dir, func(s *server) error {
		_, err := report(s.uiURL)
		return err
	})
	return figures{
		usageCommand: cpu.Seconds(),
		usageDuckDB:  want.Seconds,
		usageRatio:   cpu.Seconds() / want.Seconds,
		usageServer:  used.cpu.Seconds(),
		usageMemory:  used.peakMebibytes(),
	}, err
}

// checkUsage compares a report in CSV with DuckDB's rows. Quantiles can differ by half the width of a bucket.
func checkUsage(report string, want [][]string) error {
	const maxQuantileError = 0.016

	records, err := csv.NewReader(strings.NewReader(report)).ReadAll()
	if err != nil {
		return fmt.Errorf("read the report: %w", err)
	}
	if len(records) != 1+len(want) {
		return fmt.Errorf("the report has %d rows, and DuckDB's has %d", len(records)-1, len(want))
	}
	for i, row := range want {
		for n, cell := range row {
			name, got := records[0][n], records[1+i][n]
			estimate, _ := strconv.ParseFloat(got, 64)
			exact, _ := strconv.ParseFloat(cell, 64)
			isCloseQuantile := strings.HasSuffix(name, "_ms") && math.Abs(estimate-exact) <= maxQuantileError*exact
			if got != cell && !isCloseQuantile {
				return fmt.Errorf("%s of %v is %q, and %q in DuckDB", name, row[:3], got, cell)
			}
		}
	}
	return nil
}

// ensureMonth returns the directory of a month with the rows of one busy day. Unless it is nil, prepare is called with
// the rows of each day before they are written.
func (b *bench) ensureMonth(
	ctx context.Context, name string, prepare func(ctx context.Context, dir string, rows rowset.Rows) error,
) (string, error) {
	return b.ensureDays(ctx, name, usageDays, func(dir string, i int) (rowset.Rows, error) {
		count := (b.rows + i) / usageDays
		rows := b.withoutBodies(traffic.Chats{
			Count:    count,
			Start:    firstDay.AddDate(0, 0, i),
			Interval: day / time.Duration(count),
			Teams:    traffic.MaxTeams,
		})
		for _, x := range rows {
			x.CachedTokens = new(*x.InputTokens / 2)
			x.FirstTokenMS = new(*x.DurationMS / 4)
		}
		if prepare == nil {
			return rows, nil
		}
		return rows, prepare(ctx, dir, rows)
	})
}
