/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"net"
	"net/http"
	"time"
)

// evictIdleAfter applies while the connection limit is reached. It is both how long the listener waits for a free slot
// before it closes idle client connections, and how long a connection must have been idle to be closed.
const evictIdleAfter = time.Second

// limitListener applies backpressure. It accepts a connection only while the proxy has a free connection slot and a
// free request slot.
type limitListener struct {
	net.Listener
	proxy        *Proxy
	shuttingDown <-chan struct{}
}

func (l limitListener) Accept() (net.Conn, error) {
	for !l.waitForSlot(l.proxy.connSlots) {
		l.proxy.evictIdleConns()
	}
	for !l.waitForSlot(l.proxy.requestSlots) {
		// Requests cannot be evicted, so keep waiting.
	}
	return l.Listener.Accept()
}

// waitForSlot waits until the semaphore has a free slot, but does not hold that slot. It returns false if it times out
// after evictIdleAfter.
func (l limitListener) waitForSlot(slots chan struct{}) bool {
	select {
	case slots <- struct{}{}:
		<-slots
		return true
	case <-l.shuttingDown:
		// http.Server.Shutdown blocks until Accept returns, so let Accept fail on the closed listener.
		return true
	case <-time.After(evictIdleAfter):
		return false
	}
}

// trackConn is the server's ConnState hook. A hijacked connection (a WebSocket) releases its connection slot and counts
// only as an in-flight request.
func (p *Proxy) trackConn(conn net.Conn, state http.ConnState) {
	p.idleSince.Delete(conn)
	switch state {
	case http.StateNew:
		p.connSlots <- struct{}{}
	case http.StateIdle:
		p.idleSince.Store(conn, time.Now())
	case http.StateClosed, http.StateHijacked:
		<-p.connSlots
	default:
	}
}

// nearConnLimit reports whether more than three quarters of the connection slots are in use. HTTP/1 responses then
// carry "Connection: close", which frees a slot without the risk of losing a request.
func (p *Proxy) nearConnLimit() bool {
	return len(p.connSlots) > cap(p.connSlots)/4*3
}

// evictIdleConns closes idle client connections. It is a last resort, because a client may be just about to reuse one.
func (p *Proxy) evictIdleConns() {
	for conn, since := range p.idleSince.Range {
		if time.Since(since.(time.Time)) >= evictIdleAfter {
			p.logger.Warn("connection limit reached, closing an idle client connection; " +
				"raise the container's open file limit")
			conn.(net.Conn).Close()
		}
	}
}
