/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"database/sql"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	_ "github.com/duckdb/duckdb-go/v2"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// TestQueriesOfTheDocumentation gives DuckDB each query of the how-to, for a table with a stream, a failure, an image and what
// KServe's logger sends.
func TestQueriesOfTheDocumentation(t *testing.T) {
	s := serve(t)
	at := time.Date(2026, 12, 21, 14, 2, 0, 0, time.UTC)
	chat := []string{"subject", "/v1/chat/completions", "team", "risk"}
	answered := append(chat, "statuscode", "200", "genaiinputtokens", "3", "genaioutputtokens", "2")
	s.add(
		event("request", 1, at, `{"messages":[{"role":"system","content":"Invoices only"},{"role":"user","content":"Hello"}]}`, chat...),
		event("response", 1, at, `{"choices":[{"message":{"content":"Hi"}}]}`, append(answered, "durationms", "30")...),
		event("request", 2, at.Add(1*time.Minute), `{"messages":[{"role":"user","content":"What came?"}],"stream":true}`, chat...),
		event("response", 2, at.Add(1*time.Minute), "data: {\"choices\":[{\"delta\":{\"content\":\"An inv\"}}]}\n\n"+
			"data: {\"choices\":[{\"delta\":{\"content\":\"oice\"}}]}\n\ndata: [DONE]\n\n", append(answered, "durationms", "20")...),
		event("request", 3, at.Add(2*time.Minute), `{"instances":[1]}`, "team", "search"),
		event("failure", 3, at.Add(2*time.Minute+time.Second), `overloaded`, "team", "search", "statuscode", "503", "durationms", "1000"),
		event("request", 4, at.Add(3*time.Minute), "\xff\xd8\xff\xe0", "team", "search"),
		event("response", 4, at.Add(3*time.Minute), `{"label":"cat"}`, "team", "search", "statuscode", "200", "durationms", "10"),
	)
	for _, kind := range []string{"request", "response"} {
		e := cloudevents.New()
		e.SetID("b1c6")
		e.SetSource("http://localhost:9081/")
		e.SetType("org.kubeflow.serving.inference." + kind)
		e.SetTime(at.Add(4 * time.Minute))
		e.SetExtension("inferenceservicename", "iris")
		e.SetExtension("namespace", "default")
		e.SetExtension("annotations", `{"team":"search"}`)
		_ = e.SetData("application/json", []byte(`["`+kind+`"]`))
		s.add(&e)
	}
	if err := s.Write(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	// What sidenote replay --save writes.
	replayed := t.TempDir()
	if err := table.Folder(replayed).Write(t.Context(), table.File{Name: "answers.parquet"}, func(to io.Writer) error {
		return table.WriteParquet(to, func(yield func(*table.Exchange, error) bool) {
			for x, err := range s.Find(t.Context(), table.Filter{Where: map[string]string{"service": "my-model", "status": "2xx"}, OldestFirst: true}) {
				if x.Outcome = "same"; x.Output != "Hi" {
					x.Output, x.Outcome = "Hi", "changed"
				}
				yield(x, err)
			}
		}, nil)
	}); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/guides/inference-table.md")
	if err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec("SET TimeZone = 'UTC'"); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"", // It creates the view.
		`["request"] ["response"] | Hello Hi | What came? An invoice`,
		"2026-12-21 14:02:00 Hello Hi | 2026-12-21 14:03:00 What came? An invoice",
		"risk 6 4 | search <nil> <nil>",
		`2026-12-21 14:04:00 my-model 1000 {"instances":[1]} | 2026-12-21 14:02:00 my-model 30 Hello | 2026-12-21 14:03:00 my-model 20 What came? | ` +
			`2026-12-21 14:05:00 my-model 10 <nil> | 2026-12-21 14:06:00 iris <nil> ["request"]`,
		"2026-12-21 14:00:00 my-model 1",
		`What came? An invoice Hi | <nil> {"label":"cat"} Hi`,
	}
	queries := regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(queries) != len(want) {
		t.Fatalf("%d queries", len(queries))
	}
	for i, query := range queries {
		if got := answer(t, db, strings.NewReplacer("my-table", s.Dir, "my-replay", replayed).Replace(query[1])); got != want[i] {
			t.Errorf("%s\ngot  %s\nwant %s", query[1], got, want[i])
		}
	}
}

// answer returns the rows of a query.
func answer(t *testing.T, db *sql.DB, query string) string {
	t.Helper()
	rows, err := db.Query(query)
	if err != nil {
		t.Fatalf("%s\n%v", query, err)
	}
	defer rows.Close()
	columns, _ := rows.Columns()
	var lines []string
	for rows.Next() {
		values, into := make([]any, len(columns)), make([]any, len(columns))
		for i := range values {
			into[i] = &values[i]
		}
		if err := rows.Scan(into...); err != nil {
			t.Fatal(err)
		}
		for i, value := range values {
			if at, is := value.(time.Time); is {
				values[i] = at.UTC().Format(time.DateTime)
			}
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprintln(values...)))
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return strings.Join(lines, " | ")
}
