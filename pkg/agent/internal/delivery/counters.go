/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"maps"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// counters owns the part of Stats that counts outcomes, and with it the sequence numbers. scheduler.snapshot adds the
// part that describes the pending events.
type counters struct {
	Stats
	// datedLosses is the number of lost events that LastLoss covers.
	datedLosses uint64
	// onSent is Config.OnSent.
	onSent func(time.Duration)
}

func newCounters(onSent func(time.Duration)) counters {
	stats := Stats{Lost: map[string]uint64{}, Filtered: map[string]uint64{}, OmittedLater: map[string]uint64{}}
	return counters{Stats: stats, onSent: onSent}
}

// number gives a new event the next sequence number of its series.
func (c *counters) number(e *entry) {
	c.Numbered++
	e.sequence = c.Numbered
	if e.kind().Sequence == cloudevent.UsageSequence {
		c.UsageNumbered++
		event.SetSequence(e.event, c.UsageNumbered)
	} else {
		event.SetSequence(e.event, c.Numbered-c.UsageNumbered)
	}
}

func (c *counters) countDelivery(now time.Time, e *entry) {
	if e.goesToDeadLetterSink() {
		c.DeadLettered++
		return
	}
	c.Sent++
	c.DeliveryDurations.observe(e.age(now))
	if c.onSent != nil {
		c.onSent(e.age(now))
	}
}

func (c *counters) countOmission(reason string) {
	if reason != "" {
		c.OmittedLater[reason]++
	}
}

// dateLosses sets LastLoss to now if events were lost since the previous call.
func (c *counters) dateLosses(now time.Time) {
	var total uint64
	for _, count := range c.Lost {
		total += count
	}
	if total > c.datedLosses {
		c.datedLosses, c.LastLoss = total, now
	}
}

// snapshot returns a copy that shares no map with the counters.
func (c *counters) snapshot(now time.Time) Stats {
	c.dateLosses(now)
	stats := c.Stats
	stats.Lost, stats.Filtered, stats.OmittedLater = maps.Clone(c.Lost), maps.Clone(c.Filtered), maps.Clone(c.OmittedLater)
	return stats
}
