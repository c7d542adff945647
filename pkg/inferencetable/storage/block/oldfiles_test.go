/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestOldFileReadsLikeANewOne(t *testing.T) {
	type oldRow struct {
		Time        int64   `parquet:"time,timestamp(microsecond)"`
		Agent       *string `parquet:"agent"`
		Model       *string `parquet:"model"`
		Redacted    *bool   `parquet:"redacted"`
		SampledRate *int64  `parquet:"sampled_rate"`
	}
	at := int64(noon)
	var file bytes.Buffer
	// The last row group has only NULLs.
	check(t, parquet.Write(&file, []oldRow{
		{Time: at, Agent: new("a"), Model: new(" ")},
		{Time: at, Model: new(" m"), Redacted: new(true), SampledRate: new(int64(10))},
		{Time: at},
	}, parquet.MaxRowsPerRowGroup(2)))
	old, _ := openBytes(t, file.Bytes())
	current, _ := openBytes(t, appendRows(t, rowset.Rows{
		{Time: noon, AgentInstance: "a"},
		{Time: noon, Model: " m", Redacted: true, SampledRate: new(int64(10))},
		{Time: noon},
	}, 1<<20))

	describe := func(b *Block, column *table.Column, rows rowset.Selection) string {
		var values []string
		check(t, b.Scan(t.Context(), column, rows, func(row int, value table.Value) {
			values = append(values, fmt.Sprintf("%d=%q", row, column.Format(value)))
		}))
		matched, err := b.Match(t.Context(), column, rows, func(value table.Value) bool { return value.Int <= 1 })
		check(t, err)
		numbers := make([]int64, len(rows))
		if column.IsNumeric() {
			check(t, b.ReadNumbers(t.Context(), column, rows, numbers))
		}
		return fmt.Sprint(values, matched, numbers)
	}
	for _, name := range []string{"agent_instance", "model", "redacted", "sampled_rate"} {
		for _, rows := range []rowset.Selection{{0, 1, 2}, {0, 2}, {1}, {}} {
			column := table.MustColumn(name)
			if got, want := describe(old, column, rows), describe(current, column, rows); got != want {
				t.Errorf("%s of rows %v: got %s, want %s", name, rows, got, want)
			}
		}
	}
	if old.HasUnknownColumns() {
		t.Error("got unknown columns, which would keep the file from being merged")
	}
}
