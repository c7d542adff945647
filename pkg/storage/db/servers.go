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
	// hasChecked is set once the predecessor has been checked.
	hasChecked bool
	// publishedAt is when the status was last written, and published is its FlushedUntil.
	publishedAt, published time.Time
}

func statusName(shard int) string {
	return fmt.Sprintf("%s%d.json", serversDir, shard)
}

// checkPredecessor records the days for which the shard's previous volume may have had events. It needs the lock.
func (v *volumeTracker) checkPredecessor(ctx context.Context) error {
	if v.hasChecked {
		return nil
	}
	var status volumeStatus
	if err := getJSON(ctx, v.journal, statusName(v.options.Shard), &status); err != nil {
		return err
	}
	saved := v.table.state.get()
	isOwn := status.Owner == saved.Owner && status.Number <= saved.StatusNumber
	if status.Owner != "" && !isOwn && !status.IsDrained {
		now := v.options.Now().UTC()
		days := []string{formatDay(now)}
		for day := status.FlushedUntil; day.Before(now) && len(days) < maxVolumeDays; day = day.Add(oneDay) {
			days = append(days, formatDay(day))
		}
		v.options.Logger.Warn("this volume is new or from a backup, and lacks the events that were not flushed: "+
			"deliver them again if the Broker still has them", zap.Time("since", status.FlushedUntil))
		entry := &removalEntry{Time: now, Cause: table.RemovedWithVolume}
		if err := v.removals.addDays(ctx, entry, days); err != nil {
			return err
		}
	}
	v.hasChecked = true
	return nil
}

// publish writes the status if it is due. isLast means that no more events will arrive.
func (v *volumeTracker) publish(ctx context.Context, isLast bool) error {
	return hold(ctx, v.lock, func() error {
		now := v.options.Now()
		if err := checkPlausible(now); err != nil {
			return err
		}
		status := volumeStatus{FlushedUntil: now.UTC(), IsDrained: isLast}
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
	if err := v.checkPredecessor(ctx); err != nil {
		return err
	}
	if err := v.removals.save(ctx); err != nil {
		return err
	}
	err := v.table.state.update(func(s *state) {
		s.StatusNumber++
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
	v.sharedUntil.Store(int64(table.NewTimestamp(sharedUntil)))
	_, err := v.removals.read(ctx)
	return err
}

// ensureComplete imports the whole journal, unless that has succeeded before. On a new volume it can take minutes.
func (v *volumeTracker) ensureComplete(ctx context.Context) error {
	if v.isComplete.Load() {
		return nil
	}
	if err := hold(ctx, v.lock, func() error { return v.checkPredecessor(ctx) }); err != nil {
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
