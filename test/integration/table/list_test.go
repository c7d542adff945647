/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// TestListGroupsConversations verifies that a conversation is one row in the list, and that its page links to each of
// its exchanges. A conversation is recognized by its message history or by its session ID.
func TestListGroupsConversations(t *testing.T) {
	server := newTestServer(t)
	timestamp := time.Now().Add(-time.Hour)
	addTurn := func(exchangeNumber int, history, prompt, reply string, attributes ...string) {
		timestamp = timestamp.Add(time.Minute)
		attributes = append(attributes, "subject", chatPath, "statuscode", "200")
		request := `{"messages":[` + history + `{"role":"user","content":"` + prompt + `"}]}`
		response := `{"choices":[{"message":{"role":"assistant","content":"` + reply + `"}}]}`
		server.addEvents(
			newEvent("request", exchangeNumber, timestamp, request, attributes...),
			newEvent("response", exchangeNumber, timestamp, response, attributes...),
		)
	}
	const firstTurn = `{"role":"user","content":"What is a fish?"},{"role":"assistant","content":"An animal."},`
	addTurn(1, "", "What is a fish?", "An animal.")
	addTurn(2, firstTurn, "And a whale?", "One, too.")
	addTurn(3, "", "First of a session", "1", "sessionid", "a")
	addTurn(4, "", "Second of a session", "2", "sessionid", "a")

	b := newBrowser(t)
	b.navigate(server.loginURL())
	got := evaluate[string](b, `[...document.querySelectorAll("`+rowLinkSelector+`")]
		.map(row => row.textContent)
		.join(", ")`)
	if want := "Second of a session, And a whale?"; got != want {
		t.Errorf("got rows %q, want %q", got, want)
	}

	messagesByRow := map[string][]string{
		"And a whale?":        {"What is a fish?", "An animal.", "One, too."},
		"Second of a session": {"First of a session", "Second of a session"},
	}
	for row, messages := range messagesByRow {
		b.navigate(server.url)
		b.waitForCharts()
		b.openInPanel(chromedp.Click(`//a[text()="` + row + `"]`))
		for _, message := range messages {
			b.waitVisible(`//ol[@class="turns"]//*[text()="` + message + `"]`)
		}

		linkedExchanges := evaluate[int](b, `new Set([...document.querySelectorAll("#panel-content a")]
			.map(link => link.pathname)
			.filter(path => path.startsWith("/exchange/"))).size`)
		if linkedExchanges != 2 {
			t.Errorf("conversation %q: got links to %d requests, want 2", row, linkedExchanges)
		}
	}
}

// TestLongConversationIsOneRowOnOnePage verifies that a conversation of 200 turns is one row with its totals, although
// its turns lie between the rows of several pages, some in Parquet files and some in the head.
func TestLongConversationIsOneRowOnOnePage(t *testing.T) {
	const turns, otherRequests = 200, 120
	server := newTestServer(t)
	start := time.Now().Add(-time.Hour)
	attributes := []string{"subject", chatPath, "statuscode", "200", "genaiinputtokens", "10", "genaioutputtokens", "2"}
	addChat := func(exchangeNumber int, history, prompt string) {
		timestamp := start.Add(time.Duration(exchangeNumber) * time.Second)
		request := `{"messages":[` + history + `{"role":"user","content":"` + prompt + `"}]}`
		const response = `{"choices":[{"message":{"content":"OK"}}]}`
		server.addEvents(
			newEvent("request", exchangeNumber, timestamp, request, attributes...),
			newEvent("response", exchangeNumber, timestamp, response, attributes...),
		)
	}

	var history string
	var wantTurns, wantRows []string
	for n := 1; n <= turns; n++ {
		prompt := fmt.Sprint("Turn ", n)
		addChat(2*n-1, history, prompt)
		history += `{"role":"user","content":"` + prompt + `"},{"role":"assistant","content":"OK"},`
		wantTurns = append(wantTurns, prompt)

		if n <= otherRequests {
			addChat(2*n, "", fmt.Sprint("Other ", n))
			wantRows = append(wantRows, fmt.Sprint("Other ", n))
		}
		if n%70 == 0 {
			server.flush()
		}
	}
	wantRows = append(wantRows, "Turn 200")
	slices.Reverse(wantRows)

	b := newBrowser(t)
	textsOf := func(selector string) []string {
		return evaluate[[]string](b, `[...document.querySelectorAll("`+selector+`")].map(node => node.innerText)`)
	}
	b.navigate(server.loginURL())
	b.waitVisible(`//tr[.//small="200 requests" and .//small="2,000 in, 400 out"]`)

	rows := textsOf(rowLinkSelector)
	for range 2 {
		b.navigateToLink("a[rel=next]")
		rows = append(rows, textsOf(rowLinkSelector)...)
	}
	if !slices.Equal(rows, wantRows) || len(textsOf("a[rel=next]")) > 0 {
		t.Errorf("got rows %q, want %q on exactly three pages", rows, wantRows)
	}

	b.navigate(server.url)
	b.navigateToLink(rowLinkSelector)
	b.waitVisible(`//p[b="200 requests" and span="Tokens: 2,000 in, 400 out"]`)
	// Turns outside the window are not laid out, so they have no innerText.
	got := evaluate[[]string](b, `[...document.querySelectorAll(".turns .input")].map(node => node.textContent.trim())`)
	if !slices.Equal(got, wantTurns) {
		t.Errorf("got turns %q, want %q", got, wantTurns)
	}
}

// TestListDefersNewRowsWhileFocused verifies that new rows do not shift the list while a row has the focus. They appear
// when the user clicks the "1 new" link.
func TestListDefersNewRowsWhileFocused(t *testing.T) {
	server := newTestServer(t)
	now := time.Now()
	server.addEvents(newEvent("request", 1, now, `{"prompt":"One"}`, "subject", completionsPath))
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.run(chromedp.Focus(chromedp.CSS(rowLinkSelector)))

	server.addEvents(
		newEvent("request", 2, now.Add(time.Millisecond), `{"prompt":"Two"}`, "subject", completionsPath),
		newEvent("response", 1, now, `"Answer"`, "statuscode", "200"),
	)
	b.waitVisible(`//a[text()="1 new"]`)
	b.waitVisible(`//p[text()='"Answer"']`)
	if got := b.rowCount(); got != 1 {
		t.Errorf("got %d rows, want 1", got)
	}

	clickAndWaitForLoad(b, `//a[text()="1 new"]`)
	b.waitVisible(`//a[text()="Two"]`)
}

// TestEmptyListFillsItself verifies that a user who opens the list before the first request need not reload it.
func TestEmptyListFillsItself(t *testing.T) {
	server := newTestServer(t)
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.waitVisible(`//h2[text()="No requests yet"]`)

	server.addEvents(newEvent("request", 1, time.Now(), `{"prompt":"One"}`, "subject", completionsPath))
	b.waitVisible(`//*[@id="charts"]//span[@class="total" and text()="1"]`)
}

// TestLiveIndicatorClearsOnDisconnect verifies that the list keeps its rows after the table server shuts down, but no
// longer claims to be live.
func TestLiveIndicatorClearsOnDisconnect(t *testing.T) {
	const liveIndicator = `//span[text()="Live"]`
	server := newTestServer(t)
	server.addEvents(newEvent("request", 1, time.Now(), `{"prompt":"One"}`, "subject", completionsPath))
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.waitVisible(liveIndicator)

	server.uiServer.CloseClientConnections()
	server.uiServer.Close()

	b.run(chromedp.WaitNotPresent(liveIndicator))
	b.waitVisible(`//a[text()="One"]`)
}

// TestListShortcutsAndTextSelection verifies the keyboard shortcuts of the list, and that the text of a row can be
// selected with the mouse although a click opens the row.
func TestListShortcutsAndTextSelection(t *testing.T) {
	server := newTestServer(t)
	for n := 1; n <= 3; n++ {
		body := fmt.Sprintf(`{"prompt":"Question number %d"}`, n)
		server.addEvents(newEvent("request", n, time.Now(), body, "subject", completionsPath))
	}
	b := newBrowser(t)
	b.navigate(server.loginURL())

	// "/" focuses the search field.
	b.pressKeys("/")
	if got := evaluate[string](b, `document.activeElement.name`); got != "search" {
		t.Errorf(`after "/": got focus on field %q, want "search"`, got)
	}
	b.pressKeys(kb.Escape)
	b.navigate(server.url)
	b.waitVisible(`//a[text()="Question number 1"]`)
	b.waitForCharts()

	const minSelectionLength = 5
	for _, selector := range []string{rowLinkSelector, ".row-time time"} {
		if got := selectByDragging(b, selector); len(got) < minSelectionLength {
			t.Errorf("%s: got selection %q, want at least %d characters", selector, got, minSelectionLength)
		}
	}

	// "j" and "k" move down and up, and Enter opens the row.
	b.pressKeys("j", "j", "j", "k", kb.Enter)
	b.waitUntil(isPanelLoaded)
	got := evaluate[string](b, `document.querySelector("#panel").innerText.match(/Question number ./)[0]`)
	if want := "Question number 2"; got != want {
		t.Errorf("got the page of %q, want %q", got, want)
	}
}

// selectByDragging drags the mouse across the first element that matches a CSS selector, and returns the selected text.
func selectByDragging(b *browser, selector string) string {
	b.t.Helper()
	type domRect struct{ X, Y, Width, Height float64 }
	rect := evaluate[domRect](b, `document.querySelector("`+selector+`").getBoundingClientRect().toJSON()`)
	left := rect.X + 1
	right := rect.X + rect.Width - 1
	middle := rect.Y + rect.Height/2

	withLeftButton := func(params *input.DispatchMouseEventParams) {
		params.Button = input.MouseButtonLeft
		params.Buttons = 1
		params.ClickCount = 1
	}
	b.run(
		chromedp.MouseEvent(chromedp.MousePressed, left, middle, withLeftButton),
		chromedp.MouseEvent(chromedp.MouseMoved, right, middle, withLeftButton),
		chromedp.MouseEvent(chromedp.MouseReleased, right, middle, withLeftButton),
	)
	return evaluate[string](b, `getSelection().toString()`)
}
