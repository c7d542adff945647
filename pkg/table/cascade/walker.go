/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cascade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/split"
)

const (
	// maxDepth bounds the links from a match to an erased row, and so the batches in memory. A judgment of a replay
	// behind a gateway has four.
	maxDepth = 8
	// maxKept bounds the memory for the exchanges that are listed.
	maxKept = 10_000
	// chainRows bounds the rows whose candidates are in memory at once.
	chainRows = 200
	// clockMargin is how long before its origin a derived exchange is looked for, in case that a clock was wrong.
	clockMargin = 24 * time.Hour
)

// walker follows the links of the rows that match a filter, depth first. Each step reaches all servers before the next
// begins, because the head of any of them can have a score or a half of a row.
type walker struct {
	Table
	request table.EraseRequest
	matcher *rowfilter.Matcher
	// isOpen has the rows whose links are being followed. Links can form a circle.
	isOpen map[hop.Ref]bool

	// A preview changes nothing, and adds the linked rows to previewed instead.
	isPreview bool
	previewed map[hop.Ref]bool
	hasScores bool
	// scoreTargets counts the rows whose scores are gone.
	scoreTargets int

	result     table.Erasure
	kept       map[hop.Ref]table.KeptExchange
	isKeptFull bool
	unreadable table.UnreadableFiles
}

func newWalker(t Table, request table.EraseRequest) (*walker, error) {
	matcher, err := rowfilter.Compile(request.Filter)
	if err != nil {
		return nil, err
	}
	return &walker{
		Table:     t,
		request:   request,
		matcher:   matcher,
		hasScores: true,
		isOpen:    make(map[hop.Ref]bool),
		previewed: make(map[hop.Ref]bool),
		kept:      make(map[hop.Ref]table.KeptExchange),
	}, nil
}

func (w *walker) walk(ctx context.Context) error {
	return w.readBatches(ctx, w.request.Filter, func(matches []*table.Exchange) error {
		return w.follow(ctx, matches, 0)
	})
}

// follow erases all that depends on a batch of rows, which are depth links away from a match.
func (w *walker) follow(ctx context.Context, rows []*table.Exchange, depth int) error {
	defer w.open(rows)()
	if err := w.eraseScores(ctx, rows); err != nil {
		return err
	}
	others, err := w.findOtherHalves(ctx, rows)
	if err != nil {
		return err
	}
	defer w.open(others)()

	// Only a response has the response ID, so the other halves can lead to hops too. Package hop takes two halves with
	// one key for the same row.
	for _, part := range [][]*table.Exchange{rows, others} {
		if isMatchOfUser := depth == 0 && w.matcher.HasIdentity(); !isMatchOfUser {
			part = slices.DeleteFunc(slices.Clone(part), func(x *table.Exchange) bool { return x.DerivedFrom == "" })
		}
		if err := w.followHops(ctx, part, depth); err != nil {
			return err
		}
	}
	if err := w.followDerived(ctx, rows, depth); err != nil {
		return err
	}
	return inBatches(others, func(batch []*table.Exchange) error {
		if err := w.eraseScores(ctx, batch); err != nil {
			return err
		}
		return w.eraseRows(ctx, batch)
	})
}

func (w *walker) open(rows []*table.Exchange) (closeRows func()) {
	for _, x := range rows {
		w.isOpen[hop.NewRef(x)] = true
	}
	return func() {
		for _, x := range rows {
			delete(w.isOpen, hop.NewRef(x))
		}
	}
}

// withoutOpen also omits repeated rows.
func (w *walker) withoutOpen(rows []*table.Exchange) []*table.Exchange {
	isListed := make(map[hop.Ref]bool)
	return slices.DeleteFunc(slices.Clone(rows), func(x *table.Exchange) bool {
		ref := hop.NewRef(x)
		isKnown := w.isOpen[ref] || isListed[ref]
		isListed[ref] = true
		return isKnown
	})
}

func (w *walker) findOtherHalves(ctx context.Context, rows []*table.Exchange) ([]*table.Exchange, error) {
	halves := slices.DeleteFunc(slices.Clone(rows), func(x *table.Exchange) bool { return !split.IsHalf(x) })
	if len(halves) == 0 {
		return nil, nil
	}
	// This precedes the search, or an event could arrive in between.
	if err := w.dropOtherEvents(ctx, halves); err != nil {
		return nil, err
	}
	// Two halves can have the same key, and the union of the servers would take them for one row.
	set := split.NewSet(w.TeamBy, halves)
	var others []*table.Exchange
	for _, server := range w.Servers {
		found, err := set.FindOthers(ctx, server, &w.unreadable)
		if err != nil {
			return nil, err
		}
		others = append(others, found.Rows()...)
	}
	return split.NewSet(w.TeamBy, others).Rows(), nil
}

// followHops reads all chains before it erases a hop, which could make a candidate look like the only row that fits.
func (w *walker) followHops(ctx context.Context, rows []*table.Exchange, depth int) error {
	// levels has the inner hops by their position in the chain.
	levels := make(map[int][]*table.Exchange)
	for some := range slices.Chunk(rows, chainRows) {
		chains, err := hop.Find(ctx, w.Querier, some, &w.unreadable)
		if err != nil {
			return err
		}
		kept := make(map[table.KeptReason][]*table.Exchange)
		for _, chain := range chains {
			kept[table.KeptOuterHop] = append(kept[table.KeptOuterHop], chain.Outer()...)
			kept[table.KeptCandidate] = append(kept[table.KeptCandidate], chain.Candidates...)
			taken := []*table.Exchange{chain.Hops[chain.Index]}
			for i, x := range chain.Inner() {
				if reason := w.checkInnerHop(taken, x); reason != "" {
					kept[reason] = append(kept[reason], x)
					continue
				}
				taken = append(taken, x)
				levels[chain.Index+i] = append(levels[chain.Index+i], x)
			}
		}
		for _, reason := range slices.Sorted(maps.Keys(kept)) {
			if err := w.keep(ctx, kept[reason], reason); err != nil {
				return err
			}
		}
	}

	for _, level := range slices.Backward(slices.Sorted(maps.Keys(levels))) {
		if err := w.take(ctx, levels[level], depth+1); err != nil {
			return err
		}
	}
	return nil
}

// checkInnerHop returns why a hop stays, or "". taken has the row whose chain it is, and then its hops that go.
func (w *walker) checkInnerHop(taken []*table.Exchange, x *table.Exchange) table.KeptReason {
	switch {
	case x.Tenant(w.TeamBy) != taken[0].Tenant(w.TeamBy):
		return table.KeptOtherTeam
	case x.UserID != "" && x.UserID != taken[0].UserID:
		return table.KeptOtherUser
	case !slices.ContainsFunc(taken, func(outer *table.Exchange) bool { return hop.Fit(outer, x) }):
		return table.KeptIndirect
	default:
		return ""
	}
}

// followDerived does not compare users. A judge calls its model in its own name, and only the sender of a request can
// make it name an origin.
func (w *walker) followDerived(ctx context.Context, origins []*table.Exchange, depth int) error {
	tenants := make(map[string][]table.Digest)
	earliest := table.MaxTimestamp
	for _, x := range origins {
		tenants[x.CorrelationID] = append(tenants[x.CorrelationID], x.Tenant(w.TeamBy))
		earliest = min(earliest, x.Time)
	}
	filter := table.Filter{DerivedFrom: slices.Sorted(maps.Keys(tenants)), Since: earliest.Time().Add(-clockMargin)}
	return w.readBatches(ctx, filter, func(derived []*table.Exchange) error {
		var own, foreign []*table.Exchange
		for _, x := range derived {
			if slices.Contains(tenants[x.DerivedFrom], x.Tenant(w.TeamBy)) {
				own = append(own, x)
			} else {
				foreign = append(foreign, x)
			}
		}
		if err := w.keep(ctx, foreign, table.KeptOtherTeam); err != nil {
			return err
		}
		return w.take(ctx, own, depth+1)
	})
}

// take erases linked rows after all that depends on them.
func (w *walker) take(ctx context.Context, rows []*table.Exchange, depth int) error {
	if depth > maxDepth {
		return w.keep(ctx, rows, table.KeptIndirect)
	}
	return inBatches(w.withoutOpen(rows), func(batch []*table.Exchange) error {
		if err := w.follow(ctx, batch, depth); err != nil {
			return err
		}
		return w.eraseRows(ctx, batch)
	})
}

// keep lists linked rows that stay, unless another link erases them later.
func (w *walker) keep(ctx context.Context, rows []*table.Exchange, reason table.KeptReason) error {
	rows, err := w.withoutMatches(ctx, w.withoutOpen(rows))
	for _, x := range rows {
		if len(w.kept) == maxKept {
			w.isKeptFull = true
			break
		}
		w.kept[hop.NewRef(x)] = table.KeptExchange{
			Namespace: x.Namespace, Service: x.Service, Component: x.Component,
			CorrelationID: x.CorrelationID, Time: x.Time, Reason: reason,
		}
	}
	return err
}

func (w *walker) listKept() []table.KeptExchange {
	maps.DeleteFunc(w.kept, func(ref hop.Ref, _ table.KeptExchange) bool { return w.previewed[ref] })
	return slices.SortedFunc(maps.Values(w.kept), func(a, b table.KeptExchange) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.CorrelationID, b.CorrelationID))
	})
}

// withoutMatches omits the rows that the erasure deletes anyway. The short columns do not show whether one has a text.
func (w *walker) withoutMatches(ctx context.Context, rows []*table.Exchange) ([]*table.Exchange, error) {
	filter := w.request.Filter
	if !filter.HasWords() {
		return slices.DeleteFunc(slices.Clone(rows), w.matcher.Matches), nil
	}

	var matches []*table.Exchange
	for some := range slices.Chunk(rows, maxBatchRows) {
		filter.IDs = nil
		for _, x := range some {
			filter.IDs = append(filter.IDs, x.CorrelationID)
		}
		found := w.Querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
		for x, err := range table.SkipUnreadable(found, &w.unreadable) {
			if err != nil {
				return nil, fmt.Errorf("search linked requests: %w", err)
			}
			matches = append(matches, x)
		}
	}
	return slices.DeleteFunc(slices.Clone(rows), split.NewSet(w.TeamBy, matches).Contains), nil
}
