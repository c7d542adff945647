/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// testProxy contains the address from which httptest's requests come.
var testProxy = netip.MustParsePrefix("192.0.2.0/24")

// newTeamClient encodes the groups as OAuth2 Proxy does, unless the options ask for plain groups.
func newTeamClient(t *testing.T, store *memoryStore, options web.TeamOptions, groups ...string) client {
	options.Now = fixedClock
	options.Hosts = []string{"Example.com:8443"}
	var values []string
	for _, group := range groups {
		if !options.PlainGroups {
			group = "Basic " + base64.StdEncoding.EncodeToString([]byte(group+":unused"))
		}
		values = append(values, group)
	}
	header := http.Header{"X-Forwarded-Groups": {strings.Join(values, ",")}}
	return client{t: t, handler: web.NewForTeams(store, options), header: header}
}

// newTeamStore has two turns for each team. They share a service, a user, a session, and even a conversation ID, as
// forged files could. Each team has its own word.
func newTeamStore(teamBy string) *memoryStore {
	store := newStore()
	for team, word := range map[string]string{"risk": "blue", "sales": "secret", "legal": "green"} {
		for range 2 {
			x := newTurn(len(store.rows), "shared", word, word)
			x.UserID, x.SessionID, x.TraceID = "u", "s", "t"
			x.Metadata = map[string]string{"word": word, word + "only": "true"}
			if teamBy == "" {
				x.Namespace = team
			} else {
				x.Metadata[teamBy] = team
			}
			store.rows = append(store.rows, x)
		}
	}
	return store
}

// TestTeamsSeeOnlyTheirOwnExchanges follows every link of a user's pages, and tries the links of another team.
func TestTeamsSeeOnlyTheirOwnExchanges(t *testing.T) {
	const (
		linkPattern = `(?:href|hx-get|src)="(/[^"]*)"`
		maxPages    = 200
	)
	isBlue := func(x *table.Exchange) bool { return x.Input == "blue" }
	const guid = "8f2b6c1e-0d3a-4b7e-9c55-1a2b3c4d5e6f"
	for name, tc := range map[string]struct {
		options    web.TeamOptions
		teamField  string
		salesGroup string
		groups     []string
	}{
		"namespaces": {teamField: "namespace", salesGroup: "sales", groups: []string{"risk", "other", "legal", "*"}},
		"an attribute": {
			options: web.TeamOptions{TeamBy: "team"}, teamField: "team", salesGroup: "sales",
			groups: []string{"risk", "other", "legal"},
		},
		"a mapping": {
			options: web.TeamOptions{TeamsByGroup: map[string][]string{
				guid: {"risk", "legal"}, "cn=sales,ou=groups": {"sales"}, "auditors": {web.AllTeams},
			}},
			teamField: "namespace", salesGroup: "cn=sales,ou=groups", groups: []string{guid, "sales", "cn=sales", "*"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			options, teamField := tc.options, tc.teamField
			options.Proxy = testProxy
			store := newTeamStore(options.TeamBy)
			sales := newTeamClient(t, store, options, tc.salesGroup)
			user := newTeamClient(t, store, options, tc.groups...)

			sales.get("/").assertContains("secret", "2 requests")
			user.get("/conversation/shared").assertContains("blue", "green", "4 requests")
			assertEqual(t, "requests in the charts", user.get("/charts").find(`class="total">([^<]*)`), "4")
			assertEqual(t, "rows for another team's word", user.get("/?text=secret").rowInputs(), nil)

			user.get(pathOf(store.rows[slices.IndexFunc(store.rows, isBlue)])).assertContains(" of 4<")

			queue := []string{"/", "/models", "/?" + teamField + "=sales", "/?secre=1", "/values/word", "/charts?_tokens_by=word"}
			queue = append(queue, "/conversation/shared/download.html", "/conversation/shared/download.json")
			for _, x := range store.rows {
				queue = append(queue, pathOf(x), pathOf(x)+"/request", pathOf(x)+"/response")
			}
			isVisited := make(map[string]bool)
			for ; len(queue) > 0 && len(isVisited) < maxPages; queue = queue[1:] {
				if target := queue[0]; !isVisited[target] && !strings.HasPrefix(target, "/static/") {
					isVisited[target] = true
					p := user.do(http.MethodGet, target, nil)
					p.assertLacks("secret", "/resend", "/replays", "/models/losses")
					assertEqual(t, "Cache-Control of "+target, p.header.Get("Cache-Control"), "no-store")
					queue = append(queue, p.findAll(linkPattern)...)
				}
			}
			assertEqual(t, "visited pages", len(isVisited), maxPages)
		})
	}
}

func TestAuditorReadsAllTeamsAndNothingElse(t *testing.T) {
	store := newTeamStore("team")
	store.rows = append(store.rows, newChat(9, "without a team", "ok"))
	options := web.TeamOptions{TeamBy: "team", Proxy: testProxy, TeamsByGroup: map[string][]string{"audit": {web.AllTeams}}}
	auditor := newTeamClient(t, store, options, "audit")

	auditor.get("/conversation/shared").assertContains("blue", "secret", "green")
	auditor.get("/").assertContains("without a team")
	auditor.do(http.MethodGet, "/replays", nil).assertStatus(http.StatusNotFound)
	store.err = errors.New("cannot list the bucket takeover")
	auditor.do(http.MethodGet, "/", nil).assertLacks("takeover")
}

func TestEmptyPageNamesTheGroups(t *testing.T) {
	options := web.TeamOptions{Proxy: testProxy, TeamsByGroup: map[string][]string{"risk": {"risk"}}}
	p := newTeamClient(t, newTeamStore(""), options, "/risk", "<b>").get("/")
	p.assertContains("No requests yet", "<code>/risk</code>", "<code>&lt;b&gt;</code>", "you see: none")
}

func TestTeamUIUnderAPath(t *testing.T) {
	external := url.URL{Scheme: "https", Host: "ML.example.org:8443", Path: "/ml/logs/"}
	c := newTeamClient(t, newTeamStore(""), web.TeamOptions{Proxy: testProxy, ExternalURL: external}, "risk")
	c.header.Set("X-Forwarded-Prefix", "/forged")
	c.header.Set("Cookie", "sidenote-time-zone=UTC")

	c.get("http://ml.example.org/ml/logs/").assertContains(`href="/ml/logs/static/app.css"`)
	for _, outside := range []string{"/", "/static/app.css", "/ml/logsusage"} {
		p := c.do(http.MethodGet, outside, nil)
		p.assertStatus(http.StatusNotFound)
		p.assertContains("under /ml/logs/")
	}
	for target, want := range map[string]string{
		"/ml/logs":                  "/ml/logs/",
		"/ml/logs/usage?time=today": "/ml/logs/usage?",
	} {
		if got := c.do(http.MethodGet, target, nil).header.Get("Location"); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got a redirect to %q, want one to %s", target, got, want)
		}
	}
}

// A crawler reaches only the links that its data brings out.
func TestEveryLinkOfATemplateGetsThePathPrefix(t *testing.T) {
	var paths []string
	for _, pattern := range []string{"templates/*.html", "*/templates/*.html"} {
		found, err := filepath.Glob(pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("%s: got the templates %v and the error %v", pattern, found, err)
		}
		paths = append(paths, found...)
	}
	link := regexp.MustCompile(`\b(?:href|src|action|hx-get|hx-post)="([^"]*)`)
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range link.FindAllStringSubmatch(string(content), -1) {
			if !strings.HasPrefix(match[1], "{{url ") && !strings.HasPrefix(match[1], "#") {
				t.Errorf("%s: got %s, want the function url", path, match[0])
			}
		}
	}
}

func TestTeamsHaveNoOperatorRoutes(t *testing.T) {
	store := newStore(newChat(1, "input", "ok"))
	c := newTeamClient(t, store, web.TeamOptions{Proxy: testProxy}, "default")
	resendPath := pathOf(store.rows[0]) + "/resend"

	for _, target := range []string{"/replays", "/replay/a", "/models/losses", "/api/v1/exchanges", resendPath} {
		c.do(http.MethodGet, target, nil).assertStatus(http.StatusNotFound)
	}
	c.do(http.MethodGet, "/replays", nil).assertContains("web UI has replays", "All requests")
	c.do(http.MethodPost, resendPath, nil).assertStatus(http.StatusMethodNotAllowed)
}

func TestTeamsNeedTheProxyAndAGroup(t *testing.T) {
	tests := map[string]struct {
		proxy      netip.Prefix
		groups     []string
		wantStatus int
	}{
		"allowed":       {testProxy, []string{"risk"}, http.StatusOK},
		"no header":     {testProxy, nil, http.StatusForbidden},
		"blank groups":  {testProxy, []string{"", ""}, http.StatusForbidden},
		"another proxy": {netip.MustParsePrefix("10.1.2.3/32"), []string{"risk"}, http.StatusForbidden},
		"no proxy":      {netip.Prefix{}, []string{"risk"}, http.StatusForbidden},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			c := newTeamClient(t, newStore(), web.TeamOptions{Proxy: tc.proxy}, tc.groups...)
			for _, target := range []string{"/", "/static/app.js"} {
				p := c.do(http.MethodGet, target, nil)
				p.assertStatus(tc.wantStatus)
				if policy := p.header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") {
					t.Errorf("%s: got Content-Security-Policy %q", target, policy)
				}
			}
		})
	}
}

func TestGroupNamesAreExact(t *testing.T) {
	store := newTeamStore("team")
	options := web.TeamOptions{TeamBy: "team", Proxy: testProxy}
	for _, group := range []string{"x,sales", "sales,x", " sales", "sales ", "sales:x", "x,Basic c2FsZXM6eA=="} {
		p := newTeamClient(t, store, options, group, "risk").get("/")
		p.assertContains("blue")
		p.assertLacks("secret")
	}

	store.rows[0].Metadata["team"] = "a, b:c"
	assertEqual(t, "rows of an unusual team", len(newTeamClient(t, store, options, "a, b:c").get("/").rowInputs()), 1)
}

func TestPlainGroupsNeedAnOption(t *testing.T) {
	store := newTeamStore("")
	c := newTeamClient(t, store, web.TeamOptions{Proxy: testProxy})
	for _, header := range []string{"sales", "x,sales", "x,Basic c2FsZXM6eA==", "c2FsZXM6eA==", "Basic c2FsZXM="} {
		c.header.Set("X-Forwarded-Groups", header)
		p := c.do(http.MethodGet, "/", nil)
		p.assertStatus(http.StatusForbidden)
		p.assertContains("basicAuthPassword")
	}

	plain := web.TeamOptions{Proxy: testProxy, PlainGroups: true}
	newTeamClient(t, store, plain, "x", " sales").get("/").assertContains("secret")
	newTeamClient(t, store, plain, " ", "").do(http.MethodGet, "/", nil).assertStatus(http.StatusForbidden)
}

func TestTeamsNeedAKnownHost(t *testing.T) {
	c := newTeamClient(t, newTeamStore(""), web.TeamOptions{Proxy: testProxy}, "sales")
	c.get("http://example.com/").assertContains("secret")
	c.get("http://EXAMPLE.com:443/").assertContains("secret")
	c.get("http://127.0.0.1:9090/").assertContains("secret")

	p := c.do(http.MethodGet, "http://rebound.example.org/", nil)
	p.assertStatus(http.StatusForbidden)
	p.assertLacks("secret")
}

func TestTeamsSeeFailuresWithoutDetails(t *testing.T) {
	logCore, logs := observer.New(zap.ErrorLevel)
	store := newStore(newTurn(1, "c", "input", "ok"))
	c := newTeamClient(t, store, web.TeamOptions{Proxy: testProxy, Logger: zap.New(logCore)}, "default")
	targets := []string{"/", "/charts", "/values/model", "/conversation/c", "/exchange/1-a"}
	assertNoDetails := func() {
		t.Helper()
		for _, target := range targets {
			p := c.do(http.MethodGet, target, nil)
			p.assertContains("ask the operator")
			p.assertLacks("takeover")
		}
	}

	store.unreadable = []*table.UnreadableError{{File: "sales.takeover.parquet", Reason: "corrupt"}}
	assertNoDetails()

	logs.TakeAll()
	store.err = errors.New("cannot list sales.takeover")
	assertNoDetails()
	assertEqual(t, "errors that the operator can read", strings.Count(fmt.Sprint(logs.All()), "takeover"), len(targets))
}

func TestTeamWithoutMemoryIsToldToRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budgetBytes = 400 << 20
		budget := membudget.New(budgetBytes, nil)
		ctx, _ := budget.Open(t.Context(), membudget.Read, "risk")
		if err := membudget.Reserve(ctx, budgetBytes); err != nil {
			t.Fatal(err)
		}
		proxy := netip.MustParsePrefix("0.0.0.0/0")
		ui := web.NewForTeams(newTeamStore(""), web.TeamOptions{Proxy: proxy, PlainGroups: true, Budget: budget})

		for _, tc := range []struct {
			team, path string
			want       int
		}{
			{team: "risk", path: "/", want: http.StatusServiceUnavailable},
			{team: "risk", path: "/static/app.css", want: http.StatusOK},
			{team: "sales", path: "/", want: http.StatusOK},
		} {
			r := httptest.NewRequest(http.MethodGet, "http://localhost"+tc.path, nil)
			r.Header.Set("X-Forwarded-Groups", tc.team)
			w := httptest.NewRecorder()
			ui.ServeHTTP(w, r)
			asksToRetry := w.Header().Get("Retry-After") != "" && strings.Contains(w.Body.String(), "busy")
			if w.Code != tc.want || asksToRetry != (tc.want != http.StatusOK) {
				t.Errorf("response to %s for %s = %d %v, want %d", tc.team, tc.path, w.Code, w.Header(), tc.want)
			}
		}
	})
}
