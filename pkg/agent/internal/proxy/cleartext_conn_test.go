/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy_test

import (
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/proxy"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// slowEnd lets other goroutines run between the end of a body and the return of its Read.
type slowEnd struct {
	io.ReadCloser
	next http.RoundTripper
}

func (s slowEnd) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Body = slowEnd{ReadCloser: r.Body}
	return s.next.RoundTrip(r)
}

func (s slowEnd) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	for range 1000 {
		runtime.Gosched()
	}
	return n, err
}

// net/http begins to watch the client while the proxy still reads a small body without waiting.
func TestClientThatLeavesIsNoticedAfterASmallBody(t *testing.T) {
	hasRequest := make(chan struct{})
	p, proxyURL := startProxy(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		close(hasRequest)
		<-r.Context().Done()
	}), 1, zap.NewNop(), func(config *proxy.Config) {
		config.WrapTransport = func(next http.RoundTripper) http.RoundTripper { return slowEnd{next: next} }
	})
	client, err := net.Dial("tcp", strings.TrimPrefix(proxyURL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(client, "POST / HTTP/1.1\r\nHost: m\r\nContent-Length: 2\r\n\r\n{}")
	<-hasRequest
	client.Close()
	agenttest.Eventually(t, "the request has ended", func() bool { return p.InFlight() == 0 })
}
