/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestBlockAgreesWithRows(t *testing.T) {
	tests := []struct {
		name          string
		numRows       int
		maxGroupBytes int64
	}{
		{"no rows", 0, maxRowGroupBytes},
		{"one row", 1, maxRowGroupBytes},
		{"one page", 70, maxRowGroupBytes},
		{"a row group for each row", 5, 1},
		{"several row groups", 300, 40 << 10},
		{"several pages", 9000, maxRowGroupBytes},
	}
	for seed, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if testing.Short() && test.numRows > 1000 {
				t.Skip("too slow for the race detector")
			}
			random := newRandom(uint64(seed))
			rows := randomRows(random, test.numRows)
			b, _ := openBytes(t, appendRows(t, rows, test.maxGroupBytes))
			assertAgreement(t, random, b, rows)
		})
	}
}

// assertAgreement compares all methods of rowset.RowSet, for all columns and for selections of several densities.
func assertAgreement(t *testing.T, random *rand.Rand, b *Block, rows rowset.Rows) {
	t.Helper()
	if b.NumRows() != len(rows) {
		t.Fatalf("got %d rows, want %d", b.NumRows(), len(rows))
	}
	projections := []table.Projection{table.AllColumns, table.WithoutBodies, table.ShortColumns}
	for i, density := range []float64{1, 0.2, 0.01, 0.0004, 0} {
		selection := slices.DeleteFunc(rowset.AllRows(rows), func(row int) bool {
			isLast := row == len(rows)-1
			return random.Float64() >= density && !isLast
		})
		got, err := b.Read(t.Context(), selection, projections[i%3])
		check(t, err)
		want, _ := rows.Read(t.Context(), selection, projections[i%3])
		assertRows(t, got, want)

		for _, column := range table.Columns {
			// A scan leaves another writer's NULL as it is, as SQL does.
			if column.HasDefault && len(scanAll(t, b, column, selection)) < len(selection) {
				continue
			}
			if !slices.Equal(scanAll(t, b, column, selection), scanAll(t, rows, column, selection)) {
				t.Fatalf("Scan of %s in %d rows differs", column.Name, len(selection))
			}
			if column.Type == table.TypeInt || column.Type == table.TypeBool || column.Type == table.TypeTimestamp {
				got, want := slices.Repeat([]int64{-1}, len(selection)), slices.Repeat([]int64{-1}, len(selection))
				check(t, b.ReadNumbers(t.Context(), column, selection, got))
				check(t, rowset.ReadNumbers(t.Context(), rows, column, selection, want))
				if !slices.Equal(got, want) {
					t.Fatalf("ReadNumbers of %s in %d rows differs", column.Name, len(selection))
				}
			}
			for _, predicate := range randomPredicates(random, column) {
				got, err := b.Match(t.Context(), column, selection, predicate)
				check(t, err)
				if want, _ := rows.Match(t.Context(), column, selection, predicate); !slices.Equal(got, want) {
					t.Fatalf("Match of %s in %d rows differs", column.Name, len(selection))
				}
			}
		}
	}
}

func randomPredicates(random *rand.Rand, column *table.Column) []func(table.Value) bool {
	wanted := randomValue(random, column)
	return []func(table.Value) bool{
		func(value table.Value) bool { return value == wanted },
		func(value table.Value) bool {
			return (int64(crc32.ChecksumIEEE([]byte(value.Key+value.Text)))+value.Int)%2 == 0
		},
	}
}

type cell struct {
	row   int
	value table.Value
}

func scanAll(t testing.TB, set rowset.RowSet, column *table.Column, rows rowset.Selection) []cell {
	t.Helper()
	var cells []cell
	check(t, set.Scan(t.Context(), column, rows, func(row int, value table.Value) {
		value.Key = strings.Clone(value.Key)
		value.Text = strings.Clone(value.Text)
		cells = append(cells, cell{row, value})
	}))
	if !slices.IsSortedFunc(cells, func(a, b cell) int { return a.row - b.row }) {
		t.Fatalf("Scan of %s is not in the order of rows", column.Name)
	}
	if column.Type == table.TypeMap {
		slices.SortFunc(cells, func(a, b cell) int {
			return cmp.Or(a.row-b.row, strings.Compare(a.value.Key, b.value.Key))
		})
	}
	return cells
}

func TestMatchUsesDictionaries(t *testing.T) {
	rows := make(rowset.Rows, 1000)
	for i := range rows {
		label := fmt.Sprint("s", i%2)
		rows[i] = &table.Exchange{Service: label, Metadata: map[string]string{"team": label}}
	}
	b, _ := openBytes(t, writeRows(t, rows))

	tests := []struct {
		wanted             string
		wantRows, maxCalls int
	}{
		{"s1", 500, 4},
		{"absent", 0, 2},
	}
	for _, column := range []*table.Column{table.MustColumn("service"), table.MetadataColumn} {
		for _, test := range tests {
			calls := 0
			matched, err := b.Match(t.Context(), column, rowset.AllRows(b), func(value table.Value) bool {
				calls++
				return value.Text == test.wanted
			})
			check(t, err)
			if len(matched) != test.wantRows || calls > test.maxCalls {
				t.Errorf("%s = %s: got %d rows with %d calls, want %d with at most %d",
					column.Name, test.wanted, len(matched), calls, test.wantRows, test.maxCalls)
			}
		}
	}
}

// pagedFile returns a file whose service and metadata have a dictionary and several pages.
func pagedFile(t *testing.T) []byte {
	t.Helper()
	row := olderRow{Service: new("secret"), Metadata: map[string]string{"team": "risk"}}
	return foreignFile(t, slices.Repeat([]olderRow{row}, 500), parquet.PageBufferSize(256))
}

func TestMatchSkipsChunksByTheirDictionary(t *testing.T) {
	content := pagedFile(t)
	// The last page of each column becomes unreadable.
	for _, index := range openParquet(t, content).OffsetIndexes() {
		content[index.PageLocations[len(index.PageLocations)-1].Offset] = 0
	}
	b, _ := openBytes(t, content)
	columns := []*table.Column{table.MustColumn("service"), table.MetadataColumn}
	for _, column := range columns {
		for _, verdict := range []bool{false, true} {
			_, err := b.Match(t.Context(), column, rowset.AllRows(b), func(table.Value) bool { return verdict })
			if hasReadPage := err != nil; hasReadPage != verdict {
				t.Errorf("%s with a predicate that is always %t: got error %v", column.Name, verdict, err)
			}
		}
	}
}

func TestOnlyNeededPagesAreRead(t *testing.T) {
	random := newRandom(1)
	rows := make(rowset.Rows, 40)
	for i := range rows {
		rows[i] = &table.Exchange{Request: randomText(random, 100<<10)}
	}
	b, reader := openBytes(t, writeRows(t, rows))
	if reads := reader.reads.Swap(0); reads != 1 {
		t.Errorf("opening took %d reads, want 1", reads)
	}

	scanAll(t, b, table.MustColumn("input"), rowset.AllRows(b))
	if reads := reader.reads.Load(); reads != 0 {
		t.Errorf("a column of NULLs took %d reads, want 0", reads)
	}

	tests := []struct {
		rows     rowset.Selection
		maxBytes int64
	}{
		{rowset.Selection{30}, b.size / 8},
		{rowset.Selection{0, 39}, b.size / 4},
		{rowset.AllRows(b), b.size},
	}
	for _, test := range tests {
		reader.bytesRead.Store(0)
		got, err := b.Read(t.Context(), test.rows, table.AllColumns)
		check(t, err)
		want, _ := rows.Read(t.Context(), test.rows, table.AllColumns)
		assertRows(t, got, want)
		if bytesRead := reader.bytesRead.Load(); bytesRead > test.maxBytes {
			t.Errorf("%d rows took %d bytes, want at most %d", len(test.rows), bytesRead, test.maxBytes)
		}
	}
}

func TestSelectionOutsideBlockIsAnError(t *testing.T) {
	b, _ := openBytes(t, writeRows(t, rowset.Rows{{Time: noon}}))
	for _, rows := range []rowset.Selection{{-1}, {0, 1}} {
		_, err := b.Read(t.Context(), rows, table.AllColumns)
		if _, isUnreadable := table.AsUnreadable(err); err == nil || isUnreadable {
			t.Errorf("rows %v: got %v, want an error that does not blame the file", rows, err)
		}
	}
}

func TestPanicOfCallerIsNotBlamedOnFile(t *testing.T) {
	b, _ := openBytes(t, writeRows(t, rowset.Rows{{Time: noon}}))
	defer func() {
		if got := recover(); got != "bug" {
			t.Errorf("got panic %v, want the caller's", got)
		}
	}()
	_ = b.Scan(t.Context(), table.TimeColumn, rowset.AllRows(b), func(int, table.Value) { panic("bug") })
}
