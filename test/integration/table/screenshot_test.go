/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

var screenshotDir = flag.String("screenshots", "", "`directory` in which TestScreenshots saves the images of the docs")

// TestScreenshots makes the images for the README and the guides: from "sidenote dev --demo", and from generated
// requests to a classifier.
func TestScreenshots(t *testing.T) {
	if *screenshotDir == "" {
		t.Skip("run make screenshots")
	}
	dev := startDev(t, "--demo")
	b := newBrowser(t)
	b.navigate(dev.uiURL.String())
	b.waitForCharts()
	b.saveScreenshot("web-ui.png", 1200, 780)

	runURL := evaluate[string](b, `[...document.querySelectorAll(".exchanges tbody tr")]
		.find(row => row.innerText.includes("kettle")).querySelector("`+rowLinkSelector+`").href`)
	b.navigate(runURL + "&search=" + wrongAmount)
	b.saveScreenshot("agent-run.png", 976, 1150)

	modelsURL := *dev.uiURL
	modelsURL.Path, modelsURL.RawQuery = "/models", ""
	b.navigate(modelsURL.String())
	b.saveScreenshot("models.png", 1200, 500)

	classifier := newTestServer(t)
	classifier.addEvents(churnEvents(time.Now())...)
	b.navigate(classifier.loginURL())
	b.navigate(classifier.url + "/features")
	b.saveScreenshot("features.png", 1100, 875)
}

// saveScreenshot saves the top of the page. The size is in CSS pixels.
func (b *browser) saveScreenshot(name string, width, height int64) {
	b.t.Helper()
	sendCommand(b, emulation.SetScrollbarsHidden, emulation.SetScrollbarsHiddenParams{Hidden: true})
	sendCommand(b, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
		Width: width, Height: height, DeviceScaleFactor: 1.5,
	})
	evaluate[bool](b, `document.documentElement.style.scrollbarGutter = "auto"; scrollTo(0, 0); true`)
	image, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	if err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(*screenshotDir, name), image, 0o600); err != nil {
		b.t.Fatal(err)
	}
}
