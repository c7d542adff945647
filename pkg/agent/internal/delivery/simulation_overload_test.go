/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

const usageBytes = 301

// withPressure may add usage events, and a buffer that a failure fills. It has its own dice, so that the scenarios of
// TestRareScenarios stay as they are.
func (s scenario) withPressure() scenario {
	d := dice{rand.New(rand.NewPCG(s.seed, 3))}
	isTight := d.percent(20)
	if s.hasUsageEvents = !s.isKServe && (d.percent(15) || (isTight && d.percent(40))); s.hasUsageEvents {
		if usage := []string{cloudevent.KindUsage}; s.subscriber.answer != "" {
			s.subscribedKinds = oneOf(d, s.subscribedKinds, usage, slices.Concat(s.subscribedKinds, usage))
		}
	}
	if !isTight {
		return s
	}

	// A kill loses what a full spool has not taken.
	s.tightBytes, s.hasSmallMemory, s.killAt = oneOf[int64](d, 2<<20, 4<<20), false, forGood
	from, to := time.Duration(0), s.calls[len(s.calls)-1].at
	if failures := append(slices.Clip(s.outages), s.subscriber, s.partition); failures[0].answer != "" {
		from, to = min(failures[0].from, to), min(failures[0].to, s.shutdownAt-time.Second)
	}
	for range int(d.between(50, 400)) {
		s.calls = append(s.calls, call{
			at:            from + time.Duration(d.Float64()*float64(to-from)),
			bodies:        [2]body{{bytes: int(d.between(10_000, 90_000)) | 1}, {bytes: 501}},
			isPartitioned: d.percent(33), isUnselected: d.percent(50),
		})
	}
	slices.SortFunc(s.calls, func(a, b call) int { return cmp.Compare(a.at, b.at) })
	return s
}

// keepsBodies reports whether the owner has chosen whole events over new ones.
func (s *scenario) keepsBodies() bool {
	return s.isKServe || (s.retry != nil && s.hasDeadLetterSink)
}

// checkRoom checks the promises about a full buffer.
func (h *history) checkRoom(report reporter) {
	hasIdleDeadLetterSink := h.hasDeadLetterSink && h.deadLetterOutage.answer == "" && !h.limitsDeadLetters
	var failedBytes int64
	for _, e := range h.events {
		leastBytes := min(e.body.bytes, minReducibleBytes)
		if h.isKServe {
			leastBytes = e.body.bytes // Such an event keeps its body.
		}
		if e.hasFailed || h.selects(e) {
			failedBytes += int64(leastBytes) + event.MinOverhead
		}
		looksTooLarge := h.looksTooLarge(e) || (e.isPoisoned && e.body.class() == "large")
		if e.omitted == event.OmittedSize && h.tooLarge == "" && !looksTooLarge && !h.followsRefusedSize(e) {
			report("reason", "%s was called too large", e)
		}
		isSpared := h.keepsBodies() || (hasIdleDeadLetterSink && !h.hasUsageEvents)
		if e.omitted == event.OmittedMemory && e.body.class() != "large" && isSpared {
			report("spares", "%s lost its body to make room", e)
		}
	}
	// Attempts may hold half of the buffer, and a quarter of the rest stays with failing events.
	mayEvict := failedBytes > h.limiter.Limit()/10 || h.retry != nil || h.hasDeadLetterSink
	if !mayEvict && h.stats.Lost[event.LostRetries] > 0 {
		report("waits", "events were evicted, although they would take only %d KB in their smallest form", failedBytes/1000)
	}
	if !h.hasSpool && !h.keepsBodies() {
		for _, at := range h.unbilledAt {
			if e := h.findIdleBody(at); e != nil {
				report("billed", "a usage event was lost at %s, while %s waited with its body", tenths(at), e)
			}
		}
	}
}

// findIdleBody returns an event that could have made room for a usage event at a time, or nil. A burst leaves no time
// for that, and the sidecar knows that usage events need room only while some of them wait.
func (h *history) findIdleBody(at time.Duration) *tracked {
	const reactionTime = 3 * tickInterval
	isBusy := map[*tracked]bool{}
	for _, r := range h.requests {
		duration := time.Second
		if r.answer == hangs || r.answer == "dead letter: "+hangs {
			duration += defaultTimeout
		}
		isBusy[r.event] = isBusy[r.event] || (r.at <= at && r.at+duration >= at-reactionTime)
	}
	var idle *tracked
	var burstBytes int64
	var isUsageWaiting bool
	for _, e := range h.events {
		switch {
		case e.at > at, e.arrivedAt < at:
		case e.at > at-reactionTime:
			burstBytes += int64(e.body.bytes) + event.MinOverhead
		case isBusy[e], e.arrivedAt == forGood:
		case e.kind == cloudevent.KindUsage:
			isUsageWaiting = true
		case e.body.bytes > minReducibleBytes && e.wholeAt != forGood:
			idle = e
		}
	}
	if !isUsageWaiting || burstBytes > h.limiter.Limit()/50 {
		return nil
	}
	return idle
}
