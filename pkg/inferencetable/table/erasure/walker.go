/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/split"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

const (
	// maxDepth limits how many links an erasure follows from a matching row, which bounds its memory. The longest usual
	// path, to an LLM judge's call about a replay behind a gateway, takes four links.
	maxDepth = 8
	// maxKept bounds the list of linked exchanges that are reported as not erased.
	maxKept = 10_000
	// chainRows is the number of rows whose hops are looked up at once, which bounds memory. Each lookup reads an
	// hour of the rows with the same IDs, so small lookups would be slow for a job that sends one request ID.
	chainRows = maxBatchRows
)

// walker follows the links of the rows that match a filter, depth first. Each step reaches all servers before the next
// begins, because any server's head can hold a score, or an unpaired request or response.
type walker struct {
	Table
	request Request
	matcher *rowfilter.Matcher
	// team is the namespace and team part of the request's filter. Links are followed only to rows that match it.
	team table.Filter
	// origins queues the rows covered by an erasure within one team. Other teams' rows that derive from them, such as
	// replays and calls of an LLM judge, are looked up later, and reported but not erased.
	origins []*table.Exchange
	// listsLinks is false for a filter that only sets a retention: see [isRetention].
	listsLinks bool
	// firstMatches has the time of the oldest match in each conversation.
	firstMatches map[string]table.Timestamp
	// isLarge is set if the matches fill more than one batch.
	isLarge bool
	// newestMatch is the time of the first match that was read, as queries return the newest first.
	newestMatch *table.Timestamp
	// isOpen marks the rows whose links are being followed, to break cycles.
	isOpen map[hop.Ref]bool

	// If isPreview is set, the linked rows are collected in previewed instead of being erased.
	isPreview bool
	previewed map[hop.Ref]*table.Exchange
	// copy is set in a preview that writes what it would erase.
	copy *Copy
	// matchedTraces has the traces of the matches, up to one more than [MaxRelatedIDs].
	matchedTraces map[string]bool
	// histories holds the matches that a model server may have stored for later turns.
	histories storedHistories
	hasScores bool
	// scoreTargets counts the rows whose scores have been erased.
	scoreTargets int

	result     Result
	kept       map[hop.Ref]KeptExchange
	isKeptFull bool
	unreadable table.UnreadableFiles
}

func newWalker(t Table, request Request) (*walker, error) {
	request.Filter.TeamBy = t.TeamBy
	matcher, err := rowfilter.Compile(request.Filter)
	if err != nil {
		return nil, err
	}
	return &walker{
		Table:         t,
		request:       request,
		matcher:       matcher,
		team:          table.Filter{}.Within(request.Filter, t.TeamBy),
		listsLinks:    !isRetention(request.Filter, t.TeamBy),
		firstMatches:  make(map[string]table.Timestamp),
		hasScores:     true,
		isOpen:        make(map[hop.Ref]bool),
		matchedTraces: make(map[string]bool),
		previewed:     make(map[hop.Ref]*table.Exchange),
		kept:          make(map[hop.Ref]KeptExchange),
	}, nil
}

// isRetention reports whether a filter names at most a namespace, a team, a service, a component and a period. Such an
// erasure is about a place and not about a person, so the rows of other places are no leftovers.
func isRetention(filter table.Filter, teamBy string) bool {
	places := []string{"namespace", "service", "component", "time", table.TeamField(teamBy), table.MetadataPrefix + teamBy}
	isOther := func(c table.Comparison) bool { return !slices.Contains(places, c.Field) }
	return !filter.HasWords() && !filter.HasIDs() && !slices.ContainsFunc(filter.Conditions(), isOther)
}

func (w *walker) isConfined() bool {
	return len(w.team.Where) > 0
}

func (w *walker) walk(ctx context.Context) error {
	err := w.readBatches(ctx, w.request.Filter, &w.unreadable, func(matches []*table.Exchange) error {
		w.newestMatch = cmp.Or(w.newestMatch, new(matches[0].Time))
		if w.listsLinks {
			w.histories.addMatches(w.TeamBy, matches)
			for _, x := range matches {
				w.firstMatches[x.ConversationID] = x.Time // The oldest comes last.
				if x.TraceID != "" && len(w.matchedTraces) <= MaxRelatedIDs {
					w.matchedTraces[x.TraceID] = true
				}
			}
			delete(w.firstMatches, "")
		}
		w.isLarge = w.isLarge || isFull(matches)
		return w.follow(ctx, matches, 0)
	})
	if err == nil && w.isLarge {
		err = w.followDerivedOfAllMatches(ctx)
	}
	if err == nil {
		err = w.keepLaterTurns(ctx)
	}
	if err == nil {
		err = w.keepTurnsOfConversations(ctx)
	}
	if err != nil {
		return err
	}
	return w.keepDerivedInOtherTeams(ctx)
}

// follow erases the scores and the linked rows of a batch of rows. depth is the number of links that were followed to
// reach the batch: 0 for rows that match the erasure's filter.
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

	// Follow the hops of the separately stored requests and responses (others) too, because only a response carries the
	// response ID. Use two passes, because package hop would confuse two rows with the same key.
	for _, part := range [][]*table.Exchange{rows, others} {
		if err := w.followHops(ctx, part, depth); err != nil {
			return err
		}
	}
	err = inBatches(slices.Concat(rows, others), func(batch []*table.Exchange) error {
		return w.followFetches(ctx, batch, depth)
	})
	if err != nil {
		return err
	}
	if isPostponed := depth == 0 && w.isLarge; !isPostponed {
		if err := w.followDerived(ctx, rows, depth); err != nil {
			return err
		}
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

// withoutOpen drops duplicates, and the rows whose links are already being followed.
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
	// First tell the servers to drop each missing request or response if it arrives, and then search for those already
	// stored. In the opposite order, an event that arrived between the two steps would survive.
	if err := w.dropOtherEvents(ctx, halves); err != nil {
		return nil, err
	}
	// Query each server separately. An unpaired request and its response can have the same key on different servers, and
	// a merged query would drop one as a duplicate.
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

// followHops erases the rows that downstream services logged for the same requests, such as a model behind a gateway, if
// the request is a user's or a copy. For other rows, it only reports them. It reads all links first, because
// a deletion could make an ambiguous link look unique.
func (w *walker) followHops(ctx context.Context, rows []*table.Exchange, depth int) error {
	takesInnerHops := func(x *table.Exchange) bool {
		return x.DerivedFrom != "" || (depth == 0 && w.matcher.HasIdentity())
	}
	rows = slices.DeleteFunc(slices.Clone(rows), func(x *table.Exchange) bool {
		isMatchOrFetch := depth == 0 || (x.ResponseID != "" && isFetch(x))
		return !takesInnerHops(x) && !(w.listsLinks && isMatchOrFetch)
	})

	// levels groups the inner hops by their position in the chain.
	levels := make(map[int][]*table.Exchange)
	for some := range slices.Chunk(rows, chainRows) {
		chains, err := hop.Finder{Querier: w.Querier, Among: w.team, Unreadable: &w.unreadable}.Find(ctx, some)
		if err != nil {
			return err
		}
		// Also look up other teams' linked rows, but only to report them as not erased. They must not affect what is erased.
		wider := chains
		if w.isConfined() {
			wider, err = hop.Finder{Querier: w.Querier}.Find(ctx, some)
			if err != nil {
				return err
			}
		}
		kept := make(map[KeptReason][]*table.Exchange)
		for i, chain := range chains {
			taken := []*table.Exchange{some[i]}
			for level, x := range chain.Inner() {
				if takesInnerHops(some[i]) && w.mayErase(taken, x) {
					taken = append(taken, x)
					levels[chain.Index+level] = append(levels[chain.Index+level], x)
				}
			}
			for _, x := range slices.Concat(chain.Hops, chain.Candidates, wider[i].Hops, wider[i].Candidates) {
				if !hop.Contains(taken, x) {
					reason := w.explainKept(some[i], chain, x)
					kept[reason] = append(kept[reason], x)
				}
			}
		}
		if err := w.keepAll(ctx, kept); err != nil {
			return err
		}
	}

	for _, level := range slices.Backward(slices.Sorted(maps.Keys(levels))) {
		if err := w.take(ctx, levels[level], depth+1); err != nil {
			return err
		}
	}
	return nil
}

// mayErase reports whether the downstream row x may be erased. It must share the tenant of taken[0], name no other
// user, and link directly to one of taken, the rows already chosen.
func (w *walker) mayErase(taken []*table.Exchange, x *table.Exchange) bool {
	isSameTenant := x.Tenant(w.TeamBy) == taken[0].Tenant(w.TeamBy)
	isDirect := slices.ContainsFunc(taken, func(outer *table.Exchange) bool { return hop.Fit(outer, x) })
	return isSameTenant && !namesOtherUser(x, taken[0]) && isDirect
}

// explainKept returns the reason why x is not erased, although it may belong to the same request as an erased row.
func (w *walker) explainKept(erased *table.Exchange, chain hop.Chain, x *table.Exchange) KeptReason {
	switch {
	case x.Tenant(w.TeamBy) != erased.Tenant(w.TeamBy):
		return KeptOtherTeam
	case hop.Contains(chain.Candidates, x):
		return KeptCandidate
	case hop.Contains(chain.Outer(), x):
		return KeptOuterHop
	case namesOtherUser(x, erased):
		return KeptOtherUser
	case hop.Contains(chain.Inner(), x) && hop.Fit(erased, x):
		return KeptInnerHop
	default:
		return KeptIndirect
	}
}

func namesOtherUser(x, erased *table.Exchange) bool {
	return x.UserID != "" && pseudonym.Normalize(x.UserID) != pseudonym.Normalize(erased.UserID)
}

// take erases linked rows, after first erasing the rows and scores that depend on them.
func (w *walker) take(ctx context.Context, rows []*table.Exchange, depth int) error {
	if depth > maxDepth {
		return w.keep(ctx, rows, KeptIndirect)
	}
	return inBatches(w.withoutOpen(rows), func(batch []*table.Exchange) error {
		if err := w.follow(ctx, batch, depth); err != nil {
			return err
		}
		return w.eraseRows(ctx, batch)
	})
}

// keep records linked rows as not erased. Another link may still erase them later.
func (w *walker) keep(ctx context.Context, rows []*table.Exchange, reason KeptReason) error {
	if w.isKeptFull {
		return nil
	}
	rows, err := w.withoutMatches(ctx, w.withoutOpen(rows))
	for _, x := range rows {
		if len(w.kept) == maxKept {
			w.isKeptFull = true
			break
		}
		w.kept[hop.NewRef(x)] = NewKeptExchange(x, reason)
	}
	return err
}

func (w *walker) keepAll(ctx context.Context, rows map[KeptReason][]*table.Exchange) error {
	for _, reason := range slices.Sorted(maps.Keys(rows)) {
		if err := w.keep(ctx, rows[reason], reason); err != nil {
			return err
		}
	}
	return nil
}

// listKept returns the newest row first. Erased in that order, no turn leaves a later one.
func (w *walker) listKept() []KeptExchange {
	maps.DeleteFunc(w.kept, func(ref hop.Ref, _ KeptExchange) bool { return w.previewed[ref] != nil })
	return slices.SortedFunc(maps.Values(w.kept), func(a, b KeptExchange) int {
		return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(a.CorrelationID, b.CorrelationID))
	})
}

// withoutMatches omits the rows that match the erasure's filter. A text filter needs a query, as rows lack bodies.
func (w *walker) withoutMatches(ctx context.Context, rows []*table.Exchange) ([]*table.Exchange, error) {
	filter := w.request.Filter
	if !filter.HasWords() {
		return slices.DeleteFunc(slices.Clone(rows), w.matcher.Matches), nil
	}

	var matches []*table.Exchange
	err := inBatches(rows, func(some []*table.Exchange) error {
		filter.IDs = nil
		for _, x := range some {
			filter.IDs = append(filter.IDs, x.CorrelationID)
		}
		found := w.Querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
		for x, err := range table.SkipUnreadable(found, &w.unreadable) {
			if err != nil {
				return fmt.Errorf("search linked requests: %w", err)
			}
			matches = append(matches, x)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(rows), split.NewSet(w.TeamBy, matches).Contains), nil
}
