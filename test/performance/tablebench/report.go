/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"
)

// The names of the figures. Times are CPU time, and sizes include the index.
const (
	mergeFiles      = "merge: files before"
	mergeMedian     = "merge: wall time of the median search, s"
	mergeSlowest    = "merge: wall time of the slowest search, s"
	mergeAfterwards = "merge: wall time of the median search afterwards, s"
	mergeRatio      = "merge: slowest search, relative to afterwards"

	searchFiles      = "search of a month: files"
	searchWord       = "search of a month: absent word, s"
	searchClickHouse = "search of a month: absent word, ClickHouse on its own table, s"
	searchDuckDB     = "search of a month: absent word, DuckDB on the same files, s"
	searchID         = "search of a month: absent ID, s"
	searchUser       = "search of a month: one user's rows, s"

	erasePerson = "erase: a person with 6 rows, s"
	erasePeriod = "erase: the oldest tenth of a month, s"
	eraseGrowth = "erase: growth of that when the table doubles"

	monthFileCount = "month: files"
	monthFiles     = "month: files per team and day"
	monthFirstPage = "month: start and first page, s"
	monthChart     = "month: charts, s"
	monthSize      = "month: MB per million rows"
	threeTeamsSize = "month: MB per million rows of three teams"

	daySearch = "busy day: search for a rare word, s"
	dayChart  = "busy day: charts, s"
	dayLookup = "busy day: lookup by ID, s"
	daySize   = "busy day: MB"
	dayMemory = "busy day: peak memory of these queries, MiB"
	// dayCompaction has a single round, because a table is generated only once.
	dayCompaction = "busy day: compaction per exchange in a single round, µs"

	ingestCPU    = "ingest: per exchange without compaction, µs"
	ingestMemory = "ingest: peak memory, MiB"

	streamBytes = "stream of 500 frames: bytes of both bodies"
	streamCPU   = "stream of 500 frames: table server, µs"

	manySessionsSize   = "100 sessions of 10 turns: MB"
	manySessionsCPU    = "100 sessions of 10 turns: ingest, s"
	manySessionsMemory = "100 sessions of 10 turns: peak memory, MiB"
	longSessionsSize   = "5 sessions of 200 turns: MB"
	longSessionsCPU    = "5 sessions of 200 turns: ingest, s"
	longSessionsMemory = "5 sessions of 200 turns: peak memory, MiB"

	yearFiles        = "year: files"
	yearMemory       = "year: peak memory of a flush and a query of 5 minutes, MiB"
	yearSearch       = "year: start and search of all days for a rare word, s"
	yearScore        = "year: score for a recent exchange by its response ID, s"
	yearSearchMemory = "year: peak memory of that search, MiB"

	labelsCount  = "import of labels: labels"
	labelsCPU    = "import of labels: per label, µs"
	labelsMemory = "import of labels: peak memory, MiB"

	chartsServer = "charts of a busy day: first query of a server, s"
	chartsDuckDB = "charts of a busy day: DuckDB, s"
	chartsRatio  = "charts of a busy day: relative to DuckDB"
	chartsMemory = "charts of a busy day: peak memory of that server, MiB"

	growthServer = "charts of ten busy days: first query of a server, s"
	growthDuckDB = "charts of ten busy days: DuckDB, s"
	growthMemory = "charts of ten busy days: peak memory of that server, MiB"

	hopsCharts = "three hops: charts, s"
	hopsDuckDB = "three hops: charts in DuckDB, s"
	hopsUsage  = "three hops: usage report of 10,000 users, s"

	usageCommand = "usage report: from the directory, s"
	usageDuckDB  = "usage report: DuckDB, s"
	usageRatio   = "usage report: from the directory, relative to DuckDB"
	usageServer  = "usage report: first query of a server, s"
	usageMemory  = "usage report: peak memory of that server, MiB"
)

// reportRow is a figure and its targets. A target is 0 if there is none.
type reportRow struct {
	name string
	// clickHouse is the figure for which the target was set, on the machine of docs/reference/benchmarks.md.
	// clickhouse.py measures it again. The search's figure is for an absent part of a word, with the text index.
	clickHouse float64
	// maxClickHouseRatio is relative to clickHouse.
	maxClickHouseRatio, maxValue float64
}

// maxDuckDBRatio is the target for the CPU time of an aggregation, relative to DuckDB on the same files.
const maxDuckDBRatio = 0.6

var reportRows = []reportRow{
	{name: mergeFiles},
	{name: mergeMedian},
	{name: mergeSlowest},
	{name: mergeAfterwards},
	{name: mergeRatio, maxValue: 3},
	{name: searchFiles},
	{name: searchWord},
	{name: searchClickHouse},
	{name: searchDuckDB},
	{name: searchID},
	{name: searchUser},
	{name: erasePerson},
	{name: erasePeriod},
	{name: eraseGrowth, maxValue: 1.15},
	{name: monthFileCount},
	{name: monthFiles, maxValue: 1},
	{name: monthFirstPage},
	{name: monthChart},
	{name: monthSize},
	{name: threeTeamsSize},
	{name: daySearch, clickHouse: 0.11, maxClickHouseRatio: 2.5},
	{name: dayChart, clickHouse: 0.21},
	{name: dayLookup, clickHouse: 0.19, maxClickHouseRatio: 1},
	{name: daySize, clickHouse: 591, maxClickHouseRatio: 1},
	{name: dayMemory},
	{name: dayCompaction},
	{name: ingestCPU},
	{name: ingestMemory},
	{name: streamBytes},
	{name: streamCPU},
	{name: manySessionsSize, maxValue: 18.7},
	{name: manySessionsCPU},
	{name: manySessionsMemory},
	{name: longSessionsSize},
	{name: longSessionsCPU},
	{name: longSessionsMemory},
	{name: yearFiles},
	{name: yearMemory, maxValue: 300},
	{name: yearSearch},
	{name: yearSearchMemory},
	{name: yearScore},
	{name: labelsCount},
	{name: labelsCPU},
	{name: labelsMemory},
	{name: chartsServer},
	{name: chartsDuckDB},
	{name: chartsRatio, maxValue: maxDuckDBRatio},
	{name: chartsMemory},
	{name: growthServer},
	{name: growthDuckDB},
	{name: growthMemory},
	{name: hopsCharts},
	{name: hopsDuckDB},
	{name: hopsUsage},
	{name: usageCommand},
	{name: usageDuckDB},
	{name: usageRatio, maxValue: maxDuckDBRatio},
	{name: usageServer},
	{name: usageMemory},
}

func curveSuffix(days int) string {
	return fmt.Sprintf(" (curve, day %d)", days)
}

// limit returns the target of the row, or 0.
func (r reportRow) limit() float64 {
	return cmp.Or(r.maxValue, r.maxClickHouseRatio*r.clickHouse)
}

// printReport prints the figures that were measured. A missed target is no error, because times depend on the machine.
func printReport(w io.Writer, baseline, current figures, isFullSize bool) error {
	rows := reportRows
	for _, query := range slices.Concat(scoreQueries...) {
		rows = append(rows,
			reportRow{name: scoreFigure(query.name, "s")},
			reportRow{name: scoreFigure(query.name, "relative to a column"), maxValue: 2},
		)
	}
	for _, name := range []string{dayChart, daySearch, dayLookup, dayMemory} {
		for _, days := range curveDays {
			rows = append(rows, reportRow{name: name + curveSuffix(days)})
		}
	}

	out := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprint(out, "\tbaseline\tClickHouse\tcurrent\tcurrent/baseline\tat most\t\n")
	for _, row := range rows {
		before, after := baseline[row.name], current[row.name]
		if before == 0 && after == 0 {
			continue
		}
		if !isFullSize {
			row = reportRow{name: row.name}
		}
		ratio, limit, verdict := 0.0, row.limit(), ""
		if before > 0 {
			ratio = after / before
		}
		switch {
		case limit == 0 || after == 0:
		case after <= limit:
			verdict = "met"
		default:
			verdict = "MISSED"
		}
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			row.name, format(before), format(row.clickHouse), format(after), format(ratio), format(limit), verdict)
	}
	return out.Flush()
}

// format returns at least three significant digits, and nothing for 0.
func format(value float64) string {
	switch {
	case value == 0:
		return ""
	case value >= 100:
		return strconv.FormatFloat(value, 'f', 0, 64)
	default:
		return strconv.FormatFloat(value, 'g', 3, 64)
	}
}
