/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// frontProxy passes requests to a web UI, unless it has a handler of its own.
type frontProxy struct {
	url     string
	handler atomic.Pointer[http.HandlerFunc]
}

// openThroughProxy opens the list of some questions.
func openThroughProxy(t *testing.T, questions int) (*testServer, *frontProxy, *browser) {
	server, proxy := newTestServer(t), new(frontProxy)
	server.addQuestions(1, questions)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if handler := proxy.handler.Load(); handler != nil {
			(*handler)(w, r)
			return
		}
		server.uiServer.Config.Handler.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	proxy.url = front.URL
	b := newBrowser(t)
	b.navigate(proxy.url + "/?token=" + uiToken)
	b.waitForCharts()
	return server, proxy, b
}

func (p *frontProxy) intercept(handler http.HandlerFunc) {
	p.handler.Store(&handler)
}

// rateQuestion opens a question in the panel, and gives it a thumb, which makes room for a note.
func (b *browser) rateQuestion(n int) {
	b.t.Helper()
	b.run(chromedp.Click(questionLink(n)))
	b.waitForQuestion(n)
	b.run(chromedp.Click(chromedp.CSS("#panel .thumbs .down")), chromedp.WaitVisible(chromedp.CSS("[name=note]")))
}

// doubleClick clicks twice at the place where an element was at first. between runs after the first click.
func (b *browser) doubleClick(selector string, between func()) {
	b.t.Helper()
	at := evaluate[[]float64](b, `(box => [box.right - 5, box.top + 5])(
		document.querySelector("`+selector+`").getBoundingClientRect())`)
	b.run(chromedp.MouseClickXY(at[0], at[1]))
	between()
	b.run(chromedp.MouseClickXY(at[0], at[1], chromedp.ClickCount(2)))
}

func TestPanelKeepsANoteThatWasNotSaved(t *testing.T) {
	_, proxy, b := openThroughProxy(t, 3)
	b.rateQuestion(2)
	proxy.intercept(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })

	next := chromedp.Click(chromedp.ID("panel-next"))
	for name, leave := range map[string]func(){
		"Next":        func() { b.run(next) },
		"Close":       func() { b.run(chromedp.Click(chromedp.ID("panel-close"))) },
		"Back":        func() { evaluate[bool](b, `history.back(); true`) },
		"another row": func() { b.run(chromedp.Click(questionLink(3))) },
	} {
		// The panel scrolls to the form once it has decided to stay.
		evaluate[bool](b, `window.hasStayed = false;
			document.querySelector(".thumbs").scrollIntoView = () => window.hasStayed = true; true`)
		b.typeInto("[name=note]", name)
		leave()
		b.waitUntil(`hasStayed && location.search.includes("_open")`)
		b.waitForText("#panel output", "Not saved")
		b.waitForQuestion(2)
		if got := evaluate[string](b, `document.querySelector("[name=note]").value`); !strings.Contains(got, name) {
			t.Errorf("after %s: got the note %q", name, got)
		}
	}
	b.checkLayout()

	b.answerDialog(chromedp.Click(`//header//a[text()="Usage"]`), false)
	b.answerDialog(next, false)
	b.waitForQuestion(2)
	proxy.handler.Store(nil)
	b.answerDialog(next, true)
	b.waitForQuestion(1)
}

func TestPanelKeepsANoteAfterAConflict(t *testing.T) {
	server, b := openQuestions(t, 2, "/")
	b.rateQuestion(2)
	other := table.Score{
		Exchange: "00000000-0000-4000-8000-000000000002", Name: "helpful", ID: table.ScoreIDFromUI, Value: new(0.0),
		Explanation: "Theirs",
	}
	if _, err := server.table.AddScores(t.Context(), table.ScoreRequest{Scores: []table.Score{other}, Await: true}); err != nil {
		t.Fatal(err)
	}
	b.typeInto("[name=note]", "Mine")
	b.run(chromedp.Click(chromedp.ID("panel-next")))
	b.waitForText("#panel output", "Theirs")
	b.answerDialog(chromedp.Click(chromedp.ID("panel-close")), false)
	b.waitForQuestion(2)

	// A link follows without a question once the note is saved.
	b.typeInto("[name=note]", "!")
	clickAndWaitForLoad(b, chromedp.ID("panel-page"))
	b.waitUntil(`document.querySelector("[name=stored_note]").value === "Mine!"`)
}

func TestThumbCanBeTakenBack(t *testing.T) {
	server := newTestServer(t)
	server.addScoredConversation()
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.waitForCharts()
	b.openInPanel(chromedp.Click(chromedp.CSS(rowLinkSelector)))
	waitForTags := func(want string) {
		t.Helper()
		b.waitUntil(`[...document.querySelectorAll(".meta .score")].map(tag => tag.textContent).join() === "` + want + `"`)
	}
	assertValues := func(want int) {
		t.Helper()
		filter := table.Filter{Where: map[string][]string{"score.helpful": {"0", "1"}}}
		if count, err := table.Count(t.Context(), server.table, filter); err != nil || count.Exchanges != want {
			t.Errorf("got %d rated requests and error %v, want %d", count.Exchanges, err, want)
		}
	}

	b.doubleClick("#turn-2 .thumbs .down", func() { waitForTags("Relevance-v2 0.25,Not helpful") })
	b.waitUntil(`!document.querySelector(".thumbs.htmx-request")`)
	assertValues(1)
	if evaluate[bool](b, `[...document.querySelectorAll(".meta *")].some(tag => tag.scrollWidth > tag.clientWidth + 1 &&
		tag.querySelector(".score"))`) {
		t.Error("the row cuts a score off")
	}
	b.checkLayout()

	b.run(chromedp.Click(chromedp.CSS("#turn-2 .thumbs .down")))
	waitForTags("Relevance-v2 0.25")
	b.waitUntil(`!document.querySelector(".thumbs [aria-pressed=true]")`)
	assertValues(0)
}

func TestRunningReplayOutlivesClicks(t *testing.T) {
	var received atomic.Int64
	finish := make(chan bool)
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		received.Add(1)
		select {
		case <-finish:
		case <-r.Context().Done():
		}
		_, _ = io.WriteString(w, `{"choices":[{"message":{"content":"OK"}}]}`)
	}))
	t.Cleanup(model.Close)
	server, b := openQuestions(t, 2, "/")
	b.navigate(server.url + "/compare")
	b.run(chromedp.SetValue(`//input[@name="url"]`, model.URL))

	b.doubleClick(".resend .primary", func() { b.waitForText("#replay-state", "0 of 2") })
	b.waitForText(".resend", "Leaving this page cancels the replay")
	b.checkLayout()
	b.answerDialog(chromedp.Click(`//header//a[text()="Replays"]`), false)
	close(finish)
	b.waitVisible(`//h1[contains(., ": 0 of 2 changed")]`)
	if got := received.Load(); got != 2 {
		t.Errorf("the model received %d requests, want 2", got)
	}
}

func TestSignInPageIsNeverPasted(t *testing.T) {
	const signInPage = `<!doctype html><title>Sign in</title><main><h1>Foreign page</h1></main>`
	provider := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(provider.Close)
	server, proxy, b := openThroughProxy(t, 1)
	b.rateQuestion(1)
	evaluate[bool](b, `window.errors = []; addEventListener("error", event => errors.push(event.message)); true`)

	for name, handler := range map[string]http.HandlerFunc{
		"another token": func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del("Cookie")
			server.uiServer.Config.Handler.ServeHTTP(w, r)
		},
		"status 200": func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, signInPage) },
		"redirect":   func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, provider.URL, http.StatusFound) },
	} {
		proxy.intercept(handler)
		b.waitForText("#sign-in:not([hidden])", "no longer signed in")
		b.waitForText(".live", "Not live")
		b.typeInto("[name=note]", "x")
		b.run(chromedp.Click(chromedp.CSS(".fields summary")))
		b.waitForText(".fields .options", "not signed in")
		b.waitForText("#panel output", "Not saved: you are not signed in")
		b.checkLayout()
		text := evaluate[string](b, `document.body.innerText + errors.map(message => "Uncaught: " + message)`)
		for _, unwanted := range []string{"Foreign page", "Open the link that", "Uncaught"} {
			if strings.Contains(text, unwanted) || b.rowCount() != 1 {
				t.Errorf("%s: got %q, or no row, in:\n%s", name, unwanted, text)
			}
		}

		proxy.handler.Store(nil)
		b.waitUntil(`document.querySelector("#sign-in").hidden && document.querySelector(".live").innerText === "Live"`)
		b.run(chromedp.Click(`//button[@id and text()="Save note"]`))
		b.waitForText("#panel output", "Saved")
	}
}

func TestOpenConversationGetsNewTurns(t *testing.T) {
	server := newTestServer(t)
	server.addScoredConversation()
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.waitForCharts()
	b.openInPanel(chromedp.Click(chromedp.CSS(rowLinkSelector)))
	b.run(chromedp.Click(chromedp.CSS("#turn-2 .thumbs .up")))

	const request = `{"messages":[{"role":"user","content":"And the mug?"}]}`
	server.addEvents(
		newEvent("request", 1003, time.Now(), request, "subject", chatPath, "sessionid", "kettle"),
		newEvent("response", 1003, time.Now(), `{"choices":[{"message":{"content":"On Friday."}}]}`, "statuscode", "200"),
	)
	b.waitForText("#panel", "On Friday.")
	b.waitVisible(`//a[text()="1 new"]`)
	if evaluate[bool](b, `document.querySelector(".new-rows").getBoundingClientRect().top <
		document.querySelector("#total").getBoundingClientRect().bottom`) {
		t.Error("the button covers the count")
	}
	clickAndWaitForLoad(b, chromedp.CSS(".new-rows"))
	b.waitForText("#exchanges", "And the mug?")
	b.waitForText("#panel:not([hidden])", "On Friday.")
}
