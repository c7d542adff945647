/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"io"
	"net"
	"sync/atomic"
)

// cleartextConn is a client's connection without TLS, from which a body can be read without waiting. A deadline could not
// do that, because net/http takes any failed read for the end of the connection.
type cleartextConn struct {
	*net.TCPConn
	mustNotWait atomic.Bool
}

// readArrived reads once from a request's body, and returns only what has already arrived. body must keep its error.
func (c *cleartextConn) readArrived(body io.Reader, buffer []byte) []byte {
	c.mustNotWait.Store(true)
	defer c.mustNotWait.Store(false)
	n, _ := body.Read(buffer)
	return buffer[:n]
}

func (c *cleartextConn) Read(p []byte) (int, error) {
	// At the end of a body, net/http starts to read a single byte to notice if the client leaves. That read must wait,
	// and can begin before readArrived has returned.
	if len(p) <= 1 || !c.mustNotWait.Load() {
		return c.TCPConn.Read(p)
	}
	// The next ordinary read finds a connection that has ended.
	var n int // As a named result, it would be allocated for every read.
	if socket := rawConn(c.TCPConn); socket != nil {
		_ = socket.Control(func(fd uintptr) { n, _ = rawReceive(fd, p) })
	}
	return max(n, 0), nil
}
