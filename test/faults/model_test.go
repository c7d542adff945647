//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"io"
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const requestIDHeader = "X-Request-Id"

// streamInterval is the delay between two chunks of a stream.
const streamInterval = 20 * time.Millisecond

// modelResult is what the model observed of one exchange.
type modelResult struct {
	// requestIntact is true if the request body was exactly what the client sent.
	requestIntact bool
	// responded is true if the model started its response.
	responded bool
}

// verifyingModel is a fake model server. It checks each request body against the exchangePlan that the exchange ID
// encodes, records the result, and sends the response that the plan specifies.
type verifyingModel struct {
	results resultMap[modelResult]
	resume  chan struct{}
}

func newVerifyingModel() *verifyingModel {
	return &verifyingModel{resume: make(chan struct{})}
}

// resumeIdleStreams lets all current and future patternIdleSSE responses finish. It must be called at most once.
func (m *verifyingModel) resumeIdleStreams() {
	close(m.resume)
}

func (m *verifyingModel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	plan, ok := parseExchangeID(r.Header.Get(requestIDHeader))
	if !ok {
		// A request without a valid exchange ID, such as one from h2spec, gets an empty response and is not recorded.
		_, _ = io.Copy(io.Discard, r.Body)
		return
	}

	switch plan.pattern {
	case patternWebSocket:
		m.results.set(plan.id(), modelResult{requestIntact: true, responded: true})
		agenttest.EchoTunnel(w, r)
	case patternEcho:
		m.results.set(plan.id(), modelResult{requestIntact: true, responded: true})
		agenttest.Echo("Content-Encoding").ServeHTTP(w, r)
	case patternEndlessGRPC:
		m.results.set(plan.id(), modelResult{responded: true})
		serveEndlessStream(w, r, plan)
	default:
		body, err := io.ReadAll(r.Body)
		intact := err == nil && bytes.Equal(body, plan.body(requestDirection))
		m.results.set(plan.id(), modelResult{requestIntact: intact, responded: true})
		m.writeResponse(w, r, plan)
	}
}

func (m *verifyingModel) writeResponse(w http.ResponseWriter, r *http.Request, plan exchangePlan) {
	w.Header().Set("Content-Type", plan.contentType(responseDirection))
	if plan.pattern == patternUnary {
		_, _ = w.Write(plan.body(responseDirection))
		return
	}

	if plan.pattern == patternGRPC {
		w.Header().Set("Trailer", "Grpc-Status")
	}
	for _, chunk := range plan.chunks(responseDirection) {
		if err := writeAndFlush(w, chunk); err != nil {
			return
		}
		if !m.pauseStream(r, plan) {
			return
		}
	}
	if plan.pattern == patternGRPC {
		w.Header().Set("Grpc-Status", "0")
	}
}

// pauseStream waits until the next chunk is due. It returns false if the request was canceled.
func (m *verifyingModel) pauseStream(r *http.Request, plan exchangePlan) bool {
	if plan.pattern != patternIdleSSE {
		return sleep(r.Context(), streamInterval)
	}
	select {
	case <-m.resume:
		return true
	case <-r.Context().Done():
		return false
	}
}

// serveEndlessStream sends one message for each message it receives, until the stream fails.
func serveEndlessStream(w http.ResponseWriter, r *http.Request, plan exchangePlan) {
	w.Header().Set("Content-Type", plan.contentType(responseDirection))
	responseMessage := plan.chunks(responseDirection)[0]
	requestBuf := make([]byte, len(plan.chunks(requestDirection)[0]))

	// Send the headers before the first message arrives.
	if err := http.NewResponseController(w).Flush(); err != nil {
		return
	}
	for {
		if _, err := io.ReadFull(r.Body, requestBuf); err != nil {
			return
		}
		if err := writeAndFlush(w, responseMessage); err != nil {
			return
		}
	}
}

func writeAndFlush(w http.ResponseWriter, chunk []byte) error {
	if _, err := w.Write(chunk); err != nil {
		return err
	}
	return http.NewResponseController(w).Flush()
}
