/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

const (
	day = 24 * time.Hour
	// lookBack is how far back to search for a referenced response. It matches how long OpenAI keeps responses.
	lookBack = 30 * day

	// maxIndexBytes is the size above which the index is emptied before the next request's history is resolved. While
	// one request is being resolved, the index can grow to about twice this size.
	maxIndexBytes = 64 << 20
	// maxIndexAge bounds how long a running command can use a text that has been erased from the table.
	maxIndexAge = time.Minute
)

// index finds entries in the table, and caches them by conversation.
type index struct {
	querier table.Querier
	ahead   queue

	entries map[indexKey][]*entry
	// loaded and searched record the queries that have run, to avoid repeating them.
	loaded   map[loadKey]bool
	searched map[indexKey]bool
	created  time.Time
	bytes    int64
	memory   *membudget.Scope
}

type indexKey struct {
	conversation conversation
	reference    reference
}

// loadKey identifies a query of index.load: for a conversation's items or responses, up to the end of a day.
type loadKey struct {
	conversation conversation
	day          time.Time
	ofItems      bool
}

// refresh empties the index if it is too old or large, then indexes what [Resolver.ResolveNewestFirst] has buffered.
func (ix *index) refresh() {
	if time.Since(ix.created) > maxIndexAge || ix.bytes > maxIndexBytes {
		ix.entries, ix.loaded, ix.searched = map[indexKey][]*entry{}, map[loadKey]bool{}, map[indexKey]bool{}
		ix.created, ix.bytes, ix.ahead.indexed = time.Now(), 0, 0
		ix.memory.Release()
	}
	for _, x := range ix.ahead.exchanges[ix.ahead.indexed:] {
		for _, e := range append(newEntries(x, false), newEntries(x, true)...) {
			ix.add(e.origin.conversation, e)
		}
	}
	ix.ahead.indexed = len(ix.ahead.exchanges)
}

func (ix *index) add(c conversation, e *entry) {
	key := indexKey{conversation: c, reference: e.reference}
	ix.entries[key] = append(ix.entries[key], e)
	ix.bytes += e.sizeBytes()
}

// find returns the entry that an exchange refers to, or nil if there is none or the ID is ambiguous. Without maySearch,
// it does not look in other conversations.
func (ix *index) find(ctx context.Context, from *origin, wanted reference, maySearch bool) (*entry, error) {
	if wanted.id == "" || wanted.id == table.RedactedValue {
		return nil, nil
	}
	key := indexKey{conversation: from.conversation, reference: wanted}
	// Skip the query if exactly one cached entry matches. That is safe unless the server reuses IDs.
	if known := ix.entries[key]; len(known) == 1 && from.follows(known[0].origin) {
		return known[0], nil
	}
	if err := ix.load(ctx, from, wanted.isItem); err != nil {
		return nil, fmt.Errorf("read the earlier turns of a conversation: %w", err)
	}
	if found, exists := choose(ix.entries[key], from); exists || !maySearch || ix.searched[key] {
		return found, nil
	}
	ix.searched[key] = true
	// Services can share a store of responses. The own service comes first, because a gateway logs the same IDs.
	for _, service := range slices.Compact([]string{from.service, ""}) {
		if err := ix.search(ctx, from, wanted, service); err != nil {
			return nil, fmt.Errorf("search for an earlier response: %w", err)
		}
		if found, exists := choose(ix.entries[key], from); exists {
			return found, nil
		}
	}
	return nil, nil
}

// choose picks, among entries with the same ID, the one that was logged before the exchange from. If several such
// entries differ in content, the ID is ambiguous, and choose returns nil and true.
func choose(entries []*entry, from *origin) (found *entry, exists bool) {
	for _, e := range entries {
		switch {
		case !from.follows(e.origin):
		case found == nil:
			found = e
		case !found.equal(e):
			return nil, true
		}
	}
	return found, found != nil
}

// load caches the first maxHistoryBytes of an exchange's conversation, unless it has done so before. With ofItems, it
// caches only output items. The inputs are then skipped, because their lists of item references grow with each turn.
func (ix *index) load(ctx context.Context, from *origin, ofItems bool) error {
	key := loadKey{conversation: from.conversation, day: from.key.Time.Time().Truncate(day), ofItems: ofItems}
	if from.id == "" || ix.loaded[key] {
		return nil
	}
	ix.loaded[key] = true
	filter := table.Filter{
		Where: map[string][]string{table.ConversationIDColumn.Name: {from.id}},
		Since: key.day.Add(-lookBack),
		Until: key.day.Add(day),
	}
	maxBytes := ix.bytes + maxHistoryBytes
	return ix.read(ctx, filter, ofItems, func(e *entry) bool {
		ix.add(e.origin.conversation, e)
		return ix.bytes < maxBytes
	})
}

// search looks for the wanted ID outside the conversation of the exchange from, and caches matches under that
// conversation. It stops at a second match with different content, which makes the ID ambiguous. An empty service
// stands for all services.
func (ix *index) search(ctx context.Context, from *origin, wanted reference, service string) error {
	filter := table.Filter{
		Since: from.key.Time.Time().Add(-lookBack),
		Until: (from.key.Time + 1).Time(),
	}
	filter = filter.With("namespace", from.namespace).With("service", service).With("user_id", from.userID)
	if wanted.isItem {
		filter.Text = wanted.id
	} else {
		filter.Where["response_id"] = []string{wanted.id}
	}

	var first *entry
	return ix.read(ctx, filter, wanted.isItem, func(e *entry) bool {
		isCandidate := from.hasSameOwner(e.origin) && from.follows(e.origin)
		// A turn that refers to the wanted item belongs to the same chat. Caching its items saves a search for each.
		isOtherItem := isCandidate && e.reference != wanted
		if isOtherItem && e.origin.conversation != from.conversation && ix.bytes < maxIndexBytes {
			ix.add(from.conversation, e)
		}
		isRepeated := isCandidate && first != nil && first.equal(e)
		if !isCandidate || isOtherItem || isRepeated {
			return true
		}
		ix.add(from.conversation, e)
		first = cmp.Or(first, e)
		return first == e
	})
}

// read calls visit for each entry of the matching exchanges, oldest first, until visit returns false. Unreadable files
// are skipped without an error, as if their responses had never been logged.
func (ix *index) read(ctx context.Context, filter table.Filter, ofItems bool, visit func(*entry) bool) error {
	if ix.bytes > 2*maxIndexBytes {
		return nil
	}
	query := table.Query{Filter: filter, OldestFirst: true, SkipPending: true, Projection: table.WithoutTexts}
	for x, err := range table.SkipUnreadable(ix.querier.Select(ctx, query), nil) {
		if errors.Is(err, table.ErrInvalid) {
			return nil // A client has chosen an ID that cannot be searched for.
		}
		if err != nil {
			return err
		}
		for _, e := range newEntries(x, ofItems) {
			if err := ix.memory.ReserveAtLeast(ctx, ix.bytes+e.sizeBytes()); err != nil {
				return err
			}
			if !visit(e) {
				return nil
			}
		}
	}
	return nil
}
