/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"
)

const (
	// smallBodyBytes is the size up to which a request's body may share a write with its header.
	smallBodyBytes = 4 << 10
	// continueTimeout is how long a body waits for the model server's response to "Expect: 100-continue".
	continueTimeout = time.Second
	// writtenTimeout is how long a connection's reuse waits for a request whose response has already ended.
	writtenTimeout = 50 * time.Millisecond
)

var (
	writeBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 2*smallBodyBytes) }}

	errBodyNotWanted = errors.New("the model server does not want the body")
)

// requestWriter writes one request to the model server. It is also the body that Request.Write reads.
//
// net/http cannot tell whether a body has arrived, and a read that times out ends the client's connection. So each body
// is read by a goroutine, and a response can pass an upload that has paused.
type requestWriter struct {
	conn    *modelConn
	request http.Request
	body    io.ReadCloser
	// proceed says whether to send the body. It is nil unless the client waits for "100 Continue".
	proceed chan bool
	// done is closed when the goroutine ends, if there is one. Until then, the fields below belong to it.
	done chan struct{}

	buffer           *bufio.Writer
	isSmall, hasRead bool
	// bodyErr has ended the body, and err the writing.
	bodyErr, err error
}

func newRequestWriter(conn *modelConn, r *http.Request) *requestWriter {
	w := &requestWriter{conn: conn, request: *r, body: r.Body}
	if r.Body == nil {
		return w
	}
	w.request.Body = w
	if r.ProtoAtLeast(1, 1) && httpguts.HeaderValuesContainsToken(r.Header["Expect"], "100-continue") {
		w.proceed = make(chan bool, 1)
	}
	w.isSmall = w.proceed == nil && 0 < r.ContentLength && r.ContentLength <= smallBodyBytes
	return w
}

// start writes a request without a body, and begins to write any other.
func (w *requestWriter) start() error {
	w.conn.skipsTimeWait.Store(false)
	if w.body == nil {
		return w.write()
	}
	w.done = make(chan struct{})
	go func() {
		defer close(w.done)
		if w.err = w.write(); w.err != nil && !errors.Is(w.bodyErr, errBodyNotWanted) {
			w.conn.close() // The model server would wait for the rest of the request.
		}
	}()
	return nil
}

// unflushedWriter hides a bufio.Writer from Request.Write, which would flush it after the header.
type unflushedWriter struct {
	io.Writer
	io.ByteWriter
	io.StringWriter
}

func (w *requestWriter) write() error {
	w.buffer = writeBuffers.Get().(*bufio.Writer)
	w.buffer.Reset(w.conn)
	defer func() {
		w.buffer.Reset(nil)
		writeBuffers.Put(w.buffer)
		w.buffer = nil
	}()

	var out io.Writer = w.buffer
	if w.isSmall {
		out = unflushedWriter{w.buffer, w.buffer, w.buffer}
	}
	if err := w.request.Write(out); err != nil {
		return err
	}
	return w.buffer.Flush()
}

func (w *requestWriter) Read(p []byte) (n int, _ error) {
	isFirst := !w.hasRead
	w.hasRead = true
	switch {
	case w.bodyErr != nil:
		return 0, w.bodyErr
	case isFirst && w.proceed != nil && !w.isBodyWanted():
		w.bodyErr = errBodyNotWanted
		return 0, w.bodyErr
	case isFirst && w.isSmall:
		defer flushSoon(w.buffer.Flush).stop()
	case w.isSmall:
		_ = w.buffer.Flush() // The next write reports a failure.
	}
	n, w.bodyErr = w.body.Read(p)
	return n, w.bodyErr
}

func (w *requestWriter) Close() error { return w.body.Close() }

func (w *requestWriter) isBodyWanted() bool {
	select {
	case isWanted := <-w.proceed:
		return isWanted
	case <-time.After(continueTimeout):
		return true
	}
}

// decide answers a client's "Expect: 100-continue". Only the first call counts.
func (w *requestWriter) decide(isBodyWanted bool) {
	select {
	case w.proceed <- isBodyWanted:
	default:
	}
}

// abort waits for the goroutine of a closed connection. It returns the error if the client's body has failed.
func (w *requestWriter) abort() error {
	if w.done == nil {
		return nil
	}
	w.decide(false)
	<-w.done
	if w.bodyErr == io.EOF || errors.Is(w.bodyErr, errBodyNotWanted) {
		return nil
	}
	return w.bodyErr
}

// isWritten reports whether the whole request has been sent.
func (w *requestWriter) isWritten() bool {
	if w.done == nil {
		return true
	}
	select {
	case <-w.done:
	default: // Nearly all requests need no timer.
		select {
		case <-w.done:
		case <-time.After(writtenTimeout):
			return false
		}
	}
	return w.err == nil
}
