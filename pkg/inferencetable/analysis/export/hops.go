/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

const reasonRepeated = "repeated by another hop, such as the model behind a gateway"

// These bound the exchanges whose hops are looked up at once.
const (
	maxHopBatchRows  = 2000
	maxHopBatchBytes = 8 << 20
)

// withoutRepeats keeps one of the selected hops that record the same inference, and counts the others in the summary.
// It keeps the order. Any error that it yields is the last element.
func (e *Exporter) withoutRepeats(
	ctx context.Context, exchanges iter.Seq2[*table.Exchange, error], summary *Summary,
) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		query := table.AggregateQuery{Filter: e.Filter, GroupBy: []string{"namespace", "service", "component"}}
		origins, err := e.Querier.Aggregate(ctx, query)
		if err != nil {
			yield(nil, fmt.Errorf("list the services: %w", err))
			return
		}
		if len(origins.Groups) <= 1 {
			exchanges(yield)
			return
		}

		memory := membudget.NewScope(ctx)
		defer memory.Release()
		among := e.Filter
		if among.SkipsKept() {
			among = among.WithoutKept() // A hop that is skipped cannot stand for another.
		}
		finder := hop.Finder{
			Querier: e.Querier, Among: among, WithScores: true, Memory: memory, Unreadable: &summary.Unreadable,
		}
		var batch []*table.Exchange
		var bytes int64
		flush := func() (wantsMore bool) {
			chains, err := finder.Find(ctx, batch)
			if err != nil {
				yield(nil, err)
				return false
			}
			for _, chain := range chains {
				if x := e.chooseHop(chain); x == nil {
					summary.skip(reasonRepeated, 1)
				} else if !yield(x, nil) {
					return false
				}
			}
			batch, bytes = nil, 0
			memory.Release()
			return true
		}
		for x, err := range exchanges {
			if err == nil {
				err = memory.Reserve(ctx, x.SizeBytes())
			}
			if err != nil {
				yield(nil, err)
				return
			}
			batch, bytes = append(batch, x), bytes+x.SizeBytes()
			if (len(batch) == maxHopBatchRows || bytes >= maxHopBatchBytes) && !flush() {
				return
			}
		}
		flush()
	}
}

// chooseHop returns the row of a chain, or nil if another hop stands for it. That is the innermost one, which has what
// the model saw. But a hop whose request is not stored gives way to one whose request is.
//
// Scores go to the outermost hop, and labels name the ID that the client sent, so the result also has those of the hops
// that it stands for.
func (e *Exporter) chooseHop(chain hop.Chain) *table.Exchange {
	x := chain.Hops[chain.Index]
	chosen := *x
	for i, other := range chain.Hops {
		isLeftOut := e.IsSelected != nil && !e.IsSelected(other)
		if i == chain.Index || isLeftOut || !hop.Repeats(x, other) {
			continue
		}
		isPreferred := i > chain.Index
		if other.HasWholeRequest() != x.HasWholeRequest() {
			isPreferred = other.HasWholeRequest()
		}
		if isPreferred {
			return nil
		}
		chosen.ClientRequestID = cmp.Or(chosen.ClientRequestID, other.ClientRequestID, other.RequestID)
		// The hop that samples least also exports the requests that the others have not logged.
		if other.SampledRate == nil || (chosen.SampledRate != nil && *other.SampledRate < *chosen.SampledRate) {
			chosen.SampledRate = other.SampledRate
		}
		if len(other.Scores) > 0 {
			chosen.Scores = scoring.Current(slices.Concat(chosen.Scores, other.Scores))
		}
	}
	return &chosen
}
