/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// retentionScheduler decides when old data is deleted, and up to which day. Calls of its methods must not be concurrent.
type retentionScheduler struct {
	options *Options
	clock   *clockGuard
	files   *fileStore
	// cleanUp deletes expired data. today is the UTC midnight from which retention counts.
	cleanUp func(ctx context.Context, today time.Time) error

	// cleanedDay is the last day on which cleanUp has succeeded.
	cleanedDay time.Time
	// retentionDelay is how long deletions are postponed after the clock jumped ahead, as a time.Duration.
	retentionDelay atomic.Int64
}

// cleanUpDue calls cleanUp after a start, and then once a day. Deletion is final, so it uses the trusted time instead
// of a clock that has jumped ahead.
func (s *retentionScheduler) cleanUpDue(ctx context.Context) error {
	now := s.options.Now()
	if err := checkPlausible(now); err != nil {
		return err
	}
	if err := s.ensureTrustedTime(ctx, now); err != nil {
		return err
	}
	clock := s.clock.current().advance(now, 0)
	s.reportRetentionDelay(clock)

	day := clock.safeDay()
	if day.Equal(s.cleanedDay) {
		return nil
	}
	if err := s.cleanUp(ctx, day); err != nil {
		return err
	}
	s.cleanedDay = day
	return nil
}

// ensureTrustedTime gives a new volume the time against which clock jumps are detected: now, or the end of the bucket's
// newest day if that is earlier. A restored server with a wrong clock then cannot expire the whole bucket.
func (s *retentionScheduler) ensureTrustedTime(ctx context.Context, now time.Time) error {
	if !s.clock.current().Trusted.IsZero() {
		return nil
	}
	trusted := now
	newestDay, exists, err := s.findNewestDay(ctx)
	if err != nil {
		return err
	}
	if end := newestDay.AddDate(0, 0, 1).Add(-time.Microsecond); exists && end.Before(now) {
		trusted = end
	}
	s.clock.begin(trusted)
	_ = s.clock.save() // A failure must not delay retention. joinTimer saves again, and reports it.
	return nil
}

// findNewestDay returns the midnight of the newest day that the names of the files prove. A name that gives only a month
// counts as that month's first day.
func (s *retentionScheduler) findNewestDay(ctx context.Context) (midnight time.Time, exists bool, err error) {
	months, err := s.files.months(ctx)
	if err != nil {
		return time.Time{}, false, err
	}
	for _, month := range slices.Backward(months) {
		files, err := s.files.listFiles(ctx, month)
		if err != nil {
			return time.Time{}, false, fmt.Errorf("list the bucket: %w", err)
		}
		var proven []table.Timestamp
		for _, f := range files {
			if f.name.IsPartitioned() {
				proven = append(proven, f.name.TimeRange().Max)
			} else if f.name.TimeRange() == month {
				proven = append(proven, month.Min)
			}
		}
		if len(proven) > 0 {
			return slices.Max(proven).Time().Truncate(oneDay), true, nil
		}
	}
	return time.Time{}, false, nil
}

// reportRetentionDelay exports how long a clock jump holds retention back, and logs when such a delay begins.
func (s *retentionScheduler) reportRetentionDelay(clock clockRecord) {
	shortestDays := cmp.Or(s.options.BodyRetentionDays, s.options.RetentionDays)
	if shortestDays == 0 {
		return
	}
	delay := max(clock.jump(), 0)
	if wasDelayed := s.retentionDelay.Swap(int64(delay)) > 0; delay > 0 && !wasDelayed {
		s.options.Logger.Warn("retention is held back, because the clock has jumped ahead or the server was off: "+
			"correct the clock if it is wrong, and otherwise wait, or delete the old days with sidenote erase --until",
			zap.Time("clock", clock.Reading), zap.Time("trustedTime", clock.Trusted),
			zap.String("retainedFrom", clock.safeDay().AddDate(0, 0, -shortestDays).Format(time.DateOnly)),
			zap.Stringer("resumesIn", clock.remainingDoubt().Round(time.Minute)))
	}
}
