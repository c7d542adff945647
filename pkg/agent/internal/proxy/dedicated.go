/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"errors"
	"net/http"
	"strings"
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

// errNotTaken means that a request is unprocessed and its body unread, so another connection can take the request.
var errNotTaken = errors.New("the dedicated connection cannot take the request")

// dedicatedConnKey is the context key of a request's *dedicatedConn.
type dedicatedConnKey struct{}

// dedicatedPool is what the dedicated connections to one model server share.
type dedicatedPool struct {
	dialer *http.Transport
	// slots is the semaphore for the open connections.
	slots chan struct{}
	// maxStreams is the model server's limit of concurrent requests on a connection, or 0 before the first response.
	maxStreams atomic.Int64
}

// dedicatedConn is the HTTP/2 connection to the model server that belongs to one client connection. A server whose
// workers share a port balances connections, so clients on a shared connection would all reach one worker.
type dedicatedConn struct {
	*dedicatedPool

	// mu guards the fields below.
	mu sync.Mutex
	// conn is opened for the first request.
	conn *http.ClientConn
	// hasEnded is true once the model server has closed a connection of this client.
	hasEnded bool
	isClosed bool
}

// RoundTrip returns errNotTaken if the connection is full, is going away, or has found no slot.
func (c *dedicatedConn) RoundTrip(r *http.Request) (*http.Response, error) {
	conn, err := c.reserve(r)
	if err != nil {
		return nil, err
	}

	attempt, isSent := newAttempt(r)
	response, err := conn.RoundTrip(attempt)
	if err == nil || r.Context().Err() != nil {
		return response, err
	}
	if !isSent.Load() || !hasBody(r) && isUnprocessed(err) {
		return nil, errNotTaken
	}
	return nil, err
}

// isUnprocessed reports whether the server guarantees that it has ignored a request (RFC 9113, section 8.7). net/http
// exports neither error.
func isUnprocessed(err error) bool {
	return strings.Contains(err.Error(), "REFUSED_STREAM") || strings.Contains(err.Error(), "graceful shutdown GOAWAY")
}

// reserve opens the connection if necessary, and reserves a stream on it.
func (c *dedicatedConn) reserve(r *http.Request) (*http.ClientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.isClosed {
		return nil, errNotTaken
	}
	if c.conn != nil && c.conn.Err() != nil {
		c.conn.Close()
		c.conn = nil
		c.hasEnded = true
		<-c.slots
	}
	if c.conn == nil && tryAcquire(c.slots) {
		conn, err := c.dialer.NewClientConn(r.Context(), r.URL.Scheme, dialAddress(r.URL))
		if err != nil {
			<-c.slots
			return nil, err
		}
		c.conn = conn
	}
	if c.conn == nil {
		return nil, errNotTaken
	}

	// A new connection assumes a limit of 100 until the server's settings arrive.
	maxStreams := int(c.maxStreams.Load())
	isFull := maxStreams > 0 && c.conn.InFlight() >= maxStreams
	if isFull || c.conn.Reserve() != nil {
		return nil, errNotTaken
	}
	return c.conn, nil
}

// isGoingAway reports whether the model server has sent GOAWAY or closed the connection. net/http does not expose a
// GOAWAY, but the connection then offers no stream although it is below its limit.
func (c *dedicatedConn) isGoingAway() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == nil || c.hasEnded {
		return c.hasEnded
	}

	// Streams may end between these calls. In this order, that cannot make a full connection look like a GOAWAY.
	isBelowLimit := c.conn.InFlight() < max(int(c.maxStreams.Load()), 1)
	if available := c.conn.Available(); available > 0 {
		c.maxStreams.Store(int64(available + c.conn.InFlight()))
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
