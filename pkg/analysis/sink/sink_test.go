/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sink_test

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/analysis/sink"
)

func TestCredentials(t *testing.T) {
	authorizations := make(chan string, 1)
	broker := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		authorizations <- r.Header.Get("Authorization")
	}))
	defer broker.Close()
	httpSink, err := sink.NewHTTP(broker.URL)
	if err != nil {
		t.Fatal(err)
	}

	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := httpSink.UseCredentials("no certificate", tokenFile); err == nil {
		t.Error("got no error for certificates that are not PEM")
	}
	caCerts := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: broker.Certificate().Raw})
	if err := httpSink.UseCredentials(string(caCerts), tokenFile); err != nil {
		t.Fatal(err)
	}

	event := sink.NewEvent(nil, []byte("{}"))
	event.SetID("1")
	event.SetType("test")
	for _, token := range []string{"first", "renewed"} {
		if err := os.WriteFile(tokenFile, []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := httpSink.Send(t.Context(), event); err != nil {
			t.Fatal(err)
		}
		if got := <-authorizations; got != "Bearer "+token {
			t.Errorf("got the header %q, want the token %q", got, token)
		}
	}
}
