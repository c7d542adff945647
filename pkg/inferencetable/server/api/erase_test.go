/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// slowEraser waits for one and a half intervals, and searches for two.
type slowEraser struct {
	fakeStore
}

func (s *slowEraser) Erase(_ context.Context, request erasure.Request) (erasure.Result, error) {
	time.Sleep(progressInterval * 3 / 2)
	request.Progress(erasure.Progress{Stage: erasure.StageSearching, Done: 1, Total: 9})
	request.Progress(erasure.Progress{Stage: erasure.StageSearching, Done: 2, Total: 9})
	time.Sleep(2 * progressInterval)
	return erasure.Result{Exchanges: 7}, s.err
}

// flushedOnly is a transport that delivers what a handler has flushed, up to a number of flushes.
type flushedOnly struct {
	*httptest.ResponseRecorder
	handler               http.Handler
	flushesLeft, numBytes int
}

func (f *flushedOnly) Flush() {
	if f.flushesLeft--; f.flushesLeft >= 0 {
		f.numBytes = f.Body.Len()
	}
}

func (f *flushedOnly) RoundTrip(r *http.Request) (*http.Response, error) {
	f.ResponseRecorder = httptest.NewRecorder()
	f.handler.ServeHTTP(f, r)
	f.Body.Truncate(f.numBytes)
	return f.Result(), nil
}

func TestLongErasureSendsItsProgress(t *testing.T) {
	searching := erasure.Progress{Stage: erasure.StageSearching, Done: 2, Total: 9}
	wantProgress := []erasure.Progress{{Stage: erasure.StageWaiting}, searching, searching}
	for name, test := range map[string]struct {
		storeErr      error
		flushes       int
		wantExchanges int
	}{
		"finished": {flushes: 4, wantExchanges: 7},
		"failed":   {flushes: 4, storeErr: table.ErrUnavailable},
		"cut off":  {flushes: 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &slowEraser{fakeStore{err: test.storeErr}}
				transport := &flushedOnly{handler: NewServer(store, store, zap.NewNop()), flushesLeft: test.flushes}
				client := NewClient(&url.URL{Scheme: "http", Host: "table"}).WithTransport("table", transport)

				var progress []erasure.Progress
				result, err := client.Erase(t.Context(), erasure.Request{
					Filter:    table.Filter{Text: "name"},
					MaxDelete: new(7),
					Progress:  func(next erasure.Progress) { progress = append(progress, next) },
				})
				if diff := cmp.Diff(wantProgress, progress); diff != "" {
					t.Errorf("progress (-want +got):\n%s", diff)
				}
				if result.Exchanges != test.wantExchanges || (err == nil) != (test.wantExchanges > 0) {
					t.Errorf("got %+v, %v, want %d exchanges or else an error", result, err, test.wantExchanges)
				}
				if test.storeErr != nil && !errors.Is(err, test.storeErr) {
					t.Errorf("got %v, want %v", err, test.storeErr)
				}
			})
		})
	}
}

func TestProgressMatchesOpenAPI(t *testing.T) {
	compiler := newSchemaCompiler(t)
	response := httptest.NewRecorder()
	synctest.Test(t, func(*testing.T) {
		store := new(slowEraser)
		request := httptest.NewRequest(http.MethodDelete, Prefix+"/exchanges?user_id=42", nil)
		NewServer(store, store, zap.NewNop()).ServeHTTP(response, request)
	})
	validateLines(t, compiler, "#/components/schemas/Record", response.Body.Bytes())
}
