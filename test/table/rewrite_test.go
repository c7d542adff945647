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

	"github.com/sidenote-dev/sidenote/pkg/storage/audit"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// TestVerifyAfterRewrite replaces the files of a day by one that DuckDB has made of them.
func TestVerifyAfterRewrite(t *testing.T) {
	tests := []struct {
		name        string
		columns     string
		wantVerdict table.Verdict
		wantCounts  table.RowCounts
	}{
		{"same values", "*", table.VerdictRewritten, table.RowCounts{Intact: 5}},
		{
			"other value", "* REPLACE (replace(output, 'invoice', 'order') AS output)",
			table.VerdictFailed, table.RowCounts{Intact: 4, Altered: 1},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			server := newTestServer(t)
			server.addEvents(sampleEvents(time.Date(2026, 12, 21, 14, 2, 0, 0, time.UTC))...)
			server.flush()

			pattern := filepath.Join(server.dir, "day=2026-12-21", "*.parquet")
			originals, err := filepath.Glob(pattern)
			if err != nil {
				t.Fatal(err)
			}
			rewritten := filepath.Join(filepath.Dir(pattern), "all.parquet")
			statement := fmt.Sprintf("COPY (SELECT %s FROM '%s') TO '%s'", test.columns, pattern, rewritten)
			if _, err := openDuckDB(t).Exec(statement); err != nil {
				t.Fatal(err)
			}
			for _, original := range originals {
				if err := os.Remove(original); err != nil {
					t.Fatal(err)
				}
			}

			got, err := audit.New(audit.Options{
				Buckets: []objstore.Bucket{objstore.NewDirectory(server.dir, fsync.None{})},
				Keys:    []*seal.PublicKey{server.table.PublicKey()},
			}).Verify(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if got.Verdict != test.wantVerdict || got.RowCounts != test.wantCounts {
				t.Errorf("got %s: %s, %q, want %s: %s",
					got.Verdict, got.RowCounts, got.Discrepancies, test.wantVerdict, test.wantCounts)
			}
		})
	}
}
