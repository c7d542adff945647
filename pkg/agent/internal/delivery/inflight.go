/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

// inFlightSet holds the events that have an attempt in flight. Unlike that of a map, its order is repeatable.
type inFlightSet struct {
	entries []*entry
}

func (f *inFlightSet) add(e *entry) {
	f.entries = append(f.entries, e)
	e.inFlightPosition = len(f.entries)
}

func (f *inFlightSet) remove(e *entry) {
	if last := popBack(&f.entries); last != e {
		f.entries[e.inFlightPosition-1], last.inFlightPosition = last, e.inFlightPosition
	}
	e.inFlightPosition = 0
}
