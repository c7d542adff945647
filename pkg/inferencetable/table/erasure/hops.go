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

// followHops selects the rows that called services logged for the same requests, such as a model behind a gateway, if
// the request is a user's or a copy. For other requests, it only reports those rows. It reads all links first, because
// a deletion could make an ambiguous link look unique.
func (s *selector) followHops(ctx context.Context, rows []*table.Exchange, depth int) error {
	takesInnerHops := func(x *table.Exchange) bool {
		return x.DerivedFrom != "" || (depth == 0 && s.matcher.HasIdentity())
	}
	rows = slices.DeleteFunc(slices.Clone(rows), func(x *table.Exchange) bool {
		isMatchOrFetch := depth == 0 || (x.ResponseID != "" && isFetch(x))
		return !takesInnerHops(x) && !(s.listsLinks && isMatchOrFetch)
	})

	// levels groups the rows of called services by their position in the chain.
	levels := make(map[int][]*table.Exchange)
	for some := range slices.Chunk(rows, chainRows) {
		if !s.mayHaveHops(ctx, some) {
			continue
		}
		chains, err := hop.Finder{Querier: s.Querier, Among: s.team, Unreadable: s.unreadable}.Find(ctx, some)
		if err != nil {
			return err
		}
		// Also look up other teams' linked rows, but only to report them as not erased. They must not affect what is erased.
		wider := chains
		if s.isConfined() {
			wider, err = hop.Finder{Querier: s.Querier}.Find(ctx, some)
			if err != nil {
				return err
			}
		}
		kept := make(map[KeptReason][]*table.Exchange)
		for i, chain := range chains {
			taken := []*table.Exchange{some[i]}
			for level, x := range chain.Inner() {
				if takesInnerHops(some[i]) && s.mayErase(taken, x) {
					taken = append(taken, x)
					levels[chain.Index+level] = append(levels[chain.Index+level], x)
				}
			}
			for _, x := range slices.Concat(chain.Hops, chain.Candidates, wider[i].Hops, wider[i].Candidates) {
				if !hop.Contains(taken, x) {
					reason := s.explainKept(some[i], chain, x)
					kept[reason] = append(kept[reason], x)
				}
			}
		}
		for _, reason := range slices.Sorted(maps.Keys(kept)) {
			if err := s.keep(ctx, kept[reason], reason); err != nil {
				return err
			}
		}
	}

	for _, level := range slices.Backward(slices.Sorted(maps.Keys(levels))) {
		if err := s.take(ctx, levels[level], depth+1); err != nil {
			return err
		}
	}
	return nil
}

// mayErase reports whether x, a row of a called service, may be erased. It must share the tenant of taken[0], have no
// other user, and link directly to one of taken, the rows already chosen.
func (s *selector) mayErase(taken []*table.Exchange, x *table.Exchange) bool {
	isSameTenant := x.Tenant(s.TeamBy) == taken[0].Tenant(s.TeamBy)
	isDirect := slices.ContainsFunc(taken, func(outer *table.Exchange) bool { return hop.Fit(outer, x) })
	return isSameTenant && !namesOtherUser(x, taken[0]) && isDirect
}

// explainKept returns the reason why x is not erased, although it may belong to the same request as an erased row.
func (s *selector) explainKept(erased *table.Exchange, chain hop.Chain, x *table.Exchange) KeptReason {
	switch {
	case x.Tenant(s.TeamBy) != erased.Tenant(s.TeamBy):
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
