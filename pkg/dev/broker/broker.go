/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package broker is a Knative Broker in one process, without a cluster. It answers
// as the ingress of Eventing's Broker does, evaluates the filters of Triggers, and
// sends replies back to the Broker.
package broker

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"github.com/cloudevents/sdk-go/v2/types"
)

const (
	// maxWaiting bounds the events that wait for one Trigger. A sender waits up to roomWithin for room, because after a 503
	// it pauses for longer than most subscribers need.
	maxWaiting = 100
	roomWithin = time.Second
	look       = time.Millisecond
	maxBytes   = 64 << 20

	// What Eventing's Broker adds to an event. The TTL bounds how often replies to
	// replies pass it. Neither filters nor subscribers see it.
	arrivalTime = "knativearrivaltime"
	ttl         = "knativebrokerttl"
	firstTTL    = 255
)

// Trigger is a subscription to the events of one Broker.
type Trigger struct {
	// Broker is the path of the Broker: Path.
	Broker string
	// Passes reports whether an event passes the filters. Nil passes all.
	Passes func(*cloudevents.Event) bool
	// Send gives an event to the subscriber and returns its reply, or nil. Events come
	// one after the other.
	Send func(context.Context, *cloudevents.Event) *cloudevents.Event
}

// Path is the path to which events for a Broker are posted.
func Path(namespace, name string) string { return "/" + namespace + "/" + name }

// Broker is every Broker of the process that a Trigger names. It is safe for
// concurrent use.
type Broker struct {
	triggers []Trigger
	waiting  []chan accepted
	// accepting is held while an event is given to all of its Triggers, or to none.
	accepting sync.Mutex
}

// accepted is an event on its way to a Trigger.
type accepted struct {
	event cloudevents.Event
	// ttl is how often a reply may still pass the Broker.
	ttl int32
}

// New returns a Broker that waits for Run.
func New(triggers []Trigger) *Broker {
	b := &Broker{triggers: triggers}
	for range triggers {
		b.waiting = append(b.waiting, make(chan accepted, maxWaiting))
	}
	return b
}

// Run sends events to the Triggers until ctx is done. What waits then is sent with
// the ctx that is done.
func (b *Broker) Run(ctx context.Context) {
	var senders sync.WaitGroup
	for i, trigger := range b.triggers {
		senders.Go(func() {
			for ctx.Err() == nil || len(b.waiting[i]) > 0 {
				select {
				case next := <-b.waiting[i]:
					if reply := trigger.Send(ctx, &next.event); reply != nil {
						reply.SetExtension(ttl, next.ttl)
						b.accept(trigger.Broker, *reply)
					}
				case <-ctx.Done():
				}
			}
		})
	}
	senders.Wait()
}

// ServeHTTP takes an event in binary or structured mode, posted to Path. The status
// is that of Eventing's ingress: 202 says that the event is accepted.
func (b *Broker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Allow", "POST, OPTIONS")
	path := strings.TrimSuffix(r.URL.Path, "/")
	switch {
	case r.Method == http.MethodOptions:
		w.Header().Set("WebHook-Allowed-Origin", "*")
		w.Header().Set("WebHook-Allowed-Rate", "*")
	case r.Method != http.MethodPost:
		w.WriteHeader(http.StatusMethodNotAllowed)
	case path == "":
		w.WriteHeader(http.StatusNotFound)
	case strings.Count(path, "/") != 2:
		http.Error(w, "post to /NAMESPACE/BROKER", http.StatusBadRequest)
	default:
		r.Body = http.MaxBytesReader(w, r.Body, maxBytes)
		e, err := cehttp.NewEventFromHTTPRequest(r)
		if err == nil {
			err = e.Validate()
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		status := b.accept(path, *e)
		for since := time.Now(); status == http.StatusServiceUnavailable && time.Since(since) < roomWithin; status = b.accept(path, *e) {
			time.Sleep(look)
		}
		w.WriteHeader(status)
	}
}

// accept gives an event to the Triggers that it passes, and returns the status for
// its sender.
func (b *Broker) accept(path string, e cloudevents.Event) int {
	left := int32(firstTTL)
	if before, found := e.Extensions()[ttl]; found {
		if n, err := types.ToInteger(before); err == nil {
			left = n - 1
		}
	}
	if left <= 0 {
		return http.StatusBadRequest
	}
	e.SetExtension(ttl, nil)
	e.SetExtension(arrivalTime, types.Timestamp{Time: time.Now()})

	b.accepting.Lock()
	defer b.accepting.Unlock()
	status := http.StatusNotFound
	var to []chan accepted
	for i, trigger := range b.triggers {
		if trigger.Broker != path {
			continue
		}
		status = http.StatusAccepted
		if trigger.Passes != nil && !trigger.Passes(&e) {
			continue
		}
		if len(b.waiting[i]) == maxWaiting {
			return http.StatusServiceUnavailable
		}
		to = append(to, b.waiting[i])
	}
	for _, queue := range to {
		queue <- accepted{e.Clone(), left}
	}
	return status
}
