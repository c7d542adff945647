/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// newCrashedHarness returns a running agent whose model server refuses connections.
func newCrashedHarness(t *testing.T, options ...agenttest.Option) *agenttest.Harness {
	t.Helper()
	h := newHarness(t, options...)
	agenttest.Eventually(t, "the agent is ready", func() bool {
		status, _ := h.AdminGet("/readyz")
		return status == http.StatusOK
	})
	h.Model.Close()
	return h
}

// postForStatus returns the status of the response, or 0 if the request was aborted.
func postForStatus(client *http.Client, url string, body io.Reader) int {
	response, err := client.Post(url, contentTypeJSON, body)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

func TestRequestIsLoggedWhileModelIsDown(t *testing.T) {
	h := newCrashedHarness(t)
	body := jsonString(300_000)
	bodies := map[string]func() io.Reader{"fixed": fixedLength(body), "chunked": chunked(body)}
	for framing, newBody := range bodies {
		t.Run(framing, func(t *testing.T) {
			previousCount := len(h.Sink.Events())
			status := postForStatus(agenttest.HTTP1Client(t), h.URL+predictPath, newBody())
			if status != http.StatusBadGateway {
				t.Errorf("got status %d, want 502", status)
			}
			if request := waitForNextExchange(h.Sink, previousCount)[0]; string(request.Data()) != body {
				t.Errorf("got event %q, want the whole request", describeEvent(request))
			}
		})
	}
}

// The client sends the rest of its body only after the model server has failed the request.
func TestRequestIsLoggedIfModelFailsBeforeReadingIt(t *testing.T) {
	tests := []struct {
		name       string
		model      http.HandlerFunc
		wantStatus int
	}{{
		name:  "reset",
		model: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	}, {
		name: "overloaded",
		model: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Connection", "close")
			w.WriteHeader(http.StatusServiceUnavailable)
		},
		wantStatus: http.StatusServiceUnavailable,
	}, {
		name: "gRPC status",
		model: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Connection", "close")
			w.Header().Set("Grpc-Status", "14")
		},
		wantStatus: http.StatusOK,
	}}
	body := jsonString(300_000)
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			rest, restWriter := io.Pipe()
			defer rest.Close()
			h := newHarness(t, agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				defer func() {
					go func() {
						_, _ = io.WriteString(restWriter, body[1:])
						restWriter.Close()
					}()
				}()
				test.model(w, r)
			})))

			upload := io.MultiReader(strings.NewReader(body[:1]), rest)
			if status := postForStatus(agenttest.HTTP1Client(t), h.URL+predictPath, upload); status != test.wantStatus {
				t.Errorf("got status %d, want %d", status, test.wantStatus)
			}
			if request := h.Sink.WaitForKind("request"); string(request.Data()) != body {
				t.Errorf("got event %q, want the whole request", describeEvent(request))
			}
		})
	}
}

// None of these clients ever finishes its request.
func TestUnfinishedRequestGetsBadGatewayWhileModelIsDown(t *testing.T) {
	h := newCrashedHarness(t, agenttest.WithSettings("maxPayloadBytes: 1000"))
	tests := []struct{ name, header, body, wantEvent string }{
		{name: "stalled", body: "{", wantEvent: "request omitted=incomplete"},
		{name: "too large", body: jsonString(2000), wantEvent: "request omitted=size"},
		{name: "waiting for 100 Continue", header: "Expect: 100-continue\r\n", wantEvent: "request omitted=incomplete"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			previousCount := len(h.Sink.Events())
			conn := h.Dial()
			defer conn.Close()
			fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 9999\r\n%s\r\n%s", test.header, test.body)

			const want = "HTTP/1.1 502"
			got := make([]byte, len(want))
			if _, err := io.ReadFull(conn, got); string(got) != want {
				t.Errorf("got response %q and error %v, want %q", got, err, want)
			}
			checkEvents(t, waitForNextExchange(h.Sink, previousCount)[:1], test.wantEvent)
		})
	}
}

func TestHTTP2ConnectionEndsWhileModelIsDown(t *testing.T) {
	h := newCrashedHarness(t)

	if status := postForStatus(agenttest.HTTP2Client(t), h.URL, strings.NewReader("{}")); status != 0 {
		t.Errorf("got status %d, want no response", status)
	}
	if metricValue(t, h, `sidenote_http2_connections_dropped_total{reason="dial"}`) == 0 {
		t.Error("the failed dial is not counted")
	}
}
