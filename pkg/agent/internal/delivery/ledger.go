/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// maxSpooledFailures is a number of failures by which the default backoff has reached maxBackoff. Without a limit on
// retries, events with more failures share a segment group.
const maxSpooledFailures = 13

// spoolLedger owns the accounting of the spool: the segments that are still to be read, and the events in memory that
// are also on disk.
type spoolLedger struct {
	// limit is the size limit of the spool in bytes, or 0 without a spool.
	limit int64
	// stats is the state of the spool at its last update.
	stats spool.Stats
	// groups hold the unread segments.
	groups []*segmentGroup
	// restoredCount is the number of entries in memory that have a segment. restoredBytes is the memory that those which
	// were loaded had at that time.
	restoredCount uint64
	restoredBytes map[readAheadKey]int64
	// pendingAcks has one element per restored event that was released, but is not yet acknowledged to the spool.
	pendingAcks []*spool.Segment
}

// fill returns the backlog of the spool, apart from denied events, and its capacity in bytes.
func (l *spoolLedger) fill() (backlog float64, capacity int64) {
	capacity = max(l.limit, 1)
	return float64(l.stats.Bytes-l.stats.RefusedBytes) / float64(capacity), capacity
}

// addSegment adds a segment that has been written or recovered.
func (l *spoolLedger) addSegment(key groupKey, segment storedSegment) {
	index := slices.IndexFunc(l.groups, func(g *segmentGroup) bool { return g.key == key })
	if index < 0 {
		index, l.groups = len(l.groups), append(l.groups, &segmentGroup{key: key})
	}
	l.groups[index].segments = append(l.groups[index].segments, segment)
	l.groups[index].diskBytes += segment.DiskUsage()
}

// removeSegment removes a segment that is about to be read or dropped.
func (l *spoolLedger) removeSegment(choice restoreChoice) {
	g := choice.group
	g.diskBytes -= choice.DiskUsage()
	if choice.isNewest {
		g.segments = g.segments[:len(g.segments)-1]
	} else {
		g.segments = g.segments[1:]
	}
	l.groups = slices.DeleteFunc(l.groups, func(g *segmentGroup) bool { return len(g.segments) == 0 })
}

// oldestDenied returns the oldest unread segment of denied events.
func (l *spoolLedger) oldestDenied() (choice restoreChoice, ok bool) {
	for _, g := range l.groups {
		if g.key.isDenied {
			return g.oldest(), true
		}
	}
	return restoreChoice{}, false
}

// addRestored records that e has been loaded from the chosen segment.
func (l *spoolLedger) addRestored(now time.Time, e *entry, choice restoreChoice) {
	e.segment, e.restoredAt = choice.Segment, now
	e.readAhead, e.readAheadBytes = choice.group.key.readAheadKey(), e.reservation.Bytes()
	l.restoredCount++
	l.restoredBytes[e.readAhead] += e.readAheadBytes
}

// addSaved records that e has been copied to segment. It may have been released meanwhile.
func (l *spoolLedger) addSaved(e *entry, segment *spool.Segment) {
	if e.state == stateReleased {
		l.pendingAcks = append(l.pendingAcks, segment)
		return
	}
	e.segment, e.needsRewrite = segment, true
	l.restoredCount++
}

// freeReadAhead stops counting e against its budget for loaded events.
func (l *spoolLedger) freeReadAhead(e *entry) {
	l.restoredBytes[e.readAhead] -= e.readAheadBytes
	e.readAheadBytes = 0
}

// releaseRestored records that an event which has a segment has left the memory.
func (l *spoolLedger) releaseRestored(e *entry) {
	l.restoredCount--
	l.freeReadAhead(e)
	l.pendingAcks = append(l.pendingAcks, e.segment)
}

// takePendingAcks returns the acknowledgements that the caller has to pass to the spool.
func (l *spoolLedger) takePendingAcks() []*spool.Segment {
	acks := l.pendingAcks
	l.pendingAcks = nil
	return acks
}

// groupKey is what all events of a segment have in common. Only the memory has it, so the spool's files do not depend on
// the policy. The events of an earlier process have no type and no past.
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

// segmentGroup holds unread segments with one key, from oldest to newest. It is never empty.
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

// readAheadKey identifies a budget for loaded events. Each size has its own, in case larger ones cannot leave.
type readAheadKey struct {
	eventType                             eventType
	isDenied, isSmall, isLarge, hasFailed bool
}

func (k groupKey) readAheadKey() readAheadKey {
	return readAheadKey{
		eventType: k.eventType, isDenied: k.isDenied, isSmall: k.isSmall, isLarge: k.isLarge, hasFailed: k.progress.retries.hasFailed,
	}
}
