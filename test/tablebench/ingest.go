/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	megabyte = 1e6
	mebibyte = 1 << 20

	eventTypePrefix = "io.kubeflow.serving.inference."

	// chatSenders is the number of events in flight. Those that arrive together share an fsync.
	chatSenders = 64
)

// sessionsWorkload ingests and searches the sessions of coding agents.
type sessionsWorkload struct {
	text string
}

func (w sessionsWorkload) measure(ctx context.Context, b build, dir string) ([]figure, error) {
	result, err := ingest(ctx, b, dir, agentSessions(w.text), sessionCount)
	if err != nil {
		return nil, err
	}
	// Turn 150 of session 3 names this file, and every later turn repeats it.
	searchCPU, err := find(ctx, b, dir, "file_3_150.go", sessionTurns-150)
	if err != nil {
		return nil, err
	}
	return []figure{
		{name: "Parquet files", value: float64(result.parquetBytes) / megabyte, unit: "MB"},
		{name: "whole directory, peak", value: float64(result.peakBytes) / megabyte, unit: "MB"},
		{name: "whole directory, at the end", value: float64(result.finalBytes) / megabyte, unit: "MB"},
		{name: "CPU to ingest and flush", value: result.cpu.Seconds(), unit: "s"},
		{name: "peak memory", value: float64(result.peakMemoryBytes) / mebibyte, unit: "MiB"},
		{name: "CPU to find a file name", value: milliseconds(searchCPU), unit: "ms"},
	}, nil
}

// chatsWorkload ingests exchanges of 1 KB.
type chatsWorkload struct {
	chats chats
	count int
}

func (w chatsWorkload) measure(ctx context.Context, b build, dir string) ([]figure, error) {
	bodyBytes := 0
	exchanges := func(yield func(*table.Exchange) bool) {
		for i := range w.count {
			x := w.chats.exchange(i, time.Now())
			bodyBytes += len(x.Request) + len(x.Response)
			if !yield(x) {
				return
			}
		}
	}
	result, err := ingest(ctx, b, dir, exchanges, chatSenders)
	if err != nil {
		return nil, err
	}
	count := float64(w.count)
	meanBodyBytes := float64(bodyBytes) / count

	// The server receives and parses an event of an unknown type, and then ignores it.
	receiving, err := b.withServer(ctx, dir, func(s *server) error {
		_, err := send(ctx, s.eventsURL, "com.example.ignored.", exchanges, chatSenders)
		return err
	})
	if err != nil {
		return nil, err
	}
	return []figure{
		{name: "bodies per exchange", value: meanBodyBytes, unit: "B"},
		{name: "CPU per exchange", value: float64(result.cpu.Microseconds()) / count, unit: "µs"},
		{name: "the same without HTTP", value: float64((result.cpu - receiving.cpu).Microseconds()) / count, unit: "µs"},
		{name: "Parquet per million exchanges", value: float64(result.parquetBytes) / count, unit: "MB"},
		{name: "whole directory, peak", value: float64(result.peakBytes) / megabyte, unit: "MB"},
		{name: "peak memory", value: float64(result.peakMemoryBytes) / mebibyte, unit: "MiB"},
	}, nil
}

type ingestResult struct {
	usage
	parquetBytes int64
	// peakBytes and finalBytes are sizes of the whole directory.
	peakBytes, finalBytes int64
}

// ingest sends exchanges to a server, and returns once each of them is a row of a Parquet file.
func ingest(
	ctx context.Context, b build, dir string, exchanges iter.Seq[*table.Exchange], senders int,
) (ingestResult, error) {
	var result ingestResult
	watchCtx, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	peakBytes := make(chan int64, 1)
	go func() { peakBytes <- watchSize(watchCtx, dir) }()

	var sent int64
	// The server flushes when it shuts down.
	used, err := b.withServer(ctx, dir, func(s *server) (err error) {
		sent, err = send(ctx, s.eventsURL, eventTypePrefix, exchanges, senders)
		return err
	})
	if err != nil {
		return result, err
	}
	if rows := countRows(dir); rows != sent {
		return result, fmt.Errorf("the files have %d rows, want %d", rows, sent)
	}

	stopWatching()
	result.usage = used
	result.parquetBytes = sumSizes(dir, ".parquet")
	result.finalBytes = sumSizes(dir, "")
	result.peakBytes = max(<-peakBytes, result.finalBytes)
	return result, nil
}

// send posts both events of each exchange, and returns the number of exchanges.
func send(
	ctx context.Context, url, typePrefix string, exchanges iter.Seq[*table.Exchange], senders int,
) (int64, error) {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(senders)
	var count int64
	for x := range exchanges {
		if groupCtx.Err() != nil {
			break
		}
		count++
		group.Go(func() error {
			if err := postEvent(groupCtx, url, typePrefix, x, table.KindRequest); err != nil {
				return err
			}
			return postEvent(groupCtx, url, typePrefix, x, table.KindResponse)
		})
	}
	return count, errors.Join(group.Wait(), ctx.Err())
}

// postEvent sends one event of an exchange in binary content mode, as the agent does.
func postEvent(ctx context.Context, url, typePrefix string, x *table.Exchange, kind table.EventKind) error {
	attributes := map[string]any{
		"specversion":          "1.0",
		"id":                   x.CorrelationID + "-" + string(kind),
		"type":                 typePrefix + string(kind),
		"source":               x.Source,
		"subject":              x.Path,
		"correlationid":        x.CorrelationID,
		"namespace":            x.Namespace,
		"inferenceservicename": x.Service,
		"agentinstance":        x.Agent,
		"team":                 x.Metadata["team"],
	}
	body, sentAt, sequence := x.Request, x.Time.Time(), x.RequestSequence
	if kind == table.KindRequest {
		attributes["httpmethod"] = x.Method
		attributes["genairequestmodel"] = x.RequestModel
	} else {
		body, sequence = x.Response, x.ResponseSequence
		sentAt = sentAt.Add(time.Duration(*x.DurationMS) * time.Millisecond)
		attributes["statuscode"] = x.Status
		attributes["durationms"] = *x.DurationMS
		attributes["genairesponsemodel"] = x.Model
		attributes["genaiinputtokens"] = *x.InputTokens
		attributes["genaioutputtokens"] = *x.OutputTokens
		attributes["genaifinishreasons"] = x.FinishReason
	}
	attributes["time"] = sentAt.Format(time.RFC3339Nano)
	attributes["agentsequence"] = fmt.Sprintf("%012d", sequence)

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", jsonType)
	for name, value := range attributes {
		request.Header.Set("Ce-"+name, fmt.Sprint(value))
	}
	_, err = do(request)
	return err
}

// findSummary captures the number of matches, including the turns that find omits because they resend the text.
var findSummary = regexp.MustCompile(`(?m)^\d+ of (\d+) exchanges`)

// find runs "sidenote find" on a directory, checks the number of hits, and returns its CPU time.
func find(ctx context.Context, b build, dir, text string, wantHits int) (time.Duration, error) {
	cmd := exec.CommandContext(ctx, b.binary, "find", "--from", dir, "--limit=0", text)
	var summary strings.Builder
	cmd.Stderr = &summary
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("find: %w: %s", err, &summary)
	}
	if match := findSummary.FindStringSubmatch(summary.String()); match == nil || match[1] != strconv.Itoa(wantHits) {
		return 0, fmt.Errorf("find printed %q, want %d exchanges", &summary, wantHits)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// countRows counts the rows in the readable Parquet files of a table.
func countRows(dir string) int64 {
	var rows int64
	paths, _ := filepath.Glob(filepath.Join(dir, "day=*", "*.parquet"))
	for _, path := range paths {
		rows += countFileRows(path)
	}
	return rows
}

func countFileRows(path string) int64 {
	file, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return 0
	}
	footer, err := parquet.OpenFile(file, info.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return 0
	}
	return footer.NumRows()
}

// watchSize samples the size of a directory until ctx is done, and returns the largest.
func watchSize(ctx context.Context, dir string) int64 {
	var peak int64
	for ctx.Err() == nil {
		peak = max(peak, sumSizes(dir, ""))
		time.Sleep(pollInterval)
	}
	return peak
}

// sumSizes sums the sizes of the files whose names have a suffix. It skips those that disappear meanwhile.
func sumSizes(dir, suffix string) int64 {
	var total int64
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && strings.HasSuffix(path, suffix) {
			if info, err := entry.Info(); err == nil {
				total += info.Size()
			}
		}
		return nil
	})
	return total
}

func milliseconds(duration time.Duration) float64 {
	return float64(duration) / float64(time.Millisecond)
}
