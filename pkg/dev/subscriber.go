/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"

	"github.com/sidenote-dev/sidenote/pkg/dev/broker"
	"github.com/sidenote-dev/sidenote/pkg/dev/manifest"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

// subscriberTimeout leaves time to look around in a debugger.
const subscriberTimeout = 10 * time.Minute

// errSubscriberStalled is returned for every event of a subscriber that has stopped responding during the shutdown.
var errSubscriberStalled = fmt.Errorf("no response within %s during shutdown", stallTimeout)

// subscriberTriggers returns the Broker subscriptions for the user's Triggers, and for sinks that are not Brokers.
// Events are posted to subscribers with a reachable URL. Other subscribers only appear on the screen.
func (p *pipeline) subscriberTriggers() []broker.Trigger {
	var triggers []broker.Trigger
	for _, trigger := range p.plan.triggers {
		name := "Trigger " + trigger.Name
		subscriber := p.newHTTPSubscriber(name, trigger.Subscriber)
		deliver := func(ctx context.Context, event *cloudevents.Event) (reply *cloudevents.Event, err error) {
			if subscriber != nil {
				reply, err = subscriber.deliver(ctx, event)
			}
			if err == nil {
				p.screen.delivered(trigger.Name, event)
			}
			return reply, err
		}
		triggers = append(triggers, broker.Trigger{
			Name:       name,
			BrokerPath: brokerOf(trigger),
			Filter:     passes(trigger),
			Deliver:    deliver,
		})
	}

	for _, m := range p.plan.models {
		if m.direct == nil {
			continue
		}
		name := "the sink of " + m.Name
		if subscriber := p.newHTTPSubscriber(name, *m.direct); subscriber != nil {
			triggers = append(triggers, broker.Trigger{Name: name, BrokerPath: m.broker, Deliver: subscriber.deliver})
		}
	}
	return triggers
}

// delivered keeps what a subscriber got.
func (s *screen) delivered(trigger string, e *cloudevents.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The agent's final report arrives during the shutdown, and is not part of the prediction.
	if s.Once && !strings.HasSuffix(e.Type(), ".inference.report") {
		s.deliveries = append(s.deliveries, delivery{trigger, e})
	}
}

// subscribersOf names the Triggers that an event passes.
func (p *plan) subscribersOf(m *model, e *cloudevents.Event) (names []string) {
	for _, t := range p.triggers {
		if brokerOf(t) == m.broker && passes(t)(e) {
			names = append(names, t.Name)
		}
	}
	return names
}

func brokerOf(t manifest.Trigger) string { return broker.Path(t.Namespace, t.Broker) }

// passes returns whether events pass all filters of a Trigger.
func passes(t manifest.Trigger) func(*cloudevents.Event) bool {
	return func(e *cloudevents.Event) bool {
		for _, filter := range t.Filters {
			if !filter.Matches(e) {
				return false
			}
		}
		return true
	}
}

// postable returns the URL of a subscriber that this machine can reach, or nothing.
func postable(to loggerspec.Destination) string {
	address, err := url.Parse(to.URI)
	if err != nil || to.Ref != nil || address.Host == "" {
		return ""
	}
	if host := address.Hostname(); strings.HasSuffix(host, ".svc") || strings.HasSuffix(host, ".svc.cluster.local") {
		return ""
	}
	return to.URI
}

// httpSubscriber posts events to a subscriber outside this process. It is not safe for concurrent use.
type httpSubscriber struct {
	name   string
	url    string
	client *http.Client
	stderr io.Writer
	// shuttingDown is closed when the shutdown begins. From then on, the subscriber must respond within stallTimeout.
	shuttingDown <-chan struct{}
	// stalled is set once it has failed to do so. Its remaining events are dropped, which unblocks the Broker for the
	// other subscribers.
	stalled bool
}

// newHTTPSubscriber returns nil if the destination is only reachable inside a cluster.
func (p *pipeline) newHTTPSubscriber(name string, destination loggerspec.Destination) *httpSubscriber {
	subscriberURL := postable(destination)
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

// deliver posts an event and returns the subscriber's reply, if any. A failure is printed, and is not retried.
func (s *httpSubscriber) deliver(ctx context.Context, event *cloudevents.Event) (*cloudevents.Event, error) {
	if s.stalled {
		return nil, errSubscriberStalled
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go s.cancelIfStalled(ctx, cancel)

	reply, err := post(ctx, s.client, s.url, event)
	if err == nil {
		return reply, nil
	}
	if errors.Is(context.Cause(ctx), errSubscriberStalled) {
		s.stalled = true
		fmt.Fprintf(s.stderr, "Dropping the remaining events for %s: %v\n", s.name, errSubscriberStalled)
	} else {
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

func post(ctx context.Context, client *http.Client, address string, e *cloudevents.Event) (reply *cloudevents.Event, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, nil)
	if err != nil {
		return nil, err
	}
	if err := cehttp.WriteRequest(ctx, binding.ToMessage(e), request); err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 64<<20))
	switch {
	case err != nil:
		return nil, err
	case response.StatusCode/100 != 2:
		return nil, fmt.Errorf("%s: %s", response.Status, terminal.Preview(string(body)))
	case len(body) == 0 && response.Header.Get("Ce-Specversion") == "":
		return nil, nil
	}
	reply, err = binding.ToEvent(ctx, cehttp.NewMessage(response.Header, io.NopCloser(bytes.NewReader(body))))
	if err != nil {
		return nil, fmt.Errorf("the response must be empty or a CloudEvent: %w", err)
	}
	return reply, nil
}
