/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"iter"
	"math/bits"
	"slices"
	"sort"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// rowIndex finds the rows that may [Fit] another row, by their shared IDs. A batch job can send one ID with all its
// requests, so the index also tells rows apart by origin and time.
type rowIndex map[string][]*lane

// lane holds rows with the same ID and origin, and a similar duration, oldest first. If all durations shared a lane, one
// long request would widen every search.
type lane struct {
	origin Origin
	// reach bounds the time from the start of a row to the start of its inner hops. It is a power of two.
	reach time.Duration
	rows  []*table.Exchange
}

// add adds a row, which must not be older than the previous one.
func (index rowIndex) add(x *table.Exchange) {
	origin := NewOrigin(x)
	reach := time.Duration(1) << bits.Len64(uint64(max(latestInnerStart(x).Sub(x.Time.Time()), maxSkew)))
	for _, id := range sharedIDs(x) {
		i := slices.IndexFunc(index[id], func(l *lane) bool { return l.origin == origin && l.reach == reach })
		if i < 0 {
			i, index[id] = len(index[id]), append(index[id], &lane{origin: origin, reach: reach})
		}
		index[id][i].rows = append(index[id][i].rows, x)
	}
}

// near yields each row that fits other, and some that do not. It yields a row once for each ID that they share.
func (index rowIndex) near(other *table.Exchange) iter.Seq[*table.Exchange] {
	return func(yield func(*table.Exchange) bool) {
		origin, until := NewOrigin(other), latestInnerStart(other)
		for _, id := range sharedIDs(other) {
			for _, l := range index[id] {
				if l.origin == origin {
					continue
				}
				since := other.Time.Time().Add(-l.reach)
				i := sort.Search(len(l.rows), func(i int) bool { return !l.rows[i].Time.Time().Before(since) })
				for ; i < len(l.rows) && !l.rows[i].Time.Time().After(until); i++ {
					if !yield(l.rows[i]) {
						return
					}
				}
			}
		}
	}
}
