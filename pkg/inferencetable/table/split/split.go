/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package split finds both halves of an exchange whose events were not joined, because one was late or reached another
// server. A filter often matches only one half: a response does not name the user that the request's body does.
package split

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxUnnumberedDuration is the most time between the events of one exchange of KServe's logger, whose clients can
	// reuse an ID. Knative ends a request after ten minutes by default.
	maxUnnumberedDuration = time.Hour
	// searchMargin is how far before and after an unpaired request or response its counterpart is searched for.
	searchMargin = 24 * time.Hour
)

// IsHalf reports whether a row is a request without its response, or a response without its request.
func IsHalf(x *table.Exchange) bool {
	lacksRequest := x.RequestSequence == 0 && x.RequestBytes == nil && x.RequestOmitted == ""
	return IsRequest(x) || lacksRequest
}

// IsRequest reports whether an unpaired row is a request. Only a response or a failure sets Failed.
func IsRequest(half *table.Exchange) bool {
	return half.Failed == nil
}

// MayComplete reports whether an unpaired request or response can pair with an event with the same IDs at otherTime.
func MayComplete(half *table.Exchange, otherTime table.Timestamp) bool {
	if half.AgentInstance != "" {
		return true // An agent uses an ID once.
	}
	duration := half.Time.Time().Sub(otherTime.Time())
	if IsRequest(half) {
		duration = -duration
	}
	return 0 <= duration && duration <= maxUnnumberedDuration
}

// Set is a set of rows, in which the separately stored request and response of an exchange are distinct elements.
type Set struct {
	teamBy    string
	rows      map[rowKey]*table.Exchange
	exchanges map[exchangeKey]bool
}

// rowKey identifies a row. exchangeKey holds the fields that an exchange's request and response share.
type (
	rowKey struct {
		exchangeKey
		time      table.Timestamp
		isRequest bool
	}
	exchangeKey struct {
		tenant                                   table.Digest
		service, component, agent, correlationID string
	}
)

// NewSet returns the set of some rows. teamBy is as for [table.Exchange.Tenant].
func NewSet(teamBy string, rows []*table.Exchange) *Set {
	s := &Set{teamBy: teamBy, rows: make(map[rowKey]*table.Exchange), exchanges: make(map[exchangeKey]bool)}
	for _, x := range rows {
		s.add(x)
	}
	return s
}

func (s *Set) add(x *table.Exchange) {
	key := s.key(x)
	s.rows[key] = x
	s.exchanges[key.exchangeKey] = true
}

func (s *Set) key(x *table.Exchange) rowKey {
	shared := exchangeKey{
		tenant: x.Tenant(s.teamBy), service: x.Service, component: x.Component, agent: x.AgentInstance,
		correlationID: x.CorrelationID,
	}
	return rowKey{exchangeKey: shared, time: x.Time, isRequest: IsRequest(x)}
}

// Contains reports whether x is in the set, or was joined from a request or response in the set. It reads only the
// short columns of x.
func (s *Set) Contains(x *table.Exchange) bool {
	key := s.key(x)
	if s.rows[key] != nil || IsHalf(x) {
		return s.rows[key] != nil
	}
	// x holds both a request and a response. Look for its request in the set, which has the same time as x. If our
	// sidecar logged x, the correlation ID is unique, so a request or response with that ID matches at any time.
	key.isRequest = true
	hasUniqueMatch := x.AgentInstance != "" && s.exchanges[key.exchangeKey]
	return s.rows[key] != nil || hasUniqueMatch
}

// Rows returns the elements, the oldest first.
func (s *Set) Rows() []*table.Exchange {
	return slices.SortedFunc(maps.Values(s.rows), func(a, b *table.Exchange) int { return cmp.Compare(a.Time, b.Time) })
}

// Filter returns a filter that matches at least the rows in the set, and their separately stored requests or responses.
// It names the namespace and the team if all rows share them. The set must not be empty.
func (s *Set) Filter() table.Filter {
	rows := s.Rows()
	filter := table.Filter{
		Since: rows[0].Time.Time().Add(-searchMargin),
		Until: rows[len(rows)-1].Time.Time().Add(searchMargin),
	}
	namespace, team := rows[0].Namespace, rows[0].Team(s.teamBy)
	for _, x := range rows {
		filter.IDs = append(filter.IDs, x.CorrelationID)
		if x.Namespace != namespace {
			namespace = ""
		}
		if x.Team(s.teamBy) != team {
			team = ""
		}
	}
	// Restrict the filter to the common namespace and team, if any.
	return filter.With(table.NamespaceColumn.Name, namespace).With(table.TeamField(s.teamBy), team)
}

// FindOthers searches a table for the missing request or response of each row in the set. The set must hold only
// unpaired rows, and at least one. If an ID was reused, a response belongs to the last request before it.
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
			others.add(half)
		}
		if s.Contains(half) && !s.Contains(previous) {
			others.add(previous)
		}
	}

	own := s.Rows()
	query := table.Query{Filter: s.Filter(), OldestFirst: true, Projection: table.ShortColumns}
	for x, err := range table.SkipUnreadable(exchanges.Select(ctx, query), unreadable) {
		if err != nil {
			return nil, fmt.Errorf("find the other halves: %w", err)
		}
		for ; len(own) > 0 && own[0].Time <= x.Time; own = own[1:] {
			observe(own[0])
		}
		if IsHalf(x) && !s.Contains(x) {
			observe(x)
		}
	}
	for _, half := range own {
		observe(half)
	}
	return others, nil
}
