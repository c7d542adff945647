/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// inspect returns the rows of a file, and its forgery.
func inspect(t *testing.T, name string, content []byte) (table.Rows, string) {
	t.Helper()
	bucket := objstore.NewDirectory(t.TempDir(), fsync.None{})
	check(t, bucket.Create(t.Context(), name, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}))
	objects, err := bucket.List(t.Context(), name)
	check(t, err)
	inspector, err := NewInspector(t.Context(), bucket, objects[0])
	check(t, err)
	defer inspector.Close()

	var rows table.Rows
	check(t, inspector.Scan(t.Context(), func(x *table.Exchange) error {
		copied := new(table.Exchange)
		for _, column := range table.Columns {
			column.Values(x, func(value table.Value) {
				value.Text = strings.Clone(value.Text)
				column.Set(copied, value)
			})
		}
		rows = append(rows, copied)
		return nil
	}))
	return rows, inspector.Forgery()
}

func TestInspectorAcceptsOwnFiles(t *testing.T) {
	for seed, numRows := range []int{1, 1, 2, 2, 3, 5, 10, 50, 300, 300, 3000} {
		random := newRandom(uint64(seed))
		want := randomRows(random, numRows)
		// No bound of 16 bytes is above these.
		want[0].RequestBinary = bytes.Repeat([]byte{0xFF}, 40)
		want[0].Service = strings.Repeat("\U0010FFFF", 10)

		got, forgery := inspect(t, "day=any/test.parquet", appendRows(t, want, int64(numRows)*800))
		assertRows(t, got, want)
		if forgery != "" {
			t.Errorf("seed %d: got forgery %q, want none", seed, forgery)
		}
	}
}

// editIndex returns a file in which a page index of a column is changed.
func editIndex[T any](
	t *testing.T, content []byte, locate func(*format.FileMetaData) (*int64, *int32), edit func(*T),
) []byte {
	t.Helper()
	offset, length := locate(openParquet(t, content).Metadata())
	index := new(T)
	check(t, thrift.Unmarshal(new(thrift.CompactProtocol), slices.Clone(content[*offset:][:*length]), index))
	edit(index)
	encoded, err := thrift.Marshal(new(thrift.CompactProtocol), index)
	check(t, err)

	// The index goes between two copies of the file, so that the old offsets and the old footer stay valid.
	return editFooter(t, slices.Concat(content, encoded, content), func(footer *format.FileMetaData) {
		offset, length := locate(footer)
		*offset = int64(len(content))
		*length = int32(len(encoded))
	})
}

func TestInspectorFindsForgedMetadata(t *testing.T) {
	var rows table.Rows
	for i := range 20_000 {
		rows = append(rows, &table.Exchange{Time: noon + table.Timestamp(i), Service: "chat", ConversationID: "c"})
	}
	rows[7].Output = "refused"
	content := appendRows(t, rows, maxRowGroupBytes)

	chunkOf := func(footer *format.FileMetaData, name string) *format.ColumnChunk {
		return &footer.RowGroups[0].Columns[ownLayout[table.MustColumn(name)][0]]
	}
	editStatistics := func(name string, edit func(*format.Statistics)) []byte {
		return editFooter(t, content, func(f *format.FileMetaData) { edit(&chunkOf(f, name).MetaData.Statistics) })
	}
	editBounds := func(name string, edit func(*format.ColumnIndex)) []byte {
		return editIndex(t, content, func(f *format.FileMetaData) (*int64, *int32) {
			return &chunkOf(f, name).ColumnIndexOffset, &chunkOf(f, name).ColumnIndexLength
		}, edit)
	}
	editOffsets := func(edit func([]format.PageLocation)) []byte {
		return editIndex(t, content, func(f *format.FileMetaData) (*int64, *int32) {
			return &chunkOf(f, "time").OffsetIndexOffset, &chunkOf(f, "time").OffsetIndexLength
		}, func(index *format.OffsetIndex) { edit(index.PageLocations) })
	}
	editField := func(name string, edit func(*format.SchemaElement)) []byte {
		return editFooter(t, content, func(f *format.FileMetaData) {
			edit(&f.Schema[slices.IndexFunc(f.Schema, func(e format.SchemaElement) bool { return e.Name == name })])
		})
	}
	emptyFilter := slices.Clone(content)
	b, _ := openBytes(t, content)
	filter, err := b.ConversationFilter(t.Context())
	check(t, err)
	bits := filter.filters[0].Bytes()
	clear(emptyFilter[bytes.Index(content, bits):][:len(bits)])
	d := []byte("d")
	early := binary.LittleEndian.AppendUint64(nil, uint64(noon))

	tests := map[string]struct {
		content []byte
		want    string
	}{
		"nothing":        {editOffsets(func([]format.PageLocation) {}), ""},
		"latest time":    {editStatistics("time", func(s *format.Statistics) { s.MaxValue = early }), "statistics"},
		"minimum":        {editStatistics("service", func(s *format.Statistics) { s.MinValue = d }), "statistics"},
		"old maximum":    {editStatistics("service", func(s *format.Statistics) { s.Max = []byte("b") }), "statistics"},
		"all NULL":       {editStatistics("output", func(s *format.Statistics) { s.NullCount++ }), "statistics"},
		"no NULL":        {editStatistics("output", func(s *format.Statistics) { s.NullCount = 0 }), "statistics"},
		"page bound":     {editBounds("time", func(i *format.ColumnIndex) { i.MaxValues[1] = early }), "page index"},
		"NULL page":      {editBounds("service", func(i *format.ColumnIndex) { i.NullPages[0] = true }), "page index"},
		"order of pages": {editBounds("time", func(i *format.ColumnIndex) { i.BoundaryOrder = 2 }), "page index"},
		"first row":      {editOffsets(func(pages []format.PageLocation) { pages[1].FirstRowIndex-- }), "page index"},
		"page offset":    {editOffsets(func(pages []format.PageLocation) { pages[1].Offset++ }), "page index"},
		"bloom filter":   {emptyFilter, "bloom filter"},
		"row count":      {editFooter(t, content, func(f *format.FileMetaData) { f.NumRows-- }), "number of rows"},
		"field ID":       {editField("output", func(e *format.SchemaElement) { e.FieldID = 999 }), "field ID"},
		"renamed column": {editField("output", func(e *format.SchemaElement) { e.Name = "Output" }), "second column"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			got, forgery := inspect(t, testFile, tc.content)
			if len(got) != len(rows) || !strings.Contains(forgery, tc.want) || (forgery == "") != (tc.want == "") {
				t.Errorf("got %d rows and forgery %q, want %d and %q", len(got), forgery, len(rows), tc.want)
			}
		})
	}
}

func TestInspectorFindsValuesThatNoHashCovers(t *testing.T) {
	type row struct {
		Time    int64   `parquet:"time,timestamp(microsecond)"`
		Output  *string `parquet:"output"`
		Verdict *string `parquet:"verdict"`
		RowID   *int64  `parquet:"_row_id"`
	}
	tests := map[string]struct {
		row  row
		want string
	}{
		"new column without values": {row{Output: new("refused")}, ""},
		"row lineage":               {row{RowID: new(int64(1))}, ""},
		"new column with a value":   {row{Verdict: new("granted")}, `unknown column "verdict"`},
		"empty string":              {row{Output: new("")}, "in place of NULL"},
	}
	for name, tc := range tests {
		tc.row.Time = int64(noon)
		_, forgery := inspect(t, testFile, foreignFile(t, []row{tc.row}, parquet.DataPageStatistics(true)))
		if !strings.Contains(forgery, tc.want) || (forgery == "") != (tc.want == "") {
			t.Errorf("%s: got forgery %q, want %q", name, forgery, tc.want)
		}
	}
}

func TestInspectorChecksTheName(t *testing.T) {
	risk := map[string]string{"team": "risk"}
	other := map[string]string{"team": "other"}
	tests := map[string]struct {
		row       table.Exchange
		wantMatch bool
	}{
		"same partition":  {table.Exchange{Time: noon + second - 1, Namespace: "a", Metadata: risk}, true},
		"later":           {table.Exchange{Time: noon + second, Namespace: "a", Metadata: risk}, false},
		"earlier":         {table.Exchange{Time: noon - 1, Namespace: "a", Metadata: risk}, false},
		"other namespace": {table.Exchange{Time: noon, Namespace: "b", Metadata: risk}, false},
		"no namespace":    {table.Exchange{Time: noon, Metadata: risk}, false},
		"other team":      {table.Exchange{Time: noon, Namespace: "a", Metadata: other}, false},
		"no team":         {table.Exchange{Time: noon, Namespace: "a"}, false},
	}
	first := &table.Exchange{Time: noon, Namespace: "a", Metadata: risk}
	file := NewName(NewPartition(first, "team"), table.TimeRange{Min: noon, Max: noon}, uuid.Nil)
	for name, tc := range tests {
		_, forgery := inspect(t, file.String(), appendRows(t, table.Rows{first, &tc.row}, maxRowGroupBytes))
		if (forgery == "") != tc.wantMatch {
			t.Errorf("%s: got forgery %q", name, forgery)
		}
	}
}
