/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Generate adds chats to a table, through the head, the flush and the compaction of the tree in which it is built.
// Sending them to a server would take several times as long, and a month of flushes would take a month. It prints
// the CPU time of the compaction.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

// flushInterval is how often a server with the default settings flushes.
const flushInterval = db.DefaultFlushInterval - time.Minute

// backlogSegmentBytes leaves a month of 100 teams in about 4,300 files, which compaction merges into 3,000.
const backlogSegmentBytes = db.DefaultSegmentBytes * 5 / 12

func main() {
	var chats traffic.Chats
	dir := flag.String("dir", "", "`directory` of the table")
	flag.IntVar(&chats.Count, "count", 0, "`number` of exchanges")
	flag.TextVar(&chats.Start, "start", time.Time{}, "`time` of the first exchange")
	flag.DurationVar(&chats.Interval, "interval", time.Second, "time between two exchanges")
	flag.IntVar(&chats.Teams, "teams", traffic.MaxTeams, "`number` of teams")
	var flushes schedule
	flag.BoolVar(&flushes.isBacklog, "backlog", false, "flush by size and merge nothing, as when a backlog arrives")
	flag.DurationVar(&flushes.openTime, "open", 0,
		"time at the end whose hourly files stay unmerged. Until then, flush once a day, which is much faster")
	flag.Parse()

	if err := generate(context.Background(), *dir, chats, flushes); err != nil {
		log.Fatal(err)
	}
}

// schedule says when the table is flushed. The zero value is the schedule of a server with the default settings.
type schedule struct {
	isBacklog bool
	openTime  time.Duration
}

// next returns the time of the flush that follows one at last. The traffic stops at end.
func (s schedule) next(last, end time.Time) time.Time {
	const day = 24 * time.Hour
	openSince := end.Add(-s.openTime)
	nextMidnight := last.Truncate(day).Add(day)
	switch {
	case s.isBacklog:
		return end
	case s.openTime == 0 || !last.Before(openSince):
		return last.Add(flushInterval)
	case nextMidnight.Before(openSince):
		return nextMidnight
	default:
		return openSince
	}
}

func generate(ctx context.Context, dir string, chats traffic.Chats, flushes schedule) (err error) {
	corpus, err := traffic.ReadCorpus(ctx)
	if err != nil {
		return err
	}
	defer runtime.KeepAlive(corpus) // It is about as large as the ballast of a server's heap.
	var clock atomic.Int64
	clock.Store(chats.Start.UnixMicro())
	database, err := db.Open(db.Options{
		Dir:          dir,
		Syncer:       fsync.None{},
		TeamBy:       traffic.TeamBy,
		SegmentBytes: math.MaxInt64, // The loop below decides when a segment is full.
		Now:          func() time.Time { return time.UnixMicro(clock.Load()) },
	})
	if err != nil {
		return fmt.Errorf("open the table: %w", err)
	}
	defer func() { err = errors.Join(err, database.Close()) }()

	var compactionCPU time.Duration
	flush := func() error {
		if err := database.Flush(ctx); err != nil {
			return fmt.Errorf("flush: %w", err)
		}
		if flushes.isBacklog {
			return nil
		}
		// The background work writes the journal that a server would have.
		if err := database.Tick(ctx, time.UnixMicro(clock.Load()).Sub(chats.Start)); err != nil {
			return fmt.Errorf("run the background work: %w", err)
		}
		before := cpuTime()
		err := database.Compact(ctx)
		compactionCPU += cpuTime() - before
		return err
	}

	var segmentBytes int64
	maxSegmentBytes := int64(db.DefaultSegmentBytes)
	if flushes.isBacklog {
		maxSegmentBytes = backlogSegmentBytes
	}
	nextFlush := flushes.next(chats.Start, chats.End())
	for x := range chats.Exchanges(corpus) {
		now := x.Time.Time()
		clock.Store(now.UnixMicro())
		isDue := !now.Before(nextFlush)
		if isDue {
			nextFlush = flushes.next(nextFlush, chats.End())
		}
		if isDue || segmentBytes >= maxSegmentBytes {
			if err := flush(); err != nil {
				return err
			}
			segmentBytes = 0
		}

		// One event has the whole row, and so needs no join.
		segmentBytes += x.SizeBytes()
		err := database.Append(ctx, &table.Event{
			Kind:       table.KindResponse,
			ID:         table.NewDigest(x.CorrelationID),
			Sequence:   uint64(x.ResponseSequence / 2),
			Time:       now,
			ReceivedAt: now,
			IsUnpaired: true,
			Exchange:   *x,
		})
		if err != nil {
			return fmt.Errorf("append: %w", err)
		}
	}

	if flushes.openTime == 0 {
		clock.Store(chats.End().AddDate(0, 0, 1).UnixMicro()) // The last day is over too.
	}
	if err := flush(); err != nil {
		return err
	}
	fmt.Print(compactionCPU)
	return nil
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // The arguments are valid.
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
