/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package upload lets a request body pass a reverse proxy, even if the model server responds before it has
// read the body. The sidecar and queue-proxy both use it.
package upload

import (
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// maxHeaderDelay limits how long a response waits for the first read of the body.
	maxHeaderDelay = time.Second
	// continueTimeout is how long the transports wait for "100 Continue" before they send the body anyway.
	continueTimeout = time.Second
)

// Body is the body of an outbound request. It reads the inbound one.
type Body struct {
	inbound                     io.ReadCloser
	isHTTP2                     bool
	sawEOF, hasFailed, isClosed atomic.Bool
	// decided is closed once the transport has read from the body, or has closed it. It is nil unless the client waits
	// for "100 Continue".
	decided   chan struct{}
	isDecided atomic.Bool
	// wanted is closed once the model server has asked for the body. Unless it refuses, it gets the body at sendAt anyway.
	wanted              chan struct{}
	isWanted, isRefused atomic.Bool
	sendAt              time.Time
}

// NewBody returns the Body of an inbound request that has one.
func NewBody(inbound *http.Request) *Body {
	b := &Body{inbound: inbound.Body, isHTTP2: inbound.ProtoMajor == 2}
	if inbound.Header.Get("Expect") != "" {
		b.decided, b.wanted, b.sendAt = make(chan struct{}), make(chan struct{}), time.Now().Add(continueTimeout)
	}
	return b
}

func (b *Body) Read(p []byte) (int, error) {
	if b.decided != nil && !b.isDecided.Load() {
		b.waitUntilWanted()
	}
	// The transport can outlive the handler, after which the inbound body must not be read.
	if b.isClosed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.inbound.Read(p)
	b.decide()
	if err == io.EOF {
		b.sawEOF.Store(true)
	} else if err != nil {
		b.hasFailed.Store(true)
	}
	return n, err
}

// waitUntilWanted blocks the first read, until Close if the model server refuses the body. The transport reads after any
// response that keeps the connection alive. That read could ask the client for a refused body, and its error would make
// the transport drop the rest of the response.
func (b *Body) waitUntilWanted() {
	select {
	case <-b.wanted:
	case <-b.decided:
	case <-time.After(time.Until(b.sendAt)):
	}
	if b.isRefused.Load() {
		<-b.decided
	}
}

// Close is called when the transport needs no more of the body. Under HTTP/1, the inbound body stays open, because
// closing it waits for the client. Under HTTP/2, closing it does not block and is required: otherwise the exchange
// would keep waiting for the client after an early response from the model server.
func (b *Body) Close() error {
	b.decide()
	if wasClosed := b.isClosed.Swap(true); wasClosed || !b.isHTTP2 {
		return nil
	}
	return b.inbound.Close()
}

func (b *Body) decide() {
	if b.decided != nil && !b.isDecided.Swap(true) {
		close(b.decided)
	}
}

// SawEOF reports whether the whole body has been read.
func (b *Body) SawEOF() bool { return b.sawEOF.Load() }

// HasFailed reports whether a read from the client has failed.
func (b *Body) HasFailed() bool { return b.hasFailed.Load() }

// ResponseWriter writes the response to a request that may have "Expect: 100-continue".
type ResponseWriter struct {
	http.ResponseWriter
	// Body is nil if the request has none.
	Body *Body
	// sawContinue is true if the model server has sent "100 Continue".
	sawContinue bool
}

// IsBodyWanted reports whether a model server that responds with this status may still read the body. uvicorn sends no
// "100 Continue" once its response has begun.
func (w *ResponseWriter) IsBodyWanted(statusCode int) bool {
	return w.sawContinue || statusCode/100 == 2
}

// WriteHeader drops the model server's "100 Continue", because net/http writes its own at the first read of the body,
// and queue-proxy would take it for the final status. It delays the final header until that read, because net/http of
// Go 1.27 closes a body that the client has not been asked for by then.
func (w *ResponseWriter) WriteHeader(statusCode int) {
	w.sawContinue = w.sawContinue || statusCode == http.StatusContinue
	switch b := w.Body; {
	case b == nil || b.decided == nil:
	case w.IsBodyWanted(statusCode):
		if !b.isWanted.Swap(true) {
			close(b.wanted)
		}
		if statusCode != http.StatusContinue {
			select {
			case <-b.decided:
			case <-time.After(maxHeaderDelay):
			}
		}
	case statusCode >= http.StatusOK:
		b.isRefused.Store(true)
	}
	if statusCode != http.StatusContinue {
		w.ResponseWriter.WriteHeader(statusCode)
	}
}

// Unwrap is called by http.ResponseController.
func (w *ResponseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
