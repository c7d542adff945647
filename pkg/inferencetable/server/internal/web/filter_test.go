/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
)

const searchBoxPattern = `type="search"[^>]*value="([^"]*)"`

// newTimedStore has the requests 1 to 4, which took as many seconds, and 5, which has no response.
func newTimedStore() *memoryStore {
	store := newStore()
	for i, status := range []int64{200, 200, 404, 503, 0} {
		x := newChat(i+1, fmt.Sprint(i+1), []string{"invoice", "x=5 a<b"}[i%2])
		x.Status = status
		if status != 0 {
			x.DurationMS = new(int64(1000 * (i + 1)))
			x.Metadata = map[string]string{"team": []string{"risk", "two words"}[i/2]}
		}
		store.rows = append(store.rows, x)
	}
	return store
}

func TestConditionsWorkInTheURLAndInTheSearchBox(t *testing.T) {
	tests := []struct {
		query, typed string
		want         []string
	}{
		{"duration_ms>2000", "duration_ms>2000", []string{"4", "3"}},
		{"duration_ms%3E%3D2000&duration_ms<4000", "duration_ms >= 2000 duration_ms<4000", []string{"3", "2"}},
		{"status!=200", "status!=200", []string{"5", "4", "3"}},
		{"status!=200&status!=5xx", "status!=200 status!=5xx", []string{"5", "3"}},
		{"status!=200&search=invoice", "invoice status!=200", []string{"5", "3"}},
		{"team!=two+words", `team!="two words"`, []string{"5", "2", "1"}},
		{"time>2026-12-21T11:10:33Z", "time>=59m56s", []string{"5", "4"}},
		{"search=%22x%3D5%22+a<b&duration_ms<=2000", `"x=5" a<b duration_ms<=2000`, []string{"2"}},
	}
	c := newClient(t, newTimedStore())
	for _, test := range tests {
		for _, target := range []string{"/?" + test.query, "/?search=" + url.QueryEscape(test.typed)} {
			p := c.get(target)
			assertEqual(t, target, p.rowInputs(), test.want)
			form := url.Values{"search": {p.find(searchBoxPattern)}, "since": {p.find(`"hidden" name="since" value="([^"]*)`)}}
			submitted := c.get("/?" + form.Encode())
			assertEqual(t, target+", submitted again", submitted.rowInputs(), test.want)
			polled := c.get(p.find(`id="exchanges"[^>]*hx-get="([^"]*)"`))
			assertEqual(t, target+", polled", polled.rowInputs(), test.want)
		}
	}
	assertEqual(t, "box and menu", c.get("/?search=status%3D404&status=200").rowInputs(), []string{"3", "2", "1"})
}

func TestAnyConditionSurvivesTheSearchBox(t *testing.T) {
	values := []string{
		"two words", " padded ", `say "hi"`, `"`, "“curly”", "it's", `C:\new`, `a b\`, "a=b", "=", "!=x", "<5", ">=",
		"input:x", "a status=500", "OR", "-x", "(a)", "a,b", "a&b+c%20#", "line\nbreak", "a\u00a0b", "東京",
	}
	store := newStore(newChat(1, "match", "ok"), newChat(2, "other", "ok"))
	c := newClient(t, store)
	for _, field := range []string{"user_id", "team", "2fa", "header.x+y", "metadata.search", "metadata.model"} {
		for _, value := range values {
			match := newChat(1, "match", "ok")
			match.UserID, match.Metadata = value, map[string]string{strings.TrimPrefix(field, "metadata."): value}
			store.rows[0] = match
			for name, want := range map[string]string{field: "match", field + "!": "other"} {
				text := c.get("/?" + url.Values{name: {value}, "search": {"ok"}}.Encode()).find(searchBoxPattern)
				// A browser removes line breaks from an input.
				submitted := c.get("/?search=" + url.QueryEscape(strings.ReplaceAll(text, "\n", "")))
				assertEqual(t, text, submitted.rowInputs(), []string{want})
				assertEqual(t, "search box", submitted.find(searchBoxPattern), text)
			}
		}
	}
}

func TestFilterSurvivesTheStepToUsageAndBack(t *testing.T) {
	const typed = `status!=200 team="two words" invoice`
	c := newClient(t, newTimedStore())
	tabURL := func(p page, label string) string { return p.find(`href="([^"]*)"[^>]*>` + label + `</a>`) }

	list := c.get("/?since=7d&search=" + url.QueryEscape(typed))
	report := c.get(tabURL(list, "Usage"))
	report.assertContains("Requests <b>1</b>")
	back := c.get(tabURL(report, "Requests"))
	assertEqual(t, "rows", back.rowInputs(), []string{"3"})
	for _, p := range []page{list, report, back} {
		assertEqual(t, p.url+": search box", p.find(searchBoxPattern), typed)
		assertEqual(t, p.url+": Models", tabURL(p, "Models"), "/models?since=7d")
	}
	assertEqual(t, "from a page with other fields", tabURL(c.get("/replays?outcome=same"), "Usage"), "/usage")
}

func TestMenusAddAndRemoveValues(t *testing.T) {
	c := newClient(t, newTimedStore())
	list := c.get("/?status=200&status=&search=status%3D404+status%3D200")
	assertEqual(t, "search box", list.find(searchBoxPattern), "status=404 status=200")
	assertEqual(t, "hidden inputs", list.findAll(`<form class="filter".*type="hidden" name="(\w+)"`), nil)
	list.assertContains("status <b>404</b> or <b>200</b>")

	values := c.get("/values/status?status=404")
	assertEqual(t, "add", values.find(`href="([^"]*)">200 `), "/?status=404&status=200")
	assertEqual(t, "remove", values.find(`href="([^"]*)" aria-current="true">404 `), "/")
}

func TestEmptyResultNamesTheLikelyReason(t *testing.T) {
	c := newClient(t, newTimedStore())
	for _, path := range []string{"/", "/usage"} {
		c.get(path+"?team=ri*").assertContains("No requests match", "must match exactly")
		c.get(path+"?team=Risk").assertContains("No requests match", "must match exactly")
		c.get(path + "?status=418").assertLacks("must match exactly")
		c.get(path + "?tool=pay&status=503").assertContains("must hold for one turn")
	}
}

func TestEveryPageRefusesAnUnknownField(t *testing.T) {
	c := newClient(t, newTimedStore())
	for _, path := range []string{"/", "/usage", "/usage/download.csv", "/features", "/compare", "/values/status"} {
		p := c.do(http.MethodGet, path+"?teem=risk", nil)
		p.assertStatus(http.StatusBadRequest)
		p.assertContains("use team")
	}
}

func TestInvalidFilterCanBeCorrected(t *testing.T) {
	c := newClient(t, newTimedStore())
	for typed, wantMessage := range map[string]string{
		"staus!=200 invoice": "use status",
		"duraton_ms>2000":    "use duration_ms",
		"duration_ms>2s":     "for duration_ms: must be an integer",
		"teem=risk":          "use team",
	} {
		for _, path := range []string{"/", "/usage"} {
			p := c.do(http.MethodGet, path+"?search="+url.QueryEscape(typed), nil)
			p.assertStatus(http.StatusBadRequest)
			p.assertContains(wantMessage)
			assertEqual(t, "search box", p.find(searchBoxPattern), typed)
		}
	}
	for _, query := range []string{"_sort=speed", "_sort=-duration_ms&_before=x:1-a", "status!=", "status>"} {
		c.do(http.MethodGet, "/?"+query, nil).assertStatus(http.StatusBadRequest)
	}
}

func TestSortedListPagesThroughSingleExchanges(t *testing.T) {
	store := newStore()
	for n := 1; n <= 120; n++ {
		x := newTurn(n, "c", fmt.Sprint(n), "ok")
		if n > 10 {
			x.DurationMS = new(int64(100 - n/61))
		}
		store.rows = append(store.rows, x)
	}
	store.rows[6].OutputTokens = new(int64(500))
	c := newClient(t, store)
	list := c.get("/?status!=500")

	first := c.get(list.headerURL("Latency"))
	// A new exchange that belongs on the page that has been read moves no row.
	slowest := newTurn(500, "c", "new", "ok")
	slowest.DurationMS = new(int64(999))
	store.rows = append(store.rows, slowest)
	second := c.get(first.nextURL())
	third := c.get(second.nextURL())

	assertEqual(t, "first page", first.rowInputs(), countDown(60, 11))
	assertEqual(t, "second page", second.rowInputs(), countDown(120, 71))
	assertEqual(t, "third page", third.rowInputs(), slices.Concat(countDown(70, 61), countDown(10, 1)))
	assertEqual(t, "fourth page", third.nextURL(), "")
	assertEqual(t, "search box", third.find(searchBoxPattern), "status!=500")
	const orderPattern = `aria-sort="(\w+)"><a[^>]*>`
	assertEqual(t, "order", third.findAll(orderPattern+"Latency"), []string{"descending"})
	fastest := c.get(third.headerURL("Latency"))
	assertEqual(t, "reversed order", fastest.findAll(orderPattern+"Latency"), []string{"ascending"})
	assertEqual(t, "fastest", fastest.rowInputs()[0], "120")
	assertEqual(t, "default order", list.findAll(orderPattern+"Time"), []string{"descending"})
	assertEqual(t, "oldest", c.get(list.headerURL("Time")).rowInputs()[0], "1")
	first.assertLacks("data-poll-interval")

	byTokens := c.get(list.headerURL("Tokens"))
	assertEqual(t, "most tokens", byTokens.find(`class="row-input"[^>]*>([^<]*)`), "7")
	c.get("/?_sort=-output_tokens").assertContains("output_tokens 500")
	assertEqual(t, "newest first", c.get("/?_sort=-time").rowInputs(), []string{"new"})
}

func TestMenuExplainsAnInvalidSearch(t *testing.T) {
	for _, path := range []string{"/values/status", "/usage/values/status"} {
		p := newClient(t, newStore()).do(http.MethodGet, path+"?search=-team%3Drisk", nil)
		p.assertContains("write team!=risk")
		p.assertLacks("<main")
	}
}
