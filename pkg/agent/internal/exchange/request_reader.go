/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// requestGracePeriod is how long an error response is delayed so that the rest of the request body can be logged.
const requestGracePeriod = time.Second

// requestObserver records a request body. Implementations must be safe for concurrent use.
type requestObserver interface {
	onRequestRead(chunk []byte, readErr error)
	// needsRequest reports whether more of the body is worth waiting for after a failure.
	needsRequest() bool
}

// requestBodyReader reports every Read of a request body to its observer.
//
// A model server that is down or overloaded fails a request without reading it, and those are the requests that one
// wants to replay. So if the transport closes the body early, the reader reads the rest itself. That must happen before
// the client sees the failure, because it then stops sending, and the HTTP server discards what has arrived.
type requestBodyReader struct {
	io.ReadCloser
	observer requestObserver
	// isWithheld is true while the client awaits "100 Continue" before sending the body. A Read would trigger that.
	isWithheld atomic.Bool
	// readMu keeps the chunks in order. The HTTP/2 transport may still be in Read when it calls Close.
	readMu sync.Mutex
	// sawEOF is guarded by readMu.
	sawEOF bool
	// done is closed once there is no reason to wait for more of the body.
	done     chan struct{}
	doneOnce sync.Once
}

// observeBody replaces the body of a request by one that reports to observer. It returns nil if there is no body.
func observeBody(request *http.Request, observer requestObserver) *requestBodyReader {
	if request.Body == nil || request.Body == http.NoBody {
		return nil
	}
	body := &requestBodyReader{
		ReadCloser: request.Body,
		observer:   observer,
		done:       make(chan struct{}),
	}
	body.isWithheld.Store(request.Header.Get("Expect") != "")
	request.Body = body
	return body
}

// afterRoundTrip must be called with the result of the request. If that has failed before its body has been read, it waits
// for the rest, within maxPayloadBytes and requestGracePeriod. r may be nil.
func (r *requestBodyReader) afterRoundTrip(response *http.Response, err error) {
	if r == nil {
		return
	}
	if err != nil || hasFailureHeaders(response) {
		r.waitForRest()
	}
	r.stopWaiting()
}

// hasFailureHeaders reports whether a response is a failure, as far as its status and headers tell.
func hasFailureHeaders(response *http.Response) bool {
	grpcStatus := response.Header.Get("Grpc-Status")
	hasGRPCError := grpcStatus != "" && grpcStatus != "0"
	return response.StatusCode >= http.StatusBadRequest || hasGRPCError
}

func (r *requestBodyReader) Read(p []byte) (int, error) {
	r.readMu.Lock()
	defer r.readMu.Unlock()

	// A body with a Content-Length returns io.EOF with its last bytes. Go's HTTP/1 transport reads again all the same,
	// and aborts the response if that fails. A server without full duplex, such as queue-proxy, may have started the
	// response by then, which closes the body. See https://github.com/knative/serving/issues/12387.
	if r.sawEOF {
		return 0, io.EOF
	}
	n, err := r.ReadCloser.Read(p)
	r.sawEOF = err == io.EOF
	if n > 0 {
		r.isWithheld.Store(false)
	}
	r.observer.onRequestRead(p[:n], err)
	if err != nil || !r.needsRest() {
		r.stopWaiting()
	}
	return n, err
}

// Close reads the rest of the body, if it is needed, and closes it.
func (r *requestBodyReader) Close() error {
	if r.needsRest() {
		// A Read cannot be interrupted from here. It ends when the HTTP server has finished the request.
		go func() {
			buffer := make([]byte, drainBufferBytes)
			for r.needsRest() {
				_, _ = r.Read(buffer)
			}
		}()
		r.waitForRest()
	}
	return r.ReadCloser.Close()
}

// needsRest reports whether the request event lacks a part of the body that is worth waiting for.
func (r *requestBodyReader) needsRest() bool {
	select {
	case <-r.done:
		return false
	default:
	}

	return !r.isWithheld.Load() && r.observer.needsRequest()
}

// waitForRest blocks while the rest of the body is needed, for at most requestGracePeriod over all calls.
func (r *requestBodyReader) waitForRest() {
	if !r.needsRest() {
		return
	}
	select {
	case <-r.done:
	case <-time.After(requestGracePeriod):
		r.stopWaiting()
	}
}

func (r *requestBodyReader) stopWaiting() {
	r.doneOnce.Do(func() { close(r.done) })
}
