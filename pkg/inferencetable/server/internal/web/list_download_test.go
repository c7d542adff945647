/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"encoding/csv"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

const defaultDownload = `id="download-default" href="([^"]*)"`

func (p page) downloadURL(label string) string {
	return p.find(`href="([^"]*)"><b>` + label)
}

// questions returns the last user message of each line of a download.
func (p page) questions() []string {
	return p.findAll(`"role":"user","content":"([^"]*)"`)
}

func TestDownloadHasTheRowsOfTheList(t *testing.T) {
	store := newStore()
	for n, duration := range []int64{20, 30, 10, 40} {
		x := newChat(n, fmt.Sprint("q", duration), "ok")
		x.DurationMS = &duration
		store.rows = append(store.rows, x)
	}
	store.rows[0].Time = table.NewTimestamp(now.AddDate(0, 0, -2))
	store.setScores(table.Score{Name: "helpful", ID: "ui", Value: new(0.0)})
	c := newClient(t, store)

	for target, want := range map[string][]string{
		"/":                                  {"q40", "q10", "q30"},
		"/?since=7d&_sort=time":              {"q20", "q30", "q10", "q40"},
		"/?duration_ms>10&_sort=duration_ms": {"q30", "q40"},
	} {
		file := c.get(c.get(target).downloadURL("Test cases"))
		assertEqual(t, target, file.questions(), want)
		assertEqual(t, "length", file.header.Get("Content-Length"), strconv.Itoa(len(file.body)))
		assertEqual(t, "name", file.header.Get("Content-Disposition"), "attachment; filename=evals.jsonl")
	}

	// The score has a menu although none of the listed rows has it.
	c.get("/?duration_ms<40").assertContains("/values/score.helpful")
	thumbsDown := c.get(c.get("/values/score.helpful").find(`href="([^"]*)">0 \(thumbs down\)`))
	assertEqual(t, "thumbs down", c.get(thumbsDown.downloadURL("Test cases")).questions(), []string{"q40"})
	thumbsDown.assertContains("--since 24h", "--where score.helpful=0", "sidenote find ", "-o csv")
}

func TestDownloadOfRows(t *testing.T) {
	store := newStore()
	store.rows = append(store.rows, newExchange(0, "/v1/models/m:predict", `{"instances":[[1]]}`, `{"predictions":[2]}`))
	c := newClient(t, store)
	file := c.get(c.get("/").downloadURL("Rows"))
	assertEqual(t, "name", file.header.Get("Content-Disposition"), "attachment; filename=rows.parquet")
}

func TestDownloadMergesTurnsInAnyOrder(t *testing.T) {
	const history = `{"messages":[{"role":"user","content":"a"},{"role":"assistant","content":"b"},` +
		`{"role":"user","content":"c"}]}`
	c := newClient(t, newStore(newChat(1, "a", "b"), newExchange(2, chatPath, history, chatResponse("d"))))
	assertEqual(t, "questions", c.get("/download/chats?_sort=time").questions(), []string{"a", "c"})
}

func TestDownloadSaysThatItIsLimited(t *testing.T) {
	store := newStore()
	for n := range 10_001 {
		x := newExchange(0, "/v1/models/m:predict", `{"instances":[[1]]}`, `{"predictions":[1]}`)
		if n == 0 || n == 10_000 {
			x = newChat(0, fmt.Sprint(n), "ok")
		}
		x.Time += table.Timestamp(n)
		store.rows = append(store.rows, x)
	}
	c := newClient(t, store)

	c.get("/total").assertContains("<b>10,001</b> stored requests.", "more than one download holds")
	newest := c.get("/download/evals")
	assertEqual(t, "newest", newest.questions(), []string{"10000"})
	assertEqual(t, "name", newest.header.Get("Content-Disposition"), "attachment; filename=evals-1-of-first-10000.jsonl")
	assertEqual(t, "CSV", c.get("/download/csv").header.Get("Content-Disposition"),
		"attachment; filename=requests-first-10000.csv")
	assertEqual(t, "oldest", c.get("/download/chats?_sort=time").questions(), []string{"0"})
	assertEqual(t, "Parquet", strings.HasSuffix(c.get("/download/rows").body, "PAR1"), true)
}

func TestDownloadCountsWhatDoesNotFitItsFormat(t *testing.T) {
	prediction := newExchange(3, "/v1/models/m:predict", `{"instances":[[1]]}`, `{"predictions":[1]}`)
	c := newClient(t, newStore(newChat(1, "a", "b"), newChat(2, "c", "d"), prediction))
	for format, want := range map[string]string{"evals": "evals-2-of-3.jsonl", "rows": "rows-1-of-3.parquet"} {
		assertEqual(t, format, c.get("/download/"+format).header.Get("Content-Disposition"), "attachment; filename="+want)
	}
}

func TestFailedDownloadIsNoFile(t *testing.T) {
	store := newStore(newChat(1, "one", "ok"))
	assertFails := func(target string, status int, message string) {
		t.Helper()
		p := newClient(t, store).do(http.MethodGet, target, nil)
		p.assertStatus(status)
		p.assertContains(message)
		assertEqual(t, "attachment", p.header.Get("Content-Disposition"), "")
	}
	assertFails("/download/xml", http.StatusNotFound, "format")
	assertFails("/download/rows", http.StatusBadRequest, "Choose another format")
	assertFails("/download/evals?status=500", http.StatusBadRequest, "no request matches. Searched for status=500.")
	store.unreadable = []*table.UnreadableError{{File: "a.parquet", Reason: "damaged"}}
	assertFails("/download/evals", http.StatusInternalServerError, "a.parquet")
	assertFails("/download/csv", http.StatusInternalServerError, "a.parquet")
	store.err = table.ErrUnavailable
	assertFails("/download/evals", http.StatusServiceUnavailable, "nothing was downloaded")
}

func TestTeamDownloadsOnlyItsOwnRows(t *testing.T) {
	const path, answer = "/v1/responses", `{"id":"%s","object":"response","status":"completed","output":[` +
		`{"type":"message","role":"assistant","content":[{"type":"output_text","text":"%s"}]}]}`
	other := newExchange(1, path, `{"input":"secret"}`, fmt.Sprintf(answer, "resp_1", "secret"))
	own := newExchange(2, path, `{"input":"own"}`, fmt.Sprintf(answer, "resp_2", "ok"))
	next := newExchange(3, path, `{"previous_response_id":"resp_1","input":"and"}`, fmt.Sprintf(answer, "resp_3", "ok"))
	store := newStore(own, next, other)
	for _, x := range store.rows {
		x.ConversationID, x.Model, x.InputTokens = "shared", "llama", new(int64(1))
		x.Metadata = map[string]string{"team": "risk"}
	}
	other.Metadata["team"] = "sales"
	store.setScores(table.Score{Name: "tone", ID: "judge", Label: "secret"})
	budget := membudget.New(32<<20, nil)
	options := web.TeamOptions{Proxy: testProxy, TeamBy: "team", Prices: newPrices(t), Budget: budget}

	for _, target := range []string{"evals", "chats", "evals?_sort=-cost"} {
		file := newTeamClient(t, store, options, "risk").get("/download/" + target)
		assertEqual(t, target, file.questions(), []string{"own"})
		file.assertLacks("secret")
	}
	newTeamClient(t, store, options, "risk").get("/download/csv").assertLacks("secret", "sales")
	newTeamClient(t, store, options, "risk", "sales").get("/download/evals").assertContains(`"content":"and"`, "secret")
}

func TestDownloadLeavesNoFile(t *testing.T) {
	directory := t.TempDir()
	t.Setenv("TMPDIR", directory)
	c := newClient(t, newStore(newChat(1, "a", "b")))
	c.get("/download/evals")
	c.do(http.MethodGet, "/download/rows", nil).assertStatus(http.StatusBadRequest)

	files, err := os.ReadDir(directory)
	if err != nil || len(files) > 0 {
		t.Errorf("got the files %v and the error %v, want neither", files, err)
	}
}

func TestDownloadOfLargeRequestsIsRefused(t *testing.T) {
	// The rows share one body, which is not text, so that the test needs little memory and time.
	large := newExchange(1, "/v1/models/m:predict", "", "")
	large.RequestBinary = make([]byte, 16<<20)
	store := newStore()
	for n := range 65 {
		x := *large
		x.Time += table.Timestamp(n)
		store.rows = append(store.rows, &x)
	}

	p := newClient(t, store).do(http.MethodGet, "/download/evals", nil)
	p.assertStatus(http.StatusBadRequest)
	p.assertContains("too large: select fewer")
}

func TestDefaultDownloadIsTheListAsCSV(t *testing.T) {
	store := newStore()
	failed := store.addUsage("risk", 2*time.Hour)
	failed.Failed, failed.ErrorType, failed.DerivedFrom = new(true), "_OTHER", "other"
	store.addUsage("", time.Hour).UserID = "ada"
	store.setScores(
		table.Score{Name: "tone", ID: "ada", Value: new(-1.0), Explanation: "=rude"},
		table.Score{Name: "tone", ID: "bob", Value: new(-0.5)},
		table.Score{Name: "tone", ID: "judge", Value: new(0.0), Explanation: "curt"},
	)
	c := newPricedClient(t, store)

	workbook := c.get(c.get("/").find(defaultDownload))
	if !strings.HasPrefix(workbook.body, "PK") || !strings.Contains(workbook.header.Get("Content-Disposition"), ".xlsx") {
		t.Errorf("got a default download with the header %v, want a workbook", workbook.header)
	}
	assertEqual(t, "lines", strings.Split(c.get(c.get("/").downloadURL("CSV")).body, "\n"), []string{
		"\ufefftime,status,failed,cancelled,error_type,namespace,service,component,model,input,output,duration_ms," +
			"input_tokens,output_tokens,cost,currency,sampled_rate,user_id,session_id,correlation_id," +
			"request_omitted,response_omitted,score.tone,score.tone_explanation,team",
		"2026-12-21T11:10:30.000Z,200,false,,,default,my-model,,llama,input,ok,50,10,1,0.25,EUR,1,ada,,id/0001,,," +
			"-0.5,'=rude | curt,",
		"2026-12-21T10:10:30.000Z,200,true,,,default,my-model,,llama,input,ok,50,10,1,0.25,EUR,1,,,id/0000,,,,,risk",
		"",
	})
	c.get(pathOf(failed)).assertLacks("_OTHER")
	c.get("/usage?_by=error_type").assertLacks(">_OTHER")
	c.get("/values/error_type").assertContains(">(other)")
	c.get("/usage/download.csv").assertContains("\uFEFFrequests,")
}

func TestCSVCellsAreSafeInASpreadsheet(t *testing.T) {
	for input, want := range map[string]string{
		"=1+1":                      "'=1+1",
		"\t@SUM(A1)":                "'@SUM(A1)",
		"a;+1+1":                    "a;'+1+1",
		"-1+1":                      "'-1+1",
		"-1.5":                      "-1.5",
		"one\r\n\r\ntwo":            "one two",
		"日本語":                       "日本語",
		"007":                       "'007",
		"12345678901234567890":      "'12345678901234567890",
		"1234e567":                  "'1234e567",
		strings.Repeat("a", 40_000): strings.Repeat("a", 32_000) + "…",
	} {
		x := newChat(1, "", "ok")
		x.Input = input
		records, err := csv.NewReader(strings.NewReader(newClient(t, newStore(x)).get("/download/csv").body)).ReadAll()
		if err != nil || len(records) != 2 {
			t.Fatalf("%.20q: got %d records and the error %v", input, len(records), err)
		}
		assertEqual(t, "cell", records[1][slices.Index(records[0], "input")], want)
	}
}

func TestDownloadOmitsRowsThatArriveAfterTheList(t *testing.T) {
	for _, view := range []string{"_sort=-duration_ms", "_sort=time&search=q", "search=q", "", "until=2100-01-01"} {
		store := newStore()
		for n := range 60 {
			x := newChat(0, fmt.Sprint("q", n), "ok")
			x.Time += table.Timestamp(n)
			store.rows = append(store.rows, x)
		}
		c := newClient(t, store)
		first := c.get("/?" + view)
		store.rows = append(store.rows, newChat(1, "q-late", "ok"))

		second := c.get(first.find(`rel="next" href="([^"]*)"`))
		assertEqual(t, view+": rows of page 2", strings.Count(second.body, `class="row-input"`), 10)
		assertEqual(t, view+": download of page 2", len(c.get(second.downloadURL("Test cases")).questions()), 60)
		if isLive := strings.Contains(first.body, `class="live"`); !isLive {
			assertEqual(t, view+": download of page 1", len(c.get(first.downloadURL("Test cases")).questions()), 60)
		}
	}
}

func TestEachDownloadCountsPlaceholders(t *testing.T) {
	const path, text = "/v1/models/m:predict", "Write to <EMAIL_ADDRESS>"
	store := newStore(newChat(1, text, "ok"), newChat(2, "Why <b>?", "ok"), newChat(3, "Hello", "ok"),
		newExchange(4, path, `{"instances":[["<EMAIL_ADDRESS>"],["a"]]}`, `{"predictions":[1,2]}`))
	store.rows[0].Redacted, store.rows[2].Redacted, store.rows[3].Redacted = true, true, true
	store.rows[3].RequestRedacted = true
	c := newClient(t, store)
	for format, want := range map[string]string{"chats": "1", "evals": "1", "rows": "1", "csv": "2", "xlsx": "2"} {
		assertEqual(t, format, c.get("/download/"+format).header.Get("Sidenote-Placeholders"), want)
	}
}

func TestWithdrawnThumbIsNoRating(t *testing.T) {
	store := newStore(newChat(1, "q", "ok"))
	store.setScores(table.Score{Name: "helpful", ID: "ui", Label: "withdrawn"})
	c := newClient(t, store)
	c.get("/?score.helpful=(any)").assertLacks(`class="row-input"`)
	c.get("/?score.helpful!=(any)").assertContains(`class="row-input"`)
	c.get("/download/csv").assertLacks("withdrawn")
	c.get("/download/evals").assertLacks("withdrawn")

	// Another sender can mean something else by that label.
	store.setScores(table.Score{Name: "helpful", ID: "app", Label: "withdrawn"})
	c.get("/download/csv").assertContains("withdrawn")
}
