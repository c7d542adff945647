/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy_test

import (
	"io"
	"net/http"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/proxy"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestDedicatedConnectionsAreBounded(t *testing.T) {
	const maxRequests = 8 // Allows two dedicated connections.
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Peer", r.RemoteAddr)
		if r.URL.Path == "/stream" {
			_, _ = io.WriteString(w, "first chunk")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}
	})
	_, proxyURL := startProxy(t, model, maxRequests, zap.NewNop(), func(c *proxy.Config) { c.FollowConnections = true })
	// getPeer returns the address of the connection on which a request reaches the model.
	getPeer := func(client *http.Client, path string) string {
		t.Helper()
		response, err := client.Get(proxyURL + path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { response.Body.Close() })
		if response.StatusCode != http.StatusOK {
			t.Fatalf("got status %d, want 200", response.StatusCode)
		}
		return response.Header.Get("Peer")
	}

	firstClient := agenttest.HTTP2Client(t)
	first := getPeer(firstClient, "/")
	second := getPeer(agenttest.HTTP2Client(t), "/")
	// The open stream keeps the shared connection from expiring.
	shared := getPeer(agenttest.HTTP2Client(t), "/stream")
	if first == second || first == shared || second == shared {
		t.Fatalf("got the connections %s, %s and %s, want three different ones", first, second, shared)
	}
	lastClient := agenttest.HTTP2Client(t)
	if got := getPeer(lastClient, "/"); got != shared {
		t.Fatalf("got the connection %s beyond the limit, want the shared connection %s", got, shared)
	}

	agenttest.Eventually(t, "the last client has the slot of the first", func() bool {
		firstClient.CloseIdleConnections()
		return getPeer(lastClient, "/") != shared
	})
}
