/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package proxy passes requests through to the model, and its responses to the client, unchanged.
package proxy

import (
	"bytes"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

// Proxy is the server in front of the model. It serves HTTP/1.1 and HTTP/2. Its listener may add TLS.
type Proxy struct {
	server http.Server
	target *url.URL
	model  *model
	// transport goes to the model, too. It is what the caller made of it.
	transport http.RoundTripper
	// open has a place for each open request, and connections for each connection of a client.
	open, connections chan struct{}
	begun             atomic.Uint64
	// idle maps each connection without a request to the time when its last one ended.
	idle sync.Map
	// cut ends WebSockets, of which the server doesn't know.
	cut context.CancelFunc
}

// New returns a proxy for a model at target, whose host is used. Every exchange goes through what capture
// makes of the transport to the model. At most so many requests and connections of clients are open at a
// time: others wait.
func New(target *url.URL, capture func(http.RoundTripper) http.RoundTripper, requests, connections int, logger *zap.Logger) *Proxy {
	p := &Proxy{
		target: target, model: newModel(target.Scheme, logger),
		open: make(chan struct{}, requests), connections: make(chan struct{}, connections),
	}
	p.transport = capture(p.model)
	ctx, cut := context.WithCancel(context.Background())
	p.cut = cut
	p.server = http.Server{
		Handler:     p,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnState:   p.count,
		Protocols:   new(http.Protocols),
		ErrorLog:    log.New(panics{logger}, "", 0),
		HTTP2:       windows(),
		// As queue-proxy's own.
		ReadHeaderTimeout: time.Minute,
		// "OPTIONS *" is for the model, too.
		DisableGeneralOptionsHandler: true,
		// No IdleTimeout: the caller closes first, or a request that it sends on a connection that we just
		// closed is lost.
	}
	p.server.Protocols.SetHTTP1(true)
	p.server.Protocols.SetHTTP2(true)
	p.server.Protocols.SetUnencryptedHTTP2(true)
	// Go 1.27 refuses a request with more than 500 values, which the model may take. MaxHeaderBytes bounds
	// them anyway.
	if most := reflect.ValueOf(&p.server).Elem().FieldByName("MaxHeaderValueCount"); most.IsValid() {
		most.SetInt(http.DefaultMaxHeaderBytes)
	}
	return p
}

const (
	// A request with this value is for the proxy in front of a model, and not for the model (Knative's
	// networking package, pkg/http/header).
	probeHeader  = "K-Network-Probe"
	probeOfProxy = "queue"

	dialTimeout = 10 * time.Second
	// idleTimeout closes our connections to the model before the servers that models commonly use do (2 s
	// and more), so that no request goes out on a connection that is being closed.
	idleTimeout = time.Second
	// streamWindow is what the other end of an HTTP/2 stream may send before it was passed on. Both other
	// ends are in the same pod, where a small window costs no throughput.
	streamWindow = 64 << 10
	maxStreams   = 250
)

func windows() *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxConcurrentStreams:          maxStreams,
		MaxReadFrameSize:              streamWindow,
		MaxReceiveBufferPerStream:     streamWindow,
		MaxReceiveBufferPerConnection: maxStreams * streamWindow,
	}
}

// Serve serves a listener until Shutdown.
func (p *Proxy) Serve(listener net.Listener) error {
	closing, closed := context.WithCancel(context.Background())
	defer closed()
	p.server.RegisterOnShutdown(closed)
	return p.server.Serve(roomy{listener, p, closing.Done()})
}

// roomy accepts a connection only while there is room for it, and for its request.
type roomy struct {
	net.Listener
	proxy   *Proxy
	closing <-chan struct{}
}

func (l roomy) Accept() (net.Conn, error) {
	for !l.hasRoom(l.proxy.connections) {
		l.proxy.closeIdle()
	}
	for !l.hasRoom(l.proxy.open) {
	}
	return l.Listener.Accept()
}

// hasRoom waits for a free place, but not for longer than idleTimeout.
func (l roomy) hasRoom(places chan struct{}) bool {
	select {
	case places <- struct{}{}:
		<-places
	case <-l.closing: // The server can't shut down before Accept returns.
	case <-time.After(idleTimeout):
		return false
	}
	return true
}

// count tracks the open and the idle connections. A WebSocket counts only as a request.
func (p *Proxy) count(connection net.Conn, state http.ConnState) {
	switch p.idle.Delete(connection); state {
	case http.StateNew:
		p.connections <- struct{}{}
	case http.StateIdle:
		p.idle.Store(connection, time.Now())
	case http.StateClosed, http.StateHijacked:
		<-p.connections
	default:
	}
}

// crowded reports whether few connections are left. HTTP/1 connections then close after their response, which loses no request.
func (p *Proxy) crowded() bool { return len(p.connections) > cap(p.connections)/4*3 }

// closeIdle closes the connections that clients don't use. It is the last resort: a request may be on its way.
func (p *Proxy) closeIdle() {
	for connection, since := range p.idle.Range {
		if time.Since(since.(time.Time)) >= idleTimeout {
			p.model.logger.Warn("the agent closes a client's idle connection to make room: raise the container's limit of open files")
			connection.(net.Conn).Close()
		}
	}
}

// InFlight is how many requests are open, WebSockets included, and Limit how many may be.
func (p *Proxy) InFlight() int { return len(p.open) }

// MaxInFlight is how many requests may be open at a time.
func (p *Proxy) MaxInFlight() int { return cap(p.open) }

// TotalRequests counts the requests so far.
func (p *Proxy) TotalRequests() uint64 { return p.begun.Load() }

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get(probeHeader) == probeOfProxy {
		// KServe has the kubelet ask this of its agent. The port is open, so the model answers.
		_, _ = io.WriteString(w, probeOfProxy)
		return
	}
	select {
	case p.open <- struct{}{}:
		defer func() { <-p.open }()
	case <-r.Context().Done():
		return
	}
	p.begun.Add(1)
	(&passage{proxy: p, client: &client{ResponseWriter: w}, request: r}).run()
}

// Shutdown closes the port and waits for the open requests until ctx is done. Then it cuts them off.
func (p *Proxy) Shutdown(ctx context.Context) {
	if p.server.Shutdown(ctx) != nil {
		p.server.Close()
		p.cut()
	}
	p.model.closeIdle()
}

// panics takes the lines of the server. They may quote what a client sent, so only the stack of a panic
// goes on.
type panics struct{ logger *zap.Logger }

func (w panics) Write(line []byte) (int, error) {
	if stack := bytes.LastIndex(line, []byte("\ngoroutine ")); stack >= 0 && bytes.Contains(line[:stack], []byte("panic serving ")) {
		w.logger.Error("a panic ended an exchange", zap.ByteString("stack", line[stack+1:]))
	}
	return len(line), nil
}
