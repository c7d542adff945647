/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

// errNoScores means that no server of a table has ever had a score.
var errNoScores = errors.New("the table has no scores")

// scoreCounts counts the scores that an erasure deletes, each once however many versions it has.
type scoreCounts struct {
	// attached counts the scores of the matching exchanges, and named those that have the filter's text or user.
	attached, named int
	// ofOthers counts the named scores whose exchanges do not match.
	ofOthers int
}

func (t Table) countScores(ctx context.Context, filter table.Filter) (scoreCounts, error) {
	// A score that still waits has only one of its exchange's IDs.
	ownerOf := func(namespace string, key table.Key) table.Digest { return table.NewDigest(namespace, key.String()) }
	waitingFor := func(id string) table.Digest { return ownerOf("", table.Key{CorrelationID: id}) }

	isCounted, byOwner := make(map[table.Digest]bool), make(map[table.Digest]int)
	for version, err := range table.SkipUnreadable(t.findNamedScores(ctx, filter), nil) {
		if errors.Is(err, errNoScores) {
			return scoreCounts{}, nil
		}
		if err != nil {
			return scoreCounts{}, err
		}
		score := version.Score()
		if id := table.NewDigest(version.Namespace(), score.Name, score.ID, version.Key().String()); !isCounted[id] {
			isCounted[id] = true
			byOwner[ownerOf(version.Namespace(), version.Key())]++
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
		delete(byOwner, ownerOf(x.Namespace, x.Key()))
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
func (t Table) findNamedScores(ctx context.Context, filter table.Filter) iter.Seq2[scoring.Version, error] {
	return func(yield func(scoring.Version, error) bool) {
		conditions := filter
		conditions.Text, conditions.TeamBy = "", t.TeamBy
		allConditions, err := rowfilter.Compile(conditions)
		if err != nil {
			yield(scoring.Version{}, err)
			return
		}
		voters, conditions := scoring.CutVoters(conditions)
		otherConditions, _ := rowfilter.Compile(conditions) // They are a part of allConditions.
		withoutScores := 0
		for _, server := range t.Servers {
			for version, err := range server.FindScores(ctx, filter) {
				if errors.Is(err, table.ErrNotFound) {
					withoutScores++
					break
				}
				matcher := allConditions
				if err == nil && slices.Contains(voters, pseudonym.Normalize(version.Score().ID)) {
					matcher = otherConditions // A user can vote on the answer to another user.
				}
				isMatch := err == nil && (version.IsWaiting() || matcher.Matches(version.Row()))
				if err == nil && !isMatch {
					isMatch, err = t.hasMatchingExchange(ctx, version, matcher)
				}
				if (isMatch || err != nil) && !yield(version, err) {
					return
				}
			}
		}
		if withoutScores == len(t.Servers) {
			yield(scoring.Version{}, errNoScores)
		}
	}
}

func (t Table) hasMatchingExchange(
	ctx context.Context, version scoring.Version, matcher *rowfilter.Matcher,
) (bool, error) {
	// Add the erasure's field=value conditions, so that the query skips other teams' files.
	filter := version.Key().Filter()
	maps.Copy(filter.Where, matcher.Filter().Where)
	for x, err := range t.Querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns}) {
		if err != nil {
			return false, err
		}
		if version.BelongsTo(x) && matcher.Matches(x) {
			return true, nil
		}
	}
	return false, nil
}

// mayHaveScores returns false if no server has ever stored a score. Without a text or a user, the search is cheap.
func (c *criteria) mayHaveScores(ctx context.Context) bool {
	for _, err := range c.findNamedScores(ctx, c.team) {
		return !errors.Is(err, errNoScores)
	}
	return true
}
