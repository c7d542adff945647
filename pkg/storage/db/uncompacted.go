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

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
)

// uncompactedDays remembers the days that this table has flushed to and not compacted for good, so that compaction
// lists no others. A day is the name of its directory. It is safe for concurrent use.
type uncompactedDays struct {
	state  *stateFile
	logger *zap.Logger

	mu sync.Mutex
	// flushedAt has the last flush of this process to each day.
	flushedAt map[string]time.Time
}

func newUncompactedDays(state *stateFile, logger *zap.Logger) *uncompactedDays {
	return &uncompactedDays{state: state, logger: logger, flushedAt: make(map[string]time.Time)}
}

// list returns the days, oldest first.
func (u *uncompactedDays) list() []string {
	return u.state.get().UncompactedDays
}

// add records that blocks are about to be written. It only logs a failure, because a flush has to go on when the volume
// is full.
func (u *uncompactedDays) add(plans []block.Plan) {
	u.mu.Lock()
	defer u.mu.Unlock()
	var days []string
	for _, plan := range plans {
		days = append(days, plan.Name.Directory())
		u.flushedAt[plan.Name.Directory()] = time.Now()
	}

	known := u.list()
	if days = sortedUnion(known, days); len(days) == len(known) {
		return
	}
	if err := u.state.update(func(s *state) { s.UncompactedDays = days }); err != nil {
		u.logger.Warn("failed to record a new day for compaction", zap.Error(err))
	}
}

// hasFlushSince reports whether this process has begun a flush to a day after a time of the monotonic clock.
func (u *uncompactedDays) hasFlushSince(day string, since time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.flushedAt[day].After(since)
}

func (u *uncompactedDays) remove(day string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.flushedAt, day)
	days := slices.DeleteFunc(slices.Clone(u.list()), func(other string) bool { return other == day })
	return u.state.update(func(s *state) { s.UncompactedDays = days })
}
