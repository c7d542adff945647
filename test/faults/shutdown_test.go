//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestTermination: a SIGTERM at any moment under exchanges of every kind. Clients that begin before
// queue-proxy stops sending are all served, a stream and a WebSocket last until somebody ends them, and then
// the agent ends by itself.
func TestTermination(t *testing.T) {
	t.Parallel()
	// Most wait half a minute for their sink. As parallel tests they would be the last in line, and wait alone.
	var all sync.WaitGroup
	for _, state := range []fault{healthy, refusing, swallowing} {
		for name, in := range programs {
			all.Go(func() {
				t.Run(name+" with a sink that is "+string(state), func(t *testing.T) {
					aloneInRounds(t, func(t *testing.T, choose *rand.Rand) { terminate(t, choose, in, state) })
				})
			})
		}
	}
	all.Wait()
}

func terminate(t *testing.T, choose *rand.Rand, in option, state fault) {
	r := newRig(t, in)
	r.network.become(state)
	finish := make(chan struct{})
	var held sync.WaitGroup
	held.Go(func() { r.one(heldBack(finish, streaming())) })
	agenttest.Eventually(t, "the stream is under way", func() bool { return r.state().OpenRequests == 1 })
	through := r.openTunnel()

	stop := r.begin(5, small(), overHTTP2(small()), serverSentEvents(), overHTTP2(serverSentEvents()), streaming())
	r.goesOn(choose.IntN(100))
	r.Signal(syscall.SIGTERM)
	r.goesOn(choose.IntN(20))
	stop()
	// Longer than an idle agent takes to believe it, and to end.
	time.Sleep(2 * time.Second)
	through.speak()
	close(finish)
	held.Wait()
	through.speak()
	through.close()
	if code := r.Wait(); code != 0 {
		t.Errorf("the agent ended with %d", code)
	}
	e := r.evidence(admin.Status{Events: r.lastCounts()})
	if state == healthy {
		hold(t, e, append(atRest, nothingIsMissing)...)
	} else {
		hold(t, e, always...)
	}
	if e.agent.Pending != 0 {
		t.Errorf("the agent ended with %+v", e.agent)
	}
}

// goesOn waits until so many more exchanges have begun.
func (r *rig) goesOn(more int) {
	r.t.Helper()
	until := r.number.Load() + uint64(more)
	agenttest.Eventually(r.t, "clients go on", func() bool { return r.number.Load() >= until })
}

// TestSecondSignal cuts streams and WebSockets that nobody ends, and the delivery.
func TestSecondSignal(t *testing.T) {
	inRounds(t, func(t *testing.T, choose *rand.Rand) {
		r := newRig(t)
		r.network.become([]fault{healthy, refusing, swallowing}[choose.IntN(3)])
		through := r.openTunnel()
		var stream sync.WaitGroup
		stream.Go(func() { r.one(neverEnding()) })
		agenttest.Eventually(t, "the stream is under way", func() bool { return r.state().OpenRequests == 2 })
		r.load(2, 1+choose.IntN(20), small(), overHTTP2(small()), streaming())
		r.Terminate()
		through.speak()
		r.Signal(syscall.SIGTERM)
		if code := r.Wait(); code != 0 {
			t.Errorf("the agent ended with %d", code)
		}
		stream.Wait()
		through.isCut()
		e := r.evidence(admin.Status{Events: r.lastCounts()})
		hold(t, e, append(afterAKill, theCountsAddUp, everyClientWasServed)...)
	})
}

// TestKilledAgent leaves no false event: SIGKILL, at any moment.
func TestKilledAgent(t *testing.T) {
	inBoth(t, func(t *testing.T, choose *rand.Rand, in option) {
		r := newRig(t, in)
		r.network.become([]fault{healthy, slow, halfOpen}[choose.IntN(3)])
		stop := r.begin(5, small(), overHTTP2(sized(50_000, 50_000)), serverSentEvents(), streaming())
		r.goesOn(20 + choose.IntN(500))
		r.Kill()
		stop()
		r.network.become(healthy)
		hold(t, r.evidence(admin.Status{}), afterAKill...)
	})
}
