/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// keep records linked rows as not erased. Another link may still erase them later.
func (w *walker) keep(ctx context.Context, rows []*table.Exchange, reason KeptReason) error {
	if w.isKeptFull {
		return nil
	}
	rows, err := w.withoutMatches(ctx, w.withoutOpen(rows))
	for _, x := range rows {
		if len(w.kept) == maxKept {
			w.isKeptFull = true
			break
		}
		w.kept[hop.NewRef(x)] = NewKeptExchange(x, reason)
	}
	return err
}

func (w *walker) keepAll(ctx context.Context, rows map[KeptReason][]*table.Exchange) error {
	for _, reason := range slices.Sorted(maps.Keys(rows)) {
		if err := w.keep(ctx, rows[reason], reason); err != nil {
			return err
		}
	}
	return nil
}

// listKept returns the newest row first. Erased in that order, no turn leaves a later one.
func (w *walker) listKept() []KeptExchange {
	maps.DeleteFunc(w.kept, func(ref hop.Ref, _ KeptExchange) bool { return w.previewed[ref] != nil })
	return slices.SortedFunc(maps.Values(w.kept), func(a, b KeptExchange) int {
		return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(a.CorrelationID, b.CorrelationID))
	})
}
