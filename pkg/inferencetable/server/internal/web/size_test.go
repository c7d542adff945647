/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"testing"
)

// assertProportional checks the size of a page, and the memory that it takes, against the bytes that it shows.
func assertProportional(t *testing.T, storedBytes int, load func() page) {
	t.Helper()
	const maxSizeFactor, maxMemoryFactor = 20, 300

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	p := load()
	runtime.ReadMemStats(&after)

	p.assertStatus(http.StatusOK)
	allocated := int(after.TotalAlloc - before.TotalAlloc)
	if len(p.body) > maxSizeFactor*storedBytes || allocated > maxMemoryFactor*storedBytes {
		t.Errorf("%.80s has %d bytes and allocated %d, to show %d", p.url, len(p.body), allocated, storedBytes)
	}
}

func TestExchangePagesAreProportionalToTheBodies(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const size, depth = 200_000, 5000
	nest := func(opening, content, closing string) string {
		return strings.Repeat(opening, depth) + content + strings.Repeat(closing, depth)
	}
	longString := `"` + strings.Repeat("x", size) + `"`
	numbers := strings.Repeat("1,", size/2) + "1"
	echoURL := startModel(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	})

	bodies := map[string]string{
		"nested arrays":        nest("[", numbers, "]"),
		"nested objects":       nest(`{"a":`, "1", "}"),
		"brackets in a string": `["` + strings.Repeat("]", depth) + `\"",` + nest("[", numbers, "]") + "]",
		"texts in arrays":      `{"messages":` + nest(`["a",`, longString, "]") + "}",
		"texts in objects":     `{"messages":[` + nest(`{"text":"a","content":`, longString, "}") + "]}",
		"many messages":        `{"messages":[` + strings.Repeat(`{"content":"a"},`, size/16) + `{}]}`,
		"nested arguments":     `{"messages":[{"name":"f","arguments":` + nest(`{"a":`, "1", "}") + `}]}`,
		"escaped characters":   strings.Repeat(`'"<&`, size/4),
		"binary":               strings.Repeat("\x00\xff", size/2),
	}
	for name, body := range bodies {
		t.Run(name, func(t *testing.T) {
			x := newExchange(1, chatPath, body, body)
			x.ConversationID = "c"
			c := newClient(t, newStore(x))

			path := pathOf(x)
			targets := []string{
				"/", "/conversation/c", path, path + "?_format=json", path + "?_format=raw", path + "/resend",
			}
			for _, target := range targets {
				assertProportional(t, 2*len(body), func() page { return c.get(target) })
			}
			assertProportional(t, 2*len(body), func() page {
				return c.submit(path+"/resend", url.Values{"url": {echoURL}, "request": {body}})
			})
		})
	}
}

func TestPageOfManyNumbersTakesLittleMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	numbers := strings.Repeat("0,", 350_000) + "0"
	x := newExchange(1, "/v1/models/m:predict", `{"instances":[`+numbers+`]}`, `{"predictions":[`+numbers+`]}`)
	c := newClient(t, newStore(x))

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c.get(pathOf(x)).assertContains("too many values", "0,0,0")
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 60<<20 {
		t.Errorf("allocated %d MiB", allocated>>20)
	}
}

func TestLongBodyIsTruncatedAndCanBeDownloaded(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const textBytes, maxPageBytes = 4 << 20, 3 << 20
	text := strings.Repeat("0123456 ", textBytes/8)
	request := `{"messages":[{"role":"system","content":"` + text + `"},{"role":"user","content":"` + text + `"}]}`
	x := newExchange(1, chatPath, request, chatResponse(text))
	c := newClient(t, newStore(x))

	for _, suffix := range []string{"?_format=chat", "?_format=text", "?_format=json", "?_format=raw", "/resend"} {
		p := c.get(pathOf(x) + suffix)
		if len(p.body) > maxPageBytes {
			t.Errorf("%s: got %d bytes, want at most %d", suffix, len(p.body), maxPageBytes)
		}
		p.assertContains(`href="` + pathOf(x) + `/request"`)
		if suffix != "/resend" {
			p.assertContains("0123456", "truncated")
		}
	}
	if download := c.get(pathOf(x) + "/request"); download.body != request {
		t.Errorf("got a download of %d bytes, want the %d of the request", len(download.body), len(request))
	}
}

func TestListIsProportionalToTheMetadata(t *testing.T) {
	const rows, attributes = 50, 500
	longValue := strings.Repeat("b", 3000)
	metadata := map[string]string{"long": longValue}
	for i := range attributes {
		metadata[fmt.Sprint("a", i)] = "b"
	}
	store := newStore()
	for n := range rows {
		x := newChat(n, "input", "ok")
		x.Metadata = metadata
		store.rows = append(store.rows, x)
	}
	c := newClient(t, store)

	storedBytes := rows * (len(longValue) + attributes*len("a100b"))
	assertProportional(t, storedBytes, func() page { return c.get("/?long=" + longValue) })
}

func TestMenusAndTagsAreBounded(t *testing.T) {
	long := strings.Repeat("<", 30_000)
	store := newStore()
	for n := range 50 {
		x := newExchange(n, "/"+long, "", "")
		x.Model = fmt.Sprint(n, long)
		x.Metadata = map[string]string{"zone": "a", long: "a", "a": long}
		for i := range 300 {
			x.Metadata[fmt.Sprint("k", n, "x", i)] = "v"
		}
		store.rows = append(store.rows, x)
	}
	c := newClient(t, store)

	for _, target := range []string{"/", "/values/model"} {
		if size := len(c.get(target).body); size > 400<<10 {
			t.Errorf("%s has %d KiB", target, size>>10)
		}
	}
	c.get("/").assertContains(`hx-get="/values/zone"`)
}
