/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package scoring

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
)

// Erase deletes, on all servers of a table, the scores of the exchanges that match a request's filter, and the
// scores that have its text. It must precede the erasure of the exchanges, without which their scores cannot be found,
// and the caller must hold the scores until that has ended. It reads no exchange unless a server has scores.
func Erase(
	ctx context.Context, exchanges table.Querier, servers []table.ScoreEraser, request table.EraseRequest,
) (table.Erasure, error) {
	var result table.Erasure
	var batch []*table.Exchange
	var batchBytes int64
	progress := table.EraseProgress{Stage: table.StageScores}
	eraseBatch := func() error {
		for _, server := range servers {
			erasure, err := server.EraseScores(ctx, request.Filter, batch)
			result.Add(erasure)
			if err != nil {
				return fmt.Errorf("erase scores: %w", err)
			}
		}
		batch, batchBytes = nil, 0
		return nil
	}

	for x, err := range scoreTargets(ctx, exchanges, servers, request.Filter) {
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			result.AddUnreadable(unreadable)
			continue
		}
		if errors.Is(err, errNoScores) {
			return result, nil
		}
		if err != nil {
			return result, fmt.Errorf("find the scores to erase: %w", err)
		}
		if request.Progress != nil {
			progress.Done++
			request.Progress(progress)
		}
		batch = append(batch, &table.Exchange{
			Time: x.Time, Namespace: x.Namespace, Service: x.Service, Component: x.Component, Metadata: x.Metadata,
			CorrelationID: x.CorrelationID, RequestID: x.RequestID, ClientRequestID: x.ClientRequestID,
			ResponseID: x.ResponseID,
		})
		if batchBytes += x.SizeBytes(); batchBytes >= table.MaxScoreTargetBytes {
			if err := eraseBatch(); err != nil {
				return result, err
			}
		}
	}
	if len(batch) > 0 {
		if err := eraseBatch(); err != nil {
			return result, err
		}
	}
	// The empty batch finishes what an earlier erasure has left, whose exchanges may be gone.
	err := eraseBatch()
	return result, err
}

var errNoScores = errors.New("the table has no scores")

// scoreTargets returns the scores that have the filter's text, and then the exchanges that match the filter.
func scoreTargets(
	ctx context.Context, exchanges table.Querier, servers []table.ScoreEraser, filter table.Filter,
) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for row, err := range findScores(ctx, exchanges, servers, filter) {
			if !yield(row, err) {
				return
			}
		}
		exchanges.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})(yield)
	}
}

// Count returns how many current scores the exchanges that match a filter have, and how many scores have its text.
func Count(
	ctx context.Context, exchanges table.Querier, servers []table.ScoreEraser, filter table.Filter,
) (attached, withText int, err error) {
	found := make(map[table.Digest]bool)
	for row, err := range table.SkipUnreadable(findScores(ctx, exchanges, servers, filter), nil) {
		if errors.Is(err, errNoScores) {
			return 0, 0, nil
		}
		if err != nil {
			return 0, 0, err
		}
		score, _ := ParseRow(row)
		found[table.NewDigest(row.Namespace, score.Name, score.ID, row.Key().String())] = true
	}
	query := table.Query{Filter: filter, Projection: table.ShortColumns, WithScores: true}
	for x, err := range table.SkipUnreadable(exchanges.Select(ctx, query), nil) {
		if err != nil {
			return 0, 0, err
		}
		attached += len(x.Scores)
	}
	return attached, len(found), nil
}

// findScores returns the scores that have the filter's text, unless their exchanges fail its other conditions.
func findScores(
	ctx context.Context, exchanges table.Querier, servers []table.ScoreEraser, filter table.Filter,
) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		conditions := filter
		conditions.Text = ""
		matcher, err := rowfilter.Compile(conditions)
		if err != nil {
			yield(nil, err)
			return
		}
		withoutScores := 0
		for _, server := range servers {
			for row, err := range server.FindScores(ctx, filter) {
				if errors.Is(err, table.ErrNotFound) {
					withoutScores++
					break
				}
				isMatch := err == nil && (isWaitingRow(row) || matcher.Matches(row))
				if err == nil && !isMatch {
					isMatch, err = hasMatchingExchange(ctx, exchanges, row, matcher)
				}
				if (isMatch || err != nil) && !yield(row, err) {
					return
				}
			}
		}
		if withoutScores == len(servers) {
			yield(nil, errNoScores)
		}
	}
}

func isWaitingRow(row *table.Exchange) bool {
	return row.Time == 0
}

func hasMatchingExchange(
	ctx context.Context, exchanges table.Querier, row *table.Exchange, matcher *rowfilter.Matcher,
) (bool, error) {
	for x, err := range exchanges.Select(ctx, table.Query{Filter: row.Key().Filter(), Projection: table.ShortColumns}) {
		if err != nil || hasSameTenant(row, x) && matcher.Matches(x) {
			return err == nil, err
		}
	}
	return false, nil
}
