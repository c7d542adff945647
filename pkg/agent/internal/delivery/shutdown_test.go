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

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// The sink fails bodies with 500. There are more of them than the memory holds, so most are only on disk.
func TestShutdownWithSpooledEventsThatKeepFailing(t *testing.T) {
	const events, bodyBytes = 100, 20_001
	type outcome struct{ omitted, deadLettered, spooled uint64 }
	for name, test := range map[string]struct {
		isPersistent     bool
		deadLetterStatus fixedStatus
		want             outcome
	}{
		"emptyDir":                   {false, 0, outcome{omitted: events}},
		"dead letter sink":           {false, http.StatusAccepted, outcome{deadLettered: events}},
		"failing dead letter sink":   {false, http.StatusServiceUnavailable, outcome{omitted: events}},
		"persistent":                 {true, 0, outcome{spooled: events}},
		"persistent and dead letter": {true, http.StatusAccepted, outcome{spooled: events}},
	} {
		synctest.Test(t, func(t *testing.T) {
			limiter := memory.NewLimiter(1 << 20)
			config := Config{Builder: newDefaultBuilder(), SpoolDir: t.TempDir(), IsSpoolPersistent: test.isPersistent}
			if test.deadLetterStatus != 0 {
				config.Delivery.DeadLetterSink = &agentconfig.Destination{}
			}
			sender := New(config, limiter, zap.NewNop())
			sender.scheduler.queues.deadLetter.client = test.deadLetterStatus
			sender.scheduler.queues.sink.client = senderFunc(func(_ context.Context, e *event.Event) protocol.Result {
				time.Sleep(10 * time.Millisecond)
				result := failIf(len(e.Data()) > 0)
				return &result
			})
			go sender.Run(t.Context())
			t.Cleanup(func() { time.Sleep(time.Second) }) // The attempts in flight must end.

			for range events {
				failing := newTestEvent("", cloudevent.TypeRequest, "", body{bytes: bodyBytes}.data())
				sender.Enqueue(failing, event.Origin{}, limiter.Reserve(bodyBytes+event.MinOverhead))
				time.Sleep(50 * time.Millisecond)
			}
			for range staleAge / time.Second {
				sender.Enqueue(newTestEvent("", cloudevent.TypeResponse, "", nil), event.Origin{}, nil)
				time.Sleep(time.Second)
			}
			sender.BeginShutdown()
			time.Sleep(shutdownFailoverDelay + 10*time.Second)

			stats := sender.Stats()
			got := outcome{stats.OmittedLater[event.OmittedUndeliverable], stats.DeadLettered, stats.Spooled}
			if got != test.want || len(stats.Lost) > 0 || stats.PendingExcluded != stats.Pending {
				t.Errorf("%s: got %+v, want %+v, no loss, and nothing to wait for", name, stats, test.want)
			}
		})
	}
}

func TestSilentSinkHasAdmitted(t *testing.T) {
	for name, test := range map[string]struct {
		answer answer
		want   bool
	}{
		"timeout": {hangs, true}, "closed": {closes, true}, "refused": {noConnection, false}, "missing": {"404", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			sender := New(Config{Builder: newDefaultBuilder()}, memory.NewLimiter(1<<20), zap.NewNop())
			sender.scheduler.queues.sink.client = senderFunc(func(context.Context, *event.Event) protocol.Result {
				time.Sleep(test.answer.delay(time.Millisecond))
				return test.answer.result()
			})
			sender.Enqueue(event.New(nil, "", nil), event.Origin{}, nil)
			for range 2 { // The first check is during an attempt that hangs, and the second after it.
				time.Sleep(defaultTimeout * 2 / 3)
				if got := sender.SinkStatus().HasAdmitted; got != test.want {
					t.Errorf("%s: got %t, want %t", name, got, test.want)
				}
			}
			sender.stopIdleWorkers()
		})
	}
}
