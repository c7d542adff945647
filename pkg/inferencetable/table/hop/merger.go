/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// mergerRows is how many requests can begin between two hops that a [Merger] still joins.
const mergerRows = 64

// Merger passes on one row for each inference, without a query. It suits the turns of a conversation, whose hops are
// close together. Rows must be added in the order of their times, in either direction.
type Merger struct {
	// Visit gets the innermost hop, unless only an outer one has token counts. The order is not kept.
	Visit func(*table.Exchange)
	// Repeats counts the rows that were not passed on.
	Repeats int

	recent []*table.Exchange
}

// Add adds a row, which it may keep until [Merger.Flush].
func (m *Merger) Add(x *table.Exchange) {
	for i, other := range slices.Backward(m.recent) {
		if !Fit(x, other) || !Repeats(x, other) {
			continue
		}
		isPreferred := compareDepth(other, x) < 0
		if x.HasTokenCounts() != other.HasTokenCounts() {
			isPreferred = x.HasTokenCounts()
		}
		if isPreferred {
			m.recent[i] = x
		}
		m.Repeats++
		return
	}
	if m.recent = append(m.recent, x); len(m.recent) > mergerRows {
		m.Visit(m.recent[0])
		m.recent = m.recent[1:]
	}
}

// Flush passes on the remaining rows.
func (m *Merger) Flush() {
	for _, x := range m.recent {
		m.Visit(x)
	}
	m.recent = nil
}
