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
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// newEchoModel returns the URL of a model that responds with each request, and the bodies that it receives.
func newEchoModel(t *testing.T) (string, <-chan string) {
	bodies := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		_, _ = w.Write(body)
	}))
	t.Cleanup(server.Close)
	return server.URL, bodies
}

// TestSendAgainKeepsTheBytes uses a real browser, because a text area rewrites line breaks.
func TestSendAgainKeepsTheBytes(t *testing.T) {
	modelURL, received := newEchoModel(t)
	server := newTestServer(t)
	b := newBrowser(t)
	b.navigate(server.loginURL())

	bodies := []string{`{"a":[1,2],"b":"<&>\u00e9"}`, "\r\na,\tb\r\n\ufeff\x1b\u0085\r\n", "a\r\nb\nc\rd\x00"}
	start := time.Now().Add(-time.Minute)
	for i, body := range bodies {
		at := start.Add(time.Duration(i) * time.Second)
		server.addEvents(
			newEvent("request", i+1, at, body, "subject", "/invocations"),
			newEvent("response", i+1, at, `{}`, "statuscode", "200"),
		)
		b.navigate(server.url)
		b.navigateToLink(rowLinkSelector)
		clickAndWaitForLoad(b, `//a[text()="Send again"]`)
		b.run(chromedp.SetValue(`//input[@name="url"]`, modelURL))
		clickAndWaitForLoad(b, `//button[text()="Send"]`)

		if len(received) != 1 {
			t.Fatalf("%q: the model received %d requests, want 1", body, len(received))
		}
		if got := <-received; got != body {
			t.Errorf("the model received %q, want %q", got, body)
		}
	}
}

// TestCompareFromTheList follows the form to the results, which an erasure then drops.
func TestCompareFromTheList(t *testing.T) {
	modelURL, _ := newEchoModel(t)
	server := newTestServer(t)
	for i, name := range []string{"Erika", "Max"} {
		server.addEvents(
			newEvent("request", i+1, time.Now(), `{"model":"a","name":"`+name+`"}`, "subject", "/invocations"),
			newEvent("response", i+1, time.Now(), `{"name":"Dr. `+name+`"}`, "statuscode", "200"),
		)
	}
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.waitForCharts()
	clickAndWaitForLoad(b, `//a[text()="Compare with another model"]`)
	b.run(chromedp.SetValue(`//input[@name="url"]`, modelURL))
	b.run(chromedp.SendKeys(`//input[@name="api_key"]`, "secret"), chromedp.SendKeys(`//input[@name="model"]`, "it's"))

	want := "sidenote replay --from " + server.url + " --since 24h --to " + modelURL + ` --as-model 'it'\''s'`
	if got := evaluate[string](b, `document.getElementById("command").textContent`); got != want {
		t.Errorf("got the command %q, want %q", got, want)
	}

	b.run(chromedp.Click(`//button[text()="Send"]`))
	// The page with the progress replaces itself.
	b.waitUntil(`location.pathname.startsWith("/replay/") && document.readyState === "complete"`)
	b.waitVisible(`//h1[contains(., "2 of 2 changed")]`)

	if _, err := server.table.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: "Dr. Erika"}}); err != nil {
		t.Fatal(err)
	}
	for _, suffix := range []string{"", "/download.html", "/download.json"} {
		script := `fetch(location.pathname + "` + suffix + `").then(response => response.text())`
		text, err := tryAction(b, chromedp.Evaluate[string](script, chromedp.EvalAwaitPromise))
		if err != nil || strings.Contains(text, "Erika") || !strings.Contains(text, "replay not found") {
			t.Errorf("%q: got error %v, want a page that says that the replay is gone:\n%s", suffix, err, text)
		}
	}
}

func TestCompareCountsSkippedRequests(t *testing.T) {
	modelURL, _ := newEchoModel(t)
	server, b := openQuestions(t, 1, "/")
	for n := 2; n <= 3; n++ {
		server.addEvents(
			newEvent("request", n, time.Now(), `{"prompt":"Hi"}`, "subject", completionsPath, "sidenoteredacted", "data"),
			newEvent("response", n, time.Now(), `{}`, "statuscode", "200"),
		)
	}
	b.navigate(server.url + "/compare")
	b.waitForText(".lead", "Sends 1 of 3 recorded requests")
	b.run(chromedp.SetValue(`//input[@name="url"]`, modelURL))
	clickAndWaitForLoad(b, `//button[text()="Send"]`)
	b.waitForText("h1", "2 skipped")
	b.waitForText("main", "2 of 3 requests were skipped")
}
