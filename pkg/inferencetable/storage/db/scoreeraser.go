/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/waiting"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// HoldScores implements [erasure.Server].
func (db *DB) HoldScores(ctx context.Context) (release func(), err error) {
	// Drop the cached listings, so that the erasure that follows finds the rows that other servers have just flushed.
	defer db.exchanges.files.invalidate()
	return db.attacher.exclude(ctx)
}

// FindScores implements [erasure.Server].
func (db *DB) FindScores(ctx context.Context, filter table.Filter) iter.Seq2[scoring.Version, error] {
	return func(yield func(scoring.Version, error) bool) {
		matcher, err := scoring.NewMatcher(filter, scoring.Targets{}, db.options.TeamBy)
		if err != nil {
			yield(scoring.Version{}, err)
			return
		}
		store, err := db.scores.openExisting(ctx)
		if err == nil && store == nil {
			err = fmt.Errorf("scores %w", table.ErrNotFound)
		}
		if err != nil {
			yield(scoring.Version{}, err)
			return
		}
		// Refresh the listings: another server may just have flushed the scores or their exchanges.
		teams := newTeamScope(filter, db.options.TeamBy)
		teams.refresh(ctx, db.options.Bucket)
		teams.refresh(ctx, store.table.files.bucket)
		if len(matcher.SearchTexts()) == 0 {
			return
		}

		for _, entry := range store.waiting.All() {
			score := entry.Score
			score.Explanation = ""
			isMatch := matcher.MatchesWaiting(entry.Score, entry.Namespaces, entry.Where)
			if isMatch && !yield(scoring.WaitingVersion(score), nil) {
				return
			}
		}
		for _, text := range matcher.SearchTexts() {
			byText := filter
			byText.Text = text
			for row, err := range db.searchScores(ctx, store, byText, table.WithoutBodies) {
				if err == nil {
					if score, _ := scoring.ParseRow(row); !matcher.IsNamed(score) {
						continue
					}
					row.ScoreExplanation = ""
				}
				if !yield(scoring.NewVersion(row), err) {
					return
				}
			}
		}
	}
}

// searchScores yields the score rows that have the filter's text and IDs, within its period. It searches all teams, in
// case --team-by has changed, but reports unreadable files only for the filter's team.
func (db *DB) searchScores(
	ctx context.Context, store *scoreStore, filter table.Filter, projection table.Projection,
) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		query := table.Query{Projection: projection}
		query.Filter = table.Filter{Text: filter.Text, IDs: filter.IDs, Since: filter.Since, Until: filter.Until}
		var skipped table.UnreadableFiles
		for row, err := range table.SkipUnreadable(store.table.executor.Select(ctx, query), &skipped) {
			if !yield(row, err) {
				return
			}
		}
		if len(skipped) == 0 {
			return
		}
		query.Filter = query.Filter.Within(filter, db.options.TeamBy)
		for _, err := range store.table.executor.Select(ctx, query) {
			if err != nil && !yield(nil, err) {
				return
			}
		}
	}
}

// ReadScores implements [erasure.Server].
func (db *DB) ReadScores(
	ctx context.Context, filter table.Filter, targets scoring.Targets,
) iter.Seq2[scoring.Version, error] {
	return func(yield func(scoring.Version, error) bool) {
		matcher, invalidErr := scoring.NewMatcher(filter, targets, db.options.TeamBy)
		store, err := db.scores.openExisting(ctx)
		if err := cmp.Or(invalidErr, err); err != nil {
			yield(scoring.Version{}, err)
			return
		}
		if store == nil {
			return
		}
		for _, entry := range store.waiting.All() {
			isMatch := matcher.MatchesWaiting(entry.Score, entry.Namespaces, entry.Where)
			if isMatch && !yield(scoring.WaitingVersion(entry.Score), nil) {
				return
			}
		}
		if targets.Len() == 0 && !filter.HasWords() {
			return
		}
		candidates := matcher.Files().Filter()
		for _, x := range targets.Rows() {
			candidates.IDs = append(candidates.IDs, x.CorrelationID)
		}
		for row, err := range db.searchScores(ctx, store, candidates, table.AllColumns) {
			var selected rowset.Selection
			if err == nil {
				selected, err = matcher.Select(ctx, rowset.Rows{row}, rowset.Selection{0})
			}
			if (err != nil || len(selected) > 0) && !yield(scoring.NewVersion(row), err) {
				return
			}
		}
	}
}

// EraseScores implements [erasure.Server].
func (db *DB) EraseScores(ctx context.Context, filter table.Filter, targets scoring.Targets) (erasure.Result, error) {
	matcher, err := scoring.NewMatcher(filter, targets, db.options.TeamBy)
	if err != nil {
		return erasure.Result{}, err
	}
	store, err := db.scores.openExisting(ctx)
	if err != nil || store == nil {
		return erasure.Result{}, err
	}
	waited, err := db.eraseWaiting(ctx, store, matcher)
	if err != nil {
		return erasure.Result{}, err
	}

	var erased erasure.Result
	err = store.table.flusher.catchUpAndRewrite(ctx, func() (err error) {
		defer db.caches.purge()
		erased, err = store.table.eraser.erase(ctx, eraseTarget{matcher: matcher.Files(), selectRows: matcher.Select})
		return err
	})

	result := erasure.Result{Scores: waited + erased.Exchanges}
	for _, place := range erased.Remains {
		result.Remains = append(result.Remains, "in "+objstore.ScoresName+"/: "+place)
	}
	result.AddUnreadable(erased.Unreadable...)
	return result, err
}

// eraseWaiting erases the matching waiting scores. It first records their IDs, so that a redelivery is a duplicate.
func (db *DB) eraseWaiting(ctx context.Context, store *scoreStore, matcher *scoring.Matcher) (erased int, err error) {
	matches := func(entry *waiting.Entry) bool {
		return matcher.MatchesWaiting(entry.Score, entry.Namespaces, entry.Where)
	}
	var appends errgroup.Group
	appends.SetLimit(maxParallelAppends)
	for _, entry := range store.waiting.All() {
		if matches(entry) {
			appends.Go(func() error { return store.table.head.Append(ctx, db.attacher.newReceiptEvent(entry)) })
		}
	}
	if err := appends.Wait(); err != nil {
		return 0, fmt.Errorf("record the erasure of waiting scores: %w", err)
	}
	return store.waiting.Erase(matches)
}
