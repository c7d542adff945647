/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"slices"
	"time"
)

// RemovalCause says why a table lacks rows that it once had.
type RemovalCause string

// Values of RemovalCause.
const (
	RemovedByErasure   RemovalCause = "erasure"
	RemovedByRetention RemovalCause = "retention"
	// RemovedWithVolume means that a server's volume was lost, replaced or restored while it may have held events.
	RemovedWithVolume RemovalCause = "volume"
)

// Removals maps each cause to the sorted UTC days, such as "2026-12-21", from which it removed any rows.
type Removals map[RemovalCause][]string

// RemovalLister is the part of a table that knows which rows it has removed.
type RemovalLister interface {
	Removals(ctx context.Context) (Removals, error)
}

// Add adds the days of other. r must not be nil.
func (r Removals) Add(other Removals) {
	for cause, days := range other {
		r[cause] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r[cause], days))))
	}
}

// Between keeps the days that overlap a period, and drops causes without such days. The bounds are as in a [Filter].
func (r Removals) Between(since, until time.Time) Removals {
	touched := Removals{}
	for cause, days := range r {
		for _, day := range days {
			isBefore := day < since.UTC().Format(time.DateOnly)
			isAfter := !until.IsZero() && day > until.Add(-time.Nanosecond).UTC().Format(time.DateOnly)
			if !isBefore && !isAfter {
				touched[cause] = append(touched[cause], day)
			}
		}
	}
	return touched
}
