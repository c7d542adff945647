/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"testing"

	"github.com/chromedp/chromedp"
)

// layoutWidths are a desktop's and a phone's, in CSS pixels.
var layoutWidths = []int64{1280, 390}

// listLayoutFaults evaluates to what is broken in the layout of a page. A chart follows a new width some frames later.
const listLayoutFaults = `(async () => {
	function find() {
		const faults = [], root = document.documentElement;

		const ids = [...document.querySelectorAll("[id]")].map(element => element.id);
		for (const id of new Set(ids.filter((id, i) => ids.indexOf(id) < i))) faults.push("the ID " + id + " is repeated");

		if (root.scrollWidth > root.clientWidth) faults.push("the page is " + root.scrollWidth + " px wide");

		const margins = 72; // A card may take this much on both sides together.
		for (const table of document.querySelectorAll("table")) {
			const page = table.closest("#panel, main");
			if (!page || !table.checkVisibility()) continue;
			const padding = parseFloat(getComputedStyle(page).paddingLeft) + parseFloat(getComputedStyle(page).paddingRight);
			for (let frame = table; frame !== page; frame = frame.parentElement) {
				const isCut = getComputedStyle(frame).overflowX !== "visible" && frame.scrollWidth > frame.clientWidth + 1;
				// The table would fit into the page, or its frame is narrower than it could be.
				const hasRoom = frame.scrollWidth <= page.clientWidth - padding - margins ||
					frame.offsetWidth < frame.parentElement.clientWidth - margins;
				if (isCut && hasRoom && !frame.closest(".visually-hidden")) {
					faults.push("a table in ." + frame.className + " shows " + frame.clientWidth + " of " + frame.scrollWidth + " px");
				}
			}
		}
		return faults;
	}
	for (let frames = 0; frames < 30 && find().length > 0; frames++) await new Promise(requestAnimationFrame);
	return find().map(fault => location.pathname + location.search + ": " + fault);
})()`

// checkLayout checks the current page at each of layoutWidths. The browser calls it before it leaves a page, so it sees
// every page with its charts and its panel.
func (b *browser) checkLayout() {
	b.t.Helper()
	if _, isBenchmark := b.t.(*testing.B); isBenchmark {
		return
	}
	view := evaluate[[]int64](b, `window.scrollBeforeCheck = scrollY; [innerWidth, innerHeight]`)
	widths := layoutWidths
	if evaluate[bool](b, `document.querySelector("#panel:not([hidden])") !== null`) {
		widths = widths[:1] // A phone has no panel, and would load the panel's page instead.
	}
	for _, width := range widths {
		b.run(chromedp.EmulateViewport(width, view[1]))
		faults, err := tryAction(b, chromedp.Evaluate[[]string](listLayoutFaults, chromedp.EvalAwaitPromise))
		if err != nil {
			b.t.Fatalf("check the layout: %v", err)
		}
		for _, fault := range faults {
			b.t.Errorf("at a width of %d px, %s", width, fault)
		}
	}
	b.run(chromedp.EmulateViewport(view[0], view[1]))
	evaluate[bool](b, `scrollTo(0, scrollBeforeCheck); true`)
}
