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

// Server is the part that one table server has in [Table.Erase]. Its methods take the short columns of exchanges that
// the caller has found, perhaps on another server, within [table.MaxScoreTargetBytes].
type Server interface {
	table.Querier

	// DropOtherEvents takes requests without a response, and responses without a request. It drops the other event of
	// each when that arrives.
	DropOtherEvents(ctx context.Context, halves []*table.Exchange) error
	// EraseRows permanently deletes exchanges, but neither their scores nor what is linked to them. The reason is as in
	// a [Request].
	EraseRows(ctx context.Context, rows []*table.Exchange, reason string) (Result, error)
	// PurgeCaches drops all that the server has read from the storage. Call it for each server after the last one has
	// erased: a server that has finished earlier may since have read what a later one flushed, and then erased.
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
