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
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

func (w *walker) eraseNamedScores(ctx context.Context) error {
	found := w.findNamedScores(ctx, w.request.Filter)
	for batch, err := range batches(table.SkipUnreadable(found, &w.unreadable)) {
		if errors.Is(err, errNoScores) {
			w.hasScores = false
			return nil
		}
		if err != nil {
			return fmt.Errorf("find the scores to erase: %w", err)
		}
		if err := w.eraseScores(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// trimTargets returns the rows with only what identifies their scores.
func trimTargets(targets []*table.Exchange) (trimmed []*table.Exchange) {
	for _, x := range targets {
		trimmed = append(trimmed, &table.Exchange{
			Time: x.Time, Namespace: x.Namespace, Service: x.Service, Component: x.Component, Metadata: x.Metadata,
			CorrelationID: x.CorrelationID, RequestID: x.RequestID, ClientRequestID: x.ClientRequestID,
			ResponseID: x.ResponseID,
			// A target that is itself a score must stay one, or the exchange would lose its other scores too.
			ScoreName: x.ScoreName, ScoreID: x.ScoreID, ScoreValue: x.ScoreValue, ScoreLabel: x.ScoreLabel,
		})
	}
	return trimmed
}

// errNoScores means that no server of a table has ever had a score.
var errNoScores = errors.New("the table has no scores")

// scoreCounts counts the scores that an erasure deletes, each once however many versions it has.
type scoreCounts struct {
	// attached counts the scores of the matching exchanges, and named those that the filter names.
	attached, named int
	// ofOthers counts the named scores whose exchanges do not match.
	ofOthers int
}

func (t Table) countScores(ctx context.Context, filter table.Filter) (scoreCounts, error) {
	// A score that still waits has only one of its exchange's IDs.
	ownerOf := func(x *table.Exchange) table.Digest { return table.NewDigest(x.Namespace, x.Key().String()) }
	waitingFor := func(id string) table.Digest { return ownerOf(&table.Exchange{CorrelationID: id}) }

	isCounted, byOwner := make(map[table.Digest]bool), make(map[table.Digest]int)
	for row, err := range table.SkipUnreadable(t.findNamedScores(ctx, filter), nil) {
		if errors.Is(err, errNoScores) {
			return scoreCounts{}, nil
		}
		if err != nil {
			return scoreCounts{}, err
		}
		if id := table.NewDigest(row.Namespace, row.ScoreName, row.ScoreID, row.Key().String()); !isCounted[id] {
			isCounted[id] = true
			byOwner[ownerOf(row)]++
		}
	}

	counts := scoreCounts{named: len(isCounted)}
	query := table.Query{Filter: filter, Projection: table.ShortColumns, WithScores: true}
	for x, err := range table.SkipUnreadable(t.Querier.Select(ctx, query), nil) {
		if err != nil {
			return scoreCounts{}, err
		}
		counts.attached += len(x.Scores)
		if len(byOwner) == 0 {
			continue
		}
		delete(byOwner, ownerOf(x))
		for _, id := range x.ScorableIDs() {
			delete(byOwner, waitingFor(id))
		}
	}
	for _, count := range byOwner {
		counts.ofOthers += count
	}
	return counts, nil
}

// findNamedScores returns the scores that contain the filter's text or else were given by its user, unless their
// exchanges fail its other conditions. It yields [errNoScores] if the table has never stored a score.
func (t Table) findNamedScores(ctx context.Context, filter table.Filter) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		conditions := filter
		conditions.Text, conditions.TeamBy = "", t.TeamBy
		allConditions, err := rowfilter.Compile(conditions)
		if err != nil {
			yield(nil, err)
			return
		}
		voters, conditions := scoring.CutVoters(conditions)
		otherConditions, _ := rowfilter.Compile(conditions) // They are a part of allConditions.
		withoutScores := 0
		for _, server := range t.Servers {
			for row, err := range server.FindScores(ctx, filter) {
				if errors.Is(err, table.ErrNotFound) {
					withoutScores++
					break
				}
				matcher := allConditions
				if err == nil && slices.Contains(voters, pseudonym.Normalize(row.ScoreID)) {
					matcher = otherConditions // A user can vote on the answer to another user.
				}
				isMatch := err == nil && (scoring.IsWaitingRow(row) || matcher.Matches(row))
				if err == nil && !isMatch {
					isMatch, err = t.hasMatchingExchange(ctx, row, matcher)
				}
				if (isMatch || err != nil) && !yield(row, err) {
					return
				}
			}
		}
		if withoutScores == len(t.Servers) {
			yield(nil, errNoScores)
		}
	}
}

func (t Table) hasMatchingExchange(ctx context.Context, row *table.Exchange, matcher *rowfilter.Matcher) (bool, error) {
	// Add the erasure's field=value conditions, so that the query skips other teams' files.
	filter := row.Key().Filter()
	maps.Copy(filter.Where, matcher.Filter().Where)
	for x, err := range t.Querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns}) {
		if err != nil {
			return false, err
		}
		if x.Key() == row.Key() && scoring.HasSameTenant(row, x) && matcher.Matches(x) {
			return true, nil
		}
	}
	return false, nil
}
