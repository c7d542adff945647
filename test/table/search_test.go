/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"database/sql"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// said are what clients and models say in each API of a language model, as pkg/llm knows them, and in plain predictions.
func said(t *testing.T) (events []*cloudevents.Event) {
	t.Helper()
	at, exchange := time.Now().Add(-time.Hour), 0
	add := func(path, request, response string) {
		exchange++
		at = at.Add(time.Second)
		events = append(events, event("request", exchange, at, request, "subject", path), event("response", exchange, at, response, "subject", path, "statuscode", "200"))
	}
	add("/", `{}`, `{}`)
	add("/v1/models/m:predict", `{"instances":["a letter from M\u00fcnchen"]}`, `{"predictions":[{"category":"correspondence"}]}`)
	add("/v2/models/m/infer", `{"inputs":[{"name":"feature","datatype":"BYTES","shape":[1],"data":["landscape"]}]}`, `{"outputs":[{"name":"caption","data":["mountains"]}]}`)
	files, err := filepath.Glob("../../pkg/llm/testdata/*.txt")
	if err != nil || len(files) < 10 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		requests := make(map[string]string)
		datadriven.RunTestAny(t, file, func(_ testing.TB, d *datadriven.TestData) string {
			switch path := d.CmdArgs[0].Key; d.Cmd {
			case "request":
				requests[path] = d.Input
			case "answer":
				add(path, requests[path], d.Input+"\n\n")
			}
			return d.Expected
		})
	}
	return events
}

// TestAWordThatThePageShowsIsFoundAndErased: by the page, the commands, which ask in the same way, and SQL. After it is erased, it is
// in no file and no answer.
func TestAWordThatThePageShowsIsFoundAndErased(t *testing.T) {
	s := serve(t)
	s.add(said(t)...)
	if err := s.Write(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	inFiles := func(word string) (rows int) {
		t.Helper()
		if err := db.QueryRow("SELECT count(*) FROM '"+s.Dir+"/day=*/*.parquet' exchanges WHERE exchanges::VARCHAR ILIKE ?", "%"+word+"%").Scan(&rows); err != nil {
			t.Fatal(err)
		}
		return rows
	}

	ctx := browse(t)
	do(t, ctx, chromedp.Navigate(s.url+"/?token="+token))
	words := regexp.MustCompile(`\pL{5,}`)
	shown := func(x *table.Exchange, form string) []string {
		t.Helper()
		do(t, ctx, chromedp.Navigate(fmt.Sprintf("%s/exchange/%d-%s%s", s.url, x.Time, x.CorrelationID, form)))
		return words.FindAllString(evaluate[string](t, ctx, `document.querySelectorAll("details").forEach(details => details.open = true); document.querySelector("main").innerText`), -1)
	}
	var all []*table.Exchange
	for x, err := range s.Find(t.Context(), table.Filter{OldestFirst: true}) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, x)
	}
	// What the page says of an exchange without a word is its own, and so are some headings.
	own, checked := append(shown(all[0], ""), shown(all[0], "?_as=raw")...), make(map[string]bool)
	own = append(own, "Question", "Answer", "Reasoning", "earlier", "Parameters")
	for _, x := range all[1:] {
		for _, form := range []string{"", "?_as=raw"} {
			for _, word := range shown(x, form) {
				if checked[word] || slices.Contains(own, word) {
					continue
				}
				checked[word] = true
				id := map[string]string{"correlation_id": x.CorrelationID}
				if found, _, err := s.Count(t.Context(), table.Filter{Where: id, Text: word}); err != nil || found != 1 {
					t.Errorf("%s shows %q, and a search finds it %d times, %v", x.Path, word, found, err)
				}
				if inFiles(word) == 0 {
					t.Errorf("%s shows %q, and SQL doesn't find it", x.Path, word)
				}
			}
		}
	}
	if len(checked) < 200 {
		t.Errorf("only %d words are checked", len(checked))
	}

	for _, word := range []string{"München", "correspondence", "Erika", "weather"} {
		if _, err := s.Erase(t.Context(), table.Filter{Text: word}); err != nil {
			t.Fatal(err)
		}
		if found, _, err := s.Count(t.Context(), table.Filter{Text: word}); err != nil || found != 0 || inFiles(word) != 0 {
			t.Errorf("%q is erased, and there are %d, %v", word, found, err)
		}
		if err := filepath.WalkDir(s.Dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			content, err := os.ReadFile(path)
			if strings.Contains(string(content), word) {
				t.Errorf("%q is still in %s", word, filepath.Base(path))
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("%s/exchange/%d-%s", s.url, all[1].Time, all[1].CorrelationID), nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Cookie", "sidenote="+token)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusNotFound {
		t.Errorf("the page of an erased exchange: %s", response.Status)
	}
}
