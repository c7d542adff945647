/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package union reads several table servers as one table.
package union

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// maxBatchBytes is the size of the batches in which the rows from several servers are aggregated.
const maxBatchBytes = 1 << 20

// New returns a Querier that reads several servers as one table. An exchange that several of them have, because they
// share a catalog, is returned and counted once. If one server fails, so does the query.
//
// Every server sends its copy of a shared row, so Aggregate reads the short columns of all matches. The union of several
// servers does not support Conversations.
//
// In a Search, each server omits the chat turns that match only in their repeated history, judging by its own rows. The
// result is exact if one server has all turns of a conversation, and the others only its first turns. Until then, such
// a turn can appear as a hit, or Hit.Resent can be too low.
//
// A shared exchange gets the scores of all servers that return it. But each server filters and sorts by the scores that
// it has, so until a score is flushed, its exchange can also match or be listed as it was without it.
func New(servers ...table.Querier) table.Querier {
	if len(servers) == 1 {
		return servers[0]
	}
	return querier(servers)
}

type querier []table.Querier

func (q querier) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return table.Exchanges(q.merge(query, func(server table.Querier) iter.Seq2[table.Hit, error] {
		return table.Hits(server.Select(ctx, query))
	}))
}

func (q querier) Search(ctx context.Context, query table.SearchQuery) iter.Seq2[table.Hit, error] {
	return q.merge(query.Query, func(server table.Querier) iter.Seq2[table.Hit, error] {
		return server.Search(ctx, query)
	})
}

func (q querier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	if query.Filter.Engine == table.EngineTrino {
		return table.Aggregation{}, table.ErrNoTrino
	}
	aggregator, err := groupby.NewAggregator(query)
	if err != nil {
		return table.Aggregation{}, err
	}
	if query.ChecksIDs { // No server sees the IDs that it shares with another.
		return table.Aggregation{Groups: []table.Group{}, Engine: table.EngineEmbedded}, nil
	}
	if query.CountsUnsearched {
		return q.largestCount(ctx, query)
	}
	total := aggregator.NewPartial()
	var batch rowset.Rows
	var batchBytes int64
	mergeBatch := func() error {
		partial, err := aggregator.Aggregate(ctx, batch, rowset.AllRows(batch))
		if err != nil {
			return err
		}
		total.Merge(partial)
		batch, batchBytes = batch[:0], 0
		return nil
	}

	var unreadable table.UnreadableFiles
	rows := q.Select(ctx, table.Query{Filter: query.Filter, Projection: table.ShortColumns, WithScores: query.HasScores()})
	for x, err := range table.SkipUnreadable(rows, &unreadable) {
		if err == nil && batchBytes >= maxBatchBytes {
			err = mergeBatch()
		}
		if err != nil {
			return table.Aggregation{}, err
		}
		batch = append(batch, x)
		batchBytes += x.SizeBytes()
	}
	if err := mergeBatch(); err != nil {
		return table.Aggregation{}, err
	}
	result := total.Result()
	result.Unreadable = unreadable
	return result, nil
}

// largestCount returns the largest of the servers' counts, which lacks only the unflushed rows of the other servers. An
// exact count would read a year of rows for each search.
func (q querier) largestCount(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	largest := table.Aggregation{Engine: table.EngineEmbedded, IsLowerBound: true}
	for _, server := range q {
		result, err := server.Aggregate(ctx, query)
		if err != nil {
			return table.Aggregation{}, err
		}
		for _, group := range result.Groups {
			if len(largest.Groups) == 0 || group.Exchanges > largest.Groups[0].Exchanges {
				largest.Groups = result.Groups
			}
		}
	}
	return largest, nil
}

func (q querier) MetadataKeys(ctx context.Context, filter table.Filter) ([]string, error) {
	var all []string
	for _, server := range q {
		keys, err := server.MetadataKeys(ctx, filter)
		if err != nil {
			return nil, err
		}
		all = append(all, keys...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func (querier) PreferredEngine(context.Context, table.Filter) (table.Engine, error) {
	return table.EngineEmbedded, nil
}

func (querier) Conversations(context.Context, table.ConversationQuery) (table.ConversationPage, error) {
	return table.ConversationPage{}, fmt.Errorf("list the conversations of several servers: %w", errors.ErrUnsupported)
}

// merge interleaves the servers' results, each of which is in the order of the query.
func (q querier) merge(
	query table.Query, open func(table.Querier) iter.Seq2[table.Hit, error],
) iter.Seq2[table.Hit, error] {
	return func(yield func(table.Hit, error) bool) {
		m := &merger{query: query.Canonical(), yield: yield, isReported: make(map[table.UnreadableError]bool)}
		for _, server := range q {
			next, stop := iter.Pull2(open(server))
			defer stop()
			stream := &serverStream{next: next}
			if !m.advance(stream) {
				return
			}
			m.streams = append(m.streams, stream)
		}
		m.run()
	}
}

// serverStream is the rest of one server's result.
type serverStream struct {
	next func() (table.Hit, error, bool)
	// front is the stream's next hit. Its Exchange is nil once the stream has ended.
	front    table.Hit
	position table.Position
}

// merger holds the state of merging several servers' sorted results for one query.
type merger struct {
	query      table.Query
	streams    []*serverStream
	yield      func(table.Hit, error) bool
	isReported map[table.UnreadableError]bool
	returned   int
}

func (m *merger) run() {
	for {
		m.streams = slices.DeleteFunc(m.streams, func(stream *serverStream) bool { return stream.front.Exchange == nil })
		if len(m.streams) == 0 {
			return
		}
		first := slices.MinFunc(m.streams, func(a, b *serverStream) int { return m.compare(a.position, b.position) })
		if !m.yieldPosition(first.position) {
			return
		}
	}
}

// yieldPosition yields the exchanges at one sort position, without the copies from other servers. One server can hold
// several exchanges with the same key, so each is yielded as often as it occurs on any single server.
func (m *merger) yieldPosition(position table.Position) (continues bool) {
	yielded := make(map[hop.Origin]int)
	for _, stream := range m.streams {
		seen := make(map[hop.Origin]int)
		for stream.front.Exchange != nil && m.compare(stream.position, position) == 0 {
			key := hop.NewOrigin(stream.front.Exchange)
			seen[key]++
			if seen[key] > yielded[key] {
				yielded[key]++
				m.returned++
				if !m.yield(m.mergeCopies(stream), nil) || m.returned == m.query.Limit {
					return false
				}
			}
			if !m.advance(stream) {
				return false
			}
		}
	}
	return true
}

// mergeCopies returns a stream's next hit, merged with the other servers' copies: all their scores, and the highest
// Resent count. The copies differ because unflushed turns and scores exist on one server only.
func (m *merger) mergeCopies(stream *serverStream) table.Hit {
	hit := stream.front
	for _, other := range m.streams {
		x := other.front.Exchange
		if x != nil && hop.NewRef(x) == hop.NewRef(hit.Exchange) {
			hit.Resent = max(hit.Resent, other.front.Resent)
			// Merge scores only from a copy at the same sort position, because callers use that position as their cursor.
			isSameRow := maps.Equal(x.Metadata, hit.Exchange.Metadata) && m.compare(other.position, stream.position) == 0
			if other != stream && isSameRow && len(x.Scores) > 0 {
				hit.Exchange.Scores = scoring.Current(slices.Concat(hit.Exchange.Scores, x.Scores))
			}
		}
	}
	return hit
}

// advance reads the next exchange of a stream, and yields the errors before it.
func (m *merger) advance(stream *serverStream) (continues bool) {
	for {
		hit, err, hasNext := stream.next()
		file, isUnreadable := table.AsUnreadable(err)
		switch {
		case !hasNext:
			stream.front = table.Hit{}
			return true
		case err == nil:
			stream.front = hit
			stream.position = m.query.Sort.Position(hit.Exchange)
			return true
		case !isUnreadable:
			m.yield(table.Hit{}, err)
			return false
		case !m.isReported[*file]:
			m.isReported[*file] = true
			if !m.yield(table.Hit{}, err) {
				return false
			}
		}
	}
}

func (m *merger) compare(a, b table.Position) int {
	byKey := a.Key.Compare(b.Key)
	if !m.query.OldestFirst {
		byKey = -byKey
	}
	return cmp.Or(m.query.Sort.CompareValues(a, b), byKey)
}

// NewGroup is like [New] for servers that share one catalog. It sends queries for Trino only to the first server,
// because Trino reads the flushed rows of all servers.
func NewGroup(servers ...table.Querier) table.Querier {
	return serverGroup{Querier: New(servers...), first: servers[0]}
}

type serverGroup struct {
	table.Querier
	first table.Querier
}

func (g serverGroup) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	querier, err := g.choose(ctx, &query.Filter)
	if err != nil {
		return table.Aggregation{}, err
	}
	return querier.Aggregate(ctx, query)
}

func (g serverGroup) MetadataKeys(ctx context.Context, filter table.Filter) ([]string, error) {
	querier, err := g.choose(ctx, &filter)
	if err != nil {
		return nil, err
	}
	return querier.MetadataKeys(ctx, filter)
}

func (g serverGroup) PreferredEngine(ctx context.Context, filter table.Filter) (table.Engine, error) {
	return g.first.PreferredEngine(ctx, filter)
}

// choose picks the query engine, stores it in filter.Engine, and returns the querier to use. A Trino query goes to the
// first server only. Any other query goes to all servers.
func (g serverGroup) choose(ctx context.Context, filter *table.Filter) (_ table.Querier, err error) {
	filter.Engine, err = table.ChooseEngine(ctx, g.first, *filter)
	if filter.Engine == table.EngineTrino {
		return g.first, err
	}
	return g.Querier, err
}
