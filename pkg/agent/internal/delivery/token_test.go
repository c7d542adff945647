/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery_test

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestWithheldTokenIsLoggedOnce(t *testing.T) {
	tests := map[string]struct {
		newServer  serverFactory
		audience   string
		wantReason string
	}{
		"plain HTTP":  {httptest.NewServer, "events", "outside the cluster"},
		"no token":    {httptest.NewTLSServer, "events", "no token is mounted"},
		"no audience": {httptest.NewServer, "", ""},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			sink := newFakeSink(t, test.newServer)
			config := newConfig(sink.URL)
			config.Sink.Audience = test.audience
			config.Sink.CACerts = sink.certificatePEM()
			sender := startSender(t, config)
			for range 2 {
				sender.Configure(config)
				sender.enqueueMany(3)
				sender.drainAndCheckMemory()
			}

			lines := sender.logs.FilterMessageSnippet("without a token").All()
			if test.wantReason == "" && len(lines) == 0 {
				return
			}
			if test.wantReason == "" || len(lines) != 1 ||
				!strings.Contains(lines[0].ContextMap()["reason"].(string), test.wantReason) {
				t.Errorf("got %v, want the reason %q once", lines, test.wantReason)
			}
		})
	}
}
