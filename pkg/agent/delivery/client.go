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

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/protocol"
	"github.com/valyala/fasthttp"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/egress"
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

// Error implements protocol.Result.
func (r *result) Error() string { return "HTTP status " + strconv.Itoa(r.status) }

// Unwrap makes protocol.IsACK and protocol.IsNACK work on a result.
func (r *result) Unwrap() error {
	if r.verdict() == taken {
		return protocol.ResultACK
	}
	return protocol.ResultNACK
}

// senderFunc adapts a function that sends one event to protocol.Sender.
type senderFunc func(context.Context, *event.Event) protocol.Result

// Send implements protocol.Sender.
func (send senderFunc) Send(ctx context.Context, m binding.Message, transformers ...binding.Transformer) error {
	e, err := binding.ToEvent(ctx, m, transformers...)
	if err == nil {
		err = send(ctx, e)
	}
	return cmp.Or(m.Finish(err), err)
}

// stdoutMu ensures that only one line, which holds a copy of an event's data, is in memory while stdout blocks.
var stdoutMu sync.Mutex

func writeToStdout(ctx context.Context, e *event.Event) protocol.Result {
	stdoutMu.Lock()
	defer stdoutMu.Unlock()
	line, err := event.EncodeJSONLine(ctx, e)
	if err != nil {
		return err
	}
	if _, err := os.Stdout.Write(line); err != nil {
		return err
	}
	return &result{status: http.StatusOK}
}

// newReceiver returns the receiver at a destination. Without a valid URL, events wait.
func newReceiver(to agentconfig.Destination, d agentconfig.Delivery, connections int, tokenFile string) protocol.Sender {
	if to.URL == agentconfig.Stdout {
		return senderFunc(writeToStdout)
	}
	address, err := agentconfig.ParseURL(to.URL)
	if err != nil {
		return senderFunc(func(context.Context, *event.Event) protocol.Result { return err })
	}
	p := &poster{timeout: cmp.Or(d.Timeout, defaultTimeout), retryAfterMax: defaultRetryAfterMax}
	if d.RetryAfterMax != nil {
		p.retryAfterMax = *d.RetryAfterMax
	}
	if to.Audience != "" && mayHaveToken(address) {
		p.token = &token{file: tokenFile, audience: to.Audience}
	}
	p.head = "POST " + address.RequestURI() + " HTTP/1.1\r\nHost: " + address.Host + "\r\nUser-Agent: sidenote-agent\r\n"
	overTLS := address.Scheme == "https"
	p.client = fasthttp.HostClient{
		Addr:               fasthttp.AddMissingPort(address.Host, overTLS),
		Dial:               func(address string) (net.Conn, error) { return egress.Dial(context.Background(), "tcp", address) },
		IsTLS:              overTLS,
		MaxConns:           cmp.Or(min(connections, 2*lastWindow), 2*lastWindow),
		MaxConnWaitTimeout: p.timeout,
		WriteTimeout:       p.timeout, // Of the TLS handshake.
		ReadBufferSize:     8 << 10,
	}
	if overTLS {
		p.client.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots(to.CACerts), InsecureSkipVerify: to.SkipVerify}
	}
	return senderFunc(p.post)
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
	// client keeps the connections. We don't call its Do, which mistakes an informational response for the final one,
	// and a surplus response for that of the next event.
	client fasthttp.HostClient
	// head is how each request begins.
	head          string
	token         *token
	timeout       time.Duration
	retryAfterMax time.Duration
}

func (p *poster) post(ctx context.Context, e *event.Event) protocol.Result {
	now, buffer, response := time.Now(), memory.GetBuffer(event.SmallMessageBytes), fasthttp.AcquireResponse()
	defer memory.PutBuffer(buffer)
	defer fasthttp.ReleaseResponse(response)
	request, err := event.EncodeHTTP(ctx, p.token.authorize(append(buffer, p.head...), now), e)
	if err != nil {
		return err
	}
	err = p.roundTrip(now, request, response)
	if errors.Is(err, io.EOF) {
		// Where a kept connection ends without a response, the server has closed it as idle.
		err = p.roundTrip(now, request, response)
	}
	if err != nil && !errors.Is(err, fasthttp.ErrBodyTooLarge) {
		return err
	}
	r := &result{status: response.StatusCode()}
	if r.verdict() != taken {
		r.retryAfter = parseRetryAfter(r.status, string(response.Header.Peek("Retry-After")), time.Now(), p.retryAfterMax)
		r.body = append(r.body, response.Body()[:min(len(response.Body()), keptResponseBytes)]...)
	}
	return r
}

// errUnfit says that a kept connection is too old or not silent, and that nothing was written to it.
var errUnfit = errors.New("the connection can't be used again")

// roundTrip sends a request and reads its response. The timeout counts from began.
func (p *poster) roundTrip(began time.Time, request *event.HTTPMessage, response *fasthttp.Response) error {
	connection, err := p.client.AcquireConn(p.timeout, false)
	if err != nil {
		return err
	}
	to, deadline := connection.Conn(), began.Add(p.timeout)
	reader := p.client.AcquireReader(to)
	defer p.client.ReleaseReader(reader)
	write := func() error { return request.Write(to) }
	switch err = to.SetDeadline(deadline); {
	case err != nil:
	case connection.LastUseTime().IsZero():
		err = write() // A sink may speak first: TLS 1.3 has tickets.
	case began.Sub(connection.CreatedTime()) > connectionAge:
		err = errUnfit
	default:
		err = ifSilent(to, deadline, write)
	}
	if err == nil {
		err = read(reader, response)
	}
	if err != nil || response.ConnectionClose() || reader.Buffered() > 0 {
		p.client.CloseConn(connection)
	} else {
		p.client.ReleaseConn(connection)
	}
	if errors.Is(err, errUnfit) {
		return p.roundTrip(began, request, response)
	}
	return err
}

// read reads the response of an event.
func read(from *bufio.Reader, response *fasthttp.Response) error {
	for range maxInformational {
		if err := response.ReadLimitBody(from, maxResponseBytes); err != nil || response.StatusCode() >= http.StatusOK {
			return unquoted(err)
		}
	}
	return errors.New("the sink sends informational responses alone")
}

// unquoted returns an error of fasthttp without the response that it quotes.
func unquoted(err error) error {
	for _, known := range []error{nil, io.EOF, fasthttp.ErrBodyTooLarge, fasthttp.ErrTimeout} {
		if errors.Is(err, known) {
			return known
		}
	}
	if broken, is := errors.AsType[*net.OpError](err); is {
		return broken
	}
	return errors.New("the sink's response isn't whole, or isn't HTTP")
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

// authorize appends the token to the header of a request, unless there is none, or one for another audience.
func (t *token) authorize(header []byte, now time.Time) []byte {
	if t == nil {
		return header
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.readAt) >= tokenAge {
		content, _ := os.ReadFile(t.file)
		t.value, t.readAt = strings.Join(strings.Fields(string(content)), ""), now
	}
	// It is a JSON Web Token, whose second part has the audience. The receiver checks it in full.
	parts := strings.Split(t.value, ".")
	claims, _ := base64.RawURLEncoding.DecodeString(parts[len(parts)/2])
	if strings.Contains(string(claims), `"`+t.audience+`"`) {
		return append(header, "Authorization: Bearer "+t.value+"\r\n"...)
	}
	return header
}
