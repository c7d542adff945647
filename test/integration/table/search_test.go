/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"database/sql"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// notReplayableNotice matches the web UI's own text that replaces "Send again".
var notReplayableNotice = regexp.MustCompile(`Cannot be replayed: .*`)

// unnamedFeaturesHint is the web UI's own text below rows whose features have no names.
const unnamedFeaturesHint = "To name the features, list them in the metadata attribute featurenames."

// wordPattern matches words of at least five letters.
var wordPattern = regexp.MustCompile(`\pL{5,}`)

// detailViews are the query strings of the formatted and the raw view of an exchange.
var detailViews = []string{"", "?_format=raw"}

// TestDisplayedWordsAreSearchableAndErasable verifies that every payload word that the web UI displays is found by the
// text search, which the web UI and the CLI share, and by SQL. After a word is erased, no search and no file has it.
func TestDisplayedWordsAreSearchableAndErasable(t *testing.T) {
	server := newTestServer(t)
	server.addEvents(payloadCorpus(t)...)
	server.flush()
	db := openDuckDB(t)

	var rows []*table.Exchange
	for row, err := range server.table.Select(t.Context(), table.Query{OldestFirst: true}) {
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, row)
	}
	assertDisplayedWordsSearchable(t, server, db, rows[0], rows[1:])

	for _, word := range []string{"München", "correspondence", "Erika", "weather"} {
		if _, err := server.table.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: word}}); err != nil {
			t.Fatalf("erase %q: %v", word, err)
		}
		if count, err := table.Count(t.Context(), server.table, table.Filter{Text: word}); err != nil || count.Exchanges != 0 {
			t.Errorf("search for erased word %q: got %d rows and error %v, want 0 rows", word, count.Exchanges, err)
		}
		if count := countRowsWithSQL(t, db, server.dir, word); count != 0 {
			t.Errorf("SQL query for erased word %q: got %d rows, want 0", word, count)
		}
		assertNoFileContains(t, server.dir, word)
	}

	// The second exchange of the corpus contained "München".
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.exchangeURL(rows[1]), nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Cookie", "sidenote="+uiToken)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusNotFound {
		t.Errorf("page of an erased exchange: got status %s, want 404", resp.Status)
	}
}

// payloadCorpus returns the events of an exchange with empty payloads, of two KServe predictions, and of every response
// in the test data of LLM servers in pkg/payload, in that order.
func payloadCorpus(t *testing.T) []*cloudevents.Event {
	t.Helper()
	var events []*cloudevents.Event
	timestamp := time.Now().Add(-time.Hour)
	exchangeNumber := 0
	addExchange := func(path, request, response string) {
		exchangeNumber++
		timestamp = timestamp.Add(time.Second)
		events = append(events,
			newEvent("request", exchangeNumber, timestamp, request, "subject", path),
			newEvent("response", exchangeNumber, timestamp, response, "subject", path, "statuscode", "200"),
		)
	}

	addExchange("/", `{}`, `{}`)
	addExchange("/v1/models/m:predict",
		`{"instances":["a letter from M\u00fcnchen"]}`,
		`{"predictions":[{"category":"correspondence"}]}`)
	addExchange("/v2/models/m/infer",
		`{"inputs":[{"name":"scenery","datatype":"BYTES","shape":[1],"data":["landscape"]}]}`,
		`{"outputs":[{"name":"caption","data":["mountains"]}]}`)

	const minTestDataFiles = 10
	files, err := filepath.Glob("../../../pkg/payload/testdata/servers/*.txt")
	if err != nil || len(files) < minTestDataFiles {
		t.Fatalf("got test data files %v and error %v, want at least %d files", files, err, minTestDataFiles)
	}
	for _, file := range files {
		lastRequests := make(map[string]string) // by path
		datadriven.RunTestAny(t, file, func(_ testing.TB, testCase *datadriven.TestData) string {
			path := testCase.CmdArgs[0].Key
			switch testCase.Cmd {
			case "request":
				lastRequests[path] = testCase.Input
			case "response":
				addExchange(path, lastRequests[path], testCase.Input+"\n\n")
			}
			return testCase.Expected
		})
	}
	return events
}

// assertDisplayedWordsSearchable searches for each word on the detail pages of rows. The pages of emptyRow, which has
// no payload, show which words belong to the web UI itself.
func assertDisplayedWordsSearchable(
	t *testing.T, server *testServer, db *sql.DB, emptyRow *table.Exchange, rows []*table.Exchange,
) {
	t.Helper()
	b := newBrowser(t)
	b.navigate(server.loginURL())
	displayedWords := func(row *table.Exchange) []string {
		t.Helper()
		var words []string
		for _, view := range detailViews {
			b.navigate(server.exchangeURL(row) + view)
			b.expandDetails()
			pageText := evaluate[string](b, `document.querySelector("main").innerText`)
			pageText = notReplayableNotice.ReplaceAllString(pageText, "")
			pageText = strings.Replace(pageText, unnamedFeaturesHint, "", 1)
			words = append(words, wordPattern.FindAllString(pageText, -1)...)
		}
		return words
	}

	// These labels only appear if there is a payload.
	uiWords := append(displayedWords(emptyRow), "Input", "Output", "Reasoning", "earlier", "Parameters", "Conversation")
	uiWords = append(uiWords, "Tool", "results", "Turn", "Previous", "Next", "Trace", "Table", "feature")
	uiWords = append(uiWords, "User", "Assistant", "more", "turn", "Session", "Cost")

	checkedWords := make(map[string]bool)
	for _, row := range rows {
		for _, word := range displayedWords(row) {
			if checkedWords[word] || slices.Contains(uiWords, word) {
				continue
			}
			checkedWords[word] = true

			filter := table.Filter{Where: map[string][]string{"correlation_id": {row.CorrelationID}}, Text: word}
			if count, err := table.Count(t.Context(), server.table, filter); err != nil || count.Exchanges != 1 {
				t.Errorf("%s: search for %q: got %d rows and error %v, want 1 row",
					row.Path, word, count.Exchanges, err)
			}
			if countRowsWithSQL(t, db, server.dir, word) == 0 {
				t.Errorf("%s: SQL query for %q: got no rows, want at least one", row.Path, word)
			}
		}
	}

	const minCheckedWords = 200
	if len(checkedWords) < minCheckedWords {
		t.Errorf("got %d distinct words, want at least %d", len(checkedWords), minCheckedWords)
	}
}

// countRowsWithSQL counts the rows in the table's Parquet files that contain word in any column, ignoring case.
func countRowsWithSQL(t *testing.T, db *sql.DB, tableDir, word string) int {
	t.Helper()
	query := "SELECT count(*) FROM '" + tableDir + "/requests/month=*/*.parquet' exchanges WHERE exchanges::VARCHAR ILIKE ?"
	var count int
	if err := db.QueryRow(query, "%"+word+"%").Scan(&count); err != nil {
		t.Fatalf("count rows containing %q: %v", word, err)
	}
	return count
}

// assertNoFileContains searches the raw bytes of every file below dir.
func assertNoFileContains(t *testing.T, dir, word string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if strings.Contains(string(content), word) {
			t.Errorf("file %s still contains %q", filepath.Base(path), word)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
