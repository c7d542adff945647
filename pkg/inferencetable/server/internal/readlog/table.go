/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package readlog

import (
	"context"
	"hash/maphash"
	"iter"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

// Table adds what is read or erased to the record of the request, so a new handler is covered without a call of its own.
type Table struct {
	wholetable.Erasable
	// SkipsShortRows omits the rows that are read without their texts. The web UI only sums those up.
	SkipsShortRows bool
}

// Select implements [table.Querier].
func (t Table) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return table.Exchanges(t.record(ctx, query.Projection, table.Hits(t.Erasable.Select(ctx, query))))
}

// Search implements [table.Querier].
func (t Table) Search(ctx context.Context, query table.SearchQuery) iter.Seq2[table.Hit, error] {
	return t.record(ctx, query.Projection, t.Erasable.Search(ctx, query))
}

// FindScores implements [erasure.Server].
func (t Table) FindScores(ctx context.Context, filter table.Filter) iter.Seq2[*table.Exchange, error] {
	return table.Exchanges(t.record(ctx, table.AllColumns, table.Hits(t.Erasable.FindScores(ctx, filter))))
}

func (t Table) record(
	ctx context.Context, projection table.Projection, hits iter.Seq2[table.Hit, error],
) iter.Seq2[table.Hit, error] {
	if t.SkipsShortRows && projection == table.ShortColumns {
		return hits
	}
	return func(yield func(table.Hit, error) bool) {
		for hit, err := range hits {
			if err == nil {
				Add(ctx, hit.Exchange)
			}
			if !yield(hit, err) {
				return
			}
		}
	}
}

// Conversations implements [table.Querier].
func (t Table) Conversations(ctx context.Context, query table.ConversationQuery) (table.ConversationPage, error) {
	page, err := t.Erasable.Conversations(ctx, query)
	for _, conversation := range page.Conversations {
		Add(ctx, conversation.Latest)
	}
	return page, err
}

// Aggregate implements [table.Querier]. It records the groups by an attribute, which can be copied from a body.
func (t Table) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	result, err := t.Erasable.Aggregate(ctx, query)
	for _, group := range result.Groups {
		var texts []string
		for i, name := range query.GroupBy {
			field := table.ParseField(name)
			if isAttribute := field.IsMetadata() || field.Columns[0].Attribute != ""; isAttribute && group.Values[i] != "" {
				texts = append(texts, group.Values[i])
			}
		}
		update(ctx, func(rec *record) {
			if len(texts) > 0 && rec.remember(maphash.String(seed, strings.Join(texts, "\n"))) {
				rec.groups++
			}
		})
	}
	return result, err
}

// Erase implements [wholetable.Erasable].
func (t Table) Erase(ctx context.Context, request erasure.Request) (result erasure.Result, err error) {
	defer addErasure(ctx, &result)
	return t.Erasable.Erase(ctx, request)
}

// EraseRows implements [erasure.Server].
func (t Table) EraseRows(ctx context.Context, rows []*table.Exchange, reason string) (result erasure.Result, err error) {
	defer addErasure(ctx, &result)
	return t.Erasable.EraseRows(ctx, rows, reason)
}

// EraseScores implements [erasure.Server].
func (t Table) EraseScores(
	ctx context.Context, filter table.Filter, targets []*table.Exchange,
) (result erasure.Result, err error) {
	defer addErasure(ctx, &result)
	return t.Erasable.EraseScores(ctx, filter, targets)
}

func addErasure(ctx context.Context, result *erasure.Result) {
	update(ctx, func(rec *record) { rec.reads = reads{isErasure: true, rows: result.Exchanges} })
}
