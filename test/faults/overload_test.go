//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	overloadBufferArg = "--buffer-bytes=1000000"
	// samplingRate is the rate of withSampling.
	samplingRate = 4
)

var withSampling = withSettings(fmt.Sprintf("sampling: {percent: %d}", 100/samplingRate))

// overloadRun is an agent whose sink takes events only when the test lets it. So the overload is the same on a busy
// machine as on an idle one.
type overloadRun struct {
	*harness
	// turns has an element for each event that the sink may accept. It is closed to end the overload.
	turns    chan struct{}
	requests atomic.Int64
	// firstKind is the kind of the first event of a sampled exchange.
	firstKind string
}

func newOverloadRun(t *testing.T, model http.Handler, opts ...option) *overloadRun {
	run := &overloadRun{turns: make(chan struct{}, 1<<16), firstKind: "request"}
	sink := agenttest.NewSink(t)
	sink.SetResponder(func(_ agenttest.Attempt, _ http.ResponseWriter, r *http.Request) {
		select {
		case <-run.turns:
		case <-r.Context().Done():
			panic(http.ErrAbortHandler)
		}
	})
	opts = append(opts, withModel(model), withArgs(overloadBufferArg), withDelivery("timeout: 10m"))
	run.harness = newHarness(t, opts...)
	run.Sink = sink
	run.network.setUpstream(sink.Address)
	return run
}

func (r *overloadRun) send() {
	r.requests.Add(1)
	client := &http.Client{Transport: r.clients.http1}
	if _, err := call(client, http.MethodPost, r.URL+predictPath, strings.Repeat("x", 1000)); err != nil {
		r.t.Error("request failed:", err)
	}
}

// overload sends requests, and lets the sink take one event for every four, until the agent has shed 1000 events.
func (r *overloadRun) overload() {
	agenttest.Eventually(r.t, "the agent has shed 1000 events", func() bool {
		for range 25 {
			for range 4 {
				r.send()
			}
			r.turns <- struct{}{}
		}
		return r.Status().Events.Lost["shed"] >= 1000
	})
}

// finish ends the overload, and sends requests until one has carried the weight of the last shed exchanges. It checks
// what holds for every overload, and returns the sum of sampledrate and the number of events for each kind.
func (r *overloadRun) finish() (weights, counts map[string]int, shedEvents int) {
	close(r.turns)
	r.WaitIdle()
	// After this request, the request of an unsampled failure has the rate 1. It carries no shedevents.
	r.send()
	r.WaitIdle()
	agenttest.Eventually(r.t, "a further request is logged", func() bool {
		before := len(r.Sink.Events())
		r.send()
		r.WaitIdle()
		isFirstKind := func(e agenttest.Event) bool { return e.Kind() == r.firstKind && e.Attribute("sampledrate") != "1" }
		return slices.ContainsFunc(r.Sink.Events()[before:], isFirstKind)
	})
	status := r.WaitIdle()
	agenttest.Eventually(r.t, "the log tells of the overload", func() bool {
		return strings.Contains(r.Logs.String(), "shedding exchanges")
	})

	weights, counts = make(map[string]int), make(map[string]int)
	unfinished := make(map[string]bool)
	var highest, arrived int
	for _, event := range r.Sink.Events() {
		number := func(name string) int {
			value, _ := strconv.Atoi(event.Attribute(name))
			return value
		}
		arrived++
		highest = max(highest, number("agentsequence"))
		shedEvents += number("shedevents")
		weights[event.Kind()] += max(number("sampledrate"), 1)
		counts[event.Kind()]++
		if id := event.Attribute("correlationid"); id != "" && event.Attribute("unpaired") == "" {
			unfinished[id] = !unfinished[id]
		}
	}
	for id, isUnfinished := range unfinished {
		if isUnfinished {
			r.t.Errorf("exchange %s has only one event", id)
		}
	}
	lost := status.Events.Lost
	if gaps := highest - arrived; gaps == 0 || len(lost) != 1 || int(lost["shed"]) != gaps || shedEvents != gaps {
		r.t.Errorf("got %d gaps, %d in shedevents and the losses %v, want them equal", gaps, shedEvents, lost)
	}
	return weights, counts, shedEvents
}

// TestOverload checks that an overloaded agent delivers whole exchanges, whose weights add up to all requests.
func TestOverload(t *testing.T) {
	t.Parallel()
	options := map[string]option{
		"spool": withArgs("--spool-dir="+t.TempDir(), "--spool-bytes=1000000"),
		// It is full long before the buffer has spilled, and must not drop what it holds.
		"small spool": withArgs("--spool-dir="+t.TempDir(), "--spool-bytes=100000"),
	}
	maps.Copy(options, binaryOptions)
	for name, opt := range options {
		t.Run(name, func(t *testing.T) {
			run := newOverloadRun(t, agenttest.Echo(), opt)
			run.overload()
			weights, _, _ := run.finish()

			if want := int(run.requests.Load()); weights["request"] != want || weights["response"] != want {
				t.Errorf("got the weights %v, want %d requests and responses", weights, want)
			}
			if omitted := run.Status().Omitted; len(omitted) > 0 {
				t.Errorf("got events without a body: %v", omitted)
			}
		})
	}
}

// With one event for each exchange, that event carries shedevents, and a shed exchange leaves only one gap.
func TestOverloadWithMode(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"request", "response"} {
		t.Run(mode, func(t *testing.T) {
			run := newOverloadRun(t, agenttest.Echo(), withSettings("mode: "+mode))
			run.firstKind = mode
			run.overload()
			weights, counts, shedEvents := run.finish()

			if want := int(run.requests.Load()); weights[mode] != want || counts[mode]+shedEvents != want {
				t.Errorf("got the weights %v, the events %v and %d gaps, want %d requests", weights, counts, shedEvents, want)
			}
		})
	}
}

func TestOverloadWithSampling(t *testing.T) {
	t.Parallel()
	t.Run("a success carries both weights", func(t *testing.T) {
		run := newOverloadRun(t, agenttest.Echo(), withSampling)
		run.overload()
		weights, counts, shedEvents := run.finish()

		sampled := counts["response"] + shedEvents/2
		if want := samplingRate * sampled; weights["request"] != want || weights["response"] != want {
			t.Errorf("got the weights %v, want %d for %d sampled exchanges", weights, want, sampled)
		}
	})
	t.Run("a failure carries only the weight from shedding", func(t *testing.T) {
		run := newOverloadRun(t, http.NotFoundHandler(), withSampling)
		run.overload()
		weights, counts, shedEvents := run.finish()

		requests := int(run.requests.Load())
		if weights["failure"] != requests {
			t.Errorf("got the weights %v, want %d failures", weights, requests)
		}
		// Each failure has either arrived with its request, or left a gap. A sampled one has left two.
		shed := requests - counts["failure"]
		if counts["request"] != counts["failure"] || shedEvents <= shed || shedEvents >= 2*shed {
			t.Errorf("got the events %v and %d gaps for %d requests", counts, shedEvents, requests)
		}
	})
}

// TestOverloadByBurst admits exchanges while there is no backlog, and then lets all their responses come at once. Some
// lose their body, but none loses an event.
func TestOverloadByBurst(t *testing.T) {
	t.Parallel()
	const clients = 200
	release := make(chan struct{})
	run := newOverloadRun(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-release
		_, _ = w.Write(make([]byte, 20_000))
	}))

	var burst sync.WaitGroup
	for range clients {
		burst.Go(run.send)
	}
	run.waitForOpenRequests(clients)
	close(release)
	burst.Wait()
	weights, _, _ := run.finish()

	if want := int(run.requests.Load()); weights["response"] != want {
		t.Errorf("got the weights %v, want %d responses", weights, want)
	}
	if run.Status().Omitted["memory"] == 0 {
		t.Error("got no body that was omitted for lack of memory")
	}
}
