/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"fmt"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/table"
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

// maxPageOverflow bounds the exchanges that a full page still takes because they share its last key, after which the
// next page starts. Only forged events have more of them.
const maxPageOverflow = 50

// pageEnd is the result of readPage.
type pageEnd struct {
	// next is the cursor of the next page, or nil on the last page.
	next       *table.Key
	unreadable []*table.UnreadableError
}

// readPage passes exchanges to add until it reports that the page is full.
func readPage(exchanges iter.Seq2[*table.Exchange, error], add func(*table.Exchange) (isFull bool)) (pageEnd, error) {
	var (
		end      pageEnd
		lastKey  table.Key
		isFull   bool
		overflow int
	)
	for x, err := range exchanges {
		if file, isUnreadable := table.AsUnreadable(err); isUnreadable {
			end.unreadable = append(end.unreadable, file)
			continue
		}
		if err != nil {
			return pageEnd{}, err
		}
		if isFull {
			if x.Key() != lastKey || overflow == maxPageOverflow {
				end.next = &lastKey
				break
			}
			overflow++
		}
		lastKey = x.Key()
		isFull = add(x)
	}
	return end, nil
}
