/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"strconv"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

func TestComparingAndSorting(t *testing.T) {
	server := newTestServer(t)
	for i, duration := range []string{"3000", "100", "9000", "2500"} {
		status := strconv.Itoa(200 + i/3)
		server.addEvents(
			newEvent("request", i+1, time.Now(), `{"prompt":"`+duration+`"}`, "subject", completionsPath),
			newEvent("response", i+1, time.Now(), `{}`, "statuscode", status, "durationms", duration),
		)
	}
	b := newBrowser(t)
	assertRows := func(want string) {
		t.Helper()
		got := evaluate[string](b, `[...document.querySelectorAll("`+rowLinkSelector+`")].map(a => a.innerText).join(" ")`)
		if got != want {
			t.Errorf("got the rows %q, want %q", got, want)
		}
	}
	const latencyHeader = `//th/a[text()="Latency"]`

	// The condition survives the redirect that removes the token.
	b.navigate(server.loginURL() + "&duration_ms>2000")
	clickAndWaitForLoad(b, latencyHeader)
	assertRows("9000 3000 2500")

	// Typing keeps the order, and choosing an order keeps the conditions.
	evaluate[bool](b, `const box = document.querySelector("[type=search]");
		box.value += " status!=201"; box.focus(); true`)
	b.loadPage(chromedp.KeyEvent(kb.Enter))
	assertRows("9000 3000")
	clickAndWaitForLoad(b, latencyHeader)
	assertRows("3000 9000")

	// A menu edits the text in the box, even if that was not submitted.
	evaluate[bool](b, `document.querySelector("[type=search]").value = "duration_ms<5000";
		document.querySelector("summary[title=status]").click(); true`)
	clickAndWaitForLoad(b, `//div[@class="options"]//a[starts-with(., "200")]`)
	assertRows("100 3000")

	// So does the range picker.
	evaluate[bool](b, `document.querySelector("[type=search]").value = "status=201";
		document.querySelector("#range summary").click(); true`)
	clickAndWaitForLoad(b, `//a[text()="Last 7 days"]`)
	assertRows("2500")
	if got := evaluate[string](b, `document.querySelector("#range b").innerText`); got != "Last 7 days" {
		t.Errorf("got the range %q, want the last 7 days", got)
	}
}
