/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"path/filepath"
	"strings"
	"testing"
)

// Table is a scenario in which one build fills a table, and this checkout takes it over.
type Table struct {
	// IsKilled means that the first build gets no chance to flush its last rows.
	IsKilled bool
	// NewRemote returns the flags for a new bucket or catalog. It is nil for a table in a directory.
	NewRemote func(t *testing.T) []string
}

// Test runs the scenario with each earlier commit.
func (s Table) Test(t *testing.T) {
	own := s.run(t, Current)
	ForEachCommit(t, func(t *testing.T, old Build) { s.run(t, old).AssertEqual(t, own) })
}

// tableRecord is what a writer says about its table.
type tableRecord struct {
	Server Answers
	// Directory has the rows that the CLI reads without a server. It is nil for a bucket.
	Directory Answers
}

// run checks that the writer's answers are kept, and returns further answers of this checkout.
func (s Table) run(t *testing.T, writer Build) Answers {
	dir := t.TempDir()
	var remote []string
	if s.NewRemote != nil {
		remote = s.NewRemote(t)
	}
	record := s.fill(t, writer, dir, remote, func(last *server) {
		last.sendSettled(recently)
		last.sendUnsettled()
	})
	return takeOver(t, dir, remote, record, (*server).resume)
}

// fill stores the traffic. sendLast sends its end.
func (s Table) fill(t *testing.T, writer Build, dir string, remote []string, sendLast func(*server)) tableRecord {
	for sidecar := 1; sidecar <= 2; sidecar++ {
		flushing := startServer(t, writer, dir, remote)
		flushing.send(sidecarTraffic(sidecar, endedMonth)...)
		flushing.stop()
	}
	last := startServer(t, writer, dir, remote)
	last.send(sidecarTraffic(3, endedMonth.AddDate(0, 0, 1))...)
	sendLast(last)
	record := tableRecord{Server: last.describe()}
	if s.IsKilled {
		last.kill()
	} else {
		last.stop()
	}
	if remote == nil {
		record.Directory = readRows(t, writer, dir)
	}
	return record
}

// takeOver checks that this checkout keeps the recorded answers. It then calls resume, compacts and erases, and returns
// its answers on the way.
func takeOver(t *testing.T, dir string, remote []string, record tableRecord, resume func(*server)) Answers {
	if remote == nil {
		readRows(t, Current, dir).AssertKept(t, record.Directory)
	}

	answers := Answers{}
	upgraded := startServer(t, Current, dir, remote)
	upgraded.describe().AssertKept(t, record.Server)
	resume(upgraded)
	upgraded.query(answers, "resumed")
	rows := readRows(t, Current, upgraded.ui)
	upgraded.stop()

	if remote == nil {
		compact(t, dir)
	}
	restarted := startServer(t, Current, dir, remote)
	readRows(t, Current, restarted.ui).AssertKept(t, rows)
	for _, filter := range []string{"Wilhelmina --allow-opaque-bodies", "user_id=user-1", "agent_instance=sidecar-2"} {
		restarted.cli(append([]string{"erase", "--yes", "--max-delete=1000", "--allow-linked"}, strings.Fields(filter)...)...)
		answers["after erase "+filter] = restarted.find("namespace=team-a")
	}
	restarted.query(answers, "erased")
	restarted.stop()
	return answers
}

// compact waits until the ended month has one file for each of the two teams.
func compact(t *testing.T, dir string) {
	compacting := startServer(t, Current, dir, nil, "--flush-interval=1s")
	compacting.await("it had merged the files of the ended month", func() bool {
		files, err := filepath.Glob(filepath.Join(dir, "requests", endedMonth.Format("month=2006-01"), "*.parquet"))
		must(t, err)
		return len(files) == 2
	})
	compacting.stop()
}
