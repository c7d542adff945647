/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
)

// model is a transport to the model.
type model struct {
	http1, http2 *http.Transport
	logger       *zap.Logger
}

func newModel(scheme string, logger *zap.Logger) *model {
	m := &model{http1: newTransport(), http2: newTransport(), logger: logger}
	m.http1.Protocols.SetHTTP1(true)
	if scheme == "https" {
		// The client chose HTTP/2 because we offer it, and the model may not.
		m.http2.Protocols.SetHTTP1(true)
		m.http2.Protocols.SetHTTP2(true)
	} else {
		m.http2.Protocols.SetUnencryptedHTTP2(true)
	}
	return m
}

func newTransport() *http.Transport {
	return &http.Transport{
		// No proxy of the environment: the model is next door.
		Protocols:   new(http.Protocols),
		HTTP2:       windows(),
		DialContext: dial,
		// It is on the loopback, and its certificate may name the pod alone.
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // Whoever listens there is the model.
		DisableCompression:  true,
		MaxIdleConnsPerHost: 1000,
		IdleConnTimeout:     idleTimeout,
		// Without it the body would be asked for at once, whatever the model says to "Expect:
		// 100-continue".
		ExpectContinueTimeout: time.Second,
	}
}

// RoundTrip speaks to the model the protocol in which the request came, as queue-proxy does. If there is no
// model, the response is queue-proxy's own.
func (m *model) RoundTrip(r *http.Request) (*http.Response, error) {
	transport := m.http1
	if r.ProtoMajor == 2 {
		transport = m.http2
	}
	response, err := transport.RoundTrip(r)
	var operation *net.OpError
	if r.Context().Err() != nil || !errors.As(err, &operation) || operation.Op != "dial" {
		return response, err
	}
	m.logger.Warn("the model's port doesn't answer", zap.Error(err))
	return &http.Response{
		StatusCode: http.StatusBadGateway, Header: http.Header{"Content-Type": {"text/plain; charset=utf-8"}},
		Body: io.NopCloser(strings.NewReader(err.Error())), ContentLength: int64(len(err.Error())), Request: r,
	}, nil
}

func (m *model) closeIdle() {
	m.http1.CloseIdleConnections()
	m.http2.CloseIdleConnections()
}

// dial connects to the model. It waits for a descriptor: in a burst, the transports dial more often than they need to.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	for {
		connection, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			return reading{connection}, nil
		}
		if !errors.Is(err, syscall.EMFILE) || ctx.Err() != nil {
			return nil, err
		}
		time.Sleep(dialTimeout / 1000)
	}
}

// reading is a connection of which only reads fail. A model may refuse a request before it has read all of
// it, and close. Then a write fails first, and the transport would not read the response.
type reading struct{ net.Conn }

func (c reading) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		return len(p), nil
	}
	return n, err
}

// ReadFrom has io.Copy take one of our buffers for a request's body, instead of a new one.
func (c reading) ReadFrom(body io.Reader) (int64, error) {
	buffer := buffers.Get()
	defer buffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{c}, body, buffer)
}

// CloseWrite passes the end of one direction of a WebSocket on.
func (c reading) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// requestBody is a request's body as the transport reads it.
type requestBody struct {
	io.ReadCloser
	// whole says that the end was read.
	whole atomic.Bool
	// inbound is closed, too, if it is set.
	inbound io.Closer
}

func (b *requestBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF {
		b.whole.Store(true)
	}
	return n, err
}

// Close is called by the transport when it needs no more of the body. ReverseProxy keeps that from the
// client's body, because closing it may block under HTTP/1. Under HTTP/2 it doesn't, and without it an
// exchange would wait for a client whose model has responded early.
func (b *requestBody) Close() error {
	if b.inbound != nil {
		return errors.Join(b.ReadCloser.Close(), b.inbound.Close())
	}
	return b.ReadCloser.Close()
}

// responseBody is a response's body as ReverseProxy reads it.
type responseBody struct {
	io.ReadCloser
	passage *passage
	stream  bool
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.passage.broken = err != nil && err != io.EOF
	if err == io.EOF && b.stream {
		// llama.cpp closes a connection after a stream, and doesn't say so. The client's next request would be lost on it.
		b.passage.proxy.model.closeIdle()
	}
	return n, err
}
