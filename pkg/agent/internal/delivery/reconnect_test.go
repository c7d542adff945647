/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestConnectionsAfterEachStatus(t *testing.T) {
	const attempts = 20
	tests := []struct{ status, wantConns, maxMorePerSecond int }{
		{http.StatusAccepted, 1, 0},
		{http.StatusNotFound, attempts, 0},
		{http.StatusInternalServerError, attempts, 0},
		{http.StatusServiceUnavailable, attempts, 0},
		{http.StatusForbidden, 2, 1},
		{http.StatusTooManyRequests, 2, 1},
	}
	for _, test := range tests {
		sink := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(test.status)
		}))
		var accepted atomic.Int64
		sink.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				accepted.Add(1)
			}
		}
		sink.Start()
		client := newClient(agentconfig.Destination{URL: sink.URL}, Config{}, "")
		start := time.Now()
		for range attempts {
			_ = client.Send(t.Context(), binding.ToMessage(event.New(nil, "", nil)))
		}
		sink.Close()

		conns := int(accepted.Load())
		maxConns := test.wantConns + test.maxMorePerSecond*int(time.Since(start).Seconds())
		if conns < test.wantConns || conns > maxConns {
			t.Errorf("status %d: got %d connections, want %d to %d", test.status, conns, test.wantConns, maxConns)
		}
	}
}
