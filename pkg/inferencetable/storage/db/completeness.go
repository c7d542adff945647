/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// summariesDir is the journal's directory for the final completeness summaries of old days, each named DAY.json.
const summariesDir = "summaries/"

// daySummaries is the journal object with each service's final completeness summary for one UTC day. Any server may
// write it, because by then all servers know the same events.
type daySummaries struct {
	journalHeader
	Summaries []completeness.Summary `json:"summaries"`
}

func summariesName(day time.Time) string {
	return summariesDir + formatDay(day) + ".json"
}

// lossCounter counts missing events. For recent days, it uses the sequence numbers in the head. For older days, it
// stores final summaries in the journal, so that neither the head nor a count grows with the table's age. It is safe
// for concurrent use.
type lossCounter struct {
	options  *Options
	table    *plainTable
	journal  *journal
	servers  *serverTracker
	removals *removalLog

	// isLoaded is set once the head has read from the journal which events arrived on the days not yet finalized.
	isLoaded atomic.Bool
}

// ensureLoaded reads from the journal which events have arrived, unless that has succeeded before.
func (c *lossCounter) ensureLoaded(ctx context.Context) error {
	if c.isLoaded.Load() {
		return nil
	}
	if err := c.servers.importOthers(ctx); err != nil {
		return err
	}
	final, err := c.journal.List(ctx, summariesDir)
	if err != nil {
		return fmt.Errorf("list the completeness summaries in the journal: %w", err)
	}
	// Import the flushes from the last day with a final summary onward. That day's sequence numbers are needed to detect
	// events that went missing around the following midnight.
	var since time.Time
	if len(final) > 0 {
		since, _ = time.Parse(summariesDir+time.DateOnly+".json", final[len(final)-1].Name) // A zero time imports all.
	}
	if err := c.table.receipts.importSince(ctx, since); err != nil {
		return err
	}
	c.isLoaded.Store(true)
	return nil
}

// watermark returns the time up to which missing events are counted, or false if that is unknown.
func (c *lossCounter) watermark() (_ time.Time, isKnown bool) {
	now := c.options.Now()
	watermark := completeness.Watermark(now, c.servers.othersWatermark(now))
	return watermark, c.isLoaded.Load() && watermark.After(table.MinPlausibleTime)
}

// retainedSince returns the first day that retention keeps, or the zero time without retention.
func (c *lossCounter) retainedSince(today time.Time) time.Time {
	if c.options.RetentionDays == 0 {
		return time.Time{}
	}
	return today.AddDate(0, 0, -c.options.RetentionDays)
}

// count implements [DB.Completeness].
func (c *lossCounter) count(ctx context.Context, since time.Time) ([]completeness.Summary, error) {
	if err := c.ensureLoaded(ctx); err != nil {
		return nil, err
	}
	since = slices.MaxFunc([]time.Time{since, c.retainedSince(c.table.clock.current().safeDay())}, time.Time.Compare)
	now := c.options.Now()
	summaries, err := c.table.head.Completeness(ctx, since, c.servers.othersWatermark(now), now)
	if err != nil {
		return nil, err
	}
	// Read the journal after the head. A day's summary that moves to the journal meanwhile is then found in one of them.
	if mayBeFinal := since.Before(now.Add(-redeliveryWindow)); mayBeFinal {
		final, err := c.readSummaries(ctx, since)
		if err != nil {
			return nil, err
		}
		summaries = mergeSummaries(final, summaries)
	}

	lostDays := c.removals.known()[table.RemovedWithVolume]
	for i := range summaries {
		if summary := &summaries[i]; slices.Contains(lostDays, formatDay(summary.Day)) {
			summary.ProvenUntil, summary.Limit = summary.Day, completeness.LimitVolume
		}
	}
	return summaries, nil
}

func (c *lossCounter) readSummaries(ctx context.Context, since time.Time) ([]completeness.Summary, error) {
	// decodedCopies is the memory for decoding and merging an object, in multiples of the object's size.
	const decodedCopies = 4

	objects, err := c.journal.List(ctx, summariesDir)
	if err != nil {
		return nil, fmt.Errorf("list the completeness summaries in the journal: %w", err)
	}
	objects = slices.DeleteFunc(objects, func(o objstore.Object) bool { return o.Name < summariesName(since) })
	for _, object := range objects {
		if err := membudget.Reserve(ctx, decodedCopies*object.Size); err != nil {
			return nil, err
		}
	}

	days := make([][]completeness.Summary, len(objects))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelFiles)
	for i, object := range objects {
		group.Go(func() error {
			var day daySummaries
			err := c.journal.getJSON(ctx, object.Name, &day)
			days[i] = day.Summaries
			return err
		})
	}
	err = group.Wait()
	return slices.Concat(days...), err
}

// mergeSummaries combines the journal's final completeness summaries with the head's, into one sorted entry
// per service and day. The journal's entry wins, because the head may have forgotten old events. Only a higher count of
// rows lost in storage is taken from the head, because each server knows only its own.
func mergeSummaries(final, fromHead []completeness.Summary) []completeness.Summary {
	slices.SortFunc(final, completeness.Compare)
	var added []completeness.Summary
	for _, summary := range fromHead {
		i, isFinal := slices.BinarySearchFunc(final, summary, completeness.Compare)
		if !isFinal {
			added = append(added, summary)
		} else if rows := summary.Losses.Rows(); rows > final[i].Losses.Rows() {
			final[i].Losses = final[i].Losses.With(completeness.LossStorage, rows)
		}
	}
	merged := append(final, added...)
	slices.SortFunc(merged, completeness.Compare)
	return merged
}

// summarize stores final completeness summaries for the days too old for redeliveries, and then lets the head forget
// their sequence numbers. It also deletes the summaries of the days that retention has deleted.
func (c *lossCounter) summarize(ctx context.Context, today time.Time) error {
	if err := c.ensureLoaded(ctx); err != nil {
		return err
	}
	// A day's summary also depends on the next day's first events, so every server must have flushed the next day.
	now := c.options.Now()
	ownWatermark, _ := c.table.head.FlushWatermark(now)
	othersWatermark := c.servers.othersWatermark(now)
	limits := []time.Time{today.Add(-redeliveryWindow), ownWatermark.Add(-oneDay), othersWatermark.Add(-oneDay)}
	cutoff := slices.MinFunc(limits, time.Time.Compare).Truncate(oneDay)
	// Finalize the day before the cutoff even if it is past retention. The head still remembers a part of that day, and
	// would report it wrongly if the operator raised the retention.
	keptSince := slices.MinFunc([]time.Time{c.retainedSince(today), cutoff.Add(-oneDay)}, time.Time.Compare)

	summaries, err := c.table.head.Completeness(ctx, keptSince, othersWatermark, now)
	if err != nil {
		return err
	}
	byDay := make(map[string][]completeness.Summary)
	for _, summary := range summaries {
		if name := summariesName(summary.Day); summary.Day.Before(cutoff) {
			byDay[name] = append(byDay[name], summary)
		}
	}
	// Store the oldest day first, because ensureLoaded assumes that all days before the last stored one are final.
	for _, name := range slices.Sorted(maps.Keys(byDay)) {
		if err := c.storeSummaries(ctx, name, byDay[name]); err != nil {
			return err
		}
	}
	if err := c.table.receipts.forget(cutoff); err != nil {
		return err
	}
	return c.journal.deleteBefore(ctx, summariesDir, summariesName(keptSince))
}

// storeSummaries stores a day's final summaries, which say whether each service lost events, in the journal object with
// the given name. A service that already has a summary there keeps it.
func (c *lossCounter) storeSummaries(ctx context.Context, name string, summaries []completeness.Summary) error {
	var stored daySummaries
	if err := c.journal.getJSON(ctx, name, &stored); err != nil {
		return err
	}
	merged := mergeSummaries(stored.Summaries, summaries)
	if len(merged) == len(stored.Summaries) {
		return nil
	}
	return c.table.lock.ifOwner(ctx, func() error {
		return c.journal.putJSON(ctx, name, daySummaries{journalHeader: currentHeader, Summaries: merged})
	})
}
