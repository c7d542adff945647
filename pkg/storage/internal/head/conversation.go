/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxMergeDistance is how many rows MergeConversation looks back. It bounds the time for which appends are blocked.
const maxMergeDistance = 2048

// MergeConversation gives another conversation ID to the latest rows of the open segment that have the ID from. Older
// rows keep it.
func (h *Head) MergeConversation(from, into string) error {
	err := h.update(func() error {
		rows := h.openSegment().rows
		for _, at := range slices.Clone(rows[max(len(rows)-maxMergeDistance, 0):]) {
			// A corrupt record is left to the flush, which quarantines it.
			if x, err := at.readExchange(shortSection); err != nil || x.ConversationID != from {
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
	x, err := h.readOrDiscard(at)
	if x == nil {
		return err
	}
	x.ConversationID = id
	replacement := record{
		kind:     recordBackfill,
		key:      joinKey(x.Tenant(h.options.TeamBy), x),
		storedAt: table.NewTimestamp(h.options.Now()),
		replaces: at.offset,
	}
	return h.write(entry{record: replacement, exchange: x})
}
