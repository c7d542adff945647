/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// spoolLedger is the scheduler's account of the events on disk.
type spoolLedger struct {
	isSpoolPersistent bool
	// spoolStats is the state of the spool at its last update.
	spoolStats spool.Stats
	// shelves hold the unread segments.
	groups []*segmentGroup
	// spoolPlan is the latest plan for the spool. It says which shelves to load.
	spoolPlan plan
	// spoolSteps counts the plans that were carried out, and settledSpoolSteps those that the spooler has since followed
	// on disk. Until then, another plan would free the same room again.
	spoolSteps, settledSpoolSteps uint64
	// restoredCount is the number of in-memory entries that came from the spool, and restoredBytes their memory when
	// they were loaded.
	restoredCount uint64
	restoredBytes map[readAheadKey]int64
	// pendingAcks has one element per restored event that was released, but is not yet acknowledged to the spool.
	pendingAcks []*spool.Segment
}

func (s *scheduler) updateSpoolStats(spoolStats spool.Stats) {
	s.spoolStats = spoolStats
	s.stats.Recovered = spoolStats.Recovered
	s.stats.SpoolBytes = spoolStats.Bytes
	if spoolStats.Lost > 0 {
		s.stats.Lost[event.LostSpool] = spoolStats.Lost
	}
}

func (l *spoolLedger) releaseRestored(e *entry) {
	l.restoredCount--
	l.restoredBytes[e.readAhead] -= e.readAheadBytes
	l.pendingAcks = append(l.pendingAcks, e.segment)
}

// takePendingAcks returns the acknowledgements that the caller has to pass to the spool.
func (s *scheduler) takePendingAcks() []*spool.Segment {
	acks := s.pendingAcks
	s.pendingAcks = nil
	return acks
}

// maxSpooledFailures is a number of failures by which the default backoff has reached maxBackoff.
const maxSpooledFailures = 13

// groupKey is what all events of a segment have in common. Only the memory has it, so the spool's files do not depend on
// the policy. The events of an earlier process have no lane and no past.
type groupKey struct {
	eventType                               eventType
	isDenied, isSmall, isLarge, canDropBody bool
	progress                                progress
}

func (e *entry) groupKey() groupKey {
	if e.wasDenied() {
		return groupKey{isDenied: true}
	}
	return groupKey{
		eventType: e.eventType(), canDropBody: e.canDropBody(), progress: e.progress,
		isSmall: e.dataBytes() <= minReducibleBytes, isLarge: e.dataBytes() > agentconfig.FallbackPayloadBytes,
	}
}

func (k groupKey) class() eventClass {
	return eventClass{
		eventType: k.eventType, store: storeSpool, isWaiting: true, canDropBody: k.canDropBody,
		mayHaveReached: k.progress.retries.mayHaveReached, isolatedFailures: k.progress.retries.isolatedFailures,
	}
}

// shelf holds unread segments with one key, from oldest to newest. It is never empty.
type segmentGroup struct {
	key       groupKey
	segments  []storedSegment
	diskBytes int64
}

type storedSegment struct {
	*spool.Segment
	// The times are the latest of its events. The fields are zero for the segment of an earlier process.
	failedAt, createdAt time.Time
	eventCount          uint64
}

// readAheadKey names a budget for loaded events. Each size has its own, in case larger ones cannot leave.
type readAheadKey struct {
	eventType                             eventType
	isDenied, isSmall, isLarge, hasFailed bool
}

func (k groupKey) readAheadKey() readAheadKey {
	return readAheadKey{
		eventType: k.eventType, isDenied: k.isDenied, isSmall: k.isSmall, isLarge: k.isLarge, hasFailed: k.progress.retries.hasFailed,
	}
}

func (s *scheduler) addSegment(key groupKey, segment storedSegment) {
	if s.sinkQueue.policy.isUnlimited {
		key.progress.retries.failureCount = min(key.progress.retries.failureCount, maxSpooledFailures)
	}
	index := slices.IndexFunc(s.groups, func(g *segmentGroup) bool { return g.key == key })
	if index < 0 {
		index, s.groups = len(s.groups), append(s.groups, &segmentGroup{key: key})
	}
	s.groups[index].segments = append(s.groups[index].segments, segment)
	s.groups[index].diskBytes += segment.DiskUsage()
}

// unshelve removes a segment that is about to be read or dropped.
func (s *scheduler) removeSegment(choice restoreChoice) {
	g := choice.segmentGroup
	g.diskBytes -= choice.DiskUsage()
	if choice.isNewest {
		g.segments = g.segments[:len(g.segments)-1]
	} else {
		g.segments = g.segments[1:]
	}
	s.groups = slices.DeleteFunc(s.groups, func(g *segmentGroup) bool { return len(g.segments) == 0 })
}

// oldestDenied returns the oldest unread segment of refused events.
func (s *scheduler) oldestDenied() (choice restoreChoice, ok bool) {
	for _, g := range s.groups {
		if g.key.isDenied {
			return g.oldest(), true
		}
	}
	return restoreChoice{}, false
}
