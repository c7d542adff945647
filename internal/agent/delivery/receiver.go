/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/sidenote-dev/sidenote/internal/agent/event"
	"github.com/sidenote-dev/sidenote/internal/agentconfig"
	"github.com/sidenote-dev/sidenote/internal/outgoing"
)

const (
	defaultTimeout       = 30 * time.Second
	defaultRetryAfterMax = 20 * time.Second
	// A connection that is kept forever never reaches a Broker's new replicas.
	connectionAge = 5 * time.Minute
	// maxResponseBytes bounds the body of a response, and a dead letter has so much of it.
	maxResponseBytes  = 64 << 10
	keptResponseBytes = 768 // 1 KiB in base64
	// maxInformational is how many informational responses may come before the event's own.
	maxInformational = 16
	// tokenAge is when a token's file is read again. The kubelet renews it long before it expires.
	tokenAge = time.Minute
)

// result is what came of one attempt.
type result struct {
	status     int           // of the HTTP response, 0 without one
	retryAfter time.Duration // how long the receiver asked to be left alone
	body       []byte        // the beginning of a response that isn't a success
	panicked   bool
}

type verdict string

const (
	taken   verdict = "taken"   // The receiver has the event.
	again   verdict = "again"   // It may take it later.
	refused verdict = "refused" // It never will.
)

// verdict is that of the Knative data-plane contract (knative/specs, eventing/data-plane.md).
func (r result) verdict() verdict {
	switch {
	case r.status >= 200 && r.status <= 299:
		return taken
	case r.status < 100, r.status >= 500, r.status == http.StatusNotFound, r.status == http.StatusRequestTimeout,
		r.status == http.StatusConflict, r.status == http.StatusTooManyRequests:
		return again
	default:
		return refused
	}
}

// receiver makes one attempt to deliver an event.
type receiver func(e *event.Event, more ...event.Attribute) (result, error)

// newReceiver returns the receiver at a destination. Without a valid URL, events wait.
func newReceiver(to agentconfig.Destination, d agentconfig.Delivery, connections int, tokenFile string) receiver {
	if to.URL == agentconfig.Stdout {
		return func(e *event.Event, more ...event.Attribute) (result, error) {
			if _, err := os.Stdout.Write(e.Line(more...)); err != nil {
				return result{}, err
			}
			return result{status: http.StatusOK}, nil
		}
	}
	address, err := agentconfig.ParseURL(to.URL)
	if err != nil {
		return func(*event.Event, ...event.Attribute) (result, error) { return result{}, err }
	}
	p := &poster{timeout: cmp.Or(d.Timeout, defaultTimeout), retryAfterMax: defaultRetryAfterMax}
	if d.RetryAfterMax != nil {
		p.retryAfterMax = *d.RetryAfterMax
	}
	if to.Audience != "" && mayHaveToken(address) {
		p.token = &token{file: tokenFile, audience: to.Audience}
	}
	_ = p.address.Parse(nil, []byte(address.String())) // It is a URL.
	overTLS := address.Scheme == "https"
	p.client = fasthttp.HostClient{
		Addr:                   fasthttp.AddMissingPort(address.Host, overTLS),
		Dial:                   func(address string) (net.Conn, error) { return outgoing.Dial(context.Background(), "tcp", address) },
		IsTLS:                  overTLS,
		Name:                   "sidenote-agent",
		DisablePathNormalizing: true,
		SecureErrorLogMessage:  true,
		MaxConns:               cmp.Or(min(connections, 2*lastWindow), 2*lastWindow),
		MaxConnWaitTimeout:     p.timeout,
		WriteTimeout:           p.timeout, // Of the TLS handshake.
		ReadBufferSize:         8 << 10,
		Transport:              p,
		// Where a kept connection ends without a response, the server has closed it as idle.
		MaxIdemponentCallAttempts: 2,
		RetryIfErr:                func(_ *fasthttp.Request, _ int, err error) (bool, bool) { return false, errors.Is(err, io.EOF) },
	}
	if overTLS {
		p.client.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots(to.CACerts), InsecureSkipVerify: to.SkipVerify}
	}
	return p.post
}

// roots are the system's certificate authorities, and those of the document.
func roots(pem string) *x509.CertPool {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	pool.AppendCertsFromPEM([]byte(pem))
	return pool
}

// poster posts events to one URL. It follows no redirect.
type poster struct {
	client        fasthttp.HostClient
	address       fasthttp.URI
	token         *token
	timeout       time.Duration
	retryAfterMax time.Duration
}

func (p *poster) post(e *event.Event, more ...event.Attribute) (result, error) {
	request, response := fasthttp.AcquireRequest(), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseRequest(request)
	defer fasthttp.ReleaseResponse(response)
	header, body := e.Encode(more...)
	request.Header.DisableNormalizing() // The names are canonical already.
	request.SetURI(&p.address)
	request.Header.SetMethod(http.MethodPost)
	for _, line := range header {
		request.Header.Set(line.Name, line.Value)
	}
	if p.token != nil {
		p.token.authorize(request, time.Now())
	}
	request.SetBodyRaw(body)
	err := p.client.DoTimeout(request, response, p.timeout)
	if err != nil && !errors.Is(err, fasthttp.ErrBodyTooLarge) {
		return result{}, err
	}
	r := result{status: response.StatusCode()}
	r.retryAfter = parseRetryAfter(r.status, string(response.Header.Peek("Retry-After")), time.Now(), p.retryAfterMax)
	if r.verdict() != taken {
		r.body = append(r.body, response.Body()[:min(len(response.Body()), keptResponseBytes)]...)
	}
	return r, nil
}

// RoundTrip replaces fasthttp's own, which takes an informational response for that of the event, and what
// else a sink sends for that of the next event.
func (p *poster) RoundTrip(client *fasthttp.HostClient, request *fasthttp.Request, response *fasthttp.Response) (retry bool, err error) {
	deadline := time.Now().Add(p.timeout)
	connection, err := client.AcquireConn(p.timeout, false)
	for err == nil && (time.Since(connection.CreatedTime()) > connectionAge || !silent(connection.Conn())) {
		client.CloseConn(connection)
		connection, err = client.AcquireConn(p.timeout, false)
	}
	if err != nil {
		return false, err
	}
	writer, reader := client.AcquireWriter(connection.Conn()), client.AcquireReader(connection.Conn())
	defer client.ReleaseWriter(writer)
	defer client.ReleaseReader(reader)
	err = connection.Conn().SetDeadline(deadline)
	if err == nil {
		err = write(connection.Conn(), writer, request)
	}
	if err == nil {
		err = read(reader, response)
	}
	if err != nil || response.ConnectionClose() || reader.Buffered() > 0 {
		client.CloseConn(connection)
	} else {
		client.ReleaseConn(connection)
	}
	return true, err
}

// write writes the request of an event. Without TLS that takes one system call, and no copy of the body.
func write(to net.Conn, buffered *bufio.Writer, request *fasthttp.Request) error {
	if _, isPlain := to.(*net.TCPConn); !isPlain {
		return cmp.Or(request.Write(buffered), buffered.Flush())
	}
	request.Header.SetHostBytes(request.URI().Host())
	request.Header.SetRequestURIBytes(request.URI().RequestURI())
	request.Header.SetContentLength(len(request.Body()))
	_, err := (&net.Buffers{request.Header.Header(), request.Body()}).WriteTo(to)
	return err
}

// read reads the response of an event.
func read(from *bufio.Reader, response *fasthttp.Response) error {
	for range maxInformational {
		if err := response.ReadLimitBody(from, maxResponseBytes); err != nil || response.StatusCode() >= http.StatusOK {
			return err
		}
	}
	return errors.New("the sink sends informational responses alone")
}

// parseRetryAfter reads the header Retry-After (RFC 9110, 10.2.3), which counts on 429 and 503 only, and
// not for longer than most.
func parseRetryAfter(status int, value string, now time.Time, most time.Duration) time.Duration {
	if status != http.StatusTooManyRequests && status != http.StatusServiceUnavailable {
		return 0
	}
	wait := time.Duration(0)
	if seconds, err := strconv.ParseUint(strings.TrimSpace(value), 10, 64); err == nil {
		wait = time.Duration(min(seconds, uint64(most/time.Second)+1)) * time.Second
	} else if date, err := http.ParseTime(value); err == nil {
		wait = date.Sub(now)
	}
	return min(max(wait, 0), most)
}

// mayHaveToken reports whether a token may go to a URL: over TLS, or to a host of the cluster.
func mayHaveToken(to *url.URL) bool {
	host := strings.TrimSuffix(strings.ToLower(to.Hostname()), ".")
	return to.Scheme == "https" || strings.HasSuffix(host, ".svc") || strings.HasSuffix(host, ".svc.cluster.local")
}

// token is a bearer token for one audience, in a file that the kubelet renews.
type token struct {
	file, audience string

	mu     sync.Mutex
	value  string
	readAt time.Time
}

// authorize gives a request the token, unless that is for another audience.
func (t *token) authorize(request *fasthttp.Request, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.readAt) >= tokenAge {
		content, _ := os.ReadFile(t.file)
		t.value, t.readAt = strings.TrimSpace(string(content)), now
	}
	// It is a JSON Web Token, whose second part has the audience. The receiver checks it in full.
	parts := strings.Split(t.value, ".")
	claims, _ := base64.RawURLEncoding.DecodeString(parts[len(parts)/2])
	if strings.Contains(string(claims), `"`+t.audience+`"`) {
		request.Header.Set("Authorization", "Bearer "+t.value)
	}
}
