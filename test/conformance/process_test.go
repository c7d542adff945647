/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"log"
	"os"
	"path/filepath"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/queueproxy"
)

// sharedBinDir holds the sidecar and the model for all tests.
var sharedBinDir string

func TestMain(m *testing.M) {
	var err error
	sharedBinDir, err = os.MkdirTemp("", "conformance")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(sharedBinDir)
	m.Run()
}

// TestContract runs every step against the agent and against Sidenote's queue-proxy.
func TestContract(t *testing.T) {
	local := newLocalIn(t, sharedBinDir, DirectSink)

	t.Run("agent", local.RunSteps)

	t.Run("handshake", func(t *testing.T) { testHandshake(t, local.Launch) })

	t.Run("admin address", func(t *testing.T) { testAdminAddress(t, local.AgentBinary, local.ModelURL) })

	t.Run("queue-proxy", func(t *testing.T) {
		if testing.Short() {
			t.Skip("compiles a patched copy of Knative Serving")
		}
		binary := filepath.Join(t.TempDir(), "queue-proxy")
		if err := queueproxy.Build(t.Context(), "../..", binary); err != nil {
			t.Fatal("failed to build queue-proxy:", err)
		}
		withQueueProxy := local
		withQueueProxy.Launch = agenttest.QueueProxy(binary, "shop/"+agenttest.Source)
		withQueueProxy.RunSteps(t)

		t.Run("WebSocket", func(t *testing.T) { testWebSocketTurns(t, withQueueProxy.Launch) })
		t.Run("Handshake", func(t *testing.T) { testHandshake(t, withQueueProxy.Launch) })
		t.Run("ModelStreamInfer", func(t *testing.T) { testStreamInfer(t, withQueueProxy.Launch) })
	})
}

// TestRoundTrip checks that random values and bodies reach a direct sink intact.
func TestRoundTrip(t *testing.T) {
	newLocalIn(t, sharedBinDir, DirectSink).RunRoundTrip(t)
}
