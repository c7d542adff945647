/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"
)

const (
	// smallBodyBytes is the size of the server's read buffer. No larger body arrives in one read.
	smallBodyBytes = 4 << 10
	// continueTimeout is how long a body waits for the model server's response to "Expect: 100-continue".
	continueTimeout = time.Second
	// uploadTimeout is how long the end of an early response waits for the rest of its request, as in http.Transport.
	uploadTimeout = 50 * time.Millisecond
)

var (
	writeBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 2*smallBodyBytes) }}

	errBodyNotWanted = errors.New("the model server does not want the body")
)

// requestWriter writes one request to the model server. It is also the body that Request.Write reads.
type requestWriter struct {
	conn    *modelConn
	request http.Request
	body    io.ReadCloser
	// proceed says whether to send the body. It is nil unless the client waits for "100 Continue".
	proceed chan bool
	// clientErr is the error with which the client's body has broken off, or nil.
	clientErr atomic.Pointer[error]
	// hasAwaited is true once awaitUpload has waited.
	hasAwaited bool
	// done is closed when the goroutine ends, if there is one. Until then, the fields below belong to it.
	done chan struct{}

	hasRead bool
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
	return w
}

// start writes a request whose body is small and has arrived, or that has none. It leaves any other to a goroutine, so
// that a response can pass an upload that has paused.
func (w *requestWriter) start() error {
	w.conn.skipsTimeWait.Store(false)
	if w.body == nil {
		return w.write()
	}
	r, client := &w.request, w.conn.client.cleartext
	isSmall := 0 < r.ContentLength && r.ContentLength <= smallBodyBytes && len(r.Header["Expect"]) == 0
	if isSmall && client != nil && r.ProtoMajor == 1 {
		buffer := largeBuffers.get()
		defer largeBuffers.put(buffer)
		arrived := client.readArrived(w, *buffer)
		if errors.Is(w.bodyErr, io.EOF) {
			defer w.body.Close()
			r.Body = io.NopCloser(bytes.NewReader(arrived)) // Request.Write sends such a body together with the header.
			return w.write()
		}
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(bytes.Clone(arrived)), w), w}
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

func (w *requestWriter) write() error {
	buffer := writeBuffers.Get().(*bufio.Writer)
	buffer.Reset(w.conn)
	defer func() {
		buffer.Reset(nil)
		writeBuffers.Put(buffer)
	}()
	if err := w.request.Write(buffer); err != nil {
		return err
	}
	return buffer.Flush()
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
	}
	n, w.bodyErr = w.body.Read(p)
	if w.bodyErr != nil && !errors.Is(w.bodyErr, io.EOF) {
		w.clientErr.Store(new(w.bodyErr))
	}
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

// abort gives up the request of a closed connection, and returns the error if the client's body has failed. It does not
// wait for the goroutine, which may be reading a paused upload until the client's request is aborted.
func (w *requestWriter) abort() error {
	w.decide(false)
	if err := w.clientErr.Load(); err != nil {
		return *err
	}
	return nil
}

// awaitUpload lets an upload finish before the client sees the end of a response, after which neither the client nor the
// HTTP server goes on with it. A model server that keeps its connection open may read the body after it has responded.
func (w *requestWriter) awaitUpload(response *http.Response) {
	if response.Close || w.hasAwaited || w.hasEnded() {
		return
	}
	w.hasAwaited = true
	select {
	case <-w.done:
	case <-time.After(uploadTimeout):
	}
}

func (w *requestWriter) hasEnded() bool {
	select {
	case <-w.done:
		return true
	default:
		return w.done == nil
	}
}

// isWritten reports whether the whole request has been sent.
func (w *requestWriter) isWritten() bool {
	return w.hasEnded() && w.err == nil
}
