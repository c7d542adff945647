/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package membudget

import (
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// RetryAfter is the value of the header Retry-After for a request that was refused with table.ErrBusy.
const RetryAfter = "10"

// A client is slow once the server has waited for it gracePeriod longer than its bytes take at minBytesPerSecond.
const (
	gracePeriod       = 5 * time.Second
	minBytesPerSecond = 1 << 20
)

// client tracks how long a request waits for its client. The zero value stands for a request that has none.
type client struct {
	hasResponded atomic.Bool

	mu sync.Mutex
	// delay is how far the client is behind minBytesPerSecond.
	delay time.Duration
	// slowAt is when the client becomes slow. It is zero unless the server is waiting for it.
	slowAt time.Time
	// setDeadline ends that wait.
	setDeadline func(time.Time) error
}

// Admit opens a lease for a team's request, and waits until it may begin. The handler must use the returned
// writer and request, and close the lease also after an error. That is table.ErrBusy, or the error of the context.
func (b *Budget) Admit(
	w http.ResponseWriter, r *http.Request, kind Kind, team string,
) (http.ResponseWriter, *http.Request, *Lease, error) {
	if b == nil {
		return w, r, nil, nil
	}
	ctx, l := b.Open(r.Context(), kind, team)
	connection := http.NewResponseController(w)
	r = r.WithContext(ctx)
	r.Body = watchedBody{ReadCloser: r.Body, client: &l.client, setDeadline: connection.SetReadDeadline}
	w = watchedWriter{ResponseWriter: w, client: &l.client, setDeadline: connection.SetWriteDeadline}
	return w, r, l, Reserve(ctx, 0)
}

// await calls transfer, which waits until the client has taken some bytes, or has sent any.
func (c *client) await(bytes int, setDeadline func(time.Time) error, transfer func() (int, error)) (int, error) {
	transferTime := func(bytes int) time.Duration { return time.Duration(bytes) * time.Second / minBytesPerSecond }

	start := time.Now()
	c.mu.Lock()
	c.slowAt = start.Add(gracePeriod + transferTime(bytes) - c.delay)
	c.setDeadline = setDeadline
	c.mu.Unlock()

	n, err := transfer()

	c.mu.Lock()
	defer c.mu.Unlock()
	c.slowAt = time.Time{}
	c.delay = max(c.delay+time.Since(start)-transferTime(n), 0)
	return n, err
}

func (c *client) disconnectIfSlow() (isSlow bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.slowAt.IsZero() || now.Before(c.slowAt) {
		return false
	}
	c.slowAt = time.Time{}
	_ = c.setDeadline(now) // It fails only if there is no connection to wait for.
	return true
}

type watchedWriter struct {
	http.ResponseWriter
	client      *client
	setDeadline func(time.Time) error
}

func (w watchedWriter) Write(data []byte) (int, error) {
	w.client.hasResponded.Store(true)
	return w.client.await(len(data), w.setDeadline, func() (int, error) { return w.ResponseWriter.Write(data) })
}

// Unwrap is for [http.ResponseController].
func (w watchedWriter) Unwrap() http.ResponseWriter {
	return w.ResponseWriter
}

type watchedBody struct {
	io.ReadCloser
	client      *client
	setDeadline func(time.Time) error
}

func (b watchedBody) Read(data []byte) (int, error) {
	return b.client.await(0, b.setDeadline, func() (int, error) { return b.ReadCloser.Read(data) })
}
