/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// TestAccessibility runs axe-core on every kind of page in the web UI, in the light and the dark color scheme.
func TestAccessibility(t *testing.T) {
	axeSource := installAxe(t)
	replayTarget := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"choices":[{"message":{"content":"# Two"}}]}`)
	}))
	defer replayTarget.Close()

	server := newTestServer(t)
	server.addEvents(accessibilityEvents(time.Now())...)
	replayName := saveReplay(t, server, replayTarget.URL)
	b := newBrowser(t)
	b.navigate(server.loginURL())

	paths := []string{
		"/", "/?team=risk", "/?team=none", "/models", "/models/losses", "/replays", "/exchange/none",
		"/replay/" + replayName, "/compare",
		"/?_sort=-request_bytes&status!=200", "/?staus!=200", "/?search=risk",
	}
	rowPaths := evaluate[[]string](b, `[...document.querySelectorAll("`+rowLinkSelector+`")]
		.map(link => link.pathname)`)
	for _, path := range rowPaths {
		paths = append(paths, path)
		if strings.HasPrefix(path, "/exchange/") {
			paths = append(paths, path+"?_format=raw", path+"/resend")
		}
	}
	// Twelve fixed pages, one conversation, and three pages for each of three exchanges.
	const wantPages = 12 + 1 + 3*3
	if len(paths) != wantPages {
		t.Fatalf("got %d pages, want %d: %v", len(paths), wantPages, paths)
	}

	for _, path := range rowPaths {
		b.navigate(server.url + "/?_open=" + path)
		b.waitUntil(isPanelLoaded)
		b.waitForCharts()
		assertNoAxeViolations(b, axeSource, "panel with "+path)
	}
	for _, path := range paths {
		b.navigate(server.url + path)
		assertNoAxeViolations(b, axeSource, path)
	}

	// The last page is the replay form of an exchange. Submitting it shows a diff of the responses.
	b.run(chromedp.SetValue(`//input[@name="url"]`, replayTarget.URL))
	clickAndWaitForLoad(b, `//button[text()="Send"]`)
	b.run(chromedp.WaitVisible(chromedp.CSS("ins")))
	assertNoAxeViolations(b, axeSource, "resent request")

	b.navigate(server.url + "/replay/" + replayName)
	b.navigateToLink(rowLinkSelector)
	b.run(chromedp.WaitVisible(chromedp.CSS("ins")))
	assertNoAxeViolations(b, axeSource, "replay result")

	// So far the only prediction has failed.
	b.navigate(server.url + "/features")
	assertNoAxeViolations(b, axeSource, "features without a comparison")
	server.addEvents(churnEvents(time.Now())...)
	b.navigate(server.url + "/features")
	assertNoAxeViolations(b, axeSource, "features")
	b.navigateToLink(featureLinkSelector)
	assertNoAxeViolations(b, axeSource, "requests behind a feature")

	usageServer := newTestServer(t)
	usageServer.addEvents(usageEvents(time.Now())...)
	usageServer.addScoredConversation()
	b.navigate(usageServer.loginURL())
	b.navigate(usageServer.url + "/usage?_by=revision&since=30d")
	assertNoAxeViolations(b, axeSource, "usage")

	b.navigate(usageServer.url + "/?score.Relevance-v2=0.25")
	assertNoAxeViolations(b, axeSource, "list with scores")
	b.navigateToLink(rowLinkSelector)
	for _, thumb := range []string{".up", ".down"} {
		b.run(chromedp.Click(chromedp.CSS(thumb)), chromedp.WaitVisible(chromedp.CSS(thumb+"[aria-pressed=true]")))
		assertNoAxeViolations(b, axeSource, "scores with the thumb "+thumb)
		b.navigate(usageServer.url + "/?score.Relevance-v2=0.25")
		b.waitForCharts()
		b.openInPanel(chromedp.Click(chromedp.CSS(rowLinkSelector)))
		assertNoAxeViolations(b, axeSource, "list and panel with the thumb "+thumb)
		b.navigateToLink(rowLinkSelector)
	}
}

// saveReplay replays the successful exchanges to a model, and returns the name of the replay.
func saveReplay(t *testing.T, server *testServer, modelURL string) string {
	t.Helper()
	target, err := url.Parse(modelURL)
	if err != nil {
		t.Fatal(err)
	}
	replayer := replay.New(replay.Options{Target: replay.Endpoint{URL: target}})

	var builder replay.ReportBuilder
	query := table.Query{Filter: table.Filter{Where: map[string][]string{"status": {"200"}}}, OldestFirst: true}
	results := func(yield func(*table.Exchange, error) bool) {
		for result, err := range replayer.Run(t.Context(), server.table.Select(t.Context(), query)) {
			if err == nil {
				builder.Add(result)
			}
			if !yield(result.Replayed, err) {
				return
			}
		}
	}
	loginURL, err := url.Parse(server.loginURL())
	if err != nil {
		t.Fatal(err)
	}
	name, err := api.NewClient(loginURL).SaveReplay(t.Context(), results, func() []byte {
		report, _ := json.Marshal(builder.Summary())
		return report
	})
	if err != nil {
		t.Fatalf("save replay: %v", err)
	}
	return name
}

// accessibilityEvents returns a chat with Markdown, a failed prediction, a failed chat, and a session of two requests.
func accessibilityEvents(now time.Time) []*cloudevents.Event {
	// The newlines are escaped for JSON.
	markdown := "# One\\n### Two\\n`code`, **bold**, [a link](https://example.com) and ~~none~~\\n\\n" +
		"|a|b|\\n|-|-|\\n|1|2|\\n\\n" +
		"> quoted\\n\\n" +
		"```\\n" + strings.Repeat("a very long line of code, ", 4) + "a very long line of code\\n```"
	markdownRequest := `{"temperature":0.5,"tools":[{"name":"search","description":"Finds"}],"messages":[` +
		`{"role":"system","content":"Be brief"},{"role":"user","content":"` + markdown + markdown + `"}]}`
	markdownResponse := `{"choices":[{"message":{"content":"` + markdown + `"}}]}`
	chatRequest := func(content string) string {
		return `{"messages":[{"role":"user","content":"` + content + `"}]}`
	}

	return []*cloudevents.Event{
		newEvent("request", 1, now, markdownRequest, "subject", chatPath, "team", "risk"),
		newEvent("response", 1, now, markdownResponse, "statuscode", "200", "durationms", "400",
			"genairesponsemodel", "llama", "genaifinishreasons", "length"),

		newEvent("request", 2, now, `{"instances":[[1,2]]}`, "subject", "/v1/models/m:predict"),
		newEvent("failure", 2, now, `{"error":"no"}`, "statuscode", "503"),

		newEvent("request", 3, now, chatRequest("Hello"), "subject", chatPath),
		newEvent("failure", 3, now, `{"error":{"message":"no"}}`, "statuscode", "503"),

		newEvent("request", 4, now, chatRequest("Hello"), "subject", chatPath, "sessionid", "one"),
		newEvent("request", 5, now, chatRequest("Hello?"), "subject", chatPath, "sessionid", "one"),
	}
}

// installAxe installs the accessibility checker axe-core with npm and returns its JavaScript source.
func installAxe(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "npm", "install",
		"--prefix", dir, "--no-audit", "--no-fund", "--ignore-scripts", "axe-core@4.14.1")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("failed to install axe-core: %v\n%s", err, output)
	}

	source, err := os.ReadFile(filepath.Join(dir, "node_modules", "axe-core", "axe.min.js"))
	if err != nil {
		t.Fatal(err)
	}
	return string(source)
}

// assertNoAxeViolations checks the browser's current page in both color schemes.
func assertNoAxeViolations(b *browser, axeSource, pageName string) {
	b.t.Helper()
	const listViolations = `axe.run().then(results => results.violations.flatMap(
		rule => rule.nodes.map(node => rule.id + ": " + node.html + " " + node.failureSummary)))`

	b.expandDetails()
	evaluate[bool](b, axeSource+"; true")

	for _, colorScheme := range []string{"light", "dark"} {
		sendCommand(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: colorScheme}},
		})
		violations, err := tryAction(b, chromedp.Evaluate[[]string](listViolations, chromedp.EvalAwaitPromise))
		if err != nil {
			b.t.Fatalf("run axe-core: %v", err)
		}
		for _, violation := range violations {
			b.t.Errorf("%s, %s scheme: %s", pageName, colorScheme, violation)
		}
	}
	// An open menu would take the next click.
	evaluate[bool](b, `document.querySelectorAll("details[name]").forEach(menu => menu.open = false); true`)
}
