/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit

import (
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// faultKind is what can be wrong with a row.
type faultKind int

const (
	faultAltered faultKind = iota
	faultAlteredThenRemoved
	faultMissing
	faultUnsealed
	faultAddedThenRemoved
	faultDuplicated
	faultRestored
)

func (k faultKind) counter(counts *table.RowCounts) *int {
	switch k {
	case faultAltered, faultAlteredThenRemoved:
		return &counts.Altered
	case faultMissing:
		return &counts.Missing
	default:
		return &counts.Added
	}
}

func (k faultKind) describe(count int) string {
	return fmt.Sprintf([...]string{
		faultAltered:            "%d altered",
		faultAlteredThenRemoved: "%d altered, and removed since",
		faultMissing:            "%d missing",
		faultUnsealed:           "%d added without a seal",
		faultAddedThenRemoved:   "%d added, and removed since",
		faultDuplicated:         "%d added as a copy of another row",
		faultRestored:           "%d added again after an erasure or retention, or never removed",
	}[k], count)
}

// rowFault is a kind of fault in one file.
type rowFault struct {
	file string
	kind faultKind
}

// source is a group of a seal.
type source struct {
	seal  *seal.Seal
	group seal.Group
	// See the methods of chain with these names.
	isBinding, mayBeInProgress bool
}

func (s *source) directory() string {
	return block.DayPrefix + string(s.group.Day) + "/"
}

// sealedRow is what the seals say about a row.
type sealedRow struct {
	hash seal.Hash
	// flush is nil if the row is known only from a removal, and removal is nil unless that has the same hash.
	flush, removal *source
	isPresent      bool
}

// tally matches the rows of one pass with the entries of the seals. It does no I/O. Add the entries of the flushes,
// then the entries of the removals, then the rows, and call finish.
type tally struct {
	// cutoff is the first day that has not expired.
	cutoff   seal.Day
	isShared bool

	rows map[seal.RowID]sealedRow
	// variants has, for a sealed row, where its ID was first seen with another hash. That is an altered row, unless the
	// original turns up too.
	variants map[seal.RowID]rowFault

	// counts leaves out the rows that are in faults.
	counts        table.RowCounts
	faults        map[rowFault]int
	discrepancies []table.Discrepancy
	// awaited is the latest of the seals whose operations, if still in progress, explain numAwaited of the faults.
	awaited    *seal.Seal
	numAwaited int
}

func newTally(cutoff seal.Day, isShared bool) *tally {
	return &tally{
		cutoff:   cutoff,
		isShared: isShared,
		rows:     make(map[seal.RowID]sealedRow),
		variants: make(map[seal.RowID]rowFault),
		faults:   make(map[rowFault]int),
	}
}

func (t *tally) report(file, problem string) {
	t.discrepancies = append(t.discrepancies, table.Discrepancy{File: file, Problem: problem})
}

func (t *tally) addEntry(from *source, entry seal.Entry) {
	row, isKnown := t.rows[entry.ID]
	if from.seal.Kind.IsRemoval() {
		t.addRemoval(from, entry, row, isKnown)
	} else if !isKnown || from.isBinding {
		t.rows[entry.ID] = sealedRow{hash: entry.Hash, flush: from}
	}
}

// addRemoval keeps the evidence if the row had been tampered with. An erasure would otherwise cover that up.
func (t *tally) addRemoval(from *source, entry seal.Entry, row sealedRow, isKnown bool) {
	switch {
	case !isKnown:
		row.hash = entry.Hash
		// The flush of a row that is removed beyond the horizon may be in a chain that was read a moment earlier.
		if from.group.Day >= t.cutoff && from.isBinding && !t.isShared {
			t.faults[rowFault{from.directory(), faultAddedThenRemoved}]++
		}
	case entry.Hash != row.hash:
		t.addVariant(entry.ID, rowFault{from.directory(), faultAlteredThenRemoved})
		return
	case row.removal != nil && row.removal.seal == from.seal:
		t.faults[rowFault{from.directory(), faultAddedThenRemoved}]++
	}
	if row.removal == nil || from.isBinding || !row.removal.isBinding {
		row.removal = from
	}
	t.rows[entry.ID] = row
}

// addUnsalted counts the rows of an erasure that no flush can have written.
func (t *tally) addUnsalted(name string, s *seal.Seal) {
	if s.Kind == seal.KindErasure && s.Unsalted > 0 {
		t.faults[rowFault{name, faultAddedThenRemoved}] += s.Unsalted
	}
}

func (t *tally) addVariant(id seal.RowID, fault rowFault) {
	if _, exists := t.variants[id]; exists {
		t.faults[rowFault{fault.file, faultDuplicated}]++
		return
	}
	t.variants[id] = fault
}

func (t *tally) addRow(file string, entry seal.Entry, hasSalt bool) {
	row, isKnown := t.rows[entry.ID]
	switch {
	case hasSalt && !isKnown && t.isShared:
		t.counts.Unchecked++
		return
	case !hasSalt || !isKnown:
		t.faults[rowFault{file, faultUnsealed}]++
		return
	case entry.Hash != row.hash:
		t.addVariant(entry.ID, rowFault{file, faultAltered})
		return
	case row.isPresent:
		t.faults[rowFault{file, faultDuplicated}]++
	case row.removal != nil && row.removal.isBinding:
		t.faults[rowFault{file, faultRestored}]++
		t.await(row.removal)
	case row.flush == nil && t.isShared:
		t.counts.Unchecked++
	case row.flush == nil:
		t.faults[rowFault{file, faultUnsealed}]++
	default:
		t.counts.Intact++
	}
	row.isPresent = true
	t.rows[entry.ID] = row
}

func (t *tally) await(from *source) {
	if !from.mayBeInProgress {
		return
	}
	t.numAwaited++
	if t.awaited == nil || from.seal.Time.After(t.awaited.Time) {
		t.awaited = from.seal
	}
}

// finish accounts for the rows that were not found, and frees the memory.
func (t *tally) finish() {
	for id, fault := range t.variants {
		row := t.rows[id]
		if row.isPresent || row.removal != nil {
			t.faults[rowFault{fault.file, faultDuplicated}]++
			continue
		}
		t.faults[fault]++
		delete(t.rows, id)
	}

	for _, row := range t.rows {
		switch {
		case row.isPresent:
		case row.flush == nil && row.removal.group.Day >= t.cutoff:
		case row.removal != nil && row.removal.seal.Kind == seal.KindErasure:
			t.counts.Erased++
		case row.removal != nil || row.flush.group.Day < t.cutoff:
			t.counts.Expired++
		case !row.flush.isBinding:
		case t.isShared:
			t.counts.Unchecked++
		default:
			t.faults[rowFault{row.flush.directory(), faultMissing}]++
			t.await(row.flush)
		}
	}
	t.rows = nil
	t.variants = nil
}
