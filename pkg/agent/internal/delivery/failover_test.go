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

	"github.com/cloudevents/sdk-go/v2/binding"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// fixedStatus is a client whose destination always answers with that status.
type fixedStatus int

func (s fixedStatus) Send(context.Context, binding.Message, ...binding.Transformer) error {
	time.Sleep(10 * time.Millisecond)
	return &sendResult{status: int(s)}
}

// The memory holds few of the spooled events at a time, and newer ones keep arriving. The clock is simulated.
func TestSpoolDoesNotDelayDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const eventsPerSecond = 50
		limiter := memory.NewLimiter(4 << 20)
		delivery := agentconfig.Delivery{Retry: new(3), DeadLetterSink: &agentconfig.Destination{}}
		sender := New(Config{Builder: newDefaultBuilder(), Delivery: delivery, SpoolDir: t.TempDir()}, limiter, zap.NewNop())
		sender.scheduler.queues.sink.client = fixedStatus(http.StatusServiceUnavailable)
		sender.scheduler.queues.deadLetter.client = fixedStatus(http.StatusAccepted)
		go sender.Run(t.Context())
		t.Cleanup(func() { time.Sleep(time.Second) }) // The attempts in flight must end.

		for range 60 * eventsPerSecond {
			sender.Enqueue(event.New(nil, "", nil), event.Origin{}, limiter.Reserve(event.MinOverhead))
			time.Sleep(time.Second / eventsPerSecond)
		}
		if stats := sender.Stats(); stats.DeadLettered < 38*eventsPerSecond || stats.DeadLettered > 41*eventsPerSecond {
			t.Errorf("got %d dead letters, want those of the first 40 s", stats.DeadLettered)
		}
		time.Sleep(maxAgeFloor + time.Second)
		if stats := sender.Stats(); stats.DeadLettered != stats.Numbered || stats.SpoolBytes != 0 {
			t.Errorf("got %+v, want only dead letters and an empty spool", stats)
		}
	})
}
