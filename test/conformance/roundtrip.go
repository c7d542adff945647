/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

var seedFlag = flag.Uint64("seed", 0, "seed for the random input of the round-trip test (default: random)")

const (
	exchangesPerRound = 40
	// filteredExchanges is the number of exchanges in a round that get a Trigger for their own values.
	filteredExchanges = 6
	headerAttributes  = 3
	// fieldAttribute takes its value from the field at fieldPath, which every third request has.
	fieldAttribute, fieldPath = "feature", "metadata.feature"

	// minSubjectBudgetBytes is free for the path even if the metadata is at its limit. The agent may omit a path that
	// does not fit in metadata.MaxHeaderBytes, and names it in omittedattributes.
	minSubjectBudgetBytes = 512

	requestIDPrefix = "round-trip-"
)

// Deployment describes a model with an agent, and the Triggers that route its events.
type Deployment struct {
	// Annotations maps attribute names to the values of the model's annotations.
	Annotations map[string]string
	// Headers maps attribute names to the request headers that provide their values.
	Headers map[string]string
	// Fields maps attribute names to the fields of the request that provide their values.
	Fields map[string]string
	// Filters holds the filter of each Trigger. The first one is empty.
	Filters []Filter
}

// RoutedEnvironment is a running Deployment.
type RoutedEnvironment interface {
	Environment
	// ReceivedBy returns the events that the subscriber of a Trigger has received so far, with their data unmodified.
	// trigger is an index into Deployment.Filters.
	ReceivedBy(trigger int) []agenttest.Event
}

// RoundTrip is a property test. For random attribute values and random bodies, it checks that a subscriber receives
// the same bytes and recovers the same values, and that a Trigger matches exactly the events with the real value.
type RoundTrip struct {
	// Rounds is the number of Deployments. Each has its own annotations. Four rounds cover every annotationProfile.
	Rounds int
	// Deploy starts a Deployment that runs until the test finishes.
	Deploy func(t *testing.T, deployment Deployment) RoutedEnvironment
	// RawPaths also sends paths with unencoded UTF-8. The proxies in a cluster would encode them.
	RawPaths bool
	// TrimsSpaces is true for a Broker that forwards events as HTTP headers before it filters them. Its Triggers
	// see values without leading and trailing spaces.
	TrimsSpaces bool
}

// annotationProfile generates the annotation values of a round, keyed by attribute.
type annotationProfile func(g generator) map[string]string

// annotationProfiles are used in turn.
var annotationProfiles = []annotationProfile{
	// Large values, which together with the headers reach metadata.MaxTotalBytes.
	func(g generator) map[string]string {
		return g.annotations(3, 1200, func() int { return metadata.MaxValueBytes })
	},
	// A value that is safe in a header, so that the exchange decides the content mode.
	func(g generator) map[string]string {
		return map[string]string{"a0": g.headerValue(asciiTokens, shortValueBytes)}
	},
	// As many values as an event can have.
	func(g generator) map[string]string {
		return g.annotations(metadata.MaxAttributes-headerAttributes-1, 120, func() int { return g.valueSize(100) })
	},
	// A value whose only difficulty is the spaces around it.
	func(g generator) map[string]string {
		return map[string]string{"a0": " " + g.headerValue(asciiTokens, shortValueBytes) + " "}
	},
}

// randomExchange is a request that the model echoes, so both of its events must have the same data.
type randomExchange struct {
	requestID   string
	contentType string
	body        string
	// attributes holds the real values that come from the request: subject, and those of headers and fields.
	attributes map[string]string
}

// Run runs each round as a subtest.
func (r RoundTrip) Run(t *testing.T) {
	seed := *seedFlag
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("to repeat this input, pass -seed=%d", seed)

	for round := range r.Rounds {
		t.Run(fmt.Sprintf("round %d", round), func(t *testing.T) {
			g := generator{rand.New(rand.NewPCG(seed, uint64(round)))}
			r.runRound(t, g, annotationProfiles[round%len(annotationProfiles)])
		})
	}
}

func (r RoundTrip) runRound(t *testing.T, g generator, profile annotationProfile) {
	deployment := Deployment{
		Annotations: profile(g),
		Headers:     make(map[string]string),
		Fields:      map[string]string{fieldAttribute: fieldPath},
	}
	for i := range headerAttributes {
		deployment.Headers[headerAttributeName(i)] = fmt.Sprintf("X-Value-%d", i)
	}

	exchanges := make([]randomExchange, exchangesPerRound)
	for i := range exchanges {
		exchanges[i] = r.newExchange(g, fmt.Sprint(requestIDPrefix, i), deployment.Annotations, i%3 == 0)
	}

	filters := []Filter{{}, deployment.Annotations, {fieldAttribute: exchanges[0].attributes[fieldAttribute]}}
	for _, exchange := range exchanges[:filteredExchanges] {
		filters = append(filters, exchange.attributes)
	}
	for _, filter := range filters {
		deployment.Filters = append(deployment.Filters, r.asSeenByBroker(filter))
	}

	env := r.Deploy(t, deployment)
	for _, exchange := range exchanges {
		r.send(t, env, exchange, deployment.Headers)
	}

	for trigger, filter := range filters {
		want := make(map[string]randomExchange)
		for _, exchange := range exchanges {
			exchange.attributes = maps.Clone(exchange.attributes)
			maps.Copy(exchange.attributes, deployment.Annotations)
			if filter.matches(func(name string) string { return exchange.attributes[name] }) {
				want[exchange.requestID] = exchange
			}
		}
		checkTrigger(t, env, trigger, want)
		if t.Failed() {
			return
		}
	}
}

func headerAttributeName(index int) string {
	return fmt.Sprintf("h%d", index)
}

func (r RoundTrip) newExchange(
	g generator, requestID string, annotations map[string]string, hasField bool,
) randomExchange {
	// One alphabet for the whole exchange, because a single value outside ASCII would decide the content mode.
	alphabet := pick(g, [][]string{asciiTokens, pick(g, alphabets)})
	attributes := make(map[string]string)

	remainingBytes := metadata.MaxTotalBytes
	for name, value := range annotations {
		remainingBytes -= metadata.Size(name, value)
	}
	body := g.body()
	if hasField {
		value := g.headerValue(alphabet, shortValueBytes)
		encoded, _ := json.Marshal(map[string]any{"metadata": map[string]string{"feature": value}})
		body, attributes[fieldAttribute] = string(encoded), value
		remainingBytes -= metadata.Size(fieldAttribute, value) + len(fieldAttribute+"="+fieldPath+"&")
	}
	fillsLimit := g.IntN(8) == 0
	for i := range headerAttributes {
		name := headerAttributeName(i)
		size := g.valueSize(metadata.MaxValueBytes)
		if fillsLimit {
			size = min(remainingBytes-len(name), metadata.MaxValueBytes)
		}
		value := shrinkToFit(name, size, remainingBytes, func(size int) string { return g.headerValue(alphabet, size) })
		if value != "" {
			attributes[name] = value
			remainingBytes -= metadata.Size(name, value)
		}
	}

	raw := g.IntN(2) == 0 && r.RawPaths
	generatePath := func(size int) string { return g.path(alphabet, size, raw) }
	pathSize := g.valueSize(metadata.MaxValueBytes)
	attributes["subject"] = shrinkToFit("subject", pathSize, remainingBytes+minSubjectBudgetBytes, generatePath)

	return randomExchange{
		requestID:   requestID,
		contentType: pick(g, contentTypes),
		body:        body,
		attributes:  attributes,
	}
}

func (r RoundTrip) asSeenByBroker(filter Filter) Filter {
	seen := maps.Clone(filter)
	if r.TrimsSpaces {
		for name, value := range seen {
			seen[name] = strings.Trim(value, " ")
		}
	}
	return seen
}

func (r RoundTrip) send(t *testing.T, env Environment, e randomExchange, headers map[string]string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, env.URL(), strings.NewReader(e.body))
	if err != nil {
		t.Fatal("failed to create request:", err)
	}
	// An opaque path is sent as it is.
	req.URL.Opaque = e.attributes["subject"]
	req.Header.Set("X-Model-Echo", "true")
	req.Header.Set("X-Request-Id", e.requestID)
	if e.contentType != "" {
		req.Header.Set("Content-Type", e.contentType)
	}
	for name, header := range headers {
		if value, ok := e.attributes[name]; ok {
			req.Header.Set(header, value)
		}
	}

	resp, err := env.Client().Do(req)
	if err != nil {
		t.Fatalf("%s: request failed: %v", e.requestID, err)
	}
	defer resp.Body.Close()
	echoed, err := io.ReadAll(resp.Body)
	if err != nil || string(echoed) != e.body {
		t.Fatalf("%s: got %s %.200q (error: %v), want an echo of %.200q", e.requestID, resp.Status, echoed, err, e.body)
	}
}

// checkTrigger waits until a Trigger's subscriber has both events of each wanted exchange, and checks that they are
// intact and that it has no others. want is keyed by request ID.
func checkTrigger(t *testing.T, env RoutedEnvironment, trigger int, want map[string]randomExchange) {
	t.Helper()
	// Keyed by event ID, because an event may be delivered twice.
	events := make(map[string]agenttest.Event)
	description := fmt.Sprintf("Trigger %d has delivered the events of %d exchanges", trigger, len(want))
	env.Await(t, description, func() error {
		for _, event := range env.ReceivedBy(trigger) {
			if strings.HasPrefix(event.Attribute("requestid"), requestIDPrefix) {
				events[event.ID()] = event
			}
		}
		if len(events) < 2*len(want) {
			return fmt.Errorf("got %d events, want %d", len(events), 2*len(want))
		}
		return nil
	})

	for _, event := range events {
		requestID := event.Attribute("requestid")
		exchange, ok := want[requestID]
		if !ok {
			t.Errorf("%s: Trigger %d delivered an event that does not match its filter", requestID, trigger)
			continue
		}
		exchange.checkEvent(t, event)
	}
}

func (e randomExchange) checkEvent(t *testing.T, event agenttest.Event) {
	t.Helper()
	if got := string(event.Data()); got != e.body {
		t.Errorf("%s: data of the %s event (Content-Type %q):\n got %.200q\nwant %.200q",
			e.requestID, event.Kind(), e.contentType, got, e.body)
	}
	for name, want := range e.attributes {
		if got := attributeValue(event, name); got != want {
			t.Errorf("%s: %s of the %s event:\n got %.200q\nwant %.200q", e.requestID, name, event.Kind(), got, want)
		}
	}
}
