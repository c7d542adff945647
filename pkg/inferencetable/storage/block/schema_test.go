/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// These types describe a file as DuckDB and Polars write it: all that can be optional is.
type (
	optionalRow struct {
		Time     *int64       `parquet:"time,timestamp(microsecond)"`
		Metadata *optionalMap `parquet:"metadata"`
	}
	optionalMap struct {
		Entries []optionalEntry `parquet:"entries"`
	}
	optionalEntry struct {
		Key   string  `parquet:"key"`
		Value *string `parquet:"value"`
	}
)

func newOptionalRow(entries ...optionalEntry) optionalRow {
	return optionalRow{Time: new(int64(noon)), Metadata: &optionalMap{Entries: entries}}
}

func TestOptionalFields(t *testing.T) {
	var rows []optionalRow
	var want rowset.Rows
	for i := range 300 {
		x := &table.Exchange{Time: noon}
		var entries []optionalEntry
		for j := range i % 4 {
			entry := optionalEntry{Key: strings.Repeat("k", j+1), Value: new(strings.Repeat("v", i%7))}
			entries = append(entries, entry)
			table.MetadataColumn.Set(x, table.Value{Key: entry.Key, Text: *entry.Value})
		}
		rows = append(rows, newOptionalRow(entries...))
		want = append(want, x)
	}

	for _, pageVersion := range []int{1, 2} {
		content := foreignFile(t, rows,
			parquet.DataPageVersion(pageVersion), parquet.PageBufferSize(64), parquet.MaxRowsPerRowGroup(200))
		b, _ := openBytes(t, content)
		assertRows(t, readAll(t, b), want)

		last, err := b.Read(t.Context(), rowset.Selection{150, 299}, table.AllColumns)
		check(t, err)
		assertRows(t, last, rowset.Rows{want[150], want[299]})

		// An erasure rewrites the file like this.
		rewritten, _ := openBytes(t, writeRows(t, b))
		assertRows(t, readAll(t, rewritten), want)
	}
}

func TestRequiredFields(t *testing.T) {
	type requiredRow struct {
		Time    int64  `parquet:"time"`
		Service string `parquet:"service"`
	}
	b, _ := openBytes(t, foreignFile(t, []requiredRow{{int64(noon), "a"}, {int64(noon), "b"}}))
	assertRows(t, readAll(t, b), rowset.Rows{{Time: noon, Service: "a"}, {Time: noon, Service: "b"}})
}

func TestUnreadableNulls(t *testing.T) {
	type repeatedMapRow struct {
		Time     int64 `parquet:"time"`
		Metadata []struct {
			Entry optionalEntry `parquet:"key_value"`
		} `parquet:"metadata"`
	}
	nullTime := []optionalRow{newOptionalRow(), {Metadata: new(optionalMap)}}
	nullValue := []optionalRow{newOptionalRow(optionalEntry{Key: "team"})}

	tests := []struct {
		name       string
		content    []byte
		wantReason string
	}{
		{"one time", foreignFile(t, nullTime), "column time has a NULL"},
		{"all times", foreignFile(t, nullTime[1:]), "column time has a NULL"},
		{"uncounted time", withoutNullCounts(t, foreignFile(t, nullTime)), "column time has a NULL"},
		{"map value", foreignFile(t, nullValue), "column metadata has a NULL key or value"},
		{"repeated map", foreignFile(t, []repeatedMapRow{{}}), "column metadata has the wrong type"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			err := readEverything(t.Context(), &memoryReader{content: test.content})
			unreadable, isUnreadable := table.AsUnreadable(err)
			if !isUnreadable || !strings.HasSuffix(unreadable.Reason, test.wantReason) {
				t.Errorf("got error %v, want an unreadable file with the reason %q", err, test.wantReason)
			}
		})
	}
}

func withoutNullCounts(t *testing.T, content []byte) []byte {
	t.Helper()
	return editFooter(t, content, func(footer *format.FileMetaData) {
		footer.RowGroups[0].Columns[0].MetaData.Statistics.NullCount = 0
	})
}
