/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"net/http"
	"net/url"
	"testing"
	"time"
)

const rangeLabelPattern = `Time range: </span><b>([^<]*)`

func (c client) inZone(zone string) client {
	c.header = http.Header{"Cookie": {"sidenote-time-zone=" + zone}}
	return c
}

// newAgedStore has requests whose input is their age. It is 21:10:30 on 21 December in Tokyo.
func newAgedStore() *memoryStore {
	store := newStore()
	for _, text := range []string{"10m", "22h", "31h5m", "600h"} {
		age, _ := time.ParseDuration(text)
		store.addUsage("risk", age).Input = text
	}
	return store
}

func TestTypedRangeBecomesTheSameInEveryZone(t *testing.T) {
	tests := []struct {
		query, wantQuery, wantLabel string
		wantRows                    []string
	}{
		{"", "", "Last 24 hours", []string{"10m", "22h"}},
		{"since=&until=", "", "Last 24 hours", []string{"10m", "22h"}},
		{"since=90m", "since=90m", "Last 90m", []string{"10m"}},
		{"search=since%3Dall&since=1h", "since=all", "All time", []string{"10m", "22h", "31h5m", "600h"}},
		{"search=time>1h&since=7d&until=2d", "since=1h", "Last hour", []string{"10m"}},
		{"since=today&_other=true", "_other=true&since=2026-12-21T00:00:00+09:00", "Today", []string{"10m"}},
		{"search=time%3Dyesterday", "since=2026-12-20T00:00:00+09:00&until=2026-12-21T00:00:00+09:00", "Yesterday",
			[]string{"22h", "31h5m"}},
		{"since=2026-12-20T14:00&until=2026-12-20T14:10&team=risk",
			"since=2026-12-20T14:00:00+09:00&team=risk&until=2026-12-20T14:10:00+09:00", "20 Dec 14:00 – 14:10",
			[]string{"31h5m"}},
		{"time<2026-12-01", "until=2026-12-01T00:00:00+09:00", "Until 1 Dec 00:00", []string{"600h"}},
	}
	c := newClient(t, newAgedStore())
	for _, test := range tests {
		p := c.inZone("Asia/Tokyo").get("/?" + test.query)
		address, _ := url.Parse(p.url)
		query, _ := url.QueryUnescape(address.RawQuery)
		assertEqual(t, test.query+": address", query, test.wantQuery)
		assertEqual(t, test.query+": label", p.find(rangeLabelPattern), test.wantLabel)
		p.assertContains("<small>Asia/Tokyo</small>")
		for _, reader := range []client{c, c.inZone("Asia/Tokyo"), c.inZone("America/Lima")} {
			assertEqual(t, test.query+": rows", reader.get(p.url).rowInputs(), test.wantRows)
		}
	}
	c.do(http.MethodGet, "/?since=noon", nil).assertStatus(http.StatusBadRequest)
}

func TestTabsKeepTheRangeAndPresetsKeepThePage(t *testing.T) {
	c := newClient(t, newAgedStore()).inZone("Asia/Tokyo")
	row := c.get("/?since=7d").rowURLs()[0]
	for _, target := range []string{"/usage?since=7d&_by=model", "/features?since=7d", "/replays?since=7d", row} {
		tabs := c.get(target).findAll(`<a href="([^"#]*)"[^>]*>(?:Models|Requests|Usage|Features|Replays)</a>`)
		assertEqual(t, target, tabs,
			[]string{"/models?since=7d", "/?since=7d", "/usage?since=7d", "/features?since=7d", "/replays?since=7d"})
	}

	c.get("/replays?since=7d").assertContains(`href="/compare?since=7d"`)

	lastMonth := c.get(c.get("/usage?_by=model&team=risk").find(`href="([^"]*)">Last month`))
	assertEqual(t, "label", lastMonth.find(rangeLabelPattern), "Last month")
	lastMonth.assertContains("Requests <b>1</b>", "Tokens by model", "team <b>risk</b>")
}

func TestEmptyRangeOffersAllTime(t *testing.T) {
	c := newClient(t, newAgedStore())
	const linkPattern = `href="([^"]*)">Show all time`
	assertEqual(t, "rows", len(c.get(c.get("/?since=1m").find(linkPattern)).rowInputs()), 4)

	all := c.get(c.get("/usage?since=1m").find(linkPattern))
	all.assertContains("Requests <b>4</b>")
	c.get(all.find(`href="([^"]*)">CSV per day`)).assertContains("2026-11-26,risk,1,")
}

func TestRangeAcceptsWhatPagesPrintOrAdvise(t *testing.T) {
	const today, yesterday = "2026-12-21T", "2026-12-20T"
	tests := map[string]string{
		"24h":                              "since=24h",
		"7d":                               "since=7d",
		`"yesterday 14:00"`:                "since=" + yesterday + "14:00:00+09:00",
		"14:00-14:10":                      "since=" + today + "14:00:00+09:00&until=" + today + "14:10:00+09:00",
		"2026-12-20T14:00:05-05:00":        "since=" + yesterday + "14:00:05-05:00",
		"Last 90m":                         "since=90m",
		"last 7 days":                      "since=7d",
		"All time":                         "since=all",
		"03:47":                            "since=" + today + "03:47:00+09:00",
		"23:30":                            "since=" + yesterday + "23:30:00+09:00",
		"23:00 to 01:00":                   "since=" + yesterday + "23:00:00+09:00&until=" + today + "01:00:00+09:00",
		"21:00 to 22:00":                   "since=" + today + "21:00:00+09:00&until=" + today + "22:00:00+09:00",
		"3:47:05 UTC":                      "since=" + today + "03:47:05Z",
		"20 Dec 14:00:05":                  "since=" + yesterday + "14:00:05+09:00",
		"30 Dec 14:00:05":                  "since=2025-12-30T14:00:05+09:00",
		"5 Sept 2026, 14:00:05 GMT-3:30":   "since=2026-09-05T14:00:05-03:30",
		"20 Dec 2026, 14:00:05 JST":        "since=" + yesterday + "14:00:05+09:00",
		"2026-12-20 14:00:05 JST":          "since=" + yesterday + "14:00:05+09:00",
		"2026-12-20T14:00:05Z":             "since=" + yesterday + "14:00:05Z",
		"Since 20 Dec":                     "since=" + yesterday + "00:00:00+09:00",
		"Until 20 Dec 14:00":               "until=" + yesterday + "14:00:00+09:00",
		"20 Dec":                           "since=" + yesterday + "00:00:00+09:00&until=" + today + "00:00:00+09:00",
		"20 Dec 14:00 – 14:10":             "since=" + yesterday + "14:00:00+09:00&until=" + yesterday + "14:10:00+09:00",
		"yesterday 14:00 to 14:10":         "since=" + yesterday + "14:00:00+09:00&until=" + yesterday + "14:10:00+09:00",
		"from 20 Dec 14:00 to 31 Dec 1:00": "since=" + yesterday + "14:00:00+09:00&until=2026-12-31T01:00:00+09:00",
	}
	c := newClient(t, newAgedStore()).inZone("Asia/Tokyo")
	for typed, want := range tests {
		address, _ := url.Parse(c.get("/?time=" + url.QueryEscape(typed)).url)
		query, _ := url.QueryUnescape(address.RawQuery)
		assertEqual(t, typed, query, want)
	}

	for query, want := range map[string]string{
		"time=noon":             `invalid time "noon"`,
		"time=31+Feb":           "invalid time",
		"time=14:00+PST":        "invalid time",
		"time=20+Dec+to+18+Dec": "the start must be before the end",
		"since=2026-12-21T10:00&until=2026-12-21T09:00": "the start must be before the end",
	} {
		p := c.do(http.MethodGet, "/range?"+query, nil)
		p.assertStatus(http.StatusBadRequest)
		p.assertContains(want)
	}
	c.get("/?since=1m&team=risk").assertContains("no requests at all")
	c.get("/?since=1h&status=500").assertContains("Searched for status=500")
}

func TestReversedRangeIsExplainedOnEachPage(t *testing.T) {
	c := newClient(t, newStore())
	for _, path := range []string{"/", "/usage", "/replays", "/compare", "/models/losses"} {
		p := c.do(http.MethodGet, path+"?since=2026-12-21T10:00&until=2026-12-21T09:00", nil)
		p.assertStatus(http.StatusBadRequest)
		p.assertContains("Invalid filter", "the start must be before the end")
	}
}
