/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// serversDir is the journal's directory of serverStatus objects, each named SHARD.json.
	serversDir = "servers/"
	// statusesPerFlush is how often an idle server writes its status within one flush interval.
	statusesPerFlush = 10
	// maxVolumeDays bounds the days that are marked as incomplete after the loss of a volume, in case a clock was wrong.
	maxVolumeDays = 1000
)

// serverStatus says how far a server has flushed. Other servers read it to compute the watermark. If the server's disk
// (its volume) is replaced, the server reads its own last status to learn which days may have lost events.
type serverStatus struct {
	journalHeader
	Shard int `json:"shard"`
	// Time is when the status was written.
	Time time.Time `json:"time"`
	// Owner identifies the server's volume. Number increases with each status, and is saved on the volume before the
	// status is published. So a volume whose number is lower than the published one was restored from a backup.
	Owner  string `json:"owner"`
	Number uint64 `json:"number"`
	// FlushedUntil is the flush watermark: all older events that this server has received are in the bucket.
	FlushedUntil time.Time `json:"flushed_until"`
	// IsDrained means that the server has stopped, and has left no event on the volume.
	IsDrained bool `json:"drained"`
	// Outside lists the sorted days of the blocks that are stored outside the catalog, where Trino cannot see them.
	Outside []calendarPeriod `json:"outside,omitempty"`
}

// serverTracker publishes this server's flush watermark, and reads the watermarks of the other servers. It also
// detects a volume that was lost with unflushed events. It is safe for concurrent use.
type serverTracker struct {
	options  *Options
	table    *plainTable
	journal  *journal
	removals *removalLog

	// importedUntil is the oldest flush watermark of the other servers at the last import, as a table.Timestamp.
	importedUntil atomic.Int64
	// listedNumbers is the sum of serverStatus.Number over all servers when the cached file listings were last dropped. A
	// different sum means that a server has published a new status, so the listings may be outdated.
	listedNumbers atomic.Uint64

	// lock guards the remaining fields.
	lock *semaphore.Weighted
	// hasChecked is set once checkPredecessors has looked for lost volumes. previousNumber is the serverStatus.Number
	// that it found in the journal for this shard.
	hasChecked     bool
	previousNumber uint64
	published      serverStatus
}

func statusName(shard int) string {
	return fmt.Sprintf("%s%d.json", serversDir, shard)
}

// readStatuses returns the status of every shard that has ever written one, including removed shards.
func (s *serverTracker) readStatuses(ctx context.Context) (map[int]serverStatus, error) {
	objects, err := s.journal.List(ctx, serversDir)
	if err != nil {
		return nil, fmt.Errorf("list the servers in the journal: %w", err)
	}
	statuses := make(map[int]serverStatus)
	for _, object := range objects {
		var status serverStatus
		if err := s.journal.getJSON(ctx, object.Name, &status); err != nil {
			return nil, err
		}
		if isDeleted := status.Time.IsZero(); !isDeleted {
			statuses[status.Shard] = status
		}
	}
	return statuses, nil
}

// checkPredecessors records the days on which events may have been lost with the shard's previous volume, or with the
// volume of a removed server. It needs the lock.
func (s *serverTracker) checkPredecessors(ctx context.Context) error {
	if s.hasChecked {
		return nil
	}
	statuses, err := s.readStatuses(ctx)
	if err != nil {
		return err
	}
	saved := s.table.state.get()
	for shard, status := range statuses {
		isOwn := status.Owner == saved.Owner && status.Number <= saved.StatusNumber
		switch {
		case shard == s.options.Shard && !isOwn:
			err = s.recordLoss(ctx, status, s.options.Now())
		case shard >= s.options.Servers:
			err = s.recordLoss(ctx, status, status.Time.Add(s.options.FlushInterval))
		}
		if err != nil {
			return err
		}
	}
	s.previousNumber = statuses[s.options.Shard].Number
	s.hasChecked = true
	return nil
}

// recordLoss records in the journal which days may have lost events together with a server's volume: the days between
// status.FlushedUntil and until.
func (s *serverTracker) recordLoss(ctx context.Context, status serverStatus, until time.Time) error {
	if status.IsDrained {
		return nil
	}
	now := s.options.Now().UTC()
	if err := checkPlausible(now); err != nil {
		return err
	}
	known, err := s.removals.read(ctx)
	if err != nil {
		return err
	}
	if until.Before(status.Time) { // One of the clocks is wrong.
		until = status.Time
	}
	var days []string
	first := status.FlushedUntil.Truncate(oneDay)
	for day := until; !day.Before(first) && len(days) < maxVolumeDays; day = day.Add(-oneDay) {
		days = append(days, formatDay(day))
	}
	days = slices.DeleteFunc(days, func(day string) bool { return slices.Contains(known[table.RemovedWithVolume], day) })
	if len(days) > 0 {
		s.options.Logger.Warn("a volume was replaced, restored or removed with events that were not flushed: "+
			"deliver them again if the Broker still has them",
			zap.Int("shard", status.Shard), zap.String("since", status.FlushedUntil.Format(time.RFC3339)))
	}
	return s.removals.addDays(ctx, &removalEntry{Time: now, Cause: table.RemovedWithVolume}, days)
}

// publish writes this server's status if the published status is outdated. isLast means that the server is stopping.
func (s *serverTracker) publish(ctx context.Context, isLast bool) error {
	return hold(ctx, s.lock, func() error {
		now := s.options.Now().UTC()
		if err := checkPlausible(now); err != nil {
			return err
		}
		watermark, isEmpty := s.table.head.FlushWatermark(now)
		interval := max(s.options.FlushInterval/statusesPerFlush, time.Second)
		// Publish at once if a late event has moved the flush watermark back, because the published one is then wrong.
		progress := watermark.Sub(s.published.FlushedUntil)
		isDue := now.Sub(s.published.Time).Abs() >= interval || progress >= interval || progress < 0
		if !isDue && !isLast {
			return nil
		}
		status := serverStatus{
			journalHeader: currentHeader,
			Shard:         s.options.Shard,
			Time:          now,
			FlushedUntil:  watermark,
			IsDrained:     isLast && isEmpty,
		}
		return s.table.lock.ifOwner(ctx, func() error { return s.write(ctx, status) })
	})
}

func (s *serverTracker) write(ctx context.Context, status serverStatus) (err error) {
	// The previous status is the only sign of a lost volume, so the loss is recorded before the status is replaced.
	if err := s.checkPredecessors(ctx); err != nil {
		return err
	}
	if err := s.removals.save(ctx); err != nil {
		return err
	}
	// List after taking the flush watermark, so that each older row is in the catalog or on a listed day.
	if status.Outside, err = s.listOutside(ctx); err != nil {
		return err
	}
	err = s.table.state.update(func(saved *state) {
		// After a restore from a backup, the journal's status number is higher than the volume's. Continue from the higher
		// one, because detecting the next restore requires numbers that never go back.
		saved.StatusNumber = max(saved.StatusNumber, s.previousNumber) + 1
		status.Owner, status.Number = saved.Owner, saved.StatusNumber
	})
	if err != nil {
		return err
	}
	if err := s.journal.putJSON(ctx, statusName(s.options.Shard), status); err != nil {
		return err
	}
	s.published = status
	return nil
}

func (s *serverTracker) listOutside(ctx context.Context) (days []calendarPeriod, err error) {
	for _, bucket := range []objstore.Bucket{s.options.Bucket, s.options.Bucket.Scores()} {
		catalog, isCatalog := bucket.(objstore.Catalog)
		if !isCatalog {
			continue
		}
		objects, err := catalog.ListOutside(ctx)
		if err != nil {
			return nil, fmt.Errorf("list the files outside the catalog: %w", err)
		}
		for _, object := range objects {
			if name, err := block.ParseName(object.Name); err == nil {
				days = append(days, fileDays(name)...)
			}
		}
	}
	return sortedUnion(days, nil), nil
}

// checkCatalog returns the oldest flush watermark of all servers: Trino sees every older row. It fails if a server has
// published no watermark, or has stored rows of the period outside the catalog.
func (s *serverTracker) checkCatalog(ctx context.Context, period table.TimeRange) (table.Timestamp, error) {
	statuses, err := s.readStatuses(ctx)
	if err != nil {
		return 0, err
	}
	oldest := table.Timestamp(math.MaxInt64)
	var numbers uint64
	for shard := range s.options.Servers {
		status, exists := statuses[shard]
		if !exists {
			return 0, fmt.Errorf("%w: the table server with --shard=%d has not published what it has flushed: "+
				"start it with the same --bucket, or see its log", table.ErrUnavailable, shard)
		}
		for _, outside := range status.Outside {
			if day := outside.times(); day.Overlaps(period) {
				return 0, fmt.Errorf("%w: Trino cannot see the files of %s that the table server with --shard=%d has "+
					"found outside the catalog: choose a period without that day",
					table.ErrUnavailable, formatDay(day.Intersect(period).Min.Time()), shard)
			}
		}
		oldest = min(oldest, table.NewTimestamp(status.FlushedUntil))
		numbers += status.Number
	}
	// Drop the cached listings after a new status: they may lack files below the new flush watermark.
	if s.listedNumbers.Load() != numbers {
		invalidate(s.options.Bucket)
		invalidate(s.options.Bucket.Scores())
		s.listedNumbers.Store(numbers)
	}
	return oldest, nil
}

// describeRemoved names the removed servers, because no erasure reaches their volumes. Even the volume of a drained
// server can hold payloads. The operator deletes a server's status to say that the volume is gone.
func (s *serverTracker) describeRemoved(ctx context.Context) (remains []string, err error) {
	statuses, err := s.readStatuses(ctx)
	for shard, status := range statuses {
		if shard < s.options.Servers {
			continue
		}
		remedy := fmt.Sprintf("delete its volume and %s/%s", objstore.JournalName, statusName(shard))
		if status.IsDrained {
			remains = append(remains, fmt.Sprintf(
				"the waiting scores and quarantined data of the removed table server %d, if any: %s", shard, remedy))
		} else {
			remains = append(remains, fmt.Sprintf(
				"the unflushed requests of the removed table server %d: drain it to keep them, and then %s", shard, remedy))
		}
	}
	slices.Sort(remains)
	return remains, err
}

// importOthers imports what the other servers, and this shard's earlier volumes, have flushed and erased.
func (s *serverTracker) importOthers(ctx context.Context) error {
	if err := hold(ctx, s.lock, func() error { return s.checkPredecessors(ctx) }); err != nil {
		return err
	}
	// Read the other servers' flush watermarks first, so that the import includes every receipt below them.
	oldest := s.options.Now()
	for shard := range s.options.Servers {
		if shard == s.options.Shard {
			continue
		}
		status := serverStatus{FlushedUntil: table.MinPlausibleTime}
		if err := s.journal.getJSON(ctx, statusName(shard), &status); err != nil {
			return err
		}
		if status.FlushedUntil.Before(oldest) {
			oldest = status.FlushedUntil
		}
	}
	if err := s.table.flusher.refresh(ctx); err != nil {
		return err
	}
	if _, err := s.removals.read(ctx); err != nil {
		return err
	}
	s.importedUntil.Store(int64(table.NewTimestamp(oldest)))
	return nil
}

// othersWatermark returns the time below which the head has imported all events that other servers have received.
func (s *serverTracker) othersWatermark(now time.Time) time.Time {
	if s.options.Servers == 1 {
		return now
	}
	return table.Timestamp(s.importedUntil.Load()).Time()
}
