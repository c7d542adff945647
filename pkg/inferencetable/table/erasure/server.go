/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// Server is what [Table.Erase] needs from each table server. The exchanges passed to its methods may come from another
// server, and carry only [table.ShortColumns]. [table.MaxScoreTargetBytes] limits their total size per call.
type Server interface {
	table.Querier

	// DropOtherEvents makes the server drop the missing event of each unpaired request or response in halves, should that
	// event arrive later.
	DropOtherEvents(ctx context.Context, halves []*table.Exchange) error
	// EraseRows permanently deletes exchanges, but neither their scores nor what is linked to them. The reason is as in
	// a [Request].
	EraseRows(ctx context.Context, rows []*table.Exchange, reason string) (Result, error)
	// PurgeCaches drops all that the server has read from the storage. Call it for each server after the last one has
	// erased: until then, a server may cache rows that another server flushes and then erases.
	PurgeCaches(ctx context.Context) error

	// FindScores searches all versions of the scores, by the filter's period, and its text or user. It yields each
	// match without its explanation. If the server has never stored a score, it yields only [table.ErrNotFound].
	FindScores(ctx context.Context, filter table.Filter) iter.Seq2[scoring.Version, error]
	// ReadScores yields the score versions that EraseScores would delete, as FindScores does but with their explanations.
	ReadScores(ctx context.Context, filter table.Filter, targets scoring.Targets) iter.Seq2[scoring.Version, error]
	// EraseScores permanently deletes the scores that a [scoring.Matcher] selects.
	EraseScores(ctx context.Context, filter table.Filter, targets scoring.Targets) (Result, error)
	// HoldScores pauses the attaching of scores to exchanges until release is called. New scores are queued meanwhile.
	HoldScores(ctx context.Context) (release func(), err error)
}
