/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	// These are the numbers of events in flight. Those that arrive together share an fsync.
	chatSenders    = 64
	sessionSenders = 5
)

// measureIngest sends a tenth of a busy day.
func (b *bench) measureIngest(ctx context.Context) (figures, error) {
	chats := b.busyDay(0)
	chats.Count /= 10
	dir := filepath.Join(b.dir, "ingest")
	defer os.RemoveAll(dir)
	used, err := b.ingest(ctx, dir, chats.Exchanges(b.corpus), chatSenders)
	if err != nil {
		return nil, err
	}
	return figures{
		ingestCPU:    float64(used.cpu.Microseconds()) / float64(chats.Count),
		ingestMemory: used.peakMebibytes(),
	}, nil
}

// measureSessions sends about 320 MB of requests twice: as many sessions, of which a segment has few turns, and as a
// few long ones.
func (b *bench) measureSessions(ctx context.Context) (figures, error) {
	many, manyMegabytes, err := b.ingestSessions(ctx, traffic.Sessions{Count: 100, Turns: 10, TaskBytes: 260_000})
	if err != nil {
		return nil, err
	}
	long, longMegabytes, err := b.ingestSessions(ctx, traffic.Sessions{Count: 5, Turns: 200})
	if err != nil {
		return nil, err
	}
	return figures{
		manySessionsSize:   manyMegabytes,
		manySessionsCPU:    many.cpu.Seconds(),
		manySessionsMemory: many.peakMebibytes(),
		longSessionsSize:   longMegabytes,
		longSessionsCPU:    long.cpu.Seconds(),
		longSessionsMemory: long.peakMebibytes(),
	}, nil
}

// ingestSessions returns the usage of the ingest and the compaction, and the size of the table afterwards.
func (b *bench) ingestSessions(ctx context.Context, sessions traffic.Sessions) (usage, float64, error) {
	sessions.Start = firstDay
	dir := filepath.Join(b.dir, "sessions")
	defer os.RemoveAll(dir)
	used, err := b.ingest(ctx, dir, sessions.Exchanges(b.corpus), sessionSenders)
	if err != nil {
		return usage{}, 0, err
	}

	// After a restart, the server compacts the days that are over.
	compaction, err := b.withServer(ctx, dir, func(*server) error {
		return poll(ctx, func() bool { return len(parquetFiles(dir)) == 1 })
	})
	used.cpu += compaction.cpu
	used.peakMemoryBytes = max(used.peakMemoryBytes, compaction.peakMemoryBytes)
	return used, tableMegabytes(dir), err
}

// ingest sends exchanges to a new table, and shuts its server down, which flushes them.
func (b *bench) ingest(ctx context.Context, dir string, xs iter.Seq[*table.Exchange], senders int) (usage, error) {
	if err := os.RemoveAll(dir); err != nil {
		return usage{}, err
	}
	var sent int64
	used, err := b.withServer(ctx, dir, func(s *server) (err error) {
		if sent, err = send(ctx, s.eventsURL, xs, senders); err != nil {
			return err
		}
		// A shutdown has too little time for a backlog of full segments.
		return s.waitUntilIdle(ctx)
	})
	if err != nil {
		return usage{}, err
	}
	if rows := countRows(dir); rows != sent {
		return usage{}, fmt.Errorf("the files have %d rows, want %d", rows, sent)
	}
	return used, nil
}

// countPartitions counts the combinations of a day and a team that have an exchange.
func countPartitions(exchanges iter.Seq[*table.Exchange]) int {
	partitions := map[string]bool{}
	for x := range exchanges {
		partitions[x.Time.Time().UTC().Format(time.DateOnly)+x.Team(traffic.TeamBy)] = true
	}
	return len(partitions)
}

// send posts both events of each exchange, and returns the number of exchanges.
func send(ctx context.Context, url string, exchanges iter.Seq[*table.Exchange], senders int) (int64, error) {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(senders)
	var count int64
	for x := range exchanges {
		if groupCtx.Err() != nil {
			break
		}
		count++
		group.Go(func() error {
			if err := postEvent(groupCtx, url, x, table.KindRequest); err != nil {
				return err
			}
			return postEvent(groupCtx, url, x, table.KindResponse)
		})
	}
	return count, errors.Join(group.Wait(), ctx.Err())
}

func postEvent(ctx context.Context, url string, x *table.Exchange, kind table.EventKind) error {
	request, err := traffic.NewEventRequest(ctx, url, x, kind)
	if err != nil {
		return err
	}
	_, err = do(request)
	return err
}
