/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/exchange"
)

// A model may serve inferences on the path of its probe. Those must not take the slots that are kept for probes.
func TestOnlyPlainGETIsProbe(t *testing.T) {
	tests := map[string]struct {
		method, body string
		header       http.Header
		want         bool
	}{
		"GET":                 {method: http.MethodGet, want: true},
		"GET with a body":     {method: http.MethodGet, body: "{}"},
		"POST without a body": {method: http.MethodPost},
		"WebSocket":           {method: http.MethodGet, header: http.Header{"Upgrade": {"websocket"}}},
	}
	for name, test := range tests {
		request := httptest.NewRequest(test.method, "/", strings.NewReader(test.body))
		request.Header = test.header
		if got := exchange.IsProbe(request, "/"); got != test.want {
			t.Errorf("%s: got %t, want %t", name, got, test.want)
		}
	}
}
