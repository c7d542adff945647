/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// flushHook is a client that reads nothing while its function runs.
type flushHook struct {
	*httptest.ResponseRecorder
	onFlush func()
}

func (h flushHook) Flush() {
	h.onFlush()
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
			NewServer(nil, nil, zap.NewNop()).WithFeed(&feed).ServeHTTP(flushHook{response, onFlush}, request)
			if exchanges != test.fits || dropped != surplus {
				t.Errorf("got %d exchanges and %d dropped, want %d and %d", exchanges, dropped, test.fits, surplus)
			}
			if len(feed.subscribers) != 0 {
				t.Error("the client has left, and is still subscribed")
			}
		})
	}
}
