/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// longRow has several long columns, and no recorded sizes.
type longRow struct {
	Time      int64   `parquet:"time"`
	Request   *string `parquet:"request,plain"`
	Response  *string `parquet:"response,plain"`
	Input     *string `parquet:"input,plain"`
	Output    *string `parquet:"output,dict"`
	Reasoning string  `parquet:"reasoning,optional,delta"`
}

// largeFile returns a valid file with one page for each column.
func largeFile[Row any](t *testing.T, rows ...Row) []byte {
	t.Helper()
	options := []parquet.WriterOption{
		parquet.Compression(new(zstdCodec)), parquet.PageBufferSize(1 << 20), parquet.DataPageStatistics(false),
	}
	for _, column := range table.Columns {
		options = append(options, parquet.SkipPageBounds(column.Name))
	}
	var file bytes.Buffer
	writer := parquet.NewGenericWriter[Row](&file, options...)
	_, err := writer.Write(rows)
	check(t, err)
	check(t, writer.Close())
	return file.Bytes()
}

func TestOversizedFilesAreUnreadable(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	huge := strings.Repeat("a", 129<<20)
	text := func(size int) *string { return new(huge[:size]) }
	entries := make(map[string]string)
	for i := range 5000 {
		entries[fmt.Sprint(i)] = ""
	}
	var nested parquet.Node = parquet.Int(64)
	for range 40 {
		nested = parquet.Group{"a": nested}
	}
	var deep bytes.Buffer
	check(t, parquet.NewWriter(&deep, parquet.NewSchema("deep", nested)).Close())
	manyRows := editFooter(t, foreignFile(t, []olderRow{{Request: text(1 << 20)}}), func(footer *format.FileMetaData) {
		footer.RowGroups[0].NumRows = maxRows + 1
	})

	const largePage = "a page or dictionary exceeds 128 MiB"
	tests := []struct {
		name         string
		content      []byte
		wantReason   string
		maxAllocated uint64
	}{
		{"page", largeFile(t, longRow{Request: &huge}), largePage, 16 << 20},
		{"dictionary", largeFile(t, longRow{Output: &huge}), largePage, 16 << 20},
		{"shared prefix", largeFile(t, slices.Repeat([]longRow{{Reasoning: huge[:3<<20]}}, 50)...), largePage, 48 << 20},
		{
			"repeated dictionary value", largeFile(t, slices.Repeat([]longRow{{Output: text(1 << 20)}}, 200)...),
			"column output is too large for the recorded sizes", 100 << 20,
		},
		{"label", largeFile(t, olderRow{Service: text(65 << 10)}), "column service has a value that is too large", 16 << 20},
		{"map", largeFile(t, olderRow{Metadata: entries}), "column metadata has a value that is too large", 16 << 20},
		{
			"footer", foreignFile(t, []olderRow{{}}, parquet.KeyValueMetadata("a", *text(33 << 20))),
			"metadata is too large", 8 << 20,
		},
		{"schema", deep.Bytes(), "nested too deeply", 16 << 20},
		{"rows", manyRows, "more than 4194304 rows", 16 << 20},
	}
	for _, test := range tests {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := readEverything(t.Context(), &memoryReader{content: test.content})
		runtime.ReadMemStats(&after)

		unreadable, isUnreadable := table.AsUnreadable(err)
		if !isUnreadable || !strings.Contains(unreadable.Reason, test.wantReason) {
			t.Errorf("%s: got %v, want an UnreadableError with %q", test.name, err, test.wantReason)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > test.maxAllocated {
			t.Errorf("%s: allocated %d MiB", test.name, allocated>>20)
		}
	}
}

func TestPagesOfOneRowAreBoundedTogether(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	large := strings.Repeat("a", 81<<20)
	content := largeFile(t, longRow{Request: &large, Response: &large, Input: &large, Output: &large})
	_, err := visitFile(t, testFile, content, func(*table.Exchange) error { return nil })
	if unreadable, _ := table.AsUnreadable(err); unreadable == nil || !strings.Contains(unreadable.Reason, "320 MiB") {
		t.Errorf("got %v, want an UnreadableError that names the limit", err)
	}
}

// DuckDB writes pages of 100 MiB in each column.
func TestLargePagesAreReadInParts(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	rows := make([]longRow, 60)
	for i := range rows {
		if i%7 > 0 {
			rows[i].Request = new(fmt.Sprint(strings.Repeat("a", 1<<20), i))
		}
	}
	content := largeFile(t, rows...)

	var before, during runtime.MemStats
	runtime.GC()
	runtime.GC() // The second empties the pools.
	runtime.ReadMemStats(&before)
	row := 0
	_, err := visitFile(t, testFile, content, func(x *table.Exchange) error {
		if want := rows[row].Request; want == nil && x.Request != "" || want != nil && x.Request != *want {
			t.Errorf("row %d has the wrong request", row)
		}
		if row++; row == 1 {
			runtime.GC()
			runtime.ReadMemStats(&during)
		}
		return nil
	})
	check(t, err)
	if row != len(rows) {
		t.Errorf("got %d rows, want %d", row, len(rows))
	}
	if held := int64(during.HeapAlloc - before.HeapAlloc); held > 30<<20 {
		t.Errorf("held %d MiB", held>>20)
	}
}
