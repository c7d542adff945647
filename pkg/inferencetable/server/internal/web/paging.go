/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// keyParameter returns the exchange key in a URL parameter, or nil if there is none.
func (r *request) keyParameter(name string) (*table.Key, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return nil, nil
	}
	key, err := table.ParseKey(text)
	if err != nil {
		return nil, fmt.Errorf("parameter %s: %w", name, err)
	}
	return &key, nil
}

// formatKey is the inverse of keyParameter.
func formatKey(key *table.Key) string {
	if key == nil {
		return ""
	}
	return key.String()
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
