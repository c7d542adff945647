/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	absentWord = "zebrafish"
	personRows = 6
)

// copyTable returns a copy of a table, which the caller must remove.
func (b *bench) copyTable(ctx context.Context, source string) (string, error) {
	dir, err := os.MkdirTemp(b.dir, "copy-")
	if err != nil {
		return "", err
	}
	_, _, err = execute(ctx, "cp", "-a", source+"/.", dir)
	return dir, err
}

// ensureMerged returns the directory of the month that measureMerge leaves.
func (b *bench) ensureMerged(ctx context.Context) (dir string, err error) {
	if dir = filepath.Join(b.dir, "merged"); !exists(dir) {
		_, err = b.measureMerge(ctx)
	}
	return dir, err
}

// isMerged reports whether a table has one file for each team and day.
func isMerged(dir string) bool {
	files, partitions := parquetFiles(dir), map[string]bool{}
	for _, path := range files {
		name, _ := block.ParseName(strings.TrimPrefix(path, requestsDir(dir)+"/")) // The table has named the file.
		partitions[name.Partition()] = true
	}
	return len(partitions) == len(files)
}

// measureMerge searches once a second while a server merges a month's backlog, and then a few more times.
func (b *bench) measureMerge(ctx context.Context) (figures, error) {
	const searchesAfterwards = 5

	backlog, err := b.ensureTable(ctx, "backlog", b.month(), "-backlog")
	if err != nil {
		return nil, err
	}
	dir, err := b.copyTable(ctx, backlog)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	var during, afterwards []float64
	_, err = b.withServer(ctx, dir, func(s *server) error {
		for len(afterwards) < searchesAfterwards {
			samples := &during
			if len(during) > 0 && isMerged(dir) {
				samples = &afterwards
			}
			start := time.Now()
			if err := b.findRows(ctx, s, 0, absentWord); err != nil {
				return err
			}
			*samples = append(*samples, time.Since(start).Seconds())
			time.Sleep(time.Second)
		}
		return s.waitUntilIdle(ctx)
	})
	if err != nil {
		return nil, err
	}
	result := figures{
		mergeFiles:      float64(len(parquetFiles(backlog))),
		mergeMedian:     median(during),
		mergeSlowest:    slices.Max(during),
		mergeAfterwards: median(afterwards),
		mergeRatio:      slices.Max(during) / median(afterwards),
	}
	if merged := filepath.Join(b.dir, "merged"); !exists(merged) {
		err = os.Rename(dir, merged)
	}
	return result, err
}

// findRows runs sidenote find against a server, and checks the number of rows.
func (b *bench) findRows(ctx context.Context, s *server, want int, condition string) error {
	output, _, err := execute(ctx, b.program("sidenote"), "find", condition, "--output=json", "--from", s.uiURL)
	if got := strings.Count(output, `"correlation_id"`); err == nil && got != want {
		return fmt.Errorf("sidenote find %s printed %d rows, want %d", condition, got, want)
	}
	return err
}

// personCondition selects a user who has personRows rows in the month.
func personCondition(month traffic.Chats, corpus *traffic.Corpus) string {
	rows := map[string]int{}
	for x := range month.Exchanges(corpus) {
		rows[x.UserID]++
	}
	maps.DeleteFunc(rows, func(_ string, count int) bool { return count != personRows })
	return "user_id=" + slices.Sorted(maps.Keys(rows))[0]
}

// measureSearch measures the searches of a month that match in few files or none.
func (b *bench) measureSearch(ctx context.Context) (figures, error) {
	dir, err := b.ensureMerged(ctx)
	if err != nil {
		return nil, err
	}
	person := personCondition(b.month(), b.corpus)
	result := figures{searchFiles: float64(len(parquetFiles(dir)))}
	for name, search := range map[string]struct {
		condition string
		rows      int
	}{searchWord: {absentWord, 0}, searchID: {"id=absent", 0}, searchUser: {person, personRows}} {
		used, err := b.measureQuery(ctx, dir, func(s *server) error {
			return b.findRows(ctx, s, search.rows, search.condition)
		})
		if err != nil {
			return result, err
		}
		result[name] = used.cpu.Seconds()
	}
	return result, nil
}

// measurePeers searches the current build's month for the absent word with ClickHouse and DuckDB.
func (b *bench) measurePeers(ctx context.Context) (figures, error) {
	if b.name != current {
		return figures{}, nil
	}
	dir, err := b.ensureMerged(ctx)
	if err != nil {
		return nil, err
	}
	output, _, err := execute(ctx, "python3", "-B", "test/performance/tablebench/peers.py", requestsDir(dir), absentWord)
	if err != nil {
		return nil, err
	}
	var seconds struct{ ClickHouse, DuckDB float64 }
	err = json.Unmarshal([]byte(output[strings.LastIndex(output, "\n")+1:]), &seconds)
	return figures{searchClickHouse: seconds.ClickHouse, searchDuckDB: seconds.DuckDB}, err
}

// measureErase erases a person from the month, and the first three days from the month and from its first half.
func (b *bench) measureErase(ctx context.Context) (figures, error) {
	month := b.month()
	days := int(month.End().Sub(month.Start) / day)
	until := "--until=" + month.Start.Add(month.End().Sub(month.Start)/10).Format(time.RFC3339)

	person, err := b.erase(ctx, days, personRows, personCondition(month, b.corpus))
	if err != nil {
		return nil, err
	}
	half, err := b.erase(ctx, days/2, month.Count/10, until)
	if err != nil {
		return nil, err
	}
	whole, err := b.erase(ctx, days, month.Count/10, until)
	return figures{erasePerson: person, erasePeriod: whole, eraseGrowth: whole / half}, err
}

// erase returns the seconds of CPU time that the server and the command take to erase from the month's first days.
func (b *bench) erase(ctx context.Context, days, wantRows int, condition string) (float64, error) {
	merged, err := b.ensureMerged(ctx)
	if err != nil {
		return 0, err
	}
	dir, err := b.copyTable(ctx, merged)
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	for _, later := range glob(requestsDir(dir), "day=*")[max(days, 1):] {
		if err := os.RemoveAll(later); err != nil {
			return 0, err
		}
	}

	args, err := eraseArgs(ctx, b.program("sidenote"), condition)
	if err != nil {
		return 0, err
	}
	before := countRows(dir)
	var commandCPU time.Duration
	used, err := b.measureQuery(ctx, dir, func(s *server) (err error) {
		_, commandCPU, err = execute(ctx, b.program("sidenote"), append(args, "--from", s.uiURL)...)
		return err
	})
	if erased := before - countRows(dir); err == nil && erased != int64(wantRows) {
		return 0, fmt.Errorf("sidenote erase %s deleted %d rows, want %d", condition, erased, wantRows)
	}
	return (used.cpu + commandCPU).Seconds(), err
}

// eraseArgs returns the arguments of an erasure that exits with 0. An older build lacks --allow-anonymous.
func eraseArgs(ctx context.Context, program, condition string) ([]string, error) {
	args := []string{"erase", condition, "--yes"}
	help, _, err := execute(ctx, program, "erase", "--help")
	if strings.HasPrefix(condition, "user_id=") && strings.Contains(help, "--allow-anonymous") {
		args = append(args, "--allow-anonymous=all")
	}
	return args, err
}
