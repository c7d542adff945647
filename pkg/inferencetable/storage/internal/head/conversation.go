/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxMergeDistance is how many rows MergeConversation looks back. It bounds the time for which appends are blocked.
const maxMergeDistance = 2048

// MergeConversation replaces one conversation ID with another, but only in the latest rows of the open segment.
func (h *Head) MergeConversation(from, into string) error {
	err := h.update(func() error {
		rows := h.openSegment().rows
		for _, at := range slices.Clone(rows[max(len(rows)-maxMergeDistance, 0):]) {
			// A corrupt record is left to the flush, which quarantines it.
			if stored, err := at.read(shortSection); err != nil || stored.exchange.ConversationID != from {
				continue
			}
			if err := h.replaceConversationID(at, into); err != nil {
				return err
			}
		}
		return h.commitWrites()
	})
	if err != nil {
		return fmt.Errorf("merge conversations: %w", err)
	}
	return nil
}

func (h *Head) replaceConversationID(at location, id string) error {
	stored, err := h.readOrDiscard(at, bodySection)
	if stored == nil {
		return err
	}
	stored.exchange.ConversationID = id
	replacement := record{
		kind:     recordReplacement,
		key:      stored.key,
		storedAt: table.NewTimestamp(h.options.Now()),
		replaces: at.offset,
	}
	return h.write(entry{record: replacement, exchange: stored.exchange}.carrying(stored))
}
