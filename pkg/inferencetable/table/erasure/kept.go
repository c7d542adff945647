/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"cmp"
	"context"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// maxKept bounds the list of linked exchanges that are reported as not erased.
const maxKept = 10_000

// keptRows lists the linked rows that an erasure reports instead of erasing them. It has at most maxKept rows, and none
// that matches the erasure's filter.
type keptRows struct {
	criteria   *criteria
	unreadable *table.UnreadableFiles

	rows map[hop.Ref]KeptExchange
	// isFull is set once a row did not fit. No row is added after that.
	isFull bool
}

func newKeptRows(c *criteria, unreadable *table.UnreadableFiles) *keptRows {
	return &keptRows{criteria: c, unreadable: unreadable, rows: make(map[hop.Ref]KeptExchange)}
}

func (k *keptRows) add(ctx context.Context, rows []*table.Exchange, reason KeptReason) error {
	if k.isFull {
		return nil
	}
	rows, err := k.criteria.withoutMatches(ctx, distinct(rows), k.unreadable)
	for _, x := range rows {
		if len(k.rows) == maxKept {
			k.isFull = true
			break
		}
		k.rows[hop.NewRef(x)] = NewKeptExchange(x, reason)
	}
	return err
}

func (k *keptRows) contains(x *table.Exchange) bool {
	_, isKept := k.rows[hop.NewRef(x)]
	return isKept
}

// remove takes a row off the list, because another link has selected it.
func (k *keptRows) remove(x *table.Exchange) {
	delete(k.rows, hop.NewRef(x))
}

// list returns the rows that are not in selected, the newest first. If the user erases them in that order, the later
// turns of a conversation are gone before the earlier ones.
func (k *keptRows) list(selected linkedRows) []KeptExchange {
	var kept []KeptExchange
	for ref, x := range k.rows {
		if selected[ref] == nil {
			kept = append(kept, x)
		}
	}
	slices.SortFunc(kept, func(a, b KeptExchange) int {
		return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(a.CorrelationID, b.CorrelationID))
	})
	return kept
}

// distinct omits each row that has the same [hop.Ref] as an earlier one.
func distinct(rows []*table.Exchange) []*table.Exchange {
	isListed := make(map[hop.Ref]bool)
	return slices.DeleteFunc(slices.Clone(rows), func(x *table.Exchange) bool {
		ref := hop.NewRef(x)
		isDuplicate := isListed[ref]
		isListed[ref] = true
		return isDuplicate
	})
}
