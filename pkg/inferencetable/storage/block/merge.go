/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// MaxFlushes bounds the flushed blocks in one merged block. The block's footer takes 40 bytes for each.
const MaxFlushes = 4096

// FlushID identifies a flushed block within its partition. The segment alone would not do, because a segment with rows
// of two days gives two blocks, of which a merge may take only one.
type FlushID struct {
	Segment uuid.UUID
	// Day is the day of the month on which the block begins.
	Day int
}

// String returns the form that the footer of a merged block lists, SEGMENT/DD.
func (f FlushID) String() string {
	return fmt.Sprintf("%s/%02d", f.Segment, f.Day)
}

func parseFlushID(text string) (FlushID, bool) {
	segmentText, dayText, _ := strings.Cut(text, "/")
	segment, segmentErr := uuid.Parse(segmentText)
	dayOfMonth, dayErr := strconv.Atoi(dayText)
	return FlushID{Segment: segment, Day: dayOfMonth}, segmentErr == nil && dayErr == nil
}

func compareFlushIDs(a, b FlushID) int {
	return cmp.Or(CompareSegments(a.Segment, b.Segment), cmp.Compare(a.Day, b.Day))
}

// flushID requires [KindFlushed].
func (n Name) flushID() FlushID {
	return FlushID{Segment: n.segment, Day: n.times.Min.Time().Day()}
}

// Merge describes the block that will result from merging several blocks. [Merge.Write] writes it.
type Merge struct {
	name    Name
	flushes []FlushID
	rows    concatenation
}

// NewMerge prepares the merge of two or more flushed or merged blocks that one head wrote for the same month, namespace
// and team. The blocks must stay open. The inputs must share no [FlushID], and total at most [MaxFlushes]. The error is
// a [table.UnreadableError].
func NewMerge(inputs []*Block) (*Merge, error) {
	m := new(Merge)
	for i, input := range inputs {
		name, err := ParseName(input.name)
		if err != nil {
			return nil, err
		}
		flushes, err := input.FlushIDs()
		if err != nil {
			return nil, err
		}
		if i == 0 {
			m.name = name
		}
		m.name.times.Min = min(m.name.times.Min, name.times.Min)
		m.name.times.Max = max(m.name.times.Max, name.times.Max)
		m.flushes = append(m.flushes, flushes...)
		m.rows = append(m.rows, input)
	}

	slices.SortFunc(m.flushes, compareFlushIDs)
	m.name.kind = KindMerged
	m.name.numFlushes = len(m.flushes)
	m.name.segment = m.flushes[len(m.flushes)-1].Segment
	m.name = m.name.withText()
	return m, nil
}

// Name returns the name of the merged block.
func (m *Merge) Name() Name {
	return m.name
}

// Write writes the rows of the inputs grouped by conversation, as [Write] does. It holds a batch of rows, a row group,
// the index, and about 100 bytes for each row: 120 MiB for the largest file of short chats.
func (m *Merge) Write(ctx context.Context, output io.Writer, kind table.FileKind) error {
	texts := make([]string, len(m.flushes))
	for i, flush := range m.flushes {
		texts[i] = flush.String()
	}
	return write(ctx, output, kind, m.rows, rowset.AllRows(m.rows), strings.Join(texts, ","))
}

// CompareSegments orders the IDs of segments by their age, oldest first, unless the clock has jumped between them.
func CompareSegments(a, b uuid.UUID) int {
	return bytes.Compare(a[:], b[:])
}

// originOffset locates the origin in a segment's ID. The origin is 4 random bytes that identify the segment's head.
const originOffset = 12

// WithOrigin returns the segment ID id with the origin of an earlier segment's ID. The origin is the 4 bytes that
// identify the head (a table server's store of unflushed rows) that created the segment.
func WithOrigin(id, earlier uuid.UUID) uuid.UUID {
	copy(id[originOffset:], earlier[originOffset:])
	return id
}

// checksumOffset locates the 4 bytes of a segment's ID that [WithChecksum] sets.
const checksumOffset = 8

// WithChecksum returns the ID under which a segment is flushed, given a checksum of its rows. Two copies of a volume
// can fill the same segment with different rows, and their blocks must get different names.
func WithChecksum(id uuid.UUID, checksum uint32) uuid.UUID {
	const variantBits, variantMask = 0x8000_0000, 0xc000_0000 // RFC 9562, section 4.1.

	binary.BigEndian.PutUint32(id[checksumOffset:], checksum&^variantMask|variantBits)
	return id
}

// IsSameSegment reports whether two IDs differ at most in their checksums.
func IsSameSegment(a, b uuid.UUID) bool {
	return WithChecksum(a, 0) == WithChecksum(b, 0)
}

// HaveSameOrigin reports whether two segment IDs come from the same head, a table server's store of unflushed rows.
func HaveSameOrigin(a, b uuid.UUID) bool {
	return bytes.Equal(a[originOffset:], b[originOffset:])
}

// FlushIDs identifies the flushed blocks that the rows are from, sorted by [CompareSegments] and day. The error is a
// [table.UnreadableError] if the footer of a merged block does not agree with its name.
func (b *Block) FlushIDs() ([]FlushID, error) {
	name, err := ParseName(b.name)
	if err != nil || !name.IsPartitioned() {
		return nil, err
	}
	if name.kind == KindFlushed {
		return []FlushID{name.flushID()}, nil
	}

	var flushes []FlushID
	for text := range strings.SplitSeq(b.flushList(), ",") {
		if flush, isValid := parseFlushID(text); isValid {
			flushes = append(flushes, flush)
		}
	}
	if len(flushes) != name.numFlushes || !slices.IsSortedFunc(flushes, compareFlushIDs) {
		return nil, &table.UnreadableError{File: b.path, Reason: "the merged file does not name its inputs"}
	}
	return flushes, nil
}

// flushList returns the footer's list of flushed blocks, which is empty unless the block is merged.
func (b *Block) flushList() string {
	return b.properties[flushesProperty]
}

// Superseded returns those of the names whose rows are all in a merged block among the names. These are the inputs of
// a merge that have not been deleted yet, and every reader must ignore them.
//
// readFlushIDs returns [Block.FlushIDs] for the name at an index. It is called only for merged blocks, and only if the
// names alone cannot rule out an input. A block for which it returns a [table.UnreadableError] neither
// supersedes nor is superseded. Other errors are passed on.
func Superseded(names []Name, readFlushIDs func(index int) ([]FlushID, error)) (map[Name]bool, error) {
	mergedIndexes := make(map[string][]int)
	for i, name := range names {
		if name.kind == KindMerged {
			mergedIndexes[name.Partition()] = append(mergedIndexes[name.Partition()], i)
		}
	}
	flushes := make(map[int][]FlushID)
	load := func(index int) (err error) {
		if name := names[index]; name.kind == KindFlushed {
			flushes[index] = []FlushID{name.flushID()}
		} else if _, isLoaded := flushes[index]; !isLoaded {
			flushes[index], err = readFlushIDs(index)
		}
		if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
			return nil
		}
		return err
	}

	superseded := make(map[Name]bool)
	for i, name := range names {
		if !name.IsPartitioned() {
			continue
		}
		for _, merged := range mergedIndexes[name.Partition()] {
			if !names[merged].mayHaveInput(name) {
				continue
			}
			if err := load(merged); err != nil {
				return nil, err
			}
			if err := load(i); err != nil {
				return nil, err
			}
			isAbsent := func(flush FlushID) bool {
				_, exists := slices.BinarySearchFunc(flushes[merged], flush, compareFlushIDs)
				return !exists
			}
			if len(flushes[i]) > 0 && !slices.ContainsFunc(flushes[i], isAbsent) {
				superseded[name] = true
			}
		}
	}
	return superseded, nil
}

// mayHaveInput reports whether input, a block of the same partition, may have been merged into n, going by their names.
func (n Name) mayHaveInput(input Name) bool {
	return input.numFlushes < n.numFlushes && n.times.Contains(input.times) &&
		HaveSameOrigin(input.segment, n.segment) && CompareSegments(input.segment, n.segment) <= 0
}

// Size measures a block, to decide how many blocks fit into one merge.
type Size struct {
	Rows int
	// Bytes is the size of the file, and RawBytes is the size of its pages before compression.
	Bytes, RawBytes int64
}

// Size returns the size of the block.
func (b *Block) Size() Size {
	size := Size{Rows: b.numRows, Bytes: b.size}
	for _, group := range b.rowGroups {
		size.RawBytes += max(group.rawBytes, 0)
	}
	return size
}

// HasUnknownColumns reports whether a rewrite would drop columns, such as those of a newer Sidenote.
func (b *Block) HasUnknownColumns() bool {
	return b.schema.hasUnknownColumns
}

// concatenation is a [rowset.RowSet] with the rows of several sets, one set after the other.
type concatenation []rowset.RowSet

func (c concatenation) NumRows() int {
	count := 0
	for _, set := range c {
		count += set.NumRows()
	}
	return count
}

func (c concatenation) Match(
	ctx context.Context, column *table.Column, rows rowset.Selection, predicate func(table.Value) bool,
) (rowset.Selection, error) {
	return rowset.MatchByScan(ctx, c, column, rows, predicate)
}

func (c concatenation) Scan(
	ctx context.Context, column *table.Column, rows rowset.Selection, visit func(int, table.Value),
) error {
	return c.eachSet(rows, func(set rowset.RowSet, rows rowset.Selection, firstRow int) error {
		return set.Scan(ctx, column, rows, func(row int, value table.Value) { visit(firstRow+row, value) })
	})
}

func (c concatenation) Read(
	ctx context.Context, rows rowset.Selection, projection table.Projection,
) ([]*table.Exchange, error) {
	exchanges := make([]*table.Exchange, 0, len(rows))
	err := c.eachSet(rows, func(set rowset.RowSet, rows rowset.Selection, _ int) error {
		part, err := set.Read(ctx, rows, projection)
		exchanges = append(exchanges, part...)
		return err
	})
	return exchanges, err
}

// eachSet calls read for each set that contains some of the rows, with their row numbers within that set.
func (c concatenation) eachSet(
	rows rowset.Selection, read func(set rowset.RowSet, rows rowset.Selection, firstRow int) error,
) error {
	firstRow := 0
	for _, set := range c {
		count, _ := slices.BinarySearch(rows, firstRow+set.NumRows())
		if count > 0 {
			own := make(rowset.Selection, count)
			for i, row := range rows[:count] {
				own[i] = row - firstRow
			}
			if err := read(set, own, firstRow); err != nil {
				return err
			}
		}
		rows = rows[count:]
		firstRow += set.NumRows()
	}
	return nil
}
