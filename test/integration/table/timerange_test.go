/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

// addFailures adds a failed request for each time.
func (s *testServer) addFailures(times ...time.Time) {
	for i, at := range times {
		s.addEvents(
			newEvent("request", i+1, at, `{"prompt":"Hello"}`),
			newEvent("failure", i+1, at.Add(time.Second), `{}`, "statuscode", "503", "durationms", "400"),
		)
	}
}

// newBrowserIn returns a browser in a time zone, which has logged in.
func newBrowserIn(t *testing.T, server *testServer, zone string) *browser {
	b := newBrowser(t)
	sendCommand(b, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: zone})
	// A script of another site could not log in.
	b.navigate(server.url)
	b.navigateWithoutCookie(server.loginURL(), zone)
	return b
}

// navigateWithoutCookie waits until the page has loaded itself again for the browser's time zone. chromedp's own wait
// can miss that load.
func (b *browser) navigateWithoutCookie(url, zone string) {
	b.t.Helper()
	evaluate[bool](b, fmt.Sprintf(`window.isPreviousPage = true; location.assign(%q); true`, url))
	b.waitUntil(fmt.Sprintf(`!window.isPreviousPage && document.readyState === "complete" &&
		document.querySelector("#range").dataset.zone === %q`, zone))
}

// chooseRange fills the calendars of the picker, with times such as 2026-12-21T14:00.
func (b *browser) chooseRange(since, until string) {
	b.t.Helper()
	b.run(chromedp.Click(chromedp.CSS("#range summary")))
	b.run(chromedp.SetValue(chromedp.CSS("#range [name=since]"), since))
	b.run(chromedp.SetValue(chromedp.CSS("#range [name=until]"), until))
	clickAndWaitForLoad(b, chromedp.CSS("#range button"))
}

// mouse sends an event to the first chart, at a share of its width.
func (b *browser) mouse(event input.DispatchMouseEventType, share float64) {
	b.t.Helper()
	b.waitUntil(`document.querySelector(".u-over")?.clientWidth > 0`)
	point := evaluate[[]float64](b, fmt.Sprintf(`(box => [box.left + %v * box.width, box.top + box.height / 2])(
		document.querySelector(".u-over").getBoundingClientRect())`, share))
	sendCommand(b, input.DispatchMouseEvent,
		input.DispatchMouseEventParams{Type: event, X: point[0], Y: point[1], Button: "left", ClickCount: 1})
}

func TestRangeSurvivesTabsAndTimeZones(t *testing.T) {
	tokyo := time.FixedZone("JST", 9*60*60)
	now := time.Now().In(tokyo)
	start := time.Date(now.Year(), now.Month(), now.Day()-1, 14, 0, 0, 0, tokyo)
	server := newTestServer(t)
	server.addFailures(start.Add(-time.Minute), start, start.Add(9*time.Minute), start.Add(10*time.Minute))

	b := newBrowserIn(t, server, "Asia/Tokyo")
	b.chooseRange(start.Format("2006-01-02T")+"14:00", start.Format("2006-01-02T")+"14:10")
	link := evaluate[string](b, `location.href`)
	for _, tab := range []string{"Usage", "Features", "Replays", "Requests"} {
		clickAndWaitForLoad(b, fmt.Sprintf(`//header/nav/a[text()=%q]`, tab))
		b.assertText("#range summary", "14:00 – 14:10", "Asia/Tokyo")
	}
	if got := b.rowCount(); got != 2 {
		t.Errorf("got %d rows, want 2", got)
	}

	typist := newBrowserIn(t, server, "Asia/Tokyo")
	typist.run(chromedp.Click(chromedp.CSS("#range summary")))
	typist.waitUntil(`document.activeElement.name === "time"`)
	typist.pressKeys("yesterday 14:00 to 14:10\r")
	typist.waitUntil(fmt.Sprintf(`location.href === %q`, link))

	colleague := newBrowserIn(t, server, "America/Lima")
	evaluate[string](colleague, `document.cookie = "sidenote-time-zone=; path=/; max-age=0"`)
	colleague.navigateWithoutCookie(link, "America/Lima")
	colleague.assertText("#range summary", "00:00 – 00:10")
	if got := colleague.rowCount(); got != 2 {
		t.Errorf("in another time zone: got %d rows, want 2", got)
	}
}

func TestChartsShowTooltipsAndZoom(t *testing.T) {
	// The range is from 09:00 to 10:00 in Lima.
	start := time.Now().UTC().Truncate(24 * time.Hour).Add(-10 * time.Hour)
	server := newTestServer(t)
	server.addFailures(start.Add(15*time.Minute), start.Add(15*time.Minute), start.Add(45*time.Minute))
	query := "?since=" + start.Format(time.RFC3339) + "&until=" + start.Add(time.Hour).Format(time.RFC3339)
	b := newBrowserIn(t, server, "America/Lima")

	for _, path := range []string{"/usage", "/"} {
		b.navigate(server.url + path + query)
		b.mouse("mouseMoved", 15.5/60)
		b.waitUntil(`document.querySelector(".tooltip").checkVisibility()`)
		b.assertText(".tooltip", "09:15", "09:16", "GMT-5")
		b.assertText(".tooltip b", "2")

		b.mouse("mousePressed", 10.5/60)
		b.mouse("mouseMoved", 19.5/60)
		b.mouse("mouseReleased", 19.5/60)
		b.waitUntil(`document.querySelector("#range summary").innerText.includes("09:10 – 09:20") &&
			document.readyState === "complete" && location.pathname === "` + path + `"`)
	}
	if got := b.rowCount(); got != 2 {
		t.Errorf("after the zoom: got %d rows, want 2", got)
	}

	b.waitForCharts()
	b.run(chromedp.Click(chromedp.CSS(".chart-table summary")))
	b.assertText(".chart-table tbody", "09:15:00", "2\t2")

	// A click zooms in on one step.
	b.mouse("mousePressed", 0.51)
	b.mouse("mouseReleased", 0.51)
	b.waitUntil(`document.querySelector("#range summary").innerText.includes("09:15:00 – 09:15:15")`)
}

func TestChartsFollowRefreshesColorsAndSize(t *testing.T) {
	const canvas = `document.querySelector("time-chart canvas")`
	server := newTestServer(t)
	server.addFailures(time.Now().Add(-time.Hour))
	b := newBrowser(t)
	b.navigate(server.loginURL())
	b.waitUntil(canvas + `?.clientWidth > 0`)
	assertRedraws := func(change func()) {
		t.Helper()
		evaluate[string](b, `window.image = `+canvas+`.toDataURL()`)
		change()
		b.waitUntil(canvas + `.toDataURL() !== window.image && document.querySelectorAll("canvas").length === 1`)
	}

	assertRedraws(func() {
		server.addEvents(newEvent("request", 2, time.Now().Add(-5*time.Hour), `{"prompt":"Hello"}`))
		evaluate[bool](b, `htmx.ajax("GET", "/charts", {target: "#charts", swap: "innerMorph"}); true`)
	})
	b.assertText(".chart .total", "2")
	assertRedraws(func() {
		dark := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: "dark"}}
		sendCommand(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: dark})
	})
	assertRedraws(func() {
		sendCommand(b, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{Width: 900, Height: 800})
	})
}
