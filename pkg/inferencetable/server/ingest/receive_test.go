/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// testBudgetBytes is small, to keep the tests cheap.
const testBudgetBytes = 16 << 20

// pipeNetwork is a listener inside the process, so that deadlines follow the clock of a synctest bubble.
type pipeNetwork chan net.Conn

func (p pipeNetwork) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	p <- server
	return client, nil
}

func (p pipeNetwork) Accept() (net.Conn, error) {
	if connection, isOpen := <-p; isOpen {
		return connection, nil
	}
	return nil, net.ErrClosed
}

func (p pipeNetwork) Close() error {
	close(p)
	return nil
}

func (pipeNetwork) Addr() net.Addr { return &net.UnixAddr{} }

// sender posts events to a fixture over a pipeNetwork.
type sender struct {
	*fixture
	client *http.Client
	// path and namespace are optional.
	path, namespace string
}

func newSender(t *testing.T, changes ...func(*Options)) sender {
	f := newFixture(t, PipelineOptions{}, changes...)
	f.options.Budget = membudget.New(testBudgetBytes, nil)
	network := make(pipeNetwork)
	server := &http.Server{Handler: f}
	go func() { _ = server.Serve(network) }()
	client := &http.Client{Transport: &http.Transport{DialContext: network.dial}}
	t.Cleanup(func() {
		client.CloseIdleConnections()
		_ = server.Shutdown(context.Background())
	})
	return sender{fixture: f, client: client}
}

// send posts a report. contentLength is -1 if it is unknown.
func (s sender) send(contentLength int64, body ...io.Reader) (status int, header http.Header) {
	url := "http://table" + s.path
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, url, io.MultiReader(body...))
	if err != nil {
		s.t.Error(err)
		return 0, nil
	}
	r.ContentLength = contentLength
	if contentLength == 0 {
		r.Body = http.NoBody
	}
	r.Header = binaryRequest(s.t, newEvent(table.KindReport, 1, "", "")).Header
	r.Header.Set("Ce-Namespace", s.namespace)
	response, err := s.client.Do(r)
	if err != nil {
		s.t.Error(err)
		return 0, nil
	}
	defer response.Body.Close()
	return response.StatusCode, response.Header
}

func (s sender) requireStatus(want int, contentLength int64, body ...io.Reader) {
	s.t.Helper()
	if got, _ := s.send(contentLength, body...); got != want {
		s.t.Errorf("status = %d, want %d", got, want)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func letters(n int64) io.Reader {
	// The race detector checks a copy as a whole, and a loop byte by byte.
	chunk := strings.Repeat("a", 32<<10)
	return io.LimitReader(readerFunc(func(p []byte) (int, error) { return copy(p, chunk), nil }), n)
}

// stallUntil returns an empty part of a body that blocks until a channel is ready.
func stallUntil[T any](ready <-chan T) io.Reader {
	return readerFunc(func([]byte) (int, error) {
		<-ready
		return 0, io.EOF
	})
}

func TestAnnouncedLengthReservesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender(t)
		end := make(chan struct{})
		defer close(end)
		var stalled sync.WaitGroup
		for range 200 {
			stalled.Go(func() {
				s.requireStatus(http.StatusRequestTimeout, table.MaxEventBytes, letters(8<<10), stallUntil(end))
			})
		}
		synctest.Wait()

		start := time.Now()
		for _, size := range []int64{1, 1 << 10, 1 << 20, testBudgetBytes} {
			s.requireStatus(http.StatusOK, size, letters(size))
		}
		if waited := time.Since(start); waited > 0 {
			t.Errorf("the other events waited for %s", waited)
		}
		stalled.Wait()
	})
}

func TestStalledSenderLosesItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender(t)
		end := make(chan struct{})
		defer close(end)
		// It takes all that its team can get, and earns more time than another event waits.
		var stalled sync.WaitGroup
		stalled.Go(func() { s.requireStatus(http.StatusRequestTimeout, -1, letters(21<<20), stallUntil(end)) })
		synctest.Wait()

		s.requireStatus(http.StatusOK, -1, letters(testBudgetBytes))
		stalled.Wait()
		s.requireCounts(map[string]int{"accepted": 1, "rejected": 1})
	})
}

func TestFullBudgetRejectsOnlyLargeEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender(t)
		ctx, _ := s.options.Budget.Open(t.Context(), membudget.Ingest, "other")
		if err := membudget.Reserve(ctx, testBudgetBytes); err != nil {
			t.Fatal(err)
		}

		s.requireStatus(http.StatusOK, smallEventBytes, letters(smallEventBytes))
		status, header := s.send(-1, letters(testBudgetBytes/16))
		if status != http.StatusServiceUnavailable || header.Get("Retry-After") == "" {
			t.Errorf("response = %d %v, want 503 with Retry-After", status, header)
		}
		s.requireCounts(map[string]int{"accepted": 1, "rejected": 1})
	})
}

func TestStalledSenderDoesNotBlockAnother(t *testing.T) {
	const firstPath, secondPath = "/aaaaaaaaaaaaaaaaaaaaaa", "/bbbbbbbbbbbbbbbbbbbbbb"
	routes, err := ParseRoutes("first " + firstPath + " *\nsecond " + secondPath + " *")
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		routes                        *Routes
		stallingPath, path, namespace string
	}{
		"another route":     {routes: routes, stallingPath: firstPath, path: secondPath},
		"another namespace": {stallingPath: "/", path: "/", namespace: "quiet"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stalling := newSender(t, func(o *Options) { o.Routes = tc.routes })
				other := stalling
				stalling.path, other.path, other.namespace = tc.stallingPath, tc.path, tc.namespace

				end := make(chan struct{})
				defer close(end)
				var stalled sync.WaitGroup
				for range 15 {
					stalled.Go(func() {
						stalling.requireStatus(http.StatusRequestTimeout, -1, letters(testBudgetBytes/16-1), stallUntil(end))
					})
				}
				synctest.Wait()

				start := time.Now()
				other.requireStatus(http.StatusOK, -1, letters(testBudgetBytes/40))
				if waited := time.Since(start); waited > 0 {
					t.Errorf("the other sender waited for %s", waited)
				}
				stalled.Wait()
			})
		})
	}
}

func TestTricklingSenderTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender(t)
		var body []io.Reader
		for i := range 3 {
			body = append(body, letters(10), stallUntil(time.After(time.Duration(i+1)*readGracePeriod/2)))
		}
		s.requireStatus(http.StatusRequestTimeout, -1, body...)
		<-time.After(readGracePeriod) // The client's body ends.
	})
}

func TestBurstBeyondTheBudgetIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const senders, halfBytes = 40, testBudgetBytes / 100
		s := newSender(t)
		resume := make(chan struct{})
		var sending sync.WaitGroup
		for range senders {
			sending.Go(func() {
				s.requireStatus(http.StatusOK, -1, letters(halfBytes), stallUntil(resume), letters(halfBytes))
			})
		}
		synctest.Wait()
		close(resume)
		sending.Wait()
	})
}

type slowAppender struct{}

func (slowAppender) Append(ctx context.Context, _ *table.Event) error {
	select {
	case <-time.After(2 * readGracePeriod):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestReadDeadlineDoesNotCancelASlowAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender(t, func(o *Options) { o.Appender = slowAppender{} })
		s.requireStatus(http.StatusOK, 2, letters(2))
		s.requireStatus(http.StatusOK, 0)
	})
}
