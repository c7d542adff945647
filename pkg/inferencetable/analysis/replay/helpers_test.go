/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"context"
	"fmt"
	"iter"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

const (
	predictPath = "/v1/models/m:predict"
	chatPath    = "/v1/chat/completions"
	chatRequest = `{"messages":[{"role":"system","content":"Be brief."},{"role":"user","content":"Where?"}]}`
)

// newExchange returns a recorded exchange. It has failed if the response is empty.
func newExchange(path, request, response string) *table.Exchange {
	x := &table.Exchange{
		Namespace:     "default",
		Service:       "old-model",
		Source:        "old-model",
		Path:          path,
		Request:       request,
		RequestType:   "application/json",
		RequestBytes:  new(int64(len(request))),
		Response:      response,
		ResponseBytes: new(int64(len(response))),
		Failed:        new(response == ""),
		DurationMS:    new(int64(10)),
	}
	decode.Bodies(x)
	return x
}

func chatResponse(text string) string {
	return fmt.Sprintf(`{"choices":[{"message":{"content":%q}}]}`, text)
}

func sequenceOf(exchanges ...*table.Exchange) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for _, x := range exchanges {
			if !yield(x, nil) {
				return
			}
		}
	}
}

func mustParseURL(t *testing.T, rawURL string) *url.URL {
	t.Helper()
	parsed, err := url.Parse(rawURL)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

func serve(t *testing.T, handler http.HandlerFunc) Endpoint {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return Endpoint{URL: mustParseURL(t, server.URL)}
}

func respondWith(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
}

// runAll replays exchanges, and checks that each has a result.
func runAll(t *testing.T, replayer *Replayer, exchanges ...*table.Exchange) (*Report, []Result) {
	t.Helper()
	var builder ReportBuilder
	var results []Result
	for result, err := range replayer.Run(t.Context(), sequenceOf(exchanges...)) {
		if err != nil {
			t.Fatal(err)
		}
		builder.Add(result)
		results = append(results, result)
	}
	if len(results) != len(exchanges) {
		t.Fatalf("got %d results, want %d", len(results), len(exchanges))
	}
	return builder.Report(), results
}

// connKey is the context key under which the target of newInMemoryReplayer finds the connection of a request.
type connKey struct{}

// newInMemoryReplayer returns a replayer that reaches its target through pipes, so it can run on synctest's clock.
func newInMemoryReplayer(t *testing.T, options Options, target http.HandlerFunc) *Replayer {
	listener := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	server := &http.Server{
		Handler: target,
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, conn)
		},
	}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })

	options.Target.URL = mustParseURL(t, "http://new-model")
	replayer := New(options)
	replayer.target.transport.DialContext = listener.dial
	return replayer
}

type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l *pipeListener) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (l *pipeListener) Addr() net.Addr {
	return &net.TCPAddr{}
}
