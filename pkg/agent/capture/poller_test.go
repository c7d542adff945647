/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"crypto/ed25519"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// A proxy that drops the key from a poll must not be able to turn an audit off.
func TestOnlyASidecarWithoutAKeyAcceptsTheKeylessAnswer(t *testing.T) {
	root := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		poll := agentconfig.Poll{Service: "models/iris", Nonce: r.Header.Get(agentconfig.NonceHeader)}
		signed := agentconfig.Sign(root, poll, agentconfig.KeylessETag, []byte("off: true"))
		w.Header().Set("ETag", signed.ETag)
		w.Header().Set(agentconfig.SignatureHeader, signed.Signature)
		_, _ = w.Write(signed.YAML)
	}))
	defer server.Close()

	for userInfo, want := range map[string]error{"": nil, "sidecar:0123@": errRejected} {
		url := strings.Replace(server.URL, "//", "//"+userInfo, 1) + "/models/iris"
		result := newSettingsPoller(url, agentconfig.FormatRoot(root), nil).fetch(t.Context())
		if !errors.Is(result.err, want) || result.modified != (want == nil) {
			t.Errorf("user %q: got %q and the error %v, want the error %v", userInfo, result.settingsYAML, result.err, want)
		}
	}
}
