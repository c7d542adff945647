/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package readlog

import (
	"context"
	"iter"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

// Table adds what is read to the record of the request, so a new handler is covered without a call of its own.
type Table struct {
	wholetable.Erasable
	// SkipsShortRows omits a row that is read without its texts even if it has a snippet or a score's explanation. The
	// web UI only sums those rows up.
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

func (t Table) record(
	ctx context.Context, projection table.Projection, hits iter.Seq2[table.Hit, error],
) iter.Seq2[table.Hit, error] {
	if t.SkipsShortRows && projection == table.ShortColumns {
		return hits
	}
	return func(yield func(table.Hit, error) bool) {
		for hit, err := range hits {
			if err == nil && hasText(hit, projection) {
				Add(ctx, hit.Exchange)
			}
			if !yield(hit, err) {
				return
			}
		}
	}
}

// hasText reports whether a hit has more than labels, numbers and attributes.
func hasText(hit table.Hit, projection table.Projection) bool {
	isExplained := func(score table.Score) bool { return score.Explanation != "" }
	return projection != table.ShortColumns || len(hit.Snippets) > 0 || slices.ContainsFunc(hit.Exchange.Scores, isExplained)
}

// Conversations implements [table.Querier].
func (t Table) Conversations(ctx context.Context, query table.ConversationQuery) (table.ConversationPage, error) {
	page, err := t.Erasable.Conversations(ctx, query)
	for _, conversation := range page.Conversations {
		Add(ctx, conversation.Latest)
	}
	return page, err
}

// ReadScores records the rows whose scores are read, because an explanation is text.
func (t Table) ReadScores(
	ctx context.Context, filter table.Filter, targets scoring.Targets,
) iter.Seq2[scoring.Version, error] {
	rows := scoring.Rows(t.Erasable.ReadScores(ctx, filter, targets))
	return scoring.Versions(table.Exchanges(t.record(ctx, table.AllColumns, table.Hits(rows))))
}
