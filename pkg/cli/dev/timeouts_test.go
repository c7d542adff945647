/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

// The tests in this file run on synctest's fake clock.

// delayedTransport responds with 202 after a delay.
type delayedTransport struct {
	delay time.Duration
}

func (d *delayedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	select {
	case <-time.After(d.delay):
		return &http.Response{StatusCode: http.StatusAccepted, Body: http.NoBody}, nil
	case <-request.Context().Done():
		return nil, request.Context().Err()
	}
}

// newTestEvent returns an event of the default model. kind is "request" or "response".
func newTestEvent(kind string, correlationID int) *cloudevents.Event {
	event := cloudevents.New()
	event.SetID(kind)
	event.SetType("io.kubeflow.serving.inference." + kind)
	event.SetSource("model")
	event.SetSubject("/predict")
	event.SetTime(time.Now())
	event.SetExtension("namespace", "default")
	event.SetExtension("correlationid", strconv.Itoa(correlationID))
	event.DataEncoded = []byte(kind + " body")
	return &event
}

func TestSubscriberIsDroppedOnlyWhenStalledDuringShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transport := new(delayedTransport)
		shuttingDown := make(chan struct{})
		subscriber := &httpSubscriber{
			url:          "http://subscriber",
			client:       &http.Client{Transport: transport},
			stderr:       io.Discard,
			shuttingDown: shuttingDown,
		}
		deliver := func(delay time.Duration) error {
			transport.delay = delay
			_, err := subscriber.deliver(t.Context(), newTestEvent("request", 1))
			return err
		}

		if err := deliver(10 * stallTimeout); err != nil {
			t.Errorf("slow delivery before the shutdown: got error %v, want none", err)
		}

		close(shuttingDown)
		for range 100 {
			if err := deliver(stallTimeout - time.Second); err != nil {
				t.Fatalf("steady progress during the shutdown: got error %v, want none", err)
			}
		}
		if err := deliver(stallTimeout + time.Second); err == nil {
			t.Error("stalled delivery: got no error, want one")
		}
		if err := deliver(0); !errors.Is(err, errSubscriberStalled) {
			t.Errorf("delivery after a stall: got error %v, want %v", err, errSubscriberStalled)
		}
	})
}

func TestWaitWhileProgressing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The count decreases by one every 10 s, and then stalls at 1.
		const step = 10 * time.Second
		start := time.Now()
		waitWhileProgressing(t.Context(), func() uint64 { return uint64(max(1, 11-time.Since(start)/step)) })

		if got, want := time.Since(start).Round(time.Second), 10*step+stallTimeout; got != want {
			t.Errorf("got a wait of %s, want %s", got, want)
		}
	})
}

func TestEventPrinterPrintsEveryExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stdout strings.Builder
		options := Options{Stdout: &stdout}
		topology, err := newTopology(options)
		if err != nil {
			t.Fatal(err)
		}
		printer := newEventPrinter(topology, options)
		addEvent := func(kind string, correlationID int) {
			if err := printer.add(newTestEvent(kind, correlationID)); err != nil {
				t.Fatal(err)
			}
		}

		// A response that overtakes its request waits for it, however long that takes.
		addEvent("response", 0)
		time.Sleep(time.Hour)
		addEvent("request", 0)
		if got := stdout.String(); strings.Count(got, "/predict") != 1 || !strings.Contains(got, "request body") {
			t.Errorf("got %q, want one exchange with its request", got)
		}

		// Requests without a response are printed when they are evicted or flushed.
		stdout.Reset()
		const requestCount = maxIncompleteExchanges + 10
		for i := range requestCount {
			addEvent("request", i+1)
		}
		printer.flush()
		if got := strings.Count(stdout.String(), "/predict"); got != requestCount {
			t.Errorf("got %d requests, want %d", got, requestCount)
		}
	})
}
