//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestModelClosesConnectionUnannounced has a model that gives a complete response without "Connection: close", and
// drops whatever follows on that connection. No other request may fail, however soon it comes.
func TestModelClosesConnectionUnannounced(t *testing.T) {
	t.Parallel()
	const chunked = "Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n"
	responses := map[string]string{
		"exception":            "500 Internal Server Error\r\nContent-Length: 2\r\n\r\n{}",
		"exception as 400":     "400 Bad Request\r\nContent-Length: 2\r\n\r\n{}",
		"error without a body": "503 Service Unavailable\r\nContent-Length: 0\r\n\r\n",
		"event stream":         "200 OK\r\nContent-Type: text/event-stream\r\n" + chunked,
		"stream of JSON lines": "200 OK\r\nContent-Type: application/x-ndjson\r\n" + chunked,
	}
	for name, response := range responses {
		t.Run(name, func(t *testing.T) {
			model := http.NewServeMux()
			model.Handle("/valid", agenttest.Predictor())
			model.HandleFunc("/last", func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				conn, buffered, err := http.NewResponseController(w).Hijack()
				if err != nil {
					t.Error(err)
					return
				}
				defer conn.Close()
				fmt.Fprint(conn, "HTTP/1.1 "+response)
				_, _ = buffered.ReadByte()
			})
			h := newHarness(t, withModel(model))

			var clients sync.WaitGroup
			for range 8 {
				client := agenttest.HTTP1Client(t)
				clients.Go(func() {
					for i := range 100 {
						path := []string{"/last", "/valid"}[i%2]
						if _, err := call(client, http.MethodPost, h.URL+path, "{}"); err != nil {
							t.Errorf("request %d failed: %v", i, err)
							return
						}
					}
				})
			}
			clients.Wait()
		})
	}
}

// TestRequestIsNeverSentTwice has a model that reads a request on a reused connection, and closes it without a
// response. Go's http.Transport repeats such a request if it is a GET, or has an idempotency key and no body.
func TestRequestIsNeverSentTwice(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ method, body string }{
		{http.MethodGet, ""},
		{http.MethodPost, ""},
		{http.MethodPost, "{}"},
	} {
		t.Run(test.method+test.body, func(t *testing.T) {
			var lastPeer atomic.Value
			var drops atomic.Int64
			var wasReused atomic.Bool
			h := newHarness(t, withModel(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				isReused := lastPeer.Swap(r.RemoteAddr) == r.RemoteAddr
				if r.URL.Path == "/drop" {
					drops.Add(1)
					wasReused.Store(wasReused.Load() || isReused)
					panic(http.ErrAbortHandler)
				}
			})))

			// On a busy machine, the connection may expire between the two requests.
			agenttest.Eventually(t, "the agent has reused a connection after a success", func() bool {
				// An http.Client would repeat the request itself.
				conn := h.Dial()
				defer conn.Close()
				const format = "%s %s HTTP/1.1\r\nHost: m\r\nIdempotency-Key: 1\r\nContent-Length: %d\r\n\r\n%s"
				fmt.Fprintf(conn, format, http.MethodPost, "/valid", 0, "")
				fmt.Fprintf(conn, format, test.method, "/drop", len(test.body), test.body)
				if got, _ := io.ReadAll(conn); strings.Count(string(got), "HTTP/1.1 ") != 1 {
					t.Fatalf("got %q, want one response, and then the broken connection that the model has caused", got)
				}
				if got := drops.Swap(0); got != 1 {
					t.Fatalf("the model got the request %d times, want once", got)
				}
				return wasReused.Load()
			})
		})
	}
}

// call sends a request, reads the whole response, and returns its status.
func call(client *http.Client, method, url, body string) (status int, err error) {
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, err
}
