//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	predictPath = "/v1/models/m:predict"

	// exchangeTimeout makes a request that blocks on the sink fail the test instead of hanging it.
	exchangeTimeout = 2 * time.Minute

	// backgroundInterval is the delay between a background client's requests. It keeps the backlog of an outage within
	// the agent's memory limit.
	backgroundInterval = 10 * time.Millisecond
)

// exchangeSpec describes a request for the load generator to send.
type exchangeSpec struct {
	pattern       trafficPattern
	requestBytes  int
	responseBytes int
	http2         bool
	// path defaults to predictPath.
	path string
	// If releaseRequest is set, the second half of the request body is sent only after the channel is closed.
	releaseRequest <-chan struct{}
	// If releaseResponse is set, the response body is read only after the channel is closed. Until then the client
	// buffers no more than its HTTP/2 flow-control window.
	releaseResponse <-chan struct{}
}

func unary(requestBytes, responseBytes int) exchangeSpec {
	return exchangeSpec{pattern: patternUnary, requestBytes: requestBytes, responseBytes: responseBytes}
}

func smallUnary() exchangeSpec {
	return unary(200, 300)
}

func sseStream() exchangeSpec {
	return exchangeSpec{pattern: patternSSE, requestBytes: 100, responseBytes: 1000}
}

func idleSSEStream() exchangeSpec {
	return exchangeSpec{pattern: patternIdleSSE, requestBytes: 100, responseBytes: 1000}
}

func grpcStream() exchangeSpec {
	return exchangeSpec{pattern: patternGRPC, requestBytes: 300, responseBytes: 600, http2: true}
}

func endlessGRPCStream() exchangeSpec {
	return exchangeSpec{pattern: patternEndlessGRPC, requestBytes: 300, responseBytes: 600, http2: true}
}

func (s exchangeSpec) overHTTP2() exchangeSpec {
	s.http2 = true
	return s
}

func (s exchangeSpec) withPath(path string) exchangeSpec {
	s.path = path
	return s
}

func (s exchangeSpec) stallRequestUntil(release <-chan struct{}) exchangeSpec {
	s.releaseRequest = release
	return s
}

func (s exchangeSpec) stallResponseUntil(release <-chan struct{}) exchangeSpec {
	s.releaseResponse = release
	return s
}

// clientResult is what a client observed of one exchange.
type clientResult struct {
	// succeeded is true if the client received status 200 and exactly the planned response body.
	succeeded    bool
	errorMessage string
	statusCode   int
	// header holds both the response headers and the trailers.
	header       http.Header
	bodyChecksum string
}

// resultMap stores one result per exchange ID. It is safe for concurrent use, and its zero value is empty.
type resultMap[T any] struct {
	mu      sync.Mutex
	results map[string]T
}

func (m *resultMap[T]) set(exchangeID string, result T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.results == nil {
		m.results = make(map[string]T)
	}
	m.results[exchangeID] = result
}

func (m *resultMap[T]) snapshot() map[string]T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.results)
}

// loadGenerator sends requests through the agent and records their results.
type loadGenerator struct {
	baseURL string
	http1   *http.Transport
	http2   *http.Transport

	// exchangeCount is the number of exchanges started so far.
	exchangeCount atomic.Uint64
	results       resultMap[clientResult]
}

func newLoadGenerator(t *testing.T, baseURL string) *loadGenerator {
	g := &loadGenerator{baseURL: baseURL, http1: newTransport(), http2: newTransport()}
	g.http1.Protocols.SetHTTP1(true)
	g.http2.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(g.closeIdleConnections)
	return g
}

// newTransport returns a transport with no protocol enabled.
func newTransport() *http.Transport {
	return &http.Transport{
		Protocols:           new(http.Protocols),
		DisableCompression:  true,
		MaxIdleConnsPerHost: 64,
		// A small flow-control window makes a client that does not read apply backpressure early.
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
	}
}

func (g *loadGenerator) closeIdleConnections() {
	g.http1.CloseIdleConnections()
	g.http2.CloseIdleConnections()
}

// newPlan returns a plan for the given spec, with the next exchange number. Two generators produce the same IDs for the
// same sequence of specs.
func (g *loadGenerator) newPlan(spec exchangeSpec) exchangePlan {
	return exchangePlan{
		prefix:        "load",
		number:        g.exchangeCount.Add(1),
		pattern:       spec.pattern,
		requestBytes:  spec.requestBytes,
		responseBytes: spec.responseBytes,
	}
}

// send performs one exchange, records its result, and returns its ID.
func (g *loadGenerator) send(spec exchangeSpec) string {
	plan := g.newPlan(spec)
	id := plan.id()
	g.results.set(id, clientResult{errorMessage: "still in flight"})
	g.results.set(id, g.roundTrip(plan, spec))
	return id
}

// sendBatch runs concurrent clients that each send requestsPerClient requests, cycling through specs.
// It waits for all of them and returns the exchange IDs.
func (g *loadGenerator) sendBatch(clients, requestsPerClient int, specs ...exchangeSpec) []string {
	idsByClient := make([][]string, clients)
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			for i := range requestsPerClient {
				id := g.send(specs[(client+i)%len(specs)])
				idsByClient[client] = append(idsByClient[client], id)
			}
		})
	}
	wg.Wait()
	return slices.Concat(idsByClient...)
}

// startBackgroundLoad runs concurrent clients that cycle through specs until stop is called.
// stop waits for the requests in flight.
func (g *loadGenerator) startBackgroundLoad(clients int, specs ...exchangeSpec) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			for i := 0; sleep(ctx, backgroundInterval); i++ {
				g.send(specs[(client+i)%len(specs)])
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

func (g *loadGenerator) roundTrip(plan exchangePlan, spec exchangeSpec) clientResult {
	ctx, cancel := context.WithTimeout(context.Background(), exchangeTimeout)
	defer cancel()

	url := g.baseURL + cmp.Or(spec.path, predictPath)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, newRequestBody(ctx, plan, spec))
	if err != nil {
		return clientResult{errorMessage: err.Error()}
	}
	req.Header.Set(requestIDHeader, plan.id())
	req.Header.Set("Content-Type", plan.contentType(requestDirection))

	transport := g.http1
	if spec.http2 {
		transport = g.http2
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return clientResult{errorMessage: err.Error()}
	}
	defer resp.Body.Close()

	if spec.releaseResponse != nil {
		select {
		case <-spec.releaseResponse:
		case <-ctx.Done():
		}
	}
	return verifyResponse(resp, plan)
}

// verifyResponse reads the response body and compares it with the plan.
func verifyResponse(resp *http.Response, plan exchangePlan) clientResult {
	body, err := io.ReadAll(resp.Body)
	result := clientResult{statusCode: resp.StatusCode, header: maps.Clone(resp.Header), bodyChecksum: checksum(body)}
	maps.Copy(result.header, resp.Trailer)
	if err != nil {
		result.errorMessage = err.Error()
		return result
	}

	result.succeeded = resp.StatusCode == http.StatusOK && bytes.Equal(body, plan.body(responseDirection))
	return result
}

// newRequestBody returns the planned request body. A blocked read returns when ctx is done.
func newRequestBody(ctx context.Context, plan exchangePlan, spec exchangeSpec) io.Reader {
	if plan.pattern == patternEndlessGRPC {
		message := plan.chunks(requestDirection)[0]
		return &repeatingReader{ctx: ctx, message: message, unread: message}
	}

	body := plan.body(requestDirection)
	if spec.releaseRequest == nil {
		return bytes.NewReader(body)
	}
	half := len(body) / 2
	return io.MultiReader(
		bytes.NewReader(body[:half]),
		blockingReader{ctx: ctx, release: spec.releaseRequest},
		bytes.NewReader(body[half:]),
	)
}

// blockingReader is an empty reader that blocks until release is closed.
type blockingReader struct {
	ctx     context.Context
	release <-chan struct{}
}

func (r blockingReader) Read([]byte) (int, error) {
	select {
	case <-r.release:
		return 0, io.EOF
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	}
}

// repeatingReader yields a message every streamInterval until ctx is done.
type repeatingReader struct {
	ctx     context.Context
	message []byte
	// unread is the rest of the current repetition.
	unread []byte
}

func (r *repeatingReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 {
		if !sleep(r.ctx, streamInterval) {
			return 0, r.ctx.Err()
		}
		r.unread = r.message
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// sleep waits for the given duration. It returns false if ctx is done first.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-time.After(duration):
		return true
	case <-ctx.Done():
		return false
	}
}
