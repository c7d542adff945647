/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// serversDir has SHARD.json in the journal, which is a volumeStatus.
	serversDir = "servers/"
	// maxVolumeDays bounds the days that a replaced volume leaves in doubt, in case a clock was wrong.
	maxVolumeDays = 1000
)

// volumeStatus tells the other servers, and a shard's next volume, which events are only on the shard's volume.
type volumeStatus struct {
	Shard int `json:"shard"`
	// Time is when the status was written.
	Time time.Time `json:"time"`
	// Owner and Number identify the status. The volume has Number before the journal does, so a volume with a lower
	// one is from a backup.
	Owner  string `json:"owner"`
	Number uint64 `json:"number"`
	// FlushedUntil is not after the time of any event on the volume.
	FlushedUntil time.Time `json:"flushed_until"`
	// IsDrained means that the server has stopped, and has left no event on the volume.
	IsDrained bool `json:"drained"`
}

// volumeTracker knows for which periods events can be on another volume. It is safe for concurrent use.
type volumeTracker struct {
	options  *Options
	table    *plainTable
	journal  objstore.Journal
	removals *removalLog

	// sharedUntil is the table.Timestamp up to which the other servers' events are imported.
	sharedUntil atomic.Int64
	// isComplete is set once the whole journal has been imported.
	isComplete atomic.Bool

	// lock guards the remaining fields.
	lock *semaphore.Weighted
	// hasChecked is set once checkPredecessors has succeeded, and previousNumber is the Number that it has found.
	hasChecked     bool
	previousNumber uint64
	// publishedAt is when the status was last written, and published is its FlushedUntil.
	publishedAt, published time.Time
}

func statusName(shard int) string {
	return fmt.Sprintf("%s%d.json", serversDir, shard)
}

// checkPredecessors records the days for which the shard's previous volume, or a server that was removed, may have had
// events. It needs the lock.
func (v *volumeTracker) checkPredecessors(ctx context.Context) error {
	if v.hasChecked {
		return nil
	}
	objects, err := v.journal.List(ctx, serversDir)
	if err != nil {
		return err
	}
	saved := v.table.state.get()
	for _, object := range objects {
		var status volumeStatus
		if err := getJSON(ctx, v.journal, object.Name, &status); err != nil {
			return err
		}
		switch {
		case status.Shard == v.options.Shard:
			v.previousNumber = status.Number
			if isOwn := status.Owner == saved.Owner && status.Number <= saved.StatusNumber; !isOwn {
				err = v.recordLoss(ctx, status, v.options.Now())
			}
		case status.Shard >= v.options.Servers:
			err = v.recordLoss(ctx, status, status.Time.Add(v.options.FlushInterval))
		}
		if err != nil {
			return err
		}
	}
	v.hasChecked = true
	return nil
}

// recordLoss records the days of the events that a volume may have had, from its last status until a time.
func (v *volumeTracker) recordLoss(ctx context.Context, status volumeStatus, until time.Time) error {
	if status.IsDrained {
		return nil
	}
	now := v.options.Now().UTC()
	if err := checkPlausible(now); err != nil {
		return err
	}
	known, err := v.removals.read(ctx)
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
		v.options.Logger.Warn("a volume was replaced, restored or removed with events that were not flushed: "+
			"deliver them again if the Broker still has them",
			zap.Int("shard", status.Shard), zap.String("since", status.FlushedUntil.Format(time.RFC3339)))
	}
	return v.removals.addDays(ctx, &removalEntry{Time: now, Cause: table.RemovedWithVolume}, days)
}

// publish writes the status if it is due. isLast means that no more events will arrive.
func (v *volumeTracker) publish(ctx context.Context, isLast bool) error {
	return hold(ctx, v.lock, func() error {
		now := v.options.Now()
		if err := checkPlausible(now); err != nil {
			return err
		}
		status := volumeStatus{Shard: v.options.Shard, Time: now.UTC(), FlushedUntil: now.UTC(), IsDrained: isLast}
		if oldest, exists := v.table.head.OldestEvent(); exists {
			status.IsDrained = false
			if oldest.Before(now) {
				status.FlushedUntil = oldest.UTC()
			}
		}
		interval := max(v.options.FlushInterval/statusesPerFlush, time.Second)
		isDue := now.Sub(v.publishedAt).Abs() >= interval || status.FlushedUntil.Sub(v.published).Abs() >= interval
		if !isDue && !isLast {
			return nil
		}

		if err := v.table.lock.ifOwner(ctx, func() error { return v.write(ctx, status) }); err != nil {
			return err
		}
		v.publishedAt, v.published = now, status.FlushedUntil
		return nil
	})
}

func (v *volumeTracker) write(ctx context.Context, status volumeStatus) error {
	// The new status replaces the only sign of a lost volume.
	if err := v.checkPredecessors(ctx); err != nil {
		return err
	}
	if err := v.removals.save(ctx); err != nil {
		return err
	}
	err := v.table.state.update(func(s *state) {
		// A restored volume must not repeat numbers, or a later backup would pass for the current volume.
		s.StatusNumber = max(s.StatusNumber, v.previousNumber) + 1
		status.Owner, status.Number = s.Owner, s.StatusNumber
	})
	if err != nil {
		return err
	}
	content, err := json.Marshal(status)
	if err != nil {
		return err
	}
	return v.journal.Put(ctx, statusName(v.options.Shard), content)
}

// describeRemoved names the volumes that removed servers have left with events, which no erasure reaches.
func (v *volumeTracker) describeRemoved(ctx context.Context) (remains []string, err error) {
	objects, err := v.journal.List(ctx, serversDir)
	if err != nil {
		return nil, fmt.Errorf("list the servers in the journal: %w", err)
	}
	for _, object := range objects {
		var status volumeStatus
		if err := getJSON(ctx, v.journal, object.Name, &status); err != nil {
			return nil, err
		}
		if status.Shard >= v.options.Servers && !status.IsDrained {
			remains = append(remains, fmt.Sprintf("the unflushed requests of the removed table server %d: "+
				"drain it, or delete its volume and %s/%s", status.Shard, objstore.JournalName, object.Name))
		}
	}
	return remains, nil
}

// importOthers imports what the other servers have flushed and erased.
func (v *volumeTracker) importOthers(ctx context.Context) error {
	// The statuses come first, so that the import has all that they promise.
	sharedUntil := v.options.Now()
	for shard := range v.options.Servers {
		if shard == v.options.Shard {
			continue
		}
		status := volumeStatus{FlushedUntil: table.MinPlausibleTime}
		if err := getJSON(ctx, v.journal, statusName(shard), &status); err != nil {
			return err
		}
		if status.FlushedUntil.Before(sharedUntil) {
			sharedUntil = status.FlushedUntil
		}
	}
	if err := v.table.flusher.refresh(ctx); err != nil {
		return err
	}
	if _, err := v.removals.read(ctx); err != nil {
		return err
	}
	v.sharedUntil.Store(int64(table.NewTimestamp(sharedUntil)))
	return nil
}

// ensureComplete imports the whole journal, unless that has succeeded before. On a new volume it can take minutes.
func (v *volumeTracker) ensureComplete(ctx context.Context) error {
	if v.isComplete.Load() {
		return nil
	}
	if err := hold(ctx, v.lock, func() error { return v.checkPredecessors(ctx) }); err != nil {
		return err
	}
	if err := v.importOthers(ctx); err != nil {
		return err
	}
	if err := v.table.receipts.importOlder(ctx); err != nil {
		return err
	}
	v.isComplete.Store(true)
	return nil
}

// completeness is [DB.Completeness].
func (v *volumeTracker) completeness(ctx context.Context, since time.Time) ([]table.Completeness, error) {
	if err := v.ensureComplete(ctx); err != nil {
		return nil, fmt.Errorf("check completeness: %w", err)
	}
	now := v.options.Now()
	sharedUntil := now
	if v.options.Servers > 1 {
		sharedUntil = table.Timestamp(v.sharedUntil.Load()).Time()
	}
	verdicts, err := v.table.head.Completeness(since, sharedUntil, now)

	lostDays := v.removals.known()[table.RemovedWithVolume]
	for i := range verdicts {
		if verdict := &verdicts[i]; slices.Contains(lostDays, formatDay(verdict.Day)) {
			verdict.ProvenUntil, verdict.Limit = verdict.Day, table.LimitVolume
		}
	}
	return verdicts, err
}
