/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// flushHook is a client that reads nothing while its function runs.
type flushHook struct {
	*httptest.ResponseRecorder
	onFlush func()
}

func (h flushHook) Flush() {
	h.onFlush()
}

func newFeedServer(feed *Feed) *Server {
	server := NewServer(nil, nil, zap.NewNop())
	server.Feed = feed
	return server
}

func TestTailCountsWhatASlowClientMisses(t *testing.T) {
	const surplus = 3
	for name, test := range map[string]struct {
		row  table.Exchange
		fits int
	}{
		"many rows":  {fits: maxQueuedRows},
		"large rows": {row: table.Exchange{Input: strings.Repeat("a", maxQueuedBytes)}, fits: 1},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var feed Feed
			var exchanges, dropped, records int
			response := httptest.NewRecorder()
			compiler := newSchemaCompiler(t)
			onFlush := func() {
				var next record
				if err := json.Unmarshal(response.Body.Bytes(), &next); err != nil {
					t.Fatal(err)
				}
				if next.Exchange == nil {
					validateLines(t, compiler, "#/components/schemas/Record", response.Body.Bytes())
				} else {
					exchanges++
				}
				response.Body.Reset()
				dropped += int(next.Dropped)
				records++
				if records == 1 {
					for range test.fits + surplus {
						feed.Publish(&test.row)
					}
				}
				if exchanges == test.fits {
					cancel()
				}
			}

			request := httptest.NewRequestWithContext(ctx, http.MethodGet, Prefix+"/tail", nil)
			newFeedServer(&feed).ServeHTTP(flushHook{response, onFlush}, request)
			if exchanges != test.fits || dropped != surplus {
				t.Errorf("got %d exchanges and %d dropped, want %d and %d", exchanges, dropped, test.fits, surplus)
			}
			if len(feed.subscribers) != 0 {
				t.Error("the client has left, and is still subscribed")
			}
		})
	}
}

// pipeTransport calls a handler without a network, so that a test can run on a fake clock.
type pipeTransport struct {
	handler http.Handler
}

type pipeResponse struct {
	*httptest.ResponseRecorder
	body *io.PipeWriter
	// start passes the response to the client. Further calls do nothing.
	start func()
}

func (r pipeResponse) Write(data []byte) (int, error) {
	r.start()
	return r.body.Write(data)
}

func (p pipeTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	reader, writer := io.Pipe()
	context.AfterFunc(request.Context(), func() { writer.CloseWithError(request.Context().Err()) })
	recorder := httptest.NewRecorder()
	started := make(chan *http.Response, 1)
	start := sync.OnceFunc(func() {
		started <- &http.Response{StatusCode: recorder.Code, Header: recorder.Header().Clone(), Body: reader}
	})
	go func() {
		p.handler.ServeHTTP(pipeResponse{recorder, writer, start}, request)
		start()
		writer.CloseWithError(request.Context().Err())
	}()
	return <-started, nil
}

func newPipeClient(handler http.Handler) *Client {
	client := NewClient(&url.URL{Scheme: "http", Host: "my-table"})
	client.httpClient.Transport = pipeTransport{handler}
	return client
}

func TestTailOutlastsABusyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budgetBytes, rows = 400 << 20, 20
		budget := membudget.New(budgetBytes, nil)
		ctx, _ := budget.Open(t.Context(), membudget.Read, "")
		if err := membudget.Reserve(ctx, budgetBytes); err != nil {
			t.Fatal(err)
		}
		var feed Feed
		server := newFeedServer(&feed)
		server.Budget = budget
		client := newPipeClient(server)
		publish := sync.OnceFunc(func() {
			for range rows {
				feed.Publish(sampleExchange)
			}
		})

		var dropped int64
		for update, err := range client.Tail(t.Context(), table.Filter{}, table.AllColumns) {
			if err != nil {
				t.Fatal(err)
			}
			publish()
			if dropped += update.Dropped; dropped == rows {
				break
			}
		}
	})
}

func TestTailEndsAfterSilence(t *testing.T) {
	for _, heartbeats := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			client := newPipeClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				encoder := startStream(w, r)
				for range heartbeats {
					_ = encoder.Encode(record{Heartbeat: true})
				}
				<-r.Context().Done()
			}))
			start := time.Now()
			var last error
			for _, err := range client.Tail(t.Context(), table.Filter{}, table.AllColumns) {
				last = err
			}
			if waited := time.Since(start); waited != 30*time.Second || !strings.Contains(fmt.Sprint(last), "sent nothing") {
				t.Errorf("after %d heartbeats: got the error %v after %s, want silence after 30s", heartbeats, last, waited)
			}
		})
	}
}

func TestTailOutlastsAnIdleTableAndASlowCaller(t *testing.T) {
	for _, pause := range []time.Duration{0, 2 * silenceTimeout} {
		synctest.Test(t, func(t *testing.T) {
			client := newPipeClient(newFeedServer(new(Feed)))
			start := time.Now()
			for _, err := range client.Tail(t.Context(), table.Filter{}, table.AllColumns) {
				if err != nil {
					t.Fatalf("with pauses of %s: got the error %v after %s", pause, err, time.Since(start))
				}
				if time.Since(start) > 5*silenceTimeout {
					break
				}
				time.Sleep(pause)
			}
		})
	}
}

func TestTailLimitsItsClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newPipeClient(newFeedServer(new(Feed)))
		connect := func() (disconnect func(), err error) {
			next, stop := iter.Pull2(client.Tail(t.Context(), table.Filter{}, table.AllColumns))
			t.Cleanup(stop)
			_, err, _ = next()
			return stop, err
		}

		var disconnect func()
		for i := range 32 {
			var err error
			if disconnect, err = connect(); err != nil {
				t.Fatalf("client %d: %v", i, err)
			}
		}
		if _, err := connect(); !errors.Is(err, table.ErrUnavailable) || !strings.Contains(err.Error(), "stop one") {
			t.Errorf("beyond the limit: got the error %v, want a refusal with a remedy", err)
		}
		disconnect()
		synctest.Wait()
		if _, err := connect(); err != nil {
			t.Errorf("after a client has left: %v", err)
		}
	})
}
