/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// withPressure may add usage events, and a buffer that a failure fills. It has its own dice, so that the scenarios of
// TestRareScenarios stay as they are.
func (s scenario) withPressure() scenario {
	d := dice{rand.New(rand.NewPCG(s.seed, 3))}
	isTight := d.percent(20)
	if s.hasUsageEvents = !s.isKServe && (d.percent(15) || (isTight && d.percent(40))); s.hasUsageEvents {
		if usage := []string{cloudevent.KindUsage}; s.subscriber.answer != "" {
			s.subscribedKinds = oneOf(d, s.subscribedKinds, usage, slices.Concat(s.subscribedKinds, usage))
		}
	}
	if !isTight {
		return s
	}

	// A kill loses what a full spool has not taken.
	s.tightBytes, s.hasSmallMemory, s.killAt = oneOf[int64](d, 2<<20, 4<<20), false, forGood
	from, to := time.Duration(0), s.calls[len(s.calls)-1].at
	if failures := append(slices.Clip(s.outages), s.subscriber, s.partition); failures[0].answer != "" {
		from, to = min(failures[0].from, to), min(failures[0].to, s.shutdownAt-time.Second)
	}
	for range int(d.between(50, 400)) {
		s.calls = append(s.calls, call{
			at:            from + time.Duration(d.Float64()*float64(to-from)),
			bodies:        [2]body{{bytes: int(d.between(10_000, 90_000)) | 1}, {bytes: 501}},
			isPartitioned: d.percent(33), isUnselected: d.percent(50),
		})
	}
	slices.SortFunc(s.calls, func(a, b call) int { return cmp.Compare(a.at, b.at) })
	return s
}

// overloads each lead to one step of the manual's list for a full buffer, or to one limit of a step. They have a single
// failure, so the oracle can say how much the sidecar must keep.
var overloads = []func(*scenario, dice){
	// An outage in which no event can have reached a subscriber.
	func(s *scenario, d dice) {
		s.addSteadyCalls(int(d.between(300, 500)), int(d.between(50_000, 60_000)))
		s.outages = []failure{s.failAllCalls(oneOf(d, noConnection, "503", asksForPause))}
	},
	// An outage that a subscriber may have caused. Even without their bodies, the events would fill the buffer.
	func(s *scenario, d dice) {
		s.addSteadyCalls(int(d.between(450, 550)), int(d.between(10_001, 30_000)))
		s.outages = []failure{s.failAllCalls(oneOf[answer](d, "500", "502", "504"))}
	},
	// An outage beside a dead letter sink that works.
	func(s *scenario, d dice) {
		s.hasDeadLetterSink, s.hasUsageEvents = true, d.percent(30)
		s.addSteadyCalls(int(d.between(200, 300)), int(d.between(15_000, 30_000)))
		s.outages = []failure{s.failAllCalls(oneOf(d, noConnection, "503", "500"))}
	},
	// Large bodies take nearly half of the buffer, and the other events fit only if those are shortened.
	func(s *scenario, d dice) {
		s.tightBytes, s.hasSpool = 8<<20, false // The step applies only to the buffer.
		picture := largeChats()[0]
		s.addSteadyCalls(5, 0)
		for i := range s.calls {
			s.calls[i].bodies[0] = body{bytes: len(picture.data), chat: picture}
		}
		s.addSteadyCalls(int(d.between(70, 85)), 60_000)
		s.outages = []failure{s.failAllCalls(oneOf(d, noConnection, "503"))}
	},
	// Usage events keep coming in an outage, and fit only if bodies are dropped.
	func(s *scenario, d dice) {
		s.hasUsageEvents = true
		s.addSteadyCalls(int(d.between(170, 185)), int(d.between(30_000, 35_000)))
		s.outages = []failure{s.failAllCalls(oneOf(d, noConnection, "503"))}
	},
	// A subscriber fails all requests. Even without their bodies, they would fill the buffer.
	func(s *scenario, d dice) {
		s.tightBytes = 1 << 20
		s.addSteadyCalls(int(d.between(450, 550)), int(d.between(1000, 15_000)))
		s.subscriber, s.subscribedKinds = s.failAllCalls("500"), []string{cloudevent.KindRequest}
	},
	// A few events keep failing, and a burst of others fills the buffer.
	func(s *scenario, d dice) {
		s.addSteadyCalls(int(d.between(60, 100)), 1000)
		for i := range 5 {
			s.calls[4*i].isPartitioned = true
		}
		s.isSteady, s.latency = false, 200*time.Millisecond
		for range 300 {
			s.addCall(2*time.Millisecond, int(d.between(20_000, 40_000)))
		}
		s.partition = s.failAllCalls("500")
	},
}

// scenarioFor returns the scenario of a seed. Every fifth one is one of the overloads, in turn, and every third
// round of those has a spool. So the first 50 seeds have each overload without a spool, and three with one.
func scenarioFor(seed uint64) scenario {
	if seed%5 != 0 {
		return drawScenario(seed).withPressure()
	}
	d := dice{rand.New(rand.NewPCG(seed, 4))}
	s := scenario{
		seed: seed, payloadNoneAt: forGood, killAt: forGood, latency: d.seconds(0.002, 0.05), tightBytes: 2 << 20, isSteady: true,
	}
	turn, count := seed/5-1, uint64(len(overloads))
	s.hasSpool = turn/count%3 == 1
	overloads[turn%count](&s, d)
	s.shutdownAt = s.calls[len(s.calls)-1].at + 2*patience
	return s
}

func (s *scenario) addSteadyCalls(count, requestBytes int) {
	for range count {
		s.addCall(400*time.Millisecond, requestBytes)
	}
}

func (s *scenario) addCall(after time.Duration, requestBytes int) {
	if len(s.calls) > 0 {
		after += s.calls[len(s.calls)-1].at
	}
	s.calls = append(s.calls, call{at: after, bodies: [2]body{{bytes: requestBytes | 1}, {bytes: 101}}})
}

// failAllCalls returns a failure that lasts until after the last call.
func (s *scenario) failAllCalls(a answer) failure {
	return failure{answer: a, to: s.calls[len(s.calls)-1].at + 5*time.Second}
}
