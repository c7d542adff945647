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

// uncompactedDays tracks the days that this table has flushed to and not fully compacted, so that compaction lists no
// others. A day is a directory name, such as "day=2026-12-21/". It is safe for concurrent use.
type uncompactedDays struct {
	state  *stateFile
	logger *zap.Logger

	mu sync.Mutex
	// flushedAt holds the time of this process's last flush to each day.
	flushedAt map[string]time.Time
}

// list returns the days that may need compaction, oldest first.
func (u *uncompactedDays) list() []string {
	return u.state.get().UncompactedDays
}

// add records the days that a flush is about to write to. It only logs a failure, so that a full volume can be flushed.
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

// hasFlushSince reports whether this process has begun a flush to a day after since.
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
