/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"io"
	"net/http"
	"slices"
	"sync"
	"time"
)

// allowsReuse is the rule for sending another request on the HTTP/1 connection of a response: only after a success of
// a declared length.
//
// After other responses, servers close the connection without "Connection: close", and not at once. uvicorn does so
// once it has logged a handler's exception, and llama.cpp after a stream. A request that is sent in between fails, and
// cannot be repeated, because nothing tells whether the model has seen it.
func allowsReuse(response *http.Response) bool {
	return response.StatusCode/100 == 2 && response.ContentLength >= 0
}

// connPool is an http.RoundTripper for one HTTP/1 server. It sends each request at most once, and uses a connection
// again only if allowsReuse says so. http.Transport can do neither: it repeats a GET whose connection breaks, and hands
// a connection to the next request before the caller has seen the end of the response.
type connPool struct {
	// dialer only opens connections. Its own pool is not used.
	dialer *http.Transport

	// mu guards the fields below.
	mu sync.Mutex
	// idle is ordered from the longest to the shortest idle time.
	idle []idleConn
	// hasCleanupTimer is true while a call of closeExpired is scheduled.
	hasCleanupTimer bool
}

type idleConn struct {
	*http.ClientConn
	// host is the URL's host for which the connection was opened. One server can have several addresses.
	host  string
	since time.Time
}

func (c idleConn) isExpired() bool {
	return time.Since(c.since) >= upstreamIdleTimeout
}

func (p *connPool) RoundTrip(r *http.Request) (response *http.Response, err error) {
	defer func() {
		if err != nil && r.Body != nil {
			r.Body.Close()
		}
	}()

	host := r.URL.Host
	conn, found := p.takeIdle(host)
	if !found {
		if conn, err = p.dialer.NewClientConn(r.Context(), r.URL.Scheme, dialAddress(r.URL)); err != nil {
			return nil, err
		}
	}
	response, err = conn.RoundTrip(r)
	switch {
	case err != nil:
		conn.Close()
	case response.StatusCode == http.StatusSwitchingProtocols:
		// After an upgrade, the caller owns the connection through response.Body, so it never returns to the pool.
	case allowsReuse(response):
		response.Body = &connBody{ReadCloser: response.Body, release: func() { p.put(conn, host) }}
	default:
		response.Body = &connBody{ReadCloser: response.Body, release: func() { conn.Close() }}
	}
	return response, err
}

// takeIdle removes and returns the open connection to host that was used last.
func (p *connPool) takeIdle(host string) (conn *http.ClientConn, found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for last := len(p.idle) - 1; last >= 0 && !p.idle[last].isExpired(); last-- {
		if p.idle[last].host != host {
			continue
		}
		conn = p.idle[last].ClientConn
		p.idle = slices.Delete(p.idle, last, last+1)
		if conn.Err() == nil {
			return conn, true
		}
	}
	return nil, false
}

// put keeps a connection for the next request, unless its last exchange is unfinished or has closed it.
func (p *connPool) put(conn *http.ClientConn, host string) {
	if conn.Available() == 0 {
		conn.Close()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, idleConn{ClientConn: conn, host: host, since: time.Now()})
	p.scheduleCleanupLocked()
}

// closeExpired closes the connections that have been idle for upstreamIdleTimeout.
func (p *connPool) closeExpired() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle) > 0 && p.idle[0].isExpired() {
		go p.idle[0].Close() // With TLS, closing writes to the connection.
		p.idle = slices.Delete(p.idle, 0, 1)
	}
	p.hasCleanupTimer = false
	p.scheduleCleanupLocked()
}

func (p *connPool) scheduleCleanupLocked() {
	if len(p.idle) > 0 && !p.hasCleanupTimer {
		p.hasCleanupTimer = true
		time.AfterFunc(upstreamIdleTimeout-time.Since(p.idle[0].since), p.closeExpired)
	}
}

// connBody is a response body that releases its connection when it is first closed.
type connBody struct {
	io.ReadCloser
	release     func()
	releaseOnce sync.Once
}

func (b *connBody) Close() error {
	defer b.releaseOnce.Do(b.release)
	return b.ReadCloser.Close()
}
