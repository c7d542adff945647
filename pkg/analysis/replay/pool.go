/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

const (
	// maxHeaderBytes bounds the headers of a response, together with the headers of the 1xx responses before it.
	maxHeaderBytes = 256 << 10
	// maxIdleTime is below the keep-alive timeouts of common model servers (2 s or more). A request that crosses the
	// server's close fails, because it cannot be told from one that crashed the server.
	maxIdleTime = time.Second
)

var errResponseTooLarge = errors.New("response too large")

// connectionPool sends requests to one server over HTTP/1.1. It follows no redirects, and uses no proxy, which would
// bypass the egress guard. It is safe for concurrent use, and has as many connections as it had concurrent requests.
//
// The pool of http.Transport would repeat some requests that the server may have processed, and cannot be told to drop
// one connection.
type connectionPool struct {
	transport *http.Transport
	scheme    string
	address   string

	mu   sync.Mutex
	idle []idleConnection
}

type idleConnection struct {
	conn  *http.ClientConn
	since time.Time
}

// response is a complete HTTP response.
type response struct {
	status int
	header http.Header
	body   []byte
	// firstChunk is when the first byte of the body arrived.
	firstChunk time.Time
}

func newConnectionPool(server *url.URL) *connectionPool {
	return &connectionPool{
		transport: &http.Transport{
			DialContext:            egress.Dial,
			TLSClientConfig:        &tls.Config{MinVersion: tls.VersionTLS12},
			DisableCompression:     true,
			MaxResponseHeaderBytes: maxHeaderBytes,
		},
		scheme:  server.Scheme,
		address: net.JoinHostPort(server.Hostname(), effectivePort(server)),
	}
}

// roundTrip sends a request once, and reads a response body of at most maxBytes.
func (p *connectionPool) roundTrip(request *http.Request, maxBytes int64) (*response, error) {
	conn, err := p.get(request.Context())
	if err != nil {
		return nil, err
	}
	result, err := exchangeOn(conn, request, maxBytes)
	if err == nil && result.allowsReuse() {
		p.put(conn)
	} else {
		conn.Close()
	}
	return result, err
}

func (p *connectionPool) get(ctx context.Context) (*http.ClientConn, error) {
	for {
		idle, exists := p.pop()
		if !exists {
			return p.transport.NewClientConn(ctx, p.scheme, p.address)
		}
		if time.Since(idle.since) < maxIdleTime && idle.conn.Reserve() == nil {
			return idle.conn, nil
		}
		idle.conn.Close()
	}
}

// pop removes the connection that was used last.
func (p *connectionPool) pop() (idleConnection, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return idleConnection{}, false
	}
	last := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return last, true
}

func (p *connectionPool) put(conn *http.ClientConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, idleConnection{conn: conn, since: time.Now()})
}

func (p *connectionPool) closeIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, idle := range p.idle {
		idle.conn.Close()
	}
	p.idle = nil
}

// allowsReuse is false after an event stream or an error, because llama.cpp and uvicorn then close the connection
// without announcing it.
func (r *response) allowsReuse() bool {
	isEventStream := strings.HasPrefix(r.header.Get("Content-Type"), "text/event-stream")
	return !isEventStream && r.status/100 == 2
}

func exchangeOn(conn *http.ClientConn, request *http.Request, maxBytes int64) (*response, error) {
	received, err := conn.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer received.Body.Close()

	result := &response{status: received.StatusCode, header: received.Header}
	if received.StatusCode == http.StatusSwitchingProtocols {
		// The body is the raw connection, which the deadline no longer covers.
		return result, nil
	}

	reader := &firstByteReader{reader: io.LimitReader(received.Body, maxBytes+1)}
	if result.body, err = io.ReadAll(reader); err != nil {
		return nil, err
	}
	if int64(len(result.body)) > maxBytes {
		return nil, errResponseTooLarge
	}
	result.firstChunk = reader.firstByte
	return result, nil
}

// firstByteReader notes when the first byte was read.
type firstByteReader struct {
	reader    io.Reader
	firstByte time.Time
}

func (r *firstByteReader) Read(buffer []byte) (int, error) {
	if !r.firstByte.IsZero() {
		return r.reader.Read(buffer)
	}
	// A longer read of a chunked body can wait for the rest of the chunk.
	n, err := r.reader.Read(buffer[:min(len(buffer), 1)])
	if n > 0 {
		r.firstByte = time.Now()
	}
	return n, err
}
