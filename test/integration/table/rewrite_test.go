/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// TestRowsSurviveRewrite replaces the files of a day by one that DuckDB has made of them.
func TestRowsSurviveRewrite(t *testing.T) {
	server := newTestServer(t)
	server.addEvents(sampleEvents(time.Date(2026, 12, 21, 14, 2, 0, 0, time.UTC))...)
	server.flush()
	selectAll := func() (rows []*table.Exchange) {
		for x, err := range server.table.Select(t.Context(), table.Query{}) {
			if err != nil {
				t.Fatal(err)
			}
			rows = append(rows, x)
		}
		return rows
	}
	want := selectAll()

	pattern := filepath.Join(server.dir, "requests", "month=2026-12", "*.parquet")
	originals, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	rewritten := filepath.Join(filepath.Dir(pattern), "all.parquet")
	if _, err := openDuckDB(t).Exec(fmt.Sprintf("COPY (SELECT * FROM '%s') TO '%s'", pattern, rewritten)); err != nil {
		t.Fatal(err)
	}
	for _, original := range originals {
		if err := os.Remove(original); err != nil {
			t.Fatal(err)
		}
	}

	if diff := cmp.Diff(want, selectAll()); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
}
