/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
)

// anyLoopbackPort lets the kernel pick a free port.
const anyLoopbackPort = "127.0.0.1:0"

// server is an HTTP server in this process.
type server struct {
	*http.Server
	// address is the host:port that it listens on.
	address string
}

func startServer(address string, handler http.Handler) (*server, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	s := &server{
		Server:  &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute, Protocols: protocols},
		address: listener.Addr().String(),
	}
	go func() { _ = s.Serve(listener) }()
	return s, nil
}

// serveBareProxy serves the standard library's reverse proxy, with enough idle connections never to reconnect.
func serveBareProxy(address, targetURL string, reusesBuffers bool) error {
	target, err := url.Parse(targetURL)
	if err != nil {
		return fmt.Errorf("parse target: %w", err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: maxClientConns}
	if reusesBuffers {
		proxy.BufferPool = &bufferPool{sync.Pool{New: func() any { return new([32 << 10]byte) }}}
	}
	return http.ListenAndServe(address, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Otherwise a quick response closes the request's body before the transport has seen its end.
		_ = http.NewResponseController(w).EnableFullDuplex()
		proxy.ServeHTTP(w, r)
	}))
}

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte       { return b.pool.Get().(*[32 << 10]byte)[:] }
func (b *bufferPool) Put(buffer []byte) { b.pool.Put((*[32 << 10]byte)(buffer)) }

// parsePort returns the port of a host:port address.
func parsePort(address string) int {
	_, portString, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(portString)
	return port
}

// eventCounter is a sink that counts distinct request and response events in binary content mode.
// It responds to GET with that count.
type eventCounter struct {
	mu sync.Mutex
	// eventKeys is the set of ID and type pairs. KServe uses the same ID for both events of an exchange.
	eventKeys map[string]bool
}

func newEventCounter() *eventCounter {
	return &eventCounter{eventKeys: make(map[string]bool)}
}

func (c *eventCounter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		fmt.Fprintln(w, c.count())
		return
	}

	_, _ = io.Copy(io.Discard, r.Body)
	eventType := r.Header.Get("Ce-Type")
	if strings.HasSuffix(eventType, ".request") || strings.HasSuffix(eventType, ".response") {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.eventKeys[r.Header.Get("Ce-Id")+eventType] = true
	}
}

func (c *eventCounter) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.eventKeys)
}
