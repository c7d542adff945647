/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// isSpareBody reports whether such events drop their bodies before a new exchange is shed, because a Broker has given
// them to its healthy subscribers. A dead letter sink is to get its events whole.
func (s *scheduler) isSpareBody(key shelfKey) bool {
	if !key.canDropBody || !key.progress.retries.mayHaveReached {
		return false
	}
	return !s.hasDeadLetterSink || (s.sinkQueue.policy.maxAge == noMaxAge && !s.isEvictable(key.lane, key.progress.retries))
}

func (s *scheduler) hasSpareBodies() bool {
	return s.mayHoldSpareBodies || slices.ContainsFunc(s.shelves, func(sh *shelf) bool { return s.isSpareBody(sh.key) })
}

// hasToMakeRoom reports whether the spooled events of a shelf have to drop their bodies or be evicted.
func (s *scheduler) hasToMakeRoom(key shelfKey) bool {
	switch {
	case !s.isEvictable(key.lane, key.progress.retries):
		return s.spoolBacklog() > memory.FullBacklog && s.isSpareBody(key)
	case key.canDropBody && !s.hasDeadLetterSink:
		return s.spoolBacklog() > crowdedBacklog
	default:
		return s.spoolBacklog() > spoolEvictionBacklog
	}
}

// noteBody records what startReduction can find in an event that begins to wait.
func (s *scheduler) noteBody(e *entry) {
	if e.canDropBody() {
		s.mayHoldLargeBodies = s.mayHoldLargeBodies || s.canShorten(e)
		s.mayHoldSpareBodies = s.mayHoldSpareBodies || s.isSpareBody(e.shelfKey())
	}
}

// startReduction removes events whose bodies have to make room: large ones, then those of events that would be evicted
// and lost, and then spare ones. The caller must pass each to finishReduction, and repeat this until none is left.
func (s *scheduler) startReduction() (batch []*entry) {
	if s.mayHoldLargeBodies && s.limiter.Backlog() > crowdedBacklog {
		if e := s.sinkQueue.lists().removeFirst(func(e *entry) bool { return e.isOnlyInMemory() && s.canShorten(e) }); e != nil {
			return []*entry{e}
		}
		s.mayHoldLargeBodies = false
	}
	if !s.hasDeadLetterSink {
		batch = s.removeExcess(s.evictableLists(), crowdedBacklog, crowdedBacklog, func(e *entry) bool {
			return e.canDropBody() && s.isEvictable(e.laneKey(), e.retries)
		})
	}
	if len(batch) == 0 && s.mayHoldSpareBodies && max(s.limiter.Backlog(), s.spoolBacklog()) > memory.FullBacklog {
		isSpare := func(e *entry) bool { return e.canDropBody() && s.isSpareBody(e.shelfKey()) }
		lists := s.sinkQueue.lists()
		batch = s.removeExcess(lists, memory.FullBacklog, memory.FullBacklog, isSpare)
		s.mayHoldSpareBodies = lists.containsMatching(isSpare)
	}
	return batch
}

// reduceForRoom builds the smaller form of an event that startReduction has returned.
func (e *entry) reduceForRoom(builder *event.Builder) *event.Event {
	if builder.IsLarge(e.event) {
		return builder.Shorten(e.event, event.OmittedMemory)
	}
	return builder.Strip(e.event, event.OmittedMemory)
}

func (s *scheduler) finishReduction(e *entry, reduced *event.Event) {
	s.replaceWithReduced(e, reduced)
	s.noteBody(e)
	s.sinkQueue.requeue(e)
}
