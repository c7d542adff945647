/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestPauseHoldsAPointInTime(t *testing.T) {
	store, clock := newStore(newChat(1, "early", "ok")), now
	options := web.Options{Store: store, Replays: store.replays, Now: func() time.Time { return clock }}
	c := client{t: t, handler: web.New(options)}
	paused := c.get(c.get("/?since=2h").find(`id="pause" href="([^"]*)"`))

	clock = now.Add(3 * time.Hour)
	store.rows = append(store.rows, newChat(7200, "late", "ok"))
	reloaded := c.get(paused.url)
	assertEqual(t, "rows", reloaded.rowInputs(), []string{"early"})
	file := c.get(reloaded.find(`href="(/download/csv[^"]*)"`))
	file.assertContains("early")
	file.assertLacks("late,")
	assertEqual(t, "link to resume", reloaded.find(`id="pause" href="([^"]*)"`), "/?since=2h")

	reloaded.assertContains(`type="hidden" name="_paused" value="2h"`)
	service := reloaded.find(`href="([^"]*)"[^>]*>my-model<`)
	menu := c.get(reloaded.find(`hx-get="(/values/status[^"]*)"`))
	for _, target := range []string{reloaded.headerURL("Latency"), menu.find(`href="([^"]*)">200`), service} {
		c.get(target).assertContains(">Paused<")
	}
	c.get(reloaded.find(`href="([^"]*)">Last hour`)).assertContains(">Live<")
}

func TestDownloadOmitsTurnsThatResendTheWord(t *testing.T) {
	resent := newExchange(2, chatPath, `{"messages":[{"role":"user","content":"kettle"},`+
		`{"role":"assistant","content":"ok"},{"role":"user","content":"thanks"}]}`, chatResponse("ok"))
	resent.ConversationID = "c"
	c := newClient(t, newStore(newTurn(1, "c", "kettle", "ok"), resent))
	for _, format := range []string{"csv", "evals"} {
		file := c.get("/download/" + format + "?search=kettle")
		file.assertContains("kettle")
		file.assertLacks("thanks")
	}
	c.get("/download/chats?search=kettle").assertContains("thanks")
	c.get("/total?search=kettle").assertContains("<b>2</b> stored", "except Chats omit 1 that only resends")
	c.get("/total?search=thanks").assertLacks("omit")
}

func TestDownloadOmitsRowsThatTheListHoldsBack(t *testing.T) {
	shown, later := newChat(1, "shown", "ok"), newChat(2, "later", "ok")
	file := newClient(t, newStore(shown, later)).get("/download/csv?_as_of=" + url.QueryEscape(shown.Key().String()))
	file.assertContains("shown")
	file.assertLacks("later")
}

func TestToolResultShowsItsFailureAndItsRest(t *testing.T) {
	const (
		question = `{"role":"user","content":"Look"}`
		call     = `[{"type":"tool_use","id":"toolu_1a2b3c4d","name":"read","input":{}}]`
	)
	for _, isError := range []bool{true, false} {
		result := fmt.Sprintf(`{"type":"tool_result","tool_use_id":"toolu_1a2b3c4d","content":"%sthe end","is_error":%t}`,
			strings.Repeat("word ", 58_000), isError)
		first := newExchange(1, "/v1/messages", `{"messages":[`+question+`]}`, `{"type":"message","content":`+call+`}`)
		second := newExchange(2, "/v1/messages",
			`{"messages":[`+question+`,{"role":"assistant","content":`+call+`},{"role":"user","content":[`+result+`]}]}`,
			`{"type":"message","content":[{"type":"text","text":"Done"}]}`)
		first.ConversationID, second.ConversationID = "c", "c"
		c := newClient(t, newStore(first, second))

		p := c.get("/conversation/c")
		assertEqual(t, "links", p.findAll(`href="([^"]*)">Truncated: show more`), []string{pathOf(second)})
		rest := c.get(pathOf(second))
		rest.assertContains("the end")
		assertEqual(t, "marks", []bool{
			strings.Contains(p.body, ">Failed<"),
			strings.Contains(rest.body, "A tool call failed"),
			strings.Contains(c.get("/conversation/c/download.json").body, `"is_error": true`),
		}, []bool{isError, isError, isError})
	}
}

func newNamedChats(count int) []*table.Exchange {
	var rows []*table.Exchange
	for n := range count {
		x := newExchange(n, chatPath, `{"model":"old-llm",`+chatRequest(fmt.Sprint("Why ", n))[1:], chatResponse("So"))
		x.Model = "old-llm"
		rows = append(rows, x)
	}
	return rows
}

func TestCompareLeavesOutEarlierReplays(t *testing.T) {
	rows := newNamedChats(150)
	for _, x := range rows[3:] {
		x.DerivedFrom = rows[0].CorrelationID
	}
	newClient(t, newStore(rows...)).get("/compare").assertContains("Sends 3 recorded requests", "<form class=")
}

func TestCompareSurvivesDroppedConnections(t *testing.T) {
	for dropped, want := range map[int64]string{
		1: "0 of 4 changed, 1 newly failed", 4: "0 of 1 changed, 4 newly failed", 5: "",
	} {
		var count atomic.Int64
		modelURL := startModel(t, func(w http.ResponseWriter, _ *http.Request) {
			if count.Add(1) <= dropped {
				panic(http.ErrAbortHandler)
			}
			_, _ = io.WriteString(w, chatResponse("So"))
		})
		c := newClient(t, newStore(newNamedChats(5)...))
		progress := c.submit("/compare", url.Values{"url": {modelURL}})
		if want == "" {
			progress.assertContains("no response from")
		} else {
			c.get(progress.find(`url=([^"]*)"`)).assertContains(want)
		}
	}
}

// watchedRecorder calls a function when a text has been written.
type watchedRecorder struct {
	*httptest.ResponseRecorder
	text    string
	onFound func()
}

func (w watchedRecorder) Flush() {
	if strings.Contains(w.Body.String(), w.text) {
		w.onFound()
	}
}

func TestCancelledCompareKeepsItsResults(t *testing.T) {
	var count atomic.Int64
	modelURL := startModel(t, func(w http.ResponseWriter, _ *http.Request) {
		if count.Add(1) > 3 {
			w.Header().Set("Retry-After", "50")
			w.WriteHeader(http.StatusTooManyRequests)
		}
		_, _ = io.WriteString(w, chatResponse("So"))
	})
	c := newClient(t, newStore(newNamedChats(20)...))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/compare", strings.NewReader("url="+modelURL))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	recorder := httptest.NewRecorder()
	c.handler.ServeHTTP(watchedRecorder{recorder, "Retrying in 50s", func() {
		if strings.Contains(recorder.Body.String(), "3 of 20") {
			cancel()
		}
	}}, request)

	const title = "interrupted after 3 of 20 requests, 0 of 3 changed"
	replays := c.get("/replays")
	replays.assertContains(title)
	c.get(replays.find(`href="(/replay/[^"]*)"`) + "/download.json").assertContains(title)
}

func TestFailedEditIsNamedAndKept(t *testing.T) {
	modelURL := startModel(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "overloaded", http.StatusInternalServerError)
	})
	x := newNamedChats(1)[0]
	c := newClient(t, newStore(x))
	edit := strings.Replace(x.Request, "Why 0", "How", 1)

	result := c.submit(pathOf(x)+"/resend", url.Values{"url": {modelURL}, "model": {"new-llm"}, "request": {edit}})
	result.assertContains("Replayed: new-llm", "edited request", `class="plain error">overloaded`, "Download it to keep it")
	c.get(result.find(`href="([^"]*)"[^>]*>Download HTML`)).assertContains("Replayed: new-llm", "500 Internal Server Error")
	c.get(result.find(`href="([^"]*)"[^>]*>Download JSON`)).
		assertContains(`"input":"How"`, `"recorded_input":"Why 0"`, `"replayed":{"model":"new-llm"`)
	c.get(result.find(`href="([^"]*)">Send again`)).assertContains(`value="new-llm"`, `value="`+modelURL+`"`, "How")
}

func TestResendErrorKeepsTheForm(t *testing.T) {
	modelURL, requests := startRecorder(t, chatResponse("So"))
	x := newNamedChats(1)[0]
	c := newClient(t, newStore(x))
	form := url.Values{"url": {modelURL}, "model": {"new-llm"}, "api_key": {apiKey}, "request": {"{\n typo"}}

	p := c.submit(pathOf(x)+"/resend", form)
	p.assertContains("not valid JSON: line 2", `name="any_text"`, `value="new-llm"`, "typo</textarea>")
	p.assertLacks(apiKey)
	form.Set("any_text", "on")
	c.submit(pathOf(x)+"/resend", form).assertContains("no place for the model name", `type="checkbox" checked`)
	assertEqual(t, "refused requests", len(requests), 0)
	form.Del("model")
	c.submit(pathOf(x)+"/resend", form).assertContains("edited request")
	assertEqual(t, "confirmed requests", len(requests), 1)
}
