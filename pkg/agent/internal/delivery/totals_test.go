/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// A shutdown waits while Pending is above 0, so the lost event must leave the totals exactly once.
func TestPanicWhileCountingLeavesNothingPending(t *testing.T) {
	limiter := memory.NewLimiter(1 << 20)
	sender := New(Config{Builder: nil}, limiter, zap.NewNop()) // The totals ask the Builder whether a body is large.

	sender.Enqueue(newTestEvent("a", cloudevent.TypeRequest, "", nil), event.Origin{}, limiter.Reserve(event.MinOverhead))

	if stats := sender.Stats(); stats.Lost[event.LostPanic] != 1 || stats.Pending != 0 {
		t.Errorf("got %d events lost to a panic and %d pending, want 1 and 0", stats.Lost[event.LostPanic], stats.Pending)
	}
}
