/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/waiting"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

const (
	// recentPeriod is how far back the first, quick lookup searches for the exchange of a new score.
	recentPeriod   = 10 * time.Minute
	lookupInterval = time.Second
	// After a search of the whole table, the attacher pauses for searchPauseFactor times the search's duration. It skips
	// the pause once maxUnsearchedScores wait, because the waiting set could fill up.
	searchPauseFactor   = 4
	maxUnsearchedScores = 10_000
	// catalogDelay is how long a flush of another server can go unnoticed.
	catalogDelay = time.Minute
	// maxParallelAppends is how many scores are appended concurrently, so that they share one fsync.
	maxParallelAppends = 256
	// allLookups is the capacity of the semaphore attacher.lookups. Acquiring all of it waits for every running lookup.
	allLookups = math.MaxInt64
)

// attacher finds the exchange of each waiting score, and stores the score as a row. It is safe for concurrent use.
type attacher struct {
	options   *Options
	exchanges table.Querier
	scores    *scoreKeeper
	clock     *clockGuard
	// tombstones recognizes the late scores of erased users, and dropped counts them.
	tombstones *tombstoneStore
	dropped    atomic.Uint64

	// lookups is a semaphore, of which each search for the exchanges of scores holds one unit. exclusions counts the
	// callers of exclude that are currently pausing these searches.
	lookups    *semaphore.Weighted
	exclusions atomic.Int64
	// searchedAt and compactedAt are when attachDue last searched for all waiting scores, and last deleted old ones.
	searchedAt, compactedAt time.Time
}

// add implements [DB.AddScores].
func (a *attacher) add(ctx context.Context, request table.ScoreRequest) ([]table.ScoreState, error) {
	entries, err := newEntries(request, a.options.Now())
	if err != nil {
		return nil, err
	}
	store, err := a.scores.open()
	if err != nil {
		return nil, err
	}
	// Drop a redelivered score here. If its exchange was erased, its explanation would otherwise be stored again.
	if isEvent := request.EventID != (table.Digest{}); isEvent {
		isDuplicate, err := store.table.head.HasReceived(a.newReceiptEvent(entries[0]))
		if err != nil {
			return nil, fmt.Errorf("look for an earlier delivery of a score: %w", err)
		}
		if isDuplicate {
			return []table.ScoreState{table.ScoreWaiting}, nil
		}
		// If an erasure covers only some exchanges, the score waits, and dropErased decides after the lookup.
		if a.tombstones.matchesScoreOfAny(entries[0]) {
			a.dropped.Add(1)
			return []table.ScoreState{table.ScoreWaiting}, nil
		}
	}
	var isAwaited atomic.Bool
	isAwaited.Store(request.Await)
	defer isAwaited.Store(false)
	for _, entry := range entries {
		entry.IsAwaited = &isAwaited
	}
	if err := store.waiting.Add(entries); err != nil {
		return nil, err
	}

	var found map[*waiting.Entry]table.ScoreState
	if request.Await {
		err = a.unlessExcluded(func() (err error) {
			invalidate(a.options.Bucket)
			found, err = a.attach(ctx, store, entries, time.Time{})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	states := slices.Repeat([]table.ScoreState{table.ScoreWaiting}, len(entries))
	for i, entry := range entries {
		if state, isKnown := found[entry]; isKnown {
			states[i] = state
		}
	}
	return states, nil
}

func newEntries(request table.ScoreRequest, now time.Time) ([]*waiting.Entry, error) {
	if count := len(request.Scores); count == 0 || count > table.MaxScoresPerRequest {
		return nil, table.Invalidf("invalid number of scores %d: must be from 1 to %d", count, table.MaxScoresPerRequest)
	}
	if _, err := rowfilter.Compile(table.ScoreFilter(request.Where)); err != nil {
		return nil, err
	}
	var entries []*waiting.Entry
	for _, score := range request.Scores {
		if err := score.Validate(); err != nil {
			return nil, err
		}
		if score.Time.IsZero() {
			score.Time = now
		}
		entry := &waiting.Entry{Score: score, Where: request.Where, Namespaces: request.Namespaces, ReceivedAt: now}
		entry.ID, entry.EventTime = scoreID(request, score), request.EventTime
		entries = append(entries, entry)
	}
	return entries, nil
}

// scoreID returns the ID by which a score is deduplicated: its CloudEvent's ID, or else a digest of its content. An
// event's content is unsuitable, because a score without a time gets a new time at each delivery.
func scoreID(request table.ScoreRequest, score table.Score) table.Digest {
	if isEvent := request.EventID != (table.Digest{}); isEvent {
		score = table.Score{}
	}
	score.Time = score.Time.UTC()
	// Marshal cannot fail: a valid score has a finite value, and a time that came from JSON or from the clock.
	content, _ := json.Marshal([]any{request.EventID, score, request.Where, request.Namespaces})
	return table.NewDigest(string(content))
}

// exclude pauses the attaching of scores until release is called. It waits for running lookups. Pauses may overlap.
func (a *attacher) exclude(ctx context.Context) (release func(), err error) {
	a.exclusions.Add(1)
	release = sync.OnceFunc(func() { a.exclusions.Add(-1) })
	if err := a.lookups.Acquire(ctx, allLookups); err != nil {
		release()
		return nil, err
	}
	a.lookups.Release(allLookups)
	return release, nil
}

// unlessExcluded calls attach, unless exclude has paused the attaching of scores. It then returns nil.
func (a *attacher) unlessExcluded(attach func() error) error {
	if !a.lookups.TryAcquire(1) {
		return nil
	}
	defer a.lookups.Release(1)
	if a.exclusions.Load() > 0 {
		return nil
	}
	return attach()
}

// run attaches scores until ctx is done. A search of the whole table can be slow, so the scores of recent exchanges
// have a loop of their own.
func (a *attacher) run(ctx context.Context, store *scoreStore) {
	var loops sync.WaitGroup
	loops.Go(func() { repeat(ctx, a.options.Logger, lookupInterval, "failed to attach new scores", a.attachNew) })
	var pausedUntil time.Time
	repeat(ctx, a.options.Logger, lookupInterval, "failed to attach waiting scores", func(ctx context.Context) error {
		start := time.Now()
		if start.Before(pausedUntil) && store.waiting.Stats().Unsearched < maxUnsearchedScores {
			return nil
		}
		err := a.attachDue(ctx)
		pausedUntil = time.Now().Add(searchPauseFactor * time.Since(start))
		if err != nil {
			pausedUntil = pausedUntil.Add(waiting.TwinDelay)
		}
		return err
	})
	loops.Wait()
}

// attachNew looks for the exchanges of new scores among the recent rows. attachDue retries the unmatched scores.
func (a *attacher) attachNew(ctx context.Context) error {
	store := a.scores.current()
	return a.unlessExcluded(func() error {
		return a.attachInBackground(ctx, store, store.waiting.TakeNew(), a.options.Now().Add(-recentPeriod))
	})
}

// attachDue searches all days for the exchanges of waiting scores, and deletes expired scores. Once per flush interval
// it retries every score, because nothing announces the exchanges of other servers. Calls must not be concurrent.
func (a *attacher) attachDue(ctx context.Context) error {
	store := a.scores.current()
	now := a.options.Now()
	isOver := func(last time.Time, interval time.Duration) bool { return now.Sub(last).Abs() >= interval }

	err := a.unlessExcluded(func() error {
		includeIdle := isOver(a.searchedAt, a.options.FlushInterval)
		err := a.attachInBackground(ctx, store, store.waiting.TakeDue(now, includeIdle), time.Time{})
		if err != nil {
			a.searchedAt = time.Time{}
		} else if includeIdle {
			a.searchedAt = now
		}
		return err
	})

	if isOver(a.compactedAt, time.Hour) || store.waiting.IsBloated() {
		a.compactedAt = now
		store.waiting.Expire(a.clock.current().earliest().Add(-a.scoreWaitTime()))
		if days := a.options.BodyRetentionDays; days > 0 {
			store.waiting.ExpireExplanations(a.clock.current().earliest().AddDate(0, 0, -days))
		}
		err = errors.Join(err, store.waiting.Compact())
	}
	return err
}

// scoreWaitTime returns how long an unmatched score is kept. It never exceeds the retention of exchanges.
func (a *attacher) scoreWaitTime() time.Duration {
	if days := a.options.RetentionDays; days > 0 {
		return min(table.ScoreWaitTime, time.Duration(days)*24*time.Hour)
	}
	return table.ScoreWaitTime
}

// attachInBackground is attach for scores that no request waits for. Their search gets a memory lease of its own.
func (a *attacher) attachInBackground(
	ctx context.Context, store *scoreStore, entries []*waiting.Entry, since time.Time,
) error {
	ctx, lease := a.options.Budget.Open(ctx, membudget.Read, "(scores)")
	defer lease.Close()
	_, err := a.attach(ctx, store, entries, since)
	return err
}

// attach stores each score whose exchange it finds, and returns the new states of the scores. If since is zero, it
// searches all days. Otherwise it searches only back to since, matches only correlation IDs that a sidecar generated,
// and omits the unmatched scores from the result.
func (a *attacher) attach(
	ctx context.Context, store *scoreStore, entries []*waiting.Entry, since time.Time,
) (map[*waiting.Entry]table.ScoreState, error) {
	states := make(map[*waiting.Entry]table.ScoreState)
	for batchScores := table.MaxScoresPerRequest; len(entries) > 0; {
		batch := entries[:min(len(entries), batchScores)]
		batchStates, err := a.attachBatch(ctx, store, batch, since)
		switch {
		case errors.Is(err, membudget.ErrScopeFull) && len(batch) > 1:
			batchScores = len(batch) / 2
		case err != nil:
			return nil, err
		default:
			maps.Copy(states, batchStates)
			entries = entries[len(batch):]
		}
	}
	return states, nil
}

// attachBatch is attach with one search. If several scores need more than a quarter of the memory budget, it stores
// none, and the error matches [membudget.ErrScopeFull].
func (a *attacher) attachBatch(
	ctx context.Context, store *scoreStore, entries []*waiting.Entry, since time.Time,
) (map[*waiting.Entry]table.ScoreState, error) {
	maxBytes := a.options.Budget.SizeBytes() / 4
	if len(entries) == 1 {
		maxBytes = math.MaxInt64
	}
	_, memory := membudget.WithScope(ctx, maxBytes)
	defer memory.Release()
	search := scoreSearch{exchanges: a.exchanges, teamBy: a.options.TeamBy, memory: memory}
	lookups, err := search.lookUp(ctx, entries, since)
	if err != nil {
		return nil, fmt.Errorf("look for the exchanges of scores: %w", err)
	}
	if lookups, err = a.dropErased(store, lookups); err != nil {
		return nil, fmt.Errorf("drop the late scores of erased users: %w", err)
	}

	states := make(map[*waiting.Entry]table.ScoreState)
	var attached []*lookup
	for _, l := range lookups {
		isSettled := l.exchange != nil && len(l.matches) > 0 && a.isSettled(l.exchange) && a.isSettled(l.matches[0])
		switch {
		case l.isExact || isSettled:
			states[l.entry] = table.ScoreAttached
			attached = append(attached, l)
		case l.isAmbiguous:
			states[l.entry] = table.ScoreAmbiguous
		case since.IsZero():
			states[l.entry] = table.ScoreWaiting
		}
	}
	if err := a.appendScores(ctx, store, attached); err != nil {
		return nil, fmt.Errorf("store scores: %w", err)
	}
	store.waiting.Record(states)
	return states, nil
}

// dropErased deletes the scores that an erasure would have deleted, had they arrived in time. It returns the others.
func (a *attacher) dropErased(store *scoreStore, lookups []*lookup) (kept []*lookup, err error) {
	isErased := make(map[table.Digest]bool)
	for _, l := range lookups {
		isUndecided := l.exchange == nil && len(l.matches) > 0 && !l.isAmbiguous // Its exchange is still pending.
		if !isUndecided && a.tombstones.matchesScore(l.entry, l.exchange) {
			isErased[l.entry.ID] = true
		} else {
			kept = append(kept, l)
		}
	}
	if len(isErased) == 0 {
		return kept, nil
	}
	count, err := store.waiting.Erase(func(entry *waiting.Entry) bool { return isErased[entry.ID] })
	a.dropped.Add(uint64(count))
	return kept, err
}

// appendScores stores the scores of lookups that have an exchange. Each goroutine takes several, because growing a new
// stack for each score would cost a good part of the append.
func (a *attacher) appendScores(ctx context.Context, store *scoreStore, lookups []*lookup) error {
	var appends errgroup.Group
	for part := range slices.Chunk(lookups, len(lookups)/maxParallelAppends+1) {
		appends.Go(func() error {
			for _, l := range part {
				if err := store.table.head.Append(ctx, a.newScoreEvent(l.exchange, l.entry)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return appends.Wait()
}

// isSettled reports whether a score can safely be attached to x. x must not be pending, as its time can still change.
// With several servers, x must also be older than a flush interval plus catalogDelay. Until then, another server may
// hold an exchange with the same ID that this server cannot see.
func (a *attacher) isSettled(x *table.Exchange) bool {
	flushedBy := x.Time.Time().Add(a.options.FlushInterval + catalogDelay)
	return !x.IsPending && (a.options.Servers == 1 || flushedBy.Before(a.options.Now()))
}

// newReceiptEvent returns an event without a row. Appending it makes the head drop later deliveries of the score.
func (a *attacher) newReceiptEvent(entry *waiting.Entry) *table.Event {
	now := a.options.Now()
	return &table.Event{Kind: table.KindReport, ID: entry.ID, HasScopedID: true, Time: now, ReceivedAt: now}
}

// newScoreEvent returns the event that stores a score as a row of the scores table.
func (a *attacher) newScoreEvent(x *table.Exchange, entry *waiting.Entry) *table.Event {
	event := a.newReceiptEvent(entry)
	event.Kind = table.KindResponse
	event.IsUnpaired = true
	event.Exchange = *scoring.Row(x, entry.Score, a.options.TeamBy)
	return event
}
