/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// requestSlotsPerDedicatedConn bounds the memory and the file descriptors of the dedicated connections, which stay
	// open while their clients are idle. Further clients share connections.
	requestSlotsPerDedicatedConn = 4
	// dedicatedCloseDelay is how long open requests outlast their client. An exchange may wait a second for token usage.
	dedicatedCloseDelay = 2 * time.Second
)

// errNotSent means that no byte of a request was sent or read, so another connection can take the request.
var errNotSent = errors.New("the dedicated connection cannot take the request")

// dedicatedConnKey is the context key of a request's *dedicatedConn.
type dedicatedConnKey struct{}

// dedicatedConn is the HTTP/2 connection to the model server that belongs to one client connection. A server whose
// workers share a port balances connections, so clients on a shared connection would all reach one worker.
type dedicatedConn struct {
	dialer *http.Transport
	// slots is the semaphore for all open dedicated connections.
	slots chan struct{}

	// mu guards the fields below.
	mu sync.Mutex
	// conn is opened for the first request, and is never replaced.
	conn *http.ClientConn
	// maxStreams is the model server's limit of concurrent requests, as last observed.
	maxStreams int
	isClosed   bool
}

// RoundTrip returns errNotSent if the connection is full, is going away, or has found no slot.
func (c *dedicatedConn) RoundTrip(r *http.Request) (*http.Response, error) {
	conn, err := c.reserve(r)
	if err != nil {
		return nil, err
	}

	// A GOAWAY can still arrive between the reservation and the request's first byte.
	var isSent atomic.Bool
	trace := &httptrace.ClientTrace{WroteHeaderField: func(string, []string) { isSent.Store(true) }}
	attempt := r.WithContext(httptrace.WithClientTrace(r.Context(), trace))
	if r.Body != nil && r.Body != http.NoBody {
		attempt.Body = attemptBody{ReadCloser: r.Body, isSent: &isSent}
	}
	response, err := conn.RoundTrip(attempt)
	if err != nil && !isSent.Load() && r.Context().Err() == nil {
		return nil, errNotSent
	}
	return response, err
}

// reserve opens the connection if necessary, and reserves a stream on it.
func (c *dedicatedConn) reserve(r *http.Request) (*http.ClientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.conn == nil && !c.isClosed && tryAcquire(c.slots) {
		conn, err := c.dialer.NewClientConn(r.Context(), r.URL.Scheme, dialAddress(r.URL))
		if err != nil {
			<-c.slots
			return nil, err
		}
		c.conn = conn
	}
	if c.conn == nil || c.conn.Reserve() != nil {
		return nil, errNotSent
	}
	return c.conn, nil
}

// isGoingAway reports whether the model server has sent GOAWAY or closed the connection. net/http does not expose a
// GOAWAY, but the connection then offers no stream although it is below its limit.
func (c *dedicatedConn) isGoingAway() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == nil {
		return false
	}

	// Streams may end between these calls. In this order, that cannot make a full connection look like a GOAWAY.
	isBelowLimit := c.conn.InFlight() < max(c.maxStreams, 1)
	if available := c.conn.Available(); available > 0 {
		c.maxStreams = available + c.conn.InFlight()
		return false
	}
	return isBelowLimit || c.conn.Err() != nil
}

// close must be called once, when the client's connection has ended.
func (c *dedicatedConn) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isClosed = true
	if c.conn == nil {
		return
	}

	var delay time.Duration
	if c.conn.InFlight() > 0 {
		delay = dedicatedCloseDelay
	}
	time.AfterFunc(delay, func() {
		c.conn.Close()
		<-c.slots
	})
}

// attemptBody is a request body that stays open if its request fails before it is sent.
type attemptBody struct {
	io.ReadCloser
	isSent *atomic.Bool
}

func (b attemptBody) Close() error {
	if !b.isSent.Load() {
		return nil
	}
	return b.ReadCloser.Close()
}
