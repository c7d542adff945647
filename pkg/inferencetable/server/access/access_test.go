/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package access_test

import (
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
)

const token = "my-token"

var respondOK = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

func TestGuardChecksHostAndOrigin(t *testing.T) {
	handler := access.Guard{Hosts: []string{"table.example.com"}}.Wrap(respondOK)
	tests := []struct {
		host, origin string
		wantStatus   int
	}{
		{"localhost:9080", "", http.StatusOK},
		{"127.0.0.1:9080", "http://127.0.0.1:9080", http.StatusOK},
		{"[::1]:9080", "", http.StatusOK},
		{"[::1]", "", http.StatusOK},
		{"table.example.com", "https://table.example.com", http.StatusOK},
		{"other.example.com:9080", "", http.StatusForbidden},
		{"localhost.example.com", "", http.StatusForbidden},
		{"localhost:9080", "http://other.example.com", http.StatusForbidden},
		{"localhost:9080", "http://localhost:1", http.StatusForbidden},
		{"localhost:9080", "null", http.StatusForbidden},
	}
	for _, test := range tests {
		request := httptest.NewRequest(http.MethodGet, "/", nil)
		request.Host = test.host
		request.Header.Set("Origin", test.origin)
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, request)

		if response.Code != test.wantStatus {
			t.Errorf("Host %s, Origin %q: got status %d, want %d", test.host, test.origin, response.Code, test.wantStatus)
		}
		if got := response.Header().Get("Cache-Control"); got != "no-store" {
			t.Errorf("Host %s: got Cache-Control %q, want no-store", test.host, got)
		}
	}
}

func TestGuardChecksToken(t *testing.T) {
	handler := access.Guard{Token: token}.Wrap(respondOK)
	tests := []struct {
		name, method, target string
		header               http.Header
		wantStatus           int
		wantLocation         string
	}{
		{name: "nothing", wantStatus: http.StatusForbidden},
		{name: "empty parameter", target: "/?token=", wantStatus: http.StatusForbidden},
		{name: "wrong parameter", target: "/?token=other", wantStatus: http.StatusForbidden},
		{name: "wrong cookie", header: http.Header{"Cookie": {"sidenote-9080=other"}}, wantStatus: http.StatusForbidden},
		{name: "wrong bearer", header: http.Header{"Authorization": {"Bearer other"}}, wantStatus: http.StatusForbidden},
		{name: "parameter on DELETE", method: http.MethodDelete, target: "/?token=" + token, wantStatus: http.StatusForbidden},
		{name: "cookie", header: http.Header{"Cookie": {"sidenote-9080=" + token}}, wantStatus: http.StatusOK},
		{name: "bearer", header: http.Header{"Authorization": {"Bearer " + token}}, wantStatus: http.StatusOK},
		{name: "parameter", target: "/a?team=risk&token=" + token, wantStatus: http.StatusSeeOther, wantLocation: "/a?team=risk"},
		{name: "redirect stays local", target: "//a/?token=" + token, wantStatus: http.StatusSeeOther, wantLocation: "/a/"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			request := httptest.NewRequest(test.method, "http://localhost:9080"+test.target, nil)
			request.Header = test.header
			response := httptest.NewRecorder()
			handler.ServeHTTP(response, request)

			location := response.Header().Get("Location")
			if response.Code != test.wantStatus || location != test.wantLocation {
				t.Errorf("got %d with Location %q, want %d with %q", response.Code, location, test.wantStatus, test.wantLocation)
			}
		})
	}
}

func TestGuardExplainsMissingToken(t *testing.T) {
	for accept, want := range map[string]string{
		"text/html,*/*;q=0.8": "<h1>Open the link that Sidenote printed</h1>",
		"*/*":                 "missing or invalid token",
	} {
		request := httptest.NewRequest(http.MethodGet, "http://localhost/", nil)
		request.Header.Set("Accept", accept)
		response := httptest.NewRecorder()
		access.Guard{Token: token}.Wrap(respondOK).ServeHTTP(response, request)
		if body := response.Body.String(); response.Code != http.StatusForbidden || !strings.Contains(body, want) {
			t.Errorf("Accept %s: got %d %q, want 403 with %q", accept, response.Code, body, want)
		}
	}
}

// A browser sends its cookie to every port of the host, so the cookie's value must be of no use for the API.
func TestBrowserCookieOpensOnlyTheWebUI(t *testing.T) {
	serve := func(token, method, target string, header http.Header) *httptest.ResponseRecorder {
		request := httptest.NewRequest(method, "http://localhost:9080"+target, nil)
		request.Header = header
		response := httptest.NewRecorder()
		access.Guard{Token: token}.Wrap(respondOK).ServeHTTP(response, request)
		return response
	}
	cookie, err := http.ParseSetCookie(serve(token, http.MethodGet, "/?token="+token, nil).Header().Get("Set-Cookie"))
	if err != nil || strings.Contains(cookie.Value, token) {
		t.Fatalf("got the cookie %v and the error %v, want a cookie without the token", cookie, err)
	}
	asCookie := http.Header{"Cookie": {cookie.Name + "=" + cookie.Value}}
	asBearer := http.Header{"Authorization": {"Bearer " + cookie.Value}}
	for _, test := range []struct {
		token, method, target string
		header                http.Header
		want                  int
	}{
		{token, http.MethodGet, "/", asCookie, http.StatusOK},
		{token, http.MethodPost, "/exchange/1/thumb", asCookie, http.StatusOK},
		{"restarted", http.MethodGet, "/", asCookie, http.StatusForbidden},
		{token, http.MethodDelete, "/api/v1/exchanges", asCookie, http.StatusForbidden},
		{token, http.MethodDelete, "/api/v1/exchanges", asBearer, http.StatusForbidden},
		{token, http.MethodPost, "/api/internal/exchanges/erase", asCookie, http.StatusForbidden},
		{token, http.MethodGet, "/?token=" + cookie.Value, nil, http.StatusForbidden},
	} {
		if got := serve(test.token, test.method, test.target, test.header).Code; got != test.want {
			t.Errorf("%+v: got status %d", test, got)
		}
	}
}

func TestBrowserKeepsTokensOfTwoServers(t *testing.T) {
	first := httptest.NewServer(access.Guard{Token: "first"}.Wrap(respondOK))
	defer first.Close()
	second := httptest.NewServer(access.Guard{Token: "second"}.Wrap(respondOK))
	defer second.Close()

	jar, _ := cookiejar.New(nil)
	browser := http.Client{Jar: jar}
	for _, pageURL := range []string{first.URL + "/?token=first", second.URL + "/?token=second", first.URL, second.URL} {
		response, err := browser.Get(pageURL)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Errorf("GET %s: got status %d, want 200", pageURL, response.StatusCode)
		}
	}
}

func TestLookupFindsPublishedURL(t *testing.T) {
	for _, variable := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(variable, t.TempDir())
	}
	lookup := func(rawURL string) string {
		parsed, err := url.Parse(rawURL)
		if err != nil {
			t.Fatal(err)
		}
		return access.Lookup(parsed).String()
	}

	const localURL = "http://localhost:9090"
	for ip, want := range map[string]string{
		"127.0.0.1": "http://127.0.0.1:9090/?token=" + token,
		"::":        "http://localhost:9090/?token=" + token,
	} {
		published, withdraw := access.Publish(&net.TCPAddr{IP: net.ParseIP(ip), Port: 9090}, token)
		if got := lookup(localURL); published != want || got != want {
			t.Errorf("published %s and found %s, want %s", published, got, want)
		}
		for _, other := range []string{"http://table.example.com:9090", localURL + "/?token=other", "http://localhost:1"} {
			if got := lookup(other); got != other {
				t.Errorf("Lookup(%s) = %s, want it unchanged", other, got)
			}
		}

		withdraw()
		if got := lookup(localURL); got != localURL {
			t.Errorf("found %s after it was withdrawn", got)
		}
	}
}
