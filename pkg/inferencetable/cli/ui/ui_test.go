/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ui

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
)

// serverAt returns a table server of a cluster, whose transport dials serverURL.
func serverAt(serverURL string) tableclient.ClusterServer {
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", strings.TrimPrefix(serverURL, "http://"))
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true}
	return tableclient.ClusterServer{Name: "sidenote-table", Transport: transport}
}

func TestUIProxyAdmitsOnlyItsUser(t *testing.T) {
	upstream := httptest.NewServer(access.Guard{}.Wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cookie") != "" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})))
	defer upstream.Close()
	proxy := newUIProxy(serverAt(upstream.URL))

	const address = "http://localhost:1234"
	cookie := access.Cookie("localhost:1234", proxy.token).String()
	expect := func(want int, method, target, cookie, origin string) {
		t.Helper()
		request := httptest.NewRequest(method, target, nil)
		request.Header.Set("Cookie", cookie)
		request.Header.Set("Origin", origin)
		response := httptest.NewRecorder()
		proxy.ServeHTTP(response, request)
		policies := response.Header().Values("Cross-Origin-Resource-Policy")
		if response.Code != want || len(policies) != 1 {
			t.Errorf("%s %s: got status %d and the policies %q, want %d and one", method, target, response.Code, policies, want)
		}
	}

	expect(http.StatusForbidden, http.MethodGet, address, "", "")
	expect(http.StatusSeeOther, http.MethodGet, address+"/?token="+proxy.launchToken, "", "")
	expect(http.StatusForbidden, http.MethodGet, address+"/?token="+proxy.launchToken, "", "")
	expect(http.StatusOK, http.MethodGet, address, cookie, "")
	expect(http.StatusOK, http.MethodPost, address, cookie, address)
	expect(http.StatusForbidden, http.MethodPost, address, cookie, "http://example.com")
	expect(http.StatusForbidden, http.MethodGet, "http://example.com:1234", cookie, "")
	expect(http.StatusForbidden, http.MethodDelete, address+"/api/v1/exchanges", cookie, "")
	expect(http.StatusForbidden, http.MethodPost, address+"/api/internal/exchanges/erase", cookie, address)

	proxy = newUIProxy(serverAt("http://127.0.0.1:1"))
	expect(http.StatusBadGateway, http.MethodGet, address, access.Cookie("localhost:1234", proxy.token).String(), "")
}

func TestUIProxyConfinesTheServer(t *testing.T) {
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src *")
		w.Header().Set("Set-Cookie", "session=chosen")
	}))
	defer upstream.Close()
	proxy := newUIProxy(serverAt(upstream.URL))

	request := httptest.NewRequest(http.MethodGet, "http://localhost:1234", nil)
	request.AddCookie(access.Cookie(request.Host, proxy.token))
	response := httptest.NewRecorder()
	proxy.ServeHTTP(response, request)
	policy, cookie := response.Header().Get("Content-Security-Policy"), response.Header().Get("Set-Cookie")
	if response.Code != http.StatusOK || !strings.HasPrefix(policy, "default-src 'none'") || cookie != "" {
		t.Errorf("got status %d, the policy %q and the cookie %q, want 200, the guard's and none",
			response.Code, policy, cookie)
	}
}
