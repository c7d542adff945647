/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxResponseBytes bounds a response body. A larger one is a failure.
	maxResponseBytes = 64 << 20
	// firstBackoff is the minimum wait before the first retry. It doubles with each retry.
	firstBackoff = time.Second
)

// client sends recorded requests to one endpoint.
type client struct {
	endpoint Endpoint
	timeout  time.Duration
	pool     *connectionPool
}

func newClient(endpoint Endpoint, timeout time.Duration) *client {
	return &client{endpoint: endpoint, timeout: timeout, pool: newConnectionPool(endpoint.URL)}
}

// send sends result.Recorded, and sets the new exchange, and the failure if the response is not usable. It retries
// while the server asks for that and the timeout allows it. The exchange describes the last attempt.
func (c *client) send(ctx context.Context, result *Result) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()

	recorded := result.Recorded
	replayed := copyRequest(recorded)
	result.Replayed = replayed
	replayed.Source = c.endpoint.URL.Host
	for backoff := firstBackoff; ; backoff *= 2 {
		start := time.Now()
		response, err := c.pool.roundTrip(newRequest(ctx, c.endpoint, recorded), maxResponseBytes)
		end := time.Now()
		result.Sent = start
		replayed.DurationMS = new(end.Sub(start).Milliseconds())
		if err != nil {
			replayed.Failed = new(true)
			result.Failure = connectionFailure(err)
			return
		}

		delay, shouldRetry := retryDelay(response.status, response.header, backoff, end)
		if !shouldRetry || end.Add(delay).After(deadline) || sleep(ctx, delay) != nil {
			result.Failure = setResponse(replayed, response, start)
			return
		}
	}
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
