/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

// ResponseCopies is the memory for decoding a new response and comparing it, in multiples of its size.
const ResponseCopies = 20

// client sends recorded requests to one endpoint.
type client struct {
	endpoint  Endpoint
	timeout   time.Duration
	retries   retryPolicy
	onRefusal func(Refusal)
	transport *http.Transport
}

func newClient(endpoint Endpoint, options Options) *client {
	return &client{
		endpoint:  endpoint,
		timeout:   options.Timeout,
		retries:   retryPolicy{maxWait: options.MaxRetryWait},
		onRefusal: options.OnRefusal,
		transport: newTransport(options.Timeout),
	}
}

// send sends result.Recorded, and sets the new exchange, and the failure if the response is not usable. It retries
// while the server asks for that and the retry policy allows it. The exchange describes the last attempt.
func (c *client) send(parent context.Context, result *Result) {
	memory := membudget.NewScope(parent)
	defer memory.Release()
	ctx, cancel := context.WithTimeout(parent, c.timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()

	replayed := copyRequest(result.Recorded)
	replayed.Source = c.endpoint.URL.Host
	result.Replayed = replayed
	reserve := func(bytes int64) error {
		result.budgetErr = memory.ReserveAtLeast(parent, bytes)
		return result.budgetErr
	}
	var isConnected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { isConnected.Store(true) },
	})
	var waited time.Duration
	for attempt := 1; ; attempt++ {
		result.Sent = time.Now()
		response, err := roundTrip(c.transport, newHTTPRequest(ctx, c.endpoint, result.Recorded), reserve)
		end := time.Now()
		replayed.DurationMS = new(end.Sub(result.Sent).Milliseconds())
		if err != nil {
			replayed.Failed = new(true)
			result.Failure = connectionFailure(err)
			result.Failure.IsUnreachable, result.Failure.IsUnanswered = !isConnected.Load(), response == nil
			return
		}

		// Reserve memory to decode and compare the response. The comparison runs after this scope is released, but is
		// still covered, because the budget keeps the peak reservation.
		if reserve(ResponseCopies*int64(len(response.body))) != nil {
			result.Failure = &Failure{Kind: "out of memory"}
			return
		}
		if response.status/100 != 2 {
			response.body = c.endpoint.hideCredentials(response.body)
		}
		backoff := retry.Backoff(firstBackoff, maxRetryAfter, attempt)
		delay, isRefused := retryDelay(response.status, response.header, backoff, end)
		if !isRefused {
			c.retries.noteAccepted()
		}
		if !isRefused || !c.awaitRetry(ctx, response.status, delay, waited, deadline.Sub(end)) {
			result.Failure = setResponse(replayed, response, result.Sent)
			if result.Failure == nil {
				result.Failure = failIfUnusable(result.Recorded, replayed)
			}
			return
		}
		waited += delay
		result.Retries++
	}
}

// awaitRetry reports a throttled request, and waits for delay. It returns false if the request should not be retried.
func (c *client) awaitRetry(ctx context.Context, status int, delay, waited, timeLeft time.Duration) bool {
	refusal := Refusal{
		Host:         c.endpoint.URL.Host,
		Status:       status,
		Delay:        delay,
		GiveUpReason: c.retries.giveUpReason(delay, waited, timeLeft),
	}
	if c.onRefusal != nil {
		c.onRefusal(refusal)
	}
	return refusal.GiveUpReason == "" && retry.Sleep(ctx, delay) == nil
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
	// Drop the quoted part of the error, in which net/http repeats a malformed response.
	cause, _, _ := strings.Cut(err.Error(), `"`)
	return &Failure{Kind: strings.TrimRight(cause, ": [")}
}

// copyRequest returns a new exchange with the time, IDs, service, metadata and request of recorded, but no response.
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
		Model:            recorded.Model,
		Input:            recorded.Input,
		Request:          recorded.Request,
		RequestBinary:    recorded.RequestBinary,
		RequestType:      recorded.RequestType,
		RequestBytes:     recorded.RequestBytes,
		RequestJSONBytes: recorded.RequestJSONBytes,
		Redacted:         recorded.Redacted,
		RequestRedacted:  recorded.RequestRedacted,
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
	decode.Response(x)

	metadata := x.Decoder().ResponseMetadata(x.ResponseBody())
	x.ResponseModel = metadata.ResponseModel
	x.Model = cmp.Or(x.Model, x.ResponseModel)
	x.FinishReason = strings.Join(metadata.FinishReasons, ",")
	x.ErrorType = metadata.ErrorType
	if response.status == http.StatusOK {
		x.ErrorType = metadata.Failure()
	}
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
	x.InferenceStatus = decode.InferenceStatus(x)
	if hasFailed {
		return &Failure{Kind: failureKind(x), Message: table.Excerpt(x.Output)}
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

// These are the minimum lengths of a secret to hide. Shorter values are ordinary words, such as the key "ollama".
const (
	minHeaderSecretBytes = 8
	minPathSecretBytes   = 16
)

var credentialHeader = regexp.MustCompile(`(?i)auth|key|token|secret|cookie`)

// hideCredentials removes the endpoint's credentials from an error response. Servers quote a key that they reject and a
// path that they do not know, and results are stored and shared.
func (e Endpoint) hideCredentials(body []byte) []byte {
	hide := func(candidates []string, minBytes int) {
		for _, candidate := range candidates {
			if len(candidate) >= minBytes {
				body = bytes.ReplaceAll(body, []byte(candidate), []byte(table.RedactedValue))
			}
		}
	}
	for name, values := range e.Header {
		if credentialHeader.MatchString(name) {
			hide(strings.Fields(strings.Join(values, " ")), minHeaderSecretBytes)
		}
	}
	hide(strings.Split(e.URL.Path+"/"+e.URL.EscapedPath(), "/"), minPathSecretBytes)
	return body
}
