/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"bytes"
	"io"
	"net/http"
	"sync"
)

// Prediction is the response body of Predictor.
const Prediction = `{"predictions":[0.8,0.2]}`

// Predictor returns a model that responds to every request with Prediction.
func Predictor() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, Prediction)
	})
}

// BlockingModel is like Predictor, but blocks requests for path until release is closed.
func BlockingModel(path string, release <-chan struct{}) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path {
			<-release
		}
		Predictor().ServeHTTP(w, r)
	})
}

// Echo returns a model that copies the request body and the named request headers to the response.
// The names must be in canonical form.
func Echo(headerNames ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		for _, name := range headerNames {
			w.Header()[name] = r.Header[name]
		}
		_, _ = w.Write(body)
	})
}

// EchoTunnel accepts a WebSocket upgrade and then sends back each line it reads, prefixed with "echo ".
// It does not implement WebSocket framing.
func EchoTunnel(w http.ResponseWriter, _ *http.Request) {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()

	_, _ = rw.WriteString("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	_ = rw.Flush()

	for {
		line, err := rw.ReadString('\n')
		if err != nil {
			return
		}
		_, _ = rw.WriteString("echo " + line)
		_ = rw.Flush()
	}
}

// RecordingModel is a model that records the most recent request.
type RecordingModel struct {
	// Handler writes the response.
	http.Handler

	mu          sync.Mutex
	lastRequest Request
}

// Request is a request recorded by RecordingModel.
type Request struct {
	*http.Request
	// BodyBytes is the part of the body that could be read.
	BodyBytes []byte
	// Err is the error from reading the body, or nil if the body was complete.
	Err error
}

// ServeHTTP reads and records the whole request, then passes it to Handler.
func (m *RecordingModel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)

	m.mu.Lock()
	m.lastRequest = Request{Request: r, BodyBytes: body, Err: err}
	m.mu.Unlock()

	r.Body = io.NopCloser(bytes.NewReader(body))
	m.Handler.ServeHTTP(w, r)
}

// Last returns the most recent request, or the zero value if there was none.
func (m *RecordingModel) Last() Request {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastRequest
}
