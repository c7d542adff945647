/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// maxResponseBytes bounds a response that is not a stream. The largest is an aggregation with histograms.
const maxResponseBytes = 320 << 20

// ErrUnreachable means that no table server answered.
var ErrUnreachable = errors.New("cannot connect to a table server")

// Client is a [wholetable.Erasable] and a [ReplaySaver] that calls a [Server]. It is safe for concurrent use. An
// erasure or a search can take hours, so the caller's context is the only deadline of a call.
type Client struct {
	// baseURL is the server's URL without credentials, so that it is safe to include in errors.
	baseURL    string
	host       string
	user       *url.Userinfo
	token      string
	httpClient *http.Client
}

var (
	_ wholetable.Erasable = (*Client)(nil)
	_ ReplaySaver         = (*Client)(nil)
)

// NewClient returns a client for the server whose web UI is at serverURL. The URL may have the token as a parameter, and
// a user name and password for a proxy in front of the server.
func NewClient(serverURL *url.URL) *Client {
	base := url.URL{Scheme: serverURL.Scheme, Host: serverURL.Host, Path: strings.TrimSuffix(serverURL.Path, "/")}
	return &Client{
		baseURL: base.String(),
		host:    serverURL.Host,
		user:    serverURL.User,
		token:   serverURL.Query().Get(access.TokenParameter),
		httpClient: &http.Client{
			// Do not follow redirects: they would turn a DELETE into a GET, and usually lead to a login page.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// WithTransport makes the client send its requests through transport, and returns the client. Errors then call the
// server by name. Call it before the first request.
func (c *Client) WithTransport(name string, transport http.RoundTripper) *Client {
	c.host = name
	c.httpClient.Transport = transport
	return c
}

// Select implements [table.Querier].
func (c *Client) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	req := request{path: "/exchanges", filter: query.Filter, options: queryOptions(&query).encode()}
	if len(query.Filter.IDs) > 0 {
		req.options[idParameter] = query.Filter.IDs
		req.filter.IDs = nil
	}
	if len(query.Filter.DerivedFrom) > 0 {
		req.options[derivedFromParameter] = query.Filter.DerivedFrom
		req.filter.DerivedFrom = nil
	}
	return table.Exchanges(c.getStream(ctx, req))
}

// Search implements [table.Querier].
func (c *Client) Search(ctx context.Context, query table.SearchQuery) iter.Seq2[table.Hit, error] {
	return c.getStream(ctx, request{path: "/search", filter: query.Filter, options: searchOptions(&query).encode()})
}

// Aggregate implements [table.Querier].
func (c *Client) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	// Validate before encoding: the server would parse an empty name, or a name with a comma, as a different query.
	if _, err := groupby.NewAggregator(query); err != nil {
		return table.Aggregation{}, err
	}
	req := request{path: "/aggregate", filter: query.Filter, options: aggregateOptions(&query).encode()}
	return callJSON[table.Aggregation](ctx, c, req)
}

// Conversations implements [table.Querier].
func (c *Client) Conversations(ctx context.Context, query table.ConversationQuery) (table.ConversationPage, error) {
	req := request{path: "/conversations", filter: query.Filter, options: conversationOptions(&query).encode()}
	return callJSON[table.ConversationPage](ctx, c, req)
}

// MetadataKeys implements [table.Querier].
func (c *Client) MetadataKeys(ctx context.Context, filter table.Filter) ([]string, error) {
	req := request{path: "/metadata-keys", filter: filter, options: url.Values{engineParameter: {filter.Engine.String()}}}
	response, err := callJSON[metadataKeysResponse](ctx, c, req)
	return response.Keys, err
}

// PreferredEngine implements [table.Querier].
func (c *Client) PreferredEngine(ctx context.Context, filter table.Filter) (table.Engine, error) {
	response, err := callJSON[engineResponse](ctx, c, request{path: "/engine", filter: filter})
	return response.Engine, err
}

// Completeness implements [wholetable.Table].
func (c *Client) Completeness(ctx context.Context, since time.Time) ([]completeness.Summary, error) {
	// In a filter, the zero time means "unset", so send the earliest plausible time instead.
	if since.Before(table.MinPlausibleTime) {
		since = table.MinPlausibleTime
	}
	response, err := callJSON[completenessResponse](ctx, c, request{path: "/completeness", filter: table.Filter{Since: since}})
	return response.Summaries, err
}

// Removals implements [wholetable.Table].
func (c *Client) Removals(ctx context.Context) (table.Removals, error) {
	return callJSON[table.Removals](ctx, c, request{path: "/removals"})
}

// Prices returns the prices that the server was started with, or nil if it has none.
func (c *Client) Prices(ctx context.Context) (*usage.Prices, error) {
	response, err := callJSON[json.RawMessage](ctx, c, request{path: "/prices"})
	if err != nil {
		return nil, err
	}
	prices, err := usage.ParsePrices(response)
	if err != nil || len(prices.Models) == 0 {
		return nil, err
	}
	return prices, nil
}

// ServerInfo implements [wholetable.Table]. Every error names the server, because callers ask several at once.
func (c *Client) ServerInfo(ctx context.Context) (table.ServerInfo, error) {
	info, err := callJSON[table.ServerInfo](ctx, c, request{path: "/server"})
	_, isFromServer := errors.AsType[*wireError](err)
	isFromContext := err != nil && errors.Is(ctx.Err(), err)
	if isFromServer || isFromContext {
		err = fmt.Errorf("%s: %w", c.host, err)
	}
	return info, err
}

// SaveReplay implements [ReplaySaver]. It uploads the results as they are produced. If the upload fails, it stops
// consuming them. In any case it no longer uses results or report when it returns.
func (c *Client) SaveReplay(
	ctx context.Context, results iter.Seq2[*table.Exchange, error], report func() []byte,
) (string, error) {
	body, upload := io.Pipe()
	resultsErr := make(chan error, 1)
	go func() {
		err := writeReplay(upload, results, report)
		upload.CloseWithError(err)
		resultsErr <- err
	}()

	req := request{method: http.MethodPost, path: "/replays", body: body, bodyType: cborMediaType}
	response, err := callJSON[savedReplayResponse](ctx, c, req)
	body.Close()
	if cause := <-resultsErr; cause != nil && !errors.Is(cause, io.ErrClosedPipe) {
		return "", cause
	}
	return response.Name, err
}

func writeReplay(w io.Writer, results iter.Seq2[*table.Exchange, error], report func() []byte) error {
	encoder := newRecordEncoder(w, cborMediaType)
	for result, err := range results {
		if err != nil {
			return err
		}
		if err := encoder.Encode(record{Exchange: result}); err != nil {
			return err
		}
	}
	return encoder.Encode(record{End: true, Report: string(report())})
}

// Models implements [wholetable.Table].
func (c *Client) Models(ctx context.Context) ([]table.Model, error) {
	response, err := callJSON[modelsResponse](ctx, c, request{path: "/models"})
	return response.Models, err
}

// request describes a call of the API.
type request struct {
	// isInternal puts path under InternalPrefix instead of Prefix.
	isInternal bool

	// method is GET by default.
	method  string
	path    string
	filter  table.Filter
	options url.Values
	// body is optional, and bodyType is its media type.
	body     io.Reader
	bodyType string
}

// encode returns the filter and the options as a query string.
func (r request) encode() (string, error) {
	values, err := encodeFilter(r.filter)
	if err != nil {
		return "", err
	}
	maps.Copy(values, r.options)
	return values.Encode(), nil
}

// orForm returns the request, or for a GET whose parameters are too long for a URL, a POST of them.
func (r request) orForm() request {
	form, err := r.encode()
	if isGet := r.method == "" || r.method == http.MethodGet; !isGet || err != nil || len(form) <= maxQueryBytes {
		return r
	}
	const formMediaType = "application/x-www-form-urlencoded"
	return request{
		isInternal: r.isInternal, method: http.MethodPost, path: formPath(r.path),
		body: strings.NewReader(form), bodyType: formMediaType,
	}
}

func callJSON[T any](ctx context.Context, c *Client, req request) (T, error) {
	var response T
	body, err := c.call(ctx, req, jsonMediaType)
	if err != nil {
		return response, err
	}
	defer body.Close()

	if err := json.NewDecoder(io.LimitReader(body, maxResponseBytes)).Decode(&response); err != nil {
		return response, fmt.Errorf("decode the response of %s: %w", c.host, err)
	}
	return response, nil
}

func (c *Client) getStream(ctx context.Context, req request) iter.Seq2[table.Hit, error] {
	return func(yield func(table.Hit, error) bool) {
		body, err := c.call(ctx, req, cborMediaType)
		if err != nil {
			yield(table.Hit{}, err)
			return
		}
		defer body.Close()
		newStreamReader(body).hits()(yield)
	}
}

// call returns the body of a successful response with the given media type.
func (c *Client) call(ctx context.Context, req request, mediaType string) (io.ReadCloser, error) {
	httpRequest, err := c.newHTTPRequest(ctx, req)
	if err != nil {
		return nil, err
	}
	httpRequest.Header.Set("Accept", mediaType)

	response, err := c.do(httpRequest)
	if err != nil {
		return nil, c.transportError(ctx, err)
	}
	if response.StatusCode == http.StatusOK && response.Header.Get("Content-Type") == mediaType {
		return response.Body, nil
	}
	defer response.Body.Close()
	lacksRoute := response.StatusCode == http.StatusNotFound && response.Header.Get("Content-Type") != jsonMediaType
	if lacksRoute && req.isInternal {
		return nil, fmt.Errorf("the table server at %s is too old for this command: upgrade it", c.host)
	}
	return nil, c.responseError(response)
}

// do sends a request, and retries when the server asks for it, for example when out of memory. A request with a
// streamed body is not retried.
func (c *Client) do(request *http.Request) (*http.Response, error) {
	const maxAttempts, maxDelaySeconds = 4, 60

	for attempt := 1; ; attempt++ {
		response, err := c.httpClient.Do(request)
		if err != nil || response.StatusCode != http.StatusServiceUnavailable {
			return response, err
		}
		seconds, err := strconv.Atoi(response.Header.Get("Retry-After"))
		isStream := request.Body != nil && request.GetBody == nil
		if err != nil || seconds > maxDelaySeconds || isStream || attempt == maxAttempts {
			return response, nil
		}
		response.Body.Close()
		if request.GetBody != nil {
			request.Body, _ = request.GetBody() // It reads from memory.
		}

		if err := retry.Sleep(request.Context(), time.Duration(seconds)*time.Second); err != nil {
			return nil, err
		}
	}
}

func (c *Client) newHTTPRequest(ctx context.Context, req request) (*http.Request, error) {
	req = req.orForm()
	query, err := req.encode()
	if err != nil {
		return nil, err
	}

	prefix := Prefix
	if req.isInternal {
		prefix = InternalPrefix
	}
	httpRequest, err := http.NewRequestWithContext(ctx, req.method, c.baseURL+prefix+req.path+"?"+query, req.body)
	if err != nil {
		return nil, err
	}
	if req.body != nil {
		httpRequest.Header.Set("Content-Type", req.bodyType)
	}
	if c.user != nil {
		password, _ := c.user.Password()
		httpRequest.SetBasicAuth(c.user.Username(), password)
	}
	if c.token != "" {
		// Send the token as a cookie, because a proxy's credentials may occupy the Authorization header.
		httpRequest.AddCookie(access.Cookie(c.host, c.token))
	}
	return httpRequest, nil
}

// transportError wraps a network error. It removes the request URL, whose filter can contain personal data.
func (c *Client) transportError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	err = egress.WithoutURL(err)
	if opError, isNetwork := errors.AsType[*net.OpError](err); isNetwork && opError.Op == "dial" {
		return fmt.Errorf("%w at %s: %w", ErrUnreachable, c.host, err)
	}
	return fmt.Errorf("call the table server at %s: %w", c.host, err)
}

func (c *Client) responseError(response *http.Response) error {
	const (
		maxErrorBytes  = 64 << 10
		maxQuotedBytes = 1000
	)
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxErrorBytes))
	var decoded errorResponse
	if json.Unmarshal(body, &decoded) == nil && decoded.Error != nil && decoded.Error.Code != "" {
		return decoded.Error
	}

	// The response is from the access guard, from a proxy, or from another program.
	text := strings.TrimSpace(string(body[:min(len(body), maxQuotedBytes)]))
	switch response.StatusCode {
	case http.StatusOK, http.StatusNotFound, http.StatusMethodNotAllowed:
		return fmt.Errorf("%s is not the web UI of a table server: use the URL that the server prints at startup", c.host)
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%s: %w: %s", c.host, table.ErrForbidden, text)
	default:
		return fmt.Errorf("%s: %s: %s", c.host, response.Status, text)
	}
}
