/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/exchange"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// loopAgent is a Recorder whose events can be delivered as requests.
type loopAgent struct {
	fakeSender
	recorder *exchange.Recorder
	events   []http.Header
}

func newLoopAgent(now func() time.Time) *loopAgent {
	a := &loopAgent{}
	a.recorder = newRecorder(a, memory.NewLimiter(1<<20), now)
	return a
}

func (a *loopAgent) Enqueue(e *event.Event, _ event.Origin, reservation *memory.Reservation) {
	reservation.Release()
	header := make(http.Header)
	for name, value := range event.Attributes(e) {
		header.Set("Ce-"+name, value)
	}
	a.events = append(a.events, header)
}

// call sends a request, and returns the headers of its events in binary mode.
func (a *loopAgent) call(t *testing.T, header http.Header) []http.Header {
	t.Helper()
	request := httptest.NewRequest(http.MethodPost, predictPath, strings.NewReader("{}"))
	request.Header = header
	response, err := a.recorder.Transport(roundTripperFunc(echo)).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, response.Body)
	response.Body.Close()

	a.events = nil
	buildQueuedEvents(a.recorder)
	return a.events
}

// The services form a ring, and each event goes to a random replica of the next service.
//
// Each logged call causes two more. The first two hops are always logged, which makes 1+2+4+8 calls. So is every hop
// until an agent receives its own token, which takes a full round after the first event.
func TestLoopsEnd(t *testing.T) {
	tests := []struct{ services, replicas, minCalls, maxCalls int }{
		{services: 1, replicas: 1, minCalls: 15, maxCalls: 15},
		{services: 2, replicas: 1, minCalls: 15, maxCalls: 15},
		{services: 5, replicas: 1, minCalls: 127, maxCalls: 127},
		{services: 1, replicas: 100, minCalls: 15, maxCalls: 5000},
		{services: 3, replicas: 20, minCalls: 31, maxCalls: 5000},
	}
	for _, test := range tests {
		t.Run(fmt.Sprintf("%d services with %d replicas", test.services, test.replicas), func(t *testing.T) {
			agents := make([]*loopAgent, test.services*test.replicas)
			for i := range agents {
				agents[i] = newLoopAgent(time.Now)
			}

			rng := rand.New(rand.NewPCG(1, 0))
			calls := 0
			for hop, requests := 0, []http.Header{{}}; len(requests) > 0; hop++ {
				calls += len(requests)
				if calls > test.maxCalls {
					t.Fatalf("got %d calls, want at most %d", calls, test.maxCalls)
				}
				var events []http.Header
				for _, header := range requests {
					agent := agents[hop%test.services*test.replicas+rng.IntN(test.replicas)]
					events = append(events, agent.call(t, header)...)
				}
				requests = events
			}
			if calls < test.minCalls {
				t.Errorf("got %d calls, want at least %d", calls, test.minCalls)
			}
		})
	}
}

func TestHopCountAppliesOnlyDuringLoop(t *testing.T) {
	now := time.Now()
	agent := newLoopAgent(func() time.Time { return now })
	forged := http.Header{"Ce-Id": {"1"}, "Ce-Agenthops": {"9"}}
	expectEvents := func(step string, header http.Header, want int) []http.Header {
		t.Helper()
		events := agent.call(t, header)
		if len(events) != want {
			t.Fatalf("%s: got %d events, want %d", step, len(events), want)
		}
		return events
	}

	expectEvents("another agent's event", newLoopAgent(time.Now).call(t, forged)[0], 2)
	ownEvents := expectEvents("before the loop", forged, 2)
	expectEvents("the agent's own event", ownEvents[0], 0)
	expectEvents("during the loop", forged, 0)
	expectEvents("a short chain during the loop", http.Header{"Ce-Id": {"1"}, "Ce-Agenthops": {"1"}}, 2)
	now = now.Add(10 * time.Minute)
	expectEvents("after the loop", forged, 2)
}

// A client chooses the chain, and the attribute is never omitted.
func TestChainIsBounded(t *testing.T) {
	const token = "AAAAAAAAAA"
	wantTokensByChain := map[string]int{
		token:                                  2,
		token + strings.Repeat(","+token, 15):  16,
		token + strings.Repeat(","+token, 999): 1,
		token + ",\xff":                        1,
	}
	for chain, want := range wantTokensByChain {
		events := newLoopAgent(time.Now).call(t, http.Header{"Ce-Id": {"1"}, "Ce-Agentchain": {chain}})
		if len(events) != 2 {
			t.Fatalf("got %d events, want 2", len(events))
		}
		if got := strings.Split(events[0].Get("Ce-Agentchain"), ","); len(got) != want {
			t.Errorf("chain of %d bytes: got %d tokens, want %d", len(chain), len(got), want)
		}
	}
}
