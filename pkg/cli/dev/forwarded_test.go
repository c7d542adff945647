/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"net/http"
	"net/http/httptest"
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
