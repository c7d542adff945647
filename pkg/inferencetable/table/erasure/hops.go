/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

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
