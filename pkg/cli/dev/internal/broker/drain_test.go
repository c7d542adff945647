/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package broker_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/broker"
)

// The tests in this file run on synctest's fake clock, so a subscriber can take hours per event.

const brokerPath = "/team/default"

// runBroker starts a Broker without a listener. stop cancels Run and waits for it to return.
func runBroker(t *testing.T, triggers ...broker.Trigger) (b *broker.Broker, stop func()) {
	b = broker.New(triggers)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		b.Run(ctx)
	}()

	stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)
	return b, stop
}

func setEventHeaders(header http.Header) {
	header.Set("Ce-Specversion", "1.0")
	header.Set("Ce-Id", "1")
	header.Set("Ce-Type", "original")
	header.Set("Ce-Source", "test")
}

// sendEvent passes an event of the type "original" to the Broker's handler and returns the status.
func sendEvent(b *broker.Broker) int {
	request := httptest.NewRequest(http.MethodPost, brokerPath, nil)
	setEventHeaders(request.Header)
	response := httptest.NewRecorder()
	b.ServeHTTP(response, request)
	return response.Code
}

func hasType(eventType string) func(*cloudevents.Event) bool {
	return func(event *cloudevents.Event) bool { return event.Type() == eventType }
}

// slowCounter returns a subscriber that takes an hour per event and counts the events.
func slowCounter(count *atomic.Int64) func(context.Context, *cloudevents.Event) (*cloudevents.Event, error) {
	return func(context.Context, *cloudevents.Event) (*cloudevents.Event, error) {
		time.Sleep(time.Hour)
		count.Add(1)
		return nil, nil
	}
}

func replyToEvent(_ context.Context, event *cloudevents.Event) (*cloudevents.Event, error) {
	reply := event.Clone()
	reply.SetType("reply")
	return &reply, nil
}

func TestSlowSubscriberLosesNoEventsOrReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const eventCount = 500
		var originals, replies atomic.Int64
		b, stop := runBroker(t,
			broker.Trigger{BrokerPath: brokerPath, Filter: hasType("original"), Deliver: slowCounter(&originals)},
			broker.Trigger{BrokerPath: brokerPath, Filter: hasType("original"), Deliver: replyToEvent},
			broker.Trigger{BrokerPath: brokerPath, Filter: hasType("reply"), Deliver: slowCounter(&replies)},
		)

		for i := range eventCount {
			if got := sendEvent(b); got != http.StatusAccepted {
				t.Fatalf("event %d: got status %d, want 202", i, got)
			}
		}
		if got := b.Backlog(); got >= eventCount/2 {
			t.Errorf("got a backlog of %d events, want the sender to be slowed down", got)
		}
		b.Drain()
		stop()

		if originals.Load() != eventCount || replies.Load() != eventCount {
			t.Errorf("got %d events and %d replies, want %d of each", originals.Load(), replies.Load(), eventCount)
		}
		if got := b.Lost(); len(got) != 0 {
			t.Errorf("got lost events %v, want none", got)
		}
	})
}

func TestLostCountsFailedAndUndeliveredEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := func(context.Context, *cloudevents.Event) (*cloudevents.Event, error) {
			return nil, errors.New("subscriber failed")
		}
		hang := func(ctx context.Context, _ *cloudevents.Event) (*cloudevents.Event, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		b, stop := runBroker(t,
			broker.Trigger{Name: "failing", BrokerPath: brokerPath, Deliver: fail},
			broker.Trigger{Name: "hanging", BrokerPath: brokerPath, Deliver: hang},
		)

		for range 3 {
			sendEvent(b)
		}
		synctest.Wait()
		stop()

		want := map[string]uint64{"failing": 3, "hanging": 3}
		if got := b.Lost(); !maps.Equal(got, want) {
			t.Errorf("got lost events %v, want %v", got, want)
		}
		if got := sendEvent(b); got != http.StatusServiceUnavailable {
			t.Errorf("got status %d from a stopped Broker, want 503", got)
		}
	})
}
