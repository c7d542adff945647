/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"maps"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

// maxShedGroups bounds the memory of shedWeights to about 200 KiB.
const maxShedGroups = 2048

// shedWeights keeps totals right while exchanges are shed. An event's weight, the attribute sampledrate, is the number
// of exchanges that it represents. The weight of a shed exchange is added to the next exchange of its group that is
// not shed, so that no tenant pays for another. It is safe for concurrent use.
//
// A weight that finds no exchange to take it is dropped, and its events remain gaps. That happens if there are too many
// groups, and at midnight UTC, because the table matches shedevents with the gaps of the same day. Reports count it.
type shedWeights struct {
	mu     sync.Mutex
	day    time.Time
	groups map[uint64]*shedGroup
	// missing sums the weights that no exchange has taken, by UTC date, for day and for the day before.
	missing map[string]int
}

func (w *shedWeights) missingByDate() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.missing)
}

func utcDate(t time.Time) string {
	return t.UTC().Format(time.DateOnly)
}

// shedGroup has two weights, because failures bypass sampling. With a sampling rate of 10, suppose that 29 exchanges
// are shed, of which 3 were sampled. The next exchange that is not shed represents 30 if it fails. The next one that is
// also sampled represents 40 if it succeeds.
type shedGroup struct {
	// exchanges counts the exchanges that were shed since the last one that was not.
	exchanges int
	// sampledRate sums the sampling weights of the sampled exchanges that were dropped since the last one was logged.
	sampledRate int
	// events counts the events that were dropped under overload since the last sampled exchange was logged.
	events int
}

// isTodayLocked reports whether an exchange belongs to the day of the groups. One of a later day starts that day.
func (w *shedWeights) isTodayLocked(info *event.Exchange) bool {
	day := info.ReceivedAt.Truncate(24 * time.Hour)
	if day.After(w.day) {
		w.day, w.groups = day, map[uint64]*shedGroup{}
		yesterday := utcDate(day.Add(-time.Hour))
		w.missing = map[string]int{yesterday: w.missing[yesterday]}
	}
	return day.Equal(w.day)
}

// groupLocked returns the group of a shed exchange, which may evict an arbitrary other one.
func (w *shedWeights) groupLocked(info *event.Exchange) *shedGroup {
	if !w.isTodayLocked(info) {
		return new(shedGroup)
	}
	if w.groups[info.ShedGroup] == nil {
		for key := range w.groups {
			if len(w.groups) < maxShedGroups {
				break
			}
			delete(w.groups, key)
		}
		w.groups[info.ShedGroup] = new(shedGroup)
	}
	return w.groups[info.ShedGroup]
}

func (w *shedWeights) addExchange(info *event.Exchange, builder *event.Builder) {
	info.ShedGroup = builder.ShedGroup(info)
	w.mu.Lock()
	defer w.mu.Unlock()
	group := w.groupLocked(info)
	group.exchanges++
	if info.IsSelected() {
		group.sampledRate += max(info.SampledRate, 1)
		w.missing[utcDate(info.ReceivedAt)] += max(info.SampledRate, 1)
	}
}

// addEvent counts an event of an exchange that has passed addExchange.
func (w *shedWeights) addEvent(info *event.Exchange) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.groupLocked(info).events++
}

// passTo adds the sampling weights of the recently dropped exchanges to info, an exchange that was not dropped.
func (w *shedWeights) passTo(info *event.Exchange, builder *event.Builder) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.groups) == 0 || !w.isTodayLocked(info) {
		return
	}
	key := builder.ShedGroup(info)
	group := w.groups[key]
	if group == nil {
		return
	}
	info.ShedExchanges, group.exchanges = group.exchanges, 0
	if !info.IsSelected() {
		return
	}
	if group.sampledRate > 0 {
		info.SampledRate = max(info.SampledRate, 1) + group.sampledRate
		w.missing[utcDate(w.day)] -= group.sampledRate
	}
	info.ShedEvents = group.events
	delete(w.groups, key)
}
