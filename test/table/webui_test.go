/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// browse opens a browser. Chromium is on the PATH, or named by CHROMIUM.
func browse(t *testing.T) context.Context {
	t.Helper()
	path := os.Getenv("CHROMIUM")
	if path == "" {
		var err error
		if path, err = exec.LookPath("chromium"); err != nil {
			t.Skip("Chromium isn't installed")
		}
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.WindowSize(1280, 900))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox)
	}
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return ctx
}

func do(t *testing.T, ctx context.Context, actions ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	if err := chromedp.Do(ctx, actions...); err != nil {
		t.Fatal(err)
	}
}

// follow clicks on what leads to another page, and waits until that is there.
func follow[S chromedp.Selectable](t *testing.T, ctx context.Context, link S) {
	t.Helper()
	if _, err := chromedp.RunResponse(ctx, chromedp.Click(link)); err != nil {
		t.Fatal(err)
	}
}

// open opens the page that a link leads to.
func open(t *testing.T, ctx context.Context, link string) {
	t.Helper()
	do(t, ctx, chromedp.Navigate(evaluate[string](t, ctx, `document.querySelector("`+link+`").href`)))
}

func evaluate[T any](t *testing.T, ctx context.Context, expression string) T {
	t.Helper()
	value, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression))
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// emulate sends the browser a command, such as that for another colour scheme.
func emulate[P any](t *testing.T, ctx context.Context, command cdp.Command[P, cdp.Empty], parameters P) {
	t.Helper()
	do(t, ctx, chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, command, parameters)
		return err
	}))
}

// TestHostileTexts: whatever clients, models and owners write is shown as text, on each page.
func TestHostileTexts(t *testing.T) {
	const hostile = `</script></pre></textarea>"'><script>window.owned=1</script><img src=x onerror="window.owned=1"><b class=owned>owned</b>`
	s := serve(t)
	chat, _ := json.Marshal(map[string]any{"model": hostile, "messages": []any{map[string]any{"role": hostile, "content": hostile}}})
	answer, _ := json.Marshal(map[string]any{"choices": []any{map[string]any{"message": map[string]any{"content": hostile}}}})
	attributes := []string{"subject", "/" + hostile, "correlationid", "javascript:owned=1//" + hostile}
	for _, name := range []string{"inferenceservicename", "namespace", "component", "revision", "clientrequestid", "team", "genairequestmodel", "genairesponsemodel", "genaifinishreasons", "statuscode", "durationms"} {
		attributes = append(attributes, name, hostile)
	}
	now := time.Now()
	s.add(event("request", 1, now, string(chat), attributes...), event("response", 1, now, string(answer), attributes...),
		event("request", 2, now, hostile, append(attributes, "correlationid", "two")...),
		event("failure", 2, now, hostile, append(attributes, "correlationid", "two", "omitted", hostile)...))

	ctx := browse(t)
	do(t, ctx, chromedp.Navigate(s.url+"/?token="+token))
	// The page loads some parts of the list later.
	visited, left := make(map[string]bool), []string{s.url + "/", s.url + "/figures?_by=team", s.url + "/values/team"}
	for len(left) > 0 && len(visited) < 50 {
		address := left[0]
		left = left[1:]
		if visited[address] || !strings.HasPrefix(address, s.url) || strings.HasSuffix(address, "/request") || strings.HasSuffix(address, "/response") {
			continue
		}
		visited[address] = true
		do(t, ctx, chromedp.Navigate(address))
		if evaluate[bool](t, ctx, `window.owned !== undefined || document.querySelector(".owned") !== null`) {
			t.Errorf("a text is obeyed at %s", address)
		}
		links := evaluate[[]string](t, ctx, `[...document.links].map(link => link.href)`)
		for _, link := range links {
			if !strings.HasPrefix(link, s.url) {
				t.Errorf("a link leads to %s", link)
			}
			if strings.HasPrefix(link, s.url+"/?") { // There are very many filters.
				left = append(left, link)
			} else {
				left = slices.Insert(left, 0, link)
			}
		}
	}
	if len(visited) < 15 {
		t.Errorf("only %d pages were visited", len(visited))
	}
}

// TestNewExchangesAppear without a reload: the question at once, and then its answer. Paused, the list stays.
func TestNewExchangesAppear(t *testing.T) {
	s := serve(t)
	ctx := browse(t)
	do(t, ctx, chromedp.Navigate(s.url+"/?token="+token))
	now := time.Now()
	s.add(event("request", 1, now, `{"messages":[{"role":"user","content":"Why is the sky blue?"}]}`))
	do(t, ctx, chromedp.WaitVisible(`//a[text()="Why is the sky blue?"]`), chromedp.Focus(chromedp.CSS(".question")))
	s.add(event("response", 1, now.Add(time.Second), `{"choices":[{"message":{"content":"Because of Rayleigh."}}]}`, "statuscode", "200"))
	do(t, ctx, chromedp.WaitVisible(`//p[text()="Because of Rayleigh."]`))
	if focused := evaluate[string](t, ctx, `document.activeElement.textContent`); focused != "Why is the sky blue?" {
		t.Errorf("the focus moved to %q", focused)
	}

	do(t, ctx, chromedp.Click(chromedp.ID("pause")), chromedp.WaitVisible(`//span[text()="Paused"]`))
	s.add(event("request", 2, now, `{"prompt":"Are you there?"}`, "subject", "/v1/completions"))
	do(t, ctx, chromedp.Sleep(3*time.Second))
	if evaluate[bool](t, ctx, `document.body.textContent.includes("Are you there?")`) {
		t.Error("the list changed although it was paused")
	}
	do(t, ctx, chromedp.Click(chromedp.ID("pause")), chromedp.WaitVisible(`//a[text()="Are you there?"]`))
	for _, loaded := range evaluate[[]string](t, ctx, `performance.getEntriesByType("resource").map(entry => entry.name)`) {
		if !strings.HasPrefix(loaded, s.url) {
			t.Errorf("the page loads %s", loaded)
		}
	}
}

// TestSendAgain sends a request to another model, in a real browser: its own rules about the origin hold, too.
func TestSendAgain(t *testing.T) {
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "another answer") }))
	defer model.Close()
	s := serve(t)
	now := time.Now()
	s.add(event("request", 1, now, `{"prompt":"One"}`, "subject", "/v1/completions"), event("response", 1, now, `{}`, "statuscode", "200"))
	ctx := browse(t)
	do(t, ctx, chromedp.Navigate(s.url+"/?token="+token))
	open(t, ctx, "a.question")
	open(t, ctx, "a.button")
	do(t, ctx, chromedp.SetValue(`//input[@name="to"]`, model.URL))
	follow(t, ctx, `//button[text()="Send"]`)
	do(t, ctx, chromedp.WaitVisible(`//ins[text()="another answer"]`))
}

// TestTheFilterOffersWhatExists, takes any other text, and is in the address.
func TestTheFilterOffersWhatExists(t *testing.T) {
	s := serve(t)
	now := time.Now()
	for i, team := range []string{"risk", "risk", "search"} {
		s.add(event("request", i+1, now, `{"prompt":"`+team+`"}`, "subject", "/v1/completions", "team", team), event("response", i+1, now, `{}`, "team", team, "statuscode", "200"))
	}
	ctx := browse(t)
	do(t, ctx, chromedp.Navigate(s.url+"/?token="+token), chromedp.Click(`//summary[text()="team"]`), chromedp.WaitVisible(`//a[starts-with(text(), "search")]`))
	if offered := evaluate[string](t, ctx, `document.querySelector("[open] ul").innerText.replace(/\s+/g, " ")`); offered != "any risk 2 search 1" {
		t.Errorf("the page offers %q", offered)
	}
	follow(t, ctx, `//a[starts-with(text(), "risk")]`)
	do(t, ctx, chromedp.WaitVisible(`//a[text()="risk"]`))
	if address := evaluate[string](t, ctx, `location.search`); address != "?team=risk" || evaluate[bool](t, ctx, `document.querySelector("#exchanges").innerText.includes("search")`) {
		t.Errorf("the address has %s, and the list another team", address)
	}
	do(t, ctx, chromedp.Click(`//summary[starts-with(text(), "model")]`))
	if _, err := chromedp.RunResponse(ctx, chromedp.SendKeys(`//input[@name="model"]`, "llama"+kb.Enter)); err != nil {
		t.Fatal(err)
	}
	if address := evaluate[string](t, ctx, `location.search`); address != "?model=llama&team=risk" {
		t.Errorf("the address has %s", address)
	}
}

// TestABarLeadsToItsTime, and a table has the same numbers for who sees no bars.
func TestABarLeadsToItsTime(t *testing.T) {
	s := serve(t)
	now := time.Now()
	for i, ago := range []time.Duration{5 * time.Hour, 5 * time.Hour, time.Minute} {
		at := now.Add(-ago)
		s.add(event("request", i+1, at, `{"prompt":"Hello"}`), event("failure", i+1, at.Add(time.Second), `{}`, "statuscode", "503", "durationms", "400"))
	}
	ctx := browse(t)
	do(t, ctx, chromedp.Navigate(s.url+"/?token="+token), chromedp.WaitVisible(`//summary[text()="As a table"]`), chromedp.Click(`//summary[text()="As a table"]`))
	if numbers := evaluate[string](t, ctx, `[...document.querySelectorAll("#figures tbody tr")].map(row => [...row.cells].slice(1, 3).map(cell => cell.innerText)).join(" ")`); numbers != "2,2 1,1" {
		t.Errorf("the table has %q", numbers)
	}
	follow(t, ctx, chromedp.CSS("#figures .steps a"))
	if shown := evaluate[int](t, ctx, `document.querySelectorAll(".question").length`); shown != 2 {
		t.Errorf("a bar of 2 requests leads to %d", shown)
	}
}

// TestTheKeyboardAlone finds a failure, reads it raw, and copies it.
func TestTheKeyboardAlone(t *testing.T) {
	s := serve(t)
	now := time.Now()
	s.add(event("request", 1, now, `{"prompt":"One"}`), event("response", 1, now, `{}`, "statuscode", "200"),
		event("request", 2, now, `{"prompt":"Two"}`, "subject", "/v1/completions"), event("failure", 2, now, `{}`, "statuscode", "503"))
	ctx := browse(t)
	do(t, ctx, chromedp.Navigate(s.url+"/?token="+token))
	// tabTo presses the tab key until an element with a text has the focus.
	tabTo := func(text string) {
		t.Helper()
		for range 60 {
			do(t, ctx, chromedp.KeyEvent(kb.Tab))
			if strings.TrimSpace(evaluate[string](t, ctx, `document.activeElement.name || document.activeElement.textContent`)) == text {
				return
			}
		}
		t.Fatalf("the tab key doesn't reach %q", text)
	}
	tabTo("status")
	do(t, ctx, chromedp.KeyEvent(kb.Enter), chromedp.WaitVisible(`//a[starts-with(text(), "503")]`))
	tabTo("503 1")
	do(t, ctx, chromedp.KeyEvent(kb.Enter), chromedp.WaitVisible(`//a[text()="Clear"]`))
	tabTo("Two")
	do(t, ctx, chromedp.KeyEvent(kb.Enter), chromedp.WaitVisible(`//h1[contains(., "503")]`))
	tabTo("Raw")
	do(t, ctx, chromedp.KeyEvent(kb.Enter), chromedp.WaitVisible(`//a[text()="Raw" and @aria-current]`))
	tabTo("Send again")
	do(t, ctx, chromedp.KeyEvent(kb.Enter), chromedp.WaitVisible(`//h1[text()="Send again"]`))
	tabTo("Copy")
	do(t, ctx, chromedp.KeyEvent(kb.Enter), chromedp.WaitVisible(`//div[h2]/button[text()!="Copy"]`))
}

// TestTheAnswerIsInView, however long the question is, and however much there is to know.
func TestTheAnswerIsInView(t *testing.T) {
	s := serve(t)
	image := "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="
	content, _ := json.Marshal(strings.Repeat("Is this line a part of the question?\n\n", 300))
	now := time.Now()
	attributes := []string{"statuscode", "200"}
	for i := range 30 {
		attributes = append(attributes, fmt.Sprint("attribute", i), "value")
	}
	s.add(event("request", 1, now, `{"tools":[`+strings.Repeat(`{"name":"a"},`, 50)+`{"name":"b"}],"messages":[`+strings.Repeat(`{"role":"assistant","content":"Before"},`, 50)+
		`{"role":"user","content":`+string(content)+`,"images":[`+strings.Repeat(`"`+image+`",`, 20)+`"`+image+`"]}]}`),
		event("response", 1, now, `{"choices":[{"message":{"content":"It is."}}]}`, attributes...))
	ctx := browse(t)
	do(t, ctx, chromedp.EmulateViewport(1280, 800), chromedp.Navigate(s.url+"/?token="+token))
	open(t, ctx, "a.question")
	if bottom := evaluate[float64](t, ctx, `[...document.querySelectorAll("p")].find(p => p.textContent === "It is.").getBoundingClientRect().bottom`); bottom > 800 {
		t.Errorf("the answer ends %v pixels below the top", bottom)
	}
}

// TestTimesAreInTheReadersZone, also in a list that follows new exchanges. Without scripts they are in UTC.
func TestTimesAreInTheReadersZone(t *testing.T) {
	s := serve(t)
	at := time.Date(2026, 12, 20, 20, 0, 0, 0, time.UTC)
	s.add(event("request", 1, at, `{"prompt":"One"}`, "subject", "/v1/completions"), event("response", 1, at, `{}`, "statuscode", "200"))
	ctx := browse(t)
	emulate(t, ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Kolkata"})
	times := func() string {
		return evaluate[string](t, ctx, `[...document.querySelectorAll("time")].map(time => time.textContent).join()`)
	}
	do(t, ctx, chromedp.Navigate(s.url+"/?token="+token), chromedp.WaitVisible(`//a[text()="One"]`))
	s.add(event("request", 2, at, `{"prompt":"Two"}`, "subject", "/v1/completions"))
	do(t, ctx, chromedp.WaitVisible(`//a[text()="Two"]`))
	if list := times(); strings.Count(list, "1:30:00") != 2 || strings.Contains(list, "UTC") {
		t.Errorf("the times of the list are %s", list)
	}
	open(t, ctx, "a.question")
	if one := times(); !strings.Contains(one, "1:30:00") || !strings.Contains(one, "GMT+5:30") {
		t.Errorf("the time is %s", one)
	}
	emulate(t, ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
	do(t, ctx, chromedp.Reload())
	if one := times(); !strings.Contains(one, "20:00:00 UTC") {
		t.Errorf("without scripts the time is %s", one)
	}
}
