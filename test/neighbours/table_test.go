//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package neighbours tests Sidenote with programs of others.
package neighbours

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

var installed = flag.String("installed", "", "absolute path of the `folder` with what install.sh installed")

// question is one about the table. hyparquet takes a filter in the place of SQL, if there is one.
type question struct{ sql, filter, want string }

var questions = []question{
	{"SELECT correlation_id FROM exchanges ORDER BY 1", "{}", "chat error image kserve long older stream"},
	{"SELECT correlation_id FROM exchanges WHERE input = 'Grüße'", "{input: 'Grüße'}", "chat"},
	{"SELECT correlation_id FROM exchanges WHERE output = '你好 🎉'", "{output: '你好 🎉'}", "stream"},
	{"SELECT correlation_id FROM exchanges WHERE output IN ('overloaded', '[4]') ORDER BY 1", "{output: {$in: ['overloaded', '[4]']}}", "error kserve"},
	{"SELECT correlation_id FROM exchanges WHERE request = '[1]' ORDER BY 1", "{request: '[1]'}", "error older"},
	{"SELECT correlation_id FROM exchanges WHERE response > 'data:' ORDER BY 1", "{response: {$gt: 'data:'}}", "chat error stream"},
	{"SELECT correlation_id FROM exchanges WHERE request LIKE '%the end'", "", "long"},
	{"SELECT correlation_id FROM exchanges WHERE request_binary IS NOT NULL", "{request_binary: {$ne: null}}", "image"},
	{"SELECT correlation_id FROM exchanges WHERE status IS NULL ORDER BY 1", "{status: null}", "kserve"},
	{"SELECT correlation_id FROM exchanges WHERE failed", "{failed: true}", "error"},
	{
		"SELECT correlation_id FROM exchanges WHERE time >= '2026-12-21 15:00:00' AND time < '2026-12-21 17:00:00' ORDER BY 1",
		"{time: {$gte: new Date('2026-12-21T15:00Z'), $lt: new Date('2026-12-21T17:00Z')}}", "error stream",
	},
	{"SELECT count(*) AS n FROM exchanges GROUP BY metadata ORDER BY n", "", "1 1 5"},
}

// TestTable asks several readers the same questions about the same files.
func TestTable(t *testing.T) {
	need(t, "")
	const chat = "/v1/chat/completions"
	no, yes := false, true
	metadata := map[string]string{"team": "risk", "tier": "gold", "region": "eu", "project": "letters", "stage": "test"}
	rows := []*table.Exchange{
		{CorrelationID: "chat", Path: chat, Status: 200, Failed: &no, Metadata: metadata, Request: `{"messages":[{"role":"user","content":"Grüße"}]}`, Response: `{}`},
		{CorrelationID: "error", Status: 503, Failed: &yes, Metadata: metadata, Request: "[1]", Response: "overloaded"},
		{CorrelationID: "stream", Path: chat, Status: 200, Failed: &no, Metadata: metadata, Request: `{"messages":[]}`, Response: "data: {\"choices\":[{\"delta\":{\"content\":\"你好 \"}}]}\n\n" +
			"data: {\"choices\":[{\"delta\":{\"content\":\"🎉\"}}]}\n\ndata: [DONE]\n\n"},
		{CorrelationID: "long", Status: 200, Failed: &no, Metadata: metadata, Request: strings.Repeat("long ", 1<<20) + "the end", Response: "[2]"},
		{CorrelationID: "image", Status: 200, Failed: &no, Metadata: metadata, RequestBinary: []byte("\xff\xd8\xff\xe0"), Response: "[3]"},
		// KServe's logger says no more.
		{CorrelationID: "kserve", Request: "[4]", Response: "[4]"},
	}
	for i, x := range rows {
		x.Time, x.Namespace, x.Service = table.MicrosOf(time.Date(2026, 12, 21, 14+i, 0, 0, 0, time.UTC)), "default", "my-model"
		x.ReadTexts()
	}
	folder := t.TempDir()
	if err := table.Save(t.Context(), table.Folder(folder), func(yield func(*table.Exchange, error) bool) {
		for _, x := range rows {
			if !yield(x, nil) {
				return
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
	// A file from before some columns.
	type older struct {
		Time          time.Time         `parquet:"time,timestamp(microsecond)"`
		Metadata      map[string]string `parquet:"metadata"`
		Status        int64             `parquet:"status,optional"`
		Failed        bool              `parquet:"failed,optional"`
		Request       string            `parquet:"request,optional"`
		CorrelationID string            `parquet:"correlation_id,optional"`
	}
	if err := errors.Join(os.Mkdir(folder+"/day=2026-12-20", 0o700), parquet.WriteFile(folder+"/day=2026-12-20/default.my-model.1.parquet", []older{
		{time.Date(2026, 12, 20, 14, 0, 0, 0, time.UTC), map[string]string{"team": "risk"}, 200, false, "[1]", "older"},
	})); err != nil {
		t.Fatal(err)
	}

	for _, reader := range []struct{ name, program, script, module string }{
		{"DuckDB", "python3", "query_parquet.py", "duckdb"},
		{"ClickHouse", "python3", "query_parquet.py", "chdb"},
		{"Polars", "python3", "query_parquet.py", "polars"},
		{"pandas", "pandas/bin/python", "query_parquet.py", "pandas"},
		{"Spark", "spark/bin/python", "query_parquet.py", "spark"},
		{"hyparquet", "node", "query_parquet.mjs", "node_modules/hyparquet"},
	} {
		t.Run(reader.name, func(t *testing.T) {
			need(t, reader.module)
			script, err := os.Open(reader.script)
			if err != nil {
				t.Fatal(err)
			}
			defer script.Close()
			// Both languages look for modules in the folder in which they run, if the script is their input.
			ask := exec.CommandContext(t.Context(), reader.program, "-", reader.module, folder)
			ask.Dir, ask.Stdin, ask.Stderr = *installed, script, os.Stderr
			var asked []question
			for _, q := range questions {
				text := q.sql
				if reader.name == "hyparquet" {
					text = q.filter
				}
				if text != "" {
					ask.Args, asked = append(ask.Args, text), append(asked, q)
				}
			}
			answers, err := ask.Output()
			if err != nil {
				t.Fatal(err)
			}
			lines := strings.Split(strings.TrimSuffix(string(answers), "\n"), "\n")
			if len(lines) != len(asked) {
				t.Fatalf("%d answers to %d questions", len(lines), len(asked))
			}
			for i, q := range asked {
				if lines[i] != q.want {
					t.Errorf("%s\ngot  %s\nwant %s", q.sql, lines[i], q.want)
				}
			}
		})
	}
}
