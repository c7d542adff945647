/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowset"
)

// MaxSegments bounds the segments in one merged block. The block's footer takes 37 bytes for each.
const MaxSegments = 4096

// Merge describes the block that will result from merging several blocks. [Merge.Write] writes it.
type Merge struct {
	name     Name
	segments []uuid.UUID
	rows     concatenation
}

// NewMerge prepares the merge of two or more flushed or merged blocks that one head wrote for the same day, namespace
// and team. The blocks must stay open. The inputs must share no segment, and total at most [MaxSegments]. The error is
// a [table.UnreadableError].
func NewMerge(inputs []*Block) (*Merge, error) {
	m := new(Merge)
	for i, input := range inputs {
		name, err := ParseName(input.name)
		if err != nil {
			return nil, err
		}
		segments, err := input.Segments()
		if err != nil {
			return nil, err
		}
		if i == 0 {
			m.name = name
		}
		m.name.times.Min = min(m.name.times.Min, name.times.Min)
		m.name.times.Max = max(m.name.times.Max, name.times.Max)
		m.segments = append(m.segments, segments...)
		m.rows = append(m.rows, input)
	}

	slices.SortFunc(m.segments, CompareSegments)
	m.name.kind = KindMerged
	m.name.numSegments = len(m.segments)
	m.name.segment = m.segments[len(m.segments)-1]
	m.name = m.name.withText()
	return m, nil
}

// Name returns the name of the merged block.
func (m *Merge) Name() Name {
	return m.name
}

// Write writes the rows of the inputs grouped by conversation, as [Write] does. It holds a batch of rows, a row group,
// the index, and about 100 bytes for each row: 120 MiB for the largest file of short chats.
func (m *Merge) Write(ctx context.Context, output io.Writer) error {
	texts := make([]string, len(m.segments))
	for i, segment := range m.segments {
		texts[i] = segment.String()
	}
	return write(ctx, output, m.rows, rowset.AllRows(m.rows), strings.Join(texts, ","))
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

// Segments returns the IDs of the head segments that the rows are from, sorted by [CompareSegments]. The error is a
// [table.UnreadableError] if the footer of a merged block does not agree with its name.
func (b *Block) Segments() ([]uuid.UUID, error) {
	name, err := ParseName(b.name)
	if err != nil || !name.IsPartitioned() {
		return nil, err
	}
	if name.kind == KindFlushed {
		return []uuid.UUID{name.segment}, nil
	}

	var segments []uuid.UUID
	for text := range strings.SplitSeq(b.segmentList(), ",") {
		if segment, err := uuid.Parse(text); err == nil {
			segments = append(segments, segment)
		}
	}
	if len(segments) != name.numSegments || !slices.IsSortedFunc(segments, CompareSegments) {
		return nil, &table.UnreadableError{File: b.path, Reason: "the merged file does not name its inputs"}
	}
	return segments, nil
}

// segmentList returns the footer's list of segments, which is empty unless the block is merged.
func (b *Block) segmentList() string {
	list, _ := b.file.Lookup(segmentsProperty)
	return list
}

// Superseded returns those of the names whose rows are all in a merged block among the names. These are the inputs of
// a merge that have not been deleted yet, and every reader must ignore them.
//
// readSegments returns [Block.Segments] for the name at an index. It is called only for merged blocks, and only if the
// names alone cannot rule out an input, which is rare. A block for which it returns a [table.UnreadableError] neither
// supersedes nor is superseded. Other errors are passed on.
func Superseded(names []Name, readSegments func(index int) ([]uuid.UUID, error)) (map[Name]bool, error) {
	mergedIndexes := make(map[string][]int)
	for i, name := range names {
		if name.kind == KindMerged {
			mergedIndexes[name.Partition()] = append(mergedIndexes[name.Partition()], i)
		}
	}
	segments := make(map[int][]uuid.UUID)
	load := func(index int) (err error) {
		if name := names[index]; name.kind == KindFlushed {
			segments[index] = []uuid.UUID{name.segment}
		} else if _, isLoaded := segments[index]; !isLoaded {
			segments[index], err = readSegments(index)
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
			if !containsSegment(segments[merged], name.segment) {
				continue
			}
			if err := load(i); err != nil {
				return nil, err
			}
			isAbsent := func(segment uuid.UUID) bool { return !containsSegment(segments[merged], segment) }
			if len(segments[i]) > 0 && !slices.ContainsFunc(segments[i], isAbsent) {
				superseded[name] = true
			}
		}
	}
	return superseded, nil
}

// mayHaveInput reports whether input, a block of the same partition, may have been merged into n, going by their names.
func (n Name) mayHaveInput(input Name) bool {
	return input.numSegments < n.numSegments && n.times.Contains(input.times) &&
		HaveSameOrigin(input.segment, n.segment) && CompareSegments(input.segment, n.segment) <= 0
}

func containsSegment(sorted []uuid.UUID, segment uuid.UUID) bool {
	_, exists := slices.BinarySearchFunc(sorted, segment, CompareSegments)
	return exists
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
		size.RawBytes += max(group.metadata.TotalByteSize, 0)
	}
	return size
}

// HasUnknownColumns reports whether a rewrite would drop columns, such as those of a newer Sidenote.
func (b *Block) HasUnknownColumns() bool {
	return len(b.file.Root().Columns()) > len(b.layout)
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
