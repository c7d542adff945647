/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// newReplayStore has one replay, in which the first output changed and 60 are the same.
func newReplayStore(t *testing.T) *memoryStore {
	store := newStore()
	var results rowset.Rows
	for n := range 61 {
		store.rows = append(store.rows, newChat(n, fmt.Sprint(n), "It is blue"))
		result := newChat(n, fmt.Sprint(n), "It is blue")
		result.Outcome = replay.OutcomeSame
		results = append(results, result)
	}
	results[0].Output, results[0].Outcome = "It is grey", replay.OutcomeChanged

	report, err := json.Marshal(replay.Report{
		Requests: len(results),
		Outcomes: map[string]int{replay.OutcomeSame: 60, replay.OutcomeChanged: 1},
		Skipped:  map[string]int{"gRPC": 3},
		LatencyMS: replay.LatencyChange{
			Before: &replay.Quantiles{P50: 10, P99: 40},
			Now:    &replay.Quantiles{P50: 20, P99: 30},
		},
		Tokens: replay.TokenChange{
			Before: replay.Tokens{Input: 5, Output: 6},
			Now:    replay.Tokens{Input: 7, Output: 8},
		},
		Interrupted: "canceled",
	})
	if err != nil {
		t.Fatal(err)
	}
	yieldResults := func(yield func(*table.Exchange, error) bool) {
		for _, x := range results {
			yield(x, nil)
		}
	}
	if _, err := store.replays.SaveReplay(t.Context(), yieldResults, func() []byte { return report }); err != nil {
		t.Fatal(err)
	}
	return store
}

func TestReplayPages(t *testing.T) {
	newClient(t, newStore()).get("/replays").assertContains("No recent replays")
	c := newClient(t, newReplayStore(t))

	report := c.get(c.get("/replays").find(`href="(/replay/[^"]*)"`))
	report.assertContains("1 of 61 changed", "61 requests sent", "3 skipped: gRPC", "interrupted")
	assertEqual(t, "metrics", report.findAll(`</svg>\s*<span>([^<]*)`),
		[]string{"10 ms", "20 ms", "40 ms", "30 ms", "5", "7", "6", "8"})
	assertEqual(t, "outcomes", report.findAll(`\?outcome=[^>]*>([^<]*)`), []string{"changed 1", "same 60"})
	assertEqual(t, "rows", report.rowInputs()[:3], []string{"0", "1", "2"})

	result := c.get(report.find(`class="row-input"[^>]*href="([^"]*)"`))
	result.assertContains("It is <del>blue</del>", "It is <ins>grey</ins>", "The output changed.", "1 of 61, the worst")

	same := c.get(report.find(`href="([^"]*)">same 60`))
	var inputs []string
	for p := same; ; p = c.get(p.nextURL()) {
		inputs = append(inputs, p.rowInputs()...)
		if p.nextURL() == "" {
			break
		}
	}
	assertEqual(t, "unchanged rows", len(inputs), 60)
	assertEqual(t, "distinct rows", len(slices.Compact(slices.Sorted(slices.Values(inputs)))), 60)
}

const (
	apiKey  = "sk-my-own-key"
	pathKey = "0123456789abcdef0123"
)

// compareShops replays five chats of the model shop-a from the form, and returns the page of the replay.
func compareShops(t *testing.T) (*memoryStore, page) {
	preamble := strings.Repeat("Thank you for waiting. ", 30)
	chats := []struct{ input, before, now string }{
		{"same", "Hello", "Hello"},
		{"reworded", "Good day to you", "<script>Greetings</script>"},
		{"amount", preamble + "You get 499.0 euros.", preamble + "You get 49.9 euros."},
		{"refused", "Fine", ""},
		{"slightly reworded", "That is fine by me", "That is good by me"},
	}
	store := newStore(newExchange(10, "/api/copy", `{"source":"a","destination":"b"}`, `{}`))
	answers := make(map[string]string)
	for n, chat := range chats {
		request := strings.Replace(chatRequest(chat.input), "{", `{"model":"shop-a",`, 1)
		x := newExchange(n, chatPath, request, chatResponse(chat.before))
		x.Model = "shop-a"
		store.rows = append(store.rows, x)
		answers[strings.Replace(request, "shop-a", "shop-b", 1)] = chat.now
	}
	modelURL := startModel(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if answer := answers[string(body)]; answer != "" {
			_, _ = io.WriteString(w, chatResponse(answer))
			return
		}
		http.Error(w, r.Header.Get("Authorization")+" is not valid for "+r.URL.Path, http.StatusUnauthorized)
	})

	c := newClient(t, store)
	formURL := c.get("/").find(`href="([^"]*)">Compare with another model`)
	c.get(formURL).assertContains("Sends 6 recorded requests", "Instead of shop-a")
	progress := c.submit(formURL, url.Values{"url": {modelURL + "/" + pathKey}, "model": {"shop-b"}, "api_key": {apiKey}})
	progress.assertContains("</html>")
	return store, c.get(progress.find(`content="0; url=([^"]*)"`))
}

func TestResultsAreRankedAndLinked(t *testing.T) {
	const title = "shop-a → shop-b: 3 of 4 changed, 1 newly failed"
	store, report := compareShops(t)
	c := newClient(t, store)

	c.get("/replays").assertContains(title)
	report.assertContains(title, "1 skipped: not a known inference path", "<del>499.0</del>", "<ins>49.9</ins>")
	assertEqual(t, "rows", report.rowInputs(), []string{"refused", "amount", "reworded", "slightly reworded", "same"})

	urls := slices.Concat([]string{""}, report.rowURLs(), []string{""})
	for i := 1; i < len(urls)-1; i++ {
		p := c.get(urls[i])
		p.assertContains(fmt.Sprint(i, " of 5"))
		assertEqual(t, "previous", p.find(`rel="prev" href="([^"]*)"`), urls[i-1])
		assertEqual(t, "next", p.nextURL(), urls[i+1])
	}
}

func TestReplayDownloads(t *testing.T) {
	store, report := compareShops(t)
	store.rows = slices.DeleteFunc(store.rows, func(x *table.Exchange) bool { return x.Input == "slightly reworded" })
	c := newClient(t, store)

	file := c.get(report.find(`href="([^"]*)"[^>]*>Download HTML`))
	assertEqual(t, "name", file.header.Get("Content-Disposition"), "attachment; filename=replay-shop-a-to-shop-b.html")
	assertEqual(t, "results", file.findAll(`</b> ([^<]*)</summary>`), report.rowInputs())
	file.assertContains("<del>499.0</del>", "<ins>49.9</ins>", "is not valid for", "has expired", "default-src")
	file.assertLacks("<script", "href=", "src=", "<form", apiKey, pathKey)

	file = c.get(report.find(`href="([^"]*)"[^>]*>Download JSON`))
	file.assertLacks(apiKey, pathKey)
	type response struct{ Output string }
	type result struct {
		Outcome            string
		Recorded, Replayed *response
	}
	var decoded struct {
		Report  replay.Report
		Results []result
	}
	if err := json.Unmarshal([]byte(file.body), &decoded); err != nil || len(decoded.Results) != 5 {
		t.Fatalf("got error %v, want 5 results:\n%s", err, file.body)
	}
	assertEqual(t, "requests", decoded.Report.Requests, 5)
	assertEqual(t, "changed", decoded.Results[1],
		result{"changed", &response{"Good day to you"}, &response{"<script>Greetings</script>"}})
	assertEqual(t, "expired", decoded.Results[4], result{"changed", nil, &response{"That is good by me"}})
}

func TestPagesSayThatAReplayIsGone(t *testing.T) {
	store, report := compareShops(t)
	store.replays.Clear()

	c := newClient(t, store)
	c.get("/replays").assertContains("No recent replays")
	paths := []string{report.url, report.rowURLs()[0], report.url + "/download.html", report.url + "/download.json"}
	for _, path := range paths {
		p := c.do(http.MethodGet, path, nil)
		p.assertStatus(http.StatusNotFound)
		p.assertContains("drops them at a restart or an erasure")
	}
}

func TestPagesSayThatAResultDidNotFit(t *testing.T) {
	const maxBytes = 10_000
	large := newChat(2, strings.Repeat("x", maxBytes), "ok")
	store := newStore(newChat(1, "small", "ok"), large)
	store.replays = replaycache.New(maxBytes, func(*table.Exchange) {})
	modelURL, _ := startRecorder(t, chatResponse("ok"))
	form := url.Values{"url": {modelURL}}
	c := newClient(t, store)

	report := c.get(c.submit("/compare", form).find(`url=([^"]*)"`))
	report.assertContains("2 requests sent", "1 result did not fit")
	assertEqual(t, "rows", report.rowInputs(), []string{"small"})
	c.get(report.url + "/download.html").assertContains("1 result did not fit")
	c.get(report.url + "/download.json").assertContains(`"dropped":1,`)

	resent := c.do(http.MethodPost, pathOf(large)+"/resend", form)
	result := c.do(http.MethodGet, resent.header.Get("Location"), nil)
	result.assertStatus(http.StatusNotFound)
	result.assertContains("did not fit")
}

func TestReplaysArePaged(t *testing.T) {
	x := newChat(1, "Why?", "So")
	modelURL := startModel(t, func(http.ResponseWriter, *http.Request) {})
	c := newClient(t, newStore(x))
	var want []string
	for range 27 {
		location := c.do(http.MethodPost, pathOf(x)+"/resend", url.Values{"url": {modelURL}}).header.Get("Location")
		want = slices.Insert(want, 0, strings.Split(location, "/")[2])
	}

	const namePattern = `href="/replay/([^"]*)"`
	latest := c.get("/replays")
	assertEqual(t, "first page", latest.findAll(namePattern), want[:25])
	assertEqual(t, "second page", c.get(latest.nextURL()).findAll(namePattern), want[25:])
}

func TestCompareSendsOnlyTheLatestRequests(t *testing.T) {
	store := newStore()
	for n := range 102 {
		store.rows = append(store.rows, newChat(n, fmt.Sprint(n), "ok"))
	}
	modelURL := startModel(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, chatResponse("ok"))
	})
	c := newClient(t, store)

	c.get("/compare").assertContains("the latest 100 recorded requests")
	report := c.get(c.submit("/compare", url.Values{"url": {modelURL}}).find(`url=([^"]*)"`))
	report.assertContains("my-model → " + strings.TrimPrefix(modelURL, "http://") + ": 0 of 100 changed")
	assertEqual(t, "oldest", report.rowInputs()[0], "2")
}

func TestCompareSendsTheHitsOfASearch(t *testing.T) {
	first := newTurn(1, "c", "kettle", "ok")
	second := newExchange(2, chatPath, `{"messages":[{"role":"user","content":"kettle"},`+
		`{"role":"assistant","content":"ok"},{"role":"user","content":"thanks"}]}`, chatResponse("ok"))
	second.ConversationID = "c"
	modelURL, requests := startRecorder(t, chatResponse("ok"))
	c := newClient(t, newStore(first, second))

	c.get("/compare?search=kettle").assertContains("Sends 1 recorded request ", "--where search=kettle")
	c.submit("/compare?search=kettle", url.Values{"url": {modelURL}}).assertContains("Show the results")
	assertEqual(t, "requests", len(requests), 1)
}

func TestCompareSendsTheLatestHitsAndNoResentTurn(t *testing.T) {
	resent := newExchange(50, chatPath, `{"messages":[{"role":"user","content":"kettle"},`+
		`{"role":"assistant","content":"ok"},{"role":"user","content":"thanks"}]}`, chatResponse("ok"))
	resent.ConversationID = "c"
	store := newStore(newTurn(1, "c", "kettle", "ok"), resent)
	for n := 2; n <= 102; n++ {
		if n != 50 {
			store.rows = append(store.rows, newChat(n, fmt.Sprint("kettle ", n), "ok"))
		}
	}
	modelURL := startModel(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, chatResponse("ok"))
	})
	c := newClient(t, store)

	report := c.submit("/compare?search=kettle", url.Values{"url": {modelURL}}).find(`url=([^"]*)"`)
	c.get(report).assertContains("0 of 100 changed")
	resultOf := func(x *table.Exchange) page {
		return c.do(http.MethodGet, report+strings.TrimPrefix(pathOf(x), "/exchange"), nil)
	}
	resultOf(store.rows[len(store.rows)-1]).assertStatus(http.StatusOK)
	resultOf(resent).assertStatus(http.StatusNotFound)
}

func TestCompareSavesNothingWithoutAResult(t *testing.T) {
	modelURL := startModel(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	store := newStore(newChat(1, "Why?", "So"))
	form := url.Values{"url": {modelURL}}

	newClient(t, store).submit("/compare", form).assertContains("no response from 127.0.0.1")
	newClient(t, store).submit("/compare?service=other", form).assertContains("none of the requests can be replayed")
	inPod := client{t: t, handler: web.New(web.Options{Store: store, Replays: store.replays})}
	inPod.submit("/compare", form).assertStatus(http.StatusBadRequest)
	assertEqual(t, "replays", len(store.replays.List()), 0)
}

func TestReplayCommandHasTheFilter(t *testing.T) {
	tests := map[string]string{
		"http://localhost:9080/compare":                             " --since 24h",
		"http://localhost:9999/compare?since=24h":                   " --from http://localhost:9999 --since 24h",
		"http://localhost:9080/compare?conversation_id=c&since=all": " --where conversation_id=c",

		"/compare?until=2026-12-21": " --from http://example.com --until 2026-12-21T00:00:00+09:00",
		"http://localhost:9080/compare?duration_ms>2000&status!=200&user_id=it's+$x": " --where 'duration_ms>2000'" +
			` --since 24h --where 'status!=200' --where 'user_id=it'\''s $x'`,
	}
	c := newClient(t, newStore())
	c.header = http.Header{"Cookie": {"sidenote-time-zone=Asia/Tokyo"}}
	for target, want := range tests {
		command := c.get(target).find(`<pre id="command"[^>]*>(.*?) <span`)
		assertEqual(t, target, command, "sidenote replay"+want)
	}
}

func TestExchangeThatWasNotReplayed(t *testing.T) {
	store := newReplayStore(t)
	x := newChat(100, "later", "ok")
	store.rows = append(store.rows, x)

	target := "/replay/" + store.replays.List()[0].Name + pathOf(x)[len("/exchange"):]
	p := newClient(t, store).do(http.MethodGet, target, nil)
	p.assertStatus(http.StatusNotFound)
	p.assertContains("replay result not found")
}

func TestCompareFormOffersEachRecordedModel(t *testing.T) {
	var rows rowset.Rows
	for n, model := range []string{"small", "small", "large"} {
		x := newExchange(n, chatPath, `{"model":"`+model+`","messages":[]}`, chatResponse("A"))
		x.Model = model
		rows = append(rows, x)
	}
	c := newClient(t, newStore(rows...))

	mixed := c.get("/compare")
	mixed.assertContains("Sends 3 recorded requests", "several models")
	mixed.assertLacks("Instead of")

	single := c.get(mixed.find(`href="([^"]*)">small<`))
	single.assertContains("Sends 2 recorded requests", "Instead of small", "--where model=small")
	single.assertLacks("several models")
}
