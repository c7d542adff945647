/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// maxUnionValueBytes bounds the distinct values that a union counts.
const maxUnionValueBytes = 4 << 20

// Union returns a Querier that reads several servers as one table. An exchange that several of them have, because they
// share a catalog, is returned and counted once. If one server fails, so does the query.
//
// Every server sends its copy of a shared row, and Count and Values read the short columns of all matches. The union
// of several servers supports neither Conversations nor Series.
//
// Each server folds the resent turns that it has. Search is exact if one server has all turns of a conversation, and
// the others only its first turns. Until then, it can show a turn that only resends the words, or count too few.
func Union(servers ...Querier) Querier {
	if len(servers) == 1 {
		return servers[0]
	}
	return union(servers)
}

type union []Querier

func (u union) Select(ctx context.Context, query Query) iter.Seq2[*Exchange, error] {
	return Exchanges(u.merge(query, func(server Querier) iter.Seq2[Hit, error] {
		return Hits(server.Select(ctx, query))
	}))
}

func (u union) Search(ctx context.Context, query SearchQuery) iter.Seq2[Hit, error] {
	return u.merge(query.Query, func(server Querier) iter.Seq2[Hit, error] { return server.Search(ctx, query) })
}

func (u union) Count(ctx context.Context, filter Filter) (Count, error) {
	var exchanges int
	unreadable, err := u.scan(ctx, filter, func(*Exchange) { exchanges++ })
	if err != nil {
		return Count{}, err
	}
	return Count{Exchanges: exchanges, Unreadable: unreadable}, nil
}

func (u union) Values(ctx context.Context, filter Filter, name string) (ValueCounts, error) {
	const entryBytes = 64

	var result ValueCounts
	field := ParseField(name)
	counts := make(map[string]int)
	size := 0
	unreadable, err := u.scan(ctx, filter, func(x *Exchange) {
		for _, value := range field.distinctValues(x) {
			if counts[value] == 0 && size+len(value) > maxUnionValueBytes {
				result.IsTruncated = true
				continue
			}
			if counts[value] == 0 {
				size += entryBytes + len(value)
			}
			counts[value]++
		}
	})
	if err != nil {
		return ValueCounts{}, err
	}

	result.Unreadable = unreadable
	for value, count := range counts {
		result.Values = append(result.Values, ValueCount{Value: value, Exchanges: count})
	}
	slices.SortFunc(result.Values, func(a, b ValueCount) int {
		return cmp.Or(cmp.Compare(b.Exchanges, a.Exchanges), strings.Compare(a.Value, b.Value))
	})
	return result, nil
}

func (f Field) distinctValues(x *Exchange) []string {
	var values []string
	for _, column := range f.Columns {
		column.Values(x, func(value Value) {
			text := column.Format(value)
			if value.Key == f.MetadataKey && text != "" && !slices.Contains(values, text) {
				values = append(values, text)
			}
		})
	}
	return values
}

func (u union) MetadataKeys(ctx context.Context, filter Filter) ([]string, error) {
	var all []string
	for _, server := range u {
		keys, err := server.MetadataKeys(ctx, filter)
		if err != nil {
			return nil, err
		}
		all = append(all, keys...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func (union) Conversations(context.Context, ConversationQuery) (ConversationPage, error) {
	return ConversationPage{}, fmt.Errorf("list the conversations of several servers: %w", errors.ErrUnsupported)
}

func (union) Series(context.Context, Filter, string) (Series, error) {
	return Series{}, fmt.Errorf("aggregate the series of several servers: %w", errors.ErrUnsupported)
}

// scan visits the short columns of each match, and returns the files that it had to skip.
func (u union) scan(ctx context.Context, filter Filter, visit func(*Exchange)) ([]*UnreadableError, error) {
	var files []*UnreadableError
	for x, err := range u.Select(ctx, Query{Filter: filter, Projection: ShortColumns}) {
		if file, isUnreadable := AsUnreadable(err); isUnreadable {
			files = append(files, file)
			continue
		}
		if err != nil {
			return nil, err
		}
		visit(x)
	}
	return files, nil
}

// merge interleaves the servers' results, each of which is in the order of the query.
func (u union) merge(query Query, open func(Querier) iter.Seq2[Hit, error]) iter.Seq2[Hit, error] {
	return func(yield func(Hit, error) bool) {
		m := &unionMerge{query: query.Canonical(), yield: yield, isReported: make(map[UnreadableError]bool)}
		for _, server := range u {
			next, stop := iter.Pull2(open(server))
			defer stop()
			stream := &unionStream{next: next}
			if !m.advance(stream) {
				return
			}
			m.streams = append(m.streams, stream)
		}
		m.run()
	}
}

// unionStream is the rest of one server's result.
type unionStream struct {
	next func() (Hit, error, bool)
	// front has no exchange at the end.
	front    Hit
	position Position
}

// unionMerge is the progress of one query.
type unionMerge struct {
	query      Query
	streams    []*unionStream
	yield      func(Hit, error) bool
	isReported map[UnreadableError]bool
	returned   int
}

func (m *unionMerge) run() {
	for {
		m.streams = slices.DeleteFunc(m.streams, func(stream *unionStream) bool { return stream.front.Exchange == nil })
		if len(m.streams) == 0 {
			return
		}
		first := slices.MinFunc(m.streams, func(a, b *unionStream) int { return m.compare(a.position, b.position) })
		if !m.yieldPosition(first.position) {
			return
		}
	}
}

// yieldPosition yields the exchanges at one position. Senders choose the keys, so one server can have several there,
// in any order. Each is yielded as often as the server with the most copies has it.
func (m *unionMerge) yieldPosition(position Position) (continues bool) {
	yielded := make(map[origin]int)
	for _, stream := range m.streams {
		seen := make(map[origin]int)
		for stream.front.Exchange != nil && m.compare(stream.position, position) == 0 {
			key := newOrigin(stream.front.Exchange)
			seen[key]++
			if seen[key] > yielded[key] {
				yielded[key]++
				m.returned++
				if !m.yield(m.withAllResent(stream), nil) || m.returned == m.query.Limit {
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

// withAllResent returns the next hit of a stream, with the highest count of resent turns that any server has for it.
// The turns that are not flushed yet are known to one server only.
func (m *unionMerge) withAllResent(stream *unionStream) Hit {
	hit := stream.front
	for _, other := range m.streams {
		x := other.front.Exchange
		if x != nil && x.Key() == hit.Exchange.Key() && newOrigin(x) == newOrigin(hit.Exchange) {
			hit.Resent = max(hit.Resent, other.front.Resent)
		}
	}
	return hit
}

// origin tells apart the exchanges that have the same key.
type origin struct {
	namespace, service, component string
}

func newOrigin(x *Exchange) origin {
	return origin{namespace: x.Namespace, service: x.Service, component: x.Component}
}

// advance reads the next exchange of a stream, and yields the errors before it.
func (m *unionMerge) advance(stream *unionStream) (continues bool) {
	for {
		hit, err, hasNext := stream.next()
		file, isUnreadable := AsUnreadable(err)
		switch {
		case !hasNext:
			stream.front = Hit{}
			return true
		case err == nil:
			stream.front = hit
			stream.position = m.query.Sort.Position(hit.Exchange)
			return true
		case !isUnreadable:
			m.yield(Hit{}, err)
			return false
		case !m.isReported[*file]:
			m.isReported[*file] = true
			if !m.yield(Hit{}, err) {
				return false
			}
		}
	}
}

func (m *unionMerge) compare(a, b Position) int {
	byKey := a.Key.Compare(b.Key)
	if !m.query.OldestFirst {
		byKey = -byKey
	}
	return cmp.Or(m.query.Sort.CompareValues(a, b), byKey)
}
