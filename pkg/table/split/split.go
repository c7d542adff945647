/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package split erases both halves of an exchange whose events were not joined, because one was late or reached another
// server. A filter often matches only one half: a response does not name the user that the request's body does.
package split

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
)

const (
	// maxUnnumberedDuration is the most time between the events of one exchange of KServe's logger, whose clients can
	// reuse an ID. Knative ends a request after ten minutes by default.
	maxUnnumberedDuration = time.Hour
	// searchMargin is how far from a half the other one is looked for.
	searchMargin = 24 * time.Hour
)

// absentColumns has the columns that are NULL in a request without its response, and in a response without its request.
var absentColumns = [][]string{{"failed"}, {"request_sequence", "request_bytes", "request_omitted"}}

// IsRequest reports whether a half is a request. Only a response or a failure sets Failed.
func IsRequest(half *table.Exchange) bool {
	return half.Failed == nil
}

// MayComplete reports whether a half can be the other one of a half with the same IDs at a time.
func MayComplete(half *table.Exchange, otherTime table.Timestamp) bool {
	if half.Agent != "" {
		return true // An agent uses an ID once.
	}
	duration := half.Time.Time().Sub(otherTime.Time())
	if IsRequest(half) {
		duration = -duration
	}
	return 0 <= duration && duration <= maxUnnumberedDuration
}

// halfFilters returns the filters for the requests and for the responses that match a filter by themselves.
func halfFilters(filter table.Filter) []table.Filter {
	var filters []table.Filter
	for _, columns := range absentColumns {
		narrowed := filter
		for _, name := range columns {
			isNull := table.Comparison{Field: name, Operator: table.NotEqual, Value: table.AnyValue}
			narrowed.Comparisons = append(slices.Clip(narrowed.Comparisons), isNull)
		}
		filters = append(filters, narrowed)
	}
	return filters
}

// Find returns the short columns of the halves in a table that match a filter.
func Find(ctx context.Context, exchanges table.Querier, filter table.Filter) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for _, narrowed := range halfFilters(filter) {
			for x, err := range exchanges.Select(ctx, table.Query{Filter: narrowed, Projection: table.ShortColumns}) {
				if !yield(x, err) {
					return
				}
			}
		}
	}
}

// Read returns the short columns of the halves among some rows. The sequence ends with an error.
func Read(ctx context.Context, set table.RowSet, rows table.Selection) iter.Seq2[*table.Exchange, error] {
	const batchRows = 1024

	return func(yield func(*table.Exchange, error) bool) {
		for _, filter := range halfFilters(table.Filter{}) {
			matcher, _ := rowfilter.Compile(filter) // It is constant.
			matched, err := matcher.Select(ctx, set, rows)
			if err != nil {
				yield(nil, err)
				return
			}
			for batch := range slices.Chunk(matched, batchRows) {
				halves, err := set.Read(ctx, batch, table.ShortColumns)
				if err != nil {
					yield(nil, err)
					return
				}
				for _, half := range halves {
					if !yield(half, nil) {
						return
					}
				}
			}
		}
	}
}

// Erase deletes, on all servers of a table, the other half of each of some halves. It must precede the erasure of those
// halves, without which the others cannot be found. That erasure also names the unreadable files.
func Erase(
	ctx context.Context, halves iter.Seq2[*table.Exchange, error], servers ...table.HalfEraser,
) (table.Erasure, error) {
	var result table.Erasure
	var batch []*table.Exchange
	var batchBytes int64
	eraseBatch := func() error {
		for _, server := range servers {
			erasure, err := server.EraseOtherHalves(ctx, batch)
			result.Add(erasure)
			if err != nil {
				return fmt.Errorf("erase the other halves of split exchanges: %w", err)
			}
		}
		batch, batchBytes = nil, 0
		return nil
	}

	for half, err := range table.SkipUnreadable(halves, nil) {
		if err != nil {
			return result, fmt.Errorf("find split exchanges: %w", err)
		}
		batch = append(batch, half)
		if batchBytes += half.SizeBytes(); batchBytes >= table.MaxScoreTargetBytes {
			if err := eraseBatch(); err != nil {
				return result, err
			}
		}
	}
	if len(batch) == 0 {
		return result, nil
	}
	err := eraseBatch()
	return result, err
}

// Set is a set of halves.
type Set struct {
	teamBy string
	halves map[halfKey]*table.Exchange
}

// halfKey identifies a half, and exchangeKey has what both halves of an exchange share.
type (
	halfKey struct {
		exchangeKey
		time      table.Timestamp
		isRequest bool
	}
	exchangeKey struct {
		tenant                                   table.Digest
		service, component, agent, correlationID string
	}
)

// NewSet returns the set of some halves. teamBy is as for [table.Exchange.Tenant].
func NewSet(teamBy string, halves []*table.Exchange) *Set {
	s := &Set{teamBy: teamBy, halves: make(map[halfKey]*table.Exchange)}
	for _, half := range halves {
		s.halves[s.key(half)] = half
	}
	return s
}

func (s *Set) key(x *table.Exchange) halfKey {
	shared := exchangeKey{
		tenant: x.Tenant(s.teamBy), service: x.Service, component: x.Component, agent: x.Agent,
		correlationID: x.CorrelationID,
	}
	return halfKey{exchangeKey: shared, time: x.Time, isRequest: IsRequest(x)}
}

// Contains needs only the short columns of a row.
func (s *Set) Contains(x *table.Exchange) bool {
	return isHalf(x) && s.halves[s.key(x)] != nil
}

// isHalf agrees with absentColumns.
func isHalf(x *table.Exchange) bool {
	return IsRequest(x) || x.RequestSequence == 0 && x.RequestBytes == nil && x.RequestOmitted == ""
}

// Halves returns the elements, the oldest first.
func (s *Set) Halves() []*table.Exchange {
	return slices.SortedFunc(maps.Values(s.halves), func(a, b *table.Exchange) int { return cmp.Compare(a.Time, b.Time) })
}

// Filter returns a filter that matches at least the elements and their other halves. The set must not be empty.
func (s *Set) Filter() table.Filter {
	halves := s.Halves()
	filter := table.Filter{
		Since: halves[0].Time.Time().Add(-searchMargin),
		Until: halves[len(halves)-1].Time.Time().Add(searchMargin),
	}
	for _, half := range halves {
		filter.IDs = append(filter.IDs, half.CorrelationID)
	}
	return filter
}

// FindOthers returns the other halves that a table has. The elements themselves may be on another server. If an ID was
// reused, a response belongs to the last request before it. The set must not be empty.
func (s *Set) FindOthers(
	ctx context.Context, exchanges table.Querier, unreadable *table.UnreadableFiles,
) (*Set, error) {
	others := NewSet(s.teamBy, nil)
	latest := make(map[exchangeKey]*table.Exchange)
	observe := func(half *table.Exchange) {
		key := s.key(half).exchangeKey
		previous := latest[key]
		latest[key] = half
		if previous == nil || IsRequest(previous) == IsRequest(half) || !MayComplete(half, previous.Time) {
			return
		}
		if s.Contains(previous) && !s.Contains(half) {
			others.halves[s.key(half)] = half
		}
		if s.Contains(half) && !s.Contains(previous) {
			others.halves[s.key(previous)] = previous
		}
	}

	own := s.Halves()
	query := table.Query{Filter: s.Filter(), OldestFirst: true, Projection: table.ShortColumns}
	for x, err := range table.SkipUnreadable(exchanges.Select(ctx, query), unreadable) {
		if err != nil {
			return nil, fmt.Errorf("find the other halves: %w", err)
		}
		for ; len(own) > 0 && own[0].Time <= x.Time; own = own[1:] {
			observe(own[0])
		}
		if isHalf(x) && !s.Contains(x) {
			observe(x)
		}
	}
	for _, half := range own {
		observe(half)
	}
	return others, nil
}
