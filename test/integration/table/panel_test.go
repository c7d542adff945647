/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

const (
	isPanelLoaded = `document.querySelector("#panel:not([hidden]) > :not([inert]) h1:not([data-is-previous])") !== null`
	isPanelClosed = `document.querySelector("#panel").hidden`
)

// openInPanel runs an action that loads a page into the panel, and waits for that page.
func (b *browser) openInPanel(action chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	evaluate[bool](b, `document.querySelector("#panel h1")?.setAttribute("data-is-previous", ""); true`)
	b.run(action)
	b.waitUntil(isPanelLoaded)
}

// waitForQuestion waits until the panel shows one of the questions of addQuestions, and the list marks its row.
func (b *browser) waitForQuestion(n int) {
	b.t.Helper()
	b.waitUntil(fmt.Sprintf(`["#panel:not([hidden]) > :not([inert]) .input .plain", ".row-input[aria-current]"]
		.every(selector => document.querySelector(selector)?.textContent === "Question %d")`, n))
}

// addQuestions adds chats with the questions from first to last. The list begins with the last one.
func (s *testServer) addQuestions(first, last int) {
	s.t.Helper()
	start := time.Now().Add(-time.Hour)
	for n := first; n <= last; n++ {
		at := start.Add(time.Duration(n) * time.Second)
		request := fmt.Sprintf(`{"messages":[{"role":"user","content":"Question %d"}]}`, n)
		s.addEvents(
			newEvent("request", n, at, request, "subject", chatPath),
			newEvent("response", n, at, `{"choices":[{"message":{"content":"OK"}}]}`, "statuscode", "200"),
		)
	}
}

func questionLink(n int) string {
	return fmt.Sprintf(`//a[text()="Question %d"]`, n)
}

func openQuestions(t *testing.T, count int, query string) (*testServer, *browser) {
	t.Helper()
	server := newTestServer(t)
	server.addQuestions(1, count)
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.navigate(server.url + query)
	b.waitForCharts()
	return server, b
}

func TestPanelKeepsThePlaceInTheList(t *testing.T) {
	const rowTop = `Math.round(document.querySelectorAll(".row-input")[20].getBoundingClientRect().top)`
	server, b := openQuestions(t, 30, "/?status=200")
	evaluate[bool](b, `document.querySelectorAll(".row-input")[20].scrollIntoView({block: "center"}); true`)
	top := evaluate[int](b, rowTop)
	assertPlace := func(step string) {
		t.Helper()
		if got := evaluate[int](b, rowTop); got != top {
			t.Errorf("%s: the row has moved from %d to %d px", step, top, got)
		}
	}

	b.run(chromedp.Click(questionLink(10)))
	b.waitForQuestion(10)
	assertPlace("open")
	server.addQuestions(31, 31)
	b.waitVisible(`//a[text()="1 new"]`)
	b.waitForQuestion(10)
	assertPlace("live update")

	b.pressKeys(kb.ArrowDown)
	b.waitForQuestion(9)
	address := evaluate[string](b, `location.href`)
	evaluate[bool](b, `history.back(); true`)
	b.waitForQuestion(10)
	evaluate[bool](b, `history.back(); true`)
	b.waitUntil(isPanelClosed)
	evaluate[bool](b, `history.forward(); true`)
	b.waitForQuestion(10)

	b.pressKeys(kb.Escape)
	b.waitUntil(isPanelClosed)
	assertPlace("close")
	got := evaluate[string](b, `document.activeElement.textContent + location.search`)
	if want := "Question 10?status=200"; got != want {
		t.Errorf("after Escape: got the focus and the query %q, want %q", got, want)
	}

	b.navigate(address)
	b.waitForQuestion(9)
	b.run(chromedp.EmulateViewport(390, 844))
	b.waitUntil(`location.pathname.startsWith("/exchange/") && document.querySelector(".input")?.innerText.includes("9")`)
}

func TestPanelMarksTenAnswersAcrossPages(t *testing.T) {
	// A paused list is not polled, so only the response to a thumb can update a row. Its first page ends at 6.
	_, b := openQuestions(t, 55, "/?_paused=true")
	b.run(chromedp.Click(questionLink(10)))
	for n := 10; n > 1; n-- {
		b.waitForQuestion(n)
		b.run(chromedp.Click(chromedp.CSS("#panel .thumbs .down")))
		b.pressKeys(kb.ArrowDown)
	}
	b.waitForQuestion(1)
	b.run(chromedp.Click(chromedp.CSS("#panel .thumbs .down")), chromedp.WaitVisible(chromedp.CSS("[name=note]")))
	b.waitUntil(`document.querySelectorAll(".exchanges .score.down").length === 10`)

	// The keys belong to the note until it is saved.
	b.typeInto("[name=note]", "jk")
	b.pressKeys(kb.ArrowLeft, "-", kb.Enter)
	b.waitUntil(`document.activeElement.id === "panel"`)
	b.pressKeys(kb.ArrowUp)
	b.waitForQuestion(2)
	b.run(chromedp.Click(chromedp.ID("panel-next")))
	b.waitForQuestion(1)
	if got := evaluate[string](b, `document.querySelector("[name=note]").value`); got != "j-k" {
		t.Errorf("got the note %q, want j-k", got)
	}
}

func TestPanelKeepsItsPlaceBeyondTheFirstPage(t *testing.T) {
	// The first page ends at 6.
	_, b := openQuestions(t, 55, "/")
	b.run(chromedp.Click(questionLink(6)))
	b.waitForQuestion(6)
	b.pressKeys(kb.ArrowDown)
	b.waitForQuestion(5)

	b.navigate(evaluate[string](b, `location.href`))
	b.waitForQuestion(5)
	b.pressKeys(kb.ArrowDown)
	b.waitForQuestion(4)
}

func TestPanelSavesANoteThatIsLeft(t *testing.T) {
	tests := map[string]func(*browser){
		"Previous":            func(b *browser) { b.run(chromedp.Click(chromedp.ID("panel-previous"))) },
		"Escape and an arrow": func(b *browser) { b.pressKeys(kb.Escape, kb.ArrowUp) },
		"Back":                func(b *browser) { evaluate[bool](b, `history.back(); true`) },
	}
	for name, leave := range tests {
		t.Run(name, func(t *testing.T) {
			_, b := openQuestions(t, 2, "/")
			b.run(chromedp.Click(questionLink(2)))
			b.waitForQuestion(2)
			b.pressKeys(kb.ArrowDown)
			b.waitForQuestion(1)
			b.run(chromedp.Click(chromedp.CSS("#panel .thumbs .down")), chromedp.WaitVisible(chromedp.CSS("[name=note]")))
			b.typeInto("[name=note]", "Too short")
			leave(b)
			b.waitForQuestion(2)

			b.pressKeys(kb.ArrowDown)
			b.waitForQuestion(1)
			if got := evaluate[string](b, `document.querySelector("[name=note]").value`); got != "Too short" {
				t.Errorf("got the note %q, want Too short", got)
			}
		})
	}
}

func TestPanelGoesOnAfterItsRowHasLeftTheList(t *testing.T) {
	server, b := openQuestions(t, 3, "/")
	b.run(chromedp.Click(questionLink(3)))
	for n := 3; n >= 1; n-- {
		b.waitForQuestion(n)
		b.run(chromedp.Click(chromedp.CSS("#panel .thumbs .down")), chromedp.WaitVisible(chromedp.CSS("[name=note]")))
		b.pressKeys(kb.ArrowDown)
	}

	b.navigate(server.url + "/?score.helpful=0")
	b.waitForCharts()
	b.run(chromedp.Click(questionLink(2)))
	b.waitForQuestion(2)
	b.run(chromedp.Click(chromedp.CSS("#panel .thumbs .up")), chromedp.WaitNotPresent(questionLink(2)))
	b.pressKeys(kb.ArrowDown)
	b.waitForQuestion(1)
}

func TestPanelLeavesOtherClicksAndPathsAlone(t *testing.T) {
	// The last listener sees whether the panel has taken the click, and keeps the browser from following it.
	const isTaken = `(options => {
		let isTaken;
		addEventListener("click", event => { isTaken = event.defaultPrevented; event.preventDefault() }, {once: true});
		document.querySelector(".row-input").dispatchEvent(
			new MouseEvent("click", {bubbles: true, cancelable: true, ...options}));
		return isTaken;
	})`
	server, b := openQuestions(t, 1, "/")
	for _, modifier := range []string{"ctrlKey", "metaKey", "shiftKey"} {
		if evaluate[bool](b, isTaken+`({`+modifier+`: true})`) {
			t.Errorf("the panel takes a click with %s", modifier)
		}
	}

	path := evaluate[string](b, `document.querySelector(".row-input").pathname`)
	for _, other := range []string{path + "/request", "/models"} {
		b.navigate(server.url + "/?_open=" + other)
		if !evaluate[bool](b, isPanelClosed) {
			t.Errorf("the panel opens %s", other)
		}
	}
	b.navigate(server.url + "/?_open=/exchange/erased")
	b.waitVisible(`//*[@id="panel"]//h1[text()="Not Found"]`)

	// Close the panel first. On a phone it would start to load its own page, in a race with the next navigation.
	b.navigate(server.url)
	b.run(chromedp.EmulateViewport(375, 844))
	b.navigate(server.url)
	if evaluate[bool](b, isTaken+`({})`) {
		t.Error("the panel takes a click on a phone")
	}
	const top = `.getBoundingClientRect().top`
	if !evaluate[bool](b, `document.querySelector("#download")`+top+` === document.querySelector("#download-default")`+top) {
		t.Error("the arrow is not beside Download on a phone")
	}
}
