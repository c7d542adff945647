//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestBrokenNetwork: whatever the way to the sink does, clients are served, and what comes after the fault
// arrives.
func TestBrokenNetwork(t *testing.T) {
	t.Parallel()
	for _, broken := range []fault{refusing, resetting, swallowing, halfOpen, trickling} {
		t.Run(string(broken), func(t *testing.T) {
			inBoth(t, func(t *testing.T, choose *rand.Rand, in option) {
				r := newRig(t, in, impatient())
				r.load(4, 5, small(), overHTTP2(small()), serverSentEvents(), streaming())
				stop := r.begin(2, sized(choose.IntN(4000), choose.IntN(4000)), overHTTP2(small()))
				r.network.become(broken)
				r.feels(2)
				stop()
				hold(t, r.soFar(), always...)
				r.network.become(healthy)
				r.arrives(r.one(small()))
				hold(t, r.atRest(), atRest...)
			})
		})
	}
}

// TestSlowNetworkLosesNothing.
func TestSlowNetworkLosesNothing(t *testing.T) {
	inBoth(t, func(t *testing.T, _ *rand.Rand, in option) {
		r := newRig(t, in)
		r.network.become(slow)
		r.load(4, 10, small())
		e := r.atRest()
		hold(t, e, append(atRest, nothingIsMissing)...)
		if e.agent.Retried != 0 {
			t.Errorf("%+v", e.agent)
		}
	})
}

// TestOutage: the sink is away, another one takes its place, and the backlog arrives while clients go on.
func TestOutage(t *testing.T) {
	inBoth(t, func(t *testing.T, choose *rand.Rand, in option) {
		r := newRig(t, in)
		r.load(2, 10, small())
		r.network.become(refusing)
		r.load(8, 100+choose.IntN(100), small(), sized(5000, 5000))
		r.sink.Restart()
		r.network.leadTo(r.sink.Address)
		r.feels(1)
		hold(t, r.soFar(), always...)

		r.network.become(healthy)
		r.arrives(r.one(small()))
		r.load(4, 25, small(), sized(5000, 5000))
		hold(t, r.atRest(), append(atRest, nothingIsMissing)...)
	})
}

// TestFullMemory: while the memory is full, events go without their bodies or are lost, and are counted.
func TestFullMemory(t *testing.T) {
	inBoth(t, func(t *testing.T, choose *rand.Rand, in option) {
		r := newRig(t, in, with("--buffer-bytes=300000"), set("maxPayloadBytes: 20000"))
		r.network.become(refusing)
		r.load(4, 50+choose.IntN(50), small(), sized(2000, 5000), sized(100, 50_000), serverSentEvents(), streaming())
		full := r.state()
		if full.Events.Lost["memory"] == 0 || full.Omitted["memory"]+full.Omitted["size"] == 0 {
			t.Errorf("the memory isn't full: %+v", full)
		}
		r.network.become(healthy)
		agenttest.Eventually(t, "there is room again", func() bool { return r.state().MemoryUsed < 100_000 })
		r.arrives(r.one(small()))
		hold(t, r.atRest(), atRest...)
	})
}

// TestFlappingSink responds as it likes, and a dead letter sink takes what it doesn't.
func TestFlappingSink(t *testing.T) {
	inBoth(t, func(t *testing.T, choose *rand.Rand, in option) {
		letters := newSink(t)
		r := newRig(t, in, deadLettersTo(letters), delivering("retry: 2", "backoffDelay: 5ms"))
		moods := []int{202, 202, 202, 202, 200, 400, 404, 413, 429, 500, 503, 307}
		r.sink.responds(func() int { return moods[choose.IntN(len(moods))] })
		r.load(6, 30, small(), overHTTP2(sized(20_000, 20_000)), serverSentEvents(), streaming())
		e := r.atRest()
		hold(t, e, append(atRest, nothingIsMissing)...)
		if e.agent.DeadLettered == 0 {
			t.Errorf("%+v", e.agent)
		}
		r.sink.responds(func() int { return http.StatusAccepted })
		r.arrives(r.one(small()))
	})
}

func deadLettersTo(letters *sink) option {
	return func(o *options) {
		o.letters = letters
		delivering("deadLetterSink: {url: '" + letters.URL + "'}")(o)
	}
}

// TestClientsDoNotNoticeTheSink: the same exchanges give the same responses, whatever becomes of the sink.
func TestClientsDoNotNoticeTheSink(t *testing.T) {
	inBoth(t, func(t *testing.T, choose *rand.Rand, in option) {
		sorts := []sort{
			small(), overHTTP2(small()), sized(choose.IntN(100_000), choose.IntN(100_000)),
			serverSentEvents(), overHTTP2(serverSentEvents()), streaming(), sized(0, 0), sized(0, 600_000),
		}
		var up map[string]sent
		for _, state := range []fault{healthy, refusing, swallowing, trickling, slow} {
			r := newRig(t, in, called("same"), with("--buffer-bytes=65536"))
			r.network.become(state)
			// One client, so that the exchanges have the same ids each time.
			r.load(1, 3*len(sorts), sorts...)
			e := r.soFar()
			hold(t, e, always...)
			for _, seen := range e.clients {
				delete(seen.header, "Date")
			}
			if state == healthy {
				up = e.clients
			} else if !reflect.DeepEqual(up, e.clients) {
				t.Errorf("the responses depend on a sink that is %s", state)
			}
			r.Kill()
		}
	})
}

// TestFewDescriptors: neither a sink that hangs nor a crowd of clients takes the connections to the model.
func TestFewDescriptors(t *testing.T) {
	inRounds(t, func(t *testing.T, choose *rand.Rand) {
		r := newRig(t, func(o *options) { o.wrapper = []string{"/bin/sh", "-c", `ulimit -n "$0" && exec "$@"`, "100"} })
		r.load(30, 100, small(), overHTTP2(small())) // By then the agent makes many attempts at the same time.
		r.network.become(swallowing)
		r.load(30, 50+choose.IntN(50), small(), overHTTP2(small()))
		r.load(150, 10, small())
		hold(t, r.soFar(), always...)
	})
}

// TestNoDescriptor: a request waits until one is free for the model.
func TestNoDescriptor(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	limit := func(files uint64) {
		if err := unix.Prlimit(r.PID, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: files, Max: 100}, nil); err != nil {
			t.Error("limiting the files:", err)
		}
	}
	r.one(serverSentEvents()) // The client keeps its connection. The model's ends with a stream.
	r.atRest()
	limit(3)
	time.AfterFunc(time.Second, func() { limit(100) })
	r.one(small())
	hold(t, r.soFar(), always...)
}

// TestNewestEventsPassTheBacklog: an event that went to the disk behind an outage's backlog, just before the
// sink came back, doesn't wait for that backlog.
func TestNewestEventsPassTheBacklog(t *testing.T) {
	inRounds(t, func(t *testing.T, choose *rand.Rand) {
		r := newRig(t, withSpool(t.TempDir()))
		r.network.become(refusing)
		r.load(4, 200+choose.IntN(25), sized(10_000, 10_000))
		r.spooled()
		newest := r.one(small())
		r.spooled()
		r.network.become(healthy)
		r.arrives(newest)
		e := r.atRest()
		hold(t, e, append(atRest, nothingIsMissing)...)
		at := slices.IndexFunc(e.sink, func(event taken) bool { return event.exchange == newest })
		if at > len(e.sink)/2 {
			t.Errorf("the newest event came as number %d of %d", at+1, len(e.sink))
		}
	})
}

// spooled waits until the disk has every event that there is.
func (r *rig) spooled() {
	r.t.Helper()
	r.soFar()
	agenttest.Eventually(r.t, "everything is on the disk", func() bool {
		now := r.state().Events
		return now.Pending == now.Spooled && now.Numbered >= 2*(r.number.Load()-r.before)
	})
}
