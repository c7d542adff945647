/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	day = 24 * time.Hour
	// busyInterval is the time between two exchanges at a billion a month.
	busyInterval = 30 * day / 1_000_000_000
	// quietInterval is the same at 300,000 a month.
	quietInterval = 30 * day / 300_000

	rowsPerPage = 50

	// compactionSuffix follows the path of a table in that of the file that has the CPU time of its compaction.
	compactionSuffix = ".compaction"
)

// firstDay is fixed, so that generated tables can be reused. It is in the past, so that its days are compacted.
var firstDay = time.Date(2026, time.November, 1, 0, 0, 0, 0, time.UTC)

func (b *bench) month() traffic.Chats {
	return traffic.Chats{Count: b.rows * 3 / 10, Start: firstDay, Interval: quietInterval, Teams: traffic.MaxTeams}
}

func (b *bench) busyDay(index int) traffic.Chats {
	start := firstDay.AddDate(0, 0, index)
	return traffic.Chats{Count: b.rows, Start: start, Interval: busyInterval, Teams: traffic.MaxTeams}
}

// ensureTable returns the directory of a table of chats, which it generates unless an earlier turn has.
func (b *bench) ensureTable(ctx context.Context, name string, chats traffic.Chats, flags ...string) (string, error) {
	dir := filepath.Join(b.dir, name)
	return dir, b.generate(ctx, dir, chats, flags...)
}

// measureMonth measures 30 quiet days, whose flushes leave many small files.
func (b *bench) measureMonth(ctx context.Context) (figures, error) {
	chats := b.month()
	dir, err := b.ensureTable(ctx, "month", chats)
	if err != nil {
		return nil, err
	}
	files := float64(len(parquetFiles(dir)))
	result := figures{
		monthFiles:     files / float64(countPartitions(chats.Exchanges(b.corpus))),
		monthFileCount: files,
		monthSize:      tableMegabytes(dir) * 1e6 / float64(chats.Count),
	}

	used, err := b.withServer(ctx, dir, func(s *server) error {
		if err := s.waitUntilIdle(ctx); err != nil {
			return err
		}
		return loadFirstPage(ctx, s)
	})
	if err != nil {
		return result, err
	}
	result[monthFirstPage] = used.cpu.Seconds()

	used, err = b.measureQuery(ctx, dir, func(s *server) error { return loadCharts(ctx, s, chats.End(), chats.Count) })
	if err != nil {
		return result, err
	}
	result[monthChart] = used.cpu.Seconds()
	return result, nil
}

// measureThreeTeams measures the size of the same month with three teams, whose files are larger.
func (b *bench) measureThreeTeams(ctx context.Context) (figures, error) {
	chats := b.month()
	chats.Teams = 3
	dir, err := b.ensureTable(ctx, "three-teams", chats)
	if err != nil {
		return nil, err
	}
	return figures{threeTeamsSize: tableMegabytes(dir) * 1e6 / float64(chats.Count)}, nil
}

// measureDay measures one busy day, whose flushes leave large files.
func (b *bench) measureDay(ctx context.Context) (figures, error) {
	dir, err := b.ensureTable(ctx, "day", b.busyDay(0))
	if err != nil {
		return nil, err
	}
	saved, err := os.ReadFile(dir + compactionSuffix)
	if err != nil {
		return nil, err
	}
	compactionCPU, err := time.ParseDuration(string(saved))
	if err != nil {
		return nil, fmt.Errorf("read the CPU time of the compaction: %w", err)
	}
	result, err := b.measureBusyDays(ctx, dir, 1, "")
	result[dayCompaction] = float64(compactionCPU.Microseconds()) / float64(b.rows)
	result[daySize] = tableMegabytes(dir)
	return result, err
}

// measureBusyDays measures queries that concern all days of a table. It adds a suffix to the names of the figures.
func (b *bench) measureBusyDays(ctx context.Context, dir string, days int, suffix string) (figures, error) {
	result := figures{}
	word, id := b.busyDay(0).Needle()
	until := b.busyDay(days - 1).End()
	for name, query := range map[string]func(*server) error{
		daySearch: func(s *server) error { return b.findOne(ctx, s, id, "find", strings.ToLower(word)) },
		dayLookup: func(s *server) error { return b.findOne(ctx, s, id, "find", "id="+id) },
		dayChart:  func(s *server) error { return loadCharts(ctx, s, until, days*b.rows) },
	} {
		used, err := b.measureQuery(ctx, dir, query)
		if err != nil {
			return result, err
		}
		result[name+suffix] = used.cpu.Seconds()
		result[dayMemory+suffix] = max(result[dayMemory+suffix], used.peakMebibytes())
	}
	return result, nil
}

// measureYear measures a server's memory while it flushes one exchange, and finds it among those of the last five
// minutes. The year consists of twelve copies of the month, whose rows have the times of that month.
func (b *bench) measureYear(ctx context.Context) (figures, error) {
	month, err := b.ensureMerged(ctx)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(b.dir, "year-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	for years := range 12 {
		if err := linkShifted(ctx, month, dir, -years); err != nil {
			return nil, err
		}
	}
	files := len(parquetFiles(dir))

	now := traffic.Chats{Count: 1, Start: time.Now().UTC(), Interval: time.Second, Teams: 1}
	_, id := now.Needle()
	used, err := b.withServer(ctx, dir, func(s *server) error {
		if _, err := send(ctx, s.eventsURL, now.Exchanges(b.corpus), 1); err != nil {
			return err
		}
		isFlushed := func() bool { return len(parquetFiles(dir)) > files }
		if err := poll(ctx, isFlushed); err != nil {
			return fmt.Errorf("wait for the flush: %w", err)
		}
		return b.findOne(ctx, s, id, "find", "--since", now.Start.Add(-5*time.Minute).Format(time.RFC3339))
	}, "--flush-interval=5s")
	if err != nil {
		return nil, err
	}
	result := figures{yearMemory: used.peakMebibytes(), yearFiles: float64(len(parquetFiles(dir)))}

	used, err = b.withServer(ctx, dir, func(s *server) error {
		word, id := b.month().Needle()
		output, _, err := execute(ctx, b.program("sidenote"), "find", word, "--output=json", "--from", s.uiURL)
		if err == nil && !strings.Contains(output, id) {
			return fmt.Errorf("the search for %s printed %.200q, want exchange %s", word, output, id)
		}
		return err
	})
	if err != nil {
		return result, err
	}
	result[yearSearch], result[yearSearchMemory] = used.cpu.Seconds(), used.peakMebibytes()

	var responseID string
	for x := range now.Exchanges(b.corpus) {
		responseID = x.ResponseID
	}
	used, err = b.measureQuery(ctx, dir, func(s *server) error {
		_, _, err := execute(ctx, b.program("sidenote"), "score", responseID, "helpful=1", "--from", s.uiURL)
		return err
	})
	result[yearScore] = used.cpu.Seconds()
	return result, err
}

// linkShifted links the partitions of a table that begins at firstDay into dir, under the dates of another year.
func linkShifted(ctx context.Context, source, dir string, years int) error {
	if err := os.MkdirAll(requestsDir(dir), 0o700); err != nil {
		return err
	}
	shift := strings.NewReplacer(fmt.Sprint("=", firstDay.Year()), fmt.Sprint("=", firstDay.Year()+years))
	for _, partition := range glob(requestsDir(source), "*") {
		link := filepath.Join(requestsDir(dir), shift.Replace(filepath.Base(partition)))
		if err := linkTree(ctx, partition, link); err != nil {
			return err
		}
	}
	return nil
}

// findOne runs a command of sidenote against a server. It must print only the exchange with a correlation ID.
func (b *bench) findOne(ctx context.Context, s *server, id string, args ...string) error {
	output, _, err := execute(ctx, b.program("sidenote"), append(args, "--output=json", "--from", s.uiURL)...)
	if err != nil {
		return err
	}
	if strings.Count(output, `"correlation_id"`) != 1 || !strings.Contains(output, id) {
		return fmt.Errorf("sidenote %s printed %.200q, want only exchange %s", args[0], output, id)
	}
	return nil
}

func loadFirstPage(ctx context.Context, s *server) error {
	html, err := get(ctx, s.uiURL)
	if err != nil {
		return err
	}
	if rows := strings.Count(html, `class="row-input"`); rows != rowsPerPage {
		return fmt.Errorf("the first page has %d rows, want %d", rows, rowsPerPage)
	}
	return nil
}

// measureQuery returns the CPU time of the first query of a server, without that of its start, and its peak memory.
func (b *bench) measureQuery(ctx context.Context, dir string, query func(*server) error) (usage, error) {
	var cpu time.Duration
	used, err := b.withServer(ctx, dir, func(s *server) error {
		if err := s.waitUntilIdle(ctx); err != nil {
			return err
		}
		before := s.cpuTime()
		err := query(s)
		cpu = s.cpuTime() - before
		return err
	})
	used.cpu = cpu
	return used, err
}

// stepRequests captures the number of requests in a row of the table below the charts.
var stepRequests = regexp.MustCompile(`</a></td>\s*<td>([\d,]+)</td>`)

// loadCharts loads the charts of requests, latency and tokens by team, from firstDay on.
func loadCharts(ctx context.Context, s *server, until time.Time, wantRequests int) error {
	query := url.Values{
		"_tokens_by": {traffic.TeamBy},
		"since":      {firstDay.Format(time.RFC3339)},
		"until":      {until.Add(time.Second - 1).Format(time.RFC3339)},
	}
	html, err := get(ctx, s.uiURL+"/charts?"+query.Encode())
	if err != nil {
		return err
	}
	total := 0
	for _, match := range stepRequests.FindAllStringSubmatch(html, -1) {
		requests, _ := strconv.Atoi(strings.ReplaceAll(match[1], ",", ""))
		total += requests
	}
	if total != wantRequests {
		return fmt.Errorf("the charts show %d requests, want %d", total, wantRequests)
	}
	return nil
}
