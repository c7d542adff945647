/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cloudevents/sdk-go/v2/protocol"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// An outage fills the spool with more than the memory holds. Afterwards, a subscriber keeps failing every second event.
func TestFailingEventsDoNotBlockTheSpool(t *testing.T) {
	for name, failingType := range map[string]string{
		"another type": cloudevent.TypeResponse, "the same type": cloudevent.TypeRequest,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var isReachable, isRepaired atomic.Bool
				sink := senderFunc(func(_ context.Context, e *event.Event) protocol.Result {
					time.Sleep(10 * time.Millisecond)
					switch {
					case !isReachable.Load():
						return syscall.ECONNREFUSED
					case strings.HasPrefix(e.ID(), "failing") && !isRepaired.Load():
						return &sendResult{status: http.StatusInternalServerError}
					default:
						return &sendResult{status: http.StatusAccepted}
					}
				})
				limiter := memory.NewLimiter(1 << 20)
				config := Config{Builder: newDefaultBuilder(), SpoolDir: t.TempDir(), SpoolBytes: 6 << 20}
				sender := New(config, limiter, zap.NewNop())
				connect(sender, sink, sink, func() float64 { return 0.5 })
				go sender.Run(t.Context())
				t.Cleanup(func() { time.Sleep(time.Second) }) // The attempts in flight must end.

				var exchanges uint64
				send := func(count int) {
					for range count {
						exchanges++
						for id, eventType := range map[string]string{"healthy": cloudevent.TypeRequest, "failing": failingType} {
							e := newTestEvent(id+strconv.FormatUint(exchanges, 10), eventType, "", body{bytes: 8001}.data())
							sender.Enqueue(e, event.Origin{}, limiter.Reserve(8001+event.MinOverhead))
						}
						time.Sleep(200 * time.Millisecond)
						if backlog := sender.Backlog(); backlog > memory.FullBacklog {
							t.Fatalf("got a backlog of %.2f after %d exchanges, which would be shed", backlog, exchanges)
						}
					}
				}

				send(150)
				isReachable.Store(true)
				time.Sleep(time.Minute)
				if stats := sender.Stats(); stats.Sent != exchanges || len(stats.Lost) > 0 {
					t.Errorf("got %+v, want the %d healthy events, and no loss", stats, exchanges)
				}

				send(450) // The failing events alone would now fill the spool.
				stats := sender.Stats()
				if stats.Sent != exchanges || len(stats.Lost) > 0 || stats.OmittedLater[event.OmittedMemory] == 0 {
					t.Errorf("got %+v, want the %d healthy events, and some of the others without bodies", stats, exchanges)
				}

				isRepaired.Store(true)
				time.Sleep(time.Minute)
				if after := sender.Stats(); after.Pending > 0 || after.SpoolBytes > 0 || limiter.Used() > 0 {
					t.Errorf("got %+v and %d bytes of memory a minute after the repair, want nothing left", after, limiter.Used())
				}
			})
		})
	}
}

// A loaded event keeps failing, and the spool has no space to take it back.
func TestFullSpoolLoadsPastAFailingEvent(t *testing.T) {
	for _, isMemoryLow := range []bool{false, true} {
		s, now := newDefaultScheduler(), simulationStart
		size := int(s.limiter.Limit() / memory.TypeReadAheadDivisor)
		failing := &entry{event: newTestEvent("", cloudevent.TypeRequest, "", make([]byte, size))}
		failing.reservation, failing.retries.hasFailed = s.limiter.Reserve(int64(size)), true
		for range 2 {
			s.spool.addSegment(failing.groupKey(), storedSegment{Segment: new(spool.Segment)})
		}
		choice, _ := s.chooseSegment(now)
		s.spool.removeSegment(choice)
		s.restore(now, failing, choice)
		s.updateSpoolStats(spool.Stats{Unread: 1})

		now = now.Add(spillAge)
		s.finishAttempt(now, s.startAttempt(now), failIf(true))
		s.startSpill(now, spillLimits{isMemoryLow: isMemoryLow})
		if _, isLoaded := s.chooseSegment(now); isLoaded == isMemoryLow {
			t.Errorf("with low memory: %t, the next segment is loaded: %t", isMemoryLow, isLoaded)
		}
	}
}

// Failing events fill the spool. The one that has lost its body still has its large segment, until it is written again.
func TestSpoolShowsOneStepBeforeTheNext(t *testing.T) {
	const size = 400_000
	s, now := newDefaultScheduler(), simulationStart
	s.spool.limit = 2 << 20
	s.updateSpoolStats(spool.Stats{Bytes: s.spool.limit * 82 / 100})
	e := &entry{event: newTestEvent("", cloudevent.TypeRequest, "", make([]byte, size))}
	e.reservation, e.retries = s.limiter.Reserve(size), retries{hasFailed: true, isolatedFailures: isolatedFailuresToEvict}
	s.spool.addSegment(e.groupKey(), storedSegment{Segment: new(spool.Segment)})
	s.spool.groups[0].diskBytes = s.spool.limit * 45 / 100
	s.restore(now, e, s.spool.groups[0].oldest())

	for range 3 {
		for _, e := range s.relieveOverload(now) {
			s.finishReduction(e, e.reduceForOverload(s.sizes.builder))
		}
	}
	if e.dataBytes() > 0 || e.state != statePending {
		t.Errorf("got the state %q and %d bytes, want the event to wait without its body", e.state, e.dataBytes())
	}
}
