/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"flag"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

var screenshotDir = flag.String("screenshots", "", "`directory` in which TestScreenshots saves the images of the docs")

// TestScreenshots makes the images for the README and the guides: from "sidenote dev --demo", and from generated
// requests to a classifier and of three teams.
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
	b.run(chromedp.EmulateViewport(1440, 1170))
	b.openInPanel(chromedp.Click(`//a[starts-with(text(), "The kettle from order 1042")]`))
	b.saveScreenshot("panel.png", 1440, 1170)

	b.navigate(runURL + "&search=" + wrongAmount)
	b.saveScreenshot("agent-run.png", 976, 1225)

	clickAndWaitForLoad(b, `//a[text()="Compare with another model"]`)
	b.typeInto("input[name=model]", shopmodel.Careful)
	b.run(chromedp.Click(`//button[text()="Send"]`))
	b.waitUntil(`location.pathname.startsWith("/replay/") && document.readyState === "complete"`)
	clickAndWaitForLoad(b, chromedp.CSS(rowLinkSelector))
	b.saveScreenshot("replay.png", 1100, 720)

	demoURL := "http://" + dev.uiURL.Host
	b.navigate(demoURL + "/models")
	b.saveScreenshot("models.png", 1200, 510)
	b.navigate(demoURL + "/usage")
	b.saveScreenshot("usage.png", 1200, 1010)
	b.navigate(demoURL + "/usage?service=finder")
	clickAndWaitForLoad(b, `//a[normalize-space(.)="Compare Revisions"]`)
	b.saveScreenshot("canary.png", 1200, 1240)

	b.navigate(startTeamUI(t, dev.binary, "support") + "/usage?since=30d")
	b.saveScreenshot("team-ui.png", 1200, 700)

	classifier := newTestServer(t)
	classifier.addEvents(churnEvents(time.Now())...)
	b.navigate(classifier.loginURL())
	b.navigate(classifier.url + "/features")
	b.saveScreenshot("features.png", 1100, 875)
}

// startTeamUI runs a table server with the usageEvents, and returns the URL of a proxy that has logged in a member of
// the team.
func startTeamUI(t *testing.T, binary, team string) string {
	recorded := newTestServer(t)
	recorded.addEvents(usageEvents(time.Now())...)
	recorded.flush()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(recorded.dir)); err != nil {
		t.Fatal(err)
	}

	placeholder := httptest.NewServer(nil)
	address := placeholder.Listener.Addr().String()
	placeholder.Close()
	server := exec.CommandContext(t.Context(), binary, "table", "--dir", dir, "--listen=127.0.0.1:0",
		"--ui-address=127.0.0.1:0", "--team-by=team", "--team-ui-address", address, "--team-proxy=127.0.0.1",
		"--team-plain-groups")
	server.Stderr = t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })
	agenttest.Eventually(t, "the team UI", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})

	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: address})
		r.Out.Header.Set("X-Forwarded-Groups", team)
	}})
	t.Cleanup(proxy.Close)
	return proxy.URL
}

// saveScreenshot saves the top of the page. The size is in CSS pixels.
func (b *browser) saveScreenshot(name string, width, height int64) {
	b.t.Helper()
	sendCommand(b, emulation.SetScrollbarsHidden, emulation.SetScrollbarsHiddenParams{Hidden: true})
	sendCommand(b, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
		Width: width, Height: height, DeviceScaleFactor: 1.5,
	})
	evaluate[bool](b, `document.documentElement.style.scrollbarGutter = "auto"; scrollTo(0, 0); true`)
	image, err := tryAction(b, chromedp.CaptureScreenshot())
	if err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(*screenshotDir, name), image, 0o600); err != nil {
		b.t.Fatal(err)
	}
}
