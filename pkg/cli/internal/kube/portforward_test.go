/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/gorilla/websocket"
	"github.com/moby/spdystream"
	"go.uber.org/goleak"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/portforward"
)

// serveForward acts as the node. Port 9080 echoes, and nothing listens on the others.
func serveForward(tunnel net.Conn) {
	defer tunnel.Close()
	session, err := spdystream.NewConnection(tunnel, true)
	if err != nil {
		return
	}
	failures := make(chan *spdystream.Stream, 1)
	session.Serve(func(stream *spdystream.Stream) {
		_ = stream.SendReply(http.Header{}, false)
		if stream.Headers().Get("streamType") == "error" {
			failures <- stream
			return
		}
		go func() {
			failure := <-failures
			defer failure.Close()
			defer stream.Close()
			if stream.Headers().Get("port") != "9080" {
				_, _ = io.WriteString(failure, "connection refused")
				return
			}
			_, _ = io.Copy(stream, stream)
		}()
	})
}

// forwardHandler accepts only one protocol.
func forwardHandler(protocol string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/api/v1/namespaces/a/pods/b/portforward", r.Header.Get("Upgrade") != protocol:
			respond(w, http.StatusForbidden, forbiddenStatus)
		case protocol == "websocket":
			upgrader := websocket.Upgrader{Subprotocols: []string{"SPDY/3.1+portforward.k8s.io"}}
			if conn, err := upgrader.Upgrade(w, r, nil); err == nil {
				serveForward(portforward.NewTunnelingConnection("server", conn))
			}
		default:
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\n")
				serveForward(conn)
			}
		}
	}
}

// startProxy returns the URL of an HTTP proxy, and the number of its tunnels.
func startProxy(t *testing.T) (string, *atomic.Int32) {
	tunnels := new(atomic.Int32)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		upstream, err := net.Dial("tcp", r.Host)
		if err != nil {
			return
		}
		defer upstream.Close()
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		tunnels.Add(1)
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			defer conn.Close()
			_, _ = io.Copy(conn, upstream)
		}()
		_, _ = io.Copy(upstream, conn)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL, tunnels
}

func TestDialPodThroughProxy(t *testing.T) {
	for protocol, wantTunnels := range map[string]int32{"websocket": 1, "SPDY/3.1": 2} {
		t.Run(protocol, func(t *testing.T) {
			running := goleak.IgnoreCurrent()
			// If both sides close a connection, spdystream offers the second error to a caller for one second.
			closing := goleak.IgnoreTopFunction("github.com/moby/spdystream.(*Connection).shutdown")
			t.Cleanup(func() { goleak.VerifyNone(t, running, closing) })
			proxyURL, tunnels := startProxy(t)
			client := newTestClient(t, proxyURL, forwardHandler(protocol))
			conn, err := client.DialPod(t.Context(), "a", "b", 9080)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()

			sent := bytes.Repeat([]byte("0123456789"), 20_000)
			go func() { _, _ = conn.Write(sent) }()
			received := make([]byte, len(sent))
			if _, err := io.ReadFull(conn, received); err != nil || !bytes.Equal(received, sent) {
				t.Errorf("got another echo, and the error %v", err)
			}
			if got := tunnels.Load(); got != wantTunnels {
				t.Errorf("got %d connections through the proxy, want %d", got, wantTunnels)
			}

			go conn.Close()
			if _, err := conn.Read(received); err == nil {
				t.Error("a read that Close ended succeeded")
			}
		})
	}
}

func TestDialPodReportsTheReason(t *testing.T) {
	client := newTestClient(t, "", forwardHandler("websocket"))
	if _, err := client.DialPod(t.Context(), "a", "other", 9080); !apierrors.IsForbidden(err) {
		t.Errorf("without the right: got the error %v, want Forbidden", err)
	}

	conn, err := client.DialPod(t.Context(), "a", "b", 1)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.ReadAll(conn); err == nil || !strings.Contains(err.Error(), "connection refused") {
		t.Errorf("without a listener: got the error %v, want the node's message", err)
	}
	if _, err := conn.Write([]byte("late")); err == nil || !strings.Contains(err.Error(), "connection refused") {
		t.Errorf("a write without a listener: got the error %v, want the node's message", err)
	}

	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/", nil)
	response, err := client.PodTransport("a", "b", 1).RoundTrip(request)
	if err == nil {
		response.Body.Close()
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a request without a listener: got the error %v, want ECONNREFUSED", err)
	}
}

func TestDialPodEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	client := newTestClient(t, "", func(http.ResponseWriter, *http.Request) {
		cancel()
		<-t.Context().Done()
	})
	if _, err := client.DialPod(ctx, "a", "b", 9080); !errors.Is(err, context.Canceled) {
		t.Errorf("got the error %v, want the context's error", err)
	}
}
