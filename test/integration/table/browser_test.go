/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// rowLinkSelector selects the link in each row of the list of exchanges. The link's text is the exchange's input.
const rowLinkSelector = "a.row-input"

const (
	// waitTimeout bounds each action in the browser, and asserts no speed. Without a bound, a click on a missing element
	// would wait until go test kills the whole suite.
	waitTimeout  = time.Minute
	pollInterval = 5 * time.Millisecond
)

// browser is a headless Chromium. Its methods fail the test on error.
type browser struct {
	t   testing.TB
	ctx context.Context
}

// newBrowser starts the Chromium in $CHROMIUM or on the PATH.
func newBrowser(t testing.TB) *browser {
	t.Helper()
	path := os.Getenv("CHROMIUM")
	if path == "" {
		var err error
		path, err = exec.LookPath("chromium")
		if err != nil {
			t.Fatal("Chromium is not on the PATH: install it, or set the environment variable CHROMIUM")
		}
	}

	opts := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path),
		chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-component-update", true),
		chromedp.WindowSize(1280, 900),
	)
	if os.Geteuid() == 0 {
		opts = append(opts, chromedp.NoSandbox)
	}

	allocatorCtx, cancelAllocator := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), opts...)
	t.Cleanup(cancelAllocator)
	ctx, cancel := chromedp.NewContext(allocatorCtx)
	t.Cleanup(cancel)
	// Chromium ends with the context of the first action, so that context must have no timeout.
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("start Chromium: %v", err)
	}
	b := &browser{t: t, ctx: ctx}
	t.Cleanup(b.checkLayout)
	return b
}

func (b *browser) run(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if _, err := tryAction(b, chromedp.Steps(actions...)); err != nil {
		b.t.Fatal(err)
	}
}

func (b *browser) navigate(url string) {
	b.t.Helper()
	b.loadPage(chromedp.Navigate(url))
}

// loadPage runs an action that leaves the current page, and waits until the next one has loaded. chromedp's own wait
// sometimes ends while the previous page is still there, or before the next one is parsed.
func (b *browser) loadPage(action chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	const isLoaded = `window.isPreviousPage === undefined && document.readyState === "complete"`

	b.checkLayout()
	evaluate[bool](b, `window.isPreviousPage = true`)
	b.run(action)
	b.waitUntil(isLoaded)
}

// waitUntil waits until a JavaScript expression is true, also across page loads.
func (b *browser) waitUntil(expression string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	for {
		// The evaluation fails if the page is replaced at that moment.
		if isTrue, _ := chromedp.Run(ctx, chromedp.Evaluate[bool](expression)); isTrue {
			return
		}
		select {
		case <-ctx.Done():
			b.t.Fatalf("wait until %s: %v", expression, ctx.Err())
		case <-time.After(pollInterval):
		}
	}
}

// navigateToLink navigates to the target of the first link that matches a CSS selector.
func (b *browser) navigateToLink(selector string) {
	b.t.Helper()
	b.navigate(evaluate[string](b, `document.querySelector("`+selector+`").href`))
}

// waitVisible waits until the element at an XPath is visible.
func (b *browser) waitVisible(xpath string) {
	b.t.Helper()
	if _, err := tryAction(b, chromedp.WaitVisible(xpath)); err != nil {
		b.t.Fatalf("wait until %s is visible: %v", xpath, err)
	}
}

// waitForCharts waits for the charts of a list. They load after the page, and can move what is below them from under
// a click.
func (b *browser) waitForCharts() {
	b.t.Helper()
	b.waitUntil(`document.querySelector("#charts")?.childElementCount > 0`)
}

// pressKeys presses keys one after another.
func (b *browser) pressKeys(keys ...string) {
	b.t.Helper()
	for _, key := range keys {
		b.run(chromedp.KeyEvent(key))
	}
}

// answerDialog runs an action that opens a dialog of the browser, and accepts or dismisses that.
func (b *browser) answerDialog(action chromedp.Action[chromedp.Void], accept bool) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	dialogs := chromedp.Events(ctx, page.JavascriptDialogOpening)
	// The action can last until the dialog is closed.
	done := make(chan error, 1)
	go func() { done <- chromedp.Do(ctx, action) }()
	for _, err := range dialogs {
		if err == nil {
			_, err = chromedp.Call(ctx, page.HandleJavaScriptDialog, page.HandleJavaScriptDialogParams{Accept: accept})
		}
		if err := errors.Join(err, <-done); err != nil {
			b.t.Fatalf("answer a dialog: %v", err)
		}
		return
	}
	b.t.Fatal("no dialog has opened")
}

// expandDetails opens every <details> element on the page.
func (b *browser) expandDetails() {
	b.t.Helper()
	evaluate[bool](b, `document.querySelectorAll("details").forEach(details => details.open = true); true`)
}

// rowCount returns the number of rows in the list of exchanges.
func (b *browser) rowCount() int {
	b.t.Helper()
	return evaluate[int](b, `document.querySelectorAll("`+rowLinkSelector+`").length`)
}

// The following helpers are functions because methods cannot have type parameters.

// tryAction returns the result of an action, or an error after waitTimeout.
func tryAction[T any](b *browser, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	return chromedp.Run(ctx, action)
}

// clickAndWaitForLoad clicks an element that navigates to another page, and waits until that page has loaded.
func clickAndWaitForLoad[S chromedp.Selectable](b *browser, selector S) {
	b.t.Helper()
	b.loadPage(chromedp.Click(selector))
}

// evaluate runs JavaScript in the page and returns the value of its last expression.
func evaluate[T any](b *browser, script string) T {
	b.t.Helper()
	value, err := tryAction(b, chromedp.Evaluate[T](script))
	if err != nil {
		b.t.Fatal(err)
	}
	return value
}

// sendCommand sends a Chrome DevTools Protocol command, for example to emulate a color scheme.
func sendCommand[P any](b *browser, command cdp.Command[P, cdp.Empty], params P) {
	b.t.Helper()
	b.run(chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, command, params)
		return err
	}))
}
