/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"iter"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// formatKey is the inverse of KeyParameter.
func formatKey(key *table.Key) string {
	if key == nil {
		return ""
	}
	return key.String()
}

// listAsOf returns the key of the latest exchange that the list may have, on any page and in its download, or nil for
// an empty time range. It ignores the conditions, because a download can add exchanges that the list omits.
func listAsOf(r *site.Request) (*table.Key, error) {
	asOf, err := r.KeyParameter(asOfParameter)
	if asOf != nil || err != nil {
		return asOf, err
	}
	period := table.Filter{Since: r.Filter.Since, Until: r.Filter.Until}
	rows := r.Querier.Select(r.Context(), table.Query{Filter: period, Projection: table.ShortColumns, Limit: 1})
	for x, err := range table.SkipUnreadable(rows, nil) {
		if err != nil {
			return nil, err
		}
		asOf = new(x.Key())
	}
	return asOf, nil
}

// endingAt returns a copy of the request whose filter omits the exchanges after a key, which may be nil.
func endingAt(r site.Request, key *table.Key) *site.Request {
	if key != nil && (r.Filter.Until.IsZero() || key.Time.Time().Before(r.Filter.Until)) {
		r.Filter.Until = (key.Time + 1).Time()
	}
	return &r
}

// pinnedRange returns the URL parameters of a range that neither the clock nor a new request moves.
func pinnedRange(r *site.Request, asOf *table.Key) []string {
	if asOf == nil || asOf.Time.Time().Before(r.Filter.Since) {
		return nil // The list is empty.
	}
	until := endingAt(*r, asOf).Filter.Until.In(r.Now.Location()).Format(time.RFC3339Nano)
	return []string{table.SinceParameter, r.Filter.FixedSince(), table.UntilParameter, until}
}

// maxPageOverflow bounds the extra rows of a full page. Rows that share the last key must stay on the page, because the
// next page starts after that key. Only forged events exceed the bound.
const maxPageOverflow = 50

// readPage builds a list page from about limit search hits, one row each. It records each row's hit in h.
func (h listHits) readPage(hits iter.Seq2[table.Hit, error], limit int) (table.ConversationPage, error) {
	var (
		page       table.ConversationPage
		unreadable table.UnreadableFiles
		lastKey    table.Key
	)
	for hit, err := range table.SkipUnreadable(hits, &unreadable) {
		if err != nil {
			return table.ConversationPage{}, err
		}
		x := hit.Exchange
		isFull := len(page.Conversations) >= limit
		hasOverflowed := len(page.Conversations)-limit == maxPageOverflow
		startsNextPage := isFull && x.Key() != lastKey
		if startsNextPage || hasOverflowed {
			page.Next = &lastKey
			break
		}
		lastKey, h[x] = x.Key(), hit
		page.Conversations = append(page.Conversations, table.Conversation{Latest: withExcerpts(x), Turns: 1})
	}
	page.Unreadable = unreadable
	return page, nil
}
