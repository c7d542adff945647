/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page_test

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
)

// TestATeamSeesItsOwn follows every address that the page of a team has, and tries those of another team.
func TestATeamSeesItsOwn(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	for name, by := range map[string]string{"namespaces": "", "an attribute": "team"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			// A file is finished as soon as it is written.
			opened, err := table.Open(table.Options{Dir: dir, Files: table.Directory(dir), FileBytes: 1, Now: time.Now, Logger: zap.NewNop()})
			if err != nil {
				t.Fatal(err)
			}
			defer opened.Close()
			attribute := "namespace"
			if by != "" {
				attribute = by
			}
			// They share a service, a user and a session.
			add := func(team, word string) {
				for _, kind := range []string{"request", "response"} {
					if err := opened.Add(event(kind, map[string]string{
						"correlationid": "of-" + team, attribute: team, "inferenceservicename": "my-model", "userid": "u", "sessionid": "s", "word": word,
					}, "application/json", []byte(`{"instances":["`+word+`"]}`))); err != nil {
						t.Fatal(err)
					}
				}
			}
			add("risk", "blue")
			add("sales", "secret")
			add("legal", "green")
			server := httptest.NewServer(page.ForTeams(page.Options{Table: opened, Logger: zap.NewNop()}, by, netip.MustParsePrefix("127.0.0.0/8")))
			defer server.Close()
			as := func(groups string) func(*http.Request) {
				return func(r *http.Request) { r.Header.Set("X-Forwarded-Groups", groups) }
			}
			addresses := regexp.MustCompile(`(?:href|hx-get|src)="(/[^"]*)"`)
			for _, where := range []string{"in the store", "in files"} {
				_, all := get(t, server.URL, as("sales"))
				if !strings.Contains(all, "secret") {
					t.Fatalf("%s, a team doesn't see its own: %s", where, all)
				}
				for groups, want := range map[string]string{"sales": ">1<", "risk, legal": ">2<"} {
					if _, figures := get(t, server.URL+"/figures", as(groups)); !strings.Contains(figures, `Requests</span><span class="figure"`+want) {
						t.Errorf("%s, the figures of %s: %.200s", where, groups, figures)
					}
				}
				open := []string{"/", "/values/namespace", "/values/" + attribute, "/values/word", "/?" + attribute + "=sales", "/?text=secret", "/figures?_by=word", "/exchanges.jsonl", "/count", "/replays", "/complete"}
				for _, found := range addresses.FindAllStringSubmatch(all, -1) {
					open = append(open, html.UnescapeString(found[1]))
				}
				seen, blue, green := make(map[string]bool), false, false
				for len(open) > 0 && len(seen) < 300 {
					address := open[0]
					open = open[1:]
					if seen[address] || strings.HasPrefix(address, "/static/") {
						continue
					}
					seen[address] = true
					status, body := get(t, server.URL+address, as("risk, legal"))
					// The form repeats what it was asked for.
					if strings.Contains(strings.ReplaceAll(body, "secret\"", ""), "secret") && !strings.Contains(address, "secret") || strings.Contains(body, "of-sales") {
						t.Errorf("%s, %s shows another team's: %d %s", where, address, status, body)
					}
					blue, green = blue || strings.Contains(body, "blue"), green || strings.Contains(body, "green")
					for _, found := range addresses.FindAllStringSubmatch(body, -1) {
						if next := html.UnescapeString(found[1]); !slices.Contains(open, next) {
							open = append(open, next)
						}
					}
				}
				if !blue || !green {
					t.Errorf("%s, a user of two teams doesn't see both", where)
				}
				if err := opened.Write(t.Context(), true); err != nil {
					t.Fatal(err)
				}
			}
			// A damaged file of another team isn't named either.
			if err := table.Directory(dir).Write(t.Context(), table.File{Name: time.Now().UTC().Format("day=2006-01-02") + "/sales.takeover." + map[bool]string{true: "sales."}[by != ""] + "1.parquet"}, func(io.Writer) error { return nil }); err != nil {
				t.Fatal(err)
			}
			for _, address := range []string{"/", "/exchange/" + fmt.Sprint(time.Now().UnixMicro()) + "-of-risk"} {
				if _, body := get(t, server.URL+address, as("risk")); strings.Contains(body, "takeover") {
					t.Errorf("%s names a file of another team: %s", address, body)
				}
			}
			if _, body := get(t, server.URL, as("sales")); !strings.Contains(body, "be read now") {
				t.Errorf("a team doesn't hear that something is missing: %s", body)
			}
			for what, change := range map[string]func(*http.Request){"nobody's groups": nil, "no group": as(" , ")} {
				if status, _ := get(t, server.URL, change); status != http.StatusForbidden {
					t.Errorf("%s: status %d", what, status)
				}
			}
			for method, path := range map[string]string{http.MethodPost: "/exchange/1-of-risk/again", http.MethodDelete: "/exchanges?text=blue"} {
				if status, body := get(t, server.URL+path, func(r *http.Request) { as("risk")(r); r.Method = method }); status != http.StatusMethodNotAllowed && status != http.StatusNotFound {
					t.Errorf("a team may %s %s: %d %s", method, path, status, body)
				}
			}
			elsewhere := httptest.NewServer(page.ForTeams(page.Options{Table: opened, Logger: zap.NewNop()}, by, netip.MustParsePrefix("10.1.2.3/32")))
			defer elsewhere.Close()
			if status, _ := get(t, elsewhere.URL, as("risk")); status != http.StatusForbidden {
				t.Errorf("without the proxy: status %d", status)
			}
		})
	}
}
