/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
)

// uncompactedPeriods tracks the days and months that this table has flushed to and not fully compacted, so that
// compaction lists no others. It is safe for concurrent use.
type uncompactedPeriods struct {
	state  *stateFile
	logger *zap.Logger

	mu sync.Mutex
	// flushedAt holds the time of this process's last flush to each period.
	flushedAt map[calendarPeriod]time.Time
}

// list returns the periods that may need compaction: the days, oldest first, and then the months.
func (u *uncompactedPeriods) list() []calendarPeriod {
	var days, months []calendarPeriod
	for _, period := range u.state.get().Uncompacted {
		if period.isMonth() {
			months = append(months, period)
		} else {
			days = append(days, period)
		}
	}
	return append(days, months...)
}

// add records the periods that a flush is about to write to. It only logs a failure, so that a full volume can be
// flushed.
func (u *uncompactedPeriods) add(plans []block.Plan) {
	u.mu.Lock()
	defer u.mu.Unlock()
	var periods []calendarPeriod
	for _, plan := range plans {
		at := plan.Name.TimeRange().Min.Time()
		periods = append(periods, newDay(at), newMonth(at))
	}
	for _, period := range periods {
		u.flushedAt[period] = time.Now()
	}

	known := u.state.get().Uncompacted
	if periods = sortedUnion(known, periods); len(periods) == len(known) {
		return
	}
	if err := u.state.update(func(s *state) { s.Uncompacted = periods }); err != nil {
		u.logger.Warn("failed to record a new day for compaction", zap.Error(err))
	}
}

// hasFlushSince reports whether this process has begun a flush to a period after since.
func (u *uncompactedPeriods) hasFlushSince(period calendarPeriod, since time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.flushedAt[period].After(since)
}

func (u *uncompactedPeriods) remove(period calendarPeriod) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.flushedAt, period)
	return u.state.update(func(s *state) {
		s.Uncompacted = slices.DeleteFunc(slices.Clone(s.Uncompacted), func(other calendarPeriod) bool { return other == period })
	})
}
