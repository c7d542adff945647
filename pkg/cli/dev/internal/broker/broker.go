/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package broker is an in-memory implementation of a Knative Broker. It responds with the same status codes as the
// ingress of Eventing's Broker, evaluates Trigger filters, and routes subscribers' replies back into the Broker.
package broker

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"github.com/cloudevents/sdk-go/v2/types"
)

const (
	// backpressureThreshold is the queue length at which senders start to block.
	backpressureThreshold = 100
	// maxQueueLength is the queue length at which replies are dropped. Enqueuing a reply must not block, because the
	// goroutine that does so might be the one that has to drain the queue. Only a reply loop gets near this limit.
	maxQueueLength = 10_000
	// maxEventBytes limits the body of an incoming request.
	maxEventBytes = 64 << 20

	// ArrivalTimeExtension is added to every event, as Eventing's Broker does.
	ArrivalTimeExtension = "knativearrivaltime"
	// ttlExtension counts down with each reply, which ends reply loops. Filters and subscribers do not see it.
	ttlExtension = "knativebrokerttl"
	defaultTTL   = 255
)

// Trigger is a subscription to the events of one Broker.
type Trigger struct {
	// Name identifies the subscriber in the result of Lost.
	Name string
	// BrokerPath selects the Broker. See Path.
	BrokerPath string
	// Filter reports whether the subscriber receives an event. Nil matches all events.
	Filter func(*cloudevents.Event) bool
	// Deliver passes an event to the subscriber and returns its reply, or nil. Calls for one Trigger are sequential.
	// After an error the event is counted as lost and is not retried.
	Deliver func(context.Context, *cloudevents.Event) (*cloudevents.Event, error)
	// SkipsEchoes keeps this Trigger from receiving echoes. An echo is a subscriber's reply with the same source, ID and
	// type as the event that it answers.
	SkipsEchoes bool
	// OnLoop, if set, is called once if the subscriber's replies keep leading back to this Trigger, directly or through
	// others. replyType is the type of such a reply. It must not call the Broker.
	OnLoop func(replyType string)
}

// Path returns the URL path to which the events for a Broker are posted.
func Path(namespace, name string) string {
	return "/" + namespace + "/" + name
}

// IsURL reports whether a URL names a Broker by its Path at a shared ingress, as the URLs of Knative's Brokers do:
// http://broker-ingress.knative-eventing.svc/NAMESPACE/NAME, and the same with the host kafka-broker-ingress.
func IsURL(address *url.URL) bool {
	service, _, _ := strings.Cut(address.Hostname(), ".")
	return service == "broker-ingress" || service == "kafka-broker-ingress"
}

// Broker serves all the Brokers that its Triggers refer to. Each Trigger has its own queue. A slow subscriber slows
// the senders down instead of causing errors, so no sender has to retry. A Broker is safe for concurrent use.
type Broker struct {
	// mu guards stopped and the mutable fields of the queues.
	mu sync.Mutex
	// changed is signaled when a queue grows or shrinks, and when the Broker stops.
	changed *sync.Cond
	queues  []*triggerQueue
	stopped bool
}

// triggerQueue holds the undelivered events of one Trigger.
type triggerQueue struct {
	Trigger
	// events is in arrival order. An event stays at the head until its delivery has finished.
	events []queuedEvent
	lost   uint64
	// isLooping is set once the Trigger was found to be part of a reply loop.
	isLooping bool
}

type queuedEvent struct {
	event cloudevents.Event
	// ttl is the remaining length allowed for a chain of replies. The subscriber's reply inherits it.
	ttl int32
	// origin is the chain of replies that led to the event. It is nil unless the event is a reply.
	origin *hop
}

// New returns a Broker. It accepts events immediately, and delivers them while Run is running.
func New(triggers []Trigger) *Broker {
	b := new(Broker)
	b.changed = sync.NewCond(&b.mu)
	for _, trigger := range triggers {
		b.queues = append(b.queues, &triggerQueue{Trigger: trigger})
	}
	return b
}

// Run delivers events until ctx is done. Any events that are still queued at that point are counted as lost, so call
// Drain first.
func (b *Broker) Run(ctx context.Context) {
	var dispatchers sync.WaitGroup
	for _, queue := range b.queues {
		dispatchers.Go(func() { b.dispatch(ctx, queue) })
	}

	<-ctx.Done()
	b.mu.Lock()
	b.stopped = true
	b.changed.Broadcast()
	b.mu.Unlock()
	dispatchers.Wait()

	b.mu.Lock()
	defer b.mu.Unlock()
	for _, queue := range b.queues {
		queue.lost += uint64(len(queue.events))
		queue.events = nil
	}
}

// Drain blocks until every accepted event and every reply to it has been processed, or until Run is stopped.
func (b *Broker) Drain() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !b.stopped && b.longestQueueLocked() > 0 {
		b.changed.Wait()
	}
}

// Backlog returns the number of events that the slowest Trigger has yet to process.
func (b *Broker) Backlog() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.longestQueueLocked()
}

// Lost returns the number of accepted events that did not reach a subscriber, by Trigger name. Triggers without
// losses have no entry.
func (b *Broker) Lost() map[string]uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	lost := make(map[string]uint64)
	for _, queue := range b.queues {
		if queue.lost > 0 {
			lost[queue.Name] += queue.lost
		}
	}
	return lost
}

func (b *Broker) longestQueueLocked() int {
	longest := 0
	for _, queue := range b.queues {
		longest = max(longest, len(queue.events))
	}
	return longest
}

// dispatch delivers the events of one queue until the Broker stops.
func (b *Broker) dispatch(ctx context.Context, queue *triggerQueue) {
	for {
		head, ok := b.waitForEvent(queue)
		if !ok {
			return
		}
		reply, err := queue.Deliver(ctx, &head.event)

		// Dequeue the event and enqueue its reply atomically, so that Drain cannot return in between.
		b.mu.Lock()
		queue.events[0] = queuedEvent{}
		queue.events = queue.events[1:]
		if err != nil {
			queue.lost++
		} else if reply != nil {
			b.enqueueReplyLocked(queue, head, *reply)
		}
		b.changed.Broadcast()
		b.mu.Unlock()
	}
}

// enqueueReplyLocked routes the reply to an event, unless it continues a loop that is already known. Two Triggers that
// loop double the events in each round, so they would take hours to use up the TTL.
func (b *Broker) enqueueReplyLocked(queue *triggerQueue, cause queuedEvent, reply cloudevents.Event) {
	if queue.isLooping && cause.origin.includes(queue) {
		return
	}
	origin := &hop{queue: queue, replyType: reply.Type(), isEcho: isEcho(reply, cause.event), previous: cause.origin}
	reply.SetExtension(ttlExtension, cause.ttl)
	b.enqueueLocked(queue.BrokerPath, reply, origin)
}

// waitForEvent returns the head of a queue without removing it. It returns false once the Broker has stopped.
func (b *Broker) waitForEvent(queue *triggerQueue) (queuedEvent, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !b.stopped && len(queue.events) == 0 {
		b.changed.Wait()
	}
	if b.stopped {
		return queuedEvent{}, false
	}
	return queue.events[0], true
}

// ServeHTTP receives an event in binary or structured mode at Path, and responds with 202 once it is queued. It blocks
// while a subscriber of that Broker is too far behind, and responds with 503 after Run has been stopped.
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
		http.Error(w, "invalid path: must be /NAMESPACE/BROKER", http.StatusBadRequest)
	default:
		r.Body = http.MaxBytesReader(w, r.Body, maxEventBytes)
		event, err := cehttp.NewEventFromHTTPRequest(r)
		if err == nil {
			err = event.Validate()
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		w.WriteHeader(b.accept(path, *event))
	}
}

// accept waits for queue capacity, enqueues an event, and returns the HTTP status for its sender.
func (b *Broker) accept(path string, event cloudevents.Event) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	for !b.stopped && b.isBackloggedLocked(path) {
		b.changed.Wait()
	}
	if b.stopped {
		return http.StatusServiceUnavailable
	}

	defer b.changed.Broadcast()
	return b.enqueueLocked(path, event, nil)
}

// isBackloggedLocked reports whether any Trigger of a Broker is too far behind. It ignores filters, because an event
// that does not match a Trigger can still cause a reply that does.
func (b *Broker) isBackloggedLocked(path string) bool {
	return slices.ContainsFunc(b.queues, func(queue *triggerQueue) bool {
		return queue.BrokerPath == path && len(queue.events) >= backpressureThreshold
	})
}

// enqueueLocked adds an event to the queue of every matching Trigger, and returns the HTTP status for its sender.
// origin is nil unless the event is a reply.
func (b *Broker) enqueueLocked(path string, event cloudevents.Event, origin *hop) int {
	ttl := remainingTTL(event)
	if ttl <= 0 {
		origin.reportLoops()
		return http.StatusBadRequest
	}
	event.SetExtension(ttlExtension, nil)
	event.SetExtension(ArrivalTimeExtension, types.Timestamp{Time: time.Now()})

	status := http.StatusNotFound
	for _, queue := range b.queues {
		if queue.BrokerPath != path {
			continue
		}
		status = http.StatusAccepted
		if queue.Filter != nil && !queue.Filter(&event) {
			continue
		}
		if queue.SkipsEchoes && origin != nil && origin.isEcho {
			continue
		}
		if len(queue.events) >= maxQueueLength {
			origin.reportLoops()
			queue.lost++
			continue
		}
		queue.events = append(queue.events, queuedEvent{event: event.Clone(), ttl: ttl, origin: origin})
	}
	return status
}

// remainingTTL returns the decremented TTL of an event, or the default if it has no valid TTL.
func remainingTTL(event cloudevents.Event) int32 {
	ttl, err := types.ToInteger(event.Extensions()[ttlExtension])
	if err != nil {
		return defaultTTL
	}
	return ttl - 1
}
