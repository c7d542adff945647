/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package otlp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/go-retryablehttp"
	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"go.uber.org/zap"
	"golang.org/x/net/http/httpguts"
	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

const (
	attemptTimeout = 10 * time.Second
	// The waits between attempts double from minBackoff to maxBackoff, and take about a minute in all.
	minBackoff = 250 * time.Millisecond
	maxBackoff = 32 * time.Second
	maxRetries = 8

	maxResponseBytes = 64 << 10
	tracesPath       = "/v1/traces"
)

var (
	errInvalidEndpoint = errors.New("invalid --otlp: must be an http or https URL such as http://localhost:4318. " +
		"Pass credentials in OTEL_EXPORTER_OTLP_HEADERS")
	errInvalidHeaders = errors.New("invalid OTEL_EXPORTER_OTLP_HEADERS: must be name=value,name=value, " +
		"with %2C for a comma and %25 for a percent sign")
	errRedirect    = errors.New("the endpoint responded with a redirect: set --otlp to the final URL")
	errUnavailable = errors.New("the endpoint is overloaded or unavailable")
	errRejected    = errors.New("the endpoint rejected some spans: see its log")
)

// client speaks OTLP/HTTP with binary Protobuf to one backend. The SDK's otlptracehttp would put the response body,
// which can repeat a span's content, into the errors that we log.
type client struct {
	retrying  *retryablehttp.Client
	tracesURL string
	header    http.Header
	logger    *zap.Logger
	// retryWarnings limits the log lines about an endpoint that cannot be reached.
	retryWarnings rate.Sometimes
}

func newClient(endpoint string, transport http.RoundTripper, logger *zap.Logger) (*client, error) {
	baseURL, err := url.Parse(strings.TrimSuffix(endpoint, tracesPath))
	if err != nil {
		return nil, errInvalidEndpoint
	}
	isHTTP := baseURL.Scheme == "http" || baseURL.Scheme == "https"
	if !isHTTP || baseURL.Host == "" || baseURL.User != nil {
		return nil, errInvalidEndpoint
	}
	headerList := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_HEADERS"), os.Getenv("OTEL_EXPORTER_OTLP_HEADERS"))
	header, err := parseHeaders(headerList)
	if err != nil {
		return nil, err
	}

	c := &client{tracesURL: baseURL.JoinPath(tracesPath).String(), header: header, logger: logger}
	c.retryWarnings.Interval = time.Minute
	c.retrying = &retryablehttp.Client{
		HTTPClient: &http.Client{
			Transport: transport,
			Timeout:   attemptTimeout,
			// Do not follow redirects, which could send spans and credentials to another host.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		RetryWaitMin: minBackoff,
		RetryWaitMax: maxBackoff,
		RetryMax:     maxRetries,
		CheckRetry:   c.shouldRetry,
		Backoff:      backoff,
		ErrorHandler: retryablehttp.PassthroughErrorHandler,
	}
	return c, nil
}

// parseHeaders returns the header of a request, with the fields of a list such as "name=value,name=value". Values are
// percent-decoded.
func parseHeaders(list string) (http.Header, error) {
	header := http.Header{"Content-Type": {"application/x-protobuf"}}
	for field := range strings.SplitSeq(list, ",") {
		if strings.TrimSpace(field) == "" {
			continue
		}
		name, encoded, hasValue := strings.Cut(field, "=")
		value, err := url.PathUnescape(encoded)
		name = strings.TrimSpace(name)
		value = strings.TrimSpace(value)
		if !hasValue || err != nil || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, errInvalidHeaders
		}
		header.Set(name, value)
	}
	return header, nil
}

// send exports spans, and returns how many the backend accepted, with an error if that is not all. The error never
// includes the response body, which may repeat a span's content.
func (c *client) send(ctx context.Context, spans []*tracepb.ResourceSpans) (accepted int, err error) {
	total := len(spans)
	body, err := proto.Marshal(&collectorpb.ExportTraceServiceRequest{ResourceSpans: spans})
	if err != nil {
		return 0, fmt.Errorf("encode spans: %w", err)
	}
	request, err := retryablehttp.NewRequestWithContext(ctx, http.MethodPost, c.tracesURL, body)
	if err != nil {
		return 0, fmt.Errorf("create the request: %w", egress.WithoutURL(err))
	}
	request.Header = c.header

	response, err := c.retrying.Do(request)
	if err != nil {
		return 0, fmt.Errorf("send spans: %w", egress.WithoutURL(err))
	}
	defer response.Body.Close()
	if err := checkStatus(response.StatusCode); err != nil {
		return 0, err
	}

	// The HTTP status already signals success. Ignore a body that is not Protobuf, because some backends respond in JSON.
	var result collectorpb.ExportTraceServiceResponse
	responseBody, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	_ = proto.Unmarshal(responseBody, &result)
	if rejected := result.GetPartialSuccess().GetRejectedSpans(); rejected > 0 {
		return int(max(int64(total)-rejected, 0)), errRejected
	}
	return total, nil
}

func checkStatus(status int) error {
	switch {
	case status/100 == 2:
		return nil
	case status/100 == 3:
		return errRedirect
	case isRetryableStatus(status):
		return errUnavailable
	default:
		return fmt.Errorf("the endpoint responded with status %d: "+
			"check --otlp and the credentials in OTEL_EXPORTER_OTLP_HEADERS", status)
	}
}

// isRetryableStatus matches the retryable response codes of the OTLP specification.
func isRetryableStatus(status int) bool {
	switch status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}

// shouldRetry is a [retryablehttp.CheckRetry]. A backend that restarts refuses or breaks connections, and its name may
// not resolve. So does a wrong endpoint, which the log should report before the retries have run out.
func (c *client) shouldRetry(ctx context.Context, response *http.Response, err error) (bool, error) {
	switch {
	case ctx.Err() != nil:
		return false, nil
	case err != nil:
		if reason := egress.Classify(err); reason == egress.ReasonTLS || reason == egress.ReasonForbidden {
			return false, nil
		}
		c.retryWarnings.Do(func() {
			c.logger.Warn("failed to reach the OTLP endpoint; retrying for a minute", zap.Error(egress.WithoutURL(err)))
		})
		return true, nil
	default:
		return isRetryableStatus(response.StatusCode), nil
	}
}

// backoff is like [retryablehttp.DefaultBackoff], but Retry-After can neither shorten the wait nor exceed maxWait.
func backoff(minWait, maxWait time.Duration, attempt int, response *http.Response) time.Duration {
	exponential := retryablehttp.DefaultBackoff(minWait, maxWait, attempt, nil)
	requested := retryablehttp.DefaultBackoff(minWait, maxWait, attempt, response)
	return min(max(exponential, requested), maxWait)
}
