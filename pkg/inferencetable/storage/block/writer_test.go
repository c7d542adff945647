/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// openParquet opens a file as another reader would.
func openParquet(t *testing.T, content []byte) *parquet.File {
	t.Helper()
	file, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)))
	check(t, err)
	return file
}

// readPages returns the values of a chunk, page by page.
func readPages(t *testing.T, chunk parquet.ColumnChunk) [][]parquet.Value {
	t.Helper()
	pages := chunk.Pages()
	defer func() { check(t, pages.Close()) }()
	var all [][]parquet.Value
	for {
		page, err := pages.ReadPage()
		if errors.Is(err, io.EOF) {
			return all
		}
		check(t, err)
		values := make([]parquet.Value, page.NumValues())
		if n, _ := page.Values().ReadValues(values); n != len(values) {
			t.Fatalf("got %d of %d values", n, len(values))
		}
		all = append(all, parquet.Row(values).Clone())
	}
}

func fullRow() *table.Exchange {
	x := new(table.Exchange)
	for _, column := range table.Columns {
		column.Set(x, table.Value{Int: int64(column.ID), Key: "key", Text: "Grüße 🎉 in " + column.Name})
	}
	return x
}

func TestEveryColumnRoundTrips(t *testing.T) {
	zeros := new(table.Exchange)
	for _, column := range table.Columns {
		if column.Type != table.TypeBytes {
			column.Set(zeros, table.Value{})
		}
	}
	rows := rowset.Rows{fullRow(), {}, zeros, fullRow()}
	b, _ := openBytes(t, appendRows(t, rows, maxRowGroupBytes))
	assertRows(t, readAll(t, b), rows)
}

func TestSchema(t *testing.T) {
	file := openParquet(t, writeRows(t, rowset.Rows{{Time: noon}}))
	columns := file.Root().Columns()
	if len(columns) != len(table.Columns) {
		t.Fatalf("got %d columns, want %d", len(columns), len(table.Columns))
	}
	for i, want := range table.Columns {
		isNullable := want != table.TimeColumn && want != table.MetadataColumn
		if got := columns[i]; got.Name() != want.Name || got.ID() != want.ID || got.Optional() != isNullable {
			t.Errorf("got column %s with ID %d and optional %t, want %+v", got.Name(), got.ID(), got.Optional(), want)
		}
	}

	entry := file.Root().Column("metadata").Column("key_value")
	if key, value := entry.Column("key").ID(), entry.Column("value").ID(); key != 56 || value != 57 {
		t.Errorf("got IDs %d and %d for the keys and values, want 56 and 57", key, value)
	}
	if got, want := columns[0].Type().String(), "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)"; got != want {
		t.Errorf("got time as %s, want %s", got, want)
	}
	if version, _ := file.Lookup("sidenote.format_version"); version != "1" {
		t.Errorf("got format version %q, want 1", version)
	}
}

func TestOnlyCommonEncodingsAreWritten(t *testing.T) {
	common := []string{"PLAIN", "RLE_DICTIONARY", "RLE"} // The levels use RLE.
	file := openParquet(t, appendRows(t, rowset.Rows{fullRow()}, maxRowGroupBytes))
	for _, column := range file.Metadata().RowGroups[0].Columns {
		for _, encoding := range column.MetaData.Encoding {
			if !slices.Contains(common, encoding.String()) {
				t.Errorf("%s has the encoding %s", column.MetaData.PathInSchema, encoding)
			}
		}
	}
}

func TestUnsetFieldsAreNullOrTheirDefault(t *testing.T) {
	defaults := map[string]string{
		"time": fmt.Sprint(int64(noon)), "sampled_rate": "1",
		"query_partial": "false", "redacted": "false", "request_redacted": "false",
	}
	file := openParquet(t, writeRows(t, rowset.Rows{{Time: noon}}))
	for i, path := range schemas[anyFile].parquet.Columns() {
		value := readPages(t, file.RowGroups()[0].ColumnChunks()[i])[0][0]
		if want := cmp.Or(defaults[path[0]], parquet.NullValue().String()); value.String() != want {
			t.Errorf("%s: got %v, want %s", path, value, want)
		}
	}
}

func TestLongBodyIsStoredOnce(t *testing.T) {
	body := randomText(newRandom(1), 1<<20)
	if size := len(writeRows(t, rowset.Rows{{Request: body}})); size < len(body)*3/4 || size > len(body)*11/10 {
		t.Errorf("got %d bytes for a body of %d", size, len(body))
	}
}

// ClickHouse skips the pages whose bounds exclude the value that it looks for.
func TestEveryValueIsWithinItsPageBounds(t *testing.T) {
	image := &table.Exchange{RequestBinary: []byte("\xff\xd8\xff\xe0")}
	rows := append(randomRows(newRandom(1), 50), fullRow(), image, fullRow())
	file := openParquet(t, appendRows(t, rows, 10<<10))
	if len(file.RowGroups()) < 3 {
		t.Fatalf("got %d row groups, want several", len(file.RowGroups()))
	}

	checked := make(map[int]bool)
	for _, group := range file.RowGroups() {
		for leaf, chunk := range group.ColumnChunks() {
			index, err := chunk.ColumnIndex()
			if errors.Is(err, parquet.ErrMissingColumnIndex) {
				checked[leaf] = true
				continue
			}
			check(t, err)
			compare := chunk.Type().Compare
			for page, values := range readPages(t, chunk) {
				for _, value := range slices.DeleteFunc(values, parquet.Value.IsNull) {
					checked[leaf] = true
					low, high := index.MinValue(page), index.MaxValue(page)
					if compare(value, low) < 0 || compare(value, high) > 0 {
						t.Fatalf("%s: %q is not between %q and %q", schemas[anyFile].parquet.Columns()[leaf], value, low, high)
					}
				}
			}
		}
	}
	if len(checked) != len(schemas[anyFile].parquet.Columns()) {
		t.Errorf("checked %d of %d columns", len(checked), len(schemas[anyFile].parquet.Columns()))
	}
}

func TestMetadataIsSortedByKey(t *testing.T) {
	type entry struct {
		Key   string `parquet:"key"`
		Value string `parquet:"value"`
	}
	type listRow struct {
		Metadata struct {
			Entries []entry `parquet:"key_value"`
		} `parquet:"metadata"`
	}
	x := &table.Exchange{Metadata: map[string]string{"team": "risk", "region": "eu", "project": "letters", "stage": ""}}
	content := writeRows(t, slices.Repeat(rowset.Rows{x}, 9))

	rows, err := parquet.Read[listRow](bytes.NewReader(content), int64(len(content)))
	if err != nil || len(rows) != 9 {
		t.Fatalf("got %d rows, %v, want 9", len(rows), err)
	}
	want := []entry{{"project", "letters"}, {"region", "eu"}, {"stage", ""}, {"team", "risk"}}
	for _, row := range rows {
		if !slices.Equal(row.Metadata.Entries, want) {
			t.Errorf("got %v, want %v", row.Metadata.Entries, want)
		}
	}
}

func TestAppendSanitizesACopy(t *testing.T) {
	x := &table.Exchange{Output: "a\xffb"}
	b, _ := openBytes(t, appendRows(t, rowset.Rows{x}, maxRowGroupBytes))
	cells := scanAll(t, b, table.MustColumn("output"), rowset.AllRows(b))
	if len(cells) != 1 || cells[0].value.Text != "a\uFFFDb" || x.Output != "a\xffb" {
		t.Errorf("got %+v in the file and %q in the argument", cells, x.Output)
	}
}

func TestLongFileIsWrittenInParts(t *testing.T) {
	text := randomText(newRandom(1), 60<<10)
	for name, x := range map[string]*table.Exchange{"body": {Response: text}, "label": {Path: text}} {
		t.Run(name, func(t *testing.T) {
			var file bytes.Buffer
			writer := NewWriter(&file, anyFile)
			writer.maxGroupBytes = 50 << 10
			for range 3 {
				check(t, writer.Append(x))
			}
			if file.Len() < len(text)/2 {
				t.Errorf("got %d bytes before Close, want the first row group", file.Len())
			}
			writer.SetProperty(ReportProperty, "report")
			check(t, writer.Close())

			b, _ := openBytes(t, file.Bytes())
			assertRows(t, readAll(t, b), rowset.Rows{x, x, x})
			if report := b.properties[ReportProperty]; report != "report" {
				t.Errorf("got report %q", report)
			}
		})
	}
}

// Open rejects a file with too many rows for its size, which must never be one of ours.
func TestDensestFileIsReadable(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const numRows = 200_000
	var file bytes.Buffer
	writer := NewWriter(&file, anyFile)
	x := &table.Exchange{Time: noon}
	for range numRows {
		check(t, writer.appendSanitized(x))
	}
	check(t, writer.Close())
	if b, _ := openBytes(t, file.Bytes()); b.NumRows() != numRows {
		t.Errorf("got %d rows, want %d", b.NumRows(), numRows)
	}
}

func TestWriteSortsByConversation(t *testing.T) {
	row := func(at table.Timestamp, conversation string) *table.Exchange {
		return &table.Exchange{Time: noon + at, ConversationID: conversation}
	}
	rows := rowset.Rows{
		row(9, "z"), row(0, "a"), row(5, ""), row(3, "b"), row(1, "z"),
		row(8, "a"), row(2, ""), row(3, "a"), row(4, "b"),
	}
	// Without row 1, conversation a begins together with b.
	selection := rowset.AllRows(rows).Without(rowset.Selection{1})
	var file bytes.Buffer
	check(t, Write(t.Context(), &file, anyFile, rows, selection))

	b, _ := openBytes(t, file.Bytes())
	assertRows(t, readAll(t, b), rowset.Rows{
		row(1, "z"), row(9, "z"), row(2, ""), row(3, "a"), row(8, "a"), row(3, "b"), row(4, "b"), row(5, ""),
	})
	if version := b.properties[versionProperty]; version != "1" {
		t.Errorf("got format version %q, want 1", version)
	}
	// An erasure writes from a block.
	rewritten, _ := openBytes(t, writeRows(t, b))
	assertRows(t, readAll(t, rewritten), readAll(t, b))
}

// batchRecorder records how many rows each Read asks for, and fails it with err.
type batchRecorder struct {
	rowset.Rows
	lengths []int
	err     error
}

func (r *batchRecorder) Read(ctx context.Context, rows rowset.Selection, p table.Projection) ([]*table.Exchange, error) {
	r.lengths = append(r.lengths, len(rows))
	if r.err != nil {
		return nil, r.err
	}
	return r.Rows.Read(ctx, rows, p)
}

func TestWriteReadsBoundedBatches(t *testing.T) {
	repeat := func(x *table.Exchange, count int) rowset.Rows { return slices.Repeat(rowset.Rows{x}, count) }
	small := &table.Exchange{RequestBytes: new(int64(-1))}
	large := &table.Exchange{RequestBytes: new(int64(1 << 20)), ResponseBytes: new(int64(1 << 20))}
	latest := &table.Exchange{Time: noon, RequestBytes: new(int64(2 << 20))}
	long := strings.Repeat("x", 64<<10)

	tests := map[string]struct {
		rows rowset.Rows
		want []int
	}{
		"bodies":           {slices.Concat(repeat(small, 4096), repeat(large, 3)), []int{4096, 2, 1}},
		"labels":           {repeat(&table.Exchange{Path: long}, 65), []int{64, 1}},
		"metadata":         {repeat(&table.Exchange{Metadata: map[string]string{"a": long}}, 65), []int{64, 1}},
		"large, in order":  {repeat(large, 64), slices.Repeat([]int{2}, 32)},
		"large, unordered": {slices.Concat(repeat(latest, 1), repeat(large, 63)), slices.Repeat([]int{4}, 16)},
		"huge, unordered":  {slices.Concat(repeat(latest, 1), repeat(large, 255)), slices.Repeat([]int{8}, 32)},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			set := &batchRecorder{Rows: test.rows}
			b, _ := openBytes(t, writeRows(t, set))
			if !slices.Equal(set.lengths, test.want) || b.NumRows() != len(set.Rows) {
				t.Errorf("got %d rows in batches of %v, want %v", b.NumRows(), set.lengths, test.want)
			}
		})
	}
}

// limitedWriter fails once it has taken a number of bytes.
type limitedWriter struct {
	remaining int
	err       error
}

func (w *limitedWriter) Write(data []byte) (int, error) {
	n := min(len(data), w.remaining)
	w.remaining -= n
	if n < len(data) {
		return n, w.err
	}
	return n, nil
}

func TestWritePassesOnErrors(t *testing.T) {
	failure := errors.New("disk full")
	rows := rowset.Rows{{Request: randomText(newRandom(1), 200<<10), ConversationID: "c"}}
	size := len(writeRows(t, rows))
	for _, limit := range []int{0, size / 2, size - 1} {
		err := Write(t.Context(), &limitedWriter{remaining: limit, err: failure}, anyFile, rows, rowset.AllRows(rows))
		if !errors.Is(err, failure) {
			t.Errorf("after %d of %d bytes: got %v, want the output's error", limit, size, err)
		}
	}
	set := &batchRecorder{Rows: rows, err: failure}
	if err := Write(t.Context(), io.Discard, anyFile, set, rowset.AllRows(set)); !errors.Is(err, failure) {
		t.Errorf("got %v, want the set's error", err)
	}
}

// agentSessions returns interleaved conversations that resend their history, and the size of what is new in them.
func agentSessions(numSessions, numTurns, turnBytes int) (rows rowset.Rows, newBytes int) {
	random := newRandom(1)
	histories := make([]string, numSessions)
	for turn := range numTurns {
		for session := range histories {
			histories[session] += `{"role":"user","content":"` + randomText(random, turnBytes) + `"},`
			// The requests have no long common prefix.
			request := fmt.Sprintf(`{"turn":%d,"messages":[%s]}`, turn, histories[session])
			rows = append(rows, &table.Exchange{
				Time:           noon + table.Timestamp(len(rows)),
				ConversationID: fmt.Sprint("conversation-", session),
				Request:        request,
				RequestBytes:   new(int64(len(request))),
			})
		}
	}
	return rows, numSessions * numTurns * turnBytes
}

func TestRepeatedHistoryCompressesAway(t *testing.T) {
	rows, newBytes := agentSessions(3, 40, 8<<10)
	if size := len(writeRows(t, rows)); size < newBytes*3/4 || size > 2*newBytes {
		t.Errorf("got %d bytes for %d bytes of new content", size, newBytes)
	}
}

func TestPagesAreLargeOnlyIfBodiesRepeat(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	random := newRandom(1)
	history := randomText(random, 1<<20)
	tests := []struct {
		name      string
		numRows   int
		body      func(row int) string
		wantPages int
	}{
		{"unrelated bodies", 8, func(int) string { return randomText(random, 128<<10) }, 4},
		{"small repeated bodies", 1024, func(int) string { return history[:1<<10] }, 4},
		{"large repeated bodies", 33, func(int) string { return history[:256<<10] }, 2},
		{"very large repeated bodies", 15, func(int) string { return history }, 1},
		{"interleaved bodies", 12, func(row int) string { return history[row%4<<16:][:1<<16] }, 1},
	}
	for _, test := range tests {
		rows := make(rowset.Rows, test.numRows)
		for i := range rows {
			rows[i] = &table.Exchange{Request: test.body(i)}
		}
		file := openParquet(t, writeRows(t, rows))
		request, _ := file.Schema().Lookup("request")
		index, err := file.RowGroups()[0].ColumnChunks()[request.ColumnIndex].OffsetIndex()
		check(t, err)
		if index.NumPages() != test.wantPages {
			t.Errorf("%s: got %d pages, want %d", test.name, index.NumPages(), test.wantPages)
		}
	}
}
