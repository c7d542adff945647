/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// WhyNot says why the request of an exchange can't be sent again. It is empty if it can.
func WhyNot(x *table.Exchange) string {
	switch {
	case strings.HasPrefix(x.RequestType, "application/grpc"):
		return "gRPC"
	case x.ResponseOmitted == "upgrade":
		return "WebSocket"
	case x.RequestBytes == nil:
		return "request body not stored"
	case x.Path == "":
		return "no path (logged by KServe's logger)"
	case !egress.IsRequestPath(x.Path):
		return "invalid path"
	case x.Method == http.MethodDelete:
		return "DELETE request"
	case x.Metadata["mcpmethod"] != "":
		return string(payload.ReplayAgentCall) // The agent also saw the headers.
	}
	if blocker := x.Decoder().ReplayBlocker(x.RequestBody()); blocker != payload.ReplaySafe {
		return string(blocker)
	}
	if x.QueryPartial {
		return "query parameters not recorded"
	}
	return ""
}

const (
	// maxAnswerBytes bounds an answer. A longer one counts as a failure.
	maxAnswerBytes = 64 << 20
	// maxInformational is how many informational responses may come before the answer.
	maxInformational = 16
)

// caller sends requests to a model, one after the other.
type caller struct {
	*Options
	to     *url.URL
	client fasthttp.HostClient
	// deadline is that of the current request, and firstChunk when its answer began.
	deadline, firstChunk time.Time
}

func (o *Options) caller(to *url.URL) *caller {
	c := &caller{Options: o, to: to}
	overTLS := to.Scheme == "https"
	c.client = fasthttp.HostClient{
		Addr: fasthttp.AddMissingPort(to.Host, overTLS), IsTLS: overTLS, MaxConns: 1, Transport: c,
		Dial:                     func(address string) (net.Conn, error) { return egress.Dial(context.Background(), "tcp", address) },
		NoDefaultUserAgentHeader: true, DisablePathNormalizing: true, WriteTimeout: o.Timeout,
		// Where a kept connection ends without an answer, the model has closed it as idle.
		MaxIdemponentCallAttempts: 2,
		RetryIfErr:                func(_ *fasthttp.Request, _ int, err error) (bool, bool) { return false, errors.Is(err, errClosed) },
	}
	if overTLS {
		c.client.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return c
}

// RoundTrip replaces fasthttp's own, which takes an informational response for the answer, and the answer for that to the next
// request. It follows no redirect.
func (c *caller) RoundTrip(client *fasthttp.HostClient, request *fasthttp.Request, response *fasthttp.Response) (retry bool, err error) {
	connection, err := client.AcquireConn(c.Timeout, false)
	if err != nil {
		return false, err
	}
	writer, reader := client.AcquireWriter(connection.Conn()), client.AcquireReader(connection.Conn())
	defer client.ReleaseWriter(writer)
	defer client.ReleaseReader(reader)
	err = connection.Conn().SetDeadline(c.deadline)
	if err == nil {
		err = request.Write(writer)
	}
	if err == nil {
		err = writer.Flush()
	}
	if err == nil {
		err = c.read(reader, response)
	}
	if err != nil || response.ConnectionClose() || reader.Buffered() > 0 {
		client.CloseConn(connection)
	} else {
		client.ReleaseConn(connection)
	}
	return true, err
}

func (c *caller) read(from *bufio.Reader, response *fasthttp.Response) error {
	for range maxInformational {
		if _, err := from.Peek(1); errors.Is(err, io.EOF) {
			return errClosed
		}
		if err := response.Header.Read(from); err != nil {
			return brokenOff(err)
		}
		switch status := response.StatusCode(); {
		case status < http.StatusOK && status != http.StatusSwitchingProtocols:
			continue
		case status < http.StatusOK || status == http.StatusNoContent || status == http.StatusNotModified || response.Header.ContentLength() == 0:
			return nil
		}
		_, _ = from.Peek(1) // What comes is read below.
		c.firstChunk = time.Now()
		if err := response.ReadBody(from, maxAnswerBytes); err != nil {
			return brokenOff(err)
		}
		if response.Header.ContentLength() == -1 {
			return brokenOff(response.Header.ReadTrailer(from))
		}
		return nil
	}
	return errors.New("too many 1xx responses from the model server")
}

var (
	errClosed = errors.New("connection closed before the response")
	errBroken = errors.New("truncated response")
)

// brokenOff names the end of a connection within an answer. Nothing is sent again after it.
func brokenOff(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errBroken
	}
	return err
}

// call sends a recorded request, and returns the new exchange. Why says why there is no usable answer. A model that asks for a
// pause gets it.
func (c *caller) call(ctx context.Context, recorded *table.Exchange) (now *table.Exchange, why error) {
	request, response := fasthttp.AcquireRequest(), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseRequest(request)
	defer fasthttp.ReleaseResponse(response)
	c.fill(request, recorded)
	start := time.Now()
	c.deadline = start.Add(c.Timeout)
	err := c.client.Do(request, response)
	for pause := time.Second; err == nil; pause *= 2 {
		wait, asked := pauseOf(response, pause)
		if !asked || time.Now().Add(wait).After(c.deadline) {
			break
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return c.result(recorded, response, start, ctx.Err())
		}
		start = time.Now()
		err = c.client.Do(request, response)
	}
	return c.result(recorded, response, start, err)
}

// pauseOf returns how long a model asks to be left alone, at least the given time.
func pauseOf(response *fasthttp.Response, otherwise time.Duration) (pause time.Duration, asked bool) {
	text := string(response.Header.Peek("Retry-After"))
	if status := response.StatusCode(); status != http.StatusTooManyRequests && (status != http.StatusServiceUnavailable || text == "") {
		return 0, false
	}
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return max(time.Duration(seconds)*time.Second, otherwise), true
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(time.Until(at), otherwise), true
	}
	return otherwise, true
}

// fill makes the request that was recorded.
func (c *caller) fill(request *fasthttp.Request, recorded *table.Exchange) {
	path, body := recorded.Path, append([]byte(recorded.Request), recorded.RequestBinary...)
	if c.AsModel != "" {
		path, body = payload.WithModel(path, body, c.AsModel)
	}
	// People copy an address with /v1, which the path has, too.
	to := *c.to
	if base := strings.TrimSuffix(to.Path, "/"); base != "" && strings.HasPrefix(path, base+"/") {
		to.Path, to.RawPath = "", ""
	}
	if recorded.Query != "" {
		path += "?" + recorded.Query
	}
	request.SetRequestURI(egress.JoinPath(&to, path))
	method := http.MethodGet
	if len(body) > 0 {
		method = http.MethodPost
		request.Header.SetContentType(cmp.Or(recorded.RequestType, "application/json"))
		request.SetBodyRaw(body)
	}
	request.Header.SetMethod(cmp.Or(recorded.Method, method))
	if recorded.RequestJSONBytes != nil {
		request.Header.Set("Inference-Header-Content-Length", strconv.FormatInt(*recorded.RequestJSONBytes, 10))
	}
	for name, value := range c.Header {
		request.Header.Set(name, value)
	}
}

// Failure is why a request has no usable answer.
type Failure struct {
	// Kind is the status, or what the connection said.
	Kind string
	// Message is what the model said, cut to a line.
	Message string
}

func (f *Failure) Error() string { return strings.TrimSpace(f.Kind + " " + f.Message) }

// failureOf returns the failure of a connection, without the addresses and ports around it: they differ each time.
func failureOf(err error) *Failure {
	if failed, is := errors.AsType[net.Error](err); is && failed.Timeout() {
		return &Failure{Kind: "timeout"}
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return &Failure{Kind: err.Error()}
}

// result returns the exchange with the new answer. It has the time and the ids of the recorded one.
func (c *caller) result(recorded *table.Exchange, response *fasthttp.Response, start time.Time, err error) (*table.Exchange, error) {
	now := &table.Exchange{
		Time: recorded.Time, CorrelationID: recorded.CorrelationID, RequestID: recorded.RequestID, Metadata: recorded.Metadata,
		User: recorded.User, Session: recorded.Session, Namespace: recorded.Namespace, Service: recorded.Service, Source: c.to.Host,
		Method: recorded.Method, Path: recorded.Path, Query: recorded.Query, RequestModel: recorded.RequestModel,
		Input: recorded.Input, Context: recorded.Context, Request: recorded.Request, RequestBinary: recorded.RequestBinary,
		RequestType: recorded.RequestType, RequestBytes: recorded.RequestBytes, RequestJSONBytes: recorded.RequestJSONBytes,
		Redacted: recorded.Redacted,
	}
	duration := time.Since(start).Milliseconds()
	now.DurationMS = &duration
	failed := true
	now.Failed = &failed
	if err != nil {
		return now, failureOf(err)
	}
	answer := bytes.Clone(response.Body())
	size := int64(len(answer))
	now.Status, now.ResponseType, now.ResponseBytes = int64(response.StatusCode()), string(response.Header.ContentType()), &size
	if length, err := strconv.ParseInt(string(response.Header.Peek("Inference-Header-Content-Length")), 10, 64); err == nil {
		now.ResponseJSONBytes = &length
	}
	now.SetResponseBody(answer)
	now.ReadOutput()
	facts := now.Decoder().ResponseMetadata(now.ResponseBody())
	now.Model = cmp.Or(facts.ResponseModel, now.Model)
	now.FinishReason, now.ErrorType = strings.Join(facts.FinishReasons, ","), facts.Failure()
	for _, count := range []struct {
		to   **int64
		from int64
	}{
		{&now.InputTokens, facts.Usage.InputTokens},
		{&now.CachedTokens, facts.Usage.CachedTokens},
		{&now.CacheWriteTokens, facts.Usage.CacheWriteTokens},
		{&now.OutputTokens, facts.Usage.OutputTokens},
		{&now.ReasoningTokens, facts.Usage.ReasoningTokens},
	} {
		if count.from > 0 {
			*count.to = &count.from
		}
	}
	if facts.IsStream {
		ms := c.firstChunk.Sub(start).Milliseconds()
		now.FirstChunkMS = &ms
	}
	if failed = now.Status/100 != 2 || now.ErrorType != ""; failed {
		_, message := now.Lines()
		return now, &Failure{strconv.FormatInt(now.Status, 10), message}
	}
	return now, nil
}
