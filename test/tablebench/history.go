/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	day           = 24 * time.Hour
	historyPeriod = 30 * day
	// minHistoryCount fills the first page of the last 24 hours.
	minHistoryCount = 10_000

	// maxSegmentBytes is the uncompressed size at which the server closes a segment.
	maxSegmentBytes = 64 << 20
	rowsPerPage     = 50
	// After chartsTimeout, the UI gives up. What it has cached until then helps the next attempt.
	chartsTimeout = 20 * time.Second
	maxAttempts   = 10
	// needle is in one exchange of the first day, so a search for it reads all days.
	needle = "invoice_4711.pdf"
)

// history is a table of 30 days that ends now, with evenly spaced chats. Ingesting it would take hours, so its files
// are written directly.
type history struct {
	chats chats
	count int
	start time.Time
}

func (h history) interval() time.Duration {
	return historyPeriod / time.Duration(h.count)
}

func (h history) exchange(index int) *table.Exchange {
	x := h.chats.exchange(index, h.start.Add(time.Duration(index)*h.interval()))
	if index == h.count/50 {
		x.Response = strings.Replace(x.Response, x.Output, needle, 1)
		x.Output = needle
	}
	return x
}

// countSince returns the number of exchanges since a time, give or take one.
func (h history) countSince(since time.Time) int {
	return h.count - int(max(since.Sub(h.start), 0)/h.interval())
}

func (h history) measure(ctx context.Context, b build, dir string) ([]figure, error) {
	h.start = time.Now().Add(-historyPeriod)
	if err := writeBlocks(ctx, h, dir); err != nil {
		return nil, fmt.Errorf("write files: %w", err)
	}
	return h.measurePages(ctx, b, dir)
}

func (h history) measurePages(ctx context.Context, b build, dir string) ([]figure, error) {
	if rows := countRows(dir); rows != int64(h.count) {
		return nil, fmt.Errorf("the files have %d rows, want %d", rows, h.count)
	}
	figures := []figure{{name: "Parquet files", value: float64(sumSizes(dir, ".parquet")) / megabyte, unit: "MB"}}

	// Each list of pages gets a new server, whose caches are cold. The kernel's page cache is not.
	var peakMemoryBytes int64
	for _, pages := range [][]page{
		{listPage("24 h", "since=24h", rowsPerPage), h.chartsPage("24 h", day)},
		{listPage("30 d", "since=30d", rowsPerPage), h.chartsPage("30 d", historyPeriod)},
		{listPage("text search in 30 d", "since=30d&text="+needle, 1)},
	} {
		used, err := b.withServer(ctx, dir, func(s *server) error {
			for _, p := range pages {
				figures = append(figures, p.load(ctx, s, "cold")...)
			}
			if err := s.waitUntilIdle(ctx); err != nil {
				return err
			}
			for _, p := range pages {
				figures = append(figures, p.load(ctx, s, "repeated")...)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		peakMemoryBytes = max(peakMemoryBytes, used.peakMemoryBytes)
	}
	return append(figures, figure{name: "peak memory", value: float64(peakMemoryBytes) / mebibyte, unit: "MiB"}), nil
}

// page is a page of the web UI.
type page struct {
	name, path string
	// check returns an error if the HTML, which was requested at the given time, is not the full result.
	check func(html string, requested time.Time) error
}

// load returns the wall time of the page, and the CPU time that the server used meanwhile.
func (p page) load(ctx context.Context, s *server, state string) []figure {
	cpuBefore, start := s.cpuTime(), time.Now()
	var err error
	for range maxAttempts {
		requested := time.Now()
		var html string
		if html, err = get(ctx, s.uiURL+p.path); err == nil {
			err = p.check(html, requested)
		}
		if err == nil || time.Since(requested) < chartsTimeout {
			break
		}
		log.Printf("%s timed out; the figure includes the next attempt", p.name)
	}
	wall, cpu := time.Since(start), s.cpuTime()-cpuBefore
	return []figure{
		{name: p.name + ", " + state + ": wall", value: milliseconds(wall), unit: "ms", err: err},
		{name: p.name + ", " + state + ": CPU", value: milliseconds(cpu), unit: "ms", err: err},
	}
}

func listPage(name, query string, wantRows int) page {
	return page{name: "first rows, " + name, path: "/?" + query, check: func(html string, _ time.Time) error {
		if rows := strings.Count(html, `class="row-input"`); rows != wantRows {
			return fmt.Errorf("the list has %d rows, want %d", rows, wantRows)
		}
		return nil
	}}
}

var chartTooltip = regexp.MustCompile(`(?m)^(\d+) requests?, \d+ failure`)

func (h history) chartsPage(name string, period time.Duration) page {
	path := fmt.Sprintf("/charts?_tokens_by=team&since=%dh", period/time.Hour)
	return page{name: "charts, " + name, path: path, check: func(html string, requested time.Time) error {
		total := 0
		for _, match := range chartTooltip.FindAllStringSubmatch(html, -1) {
			requests, _ := strconv.Atoi(match[1])
			total += requests
		}
		// The charts of requests and of tokens have the same tooltips.
		total /= 2

		// The server read its clock at some time during the request, and its first bar may begin before the period.
		maxStep := period / 24
		least, most := h.countSince(time.Now().Add(-period))-1, h.countSince(requested.Add(-period-maxStep))+1
		if total < least || total > most {
			return fmt.Errorf("the charts show %d requests, want %d to %d", total, least, most)
		}
		return nil
	}}
}

// writeBlocks writes what the server would have flushed: one block for each hour and team.
func writeBlocks(ctx context.Context, h history, dir string) error {
	var segment table.Rows
	var segmentBytes int64
	for i := range h.count {
		x := h.exchange(i)
		segment = append(segment, x)
		segmentBytes += x.SizeBytes()

		isDue := x.Time.Time().Add(h.interval()).Sub(segment[0].Time.Time()) >= time.Hour
		if isDue || segmentBytes >= maxSegmentBytes || i == h.count-1 {
			if err := flushSegment(ctx, segment, dir); err != nil {
				return err
			}
			segment, segmentBytes = nil, 0
		}
	}
	return nil
}

func flushSegment(ctx context.Context, segment table.Rows, dir string) error {
	plans, err := block.PlanFlush(ctx, segment, "", uuid.Must(uuid.NewV7()))
	if err != nil {
		return err
	}
	for _, plan := range plans {
		err := writeFile(filepath.Join(dir, plan.Name.String()), func(output io.Writer) error {
			return block.Write(ctx, output, segment, plan.Rows)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func writeFile(path string, write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriter(file)
	return errors.Join(write(buffered), buffered.Flush(), file.Close())
}
