/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"context"
	"fmt"
	"hash/maphash"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// MaxConfirmedRows bounds the rows that [Mix.Confirm] reads. Reading a row costs far more than adding it to a sum.
	MaxConfirmedRows = 200_000
	// maxSuspects is the number of rows whose hops it looks up at once.
	maxSuspects = 2000
)

// FindExactMix is [FindMix] and then [Mix.Confirm]. It may open each file of the selection, but reads no row if the IDs
// rule out hops.
func FindExactMix(
	ctx context.Context, querier table.Querier, filter table.Filter, counts map[Origin]int64,
) (Mix, error) {
	var total int64
	for _, count := range counts {
		total += count
	}
	needsIDs := len(counts) > 1 && len(listTransformers(counts)) == 0
	if needsIDs && total <= MaxConfirmedRows && rulesOutHops(ctx, querier, filter) {
		return Mix{}, nil
	}
	sampled, err := FindMix(ctx, querier, filter, counts, nil)
	if err != nil {
		return Mix{}, err
	}
	return sampled.Confirm(ctx, querier, filter, counts)
}

// IsDecided reports whether no further row can change the answer: m has found repeats, or there is only one origin.
func (m Mix) IsDecided(counts map[Origin]int64) bool {
	return len(m.Conditions) > 0 || len(counts) <= 1
}

// Confirm returns m if it [Mix.IsDecided]. Otherwise it checks every row that can repeat another, or sets
// [Mix.IsUnconfirmed] if there are too many. The arguments are as for [FindMix].
func (m Mix) Confirm(
	ctx context.Context, querier table.Querier, filter table.Filter, counts map[Origin]int64,
) (Mix, error) {
	if m.IsDecided(counts) {
		return m, nil
	}
	candidates, rows, err := findCandidates(ctx, querier, filter)
	if m.IsUnconfirmed = rows > MaxConfirmedRows; err != nil || rows == 0 || m.IsUnconfirmed {
		return m, err
	}
	if rulesOutHops(ctx, querier, candidates) {
		return m, nil
	}

	var suspects []*table.Exchange
	lookUp := func() error {
		chains, err := Finder{Querier: querier, Among: filter}.Find(ctx, suspects)
		if found := newMix(chains, counts); len(found.Conditions) > 0 {
			m = found
		}
		suspects = nil
		return err
	}
	seen := clueSet{seed: maphash.MakeSeed(), origins: make(map[uint64]uint64)}
	query := table.Query{Filter: candidates, Projection: table.ShortColumns}
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
		if err != nil {
			return Mix{}, fmt.Errorf("look for repeated requests: %w", err)
		}
		if seen.add(x) {
			suspects = append(suspects, x)
		}
		if len(suspects) < maxSuspects {
			continue
		}
		if err := lookUp(); err != nil || len(m.Conditions) > 0 {
			return m, err
		}
	}
	err = lookUp()
	return m, err
}

// findCandidates narrows a filter to the services whose rows can have a [clue] in common with another origin, and counts
// their rows. Most predictive models have no such rows.
func findCandidates(
	ctx context.Context, querier table.Querier, filter table.Filter,
) (candidates table.Filter, rows int64, err error) {
	all, err := CountOrigins(ctx, querier, filter)
	if err != nil {
		return filter, 0, err
	}

	// A row without a service cannot be left out by that name.
	canRepeat := map[string]bool{"": true}
	for _, field := range []string{"response_id", "output_tokens"} {
		origins, err := CountOrigins(ctx, querier, filter.With(field, table.AnyValue))
		if err != nil {
			return filter, 0, err
		}
		// A transformer and its predictor need no clue.
		hasSeveral := len(origins)-len(listTransformers(origins)) > 1
		for origin := range origins {
			canRepeat[origin.Service] = canRepeat[origin.Service] || hasSeveral
		}
	}
	for origin, count := range all {
		if canRepeat[origin.Service] {
			rows += count
		} else {
			filter = filter.Without("service", origin.Service)
		}
	}
	return filter, rows, nil
}

// clue is what two rows of different services have in common if one [Repeats] the other. The steps of an ensemble share
// only an ID.
type clue struct {
	id                        string
	inputTokens, outputTokens int64
}

func listClues(x *table.Exchange) []clue {
	var clues []clue
	if x.ResponseID != "" {
		clues = append(clues, clue{id: x.ResponseID})
	}
	for _, id := range sharedIDs(x) {
		if hasTellingCounts(x) {
			clues = append(clues, clue{id: id, inputTokens: *x.InputTokens, outputTokens: *x.OutputTokens})
		}
	}
	return clues
}

// clueSet maps each clue to the first origin that had it. It holds their hashes, which need less memory.
type clueSet struct {
	seed    maphash.Seed
	origins map[uint64]uint64
}

// add reports whether another origin had one of the row's clues first.
func (s clueSet) add(x *table.Exchange) (isSuspect bool) {
	origin := maphash.Comparable(s.seed, NewOrigin(x))
	for _, c := range listClues(x) {
		key := maphash.Comparable(s.seed, c)
		if first, isKnown := s.origins[key]; isKnown {
			isSuspect = isSuspect || first != origin
		} else {
			s.origins[key] = origin
		}
	}
	return isSuspect
}
