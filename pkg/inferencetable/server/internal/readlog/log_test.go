/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package readlog

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// serve returns the log of a request from a peer. The proxy is 10.0.0.0/8.
func serve(peer string, users []string, handler func(*http.Request)) string {
	var out strings.Builder
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.RemoteAddr, r.Header["X-User"] = peer, users
	next := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { handler(r) })
	func() {
		defer func() { _ = recover() }()
		New(&out).Wrap(next, netip.MustParsePrefix("10.0.0.0/8"), "x-user").ServeHTTP(httptest.NewRecorder(), r)
	}()
	return out.String()
}

func TestReader(t *testing.T) {
	for _, test := range []struct {
		peer  string
		users []string
		want  string
	}{
		{"10.0.0.1:1", []string{"ada"}, "ada"},
		{"[::ffff:10.0.0.1]:1", []string{"ada"}, "ada"},
		{"10.0.0.1:1", nil, "10.0.0.1"},
		{"11.0.0.1:1", []string{"ada"}, "11.0.0.1"},
		{"10.0.0.1:1", []string{"forged", "ada"}, "forged, ada"},
		{"10.0.0.1:1", []string{"a\r\n\u2028\"}\xff"}, "a\r\n\u2028\"}\ufffd"},
		{"10.0.0.1:1", []string{strings.Repeat("x", 1000), "ada"}, strings.Repeat("x", 1000) + ", ada"},
	} {
		line := serve(test.peer, test.users, func(r *http.Request) { Add(r.Context(), new(table.Exchange)) })
		isOneLine := strings.IndexAny(line, "\r\n\u2028") == len(line)-1
		if got := gjson.Get(line, "reader").Str; got != test.want || !isOneLine {
			t.Errorf("%+v: got %q", test, line)
		}
	}
}

func TestAbortedResponseIsRecorded(t *testing.T) {
	const rows = 2 * maxRemembered
	line := serve("10.0.0.1:1", nil, func(r *http.Request) {
		for n := range rows {
			Add(r.Context(), &table.Exchange{CorrelationID: fmt.Sprint(n, strings.Repeat("x", 1000))})
		}
		panic(http.ErrAbortHandler)
	})
	if gjson.Get(line, "rows").Int() != rows || len(line) > 2*maxIDs*maxIDBytes {
		t.Errorf("got %d bytes: %.200s", len(line), line)
	}
}

func TestLongResponseIsRecordedWhileItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := serve("10.0.0.1:1", nil, func(r *http.Request) {
			Add(r.Context(), &table.Exchange{CorrelationID: "a"})
			Add(r.Context(), &table.Exchange{CorrelationID: "a"})
			time.Sleep(time.Hour)
			Add(r.Context(), &table.Exchange{CorrelationID: "b"})
		})
		if got, want := gjson.Get(lines, "..#.ids").Raw, `[["a"],["b"]]`; got != want {
			t.Errorf("got the IDs %s, want %s", got, want)
		}
	})
}

func BenchmarkRecordOf100000Rows(b *testing.B) {
	rows := make([]table.Exchange, 100_000)
	for n := range rows {
		rows[n].CorrelationID = fmt.Sprintf("%036d", n)
	}
	for b.Loop() {
		serve("10.0.0.1:1", nil, func(r *http.Request) {
			for n := range rows {
				Add(r.Context(), &rows[n])
			}
		})
	}
}
