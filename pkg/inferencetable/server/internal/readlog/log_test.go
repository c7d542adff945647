/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package readlog

import (
	"fmt"
	"io"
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
		{"11.0.0.1:1", nil, "11.0.0.1"},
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

func TestProxyMustNameTheReader(t *testing.T) {
	for _, users := range [][]string{nil, {""}, {" "}, {"", ""}} {
		for _, method := range []string{http.MethodGet, http.MethodHead} {
			r, w := httptest.NewRequest(method, "/", nil), httptest.NewRecorder()
			r.RemoteAddr, r.Header["X-User"] = "10.0.0.1:1", users
			New(io.Discard).Wrap(http.NotFoundHandler(), netip.MustParsePrefix("10.0.0.0/8"), "X-User").ServeHTTP(w, r)
			if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "X-User") {
				t.Errorf("%s with %q: got %d %s, want 403 and the header's name", method, users, w.Code, w.Body)
			}
		}
	}
}

func TestAbortedResponseIsRecorded(t *testing.T) {
	const rows = MaxNamedRows + 250
	start := time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)
	lines := serve("11.0.0.1:1", nil, func(r *http.Request) {
		for n := range rows {
			Add(r.Context(), &table.Exchange{
				Time:           table.NewTimestamp(start.Add(-time.Duration(n-MaxNamedRows) * time.Second)),
				CorrelationID:  fmt.Sprint(n, "-", strings.Repeat("x", 1000)),
				ConversationID: fmt.Sprint(n),
			})
		}
		panic(http.ErrAbortHandler)
	})
	named, counted, last := 0, 0, ""
	for line := range strings.Lines(lines) {
		if len(line) > 2*maxLineRows*maxIDBytes {
			t.Fatalf("got a line of %d bytes", len(line))
		}
		conversations := gjson.Get(line, "conversations").Array()
		for i, id := range gjson.Get(line, "ids").Array() {
			if want := fmt.Sprint(named); !strings.HasPrefix(id.Str, want+"-") || conversations[i].Str != want {
				t.Fatalf("row %s is named %.10s, in the conversation %s", want, id.Str, conversations[i])
			}
			named++
		}
		counted, last = counted+int(gjson.Get(line, "rows").Int()), line
	}
	if named != MaxNamedRows || counted != rows {
		t.Errorf("got %d named rows of %d, want %d of %d", named, counted, MaxNamedRows, rows)
	}
	got, want := gjson.Get(last, "[rows,oldest,newest]").Raw, `[250,"2026-12-20T23:55:51Z","2026-12-21T00:00:00Z"]`
	if got != want {
		t.Errorf("the last line has %s, want %s", got, want)
	}
}

func TestHeldRowsAreRecordedOnlyIfSent(t *testing.T) {
	for isSent, want := range map[bool]string{true: "[100,100,8]", false: "[]"} {
		synctest.Test(t, func(t *testing.T) {
			lines := serve("11.0.0.1:1", nil, func(r *http.Request) {
				release := Hold(r.Context())
				for n := range 208 {
					Add(r.Context(), &table.Exchange{CorrelationID: fmt.Sprint(n)})
					time.Sleep(time.Second)
				}
				release(isSent)
			})
			if got := gjson.Get(lines, "..#.rows").Raw; got != want {
				t.Errorf("sent %t: got lines with the rows %s, want %s", isSent, got, want)
			}
		})
	}
}

func TestPollAfterHeadNamesItsRows(t *testing.T) {
	var out strings.Builder
	list := New(&out).Wrap(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		Describe(r, table.Filter{}, true)
		AddList(r.Context(), []table.Conversation{{Latest: &table.Exchange{CorrelationID: "a"}}})
	}), netip.Prefix{}, "")
	for _, method := range []string{http.MethodHead, http.MethodGet, http.MethodGet} {
		list.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, "/", nil))
	}
	if got, want := gjson.Get(out.String(), "..#.ids").Raw, `[["a"]]`; got != want {
		t.Errorf("got the IDs %s, want %s", got, want)
	}
}

func TestLongResponseIsRecordedWhileItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := serve("11.0.0.1:1", nil, func(r *http.Request) {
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
		serve("11.0.0.1:1", nil, func(r *http.Request) {
			for n := range rows {
				Add(r.Context(), &rows[n])
			}
		})
	}
}
