/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxResponseBytes bounds a response body. A larger one is a failure.
	maxResponseBytes = 64 << 20
	// maxHeaderBytes bounds the headers of a response, together with those of the 1xx responses before it.
	maxHeaderBytes = 256 << 10
	// idleTimeout is below the keep-alive timeouts of common servers (Gunicorn: 2 s, Uvicorn: 5 s). A request that crosses
	// the server's close fails, because it cannot be told from one that crashed the server.
	idleTimeout = time.Second
	// firstBackoff is the minimum wait before the first retry. It doubles with each retry.
	firstBackoff = time.Second
)

var errResponseTooLarge = errors.New("response too large")

// newTransport returns a transport for HTTP/1.1. Used without an http.Client, it follows no redirects. It has no proxy,
// which would bypass the egress guard.
func newTransport() *http.Transport {
	return &http.Transport{
		DialContext:            egress.Dial,
		TLSClientConfig:        &tls.Config{MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout:    30 * time.Second,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaderBytes,
		IdleConnTimeout:        idleTimeout,
		// The caller's concurrency bounds the connections.
		MaxIdleConnsPerHost: math.MaxInt,
	}
}

// client sends recorded requests to one endpoint.
type client struct {
	endpoint  Endpoint
	timeout   time.Duration
	transport *http.Transport
}

func newClient(endpoint Endpoint, timeout time.Duration) *client {
	return &client{endpoint: endpoint, timeout: timeout, transport: newTransport()}
}

// response is a complete HTTP response.
type response struct {
	status int
	header http.Header
	body   []byte
	// firstChunk is when the first byte of the body arrived.
	firstChunk time.Time
}

// send returns the exchange with the new response, and the failure if that response is not usable. It retries while the
// server asks for that and the timeout allows it. The exchange describes the last attempt.
func (c *client) send(ctx context.Context, recorded *table.Exchange) (*table.Exchange, *Failure) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()

	replayed := copyRequest(recorded)
	replayed.Source = c.endpoint.URL.Host
	for backoff := firstBackoff; ; backoff *= 2 {
		start := time.Now()
		response, err := c.attempt(ctx, recorded)
		end := time.Now()
		replayed.DurationMS = new(end.Sub(start).Milliseconds())
		if err != nil {
			replayed.Failed = new(true)
			return replayed, connectionFailure(err)
		}

		delay, shouldRetry := retryDelay(response.status, response.header, backoff, end)
		if !shouldRetry || end.Add(delay).After(deadline) || sleep(ctx, delay) != nil {
			return replayed, setResponse(replayed, response, start)
		}
	}
}

// attempt sends a request once, as far as the server is concerned.
func (c *client) attempt(ctx context.Context, recorded *table.Exchange) (*response, error) {
	response, err := roundTrip(c.transport, newRequest(ctx, c.endpoint, recorded), maxResponseBytes)
	// This error is not exported. It means that the server had closed the connection before the request began.
	if err != nil && err.Error() == "http: server closed idle connection" {
		return roundTrip(c.transport, newRequest(ctx, c.endpoint, recorded), maxResponseBytes)
	}
	return response, err
}

// roundTrip sends a request and reads a response of at most maxBytes.
func roundTrip(transport *http.Transport, request *http.Request, maxBytes int64) (*response, error) {
	received, err := transport.RoundTrip(request)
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
	var body bytes.Buffer
	if _, err := body.ReadFrom(reader); err != nil {
		return nil, err
	}
	if int64(body.Len()) > maxBytes {
		return nil, errResponseTooLarge
	}
	result.body = body.Bytes()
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

// retryDelay reports whether a response asks for a retry: any 429, and a 503 with Retry-After. The delay is at least
// backoff.
func retryDelay(status int, header http.Header, backoff time.Duration, now time.Time) (time.Duration, bool) {
	retryAfter := header.Get("Retry-After")
	isThrottled := status == http.StatusTooManyRequests
	isTemporary := status == http.StatusServiceUnavailable && retryAfter != ""
	if !isThrottled && !isTemporary {
		return 0, false
	}
	if seconds, err := strconv.ParseUint(retryAfter, 10, 31); err == nil {
		return max(time.Duration(seconds)*time.Second, backoff), true
	}
	if date, err := http.ParseTime(retryAfter); err == nil {
		return max(date.Sub(now), backoff), true
	}
	return backoff, true
}

// connectionFailure reduces an error to its cause. The addresses and ports around it would make every failure unique.
func connectionFailure(err error) *Failure {
	netErr, isNetErr := errors.AsType[net.Error](err)
	switch {
	case isNetErr && netErr.Timeout():
		return &Failure{Kind: "timeout"}
	case errors.Is(err, io.EOF):
		return &Failure{Kind: "connection closed before the response"}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return &Failure{Kind: "truncated response"}
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	// net/http quotes the malformed part of a response.
	cause, _, _ := strings.Cut(err.Error(), `"`)
	return &Failure{Kind: strings.TrimRight(cause, ": [")}
}

// copyRequest returns an exchange with the key, the identity and the request of a recorded one.
func copyRequest(recorded *table.Exchange) *table.Exchange {
	return &table.Exchange{
		Time:             recorded.Time,
		CorrelationID:    recorded.CorrelationID,
		RequestID:        recorded.RequestID,
		Namespace:        recorded.Namespace,
		Service:          recorded.Service,
		UserID:           recorded.UserID,
		SessionID:        recorded.SessionID,
		ConversationID:   recorded.ConversationID,
		Metadata:         recorded.Metadata,
		Method:           recorded.Method,
		Path:             recorded.Path,
		Query:            recorded.Query,
		RequestModel:     recorded.RequestModel,
		Input:            recorded.Input,
		Request:          recorded.Request,
		RequestBinary:    recorded.RequestBinary,
		RequestType:      recorded.RequestType,
		RequestBytes:     recorded.RequestBytes,
		RequestJSONBytes: recorded.RequestJSONBytes,
		Redacted:         recorded.Redacted,
	}
}

// setResponse fills in the columns that the agent and the table derive from a response. It returns the failure if the
// status or the body reports one.
func setResponse(x *table.Exchange, response *response, start time.Time) *Failure {
	x.Status = int64(response.status)
	x.ResponseType = response.header.Get("Content-Type")
	x.ResponseBytes = new(int64(len(response.body)))
	if jsonBytes, err := strconv.ParseInt(response.header.Get(jsonLengthHeader), 10, 64); err == nil {
		x.ResponseJSONBytes = &jsonBytes
	}
	x.SetResponseBody(response.body)
	x.DecodeResponseBody()

	metadata := x.Decoder().ResponseMetadata(x.ResponseBody())
	x.Model = cmp.Or(metadata.ResponseModel, x.Model)
	x.FinishReason = strings.Join(metadata.FinishReasons, ",")
	x.ErrorType = metadata.Failure()
	x.InputTokens = reportedCount(metadata.Usage.InputTokens)
	x.CachedTokens = reportedCount(metadata.Usage.CachedTokens)
	x.CacheWriteTokens = reportedCount(metadata.Usage.CacheWriteTokens)
	x.OutputTokens = reportedCount(metadata.Usage.OutputTokens)
	x.ReasoningTokens = reportedCount(metadata.Usage.ReasoningTokens)
	if metadata.IsStream && !response.firstChunk.IsZero() {
		x.FirstChunkMS = new(response.firstChunk.Sub(start).Milliseconds())
	}

	hasFailed := response.status/100 != 2 || x.ErrorType != ""
	x.Failed = &hasFailed
	if hasFailed {
		return &Failure{Kind: strconv.Itoa(response.status), Message: table.Excerpt(x.Output)}
	}
	return nil
}

// reportedCount returns nil for a token count that the response does not have.
func reportedCount(count int64) *int64 {
	if count <= 0 {
		return nil
	}
	return &count
}
