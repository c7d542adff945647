/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	_ "github.com/duckdb/duckdb-go/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const exportGuide = "../../../docs/table/export.md"

var sqlCodeBlock = regexp.MustCompile("(?s)```sql\n(.*?)```")

// guideQueries returns the SQL code blocks in a section of the guide, which must have wantCount of them.
func guideQueries(t *testing.T, heading string, wantCount int) []string {
	t.Helper()
	guide, err := os.ReadFile(exportGuide)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(guide), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var queries []string
	for _, codeBlock := range sqlCodeBlock.FindAllStringSubmatch(section, -1) {
		queries = append(queries, codeBlock[1])
	}
	if len(queries) != wantCount {
		t.Fatalf("got %d SQL code blocks under %q in %s, want %d", len(queries), heading, exportGuide, wantCount)
	}
	return queries
}

// TestDocumentedQueries runs every code block of the guide's section on SQL in DuckDB.
func TestDocumentedQueries(t *testing.T) {
	server := newTestServer(t)
	server.addEvents(sampleEvents(time.Date(2026, 12, 21, 14, 2, 0, 0, time.UTC))...)
	for i, score := range []table.Score{
		{ID: "alice", Value: new(1.0), Explanation: "Replaced"},
		{ID: "alice", Value: new(0.0), Explanation: "Curt"},
		{ID: "bob", Value: new(0.5)},
	} {
		score.Exchange, score.Name = "00000000-0000-4000-8000-000000000001", "helpful"
		score.Time = time.Date(2026, 12, 22, 0, 0, i, 0, time.UTC)
		request := table.ScoreRequest{Scores: []table.Score{score}, Await: true}
		if _, err := server.table.AddScores(t.Context(), request); err != nil {
			t.Fatal(err)
		}
	}
	server.flush()
	replayDir := writeReplayResults(t, server.table)

	// The rows that each query returns, in the order of the code blocks.
	wantRows := [][]string{
		nil, // The first block creates the view.
		{"Hello Hi"},
		{"5"},
		{"2026-12-21 14:02:00 Hello Hi", "2026-12-21 14:03:00 What came? A kettle"},
		{"2026-12-21 14:00:00 my-model 1"},
		{"Hello helpful 0 Curt", "Hello helpful 0.5 <nil>"},
		{"What came? A kettle Hi", `<nil> {"label":"cat"} Hi`},
	}
	// No query of the guide reads the metadata, the durations or the conversations.
	queries := append(guideQueries(t, "SQL", len(wantRows)),
		"SELECT metadata['team'], sum(input_tokens * sampled_rate), sum(output_tokens * sampled_rate) "+
			"FROM exchanges GROUP BY ALL",
		"SELECT count(*), min(input) FROM exchanges WHERE conversation_id IS NOT NULL GROUP BY conversation_id",
		"SELECT time, service, duration_ms, input FROM exchanges",
	)
	wantRows = append(wantRows,
		[]string{"risk 6 4", "search <nil> <nil>"},
		[]string{"1 Hello", "1 What came?"},
		[]string{
			"2026-12-21 14:02:00 my-model 30 Hello",
			"2026-12-21 14:03:00 my-model 20 What came?",
			`2026-12-21 14:04:00 my-model 1000 {"instances":[1]}`,
			"2026-12-21 14:05:00 my-model 10 <nil>",
			`2026-12-21 14:06:00 iris <nil> ["request"]`,
		},
	)

	db := openDuckDB(t)
	if _, err := db.Exec("SET TimeZone = 'UTC'"); err != nil {
		t.Fatal(err)
	}
	placeholders := strings.NewReplacer("my-table", server.dir, "my-replay", replayDir)
	for i, query := range queries {
		got := queryRows(t, db, placeholders.Replace(query))
		// An ORDER BY in a window or a subquery does not order the result.
		if lines := strings.Split(strings.TrimSpace(query), "\n"); !strings.Contains(lines[len(lines)-1], "ORDER BY") {
			slices.Sort(got)
			slices.Sort(wantRows[i])
		}
		if !slices.Equal(got, wantRows[i]) {
			t.Errorf("%s\ngot  %q\nwant %q", query, got, wantRows[i])
		}
	}
}

// sampleEvents returns five exchanges, one minute apart: a chat completion, a streamed chat completion, a failure, a
// binary request, and an exchange from KServe's logger.
func sampleEvents(start time.Time) []*cloudevents.Event {
	const (
		chatRequest = `{"messages":[{"role":"system","content":"Kettles only"},{"role":"user","content":"Hello"}]}`
		chatReply   = `{"choices":[{"message":{"content":"Hi"}}]}`

		streamRequest = `{"messages":[{"role":"user","content":"What came?"}],"stream":true}`
		streamReply   = `data: {"choices":[{"delta":{"content":"A ket"}}]}` + "\n\n" +
			`data: {"choices":[{"delta":{"content":"tle"}}]}` + "\n\n" +
			"data: [DONE]\n\n"

		jpegHeader = "\xff\xd8\xff\xe0"
	)
	minute := func(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }
	requestAttributes := []string{"subject", chatPath, "team", "risk"}
	responseAttributes := func(durationMillis, finishReason string) []string {
		return slices.Concat(requestAttributes, []string{
			"statuscode", "200",
			"genaiinputtokens", "3",
			"genaioutputtokens", "2",
			"genaifinishreasons", finishReason,
			"durationms", durationMillis,
		})
	}

	return []*cloudevents.Event{
		newEvent("request", 1, minute(0), chatRequest, requestAttributes...),
		newEvent("response", 1, minute(0), chatReply, responseAttributes("30", "stop")...),

		newEvent("request", 2, minute(1), streamRequest, requestAttributes...),
		newEvent("response", 2, minute(1), streamReply, responseAttributes("20", "length")...),

		newEvent("request", 3, minute(2), `{"instances":[1]}`, "team", "search"),
		newEvent("failure", 3, minute(2).Add(time.Second), "overloaded",
			"team", "search", "statuscode", "503", "durationms", "1000"),

		newEvent("request", 4, minute(3), jpegHeader, "team", "search"),
		newEvent("response", 4, minute(3), `{"label":"cat"}`,
			"team", "search", "statuscode", "200", "durationms", "10"),

		newKServeEvent("request", minute(4)),
		newKServeEvent("response", minute(4)),
	}
}

// newKServeEvent returns an event as KServe's logger would send it. Its data is ["<kind>"].
func newKServeEvent(kind string, timestamp time.Time) *cloudevents.Event {
	event := cloudevents.New()
	event.SetID("b1c6")
	event.SetSource("http://localhost:9081/")
	event.SetType("org.kubeflow.serving.inference." + kind)
	event.SetTime(timestamp)
	event.SetExtension("inferenceservicename", "iris")
	event.SetExtension("namespace", "default")
	event.SetExtension("annotations", `{"team":"search"}`)
	_ = event.SetData("application/json", []byte(`["`+kind+`"]`))
	return &event
}

// writeReplayResults writes what "sidenote replay --save" would for a model that always responds with "Hi". It returns
// the output directory.
func writeReplayResults(t *testing.T, source table.Querier) string {
	t.Helper()
	const replayOutput = "Hi"
	filter := table.Filter{Where: map[string][]string{"service": {"my-model"}, "status": {"2xx"}}}
	var results rowset.Rows
	for row, err := range source.Select(t.Context(), table.Query{Filter: filter, OldestFirst: true}) {
		if err != nil {
			t.Fatal(err)
		}
		row.Outcome = "same"
		if row.Output != replayOutput {
			row.Output = replayOutput
			row.Outcome = "changed"
		}
		results = append(results, row)
	}

	var content bytes.Buffer
	if err := block.Write(t.Context(), &content, table.ReplayFile, results, rowset.AllRows(results)); err != nil {
		t.Fatalf("encode replay results: %v", err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "results.parquet"), content.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// openDuckDB opens an in-memory database, which is closed after the test.
func openDuckDB(t *testing.T) *sql.DB {
	t.Helper()
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatalf("open DuckDB: %v", err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// queryRows runs a query and formats each row as its space-separated values. NULL is "<nil>", and timestamps are in
// UTC.
func queryRows(t *testing.T, db *sql.DB, query string) []string {
	t.Helper()
	rows, err := db.Query(query)
	if err != nil {
		t.Fatalf("query failed: %v\n%s", err, query)
	}
	defer rows.Close()

	columns, _ := rows.Columns()
	var lines []string
	for rows.Next() {
		values := make([]any, len(columns))
		pointers := make([]any, len(columns))
		for i := range values {
			pointers[i] = &values[i]
		}
		if err := rows.Scan(pointers...); err != nil {
			t.Fatal(err)
		}

		for i, value := range values {
			if timestamp, ok := value.(time.Time); ok {
				values[i] = timestamp.UTC().Format(time.DateTime)
			}
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprintln(values...)))
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return lines
}
