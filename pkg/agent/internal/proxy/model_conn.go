/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/idleconn"
)

// maxResponseHeaderBytes is the limit of http.Transport.
const maxResponseHeaderBytes = 10 << 20

// modelConn is an HTTP/1 connection to the model server. One request owns it at a time, but any goroutine may close it.
type modelConn struct {
	// Conn is socket, or TLS on top of it.
	net.Conn
	socket    *modelSocket
	transport *http1Transport
	client    *clientConn
	// reader reads from Conn through limit.
	reader *bufio.Reader
	limit  io.LimitedReader
	// idleSince is zero during the first request.
	idleSince time.Time
	// skipsTimeWait makes close free the port at once. It is true only after a response that was read to its end.
	skipsTimeWait atomic.Bool
	// disown stops counting the connection as open.
	disown func()
}

func (c *modelConn) close() {
	c.disown()
	if c.skipsTimeWait.Load() {
		skipTimeWait(c.socket.Conn.(*net.TCPConn))
	}
	c.Close()
}

// roundTrip sends a request, and returns the response once its header has arrived. After an error, the connection is
// closed. If that error is [idleconn.ErrStale], the request is untouched.
func (c *modelConn) roundTrip(r *http.Request) (*http.Response, error) {
	stopWatching := context.AfterFunc(r.Context(), c.close)
	writer := newRequestWriter(c, r)
	var err error
	if c.idleSince.IsZero() {
		err = writer.start() // A TLS server may already have sent session tickets, so a new connection need not be silent.
	} else {
		err = idleconn.Write(c.Conn, time.Time{}, writer.start)
	}

	var response *http.Response
	if err == nil {
		response, err = c.readResponse(r, writer)
	}
	if err != nil {
		stopWatching()
		c.close()
		// The recorder tells by the error whether the client has left.
		bodyErr := writer.abort()
		return nil, cmp.Or(context.Cause(r.Context()), bodyErr, err)
	}

	if response.StatusCode == http.StatusSwitchingProtocols && upgradeType(response.Header) != "" {
		stopWatching()
		c.disown()
		c.socket.isUpgraded.Store(true)
		response.Body = upgradedConn{conn: c}
		return response, nil
	}
	// A response without a body ends with its header. A client that awaits "100 Continue" uploads only after that.
	if response.Body == http.NoBody && writer.proceed == nil {
		writer.awaitUpload(response)
	}
	response.Body = &connBody{body: response.Body, response: response, conn: c, writer: writer, stopWatching: stopWatching}
	return response, nil
}

// readResponse returns the final response, and reports those with 1xx to the request's trace.
func (c *modelConn) readResponse(r *http.Request, writer *requestWriter) (*http.Response, error) {
	for {
		c.limit.N = maxResponseHeaderBytes
		response, err := http.ReadResponse(c.reader, r)
		if c.limit.N == 0 {
			return nil, errors.New("response headers exceeded the limit")
		}
		if err != nil {
			return nil, err
		}
		if response.StatusCode/100 != 1 || response.StatusCode == http.StatusSwitchingProtocols {
			c.limit.N = math.MaxInt64
			writer.decide(!response.Close) // Only a connection that stays open needs a body that nobody has asked for.
			return response, nil
		}
		if response.StatusCode == http.StatusContinue {
			writer.decide(true)
		}
		if trace := httptrace.ContextClientTrace(r.Context()); trace != nil && trace.Got1xxResponse != nil {
			if err := trace.Got1xxResponse(response.StatusCode, textproto.MIMEHeader(response.Header)); err != nil {
				return nil, err
			}
		}
	}
}

// uploadBuffer copies a large request in fewer system calls. There is only one, so that it does not add to the memory
// of each request.
var uploadBuffer struct {
	sync.Mutex
	data [256 << 10]byte
}

// ReadFrom forwards each read of a request's body at once. Without it, a bufio.Writer would wait for a full buffer.
func (c *modelConn) ReadFrom(body io.Reader) (int64, error) {
	if sized, hasSize := body.(*io.LimitedReader); hasSize && sized.N > int64(largeBuffers.size) && uploadBuffer.TryLock() {
		defer uploadBuffer.Unlock()
		return io.CopyBuffer(c.Conn, body, uploadBuffer.data[:])
	}
	buffer := largeBuffers.get()
	defer largeBuffers.put(buffer)
	return io.CopyBuffer(c.Conn, body, *buffer)
}

// connBody is a response's body, which releases its connection when it is closed.
type connBody struct {
	// body is never closed, because that would read the rest of a stream.
	body     io.Reader
	response *http.Response
	conn     *modelConn
	writer   *requestWriter
	// stopWatching returns false if the request's context has ended, and so closes the connection.
	stopWatching func() bool
	// err has ended the body. No later Read touches the connection, which may serve another request by then.
	err error
}

func (b *connBody) Read(p []byte) (n int, _ error) {
	if b.err != nil {
		return 0, b.err
	}
	n, b.err = b.body.Read(p)
	switch r := b.response.Request; {
	case errors.Is(b.err, io.EOF):
		b.writer.awaitUpload(b.response)
		b.conn.skipsTimeWait.Store(b.conn.transport.wouldHoldPort(b.conn) && !b.conn.transport.config.IsProbe(r))
	case b.err != nil:
		b.err = cmp.Or(context.Cause(r.Context()), b.err)
	}
	return n, b.err
}

func (b *connBody) Close() error {
	if !b.stopWatching() { // It is false at a second Close too, when the connection may serve another request.
		return nil
	}
	c := b.conn
	isRead := errors.Is(b.err, io.EOF) && c.reader.Buffered() == 0 && len(c.socket.unread) == 0
	if isRead && allowsReuse(b.response) && c.transport.mayKeepIdleConn() && b.writer.isWritten() {
		c.client.keepIdleConn(c)
	} else {
		c.close()
	}
	return nil
}

// allowsReuse reports whether the HTTP/1 connection of a response may carry another request. It may only after a 2xx
// response with a known length.
//
// After other responses, some servers close the connection a moment later, without "Connection: close". uvicorn does so
// once it has logged a handler's exception, and llama.cpp after each stream, despite its Keep-Alive header. A
// request that is sent in that moment fails. If the client is a proxy, such as queue-proxy, one user's error would then
// fail another user's request.
func allowsReuse(response *http.Response) bool {
	return response.StatusCode/100 == 2 && response.ContentLength >= 0 && !response.Close
}
