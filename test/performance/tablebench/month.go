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

// isMerged reports whether a table's state lists nothing as uncompacted.
func isMerged(dir string) bool {
	state, err := os.ReadFile(filepath.Join(dir, "state.json"))
	return err == nil && !strings.Contains(string(state), "uncompacted")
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

// personCondition selects a user who has personRows rows, all in one calendar month.
func personCondition(chats traffic.Chats) string {
	times := map[string][]time.Time{}
	for user, at := range chats.Users() {
		times[user] = append(times[user], at)
	}
	maps.DeleteFunc(times, func(_ string, own []time.Time) bool {
		return len(own) != personRows || own[0].Format("2006-01") != own[personRows-1].Format("2006-01")
	})
	return "user_id=" + slices.Sorted(maps.Keys(times))[0]
}

// measureSearch measures the searches of a month that match in few files or none.
func (b *bench) measureSearch(ctx context.Context) (figures, error) {
	dir, err := b.ensureMerged(ctx)
	if err != nil {
		return nil, err
	}
	person := personCondition(b.month())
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

// measureErase erases a person and the first three days from the month, and those days from a table of twice the size.
func (b *bench) measureErase(ctx context.Context) (figures, error) {
	month := b.month()
	until := "--until=" + month.Start.Add(month.End().Sub(month.Start)/10).Format(time.RFC3339)

	person, err := b.erase(ctx, 1, personRows, personCondition(month), "--allow-anonymous=all")
	if err != nil {
		return nil, err
	}
	period, err := b.erase(ctx, 1, month.Count/10, until)
	if err != nil {
		return nil, err
	}
	doubled, err := b.erase(ctx, 2, month.Count/10, until)
	return figures{erasePerson: person, erasePeriod: period, eraseGrowth: doubled / period}, err
}

// erase returns the seconds of CPU time that the server and the command take to erase from copies of the month.
func (b *bench) erase(ctx context.Context, copies, wantRows int, args ...string) (float64, error) {
	merged, err := b.ensureMerged(ctx)
	if err != nil {
		return 0, err
	}
	dir, err := b.copyTable(ctx, merged)
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	for years := 1; years < copies; years++ {
		if err := linkShifted(ctx, merged, dir, years); err != nil {
			return 0, err
		}
	}

	args = append([]string{"erase", "--yes"}, args...)
	before := countRows(dir)
	var commandCPU time.Duration
	used, err := b.measureQuery(ctx, dir, func(s *server) (err error) {
		_, commandCPU, err = execute(ctx, b.program("sidenote"), append(args, "--from", s.uiURL)...)
		return err
	})
	if erased := before - countRows(dir); err == nil && erased != int64(wantRows) {
		return 0, fmt.Errorf("sidenote %s deleted %d rows, want %d", args, erased, wantRows)
	}
	return (used.cpu + commandCPU).Seconds(), err
}
