/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
)

const teamPath = "/ml/sidenote/"

// listen returns a listener on a free port of the loopback interface.
func (s *testServer) listen() net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	return listener
}

// serve serves until the test ends.
func (s *testServer) serve(listeners server.Listeners) {
	done := make(chan error, 1)
	go func() { done <- s.server.Serve(s.t.Context(), listeners) }()
	s.t.Cleanup(func() { <-done })
}

// serveTeamUI serves the team UI behind a proxy that has logged in a member of a group, and returns the UI's URL. Any
// request outside teamPath fails the test, because it would reach another application of the host.
func (s *testServer) serveTeamUI(group string) string {
	proxy := httptest.NewUnstartedServer(nil)
	external := url.URL{Scheme: "http", Host: proxy.Listener.Addr().String(), Path: teamPath}
	listeners := server.Listeners{
		Events: s.listen(), UI: s.listen(), TeamUI: s.listen(),
		TeamProxy: netip.MustParsePrefix("127.0.0.1/32"), TeamURL: external,
		PlainGroups: true, TeamsByGroup: map[string][]string{"developers": {"default"}},
	}
	s.serve(listeners)

	// Like nginx by default, the proxy does not pass the Host header on.
	proxy.Config.Handler = &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		// The browser asks for an icon if the test opens a fragment as a page.
		if !strings.HasPrefix(r.In.URL.Path, teamPath) && r.In.URL.Path != "/favicon.ico" {
			s.t.Errorf("got a request for %s from %s, want all under %s", r.In.URL, r.In.Referer(), teamPath)
		}
		r.SetURL(&url.URL{Scheme: "http", Host: listeners.TeamUI.Addr().String()})
		r.Out.Header.Set("X-Forwarded-Groups", group)
	}}
	proxy.Start()
	s.t.Cleanup(proxy.Close)
	return external.String()
}

func TestTeamUIUnderAPath(t *testing.T) {
	tableServer := newTestServer(t)
	home := tableServer.serveTeamUI("developers")
	b := newBrowser(t)

	// An empty page names the groups, until a live update brings a row.
	const showsGroups = `document.getElementById("membership").checkVisibility()`
	b.navigate(home)
	b.waitUntil(showsGroups + ` && document.body.innerText.includes("developers")`)
	tableServer.addQuestions(1001, 1002)
	b.waitVisible(`//a[text()="Question 1002"]`)
	b.waitUntil("!" + showsGroups)

	// The panel keeps the address under the path.
	b.navigate(home)
	b.waitForCharts()
	b.openInPanel(chromedp.Click(questionLink(1001)))
	b.waitForQuestion(1001)
	address := evaluate[string](b, `location.href`)
	b.navigate(address)
	b.waitForQuestion(1001)
	if !strings.HasPrefix(address, home+"?") {
		t.Errorf("got the address %s with an open panel, want one of the list at %s", address, home)
	}

	// Follow each kind of link once: links are of one kind if they differ only in IDs or parameters.
	tableServer.addEvents(usageEvents(time.Now())...)
	const listLinks = `[...document.querySelectorAll("a[href], form, [hx-get]")]
		.map(element => new URL(element.href ?? element.action ?? element.getAttribute("hx-get"), location).href)`
	isVisited := make(map[string]bool)
	var downloads int
	for queue := []string{home}; len(queue) > 0; queue = queue[1:] {
		target, err := url.Parse(queue[0])
		if err != nil || !strings.HasPrefix(queue[0], home) {
			t.Fatalf("got a link to %s, want all under %s", queue[0], home)
		}
		kind := idInPath.ReplaceAllString(target.Path, "$1")
		if isVisited[kind] {
			continue
		}
		isVisited[kind] = true

		response, err := http.Get(queue[0])
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		// Chats have no rows of features, so that link shows the error page.
		if response.StatusCode != http.StatusOK && !strings.HasSuffix(kind, "/download/rows") {
			t.Errorf("%s: got status %d", target, response.StatusCode)
		}
		if response.Header.Get("Content-Disposition") != "" {
			downloads++
			continue
		}
		b.navigate(queue[0])
		queue = append(queue, evaluate[[]string](b, listLinks)...)
	}
	if downloads < 4 {
		t.Errorf("got %d kinds of downloads, want those of the list, a body, a conversation and usage: %v", downloads, isVisited)
	}
}

var idInPath = regexp.MustCompile(`(/exchange|/conversation)/[^/]+`)
