/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/export"
)

// TestExportedRows reads an export with DuckDB, and runs the query of the guide on it.
func TestExportedRows(t *testing.T) {
	server := newTestServer(t)
	start := time.Date(2026, 12, 21, 14, 2, 0, 123456000, time.UTC)
	server.addEvents(
		newEvent("request", 1, start, `{"instances":[{"Time":1,"city":"Zürich"},{"Time":null,"city":"Oslo"}]}`,
			"requestid", "order-1"),
		newEvent("response", 1, start, `{"predictions":[1,1]}`),
		newEvent("request", 2, start.AddDate(0, 0, 1), `{"instances":[{"Time":2.5}]}`, "requestid", "order-2"),
		newEvent("response", 2, start.AddDate(0, 0, 1), `{"predictions":[1]}`),
	)
	server.flush()

	labels, err := export.ReadLabels(strings.NewReader("request_id,row,label\norder-1,0,1\norder-1,1,0\norder-2,0,1\n"))
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.Create(filepath.Join(t.TempDir(), "rows.parquet"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	exporter := export.Exporter{Querier: server.table}
	if _, err := exporter.WriteRows(t.Context(), file, export.RowOptions{Labels: labels}); err != nil {
		t.Fatal(err)
	}

	db := openDuckDB(t)
	if _, err := db.Exec("SET TimeZone = 'UTC'"); err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string][]string{
		"SELECT column_name, column_type FROM (DESCRIBE FROM 'rows.parquet')": {
			"time TIMESTAMP WITH TIME ZONE", "correlation_id VARCHAR", "request_id VARCHAR", "row DOUBLE",
			"revision VARCHAR", "sampled_rate DOUBLE", "feature_Time DOUBLE", "city VARCHAR", "prediction DOUBLE",
			"label DOUBLE",
		},
		"SELECT time::VARCHAR, * EXCLUDE (time, correlation_id) FROM 'rows.parquet'": {
			"2026-12-21 14:02:00.123456+00 order-1 0 <nil> 1 1 Zürich 1 1",
			"2026-12-21 14:02:00.123456+00 order-1 1 <nil> 1 <nil> Oslo 1 0",
			"2026-12-22 14:02:00.123456+00 order-2 0 <nil> 1 2.5 <nil> 1 1",
		},
		"SELECT request_id FROM 'rows.parquet' WHERE city = 'Zürich' AND feature_Time < 2": {"order-1"},
		guideQueries(t, "Rows", 1)[0]: {"2026-12-21 00:00:00 2 0.5", "2026-12-22 00:00:00 1 1"},
	} {
		if got := queryRows(t, db, strings.ReplaceAll(query, "rows.parquet", file.Name())); !slices.Equal(got, want) {
			t.Errorf("%s\ngot  %q\nwant %q", query, got, want)
		}
	}
}
