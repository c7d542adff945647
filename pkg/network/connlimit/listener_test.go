/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package connlimit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// fakeListener is a network for synctest, which makes the order of events and the clock exact.
type fakeListener struct {
	backlog chan net.Conn
}

func (l fakeListener) Accept() (net.Conn, error) {
	if c, ok := <-l.backlog; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l fakeListener) Close() error {
	close(l.backlog)
	return nil
}

func (fakeListener) Addr() net.Addr { return new(net.TCPAddr) }

type fakeConn struct {
	net.Conn
	host     byte
	isClosed bool
	// served is what the server got from Accept, or nil.
	served net.Conn
}

func (c *fakeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, c.host)} }

func (c *fakeConn) Close() error {
	if c.isClosed {
		return net.ErrClosed
	}
	c.isClosed = true
	return nil
}

// start runs an accept loop. dial connects from 127.0.0.<host>, and returns once the listener has reacted.
func start(t *testing.T, options Options) (listener *Listener, dial func(host byte) *fakeConn) {
	network := fakeListener{backlog: make(chan net.Conn, 1)}
	listener = NewListener(network, options)
	go func() {
		for {
			c, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			c.(*conn).Conn.(*fakeConn).served = c
		}
	}()
	t.Cleanup(func() { listener.Close() })

	return listener, func(host byte) *fakeConn {
		c := &fakeConn{host: host}
		network.backlog <- c
		synctest.Wait()
		return c
	}
}

func assertClosed(t *testing.T, want string, conns ...*fakeConn) {
	t.Helper()
	var got []bool
	for _, c := range conns {
		got = append(got, c.isClosed)
	}
	if fmt.Sprint(got) != want {
		t.Errorf("closed: got %v, want %s", got, want)
	}
}

func TestEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		dropped := 0
		listener, dial := start(t, Options{MaxConns: 3, Logger: zap.New(core), OnDrop: func() { dropped++ }})
		a, b, c := dial(2), dial(2), dial(2)
		for _, busy := range []*fakeConn{a, b, c} {
			ConnState(busy.served, http.StateActive)
		}

		refused := dial(2)
		assertClosed(t, "[false false false true]", a, b, c, refused)
		if refused.served != nil {
			t.Error("the server got a refused connection")
		}

		ConnState(b.served, http.StateIdle)
		d := dial(2)
		assertClosed(t, "[false true false false]", a, b, c, d)

		ConnState(d.served, http.StateActive)
		other := dial(3)
		assertClosed(t, "[true false false false]", a, c, d, other)

		if logs.Len() != 1 {
			t.Errorf("got %d warnings, want 1", logs.Len())
		}
		for _, accepted := range []*fakeConn{a, a, b, c, d, other} {
			if err := accepted.served.Close(); err != nil {
				t.Errorf("Close: %v", err)
			}
		}
		if dropped != 3 {
			t.Errorf("got %d dropped connections, want 3", dropped)
		}
		if len(listener.conns) != 0 || len(listener.sources) != 0 {
			t.Errorf("%d connections and %d sources remain", len(listener.conns), len(listener.sources))
		}
	})
}

func TestUnfinishedUploadYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := start(t, Options{MaxConns: 2, Logger: zap.NewNop()})
		post := func(c *fakeConn, readBytes int64) context.Context {
			ctx := ConnContext(t.Context(), c.served)
			ConnState(c.served, http.StateActive)
			handler := IdleDuringUpload(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.CopyN(io.Discard, r.Body, readBytes)
			}))
			handler.ServeHTTP(nil, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader("body")))
			return ctx
		}
		finished, unfinished := dial(2), dial(2)
		defer finished.served.Close()
		finishedCtx, unfinishedCtx := post(finished, 100), post(unfinished, 1)

		newcomer := dial(2)
		assertClosed(t, "[false true false]", finished, unfinished, newcomer)
		if finishedCtx.Err() != nil || unfinishedCtx.Err() == nil {
			t.Errorf("errors of the contexts = %v, %v", finishedCtx.Err(), unfinishedCtx.Err())
		}
	})
}

func TestHeaderLinesAreBounded(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	server.Listener = NewListener(server.Listener, Options{MaxConns: 1, Logger: zap.NewNop()})
	server.Config.ConnState = ConnState
	server.Start()
	defer server.Close()

	// The requests share a connection, and the lines of their bodies do not count. Go 1.27 itself refuses 500 lines.
	for _, test := range []struct{ lines, want int }{{200, 200}, {200, 200}, {450, 400}} {
		request, err := http.NewRequest(http.MethodPost, server.URL, strings.NewReader(strings.Repeat("\n", 10_000)))
		if err != nil {
			t.Fatal(err)
		}
		request.Header["A"] = slices.Repeat([]string{strings.Repeat("a", 100)}, test.lines)
		response, err := server.Client().Do(request)
		if err != nil && test.want == http.StatusBadRequest {
			continue // The server has closed the connection before the client had sent all.
		}
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != test.want {
			t.Errorf("%d lines: got status %d, want %d", test.lines, response.StatusCode, test.want)
		}
	}
}

func TestEvictedConnectionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := start(t, Options{MaxConns: 1, Logger: zap.NewNop()})
		first, _, third := dial(2), dial(2), dial(2)
		if third.served != nil {
			t.Error("the server holds 3 connections, want at most 2")
		}

		first.served.Close()
		synctest.Wait()
		if third.served == nil {
			t.Error("the waiting connection was not accepted")
		}
	})
}

func TestDoTakesTurnsPerSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dial := start(t, Options{MaxConns: 3, MaxTurns: 1, Logger: zap.NewNop()})
		first, second, other := dial(2), dial(2), dial(3)
		var wg sync.WaitGroup
		release := make(chan struct{})
		wg.Go(func() { Do(t.Context(), first.served, func() { <-release }) })
		synctest.Wait()

		if !Do(t.Context(), other.served, func() {}) {
			t.Error("another source got no turn")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if Do(ctx, second.served, func() {}) {
			t.Error("a source got two turns at once")
		}

		// A connection that waits for a turn is evicted before one that has it.
		wg.Go(func() {
			if Do(t.Context(), second.served, func() {}) {
				t.Error("an evicted connection got a turn")
			}
		})
		third := dial(2)
		assertClosed(t, "[false true false false]", first, second, third, other)

		close(release)
		wg.Wait()
		if !Do(t.Context(), third.served, func() {}) {
			t.Error("the turn was not returned")
		}
	})
}
