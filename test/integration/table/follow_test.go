/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// waitForText waits until the element at a CSS selector contains a text.
func (b *browser) waitForText(selector, text string) {
	b.t.Helper()
	b.waitUntil(`document.querySelector("` + selector + `")?.innerText.includes("` + text + `")`)
}

func TestOpenRequestGetsItsAnswer(t *testing.T) {
	server := newTestServer(t)
	at := time.Now()
	server.addEvents(newEvent("request", 1, at, `{"messages":[{"role":"user","content":"Question 1"}]}`, "subject", chatPath))
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.waitForCharts()
	b.openInPanel(chromedp.Click(questionLink(1)))
	b.waitForText("#panel", "No response event")

	server.addEvents(newEvent("response", 1, at, `{"choices":[{"message":{"content":"At last"}}]}`, "statuscode", "200"))
	b.waitForText("#panel", "At last")
}

func TestErrorsStayOnTheList(t *testing.T) {
	server, b := openQuestions(t, 1, "/")
	b.run(chromedp.Click(chromedp.CSS("#download summary")), chromedp.Click(`//a[contains(@href, "/download/rows")]`))
	b.waitForText("#download-status", "nothing was downloaded")

	b.run(chromedp.Click(chromedp.CSS("#range summary")), chromedp.SendKeys(chromedp.CSS("[name=time]"), "noon"+kb.Enter))
	b.waitForText("#range", "invalid time")
	b.run(chromedp.SetValue(chromedp.CSS("[name=time]"), "7d"))
	b.loadPage(chromedp.KeyEvent(kb.Enter))
	b.waitForText("#range summary", "Last 7 days")

	b.run(chromedp.Click(chromedp.CSS("#range summary")), chromedp.SendKeys(chromedp.CSS("[name=time]"), "24h"))
	b.loadPage(chromedp.Click(chromedp.CSS("#range button")))
	b.waitForText("#range summary", "Last 24 hours")

	b.waitForCharts()
	server.uiServer.Close()
	b.run(chromedp.Click(chromedp.CSS(".fields summary")))
	b.waitForText(".fields .options", "the server does not respond")
}

func TestOldFormKeepsTheNote(t *testing.T) {
	_, b := openQuestions(t, 1, "/")
	b.navigateToLink(rowLinkSelector)
	saveElsewhere := func(note string) {
		t.Helper()
		script := `fetch(document.querySelector(".thumbs").getAttribute("hx-post"),
			{method: "POST", body: new URLSearchParams({value: 1, note: "` + note + `",
				stored_note: document.querySelector("[name=stored_note]")?.value ?? ""})}).then(response => response.ok)`
		if isSaved, err := tryAction(b, chromedp.Evaluate[bool](script, chromedp.EvalAwaitPromise)); !isSaved {
			t.Fatalf("the note was not saved: %v", err)
		}
	}
	click := func(thumb, wantNote string) {
		t.Helper()
		b.run(chromedp.Click(chromedp.CSS(".thumbs ." + thumb)))
		b.waitUntil(`document.querySelector(".thumbs .` + thumb + `").ariaPressed === "true" &&
			document.querySelector("[name=note]").value === "` + wantNote + `"`)
	}

	saveElsewhere("first")
	click("down", "first")
	saveElsewhere("second")
	click("up", "second")
	saveElsewhere("third")
	b.run(chromedp.SendKeys(chromedp.CSS("[name=note]"), "!"+kb.Enter))
	b.waitForText(".thumbs output", "third")
	b.run(chromedp.Click(`//button[@id and text()="Save note"]`))
	b.waitUntil(`document.querySelector("[name=stored_note]").value.includes("!")`)
}

func TestRunningReplayFollowsWhatHappens(t *testing.T) {
	var count atomic.Int64
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if count.Add(1) > 2 {
			w.Header().Set("Retry-After", "55")
			w.WriteHeader(http.StatusTooManyRequests)
		}
		_, _ = io.WriteString(w, `{"choices":[{"message":{"content":"OK"}}]}`)
	}))
	t.Cleanup(model.Close)
	server, b := openQuestions(t, 5, "/")
	b.navigate(server.url + "/compare")
	b.run(chromedp.SetValue(`//input[@name="url"]`, model.URL), chromedp.Click(`//button[text()="Send"]`))
	b.waitForText("#replay-state", "2 of 5")
	b.run(chromedp.Click(chromedp.ID("replay-cancel")))
	b.waitForText("#replay-state", "cancelled after 2 of 5")

	b.run(chromedp.Click(`//button[text()="Send"]`))
	b.waitForText("#replay-state", "Retrying in 55s")
	server.uiServer.CloseClientConnections()
	b.waitForText("#replay-state", "connection to the table server was lost")

	b.navigate(server.url + "/replays")
	b.waitForText(".replays", "interrupted after 2 of 5 requests")
}

func TestListDownloadSavesAFile(t *testing.T) {
	_, b := openQuestions(t, 1, "/")
	dir := t.TempDir()
	sendCommand(b, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{
		Behavior: cdpbrowser.SetDownloadBehaviorBehaviorAllow, DownloadPath: dir,
	})
	b.run(chromedp.Click(`//a[@id="download-default"]`))
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(pollInterval) {
		files, _ := filepath.Glob(filepath.Join(dir, "requests.*"))
		if len(files) == 1 && filepath.Ext(files[0]) != ".crdownload" {
			return
		}
	}
	t.Error("the browser saved no file")
}
