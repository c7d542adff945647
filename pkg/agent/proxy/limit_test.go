/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/agent/proxy"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// serve runs a proxy with a bound in front of a model, until the test ends.
func serve(t *testing.T, model http.Handler, most int, log *zap.Logger) (*proxy.Proxy, string) {
	t.Helper()
	target, err := url.Parse(agenttest.Serve(t, model).URL)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := proxy.New(target, func(model http.RoundTripper) http.RoundTripper { return model }, most, 2*most, log)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = p.Serve(listener)
	}()
	t.Cleanup(func() {
		p.Shutdown(context.Background())
		<-ended
	})
	return p, "http://" + listener.Addr().String()
}

// TestRequestsAboveTheBoundWait, and get the model's response: never a 503 of the agent.
func TestRequestsAboveTheBoundWait(t *testing.T) {
	for protocol, clientOf := range agenttest.Clients {
		t.Run(protocol, func(t *testing.T) {
			const most, all = 2, 6
			goOn := make(chan struct{})
			var mu sync.Mutex
			open, peak := 0, 0
			count := func(n int) {
				mu.Lock()
				defer mu.Unlock()
				open += n
				peak = max(peak, open)
			}
			p, at := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				count(1)
				defer count(-1)
				<-goOn
				agenttest.Predictor().ServeHTTP(w, r)
			}), most, zap.NewNop())
			client := clientOf(t)
			var calls sync.WaitGroup
			for range all {
				calls.Go(func() {
					response, err := client.Post(at, "application/json", strings.NewReader("{}"))
					if err != nil {
						t.Error(err)
						return
					}
					defer response.Body.Close()
					if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode != http.StatusOK {
						t.Errorf("the client got %s, %v", response.Status, err)
					}
				})
			}
			agenttest.Eventually(t, "the model has as many as may be", func() bool {
				mu.Lock()
				defer mu.Unlock()
				return open >= most && p.InFlight() >= p.MaxInFlight()
			})
			close(goOn)
			calls.Wait()
			if peak != most {
				t.Errorf("the model had %d requests at a time, want %d", peak, most)
			}
		})
	}
}

// TestIdleClientsLeaveRoom: each client keeps its connection if it may, and there are more than the bound.
func TestIdleClientsLeaveRoom(t *testing.T) {
	for protocol, clientOf := range agenttest.Clients {
		t.Run(protocol, func(t *testing.T) {
			warnings, logged := observer.New(zap.WarnLevel)
			_, at := serve(t, agenttest.Predictor(), 2, zap.New(warnings))
			told := false
			for range 10 {
				response, err := clientOf(t).Post(at, "application/json", strings.NewReader("{}"))
				if err != nil {
					t.Fatal(err)
				}
				agenttest.ReadAll(t, response)
				told = told || response.Close || response.ProtoMajor == 2 && logged.Len() > 0
			}
			if !told {
				t.Error("neither a client nor the log was told that a connection ends")
			}
		})
	}
}

// TestShutdownCutsAFullProxy: it has no room for a connection, and its model never responds.
func TestShutdownCutsAFullProxy(t *testing.T) {
	p, at := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }), 1, zap.NewNop())
	var calls sync.WaitGroup
	defer calls.Wait()
	call := func() {
		if response, err := http.Get(at); err == nil {
			response.Body.Close()
			t.Error("the client got", response.Status)
		}
	}
	calls.Go(call)
	agenttest.Eventually(t, "the proxy is full", func() bool { return p.InFlight() == 1 })
	// After one more connection at the latest, the proxy waits for room. A probe needs none.
	probe, _ := http.NewRequest(http.MethodGet, at, nil)
	probe.Header.Set("K-Network-Probe", "queue")
	if response, err := (&http.Client{Timeout: time.Second}).Do(probe); err == nil {
		response.Body.Close()
	}
	ended, end := context.WithCancel(t.Context())
	end()
	p.Shutdown(ended)
}
