/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

const (
	// maxWindowPeriods bounds the source's periods whose partitions a query has in memory, and reads again if a file
	// changes.
	maxWindowPeriods = 3
	// maxSnapshots bounds how often a query rereads the same days because their files have changed. A round of compaction
	// moves hundreds of files.
	maxSnapshots = 1000

	day = table.Timestamp(24 * time.Hour / time.Microsecond)
)

// planner divides a query's period into windows of consecutive days, and makes a plan for each. Each window is read
// from its own snapshot. That cannot duplicate a row, because the row's time falls into only one window.
type planner struct {
	executor *Executor
	period   table.TimeRange
	// untimedMatcher is the filter without its period.
	untimedMatcher *rowfilter.Matcher
	skipsPending   bool
	// scansScores is set if the query groups by scores or sums them. fillsScores is set if it returns Exchange.Scores.
	scansScores, fillsScores bool
	unreadable               unreadableFiles
	opened                   int

	// sourcePeriods caches the result of Source.Periods.
	sourcePeriods    []table.TimeRange
	hasSourcePeriods bool
}

func (e *Executor) newPlanner(ctx context.Context, filter table.Filter) (*planner, error) {
	filter.TeamBy = e.TeamBy
	matcher, err := rowfilter.Compile(filter)
	if err != nil {
		return nil, err
	}
	if err := table.CheckNegations(ctx, e, filter); err != nil {
		return nil, err
	}
	filter.Since, filter.Until = time.Time{}, time.Time{}
	untimedMatcher, err := rowfilter.Compile(filter)
	if err != nil {
		return nil, err
	}
	p := &planner{executor: e, period: matcher.TimeRange(), untimedMatcher: untimedMatcher}
	p.unreadable = unreadableFiles{onAdd: e.OnUnreadable, isKnown: make(map[string]bool)}
	return p, nil
}

// windows divides a period into adjacent runs of days, called windows, in the given order. The first window spans
// firstCount of the source's periods, and each further window twice as many, up to maxWindowPeriods. No window ends
// within such a period, because a file that spans two windows is read twice.
func (p *planner) windows(
	ctx context.Context, period table.TimeRange, order direction, firstCount int,
) ([]table.TimeRange, error) {
	if isShort := period.Min > math.MinInt64 && period.Max < period.Min+day; isShort {
		return []table.TimeRange{period}, nil
	}
	if !p.hasSourcePeriods {
		listed, err := p.executor.source.Periods(ctx)
		if err != nil {
			return nil, fmt.Errorf("list periods: %w", err)
		}
		p.sourcePeriods, p.hasSourcePeriods = listed, true
	}

	stored := slices.DeleteFunc(slices.Clone(p.sourcePeriods), func(r table.TimeRange) bool { return !period.Overlaps(r) })
	slices.SortFunc(stored, func(a, b table.TimeRange) int { return order.compare(a.Min, b.Min) })

	var windows []table.TimeRange
	for count := firstCount; count < len(stored); count = min(2*count, maxWindowPeriods) {
		window, last := period, stored[count-1]
		if order == oldestFirst {
			window.Max, period.Min = last.Max, last.Max+1
		} else {
			window.Min, period.Max = last.Min, last.Min-1
		}
		windows = append(windows, window)
		stored = stored[count:]
	}
	return append(windows, period), nil
}

// wholeDay returns the UTC day that contains t.
func wholeDay(t table.Timestamp) table.TimeRange {
	midnight := table.NewTimestamp(t.Time().Truncate(24 * time.Hour))
	return table.TimeRange{Min: midnight, Max: midnight + day - 1}
}

// newPlan returns a plan with a snapshot of the partitions to read, for the overlap of window and the filter's period.
func (p *planner) newPlan(ctx context.Context, window table.TimeRange) (*plan, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	window = window.Intersect(p.period)
	filter := p.untimedMatcher.Filter()
	if window.Min > math.MinInt64 {
		filter.Since = window.Min.Time()
	}
	if window.Max < math.MaxInt64 {
		filter.Until = (window.Max + 1).Time()
	}
	matcher, err := rowfilter.Compile(filter)
	if err != nil {
		return nil, err
	}

	result := &plan{
		matcher:        matcher,
		untimedMatcher: p.untimedMatcher,
		prefetcher:     newPrefetcher(ctx, filter.Accepted(table.ConversationIDColumn.Name)),
		cache:          p.executor.Cache,
		purged:         p.executor.Cache.NextPurge(),
		unreadable:     &p.unreadable,
		opened:         &p.opened,
	}
	if err := p.listPartitions(ctx, result); err != nil {
		result.close()
		return nil, err
	}
	return result, nil
}

// listPartitions sets the partitions of a plan, and joins them with their scores if the query needs those.
func (p *planner) listPartitions(ctx context.Context, result *plan) error {
	filter := result.matcher.Filter()
	conditions := filter.ScoreConditions()
	requiresScore := slices.ContainsFunc(conditions, func(c table.Comparison) bool { return c.Operator != table.NotEqual })
	if needsScores := len(conditions) > 0 || p.scansScores || p.fillsScores; needsScores && p.executor.Scores != nil {
		scores, err := result.takeSnapshot(ctx, p.executor.Scores, table.Filter{Since: filter.Since, Until: filter.Until})
		matchesNothing := requiresScore && len(scores) == 0
		if err != nil || matchesNothing {
			return err
		}
		result.scores = newScoreJoin(result, scores, p.fillsScores)
	}

	partitions, err := result.takeSnapshot(ctx, p.executor.source, filter.WithoutScores())
	window := result.matcher.TimeRange()
	result.partitions = slices.DeleteFunc(slices.Clone(partitions), func(partition Partition) bool {
		isSkipped := p.skipsPending && partition.IsPending
		return !window.Overlaps(partition.Times) || isSkipped
	})
	if err != nil || result.scores == nil {
		return err
	}
	return result.scores.addScores(ctx, requiresScore)
}

// readWindow calls read with a plan for a run of days. If a file changes meanwhile, it retries with a new snapshot.
func readWindow[T any](ctx context.Context, p *planner, window table.TimeRange, read func(*plan) (T, error)) (T, error) {
	var conflicts conflictCounter
	for {
		var result T
		plan, err := p.newPlan(ctx, window)
		if err == nil {
			result, err = read(plan)
			plan.close()
		}
		if !conflicts.allowsRetry(err) {
			return result, err
		}
	}
}

// collect calls find for each partition that overlaps one of the periods, and returns all results in any order. The
// days are read in windows, each with its own plan. A partition that spans several windows is passed once for each, so
// find must apply the plan's matcher to avoid duplicates. conversationIDs is nil unless find looks only for the turns
// of these conversations.
func collect[T any](
	ctx context.Context, p *planner, periods []table.TimeRange, conversationIDs []string,
	find func(context.Context, *plan, *Partition) ([]T, error),
) ([]T, error) {
	span := periods[0]
	for _, period := range periods {
		span = table.TimeRange{Min: min(span.Min, period.Min), Max: max(span.Max, period.Max)}
	}
	windows, err := p.windows(ctx, span.Intersect(p.period), newestFirst, maxWindowPeriods)
	if err != nil {
		return nil, err
	}
	var all []T
	for _, window := range windows {
		if !slices.ContainsFunc(periods, window.Overlaps) {
			continue
		}
		results, err := readWindow(ctx, p, window, func(plan *plan) (results []T, err error) {
			partitions := slices.DeleteFunc(plan.partitions, func(partition Partition) bool {
				return !slices.ContainsFunc(periods, partition.Times.Overlaps)
			})
			plan.prefetcher.conversationIDs = conversationIDs
			compute := func(ctx context.Context, partition *Partition) ([]T, error) { return find(ctx, plan, partition) }
			err = mapPartitions(ctx, plan, partitions, compute, func(found []T) { results = append(results, found...) })
			return results, err
		})
		if err != nil {
			return nil, err
		}
		all = append(all, results...)
	}
	return all, nil
}

// conflictError reports that a partition has changed since its snapshot.
type conflictError struct {
	partition string
}

func (e *conflictError) Error() string {
	return fmt.Sprintf("read %s: %v", e.partition, table.ErrConflict)
}

func (e *conflictError) Unwrap() error {
	return table.ErrConflict
}

// conflictCounter counts how often partitions have changed under a query, to decide whether to retry. Conflicts on many
// different partitions only mean a busy table, but repeated conflicts on one partition end the query.
type conflictCounter struct {
	byPartition map[string]int
	total       int
}

// allowsRetry counts an error, and reports whether a new snapshot can help.
func (c *conflictCounter) allowsRetry(err error) bool {
	conflict, isConflict := errors.AsType[*conflictError](err)
	if !isConflict {
		return false
	}
	if c.byPartition == nil {
		c.byPartition = make(map[string]int)
	}
	c.byPartition[conflict.partition]++
	c.total++
	return c.byPartition[conflict.partition] < maxAttempts && c.total < maxSnapshots
}
