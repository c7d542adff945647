/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// Snapshot is the durable content of the head at one moment. Appends, flushes and erasures do not change it.
type Snapshot struct {
	// Segments holds the closed segments that await a flush, oldest first, and then the open one, even if empty.
	Segments []*RowSet
	// Pending holds a row for each event that waits for the other event of its exchange. It is never nil.
	Pending *RowSet
	// Unreadable lists the corrupt records, which are in none of the row sets.
	Unreadable []*table.UnreadableError

	// Release closes the files that only the snapshot still uses. Its row sets must not be used afterwards. Further
	// calls do nothing.
	Release func()
}

// Segment returns the rows of a segment, or nil if the snapshot does not have it. It ignores the checksum in id.
func (s *Snapshot) Segment(id uuid.UUID) *RowSet {
	for _, rows := range s.Segments {
		if block.IsSameSegment(rows.ID, id) {
			return rows
		}
	}
	return nil
}

// Snapshot returns all unflushed rows and pending events. The caller must release it.
func (h *Head) Snapshot() (*Snapshot, error) {
	var snapshot *Snapshot
	err := h.log.withDurableState(func() error {
		unreadable, err := h.log.quarantine.unreadable(h.log.segments)
		if err != nil {
			return err
		}
		snapshot = &Snapshot{Pending: pendingRows(h.log), Unreadable: unreadable}

		segments := slices.Clone(h.log.segments)
		for _, s := range segments {
			s.references.Add(1)
			isOpenAndUnflushed := s == h.log.openSegment() && !s.isFlushed
			if s.needsFlush() || isOpenAndUnflushed {
				snapshot.Segments = append(snapshot.Segments, &RowSet{
					ID: s.flushID(), TimeRange: s.times, FirstRowAt: s.firstRowAt, HasDiscards: s.hasDiscards,
					log: h.log, rows: s.rows, segment: s, notes: s.notes,
				})
			}
		}
		snapshot.Release = sync.OnceFunc(func() { releaseAll(segments) })
		return nil
	})
	if err != nil {
		return nil, err
	}
	// Sort in log order, because neighboring records are cached together. Sorting is slow, so it holds no lock.
	slices.SortFunc(snapshot.Pending.rows, location.compare)
	return snapshot, nil
}

func pendingRows(log *wal) *RowSet {
	set := &RowSet{log: log, rows: make([]location, 0, log.pending.count())}
	for _, event := range log.pending.all() {
		if len(set.rows) == 0 {
			set.TimeRange = table.TimeRange{Min: event.time, Max: event.time}
		}
		set.TimeRange.Min = min(set.TimeRange.Min, event.time)
		set.TimeRange.Max = max(set.TimeRange.Max, event.time)
		set.rows = append(set.rows, event.location)
	}
	return set
}

// RowSet is a [rowset.RowSet] of the rows of one segment, or of the pending events. Reading a corrupt record returns a
// [table.UnreadableError]. Later snapshots omit that record, and list it as unreadable.
type RowSet struct {
	// ID is the segment's UUIDv7, with a checksum of the segment's rows embedded by block.WithChecksum. It is zero in the
	// RowSet that holds the pending events.
	ID uuid.UUID
	// TimeRange includes the time of every row.
	TimeRange table.TimeRange
	// FirstRowAt is when the segment's first row was created. A restart does not change it.
	FirstRowAt table.Timestamp
	// HasDiscards is true if rows were dropped from the segment because another head had flushed or erased them.
	HasDiscards bool

	log  *wal
	rows []location
	// segment is the log file, and notes locates its records that are not rows. Both are nil for the pending events.
	segment *segment
	notes   []note
}

var _ rowset.RowSet = (*RowSet)(nil)

// NumRows implements [rowset.RowSet].
func (r *RowSet) NumRows() int {
	return len(r.rows)
}

// Match implements [rowset.RowSet].
func (r *RowSet) Match(
	ctx context.Context, column *table.Column, rows rowset.Selection, predicate func(table.Value) bool,
) (rowset.Selection, error) {
	return rowset.MatchByScan(ctx, r, column, rows, predicate)
}

// Scan implements [rowset.RowSet].
func (r *RowSet) Scan(
	ctx context.Context, column *table.Column, rows rowset.Selection, visit func(row int, value table.Value),
) error {
	readValues := (&longColumnReader{column: column}).values
	if column.IsShort() {
		readValues = (&shortColumnReader{cache: r.log.options.Cache, column: column}).values
	}

	buffer := membudget.NewScope(ctx)
	defer buffer.Release()
	section := columnSection(column)
	bit := columnBit(column)

	var row int
	var isStored bool
	visitValue := func(value table.Value) {
		isStored = true
		if value, isSet := column.WithoutBlank(value); isSet {
			visit(row, value)
		}
	}
	visitStored := func(at location) error {
		if at.columns&bit == 0 {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		// Reserve twice the size, because a search can decode a copy of the value.
		if err := buffer.ReserveAtLeast(ctx, 2*int64(at.sizes[section])); err != nil {
			return err
		}
		if err := readValues(at, visitValue); err != nil {
			return r.readError(at, err)
		}
		return nil
	}
	for _, row = range rows {
		isStored = false
		if err := visitStored(r.rows[row]); err != nil {
			return err
		}
		if !isStored && column.HasDefault {
			visit(row, column.Default)
		}
	}
	return ctx.Err()
}

// Read implements [rowset.RowSet].
func (r *RowSet) Read(
	ctx context.Context, rows rowset.Selection, projection table.Projection,
) ([]*table.Exchange, error) {
	lastSection := shortSection
	for _, column := range table.Columns {
		if projection.Includes(column) {
			lastSection = max(lastSection, columnSection(column))
		}
	}

	exchanges := make([]*table.Exchange, len(rows))
	for i, row := range rows {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := membudget.Reserve(ctx, r.rows[row].sizes.start(lastSection+1)); err != nil {
			return nil, err
		}
		stored, err := r.rows[row].read(lastSection)
		if err != nil {
			return nil, r.readError(r.rows[row], err)
		}
		x := stored.exchange
		x.IsPending = r.ID == uuid.Nil()
		if err := membudget.Reserve(ctx, int64(len(x.Metadata))*table.MetadataEntryBytes); err != nil {
			return nil, err
		}
		// Clear the unwanted text columns. They precede the bodies in a record, so they were read anyway.
		for _, column := range columnsBySection[textSection] {
			if !projection.Includes(column) {
				column.Set(x, table.Value{})
			}
		}
		// A row must read the same before and after its flush, which writes the defaults.
		for _, column := range columnsBySection[shortSection] {
			if column.IsDefaulted(x) {
				column.Set(x, column.Default)
			}
		}
		x.Sanitize()
		exchanges[i] = x
	}
	return exchanges, nil
}

func (r *RowSet) readError(at location, err error) error {
	if !errors.Is(err, errCorrupt) {
		return fmt.Errorf("read the head: %w", err)
	}
	return r.log.reportCorrupt(at)
}

// longColumnReader reads one text or body column of many records.
type longColumnReader struct {
	column *table.Column
	buf    []byte
}

func (r *longColumnReader) values(at location, visit func(table.Value)) error {
	section := columnSection(r.column)
	size := int(at.sizes[section])
	r.buf = slices.Grow(r.buf[:0], size)[:size]
	if err := at.segment().read(r.buf, at.offset+at.sizes.start(section)); err != nil {
		return err
	}
	d := newSectionDecoder(r.buf)
	for d.rest != "" {
		if id, value := d.column(); id == uint64(r.column.ID) && d.err == nil {
			visit(value)
		}
	}
	return d.err
}
