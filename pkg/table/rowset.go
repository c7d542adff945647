/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/sidenote-dev/sidenote/pkg/table/search"
)

// RowSet is an immutable set of rows that can be read by column: a block, or a snapshot of the head. Filters and
// aggregations are written once, against this interface. Rows are numbered from 0, in no particular order.
//
// A RowSet is safe for concurrent use. Its methods return an [UnreadableError] if the data is corrupt.
type RowSet interface {
	// NumRows returns the number of rows.
	NumRows() int
	// Match narrows a selection to the rows in which the column has a value that satisfies the predicate. NULL satisfies
	// none. The predicate's result must depend on the value alone, because it may be called only once for each distinct
	// value. It is not called concurrently, and its argument is valid only during the call.
	Match(ctx context.Context, column *Column, rows Selection, predicate func(Value) bool) (Selection, error)
	// Scan calls visit with the column's values in the given rows, in ascending order of rows. It skips NULL. A value is
	// valid only during the call.
	Scan(ctx context.Context, column *Column, rows Selection, visit func(row int, value Value)) error
	// Read returns one sanitized exchange for each of the given rows, in the same order. The caller owns them.
	Read(ctx context.Context, rows Selection, projection Projection) ([]*Exchange, error)
}

// IndexedRowSet is a [RowSet] with an index, which rowfilter.Matcher.Select uses to read fewer rows.
type IndexedRowSet interface {
	RowSet
	// Candidates narrows a selection to the rows that the index cannot rule out.
	Candidates(ctx context.Context, rows Selection, lookup Lookup) (Selection, error)
}

// NumberReader is a [RowSet] with a faster way than Scan to do what [ReadNumbers] does.
type NumberReader interface {
	ReadNumbers(ctx context.Context, column *Column, rows Selection, numbers []int64) error
}

// ReadNumbers sets numbers[i] to the value of an integer, boolean or time column in rows[i], or to 0 if that is negative.
// For NULL, it leaves the element as it is.
func ReadNumbers(ctx context.Context, set RowSet, column *Column, rows Selection, numbers []int64) error {
	if reader, isReader := set.(NumberReader); isReader {
		return reader.ReadNumbers(ctx, column, rows, numbers)
	}
	return ScanIndexed(ctx, set, column, rows, func(i int, value Value) { numbers[i] = max(value.Int, 0) })
}

// Lookup is a question to an index. One of its fields is set.
type Lookup struct {
	// Terms must each occur in one of [SearchedColumns].
	Terms search.Terms
	// IDHashes must have the [HashID] of the value of one of [IndexedColumns], or of its [PresenceID].
	IDHashes map[uint32]bool
}

// NewIDLookup returns the lookup for any of some IDs. It hashes them once, however many indexes are asked.
func NewIDLookup(ids ...string) Lookup {
	hashes := make(map[uint32]bool, len(ids))
	for _, id := range ids {
		hashes[HashID(id)] = true
	}
	return Lookup{IDHashes: hashes}
}

// PresenceID returns the ID that an index lists for rows in which a column is set, or for rows in which it is NULL. A
// real ID with the same text only causes a needless scan.
func PresenceID(column *Column, isSet bool) string {
	if isSet {
		return column.Name + " is set"
	}
	return column.Name + " is null"
}

// HashID returns what an index stores of an ID, so a change needs a new index version.
func HashID(id string) uint32 {
	return uint32(xxhash.Sum64String(id))
}

// Selection is a list of row numbers in ascending order. Functions never modify a Selection that they are given.
type Selection []int

// AllRows selects every row of a set.
func AllRows(set RowSet) Selection {
	rows := make(Selection, set.NumRows())
	for i := range rows {
		rows[i] = i
	}
	return rows
}

// Without returns the rows that are not in other.
func (s Selection) Without(other Selection) Selection {
	remaining := make(Selection, 0, max(len(s)-len(other), 0))
	for _, row := range s {
		for len(other) > 0 && other[0] < row {
			other = other[1:]
		}
		if len(other) == 0 || other[0] != row {
			remaining = append(remaining, row)
		}
	}
	return remaining
}

// Projection says which columns a query returns. The others are NULL.
type Projection string

// Values of Projection.
const (
	// AllColumns returns whole rows.
	AllColumns Projection = ""
	// WithoutBodies omits the columns of ClassBody, which hold most of the bytes.
	WithoutBodies Projection = "without_bodies"
	// WithoutTexts omits the columns of ClassText, which repeat parts of the bodies.
	WithoutTexts Projection = "without_texts"
	// ShortColumns omits the columns of ClassBody and ClassText.
	ShortColumns Projection = "short"
)

// Includes reports whether the projection returns a column.
func (p Projection) Includes(column *Column) bool {
	switch p {
	case WithoutBodies:
		return column.Class != ClassBody
	case WithoutTexts:
		return column.Class != ClassText
	case ShortColumns:
		return column.IsShort()
	default:
		return true
	}
}

// Apply returns a copy of an exchange with only the columns of the projection, and with its scores.
func (p Projection) Apply(x *Exchange) *Exchange {
	projected := &Exchange{Scores: x.Scores}
	for _, column := range Columns {
		if p.Includes(column) {
			column.Values(x, func(value Value) { column.Set(projected, value) })
		}
	}
	return projected
}

// Rows is a [RowSet] in memory.
type Rows []*Exchange

// NumRows implements [RowSet].
func (r Rows) NumRows() int {
	return len(r)
}

// Match implements [RowSet].
func (r Rows) Match(ctx context.Context, column *Column, rows Selection, predicate func(Value) bool) (Selection, error) {
	return MatchByScan(ctx, r, column, rows, predicate)
}

// Scan implements [RowSet].
func (r Rows) Scan(ctx context.Context, column *Column, rows Selection, visit func(row int, value Value)) error {
	for _, row := range rows {
		column.Values(r[row], func(value Value) { visit(row, value) })
	}
	return ctx.Err()
}

// Read implements [RowSet].
func (r Rows) Read(ctx context.Context, rows Selection, projection Projection) ([]*Exchange, error) {
	exchanges := make([]*Exchange, len(rows))
	for i, row := range rows {
		exchanges[i] = projection.Apply(r[row])
	}
	return exchanges, ctx.Err()
}

// MatchByScan implements [RowSet.Match] for a set that has no dictionary to take a shortcut with.
func MatchByScan(
	ctx context.Context, set RowSet, column *Column, rows Selection, predicate func(Value) bool,
) (Selection, error) {
	var matched Selection
	err := set.Scan(ctx, column, rows, func(row int, value Value) {
		// A map column has several values in one row.
		isMatched := len(matched) > 0 && matched[len(matched)-1] == row
		if !isMatched && predicate(value) {
			matched = append(matched, row)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("scan column %s: %w", column.Name, err)
	}
	return matched, nil
}

// ScanIndexed is [RowSet.Scan], but gives visit the index in rows instead of the row number.
func ScanIndexed(ctx context.Context, set RowSet, column *Column, rows Selection, visit func(int, Value)) error {
	if len(rows) == 0 {
		return nil
	}
	if hasNoGaps := rows[len(rows)-1] == len(rows)-1; hasNoGaps {
		return set.Scan(ctx, column, rows, visit)
	}
	i := 0
	return set.Scan(ctx, column, rows, func(row int, value Value) {
		for rows[i] < row {
			i++
		}
		visit(i, value)
	})
}

// BodySizeColumns have the recorded sizes of a row's bodies, which tell how much memory it takes before it is read.
var BodySizeColumns = []*Column{MustColumn("request_bytes"), MustColumn("response_bytes")}

// These bound a batch of [ReadEach], in which each row counts as at least minRowBytes.
const (
	minBatchBytes = 4 << 20
	maxBatchBytes = 16 << 20
	minRowBytes   = 1 << 10
)

// ReadEach calls visit with each of the given rows and all its columns, in the given order, which need not be
// ascending. It reads about 4 MiB at a time, or up to 16 MiB of a large set that is not in that order. It stops at the
// first error of visit. Before each batch it calls throttle with the size of the largest row, and afterwards the result.
func ReadEach(
	ctx context.Context, set RowSet, rows []int,
	throttle func(ctx context.Context, rowBytes int64) (release func()), visit func(row int, x *Exchange) error,
) error {
	ascending := slices.Sorted(slices.Values(rows))
	sizes, err := scanRowSizes(ctx, set, ascending)
	if err != nil {
		return err
	}
	batchBytes := int64(minBatchBytes)
	if !slices.Equal(rows, ascending) {
		// Each batch can touch every page of the set, so there should be few.
		const wantedBatches = 16
		var totalBytes int64
		for _, row := range ascending {
			totalBytes += max(sizes[row], minRowBytes)
		}
		batchBytes = min(max(totalBytes/wantedBatches, minBatchBytes), maxBatchBytes)
	}

	for len(rows) > 0 {
		length := 0
		var largest int64
		for size := int64(0); length < len(rows) && size < batchBytes; length++ {
			size += max(sizes[rows[length]], minRowBytes)
			largest = max(largest, sizes[rows[length]])
		}
		release := throttle(ctx, largest)
		err := visitBatch(ctx, set, rows[:length], visit)
		release()
		if err != nil {
			return err
		}
		rows = rows[length:]
	}
	return nil
}

func visitBatch(ctx context.Context, set RowSet, rows []int, visit func(row int, x *Exchange) error) error {
	ascending := slices.Sorted(slices.Values(rows))
	exchanges, err := set.Read(ctx, ascending, AllColumns)
	if err != nil {
		return fmt.Errorf("read rows: %w", err)
	}
	for _, row := range rows {
		position, _ := slices.BinarySearch(ascending, row)
		if err := visit(row, exchanges[position]); err != nil {
			return err
		}
	}
	return nil
}

// scanRowSizes returns the bytes of the bodies and the short strings of some rows, indexed by their numbers.
func scanRowSizes(ctx context.Context, set RowSet, rows Selection) ([]int64, error) {
	sizes := make([]int64, set.NumRows())
	for _, column := range Columns {
		var add func(row int, value Value)
		switch {
		case slices.Contains(BodySizeColumns, column):
			add = func(row int, size Value) { sizes[row] += min(max(size.Int, 0), maxBatchBytes) }
		case column.Type == TypeMap:
			add = func(row int, entry Value) { sizes[row] += int64(MetadataEntryBytes + len(entry.Key) + len(entry.Text)) }
		case column.Type == TypeString && column.IsShort():
			add = func(row int, value Value) { sizes[row] += int64(len(value.Text)) }
		default:
			continue
		}
		if err := set.Scan(ctx, column, rows, add); err != nil {
			return nil, fmt.Errorf("scan column %s: %w", column.Name, err)
		}
	}
	return sizes, nil
}
