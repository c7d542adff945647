/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/scoring"
)

// eraseScoresOn deletes what a [scoring.Matcher] selects, on all servers of a table. [table.MaxScoreTargetBytes]
// bounds the targets.
func eraseScoresOn(
	ctx context.Context, servers []ScoreEraser, filter table.Filter, targets []*table.Exchange,
) (Result, error) {
	var trimmed []*table.Exchange
	for _, x := range targets {
		trimmed = append(trimmed, &table.Exchange{
			Time: x.Time, Namespace: x.Namespace, Service: x.Service, Component: x.Component, Metadata: x.Metadata,
			CorrelationID: x.CorrelationID, RequestID: x.RequestID, ClientRequestID: x.ClientRequestID,
			ResponseID: x.ResponseID,
		})
	}
	var result Result
	for _, server := range servers {
		erasure, err := server.EraseScores(ctx, filter, trimmed)
		result.Add(erasure)
		if err != nil {
			return result, fmt.Errorf("erase scores: %w", err)
		}
	}
	return result, nil
}

// errNoScores means that no server of a table has ever had a score.
var errNoScores = errors.New("the table has no scores")

// countScores returns how many current scores the exchanges that match a filter have, and how many scores have its
// text.
func countScores(
	ctx context.Context, exchanges table.Querier, servers []ScoreEraser, filter table.Filter,
) (attached, withText int, err error) {
	found := make(map[table.Digest]bool)
	for row, err := range table.SkipUnreadable(findScoresByText(ctx, exchanges, servers, filter), nil) {
		if errors.Is(err, errNoScores) {
			return 0, 0, nil
		}
		if err != nil {
			return 0, 0, err
		}
		score, _ := scoring.ParseRow(row)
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

// findScoresByText returns the scores that have the filter's text, unless their exchanges fail its other conditions.
// The sequence ends with [errNoScores] if that applies.
func findScoresByText(
	ctx context.Context, exchanges table.Querier, servers []ScoreEraser, filter table.Filter,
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
				isMatch := err == nil && (scoring.IsWaitingRow(row) || matcher.Matches(row))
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

func hasMatchingExchange(
	ctx context.Context, exchanges table.Querier, row *table.Exchange, matcher *rowfilter.Matcher,
) (bool, error) {
	// With the erasure's equalities, the query reads no file of another team.
	filter := row.Key().Filter()
	maps.Copy(filter.Where, matcher.Filter().Where)
	for x, err := range exchanges.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns}) {
		if err != nil || x.Key() == row.Key() && scoring.HasSameTenant(row, x) && matcher.Matches(x) {
			return err == nil, err
		}
	}
	return false, nil
}
