/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

// headerEcho answers with the headers of the request.
type headerEcho struct{}

func (headerEcho) RoundTrip(request *http.Request) (*http.Response, error) {
	return &http.Response{Header: request.Header}, nil
}

func TestOnlyLocalTargetGetsForwardedHost(t *testing.T) {
	for _, test := range []struct{ target, sent, want string }{
		{"127.0.0.1:7860", "", "localhost:8081"},
		{"0.0.0.0:7860", "", "localhost:8081"},
		{"localhost:7860", "app.example.com", "app.example.com"},
		{"https://api.example.com", "", ""},
	} {
		parsed, err := parseTarget(test.target)
		if err != nil {
			t.Fatal(err)
		}
		request := httptest.NewRequest(http.MethodGet, "http://localhost:8081/config", nil)
		if test.sent != "" {
			request.Header.Set("X-Forwarded-Host", test.sent)
		}
		response, err := parsed.transport(headerEcho{}).RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		if got := response.Header.Get("X-Forwarded-Host"); got != test.want {
			t.Errorf("%s: got %q, want %q", test.target, got, test.want)
		}
	}
}

func TestModelGetsNoCookieOfTheWebUI(t *testing.T) {
	parsed, err := parseTarget("localhost:7860")
	if err != nil {
		t.Fatal(err)
	}
	for sent, want := range map[string][]string{
		"sidenote-8083=token":                              nil,
		"sidenote-8083=token; a=1; sidenote-time-zone=UTC": {"a=1"},
		`a="x y";sidenote-app=2; my-sidenote-1=3`:          {`a="x y";sidenote-app=2; my-sidenote-1=3`},
	} {
		request := httptest.NewRequest(http.MethodGet, "http://localhost:8081/", nil)
		request.Header.Set("Cookie", sent)
		response, err := parsed.transport(headerEcho{}).RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		if got := response.Header["Cookie"]; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", sent, got, want)
		}
	}
}
