/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/transcript"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const (
	turnInputPattern  = `<div class="input"><div class="\w+">(?:<p>)?([^<]*)`
	turnOutputPattern = `<div class="output"><div class="\w+">(?:<p>)?([^<]*)`
)

func TestConversationShowsTurnsInOrder(t *testing.T) {
	first := newTurn(1, "c", "Fix it", "Reading")
	first.Request = `{"messages":[{"role":"system","content":"Be brief"},{"role":"user","content":"Fix it"}]}`
	failed := newTurn(2, "c", "Fix it", "Broken")
	failed.Failed = new(true)
	last := newTurn(4, "c", "Thanks", "Welcome")
	c := newClient(t, newStore(last, newTurn(3, "other", "Other", "Other"), first, failed))

	// The filter is only kept for the way back.
	conversation := c.get(c.get(pathOf(last) + "?text=other").find(`href="([^"#]*)#turn-3">Conversation<`))
	assertEqual(t, "inputs", conversation.findAll(turnInputPattern), []string{"Fix it", "Thanks"})
	assertEqual(t, "outputs", conversation.findAll(turnOutputPattern), []string{"Reading", "Broken", "Welcome"})
	assertEqual(t, "links", conversation.findAll(`href="(/exchange/[^?"]*)`),
		[]string{pathOf(first), pathOf(failed), pathOf(last)})
	conversation.assertContains("3 requests", "1 failed", "30 in, 3 out", ">System prompt<", "Be brief")
	conversation.assertContains(`href="/?text=other">All requests`)
}

// newRun returns the turns of an agent that calls a tool in each. They take 400 ms, and begin a second apart.
func newRun(results ...string) rowset.Rows {
	history := `{"role":"user","content":"Refund it"}`
	var rows rowset.Rows
	for n := range len(results) + 1 {
		message := fmt.Sprintf(`{"role":"assistant","reasoning_content":"Thought %d","tool_calls":`+
			`[{"id":"%[1]d","function":{"name":"look","arguments":"{\"n\":%[1]d}"}}]}`, n+1)
		x := newExchange(n+1, chatPath, `{"messages":[`+history+`]}`, `{"choices":[{"message":`+message+`}]}`)
		x.ConversationID, x.DurationMS = "c", new(int64(400))
		rows = append(rows, x)
		if n < len(results) {
			history += fmt.Sprintf(`,%s,{"role":"tool","tool_call_id":"%d","content":%s}`,
				message, n+1, quoteJSON(results[n]))
		}
	}
	return rows
}

func TestRunShowsEachCallWithItsResult(t *testing.T) {
	p := newClient(t, newStore(newRun("Price: 4990", "<b>Sent</b>")...)).get("/conversation/c")

	assertEqual(t, "inputs", p.findAll(turnInputPattern), []string{"Refund it"})
	assertEqual(t, "arguments and results", p.findAll(`class="code">([^<]*)`),
		[]string{`{"n":1}`, "Price: 4990", `{"n":2}`, "<b>Sent</b>", `{"n":3}`})
	assertEqual(t, "folded reasoning", p.findAll(`"turn-aside"><summary>Reasoning</summary><div class="plain">([^<]*)`),
		[]string{"Thought 1", "Thought 2", "Thought 3"})
	assertEqual(t, "timeline", p.findAll(`<rect class="(\w+" x="[^"]*" width="[^"]*)"`), []string{
		`model" x="0%" width="16.667%`, `tools" x="16.667%" width="25%`, `model" x="41.667%" width="16.667%`,
		`tools" x="58.333%" width="25%`, `model" x="83.333%" width="16.667%`,
	})
	p.assertContains("None was recorded", "3 tool calls", "<span>2.4 s</span>", "Model 1.2 s", "Tools 1.2 s")
}

func TestRunFoldsContextButNoResult(t *testing.T) {
	x := newTurn(1, "c", "Why?", "Four")
	x.Request = `{"messages":[{"role":"user","content":[{"text":"<system>\n4</system>"},{"text":"Why?"}]},` +
		`{"role":"assistant","content":"Action: add"},{"role":"user","content":"Observation:\n4"}]}`
	p := newClient(t, newStore(x)).get("/conversation/c")

	assertEqual(t, "inputs", p.findAll(turnInputPattern), []string{"Why?"})
	assertEqual(t, "folded", p.findAll(`<summary>Context: [^<]*</summary><div class="plain">([^<]*)`),
		[]string{"<system>\n4</system>"})
	assertEqual(t, "results", p.findAll(`<small>tool</small><div class="\w+">([^<]*)`), []string{"Observation:\n4"})
}

func TestRunFoldsAdjacentContextOnceAndLaterInstructions(t *testing.T) {
	x := newTurn(1, "c", "Why?", "Four")
	x.Request = `{"messages":[{"role":"user","content":"<system>1</system>"},` +
		`{"role":"user","content":"<system>2</system>"},` +
		`{"role":"user","content":"Why?"},{"role":"user","content":"<system>3</system>"},` +
		`{"role":"developer","content":"Be brief.\nVery."}]}`
	p := newClient(t, newStore(x)).get("/conversation/c")

	assertEqual(t, "titles", p.findAll(`"turn-aside"><summary>([^<]*)`),
		[]string{"Context: <system>1</system>", "Context: <system>3</system>", "developer: Be brief."})
	assertEqual(t, "texts", p.findAll(`</summary><div class="plain">([^<]*)`),
		[]string{"<system>1</system>\n\n<system>2</system>", "<system>3</system>", "Be brief.\nVery."})
}

func TestRunNamesAWarmUp(t *testing.T) {
	warmUp := newExchange(1, "/v1/responses", `{"type":"response.create","model":"m","input":[],"generate":false}`,
		`data: {"type":"response.completed","response":{"id":"r","object":"response","output":[]}}`+"\n\n")
	first := newExchange(2, "/v1/responses",
		`{"previous_response_id":"r","instructions":"Be brief","tools":[{"name":"f"}],"input":"Why?"}`, "")
	warmUp.ResponseID = "r"
	p := newClient(t, newStore(inSession("c", "", warmUp, first)...)).get("/conversation/c")

	p.assertContains("A warm-up, which asks for no answer.", ">System prompt<", ">1 available tool<")
}

func TestPagesSayThatBodiesHaveExpired(t *testing.T) {
	rows := newRun("One")
	for i, x := range rows {
		rows[i] = x.WithExpiredBodies()
	}
	c := newClient(t, newStore(rows...))

	c.get("/conversation/c").assertContains("The request has expired.", "The response has expired.")
	c.get("/exchange/" + url.PathEscape(rows[0].Key().String())).assertContains("The body has expired.")
}

func TestRunSaysWhatIsMissing(t *testing.T) {
	rows := newRun("One", "Two")
	rows[1].Request, rows[1].RequestOmitted = "", "size"
	rows[2].Response, rows[2].Failed = "", nil
	edited := newExchange(4, chatPath, strings.Replace(rows[2].Request, "One", "Cleared", 1), `{"error":"Busy"}`)
	edited.ConversationID, edited.Failed = "c", new(true)
	store := newStore(append(rows, edited)...)
	store.unreadable = []*table.UnreadableError{{File: "f", Reason: "corrupt"}}
	c := newClient(t, store)

	for _, target := range []string{"/conversation/c", "/conversation/c/download.html"} {
		c.get(target).assertContains("The request was omitted. Reason: size.", "No response event has arrived.",
			"The history was edited or compacted", ">One<", ">Cleared<", ">Busy<", "Results are incomplete")
	}
	c.get("/conversation/c/download.json").assertContains(`"complete": false`, "cannot read f")
}

func TestPagesSayThatSidenoteLeftMessagesOut(t *testing.T) {
	const note = "Sidenote left older messages out"
	rows := newRun("One", "Two", "Three", "Four", "Five")
	for i, x := range rows[3:5] {
		var request struct {
			Messages []json.RawMessage `json:"messages"`
		}
		if err := json.Unmarshal([]byte(x.Request), &request); err != nil {
			t.Fatal(err)
		}
		request.Messages = slices.Delete(request.Messages, 3, 5+i)
		shortened, err := json.Marshal(request)
		if err != nil {
			t.Fatal(err)
		}
		x.Request, x.RequestOmitted = string(shortened), table.OmittedHistory
	}
	c := newClient(t, newStore(rows...))

	for _, target := range []string{"/conversation/c", "/conversation/c/download.html"} {
		p := c.get(target)
		assertEqual(t, "notes", strings.Count(p.body, note), 2)
		assertEqual(t, "results", p.findAll(`class="code">([A-Z][^<]*)`), []string{"One", "Two", "Three", "Four", "Five"})
		p.assertLacks("edited or compacted", "Continues turn", "new history")
	}
	c.get("/exchange/"+url.PathEscape(rows[4].Key().String())).assertContains(note, "Four")
	c.get("/exchange/" + url.PathEscape(rows[5].Key().String())).assertLacks(note)
}

// Without an input of its own, a turn is listed with the conversation's first, unless it may have lost a newer one.
func TestListPairsNoOldQuestionWithAShortenedTurn(t *testing.T) {
	for omitted, wantPaired := range map[string]bool{"": true, table.OmittedHistory: false} {
		rows := newRun("One")
		rows[1].Input, rows[1].RequestOmitted = "", omitted

		list := newClient(t, newStore(rows...)).get("/")
		inputs := list.findAll(`class="row-input"[^>]*>([^<]*)`)
		assertEqual(t, "paired with omitted="+omitted, slices.Contains(inputs, "Refund it"), wantPaired)
		list.assertContains("Refund it") // The opening still names the conversation.
	}
}

func TestRunShowsWhatChangedInTheSystemPrompt(t *testing.T) {
	rows := newRun("One", "Two")
	for i, hour := range []string{"1", "1", "2"} {
		system := `{"role":"system","content":"a\nb\nc\nTime: ` + hour + `\nd\ne"},`
		rows[i].Request = strings.Replace(rows[i].Request, "[", "["+system, 1)
	}
	p := newClient(t, newStore(rows...)).get("/conversation/c")
	assertEqual(t, "system prompts", p.findAll(`ystem prompt</summary><div class="plain">([^<]*)`),
		[]string{"a\nb\nc\nTime: 1\nd\ne", "…\nc\nTime: 2\nd\n…"})
}

func TestSearchOpensAtTheMatch(t *testing.T) {
	long := strings.Repeat("hay ", 50_000) + "needle"
	rows := newRun(strings.Repeat("hay\n", 100), long, "needle")
	c := newClient(t, newStore(rows...))

	p := c.get("/conversation/c?search=needle")
	assertEqual(t, "marks", p.findAll(`(<mark[^>]*>)needle`), []string{`<mark id="match">`, "<mark>"})
	assertEqual(t, "open results", p.findAll(`<details open><summary><small>([^<]*)`), []string{"200.0 kB"})
	c.get("/conversation/c?search=absent").assertContains("not in the messages on this page")

	for _, format := range []string{"chat", "text", "json", "raw"} {
		c.get(pathOf(rows[2]) + "?search=needle&_format=" + format).assertContains(`<mark id="match">needle</mark>`)
	}
	c.get(pathOf(rows[3]) + "?search=hay").assertContains(`<details class="folded" open>`)

	// The third request has the result of the second turn's call.
	c.get(pathOf(rows[2])+"?search=needle").assertContains("Turn 3 of 4", `search=needle#turn-2"`)
	c.get(pathOf(rows[2]) + "?search=refund").assertContains(`search=refund#turn-3"`)
}

func TestLongConversationIsPaged(t *testing.T) {
	const turns = 260
	store := newStore()
	for n := 1; n <= turns; n++ {
		// This client sends only the previous turn again.
		request := fmt.Sprintf(`{"messages":[{"role":"user","content":"%d"},{"role":"assistant","content":"Re%[1]d."},`+
			`{"role":"user","content":"%d"}]}`, n-1, n)
		x := newExchange(n, chatPath, request, chatResponse(fmt.Sprintf("Re%d.", n)))
		x.ConversationID = "c"
		store.rows = append(store.rows, x)
	}
	c := newClient(t, store)

	first := c.get("/conversation/c")
	first.assertContains("<b>260 requests</b>", "Turns 1 to 250 of 260")
	second := c.get(first.nextURL())
	second.assertContains("<b>260 requests</b>", "Turns 251 to 260 of 260", `id="turn-251"`)
	assertEqual(t, "link after the last page", second.nextURL(), "")
	inputs := slices.Concat(first.findAll(turnInputPattern), second.findAll(turnInputPattern))
	slices.Reverse(inputs)
	assertEqual(t, "turns, reversed", inputs, countDown(turns, 0))

	c.get(pathOf(store.rows[254])).assertContains(`href="/conversation/c?_day=2026-12-21&amp;_page=2#turn-255"`)
	c.get("/conversation/c?search=Re255").assertContains("Turns 251 to 260", `<mark id="match">`)
	download := c.get("/conversation/c/download.html")
	assertEqual(t, "turns in the download", strings.Count(download.body, `<li id="turn-`), turns)
	for _, page := range []string{"abc", "0", "3"} {
		c.do(http.MethodGet, "/conversation/c?_page="+page, nil).assertStatus(http.StatusBadRequest)
	}
}

func TestLongTurnsAreTruncatedOnlyOnThePage(t *testing.T) {
	const turns, maxPageBytes = 20, 1<<20 + 20*(8<<10)
	output := strings.Repeat("x", 100_000)
	store := newStore()
	for n := 1; n <= turns; n++ {
		store.rows = append(store.rows, newTurn(n, "c", fmt.Sprint(n), output))
	}
	c := newClient(t, store)

	p := c.get("/conversation/c")
	assertEqual(t, "truncated turns", strings.Count(p.body, "Truncated"), turns)
	if len(p.body) > maxPageBytes {
		t.Errorf("got a page of %d bytes, want at most %d", len(p.body), maxPageBytes)
	}
	for _, target := range []string{"/conversation/c/download.html", "/conversation/c/download.json"} {
		assertEqual(t, "whole outputs in "+target, strings.Count(c.get(target).body, output), turns)
	}
}

func TestRequestLinksToItsNeighboursAndItsTrace(t *testing.T) {
	rows := newRun("One", "Two")
	subAgent := newTurn(2, "sub", "Policy?", "30 days")
	subAgent.Time += 500_000
	unrelated := newTurn(2, "other", "Unrelated", "No")
	unrelated.CorrelationID = "unrelated"
	for _, x := range append(rows[:3:3], subAgent) {
		x.TraceID = "t"
	}
	c := newClient(t, newStore(append(rows, subAgent, unrelated)...))

	p := c.get(pathOf(rows[1]))
	p.assertContains("Turn 2 of 3", `href="/conversation/c?_day=2026-12-21#turn-2"`, `href="/?since=all&amp;trace_id=t"`)
	assertEqual(t, "neighbours", p.findAll(`rel="(?:prev|next)" href="([^"]*)`),
		[]string{pathOf(rows[0]), pathOf(rows[2])})
	assertEqual(t, "requests of the trace", p.findAll(`"related-text">(\w+)`),
		[]string{"Refund", "Refund", "Policy", "Refund"})
	c.get(pathOf(rows[0])).assertLacks(`rel="prev"`)
	c.get(pathOf(rows[2])).assertLacks(`rel="next"`)

	run := c.get("/conversation/c")
	assertEqual(t, "order", run.findAll(`(id="turn-\d|Policy\?|Unrelated)`),
		[]string{`id="turn-1`, `id="turn-2`, "Policy?", `id="turn-3`})
}

func TestConversationDownloads(t *testing.T) {
	rows := newRun("</style><script>alert(1)</script>")
	subAgent := newTurn(3, "sub", "Policy?", "30 days")
	rows[0].TraceID, subAgent.TraceID = "t", "t"
	c := newClient(t, newStore(append(rows, subAgent)...))
	links := c.get("/conversation/c?text=x").findAll(`href="([^"]*)" download>`)
	if len(links) != 2 {
		t.Fatalf("got download links %q, want 2", links)
	}

	file := c.get(links[0])
	assertEqual(t, "disposition", file.header.Get("Content-Disposition"), "attachment; filename=conversation-c.html")
	file.assertContains("&lt;script&gt;alert(1)", "Policy?", "21 Dec 2026")
	file.assertLacks("<script", "<link", "url(", "@import")
	assertEqual(t, "references that leave the file", file.findAll(`(?:href|src|action)="([^#][^"]*)`), nil)
	checksum := sha256.Sum256([]byte(regexp.MustCompile(`(?s)<style>(.*?)</style>`).FindStringSubmatch(file.body)[1]))
	assertEqual(t, "policy", file.find(`Content-Security-Policy" content="([^"]*)`), "default-src 'none'; style-src "+
		"'sha256-"+base64.StdEncoding.EncodeToString(checksum[:])+"'; base-uri 'none'; form-action 'none'")

	var document struct {
		ConversationID string `json:"conversation_id"`
		Turns          []transcript.Turn
		Complete       bool
	}
	file = c.get(links[1])
	file.assertLacks("pepper")
	if err := json.Unmarshal([]byte(file.body), &document); err != nil || len(document.Turns) != 2 {
		t.Fatalf("got %d turns and error %v, want 2 turns", len(document.Turns), err)
	}
	assertEqual(t, "ID", document.ConversationID, "c")
	assertEqual(t, "complete", document.Complete, true)
	assertEqual(t, "result", document.Turns[0].Output[0].Parts[1].Result,
		&transcript.Result{Text: "</style><script>alert(1)</script>", Turn: 2})
}

func TestSecondRunIsNotCalledAnEdit(t *testing.T) {
	rows := newRun("Stale")
	for _, x := range newRun("Fresh") {
		x.Time = table.NewTimestamp(x.Time.Time().Add(time.Minute))
		x.CorrelationID += "-again"
		rows = append(rows, x)
	}

	p := newClient(t, newStore(rows...)).get("/conversation/c")
	p.assertContains("Starts over with the same question", ">Stale<", ">Fresh<")
	p.assertLacks("edited or compacted")
}

func TestPagesSayWhichDaysOfAConversationTheyCover(t *testing.T) {
	const day = 24 * 60 * 60
	var rows []*table.Exchange
	for _, age := range []int{30, 3, 2, 1, 0} {
		rows = append(rows, newTurn(-age*day, "c", fmt.Sprint("asked ", age, " days ago"), "answer"))
	}
	for i := range 60 {
		rows = append(rows, newChat(-1-i, "single", "answer"))
	}
	c := newClient(t, newStore(rows...))

	list := c.get("/?since=all")
	list.assertContains("2 requests", "asked 1 days ago", "sums up the requests since", "20 Dec 00:00 UTC")
	c.get("/?since=24h").assertLacks("sums up")

	p := c.get(list.rowURLs()[0])
	p.assertContains("4 requests", "asked 3 days ago", `title="This page covers 17 Dec to 25 Dec`)
	all := c.get(p.findAll(`href="([^"]*)">Look for turns on other days`)[0])
	all.assertContains("5 requests", "asked 30 days ago")
	all.assertLacks("other days")
	c.get(p.findAll(`href="([^"]*json)" download>`)[0]).assertContains("asked 30 days ago")

	c.get(pathOf(rows[1])).assertContains("Turn 1 of 4", "from 14 Dec to 22 Dec")
}
