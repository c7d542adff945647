/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// countUnsearched answers a query with [table.AggregateQuery.CountsUnsearched]. It accompanies each search, which opens
// only the few files that may have the words. So it takes the counts from the indexes wherever it can.
func (e *Executor) countUnsearched(ctx context.Context, filter table.Filter) (table.Aggregation, error) {
	counting := aggregation[*bodyCounts]{
		name:          "missing bodies",
		compute:       countMissingBodies,
		empty:         func() *bodyCounts { return new(bodyCounts) },
		estimateBytes: func(rows int) int { return rows },
	}
	if len(filter.ScoreConditions()) == 0 {
		counting.readFromIndex = func(ctx context.Context, p *Partition, matcher *rowfilter.Matcher) (*bodyCounts, bool) {
			if p.MissingBodies == nil {
				return nil, false
			}
			counts, isKnown := p.MissingBodies(ctx, matcher)
			return &bodyCounts{counts}, isKnown
		}
	}
	total, unreadable, err := counting.run(ctx, e, filter.WithoutTexts())
	if err != nil {
		return table.Aggregation{}, err
	}
	result := table.Aggregation{Groups: []table.Group{}, Unreadable: unreadable, Engine: table.EngineEmbedded}
	if count := total.Lacking(filter.SearchedBodies()); count > 0 {
		result.Groups = []table.Group{{Exchanges: count, Weight: int64(count)}}
	}
	return result, nil
}

func countMissingBodies(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (*bodyCounts, error) {
	stored := make([]table.BodySet, len(rows))
	for body, columns := range table.BodyColumns {
		// As in [table.Exchange.MissingBodies], a reason for an omission overrules the size.
		err := rowset.ScanIndexed(ctx, set, columns.Size, rows, func(i int, _ table.Value) { stored[i] |= body })
		if err != nil {
			return nil, err
		}
		err = rowset.ScanIndexed(ctx, set, columns.Omitted, rows, func(i int, reason table.Value) {
			stored[i] &^= body
			if table.IsShortened(reason.Text) {
				stored[i] |= body
			}
		})
		if err != nil {
			return nil, err
		}
	}
	counts := new(bodyCounts)
	for _, bodies := range stored {
		counts.MissingBodyCounts[table.BothBodies&^bodies]++
	}
	return counts, nil
}

// bodyCounts is the partial result of countUnsearched.
type bodyCounts struct {
	table.MissingBodyCounts
}

func (c *bodyCounts) Merge(other *bodyCounts) {
	for bodies, count := range other.MissingBodyCounts {
		c.MissingBodyCounts[bodies] += count
	}
}

func (c *bodyCounts) SizeBytes() int {
	return int(unsafe.Sizeof(*c))
}
