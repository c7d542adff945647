/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cloudevents/sdk-go/v2/protocol"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

func TestBacklogIsVisible(t *testing.T) {
	// Benthos answers when it writes its batch, or with 408 after five seconds.
	batches := senderFunc(func(context.Context, *event.Event) protocol.Result {
		wait := time.Until(time.Now().Truncate(10 * time.Second).Add(10 * time.Second))
		time.Sleep(min(wait, 5*time.Second))
		if wait > 5*time.Second {
			return &sendResult{status: http.StatusRequestTimeout}
		}
		return &sendResult{status: http.StatusOK}
	})
	slow := senderFunc(func(context.Context, *event.Event) protocol.Result {
		time.Sleep(3 * time.Second)
		return &sendResult{status: http.StatusOK}
	})
	tests := map[string]struct {
		sink protocol.Sender
		// burst is the number of events at the start. One more follows each second.
		burst        int
		hasSpool     bool
		wantOld      bool
		wantWarnings int
	}{
		"batches":              {sink: batches, burst: 1000, wantOld: true, wantWarnings: 1},
		"batches with a spool": {sink: batches, burst: 5000, hasSpool: true, wantOld: true, wantWarnings: 1},
		"slow, but keeps up":   {sink: slow},
		"outage":               {sink: fixedStatus(http.StatusServiceUnavailable), wantOld: true},
		"refusal":              {sink: fixedStatus(http.StatusForbidden), wantOld: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config := Config{Builder: newDefaultBuilder(), MaxConnsPerSink: initialConcurrency}
				if test.hasSpool {
					config.SpoolDir = t.TempDir()
				}
				core, logs := observer.New(zap.WarnLevel)
				limiter := memory.NewLimiter(32 << 20)
				sender := New(config, limiter, zap.New(core))
				sender.scheduler.queues.sink.client, sender.scheduler.queues.denied.client = test.sink, test.sink
				go sender.Run(t.Context())
				t.Cleanup(func() { time.Sleep(time.Minute) }) // The attempts in flight must end.

				const seconds = 90
				for i := range test.burst + seconds {
					sender.Enqueue(event.New(nil, "", nil), event.Origin{}, limiter.Reserve(event.MinOverhead))
					if i >= test.burst {
						time.Sleep(time.Second)
					}
				}

				if got := sender.Stats().OldestPendingSeconds; (got == seconds) != test.wantOld {
					t.Errorf("got an oldest event of %v s, want %d s: %t", got, seconds, test.wantOld)
				}
				if got := logs.FilterMessageSnippet("waiting for the sink").Len(); got != test.wantWarnings {
					t.Errorf("got %d warnings of a backlog, want %d", got, test.wantWarnings)
				}
			})
		})
	}
}
