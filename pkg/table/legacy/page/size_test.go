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
	"net/url"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// TestAPageIsAsLargeAsWhatItShows: whatever clients sent, no view is many times as large, or takes many times the memory.
func TestAPageIsAsLargeAsWhatItShows(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const size, depth = 200_000, 5000
	deep := func(begin, inside, end string) string {
		return strings.Repeat(begin, depth) + inside + strings.Repeat(end, depth)
	}
	long, numbers := strings.Repeat("x", size), strings.Repeat("1,", size/2)+"1"
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }))
	defer model.Close()
	for name, body := range map[string]string{
		"lists":              deep("[", numbers, "]"),
		"objects":            deep(`{"a":`, "1", "}"),
		"brackets in a text": `["` + strings.Repeat("]", depth) + `\"",` + deep("[", numbers, "]") + "]",
		"texts in lists":     `{"messages":` + deep(`["a",`, `"`+long+`"`, "]") + "}",
		"texts in objects":   `{"messages":[` + deep(`{"text":"a","content":`, `"`+long+`"`, "}") + "]}",
		"many messages":      `{"messages":[` + strings.Repeat(`{"content":"a"},`, size/16) + `{}]}`,
		"arguments":          `{"messages":[{"name":"f","arguments":` + deep(`{"a":`, "1", "}") + `}]}`,
		"signs":              strings.Repeat(`'"<&`, size/4),
		"bytes":              strings.Repeat("\x00\xff", size/2),
	} {
		t.Run(name, func(t *testing.T) {
			server, opened := serve(t, nil)
			for _, kind := range []string{"request", "response"} {
				e := event(kind, nil, "application/json", []byte(body))
				e.SetSubject("/v1/chat/completions")
				if err := opened.Add(e); err != nil {
					t.Fatal(err)
				}
			}
			stored := 2 * len(body)
			list := view(t, stored, server.URL, nil)
			view(t, stored, server.URL+"/exchanges.jsonl", nil)
			exchange := server.URL + html.UnescapeString(regexp.MustCompile(`/exchange/[^"]+`).FindString(list))
			for _, form := range []string{"?_as=chat", "?_as=json", "?_as=raw", "/request"} {
				view(t, stored, exchange+form, nil)
			}
			view(t, stored, exchange+"/again", func(r *http.Request) {
				r.Method, r.Body = http.MethodPost, io.NopCloser(strings.NewReader(url.Values{"to": {model.URL}, "request": {body}}.Encode()))
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			})
		})
	}
}

// TestOnlyTheBeginningOfALongBodyIsShown, and all of it can be saved.
func TestOnlyTheBeginningOfALongBodyIsShown(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const size, most = 8 << 20, 5 << 20
	long := strings.Repeat("0123456 ", size/8)
	request, response := `{"messages":[{"role":"system","content":"`+long+`"},{"role":"user","content":"`+long+`"}]}`, `{"choices":[{"message":{"content":"`+long+`"}}]}`
	address, _ := open(t, "/v1/chat/completions", request, "", response)
	for _, form := range []string{"?_as=chat", "?_as=text", "?_as=json", "?_as=raw", "/again"} {
		if status, page := get(t, address+form, nil); status != http.StatusOK || len(page) > most || !strings.Contains(page, "0123456") && form != "/again" {
			t.Errorf("%s: status %d, %d bytes", form, status, len(page))
		} else if side := regexp.MustCompile(`href="(/exchange/[^"]+/request)"`).FindStringSubmatch(page); side == nil {
			t.Errorf("%s has no link to the request", form)
		} else if _, saved := get(t, address[:strings.Index(address, "/exchange/")]+html.UnescapeString(side[1]), nil); saved != request {
			t.Errorf("%s leads to %d bytes of the request", form, len(saved))
		}
	}
}

// TestAListIsAsLargeAsWhatItShows: its links have the whole filter.
func TestAListIsAsLargeAsWhatItShows(t *testing.T) {
	server, opened := serve(t, nil)
	attributes := map[string]string{"long": strings.Repeat("b", 3000)}
	for i := range 500 {
		attributes[fmt.Sprint("a", i)] = "b"
	}
	const exchanges = 50
	for i := range exchanges {
		attributes["correlationid"] = fmt.Sprint(i)
		e := event("response", attributes, "application/json", []byte("1"))
		e.SetID(fmt.Sprint(i))
		if err := opened.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	stored := exchanges * (3000 + 500*len("a100b"))
	view(t, stored, server.URL+"/?long="+attributes["long"], nil)
	view(t, stored, server.URL+"/trigger?long="+attributes["long"], nil)
	if status, _ := get(t, server.URL+"/?text="+strings.Repeat("x", 100_000), nil); status != http.StatusBadRequest {
		t.Errorf("with a filter of 100 kB: status %d", status)
	}
}

// view returns a page of the table, and checks its size and the memory that it took beside what it shows.
func view(t *testing.T, stored int, address string, change func(*http.Request)) string {
	t.Helper()
	const mostBytes, mostMemory = 20, 300
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	status, page := get(t, address, change)
	runtime.ReadMemStats(&after)
	took := int(after.TotalAlloc - before.TotalAlloc)
	if status != http.StatusOK || len(page) > mostBytes*stored || took > mostMemory*stored {
		t.Errorf("%.80s: status %d, %d bytes and %d of memory to show %d", address, status, len(page), took, stored)
	}
	return page
}
