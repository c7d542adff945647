/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// severalDays is the key of scoreJoin.byDay for the partitions that are not within one day.
const severalDays = table.Timestamp(math.MinInt64)

// scoreJoin is the snapshot of the scores for one plan. A score row has the time of its exchange, so the join finds the
// scores of some exchanges by their times, and then compares the rest of the key.
type scoreJoin struct {
	plan *plan
	// fillsScores sets Exchange.Scores in the rows that are read.
	fillsScores bool

	all   []*scorePartition
	byDay map[table.Timestamp][]*scorePartition
	// isIncomplete is set once a partition of scores was unreadable. From then on, no result may be cached.
	isIncomplete atomic.Bool
}

type scorePartition struct {
	*Partition

	// mu lets one reader sort the partition's rows by time while the other readers wait.
	mu sync.Mutex
	// headIndex lists the rows by time, for a partition of the head. The lists of immutable partitions are in the cache.
	headIndex []timedRow
}

func newScoreJoin(p *plan, scores []Partition, fillsScores bool) *scoreJoin {
	j := &scoreJoin{plan: p, fillsScores: fillsScores, byDay: make(map[table.Timestamp][]*scorePartition)}
	for i := range scores {
		s := &scorePartition{Partition: &scores[i]}
		j.all = append(j.all, s)
		j.byDay[dayKey(s.Times)] = append(j.byDay[dayKey(s.Times)], s)
	}
	return j
}

func dayKey(times table.TimeRange) table.Timestamp {
	if times.Min/day != times.Max/day {
		return severalDays
	}
	return times.Min / day
}

// addScores gives the partitions of the plan the column [table.ScoresColumn]. If the filter requires a score, it drops
// the partitions that have none.
func (j *scoreJoin) addScores(ctx context.Context, requiresScore bool) error {
	var joined []Partition
	for _, partition := range j.plan.partitions {
		sources, err := j.findSources(ctx, partition)
		if err != nil {
			return err
		}
		if len(sources) > 0 && requiresScore {
			// Prefetch scores only if the filter needs them, and only their first partition. Compaction usually leaves just one.
			partition.Download = joinDownloads(partition.Download, sources[0].Download)
		}
		if len(sources) > 0 || !requiresScore {
			joined = append(joined, j.join(partition, sources))
		}
	}
	j.plan.partitions = joined
	return nil
}

// joinDownloads adds the download of some scores to the download of their exchanges. Either may be nil.
func joinDownloads(exchanges, scores *Download) *Download {
	if exchanges == nil || scores == nil {
		return exchanges
	}
	run := func(ctx context.Context, conversationIDs []string) {
		exchanges.Run(ctx, conversationIDs)
		if conversationIDs == nil {
			scores.Run(ctx, nil)
		}
	}
	return &Download{Bytes: exchanges.Bytes + scores.Bytes, FileBytes: exchanges.FileBytes + scores.FileBytes, Run: run}
}

// findSources returns the partitions that can have scores for a partition of exchanges.
func (j *scoreJoin) findSources(ctx context.Context, exchanges Partition) ([]*scorePartition, error) {
	lists := [][]*scorePartition{j.all}
	if key := dayKey(exchanges.Times); key != severalDays {
		lists = [][]*scorePartition{j.byDay[key], j.byDay[severalDays]}
	}
	var sources []*scorePartition
	for _, list := range lists {
		for _, s := range list {
			isSource := s.Times.Overlaps(exchanges.Times) && !s.Tenant.excludes(exchanges.Tenant)
			if isSource && s.CacheKey == "" {
				// These scores are unflushed, so results that use them cannot be cached. Check each score's time, because one
				// score for an old exchange can stretch s.Times over weeks, and would disable caching for all of them.
				index, err := j.index(ctx, s)
				if err := j.plan.handleFailure(s.Partition, j.skipUnreadable(err)); err != nil {
					return nil, err
				}
				isSource = len(within(index, exchanges.Times)) > 0
			}
			if isSource {
				sources = append(sources, s)
			}
		}
	}
	return sources, nil
}

// join returns a partition of exchanges with their scores. Its cache key covers the exchanges and the scores.
func (j *scoreJoin) join(exchanges Partition, sources []*scorePartition) Partition {
	joined := exchanges
	for _, s := range sources {
		if s.CacheKey == "" || exchanges.CacheKey == "" {
			joined.CacheKey = ""
			break
		}
		joined.CacheKey += "\n" + s.CacheKey
	}
	isOfOtherTenant := func(s *scorePartition) bool { return s.Tenant != exchanges.Tenant }
	hasOneTenant := exchanges.Tenant != Tenant{} && !slices.ContainsFunc(sources, isOfOtherTenant)
	joined.Open = func(ctx context.Context) (rowset.RowSet, func(), error) {
		set, release, err := exchanges.open(ctx)
		if err != nil {
			return nil, nil, err
		}
		rows := &scoredRows{RowSet: set, join: j, sources: sources, cacheKey: joined.CacheKey, hasOneTenant: hasOneTenant}
		rows.memory = membudget.NewScope(ctx)
		return rows, func() { release(); rows.memory.Release() }, nil
	}
	return joined
}

// skipUnreadable lets the query go on without the scores of an unreadable file, instead of without their exchanges.
func (j *scoreJoin) skipUnreadable(err error) error {
	file, isUnreadable := table.AsUnreadable(err)
	if !isUnreadable {
		return err
	}
	j.isIncomplete.Store(true)
	j.plan.unreadable.add(file)
	return nil
}

// index returns all rows of a partition in the order of their times.
func (j *scoreJoin) index(ctx context.Context, s *scorePartition) ([]timedRow, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.headIndex != nil {
		return s.headIndex, nil
	}
	key := cacheKey{partition: s.CacheKey, aggregation: "times of scores"}
	if cached, exists := j.plan.cache.Get(key); exists {
		return cached.([]timedRow), nil
	}

	set, release, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	index, err := sortByTime(ctx, set, rowset.AllRows(set))
	switch {
	case err != nil:
		return nil, err
	case s.CacheKey == "":
		s.headIndex = index
	default:
		j.plan.cacheResult(key, index, len(index)*int(unsafe.Sizeof(timedRow{})))
	}
	return index, nil
}

func sortByTime(ctx context.Context, set rowset.RowSet, rows rowset.Selection) ([]timedRow, error) {
	times := make([]int64, len(rows))
	err := rowset.ReadNumbers(ctx, set, table.TimeColumn, rows, times)
	index := make([]timedRow, len(rows))
	for i, row := range rows {
		index[i] = timedRow{time: table.Timestamp(times[i]), row: row}
	}
	slices.SortFunc(index, func(a, b timedRow) int { return cmp.Compare(a.time, b.time) })
	return index, err
}

// within returns the rows of a time-sorted list that are in a period.
func within(index []timedRow, period table.TimeRange) []timedRow {
	first := sort.Search(len(index), func(i int) bool { return index[i].time >= period.Min })
	end := sort.Search(len(index), func(i int) bool { return index[i].time > period.Max })
	return index[first:end]
}
