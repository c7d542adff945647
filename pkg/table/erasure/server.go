/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Server is what [Table.Erase] needs from each table server. Its methods take the short columns of exchanges that the
// caller has found, perhaps on another server, within [table.MaxScoreTargetBytes].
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

	// FindScores returns a scoring.Row, without the explanation, for each version of a score in the filter's period that
	// has the filter's text. The row of a waiting score has no time. The sequence ends at once with [table.ErrNotFound]
	// if the server has never had a score.
	FindScores(ctx context.Context, filter table.Filter) iter.Seq2[*table.Exchange, error]
	// EraseScores permanently deletes the scores that a scoring.Matcher selects.
	EraseScores(ctx context.Context, filter table.Filter, targets []*table.Exchange) (Result, error)
	// HoldScores attaches no score until release is called. New scores wait.
	HoldScores(ctx context.Context) (release func(), err error)
}
