//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bytes"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

// noTelemetry is the environment variable that switches off Daft's usage reports.
const noTelemetry = "DO_NOT_TRACK=1"

// parquetQuery is a query over the inference table's Parquet files.
type parquetQuery struct {
	sql string
	// filter is the equivalent hyparquet filter, or empty if there is none.
	filter string
	// want is all values of the result, separated by spaces.
	want string
}

var parquetQueries = []parquetQuery{
	{
		sql:    "SELECT correlation_id FROM exchanges ORDER BY 1",
		filter: "{}",
		want:   "chat error image kserve long older stream",
	},
	{
		sql:    "SELECT correlation_id FROM exchanges WHERE input = 'Grüße'",
		filter: "{input: 'Grüße'}",
		want:   "chat",
	},
	{
		sql:    "SELECT correlation_id FROM exchanges WHERE output = '你好 🎉'",
		filter: "{output: '你好 🎉'}",
		want:   "stream",
	},
	{
		sql:    "SELECT correlation_id FROM exchanges WHERE output IN ('overloaded', '[4]') ORDER BY 1",
		filter: "{output: {$in: ['overloaded', '[4]']}}",
		want:   "error kserve",
	},
	{
		sql:    "SELECT correlation_id FROM exchanges WHERE request = '[1]' ORDER BY 1",
		filter: "{request: '[1]'}",
		want:   "error older",
	},
	{
		sql:    "SELECT correlation_id FROM exchanges WHERE response > 'data:' ORDER BY 1",
		filter: "{response: {$gt: 'data:'}}",
		want:   "chat error stream",
	},
	{
		sql:  "SELECT correlation_id FROM exchanges WHERE request LIKE '%the end'",
		want: "long",
	},
	{
		sql:    "SELECT correlation_id FROM exchanges WHERE request_binary IS NOT NULL",
		filter: "{request_binary: {$ne: null}}",
		want:   "image",
	},
	{
		sql:    "SELECT correlation_id FROM exchanges WHERE status IS NULL ORDER BY 1",
		filter: "{status: null}",
		want:   "kserve",
	},
	{
		sql:    "SELECT correlation_id FROM exchanges WHERE failed",
		filter: "{failed: true}",
		want:   "error",
	},
	{
		sql: "SELECT correlation_id FROM exchanges " +
			"WHERE time >= '2026-12-21 15:00:00' AND time < '2026-12-21 17:00:00' ORDER BY 1",
		filter: "{time: {$gte: new Date('2026-12-21T15:00Z'), $lt: new Date('2026-12-21T17:00Z')}}",
		want:   "error stream",
	},
	{
		sql:  "SELECT count(*) AS n FROM exchanges GROUP BY metadata ORDER BY n",
		want: "1 1 5",
	},
}

// queryEngine describes how to run a third-party Parquet reader.
type queryEngine struct {
	name string
	// interpreter is on the PATH, or relative to the installation directory.
	interpreter string
	// module is the engine's path in the installation directory. It is also the script's first argument.
	module string
	// usesFilters is set for hyparquet, which runs query_parquet.mjs with filters. The other engines run
	// query_parquet.py with SQL.
	usesFilters bool
}

// TestQueryEngines verifies that several query engines return the same results for the inference table's files.
func TestQueryEngines(t *testing.T) {
	requireInstallDir(t)
	tableDir := t.TempDir()
	writeSampleRows(t, tableDir)
	writeOlderSchemaFile(t, tableDir)
	assertEnginesReturn(t, tableDir, parquetQueries)
}

// TestQueryEnginesReadLargePages does the same for a long conversation, whose pages are much larger than is usual for
// Parquet.
func TestQueryEnginesReadLargePages(t *testing.T) {
	requireInstallDir(t)
	tableDir := t.TempDir()
	tableServer, err := embedded.Open(embedded.Options{DB: db.Options{Dir: tableDir}})
	if err != nil {
		t.Fatal(err)
	}
	defer tableServer.Close()
	events := httptest.NewServer(tableServer.EventHandler())
	defer events.Close()

	queries := sendConversation(t, events.URL, "default")
	if err := tableServer.DB.Flush(t.Context()); err != nil {
		t.Fatalf("flush: %v", err)
	}

	const wantPageBytes = 8 << 20
	if got := largestRequestPage(t, tableDir); got < wantPageBytes {
		t.Fatalf("got pages of up to %d bytes, want at least %d", got, wantPageBytes)
	}
	assertEnginesReturn(t, tableDir, queries)
}

// largestRequestPage returns the uncompressed size in bytes of the largest page in the column request.
func largestRequestPage(t *testing.T, tableDir string) int64 {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(tableDir, "requests", "month=*", "*.parquet"))
	if err != nil {
		t.Fatal(err)
	}

	var largest int64
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		file, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)))
		if err != nil {
			t.Fatal(err)
		}
		pages := file.Root().Column("request").Pages()
		defer pages.Close()
		for {
			page, err := pages.ReadPage()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			largest = max(largest, page.Size())
		}
	}
	return largest
}

// assertEnginesReturn runs the queries over the files in tableDir, in one subtest for each engine.
func assertEnginesReturn(t *testing.T, tableDir string, allQueries []parquetQuery) {
	t.Helper()
	engines := []queryEngine{
		{name: "DuckDB", interpreter: "python3", module: "duckdb"},
		{name: "ClickHouse", interpreter: "python3", module: "chdb"},
		{name: "Polars", interpreter: "python3", module: "polars"},
		{name: "pandas", interpreter: "pandas/bin/python", module: "pandas"},
		{name: "fastparquet", interpreter: "fastparquet/bin/python", module: "fastparquet"},
		{name: "Daft", interpreter: "daft/bin/python", module: "daft"},
		{name: "Spark", interpreter: "spark/bin/python", module: "spark"},
		{name: "hyparquet", interpreter: "node", module: "node_modules/hyparquet", usesFilters: true},
	}
	for _, engine := range engines {
		t.Run(engine.name, func(t *testing.T) {
			requireInstalled(t, engine.module)

			var queries, want []string
			for _, query := range allQueries {
				statement := query.sql
				if engine.usesFilters {
					statement = query.filter
				}
				if statement != "" {
					queries = append(queries, statement)
					want = append(want, query.want)
				}
			}

			got := engine.run(t, tableDir, queries)
			if len(got) != len(want) {
				t.Fatalf("got %d results, want %d", len(got), len(want))
			}
			for i, query := range queries {
				if got[i] != want[i] {
					t.Errorf("%s\ngot  %s\nwant %s", query, got[i], want[i])
				}
			}
		})
	}
}

// run runs queries over the files in tableDir and returns one line of output for each.
func (e queryEngine) run(t *testing.T, tableDir string, queries []string) []string {
	t.Helper()
	scriptName := "query_parquet.py"
	if e.usesFilters {
		scriptName = "query_parquet.mjs"
	}
	script, err := os.Open(scriptName)
	if err != nil {
		t.Fatal(err)
	}
	defer script.Close()

	// When the script comes from stdin, both Python and Node.js resolve modules from the working directory.
	cmd := exec.CommandContext(t.Context(), e.interpreter, append([]string{"-", e.module, tableDir}, queries...)...)
	cmd.Dir = *installDir
	cmd.Env = append(os.Environ(), noTelemetry)
	cmd.Stdin = script
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("run %s: %v", scriptName, err)
	}
	return strings.Split(strings.TrimSuffix(string(output), "\n"), "\n")
}

// writeSampleRows writes six rows, one hour apart, starting at 2026-12-21 14:00 UTC.
func writeSampleRows(t *testing.T, tableDir string) {
	t.Helper()
	metadata := map[string]string{"team": "risk", "tier": "gold", "region": "eu", "project": "letters", "stage": "test"}
	rows := []*table.Exchange{
		{
			CorrelationID: "chat",
			Path:          chatPath,
			Status:        200,
			Failed:        new(false),
			Metadata:      metadata,
			Request:       `{"messages":[{"role":"user","content":"Grüße"}]}`,
			Response:      `{}`,
		},
		{
			CorrelationID: "error",
			Status:        503,
			Failed:        new(true),
			Metadata:      metadata,
			Request:       "[1]",
			Response:      "overloaded",
		},
		{
			CorrelationID: "stream",
			Path:          chatPath,
			Status:        200,
			Failed:        new(false),
			Metadata:      metadata,
			Request:       `{"messages":[]}`,
			Response: `data: {"choices":[{"delta":{"content":"你好 "}}]}` + "\n\n" +
				`data: {"choices":[{"delta":{"content":"🎉"}}]}` + "\n\n" +
				"data: [DONE]\n\n",
		},
		{
			CorrelationID: "long",
			Status:        200,
			Failed:        new(false),
			Metadata:      metadata,
			Request:       strings.Repeat("long ", 1<<20) + "the end",
			Response:      "[2]",
		},
		{
			CorrelationID: "image",
			Status:        200,
			Failed:        new(false),
			Metadata:      metadata,
			RequestBinary: []byte("\xff\xd8\xff\xe0"),
			Response:      "[3]",
		},
		{
			// Events from KServe's logger have no status.
			CorrelationID: "kserve",
			Request:       "[4]",
			Response:      "[4]",
		},
	}
	for i, row := range rows {
		row.Time = table.NewTimestamp(time.Date(2026, 12, 21, 14+i, 0, 0, 0, time.UTC))
		row.Namespace = "default"
		row.Service = "my-model"
		decode.Bodies(row)
	}

	store, err := db.Open(db.Options{Dir: tableDir})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	for _, row := range rows {
		event := &table.Event{
			Kind:       table.KindRequest,
			ID:         table.NewDigest(row.CorrelationID),
			Time:       row.Time.Time(),
			ReceivedAt: time.Now(),
			Exchange:   *row,
		}
		if err := store.Append(t.Context(), event); err != nil {
			t.Fatalf("append %s: %v", row.CorrelationID, err)
		}
	}
	// Each event has all columns of its row, so it needs no second one.
	if err := errors.Join(store.ExpirePending(), store.Flush(t.Context())); err != nil {
		t.Fatalf("flush rows: %v", err)
	}
}

// writeOlderSchemaFile writes one row in a file that lacks most columns, as if an older version had written it.
func writeOlderSchemaFile(t *testing.T, tableDir string) {
	t.Helper()
	// The map is last, as in our files. fastparquet overlooks the NULLs in the columns after a map.
	type olderRow struct {
		Time          time.Time         `parquet:"time,timestamp(microsecond)"`
		Status        int64             `parquet:"status,optional"`
		Failed        bool              `parquet:"failed,optional"`
		Request       string            `parquet:"request,optional"`
		CorrelationID string            `parquet:"correlation_id,optional"`
		Metadata      map[string]string `parquet:"metadata"`
	}
	rows := []olderRow{{
		Time:          time.Date(2026, 12, 20, 14, 0, 0, 0, time.UTC),
		Metadata:      map[string]string{"team": "risk"},
		Status:        200,
		Request:       "[1]",
		CorrelationID: "older",
	}}

	partitionDir := filepath.Join(tableDir, "requests", "month=2026-12")
	if err := os.MkdirAll(partitionDir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(partitionDir, "default.my-model.1.parquet")
	err := parquet.WriteFile(path, rows, parquet.DefaultEncoding(&parquet.Plain), parquet.DataPageVersion(1))
	if err != nil {
		t.Fatal(err)
	}
}
