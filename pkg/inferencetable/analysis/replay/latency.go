/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxConcurrencyRatio is the factor by which two concurrencies may differ for their latencies to be comparable. A
// server that takes one request at a time is slower by the same factor.
const maxConcurrencyRatio = 1.25

// LatencyChange holds the recorded and the new durations. Either both are nil, or neither is.
type LatencyChange struct {
	Before *Quantiles `json:"before,omitempty"`
	Now    *Quantiles `json:"now,omitempty"`
	// ConcurrencyBefore and ConcurrencyNow are how many of the replayed requests were in flight on average, when recorded
	// and when replayed. Idle time is excluded, so they are at least 1, or 0 if no durations are known.
	ConcurrencyBefore float64 `json:"concurrency_before,omitempty"`
	ConcurrencyNow    float64 `json:"concurrency_now,omitempty"`
	// IsIncomparable is true if the concurrencies differ enough to explain a change of the latency.
	IsIncomparable bool `json:"incomparable,omitempty"`
}

// Caveat returns why the durations are not comparable, as a phrase for a report. It is empty if they are.
func (l LatencyChange) Caveat() string {
	if !l.IsIncomparable {
		return ""
	}
	return fmt.Sprintf("not comparable: the mean concurrency was %.1f (%.1f before)",
		l.ConcurrencyNow, l.ConcurrencyBefore)
}

// latencyBuilder accumulates a [LatencyChange].
type latencyBuilder struct {
	recorded, replayed []interval
}

// interval is the time in which a request was in flight, in milliseconds. Recorded durations are untrusted, and could
// overflow an integer.
type interval struct {
	start, duration float64
}

func newInterval(start time.Time, x *table.Exchange) interval {
	return interval{start: float64(start.UnixMicro()) / 1000, duration: float64(max(*x.DurationMS, 0))}
}

// add records the latencies of a request that succeeded both times. Durations of failures are not comparable.
func (b *latencyBuilder) add(result Result) {
	if result.Failure != nil || result.Recorded.LacksOutput() || result.Recorded.DurationMS == nil {
		return
	}
	b.recorded = append(b.recorded, newInterval(result.Recorded.Time.Time(), result.Recorded))
	b.replayed = append(b.replayed, newInterval(result.Sent, result.Replayed))
}

func (b *latencyBuilder) change() LatencyChange {
	if len(b.recorded) == 0 {
		return LatencyChange{}
	}
	before := meanConcurrency(b.recorded)
	now := meanConcurrency(b.replayed)
	return LatencyChange{
		Before:            durationQuantiles(b.recorded),
		Now:               durationQuantiles(b.replayed),
		ConcurrencyBefore: before,
		ConcurrencyNow:    now,
		IsIncomparable:    max(before, now) > maxConcurrencyRatio*min(before, now),
	}
}

func durationQuantiles(intervals []interval) *Quantiles {
	durations := make([]float64, len(intervals))
	for i, request := range intervals {
		durations[i] = request.duration
	}
	return newQuantiles(durations)
}

// meanConcurrency returns the mean number of requests in flight while any was, to two decimals. It sorts intervals.
func meanConcurrency(intervals []interval) float64 {
	slices.SortFunc(intervals, func(a, b interval) int { return cmp.Compare(a.start, b.start) })

	var total, busy float64
	busyUntil := math.Inf(-1)
	for _, request := range intervals {
		end := request.start + request.duration
		total += request.duration
		busy += max(end-max(request.start, busyUntil), 0)
		busyUntil = max(busyUntil, end)
	}
	if busy == 0 {
		return 1
	}
	return max(math.Round(100*total/busy)/100, 1)
}
