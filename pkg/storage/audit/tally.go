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

// sealedRow is what the seals say about a row.
type sealedRow struct {
	hash seal.Hash
	// flush is nil if the row is known only from a removal, and removal is nil unless that has the same hash.
	flush, removal *source
	isPresent      bool
}

// tally matches the rows of one day with the entries of the seals. It does no I/O. For each shard, add the entries of
// the flushes, then the entries of the removals, then the rows, and call finishShard.
type tally struct {
	// directory stands for the file of a row that is gone, which no seal knows.
	directory string
	isShared  bool

	rows map[seal.RowID]sealedRow
	// variants has, for a sealed row, where its ID was first seen with another hash. That is an altered row, unless the
	// original turns up too.
	variants map[seal.RowID]rowFault

	// counts leaves out the rows that are in faults.
	counts        table.RowCounts
	faults        map[rowFault]int
	discrepancies []table.Discrepancy
	// rewritten names the files whose hashes are not sealed.
	rewritten []string
	// awaited counts the faults that each source explains if its operation is still in progress.
	awaited map[*source]int
}

func newTally(day seal.Day, isShared bool) *tally {
	return &tally{
		directory: block.DayPrefix + string(day) + "/",
		awaited:   make(map[*source]int),
		isShared:  isShared,
		rows:      make(map[seal.RowID]sealedRow),
		variants:  make(map[seal.RowID]rowFault),
		faults:    make(map[rowFault]int),
	}
}

func (t *tally) report(file, problem string) {
	t.discrepancies = append(t.discrepancies, table.Discrepancy{File: file, Problem: problem})
}

func (t *tally) addEntry(from *source, entry seal.Entry) {
	row, isKnown := t.rows[entry.ID]
	if from.seal.Kind.IsRemoval() {
		t.addRemoval(from, entry, row, isKnown)
	} else if !isKnown || from.isBinding() {
		t.rows[entry.ID] = sealedRow{hash: entry.Hash, flush: from}
	}
}

// addRemoval keeps the evidence if the row had been tampered with. An erasure would otherwise cover that up.
func (t *tally) addRemoval(from *source, entry seal.Entry, row sealedRow, isKnown bool) {
	switch {
	case !isKnown:
		row.hash = entry.Hash
		// The flush of a row that is removed beyond the horizon may be in a chain that was read a moment earlier.
		if !from.isExpired && from.isBinding() && !t.isShared {
			t.faults[rowFault{t.directory, faultAddedThenRemoved}]++
		}
	case entry.Hash != row.hash:
		t.addVariant(entry.ID, rowFault{t.directory, faultAlteredThenRemoved})
		return
	case row.removal != nil && row.removal.seal == from.seal:
		t.faults[rowFault{t.directory, faultAddedThenRemoved}]++
	}
	if row.removal == nil || from.isBinding() || !row.removal.isBinding() {
		row.removal = from
	}
	t.rows[entry.ID] = row
}

func (t *tally) addVariant(id seal.RowID, fault rowFault) {
	if _, exists := t.variants[id]; exists {
		t.faults[rowFault{fault.file, faultDuplicated}]++
		return
	}
	t.variants[id] = fault
}

// addRow takes the zero entry for a row without a salt. A row of a superseded file counts neither as present nor as a
// copy, because queries ignore it. Other programs do not, so it must still be sealed and not erased.
func (t *tally) addRow(file string, entry seal.Entry, isSuperseded bool) (isIntact bool) {
	hasSalt := entry != seal.Entry{}
	row, isKnown := t.rows[entry.ID]
	isRemoved := row.removal != nil && row.removal.isBinding()
	switch {
	case hasSalt && !isKnown && t.isShared:
		t.counts.Unchecked++
		return false
	case !hasSalt || !isKnown:
		t.faults[rowFault{file, faultUnsealed}]++
		return false
	case entry.Hash != row.hash:
		t.addVariant(entry.ID, rowFault{file, faultAltered})
		return false
	case isSuperseded && !isRemoved:
		return false
	case row.isPresent:
		t.faults[rowFault{file, faultDuplicated}]++
	case isRemoved:
		t.faults[rowFault{file, faultRestored}]++
		t.awaited[row.removal]++
	case row.flush == nil && t.isShared:
		t.counts.Unchecked++
	case row.flush == nil:
		t.faults[rowFault{file, faultUnsealed}]++
	default:
		t.counts.Intact++
		isIntact = true
	}
	row.isPresent = true
	t.rows[entry.ID] = row
	return isIntact
}

// countAwaited returns how many faults the operations that may be in progress explain.
func (t *tally) countAwaited() (total int) {
	for from, count := range t.awaited {
		if from.mayBeInProgress() {
			total += count
		}
	}
	return total
}

// finishShard accounts for the rows that were not found, and forgets all rows.
func (t *tally) finishShard() {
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
		case row.flush == nil && !row.removal.isExpired:
		case row.removal != nil && row.removal.seal.Kind == seal.KindErasure:
			t.counts.Erased++
		case row.removal != nil || row.flush.isExpired:
			t.counts.Expired++
		case !row.flush.isBinding():
		case t.isShared:
			t.counts.Unchecked++
		default:
			t.faults[rowFault{t.directory, faultMissing}]++
			t.awaited[row.flush]++
		}
	}
	clear(t.rows)
	clear(t.variants)
}
