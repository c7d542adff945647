/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package connlimit bounds the connections of a server in a way that keeps one client from shutting out the others.
//
// There is no quota per source address, because behind a mesh or SNAT many clients share one. A single address can use
// all connections, but gives them up when they are needed.
package connlimit

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

const (
	// logInterval is the minimum time between two warnings.
	logInterval = time.Minute
	// maxHeaderLines is the number of lines after which no more of a request's header is read. net/http limits only the
	// header's size in bytes, but a header of many short lines takes twenty times as much memory.
	maxHeaderLines = 256
)

var errTooManyHeaderLines = errors.New("the header of the request has too many lines")

// Options configure a Listener.
type Options struct {
	// MaxConns is the maximum number of open connections. It must be positive.
	MaxConns int
	// MaxTurns is the number of calls to [Do] that run at once for one source address. Only Do needs it.
	MaxTurns int
	// Logger is required.
	Logger *zap.Logger
	// OnDrop is called for each connection that the limit closes, before it is closed. It may be nil.
	OnDrop func()
}

// Listener keeps at most MaxConns connections open. At the limit, it closes one for each that arrives: see chooseVictim
// for the order. If none may be closed, it closes the new one, since waiting would block the clients behind it.
//
// A connection is idle unless the server says that it is working on a request, through [ConnState] or [Do].
type Listener struct {
	net.Listener
	options Options

	// slots is a semaphore for the connections that the server has not closed, including the evicted ones, whose
	// handlers may still be running.
	slots     chan struct{}
	closed    chan struct{}
	closeOnce sync.Once

	mu sync.Mutex
	// conns are the open connections, in the order of arrival.
	conns    []*conn
	sources  map[netip.Addr]*source
	dropped  int64
	warnings rate.Sometimes
}

// source is the state that the connections from one address share.
type source struct {
	addr netip.Addr
	// open is the number of open connections from this address.
	open int
	// turns is a semaphore that limits the concurrent calls of Do for this address.
	turns chan struct{}
}

// NewListener wraps a TCP listener. The server holds at most twice MaxConns connections, including evicted ones.
func NewListener(listener net.Listener, options Options) *Listener {
	return &Listener{
		Listener: listener,
		options:  options,
		slots:    make(chan struct{}, 2*options.MaxConns),
		closed:   make(chan struct{}),
		sources:  make(map[netip.Addr]*source),
		warnings: rate.Sometimes{Interval: logInterval},
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}

	for {
		accepted, err := l.Listener.Accept()
		if err != nil {
			<-l.slots
			return nil, err
		}

		newcomer := &conn{Conn: accepted, listener: l, removed: make(chan struct{})}
		victim := l.admit(newcomer, time.Now())
		if victim != nil {
			if l.options.OnDrop != nil {
				l.options.OnDrop()
			}
			victim.Conn.Close()
		}
		if victim != newcomer {
			return newcomer, nil
		}
	}
}

// Close implements net.Listener. It leaves the connections open.
func (l *Listener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// admit adds a connection. At the limit it also removes one, possibly the newcomer, and returns it for closing.
func (l *Listener) admit(newcomer *conn, now time.Time) (victim *conn) {
	var addr netip.Addr
	if remote, ok := newcomer.RemoteAddr().(*net.TCPAddr); ok {
		addr = remote.AddrPort().Addr().Unmap()
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if l.sources[addr] == nil {
		l.sources[addr] = &source{addr: addr, turns: make(chan struct{}, l.options.MaxTurns)}
	}
	newcomer.source = l.sources[addr]
	newcomer.source.open++
	newcomer.since = now
	l.conns = append(l.conns, newcomer)
	if len(l.conns) <= l.options.MaxConns {
		return nil
	}

	victim = chooseVictim(l.conns, newcomer, now)
	l.dropped++
	l.warnings.Do(func() {
		l.options.Logger.Warn("connection limit reached; closing connections to accept new ones",
			zap.Stringer("address", l.Addr()),
			zap.Stringer("client", victim.source.addr),
			zap.Int("clientConnections", victim.source.open),
			zap.Int64("closedTotal", l.dropped))
	})
	l.remove(victim)
	return victim
}

// remove stops tracking a connection. It is idempotent. The caller must hold mu.
func (l *Listener) remove(c *conn) {
	index := slices.Index(l.conns, c)
	if index < 0 {
		return
	}
	l.conns = slices.Delete(l.conns, index, index+1)
	close(c.removed)

	c.source.open--
	if c.source.open == 0 {
		delete(l.sources, c.source.addr)
	}
}

type conn struct {
	net.Conn
	listener *Listener
	source   *source
	// removed is closed when the connection is evicted or closed.
	removed   chan struct{}
	closeOnce sync.Once

	// isBusy is true while the server works on a request, and since is when it was last set. Listener.mu guards both.
	isBusy bool
	since  time.Time

	// isInHeader is true from the end of one request until the server has the header of the next.
	isInHeader  atomic.Bool
	headerLines atomic.Int64
}

// Read fails once a request header exceeds maxHeaderLines. It checks the count before reading, because the last read of
// a header can include lines of the body.
func (c *conn) Read(data []byte) (int, error) {
	if !c.isInHeader.Load() {
		return c.Conn.Read(data)
	}
	if c.headerLines.Load() > maxHeaderLines {
		return 0, errTooManyHeaderLines
	}
	n, err := c.Conn.Read(data)
	c.headerLines.Add(int64(bytes.Count(data[:n], []byte("\n"))))
	return n, err
}

func (c *conn) Close() error {
	c.closeOnce.Do(func() {
		c.listener.mu.Lock()
		defer c.listener.mu.Unlock()
		c.listener.remove(c)
		<-c.listener.slots
	})

	// Hide net.ErrClosed, which the server would log: the listener has already closed an evicted connection.
	if err := c.Conn.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

func (c *conn) setBusy(isBusy bool) {
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.isBusy = isBusy
	c.since = time.Now()
}

// ConnState is the http.Server.ConnState hook of a server that accepts directly from a Listener. It also
// bounds the lines of a header, so that a request with thousands gets 400.
func ConnState(netConn net.Conn, state http.ConnState) {
	if c, ok := netConn.(*conn); ok {
		c.setBusy(state == http.StateActive)
		c.headerLines.Store(0)
		c.isInHeader.Store(state == http.StateNew || state == http.StateIdle)
	}
}

type connKey struct{}

// ConnContext is the http.Server.ConnContext hook that [IdleDuringUpload] needs. The returned context is canceled when
// the connection is evicted or closed, which net/http does not notice while a body is unread.
func ConnContext(ctx context.Context, netConn net.Conn) context.Context {
	c, ok := netConn.(*conn)
	if !ok {
		return ctx
	}
	ctx, cancel := context.WithCancel(context.WithValue(ctx, connKey{}, c))
	go func() {
		<-c.removed
		cancel()
	}()
	return ctx
}

// IdleDuringUpload makes a connection count as idle until a handler has read the whole body of its request. Otherwise
// stalled uploads keep out every client that shares their address.
func IdleDuringUpload(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*conn); ok && r.ContentLength != 0 {
			c.setBusy(false)
			r = new(*r)
			r.Body = upload{ReadCloser: r.Body, conn: c}
		}
		next.ServeHTTP(w, r)
	})
}

type upload struct {
	io.ReadCloser
	conn *conn
}

func (u upload) Read(data []byte) (int, error) {
	n, err := u.ReadCloser.Read(data)
	if errors.Is(err, io.EOF) {
		u.conn.setBusy(true)
	}
	return n, err
}

// Do calls work for a request on netConn, which must come from a Listener with MaxTurns set. It first waits until fewer
// than MaxTurns calls are running for the client's address, so that one client cannot fill the server's queues. It
// returns false without calling work if the connection is evicted or ctx is done in the meantime.
func Do(ctx context.Context, netConn net.Conn, work func()) bool {
	c := netConn.(*conn)
	select {
	case c.source.turns <- struct{}{}:
	case <-c.removed:
		return false
	case <-ctx.Done():
		return false
	}
	defer func() { <-c.source.turns }()

	c.setBusy(true)
	defer c.setBusy(false)
	work()
	return true
}
