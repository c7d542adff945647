/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tail

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxExchangeAge is how long before a disconnect the search for missed exchanges begins. Rows are found by their
	// start time, but an exchange that lacks its request or response completes only after a wait of db.DefaultJoinWindow.
	maxExchangeAge = 2 * db.DefaultJoinWindow
	// maxMissedExchanges and catchUpTimeout bound the work after a reconnect, during which new exchanges wait.
	maxMissedExchanges = 10_000
	catchUpTimeout     = 30 * time.Second
	// maxRemembered is how many printed exchanges are remembered, so that none is printed twice after a reconnect.
	maxRemembered = 100_000
)

// printHistory remembers the exchanges that were printed last. It is safe for concurrent use, because table servers
// that share a catalog return each other's exchanges.
type printHistory struct {
	limit int

	mu      sync.Mutex
	digests map[table.Digest]struct{}
	// queue lists the printed exchanges, oldest first.
	queue []printedExchange
	// since is the time from which every printed exchange is still remembered. It begins as the command's start time, and
	// advances as old entries are evicted.
	since time.Time
}

type printedExchange struct {
	digest table.Digest
	time   table.Timestamp
}

func newPrintHistory(start time.Time, limit int) *printHistory {
	return &printHistory{limit: limit, digests: make(map[table.Digest]struct{}), since: start}
}

// rowDigest identifies a row. The key alone is not enough, because senders choose it, and the two events of an exchange
// can become separate rows.
func rowDigest(x *table.Exchange) table.Digest {
	sequences := fmt.Sprint(x.RequestSequence, x.ResponseSequence)
	return table.NewDigest(x.Namespace, x.Service, x.Component, x.Key().String(), sequences)
}

// add records an exchange as printed. It returns false if the exchange was recorded before.
func (h *printHistory) add(x *table.Exchange) bool {
	digest := rowDigest(x)
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, isKnown := h.digests[digest]; isKnown {
		return false
	}
	h.digests[digest] = struct{}{}
	h.queue = append(h.queue, printedExchange{digest: digest, time: x.Time})
	if len(h.queue) > h.limit {
		oldest := h.queue[0]
		h.queue = h.queue[1:]
		delete(h.digests, oldest.digest)
		h.since = latest(h.since, (oldest.time + 1).Time())
	}
	return true
}

// lacks reports whether the exchange is known not to have been printed.
func (h *printHistory) lacks(x *table.Exchange) bool {
	digest := rowDigest(x)
	h.mu.Lock()
	defer h.mu.Unlock()
	_, isKnown := h.digests[digest]
	return !isKnown && !x.Time.Time().Before(h.since)
}

// completeSince returns the time from which the history has every exchange that was printed.
func (h *printHistory) completeSince() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.since
}

func latest(times ...time.Time) time.Time {
	return slices.MaxFunc(times, time.Time.Compare)
}

// backlog describes the exchanges that were missed while the connection was lost.
type backlog struct {
	// exchanges counts the missed exchanges. first and last are the start times of the oldest and the newest one.
	exchanges   int
	first, last table.Timestamp
	// since is the earliest time that the search for missed exchanges covered. Nothing is known about earlier exchanges.
	since time.Time
}

// findBacklog counts up to limit completed exchanges that match filter and were not printed, newest first. It does not
// fetch bodies, because most of the rows that it scans have already been printed.
func findBacklog(
	ctx context.Context, querier table.Querier, filter table.Filter, history *printHistory, limit int,
) (backlog, error) {
	found := backlog{since: filter.Since}
	query := table.Query{Filter: filter, SkipPending: true, Projection: table.ShortColumns}
	for x, err := range querier.Select(ctx, query) {
		if err != nil {
			return backlog{}, err
		}
		if !history.lacks(x) {
			continue
		}
		if found.exchanges == limit {
			found.since = (x.Time + 1).Time()
			break
		}
		found.exchanges++
		found.first = x.Time
		found.last = max(found.last, x.Time)
	}
	return found, nil
}

// catchUp prints the stored exchanges that were not printed, oldest first. It returns their number, and the earliest
// time that it searched. The caller must subscribe to live updates first, or it could miss exchanges that complete
// during the search.
func (f *follower) catchUp(ctx context.Context, querier table.Querier) (printed int, since time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()

	filter := f.filter
	filter.Since = latest(f.history.completeSince(), f.gapStart.Add(-maxExchangeAge))
	missed, err := findBacklog(ctx, querier, filter, f.history, maxMissedExchanges)
	if err != nil {
		return 0, time.Time{}, err
	}
	filter.Since = latest(missed.since, missed.first.Time())
	filter.Until = (missed.last + 1).Time()
	if !filter.Since.Before(filter.Until) {
		return 0, missed.since, nil
	}

	query := table.Query{Filter: filter, SkipPending: true, OldestFirst: true, Projection: f.projection}
	for hit, err := range querier.Search(ctx, table.SearchQuery{Query: query, IncludeResent: true}) {
		if err != nil {
			return printed, time.Time{}, err
		}
		if !f.history.lacks(hit.Exchange) {
			continue
		}
		if err := f.printOnce(hit); err != nil {
			return printed, time.Time{}, err
		}
		printed++
	}
	return printed, latest(missed.since, f.history.completeSince()), nil
}
