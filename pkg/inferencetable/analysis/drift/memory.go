/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"context"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// These sizes include the spare capacity of slices and maps.
const (
	stringBytes = int(unsafe.Sizeof(""))
	// A sampled row takes rowBytes apart from its cells, and cellBytes for each column of its period.
	rowBytes  = 400
	cellBytes = 9
	// decodedCellBytes is what a cell of the current batch takes in the reader, and then in the reservoir.
	decodedCellBytes = 3 * int(unsafe.Sizeof(rows.Cell{}))
	// A Sample's codes and distinct strings take up to dictionaryFactor times the memory of its rows' strings, and
	// maxDictionaryBytes at its limits.
	dictionaryFactor   = 5
	maxDictionaryBytes = 32 << 20
	// A distribution takes distributionBytes apart from its values, and entryBytes for each common string.
	distributionBytes = 400
	entryBytes        = 64
	pointBytes        = 11
	// queryBytes is about what a query reserves for the batches that it reads.
	queryBytes = 24 << 20
)

// reservation holds the memory of one comparison: one reservoir, and the summaries of all periods.
type reservation struct {
	scope *membudget.Scope
	// periods counts the summaries of the features that are kept at once.
	periods int
	// summaryBytes is the size of the summaries so far.
	summaryBytes int
	// columns is the most columns that a period has had, and batchCells the most cells of a batch. Their memory is reused,
	// so neither shrinks.
	columns, batchCells int
}

// reserveFor waits for the memory to add a batch to r, and to summarize r.
func (m *reservation) reserveFor(ctx context.Context, r *reservoir, batch *rows.Batch) error {
	width := min(len(batch.Features.Names), MaxColumns) + min(len(batch.Outputs.Names), maxOutputs)
	if m.batchCells == 0 {
		// Wait now for all that full periods of this width would need. A lease never shrinks, so it keeps that room.
		// Comparisons that grew side by side would run out of memory together, and one would be refused halfway.
		columnBytes := MaxRows*cellBytes + m.periods*(distributionBytes+resolution*pointBytes)
		room := membudget.NewScope(ctx)
		err := room.Reserve(ctx, int64(MaxRows*rowBytes+width*columnBytes+queryBytes))
		if room.Release(); err != nil {
			return err
		}
	}
	m.columns = max(m.columns, width, min(len(r.knownNames), MaxColumns+maxOutputs))
	m.batchCells = max(m.batchCells, len(batch.Features.Cells)+len(batch.Outputs.Cells))

	bytes := min(cap(r.rows)+batch.Count, MaxRows)*(rowBytes+m.columns*cellBytes) + m.batchCells*decodedCellBytes +
		r.nameBytes + r.categoryBytes + min(dictionaryFactor*r.categoryBytes, maxDictionaryBytes)
	return m.scope.ReserveAtLeast(ctx, int64(bytes+m.summaryBytes))
}

// keep counts summaries that stay in memory until the comparison ends, or until forget.
func (m *reservation) keep(summaries ...*Summary) {
	for _, summary := range summaries {
		m.summaryBytes += summary.sizeBytes()
	}
}

func (m *reservation) forget(summaries ...*Summary) {
	for _, summary := range summaries {
		m.summaryBytes -= summary.sizeBytes()
	}
}

func (s *Summary) sizeBytes() int {
	bytes := 0
	for column, d := range s.byName {
		bytes += distributionBytes + len(column.Name)
		if d == nil {
			continue
		}
		bytes += len(d.points)*pointBytes + len(d.allCategories)*int(unsafe.Sizeof(categoryCount{}))
		for category := range d.categories {
			bytes += entryBytes + len(category)
		}
	}
	return bytes
}

// categoryBytes returns the memory of the strings. It counts a string in full even if other rows share it.
func (p *packedCells) categoryBytes() int {
	bytes := cap(p.categories) * stringBytes
	for _, category := range p.categories {
		bytes += len(category)
	}
	return bytes
}
