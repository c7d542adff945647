/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"errors"
	"fmt"
	"iter"
)

// MaxScoreTargetBytes bounds the sum of [Exchange.SizeBytes] of the targets that are passed at once, without the last.
const MaxScoreTargetBytes = 16 << 20

// ScoreEraser is the part that one server has in [EraseScores].
type ScoreEraser interface {
	// FindScores returns a [ScoreRow], without the explanation, for each version of a score in the filter's period that
	// has the filter's text. The row of a waiting score has no time. The sequence ends at once with [ErrNotFound] if the
	// server has never had a score.
	FindScores(ctx context.Context, filter Filter) iter.Seq2[*Exchange, error]
	// EraseScores permanently deletes the scores that a [ScoreMatcher] selects.
	EraseScores(ctx context.Context, filter Filter, targets []*Exchange) (Erasure, error)
	// HoldScores attaches no score until release is called. New scores wait.
	HoldScores(ctx context.Context) (release func(), err error)
}

// EraseScores deletes, on all servers of a table, the scores of the exchanges that match a request's filter, and the
// scores that have its text. It must precede the erasure of the exchanges, without which their scores cannot be found,
// and the caller must hold the scores until that has ended. It reads no exchange unless a server has scores.
func EraseScores(
	ctx context.Context, exchanges Querier, servers []ScoreEraser, request EraseRequest,
) (Erasure, error) {
	var result Erasure
	var batch []*Exchange
	var batchBytes int64
	progress := EraseProgress{Stage: StageScores}
	eraseBatch := func() error {
		for _, server := range servers {
			erasure, err := server.EraseScores(ctx, request.Filter, batch)
			result.AddScores(erasure)
			if err != nil {
				return fmt.Errorf("erase scores: %w", err)
			}
		}
		batch, batchBytes = nil, 0
		return nil
	}

	for x, err := range scoreTargets(ctx, exchanges, servers, request.Filter) {
		if unreadable, isUnreadable := AsUnreadable(err); isUnreadable {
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
		batch = append(batch, &Exchange{
			Time: x.Time, Namespace: x.Namespace, Service: x.Service, Component: x.Component, Metadata: x.Metadata,
			CorrelationID: x.CorrelationID, RequestID: x.RequestID, ResponseID: x.ResponseID,
		})
		if batchBytes += x.SizeBytes(); batchBytes >= MaxScoreTargetBytes {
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
	ctx context.Context, exchanges Querier, servers []ScoreEraser, filter Filter,
) iter.Seq2[*Exchange, error] {
	return func(yield func(*Exchange, error) bool) {
		for row, err := range findScores(ctx, exchanges, servers, filter) {
			if !yield(row, err) {
				return
			}
		}
		exchanges.Select(ctx, Query{Filter: filter, Projection: ShortColumns})(yield)
	}
}

// CountScores returns how many current scores the exchanges that match a filter have, and how many scores have its text.
func CountScores(
	ctx context.Context, exchanges Querier, servers []ScoreEraser, filter Filter,
) (attached, withText int, err error) {
	found := make(map[Digest]bool)
	for row, err := range SkipUnreadable(findScores(ctx, exchanges, servers, filter), nil) {
		if errors.Is(err, errNoScores) {
			return 0, 0, nil
		}
		if err != nil {
			return 0, 0, err
		}
		score, _ := ParseScoreRow(row)
		found[NewDigest(row.Namespace, score.Name, score.ID, row.Key().String())] = true
	}
	query := Query{Filter: filter, Projection: ShortColumns, WithScores: true}
	for x, err := range SkipUnreadable(exchanges.Select(ctx, query), nil) {
		if err != nil {
			return 0, 0, err
		}
		attached += len(x.Scores)
	}
	return attached, len(found), nil
}

// findScores returns the scores that have the filter's text, unless their exchanges fail its other conditions.
func findScores(
	ctx context.Context, exchanges Querier, servers []ScoreEraser, filter Filter,
) iter.Seq2[*Exchange, error] {
	return func(yield func(*Exchange, error) bool) {
		conditions := filter
		conditions.Text = ""
		matcher, err := Compile(conditions)
		if err != nil {
			yield(nil, err)
			return
		}
		withoutScores := 0
		for _, server := range servers {
			for row, err := range server.FindScores(ctx, filter) {
				if errors.Is(err, ErrNotFound) {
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

func isWaitingRow(row *Exchange) bool {
	return row.Time == 0
}

func hasMatchingExchange(ctx context.Context, exchanges Querier, row *Exchange, matcher *Matcher) (bool, error) {
	for x, err := range exchanges.Select(ctx, Query{Filter: row.Key().Filter(), Projection: ShortColumns}) {
		if err != nil || hasSameTenant(row, x) && matcher.Matches(x) {
			return err == nil, err
		}
	}
	return false, nil
}
