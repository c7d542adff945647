/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"

	agentevent "github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/broker"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

const (
	// subscriberTimeout bounds one delivery. It is long enough for a developer to pause a subscriber in a debugger.
	subscriberTimeout = 10 * time.Minute
	// maxReplyBytes limits the response body of a subscriber.
	maxReplyBytes = 64 << 20
)

// loopWarning is a format string for a Trigger's name and the type of its subscriber's reply.
const loopWarning = `Warning: %s is in a reply loop: its subscriber's replies of the type %q lead back to it.
  Answer with an empty 2xx without Ce- headers, or filter on a type that the replies do not have.
  From now on, the loop is cut short here. On a cluster, it goes on until the event's TTL ends.
`

// errSubscriberStalled is returned for every event of a subscriber that has stopped responding during the shutdown.
var errSubscriberStalled = fmt.Errorf("no response within %s during shutdown", stallTimeout)

// subscriberTriggers returns the Broker subscriptions for the user's Triggers, and for sinks that are not Brokers.
// Events are posted to subscribers with a reachable URL. Deliveries to other subscribers are simulated.
func (p *pipeline) subscriberTriggers() []broker.Trigger {
	var triggers []broker.Trigger
	for _, trigger := range p.topology.triggers {
		name := "Trigger " + trigger.Name
		subscriber := p.newHTTPSubscriber(name, trigger.Subscriber)
		deliver := func(ctx context.Context, event *cloudevents.Event) (reply *cloudevents.Event, err error) {
			if subscriber != nil {
				reply, err = subscriber.deliver(ctx, event)
			}
			if err == nil && p.options.Once {
				p.deliveries.record(trigger.Name, event)
			}
			return reply, err
		}
		triggers = append(triggers, broker.Trigger{
			Name:       name,
			BrokerPath: triggerBrokerPath(trigger),
			Filter:     trigger.Matches,
			Deliver:    deliver,
			OnLoop: func(replyType string) {
				fmt.Fprintf(p.options.Stderr, loopWarning, name, replyType)
			},
		})
	}

	for _, m := range p.topology.models {
		if m.nonBrokerSink == nil {
			continue
		}
		name := "the sink of " + m.Name
		subscriber := p.newHTTPSubscriber(name, *m.nonBrokerSink)
		if subscriber == nil {
			continue
		}
		subscriber.actAsSink()
		triggers = append(triggers, broker.Trigger{
			Name:       name,
			BrokerPath: m.brokerPath,
			// Pass on only the agent's events, because on a cluster nothing else sends to this sink.
			Filter: func(event *cloudevents.Event) bool {
				otherKinds := []string{cloudevent.KindDrift, cloudevent.KindExchange, cloudevent.KindScore}
				return !slices.Contains(otherKinds, eventKind(event))
			},
			Deliver: subscriber.deliver,
		})
	}
	return triggers
}

// reachableURL returns the URL of a destination, or "" if it can only be reached from inside a cluster.
func reachableURL(destination loggerspec.Destination) string {
	parsed, err := url.Parse(destination.URI)
	if err != nil || destination.Ref != nil || parsed.Host == "" {
		return ""
	}
	if host := parsed.Hostname(); strings.HasSuffix(host, ".svc") || strings.HasSuffix(host, ".svc.cluster.local") {
		return ""
	}
	return destination.URI
}

// httpSubscriber posts events to a subscriber outside this process. It is not safe for concurrent use.
type httpSubscriber struct {
	name   string
	url    string
	client *http.Client
	stderr io.Writer
	// shuttingDown is closed when the shutdown begins. From then on, the subscriber must respond within stallTimeout.
	shuttingDown <-chan struct{}
	// stalled is set once the subscriber has exceeded stallTimeout. Its remaining events are dropped, which unblocks
	// the Broker for the other subscribers.
	stalled bool
	// isSink is true if url is a logger's sink. On a cluster, the sidecar would send to it directly, without a Broker.
	isSink bool
}

// newHTTPSubscriber returns a subscriber for a destination's URL, or nil if that is reachable only inside a cluster.
func (p *pipeline) newHTTPSubscriber(name string, destination loggerspec.Destination) *httpSubscriber {
	subscriberURL := reachableURL(destination)
	if subscriberURL == "" {
		return nil
	}
	return &httpSubscriber{
		name:         name,
		url:          subscriberURL,
		client:       &http.Client{Timeout: subscriberTimeout},
		stderr:       p.options.Stderr,
		shuttingDown: p.shuttingDown,
	}
}

// actAsSink makes s post events as a sidecar posts them to its sink, rather than as a Broker would. It then uses the
// sidecar's content mode and redirect rules, and accepts any 2xx response without reading a reply event.
func (s *httpSubscriber) actAsSink() {
	s.isSink = true
	s.client.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		if len(via) > 1 || !egress.IsSafeRedirect(next.Response.StatusCode, via[0].URL, next.URL) {
			return http.ErrUseLastResponse
		}
		return nil
	}
}

// deliver posts an event and returns the subscriber's reply, if any. A failure is printed, and is not retried.
func (s *httpSubscriber) deliver(ctx context.Context, event *cloudevents.Event) (*cloudevents.Event, error) {
	if s.stalled {
		return nil, errSubscriberStalled
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go s.cancelIfStalled(ctx, cancel)

	reply, err := s.post(ctx, event)
	if err == nil {
		return reply, nil
	}
	if errors.Is(context.Cause(ctx), errSubscriberStalled) {
		s.stalled = true
		fmt.Fprintf(s.stderr, "Dropping the remaining events for %s: %v\n", s.name, errSubscriberStalled)
	} else if ctx.Err() == nil { // An aborted shutdown only reports the totals.
		fmt.Fprintf(s.stderr, "Failed to deliver event %s to %s: %v\n", event.ID(), s.name, err)
	}
	return nil, err
}

// cancelIfStalled cancels a delivery that has lasted for stallTimeout while shutting down.
func (s *httpSubscriber) cancelIfStalled(ctx context.Context, cancel context.CancelCauseFunc) {
	select {
	case <-s.shuttingDown:
	case <-ctx.Done():
		return
	}
	select {
	case <-time.After(stallTimeout):
		cancel(errSubscriberStalled)
	case <-ctx.Done():
	}
}

// writeAsBroker encodes an event in binary mode.
func writeAsBroker(ctx context.Context, event *cloudevents.Event, request *http.Request) error {
	return cehttp.WriteRequest(ctx, binding.ToMessage(event), request)
}

// writeAsAgent encodes an event with the agent's own encoder, and without the attribute that the Broker has added.
func writeAsAgent(ctx context.Context, event *cloudevents.Event, request *http.Request) error {
	sent := agentevent.ShallowClone(event)
	sent.SetExtension(broker.ArrivalTimeExtension, nil)
	message, err := agentevent.EncodeHTTP(ctx, []byte("POST / HTTP/1.1\r\n"), sent)
	if err != nil {
		return err
	}
	var wire bytes.Buffer
	if err := message.Write(&wire); err != nil {
		return err
	}
	_, body, _ := bytes.Cut(wire.Bytes(), []byte("\r\n\r\n"))
	request.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	encoded, err := http.ReadRequest(bufio.NewReader(&wire))
	if err != nil {
		return err
	}
	request.Header = encoded.Header
	request.Body = encoded.Body
	request.ContentLength = encoded.ContentLength
	return nil
}

// post sends an event and returns the reply event, if the response contains one.
func (s *httpSubscriber) post(ctx context.Context, event *cloudevents.Event) (*cloudevents.Event, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, nil)
	if err != nil {
		return nil, err
	}
	write := writeAsBroker
	if s.isSink {
		write = writeAsAgent
	}
	if err := write(ctx, event, request); err != nil {
		return nil, fmt.Errorf("encode event: %w", err)
	}

	response, err := s.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	isAccepted := response.StatusCode/100 == 2
	if isAccepted && s.isSink {
		return nil, nil
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxReplyBytes))
	if !isAccepted {
		return nil, fmt.Errorf("%s: %s", response.Status, strutil.Preview(string(body)))
	}
	if err != nil {
		fmt.Fprintf(s.stderr, "Delivered event %s to %s, but failed to read the reply: %v\n", event.ID(), s.name, err)
		s.stalled = errors.Is(context.Cause(ctx), errSubscriberStalled)
		return nil, nil
	}

	hasReply := len(body) > 0 || response.Header.Get("Ce-Specversion") != ""
	if !hasReply {
		return nil, nil
	}
	reply, err := binding.ToEvent(ctx, cehttp.NewMessage(response.Header, io.NopCloser(bytes.NewReader(body))))
	if err != nil {
		return nil, fmt.Errorf("invalid response: must be empty or a CloudEvent: %w", err)
	}
	return reply, nil
}
