/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// The refund for a kettle in the recording, and what it should have been. A tool returned the price in cents.
const (
	wrongAmount = "4990"
	rightAmount = "49.9"
)

// TestDebugAgentAndShareResult follows docs/table/recipes.md with the mouse and the keyboard: it finds the tool result
// that caused a wrong refund, compares two models, and opens the downloaded files as a colleague would.
//
// The requests were recorded from pydantic-ai and LangGraph by test/integration/neighbours. The models are scripted,
// because no model that is small enough for a test calls tools reliably.
func TestDebugAgentAndShareResult(t *testing.T) {
	model := agenttest.Serve(t, shopmodel.Server{})
	dev := startDev(t, "--target=http://127.0.0.1:"+model.Port())
	dev.sendRecording("testdata/agent_requests.jsonl")

	b := newBrowser(t)
	b.navigate(dev.uiURL.String())

	// A search for the amount leads to the tool's result.
	b.typeInto("input[type=search]", wrongAmount)
	b.loadPage(chromedp.KeyEvent(kb.Enter))
	b.waitForCharts()
	// Which other rows match is left open, because a random ID can contain the same digits.
	row := "#" + evaluate[string](b, `[...document.querySelectorAll(".exchanges tbody tr")]
		.find(row => row.innerText.includes('"price"'))?.id ?? "row-with-the-price"`)
	b.assertText(row+" .row-snippet", "tool result", `"price":`+wrongAmount)
	b.assertText(row+" .row-snippet mark", wrongAmount)
	b.openInPanel(chromedp.Click(chromedp.CSS(row + " " + rowLinkSelector)))
	b.assertText("#match", wrongAmount)

	// The run opens at that result, which is beside its call.
	b.openInPanel(chromedp.Click(`//a[text()="Conversation"]`))
	b.assertText("#panel .tool-result mark", wrongAmount)
	clickAndWaitForLoad(b, `//a[text()="Open as a page"]`)
	b.assertText(":target .tool-result mark", wrongAmount)
	assertShowsCause(b)
	runFile := b.downloadHTML()

	// The other model refunds the right amount.
	clickAndWaitForLoad(b, `//a[text()="Compare with another model"]`)
	b.typeInto("input[name=model]", shopmodel.Careful)
	b.run(chromedp.Click(`//button[text()="Send"]`))
	// A page with the progress comes first.
	b.waitUntil(`location.pathname.startsWith("/replay/") && document.readyState === "complete"`)
	b.assertText("h1", "shop-a → shop-b: 1 of 5 changed")
	clickAndWaitForLoad(b, chromedp.CSS(rowLinkSelector))
	assertShowsComparison(b)
	comparisonFile := b.downloadHTML()

	// The colleague has neither the server nor its token.
	dev.stop()
	token := dev.uiURL.Query().Get("token")
	if token == "" {
		t.Fatalf("got the URL %s, want one with a token", dev.uiURL)
	}
	for _, path := range []string{runFile, comparisonFile} {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, private := range []string{token, dev.uiURL.Host} {
			if bytes.Contains(content, []byte(private)) {
				t.Errorf("%s contains %q", filepath.Base(path), private)
			}
		}
	}
	b.openOffline(runFile)
	assertShowsCause(b)
	b.openOffline(comparisonFile)
	assertShowsComparison(b)
}

// assertShowsCause checks the page of the kettle's conversation.
func assertShowsCause(b *browser) {
	b.t.Helper()
	b.assertText("#turn-1", "The kettle from order 1042", "get_order", "ask_policy", "search_handbook")
	b.assertText("#turn-2 .tool-head", "get_price", "KET-7")
	b.assertText("#turn-2 .tool-result", wrongAmount, "legacy")
	b.assertText("#turn-3 .tool-head", "issue_refund", wrongAmount)
	b.assertText("#turn-4 .output", "I have refunded €"+wrongAmount)
}

// assertShowsComparison checks that the first comparison on the page has both refunds, and what led to them.
func assertShowsComparison(b *browser) {
	b.t.Helper()
	b.assertText(".compared-input", "The kettle from order 1042", "get_price", `"price":`+wrongAmount)
	b.assertText(".compared-output:has(del)", shopmodel.Careless, "issue_refund", wrongAmount)
	b.assertText(".compared-output:has(ins)", shopmodel.Careful, "issue_refund", rightAmount)
}

// assertText checks the visible text of the first element that matches a CSS selector. Folded text does not count.
func (b *browser) assertText(selector string, wantParts ...string) {
	b.t.Helper()
	got := evaluate[string](b, fmt.Sprintf(
		`(element => element?.checkVisibility() ? element.innerText : "")(document.querySelector(%q))`, selector))
	for _, want := range wantParts {
		if !strings.Contains(got, want) {
			page := evaluate[string](b, `document.body.innerText`)
			b.t.Fatalf("%s: got the text %q, want %q in it. The page says:\n%s", selector, got, want, page)
		}
	}
}

// typeInto clicks the input that matches a CSS selector, and types text.
func (b *browser) typeInto(selector, text string) {
	b.t.Helper()
	b.run(chromedp.Click(chromedp.CSS(selector)))
	b.pressKeys(text)
}

// downloadHTML clicks the page's download button, and returns the path of the complete file.
func (b *browser) downloadHTML() string {
	b.t.Helper()
	dir := b.t.TempDir()
	sendCommand(b, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{
		Behavior:     cdpbrowser.SetDownloadBehaviorBehaviorAllow,
		DownloadPath: dir,
	})
	b.run(chromedp.Click(`//a[text()="Download HTML"]`))

	var path string
	agenttest.Eventually(b.t, "a complete HTML file", func() bool {
		paths, _ := filepath.Glob(filepath.Join(dir, "*.html"))
		if len(paths) == 0 {
			return false
		}
		path = paths[0]
		content, _ := os.ReadFile(path)
		return bytes.Contains(content, []byte("</html>"))
	})
	return path
}

// openOffline opens a file, and checks that it is styled, requests nothing, and links to nothing but itself.
func (b *browser) openOffline(path string) {
	b.t.Helper()
	// Otherwise, a request of the previous page could be counted.
	b.navigate("about:blank")
	var mu sync.Mutex
	var requested []string
	err := chromedp.Listen(b.ctx, func(event any) {
		if sent, ok := event.(*network.EventRequestWillBeSent); ok && !strings.HasPrefix(sent.Request.URL, "data:") {
			mu.Lock()
			defer mu.Unlock()
			requested = append(requested, sent.Request.URL)
		}
	})
	if err != nil {
		b.t.Fatal(err)
	}

	fileURL := (&url.URL{Scheme: "file", Path: path}).String()
	b.navigate(fileURL)
	if !evaluate[bool](b, `document.styleSheets.length > 0 && document.scripts.length === 0`) {
		b.t.Errorf("%s: got no style sheet or a script", fileURL)
	}
	links := evaluate[[]string](b, `[...document.querySelectorAll("[href], [src], [action]")]
		.filter(element => !element.getAttribute("href")?.startsWith("#")).map(element => element.outerHTML)`)
	if len(links) > 0 {
		b.t.Errorf("%s: got references %q, want none", fileURL, links)
	}

	mu.Lock()
	defer mu.Unlock()
	if !slices.Equal(requested, []string{fileURL}) {
		b.t.Errorf("got requests for %q, want only %s", requested, fileURL)
	}
}

// devProcess is a running "sidenote dev".
type devProcess struct {
	t      *testing.T
	binary string
	// uiURL includes the access token.
	uiURL    *url.URL
	agentURL string
	// stop ends the process and waits for it. It can be called more than once.
	stop func()
}

// startDev builds the sidenote command, and runs it with --target=URL or --demo until the end of the test.
func startDev(t *testing.T, modelFlag string) *devProcess {
	t.Helper()
	dev := &devProcess{t: t, binary: filepath.Join(t.TempDir(), "sidenote")}
	build := exec.CommandContext(t.Context(), "go", "-C", "../../..", "build", "-o", dev.binary, "./cmd/sidenote")
	// Like the other targets of the Makefile, whose build cache this shares.
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build sidenote: %v: %s", err, output)
	}

	var output agenttest.SyncBuffer
	cmd := exec.Command(dev.binary, "dev", modelFlag, "--port", "0", "--ui-port", "0")
	cmd.Stdout = &output
	cmd.Stderr = &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	dev.stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); err != nil {
			t.Errorf("sidenote dev: %v: %s", err, output.String())
		}
	})
	t.Cleanup(dev.stop)

	printedURLs := regexp.MustCompile(`(?s)Web UI: (\S+).*?(?:instead:|curl) (http://[\d.:]+)[/\s]`)
	var match []string
	agenttest.Eventually(t, "the URLs of sidenote dev", func() bool {
		match = printedURLs.FindStringSubmatch(output.String())
		return match != nil
	})
	var err error
	if dev.uiURL, err = url.Parse(match[1]); err != nil {
		t.Fatal(err)
	}
	dev.agentURL = match[2]
	return dev
}

// sendRecording sends the requests in a file of agenttest.RecordedRequest, and waits until the table has all responses.
func (d *devProcess) sendRecording(path string) {
	d.t.Helper()
	recording, err := os.ReadFile(path)
	if err != nil {
		d.t.Fatal(err)
	}
	count := 0
	for line := range bytes.Lines(recording) {
		var recorded agenttest.RecordedRequest
		if err := json.Unmarshal(line, &recorded); err != nil {
			d.t.Fatal(err)
		}
		d.send(recorded)
		count++
	}

	agenttest.Eventually(d.t, "all responses in the table", func() bool {
		args := []string{"find", "--from", d.uiURL.String(), "--where", "status=200", "--limit", "0", "-o", "json"}
		output, err := exec.CommandContext(d.t.Context(), d.binary, args...).Output()
		if err != nil {
			d.t.Fatalf("sidenote find: %v", err)
		}
		return bytes.Count(output, []byte("\n")) == count
	})
}

func (d *devProcess) send(recorded agenttest.RecordedRequest) {
	d.t.Helper()
	body := bytes.NewReader(recorded.Body)
	req, err := http.NewRequestWithContext(d.t.Context(), http.MethodPost, d.agentURL+chatPath, body)
	if err != nil {
		d.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Traceparent", recorded.Traceparent)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		d.t.Fatal(err)
	}
	defer resp.Body.Close()
	if answer := agenttest.ReadAll(d.t, resp); resp.StatusCode != http.StatusOK {
		d.t.Fatalf("got status %d, want 200: %s", resp.StatusCode, answer)
	}
}
