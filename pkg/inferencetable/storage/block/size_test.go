/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// longRow has a long column, and no recorded sizes.
type longRow struct {
	Time   int64   `parquet:"time"`
	Output *string `parquet:"output,dict"`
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
	text := func(size int) *string { return new(strings.Repeat("a", size)) }
	entries := make(map[string]string)
	for i := range 5000 {
		entries[fmt.Sprint(i)] = ""
	}
	manyRows := editFooter(t, foreignFile(t, []olderRow{{Request: text(1 << 20)}}), func(footer *format.FileMetaData) {
		footer.RowGroups[0].NumRows = maxRows + 1
	})

	tests := []struct {
		name         string
		content      []byte
		wantReason   string
		maxAllocated uint64
	}{
		{
			"repeated dictionary value", largeFile(t, slices.Repeat([]longRow{{Output: text(1 << 20)}}, 200)...),
			"column output is too large for the recorded sizes", 100 << 20,
		},
		{"label", largeFile(t, olderRow{Service: text(65 << 10)}), "column service has a value that is too large", 16 << 20},
		{"map", largeFile(t, olderRow{Metadata: entries}), "column metadata has a value that is too large", 16 << 20},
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

func TestLargePagesAreReadOneAtATime(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	// The writer ends a page only after a batch of rows, so these share one.
	row := olderRow{Request: new(strings.Repeat("a", 1<<20))}
	large, _ := openBytes(t, largeFile(t, slices.Repeat([]olderRow{row}, 50)...))
	small, _ := openBytes(t, largeFile(t, row))
	column := table.Columns[slices.IndexFunc(table.Columns, func(c *table.Column) bool { return c.Name == "request" })]
	scan := func(ctx context.Context, b *Block, visit func()) error {
		return b.Scan(ctx, column, rowset.Selection{0}, func(int, table.Value) { visit() })
	}

	check(t, scan(t.Context(), large, func() {
		check(t, scan(t.Context(), small, func() {}))

		// Only the deadline can end this scan, because the outer one has not finished.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := scan(ctx, large, func() { t.Error("two large pages were read at the same time") })
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the scan to wait", err)
		}
	}))
	check(t, scan(t.Context(), large, func() {}))
}
