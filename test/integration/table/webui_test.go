/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

// TestUntrustedContentIsEscaped puts an XSS payload into bodies and attributes, and crawls the web UI. No page may
// execute the payload, render it as HTML, or link to another origin.
func TestUntrustedContentIsEscaped(t *testing.T) {
	const (
		minPages = 15
		maxPages = 50
	)
	server := newTestServer(t)
	server.addEvents(xssEvents(time.Now())...)
	b := newBrowser(t)
	b.navigate(server.loginURL())

	// No link leads to the last two URLs: they are fragments that the list page loads with JavaScript.
	queue := []string{server.url + "/", server.url + "/charts?_tokens_by=team", server.url + "/values/team"}
	visited := make(map[string]bool)
	for len(queue) > 0 && len(visited) < maxPages {
		url, _, _ := strings.Cut(queue[0], "#")
		queue = queue[1:]
		isBodyDownload := strings.HasSuffix(url, "/request") || strings.HasSuffix(url, "/response")
		isDownload := isBodyDownload || strings.Contains(url, "/download")
		if visited[url] || !strings.HasPrefix(url, server.url) || isDownload {
			continue
		}
		visited[url] = true

		b.navigate(url)
		if evaluate[bool](b, `window.owned !== undefined || document.querySelector(".owned") !== null`) {
			t.Errorf("%s: the XSS payload was not escaped", url)
		}

		for _, link := range evaluate[[]string](b, `[...document.links].map(link => link.href)`) {
			if !strings.HasPrefix(link, server.url) {
				t.Errorf("%s: got a link to %s, want only same-origin links", url, link)
			}
			// Visit filtered lists and sorted reports last, because there are very many of them.
			if strings.HasPrefix(link, server.url+"/?") || strings.Contains(link, "_order=") {
				queue = append(queue, link)
			} else {
				queue = slices.Insert(queue, 0, link)
			}
		}
	}

	isConversation := func(url string) bool { return strings.Contains(url, "/conversation/") }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(visited)), isConversation) {
		t.Error("no conversation was visited")
	}
	if len(visited) < minPages {
		t.Errorf("got %d visited pages, want at least %d", len(visited), minPages)
	}
}

// xssEvents returns a successful chat and a failure, with an XSS payload wherever a client, a model or the owner of a
// service controls the content. If the payload takes effect, it sets window.owned or adds an element of class "owned".
func xssEvents(now time.Time) []*cloudevents.Event {
	const payload = `</script></pre></textarea>"'><script>window.owned=1</script>` +
		`<img src=x onerror="window.owned=1"><b class=owned>owned</b>`
	chatRequest, _ := json.Marshal(map[string]any{
		"model":    payload,
		"messages": []any{map[string]any{"role": payload, "content": payload}},
	})
	chatResponse, _ := json.Marshal(map[string]any{
		"choices": []any{map[string]any{"message": map[string]any{"content": payload}}},
	})

	attributes := []string{"subject", "/" + payload, "correlationid", "javascript:owned=1//" + payload}
	attributeNames := []string{
		"inferenceservicename", "namespace", "component", "revision", "userid", "sessionid", "requestid", "team",
		"genairequestmodel", "genairesponsemodel", "genaifinishreasons", "statuscode", "durationms",
	}
	for _, name := range attributeNames {
		attributes = append(attributes, name, payload)
	}
	secondRequestAttributes := slices.Concat(attributes, []string{"correlationid", "two"})
	failureAttributes := slices.Concat(secondRequestAttributes, []string{"omitted", payload})

	return []*cloudevents.Event{
		newEvent("request", 1, now, string(chatRequest), attributes...),
		newEvent("response", 1, now, string(chatResponse), attributes...),
		newEvent("request", 2, now, payload, secondRequestAttributes...),
		newEvent("failure", 2, now, payload, failureAttributes...),
	}
}

// TestLiveUpdates verifies that the list shows a request and then its response without a reload, that it does not
// change while paused, and that it loads nothing from other origins.
func TestLiveUpdates(t *testing.T) {
	const prompt = "Why is the sky blue?"
	server := newTestServer(t)
	b := newBrowser(t)
	b.navigate(server.loginURL())
	now := time.Now()

	server.addEvents(newEvent("request", 1, now, `{"messages":[{"role":"user","content":"`+prompt+`"}]}`))
	b.waitVisible(`//a[text()="` + prompt + `"]`)
	b.run(chromedp.Focus(chromedp.CSS(rowLinkSelector)))

	const response = `{"choices":[{"message":{"content":"Because of Rayleigh."}}]}`
	server.addEvents(newEvent("response", 1, now.Add(time.Second), response, "statuscode", "200"))
	b.waitVisible(`//p[text()="Because of Rayleigh."]`)
	if got := evaluate[string](b, `document.activeElement.textContent`); got != prompt {
		t.Errorf("after the update: got focus on %q, want %q", got, prompt)
	}

	// Pause.
	b.run(chromedp.Click(chromedp.ID("pause")))
	b.waitVisible(`//span[text()="Paused"]`)
	server.addEvents(newEvent("request", 2, now, `{"prompt":"Are you there?"}`, "subject", completionsPath))
	b.run(chromedp.Sleep(3 * time.Second))
	if evaluate[bool](b, `document.body.textContent.includes("Are you there?")`) {
		t.Error("the list was updated while paused")
	}

	// Resume.
	b.run(chromedp.Click(chromedp.ID("pause")))
	b.waitVisible(`//a[text()="Are you there?"]`)

	resources := evaluate[[]string](b, `performance.getEntriesByType("resource").map(entry => entry.name)`)
	if len(resources) == 0 {
		t.Error("the browser lists no request of the page")
	}
	for _, url := range resources {
		if !strings.HasPrefix(url, server.url) {
			t.Errorf("got a request for %s, want only same-origin resources", url)
		}
	}
}

// TestReplayForm replays a request to another model. It uses a real browser so that the browser's origin rules apply.
func TestReplayForm(t *testing.T) {
	replayTarget := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"choices":[{"text":"another answer","finish_reason":"stop"}]}`)
	}))
	defer replayTarget.Close()

	server := newTestServer(t)
	now := time.Now()
	server.addEvents(
		newEvent("request", 1, now, `{"prompt":"One"}`, "subject", completionsPath),
		newEvent("response", 1, now, `{}`, "statuscode", "200"),
	)

	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.navigateToLink(rowLinkSelector)
	b.navigateToLink("a.button")
	b.run(chromedp.SetValue(`//input[@name="url"]`, replayTarget.URL))
	clickAndWaitForLoad(b, `//button[text()="Send"]`)
	b.waitVisible(`//ins[text()="another answer"]`)
}

// TestFilters verifies that a filter suggests existing values, accepts any other value, and is reflected in the URL.
func TestFilters(t *testing.T) {
	server := newTestServer(t)
	now := time.Now()
	for i, team := range []string{"risk", "risk", "search"} {
		server.addEvents(
			newEvent("request", i+1, now, `{"prompt":"`+team+`"}`, "subject", completionsPath, "team", team),
			newEvent("response", i+1, now, `{}`, "team", team, "statuscode", "200"),
		)
	}
	b := newBrowser(t)
	b.navigate(server.loginURL())
	assertQueryString := func(want string) {
		t.Helper()
		if got := evaluate[string](b, `location.search`); got != want {
			t.Errorf("got query string %q, want %q", got, want)
		}
	}

	// The suggestions are the existing values with their counts.
	b.run(chromedp.Click(`//summary[text()="team"]`))
	b.waitVisible(`//*[@open]//ul//a[starts-with(text(), "search")]`)
	got := evaluate[string](b, `document.querySelector("[open] ul").innerText.replace(/\s+/g, " ")`)
	if want := "any risk 2 search 1"; got != want {
		t.Errorf("got suggestions %q, want %q", got, want)
	}

	// Pick a suggestion.
	clickAndWaitForLoad(b, `//a[starts-with(text(), "risk")]`)
	b.waitVisible(`//a[text()="risk"]`)
	assertQueryString("?team=risk")
	if evaluate[bool](b, `document.querySelector(".exchanges").innerText.includes("search")`) {
		t.Error("the filtered list contains an exchange of another team")
	}

	// Type a value that does not exist.
	b.run(chromedp.Click(`//summary[starts-with(text(), "model")]`))
	b.loadPage(chromedp.SendKeys(`//input[@name="model"]`, "llama "+kb.Enter))
	assertBox := func(want string) {
		t.Helper()
		if got := evaluate[string](b, `document.querySelector("[type=search]").value`); got != want {
			t.Errorf("got %q in the search box, want %q", got, want)
		}
	}
	assertBox("model=llama team=risk")

	// A new text replaces the whole filter.
	evaluate[bool](b, `const box = document.querySelector("[type=search]"); box.value = "team=search"; box.focus(); true`)
	b.loadPage(chromedp.KeyEvent(kb.Enter))
	for _, tab := range []string{"Usage", "Requests"} {
		clickAndWaitForLoad(b, `//header/nav/a[text()="`+tab+`"]`)
		assertBox("team=search")
	}
	if got := b.rowCount(); got != 1 {
		t.Errorf("got %d rows, want 1", got)
	}
}

func TestChartsSayThatTheyAreLoading(t *testing.T) {
	const hint = `getComputedStyle(document.querySelector("#charts"), "::before").content`
	server := newTestServer(t)
	server.addEvents(newEvent("request", 1, time.Now(), `{"prompt":"Hello"}`))
	b := newBrowser(t)

	// The browser holds the matching requests back until fetch.Disable.
	sendCommand(b, fetch.Enable, fetch.EnableParams{Patterns: []*fetch.RequestPattern{{URLPattern: "*/charts*"}}})
	b.navigate(server.loginURL())
	b.waitUntil(`document.querySelector("#charts.htmx-request") !== null`)
	if got := evaluate[string](b, hint); !strings.Contains(got, "Loading") {
		t.Errorf("while the charts load: got the hint %s, want Loading", got)
	}

	sendCommand(b, fetch.Disable, cdp.Empty{})
	b.waitForCharts()
	if got := evaluate[string](b, hint); got != "none" {
		t.Errorf("after the charts have loaded: got the hint %s, want none", got)
	}
}

// TestKeyboardNavigation uses only Tab and Enter to find a failed exchange, view it raw and copy its curl command.
func TestKeyboardNavigation(t *testing.T) {
	server := newTestServer(t)
	now := time.Now()
	server.addEvents(
		newEvent("request", 1, now, `{"prompt":"One"}`),
		newEvent("response", 1, now, `{}`, "statuscode", "200"),
		newEvent("request", 2, now, `{"prompt":"Two"}`, "subject", completionsPath),
		newEvent("failure", 2, now, `{}`, "statuscode", "503"),
	)
	b := newBrowser(t)
	b.navigate(server.loginURL())

	steps := []struct {
		// label identifies the element to activate.
		label string
		// wantVisible is the XPath of an element that must then appear.
		wantVisible string
	}{
		{label: "status", wantVisible: `//a[starts-with(text(), "503")]`},
		{label: "503 1", wantVisible: `//a[text()="Clear"]`},
		{label: "Two", wantVisible: `//h1[contains(., "503")]`},
		{label: "Raw", wantVisible: `//a[text()="Raw" and @aria-current]`},
		{label: "Send again", wantVisible: `//h1[text()="Send again"]`},
		{label: "Copy", wantVisible: `//div[h2]/button[text()!="Copy"]`},
	}
	for _, step := range steps {
		tabTo(b, step.label)
		b.pressKeys(kb.Enter)
		b.waitVisible(step.wantVisible)
	}
}

// tabTo presses Tab until the focused element has the given name attribute or text.
func tabTo(b *browser, label string) {
	b.t.Helper()
	const maxTabPresses = 60
	for range maxTabPresses {
		b.pressKeys(kb.Tab)
		focusedLabel := evaluate[string](b, `document.activeElement.name || document.activeElement.textContent`)
		if strings.TrimSpace(focusedLabel) == label {
			return
		}
	}
	b.t.Fatalf("%q is not reachable with %d presses of Tab", label, maxTabPresses)
}

// TestOutputVisibleWithoutScrolling verifies that the output of an exchange is in the viewport even if the input is
// long and there are many tools, messages, images and attributes.
func TestOutputVisibleWithoutScrolling(t *testing.T) {
	const (
		viewportWidth  = 1280
		viewportHeight = 800

		pngBase64 = `"iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="`
	)
	tools := strings.Repeat(`{"name":"a"},`, 50) + `{"name":"b"}`
	history := strings.Repeat(`{"role":"assistant","content":"Before"},`, 50)
	images := strings.Repeat(pngBase64+",", 20) + pngBase64
	prompt, _ := json.Marshal(strings.Repeat("Is this line a part of the question?\n\n", 300))
	request := fmt.Sprintf(`{"tools":[%s],"messages":[%s{"role":"user","content":%s,"images":[%s]}]}`,
		tools, history, prompt, images)

	attributes := []string{"statuscode", "200"}
	for i := range 30 {
		attributes = append(attributes, fmt.Sprintf("attribute%d", i), "value")
	}

	server := newTestServer(t)
	now := time.Now()
	server.addEvents(
		newEvent("request", 1, now, request),
		newEvent("response", 1, now, `{"choices":[{"message":{"content":"It is."}}]}`, attributes...),
	)

	b := newBrowser(t)
	b.run(chromedp.EmulateViewport(viewportWidth, viewportHeight))
	b.navigate(server.loginURL())
	b.navigateToLink(rowLinkSelector)

	outputBottom := evaluate[float64](b, `[...document.querySelectorAll("p")]
		.find(p => p.textContent === "It is.")
		.getBoundingClientRect().bottom`)
	if outputBottom <= 0 || outputBottom > viewportHeight {
		t.Errorf("got the bottom of the output at %v px, want 1 to %d px", outputBottom, viewportHeight)
	}
}

// TestTimesUseBrowserTimeZone verifies that times are shown in the browser's time zone, also in the rows that a
// live update adds. Without JavaScript they are shown in UTC.
func TestTimesUseBrowserTimeZone(t *testing.T) {
	// 20:00 UTC is 1:30 in India.
	timestamp := time.Date(2026, 12, 20, 20, 0, 0, 0, time.UTC)
	const localTime = "01:30:00"

	server := newTestServer(t)
	server.addEvents(
		newEvent("request", 1, timestamp, `{"prompt":"One"}`, "subject", completionsPath),
		newEvent("response", 1, timestamp, `{}`, "statuscode", "200"),
	)
	b := newBrowserIn(t, server, "Asia/Calcutta")
	displayedTimes := func() string {
		return evaluate[string](b, `[...document.querySelectorAll("time:not(#charts *)")].map(time => time.textContent).join()`)
	}

	b.navigate(server.url + "/?since=all")
	b.waitVisible(`//a[text()="One"]`)
	server.addEvents(newEvent("request", 2, timestamp, `{"prompt":"Two"}`, "subject", completionsPath))
	b.waitVisible(`//a[text()="Two"]`)
	if got := displayedTimes(); strings.Count(got, localTime) != 2 || strings.Contains(got, "UTC") {
		t.Errorf("list: got times %q, want %s twice and none in UTC", got, localTime)
	}

	b.navigateToLink(rowLinkSelector)
	if got := displayedTimes(); !strings.Contains(got, localTime) || !strings.Contains(got, "GMT+5:30") {
		t.Errorf("detail page: got times %q, want %s GMT+5:30", got, localTime)
	}

	sendCommand(b, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
	b.loadPage(chromedp.Reload())
	if got := displayedTimes(); !strings.Contains(got, "20:00:00 UTC") {
		t.Errorf("detail page without JavaScript: got times %q, want 20:00:00 UTC", got)
	}
}
