/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"time"
)

// flushInterval bounds how long bytes of a known length wait for more. Others don't wait.
const flushInterval = time.Millisecond

// silent takes the lines of ReverseProxy, which quote what the model or the client sent.
var silent = log.New(io.Discard, "", 0)

// passage is one request on its way to the model, and the response on its way back. ReverseProxy calls
// rewrite and relay, or fail if there is no response.
type passage struct {
	proxy   *Proxy
	client  *client
	request *http.Request
	// body is nil if the request has none.
	body *requestBody
	// broken says that the model's response ended too early.
	broken bool
}

// run passes a request to the model, and its response to the client.
func (p *passage) run() {
	if p.request.ProtoMajor == 1 {
		// A model may respond while it still reads. Unsupported only by test recorders.
		_ = http.NewResponseController(p.client).EnableFullDuplex()
	}
	if !strings.EqualFold(p.request.Header.Get("Upgrade"), "websocket") {
		// Through another protocol, such as h2c, predictions would pass unseen.
		p.request.Header.Del("Upgrade")
	}
	// Also when ReverseProxy panics with ErrAbortHandler, which goes on.
	defer p.end()
	reverse := httputil.ReverseProxy{
		Rewrite: p.rewrite, Transport: p.proxy.transport, ModifyResponse: p.relay, ErrorHandler: p.fail,
		FlushInterval: flushInterval, BufferPool: &buffers, ErrorLog: silent,
	}
	reverse.ServeHTTP(p.client, p.request)
}

// forwarding headers are removed by ReverseProxy. They are the ingress's word, and the model's to read.
var forwarding = []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}

// rewrite makes the request to the model of the client's.
func (p *passage) rewrite(r *httputil.ProxyRequest) {
	r.Out.URL.Scheme, r.Out.URL.Host = p.proxy.target.Scheme, p.proxy.target.Host
	r.Out.Host = r.In.Host
	// Not cleaned: what the client wrote is the model's to judge.
	r.Out.URL.RawQuery = r.In.URL.RawQuery
	if path, _, _ := strings.Cut(r.In.RequestURI, "?"); strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//") && path != r.In.URL.EscapedPath() {
		r.Out.URL.Opaque = path
	}
	for _, name := range forwarding {
		if values, given := r.In.Header[name]; given {
			r.Out.Header[name] = values
		}
	}
	// The same map: its values arrive after the body.
	r.Out.Trailer = r.In.Trailer
	if r.Out.Body != nil {
		p.body = &requestBody{ReadCloser: r.Out.Body}
		if r.In.ProtoMajor == 2 {
			p.body.inbound = r.In.Body
		}
		r.Out.Body = p.body
	}
}

// relay prepares the model's response for the client.
func (p *passage) relay(response *http.Response) error {
	if response.StatusCode == http.StatusSwitchingProtocols {
		return nil
	}
	if _, given := response.Header["Content-Type"]; !given {
		// Or the server would guess one.
		p.client.Header()["Content-Type"] = nil
	}
	if p.request.ProtoMajor == 1 && p.proxy.crowded() { // Under HTTP/2 this would refuse requests that are under way.
		p.client.Header().Set("Connection", "close")
	}
	p.endConnection()
	p.client.bodiless = response.ContentLength == 0
	response.Body = &responseBody{
		ReadCloser: response.Body, passage: p,
		stream: strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream"),
	}
	return nil
}

// endConnection closes a connection of HTTP/1 with a response that comes before the end of the request.
// With full duplex the server would take the rest for the next request.
func (p *passage) endConnection() {
	if p.request.ProtoMajor == 1 && p.body != nil && !p.body.whole.Load() {
		p.client.Header().Set("Connection", "close")
		if p.request.Header.Get("Expect") != "" && !p.client.continued {
			// The client sends nothing before it has this response, and the server writes none while the transport reads.
			_ = http.NewResponseController(p.client).SetReadDeadline(time.Now())
		}
	}
}

// fail is called if the model gave no response. The client sees what it would see without the agent: a
// connection that breaks off.
func (p *passage) fail(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }

func (p *passage) end() {
	if p.broken {
		// The server is about to abort the client's response, which would discard what it has buffered.
		// Not earlier: ReverseProxy flushes on a timer, and two flushes at once send the same bytes twice.
		_ = p.client.FlushError()
	}
}

// client is where the response goes.
type client struct {
	http.ResponseWriter
	// bodiless says that the response has no body. A flush would make a head and an empty body of it, which
	// a client of gRPC takes for a response that broke off.
	bodiless bool
	// continued says that the model asked for the body of a request with "Expect: 100-continue".
	continued bool
}

// FlushError is for http.ResponseController, as Unwrap is.
func (c *client) FlushError() error {
	if c.bodiless {
		return nil
	}
	return http.NewResponseController(c.ResponseWriter).Flush()
}

// WriteHeader leaves out the model's "100 Continue". The server writes one itself when the body is first read,
// which the transport does as soon as the model asks for it, so the client could get two.
func (c *client) WriteHeader(status int) {
	if status == http.StatusContinue {
		c.continued = true
		return
	}
	c.ResponseWriter.WriteHeader(status)
}

func (c *client) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// buffers are those that bodies are copied through.
var buffers bufferPool

type bufferPool struct{ pool sync.Pool }

const bufferBytes = 32 << 10

func (b *bufferPool) Get() []byte {
	if buffer, ok := b.pool.Get().(*[]byte); ok {
		return *buffer
	}
	return make([]byte, bufferBytes)
}

func (b *bufferPool) Put(buffer []byte) { b.pool.Put(&buffer) }
