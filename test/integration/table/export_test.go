/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"os"
	"path/filepath"
	"regexp"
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
		guideQueries(t, "Rows", 2)[0]: {"2026-12-21 00:00:00 2 0.5", "2026-12-22 00:00:00 1 1"},
	} {
		if got := queryRows(t, db, strings.ReplaceAll(query, "rows.parquet", file.Name())); !slices.Equal(got, want) {
			t.Errorf("%s\ngot  %q\nwant %q", query, got, want)
		}
	}
}

// TestLabelsThatChangeOverTime runs the guide's ASOF JOIN on an export and on the guide's file of outcomes.
func TestLabelsThatChangeOverTime(t *testing.T) {
	server := newTestServer(t)
	for i, day := range []string{"2026-01-10", "2026-01-31", "2026-03-10"} {
		at, err := time.Parse(time.DateTime, day+" 12:00:00")
		if err != nil {
			t.Fatal(err)
		}
		server.addEvents(
			newEvent("request", i+1, at, `{"instances":[{"customer_id":17},{"customer_id":18},{"customer_id":19}]}`),
			newEvent("response", i+1, at, `{"predictions":[0,1,0]}`),
		)
	}
	server.flush()

	dir := t.TempDir()
	file, err := os.Create(filepath.Join(dir, "rows.parquet"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	exporter := export.Exporter{Querier: server.table}
	if _, err := exporter.WriteRows(t.Context(), file, export.RowOptions{}); err != nil {
		t.Fatal(err)
	}
	guide, err := os.ReadFile(exportGuide)
	if err != nil {
		t.Fatal(err)
	}
	outcomes, outcomesPath := regexp.MustCompile("customer_id,date,label\n[^`]*").Find(guide), filepath.Join(dir, "outcomes.csv")
	if err := os.WriteFile(outcomesPath, outcomes, 0o600); err != nil {
		t.Fatal(err)
	}

	recipe := strings.NewReplacer("rows.parquet", file.Name(), "outcomes.csv", outcomesPath).Replace(guideQueries(t, "Rows", 2)[1])
	setting, join, _ := strings.Cut(strings.TrimSuffix(strings.TrimSpace(recipe), ";"), ";")
	db := openDuckDB(t)
	db.SetMaxOpenConns(1) // The time zone is a setting of the connection.
	if _, err := db.Exec(setting); err != nil {
		t.Fatal(err)
	}
	got := queryRows(t, db,
		"SELECT strftime(time, '%m-%d'), customer_id, label_date::VARCHAR, label FROM ("+join+") ORDER BY time, customer_id")
	want := []string{
		"01-10 17 2026-01-31 0", "01-10 18 2026-01-31 1", "01-10 19 <nil> <nil>",
		"01-31 17 2026-02-28 1", "01-31 18 <nil> <nil>", "01-31 19 <nil> <nil>",
		"03-10 17 <nil> <nil>", "03-10 18 <nil> <nil>", "03-10 19 <nil> <nil>",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
