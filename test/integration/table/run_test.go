/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// TestRunIsAccessible runs axe-core on the run of an agent, on one of its requests, and on its download, which must
// have its style without the server.
func TestRunIsAccessible(t *testing.T) {
	const (
		question = `{"role":"system","content":"Be brief"},{"role":"user","content":"Refund it"}`
		calls    = `{"role":"assistant","reasoning_content":"Look first","tool_calls":[
			{"id":"1","function":{"name":"read","arguments":"{}"}},
			{"id":"2","function":{"name":"ask","arguments":"{}"}}]}`
		subAgent = `{"messages":[{"role":"user","content":"Policy?"}]}`
		envelope = `{"tools":[{"name":"read","description":"Reads"}],"messages":[`
	)
	history := question + "," + calls + `,{"role":"tool","tool_call_id":"1","content":"` +
		strings.Repeat(`A line\n`, 20) + `needle"}`
	exchanges := []struct{ request, kind, response string }{
		{envelope + question + `]}`, "response", `{"choices":[{"message":` + calls + `}]}`},
		{subAgent, "response", `{"choices":[{"message":{"content":"Yes"}}]}`},
		{envelope + history + `]}`, "failure", `{"error":{"message":"Busy"}}`},
		{envelope + history + `]}`, "response", `{"choices":[{"message":{"content":"Done"}}]}`},
	}
	server := newTestServer(t)
	start := time.Now().Add(-time.Minute)
	attributes := []string{
		"subject", chatPath, "statuscode", "200", "durationms", "400",
		"traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
	}
	for i, x := range exchanges {
		timestamp := start.Add(time.Duration(i) * time.Second)
		server.addEvents(
			newEvent("request", i+1, timestamp, x.request, attributes...),
			newEvent(x.kind, i+1, timestamp, x.response, attributes...),
		)
	}

	axeSource := installAxe(t)
	b := newBrowser(t)
	b.navigate(server.loginURL())
	runURL := evaluate[string](b, `document.querySelector("`+rowLinkSelector+`").href`)
	b.navigate(runURL + "&search=needle#match")
	b.waitVisible(`//li[@id="turn-1"]//mark[@id="match"]`)
	b.waitVisible(`//li[@id="turn-1"]//span[starts-with(., "Policy?")]`)
	assertNoAxeViolations(b, axeSource, "run")

	file, err := tryAction(b, chromedp.Evaluate[string](
		`fetch(document.querySelector("a[download]").href).then(response => response.text())`,
		chromedp.EvalAwaitPromise))
	if err != nil {
		t.Fatal(err)
	}
	b.navigateToLink("#turn-2 .turn-meta a")
	b.waitVisible(`//b[.="Turn 2 of 3"]`)
	assertNoAxeViolations(b, axeSource, "request of a run")

	path := filepath.Join(t.TempDir(), "run.html")
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	b.navigate("file://" + path)
	if got := evaluate[string](b, `getComputedStyle(document.querySelector(".turns")).listStyleType`); got != "none" {
		t.Errorf("got the list style %q in the download, want none: its policy blocks its style sheet", got)
	}
	assertNoAxeViolations(b, axeSource, "download of a run")
}
