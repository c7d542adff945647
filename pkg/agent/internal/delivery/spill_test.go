/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"context"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cloudevents/sdk-go/v2/protocol"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// copySpool returns a directory with what a process that is killed now would leave.
func copySpool(t *testing.T, directory string) string {
	synctest.Wait()
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(directory)); err != nil {
		t.Fatal(err)
	}
	return copied
}

func TestEventsAreSpooledWhileTheirAttemptsHang(t *testing.T) {
	const events, hangDuration = 100, 20 * time.Second
	hang := senderFunc(func(context.Context, *event.Event) protocol.Result {
		time.Sleep(hangDuration)
		return &sendResult{status: http.StatusAccepted}
	})
	for name, sink := range map[string]protocol.Sender{"sink": hang, "dead letter sink": fixedStatus(http.StatusBadRequest)} {
		synctest.Test(t, func(t *testing.T) {
			limiter := memory.NewLimiter(32 << 20)
			config := Config{Builder: newDefaultBuilder(), SpoolDir: t.TempDir()}
			config.Delivery.DeadLetterSink = &agentconfig.Destination{}
			sender := New(config, limiter, zap.NewNop())
			sender.scheduler.queues.sink.client, sender.scheduler.queues.deadLetter.client = sink, hang
			go sender.Run(t.Context())

			for range events {
				sender.Enqueue(event.New(nil, "", nil), event.Origin{}, limiter.Reserve(event.MinOverhead))
				time.Sleep(50 * time.Millisecond)
			}
			time.Sleep(spillAge + tickInterval)
			survivor, err := spool.Open(copySpool(t, config.SpoolDir), defaultSpoolBytes)
			if err != nil {
				t.Fatal(err)
			}
			defer survivor.Close()
			if got := survivor.Stats().Recovered; got != events {
				t.Errorf("%s: %d events would survive a crash, want %d", name, got, events)
			}

			time.Sleep(3 * hangDuration)
			if stats := sender.Stats(); stats.Sent+stats.DeadLettered != events || stats.SpoolBytes != 0 || limiter.Used() != 0 {
				t.Errorf("%s: got %+v, want each event delivered once, and nothing left", name, stats)
			}
		})
	}
}
