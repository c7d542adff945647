/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/exchange"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

// orderedPod is a newPod that also keeps the order in which it gets the events.
type orderedPod struct {
	*newPod
	order []string
}

func (p *orderedPod) Enqueue(e *event.Event, origin event.Origin, reservation *memory.Reservation) {
	p.order = append(p.order, fmt.Sprint(e.Extensions()["requestid"], " ", e.Type()))
	p.newPod.Enqueue(e, origin, reservation)
}

// buildBacklog queues calls, and later builds their events with procs threads. onRule is called by each builder.
func buildBacklog(t *testing.T, procs int, limit int64, settings string, calls []call, onRule func()) *orderedPod {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(procs))
	p := &orderedPod{newPod: newIdlePod(t, limit, settings)}
	p.Recorder = exchange.NewRecorder(p, p.limiter, time.Now, zap.NewNop())
	parsed := parseSettings(t, settings)
	builder := event.NewBuilder(parsed, event.Pod{})
	builder.CountRules(func(redaction.Rule) { onRule() })
	p.Configure(parsed, builder)
	for id, c := range calls {
		p.play(id, c)
	}
	time.Sleep(time.Second)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p.Run(ctx)
	if used := p.limiter.Used(); used != 0 || p.Unbuilt().Events != 0 || p.lost != 0 {
		t.Errorf("got %d reserved bytes, %d unbuilt events and %d lost ones, want none", used, p.Unbuilt().Events, p.lost)
	}
	return p
}

// The promise: the number of threads changes neither an event nor the order in which the Sender numbers them.
func TestThreadsChangeNoEvent(t *testing.T) {
	for seed, settings := range []string{
		"fields: {tier: tier}", "redact: {fields: [user]}\nusageEvents: true", "payload: None", "streams: frames",
		"mode: response\nusageEvents: true", fewExchanges, fewBodies + "\nusageEvents: true",
	} {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 2))
			calls := make([]call, 60)
			for i := range calls {
				calls[i] = randomCall(random)
			}
			one := buildBacklog(t, 1, 1<<26, settings, calls, func() {})
			many := buildBacklog(t, 8, 1<<26, settings, calls, func() {})

			if len(one.order) == 0 || !slices.Equal(many.order, one.order) {
				t.Fatalf("%s: got the order\n%v\nwant\n%v", settings, many.order, one.order)
			}
			for key, want := range one.events {
				if got := without(many.events[key], "time"); !maps.Equal(got, without(want, "time")) {
					t.Errorf("%s, event %s: got\n%v\nwant\n%v", settings, key, got, want)
				}
			}
		})
	}
}

func TestEventsAreCollectedOnlyAtAHighRate(t *testing.T) {
	// Each call has two events.
	for interval, wantsBatches := range map[time.Duration]bool{promptInterval: false, 300 * time.Microsecond: true} {
		synctest.Test(t, func(t *testing.T) {
			p := newIdlePod(t, 1<<26, "mode: all")
			p.start()
			defer p.stop()

			var mostWaiting int
			for id := range 200 {
				p.play(id, chatCall(1, 1))
				mostWaiting = max(mostWaiting, p.Unbuilt().Events)
				time.Sleep(interval)
			}
			if most := 2 * int(2*time.Millisecond/interval+1); (mostWaiting > 0) != wantsBatches || mostWaiting > most {
				t.Errorf("a call every %v: got up to %d waiting events, want batches: %t, and no more than %d",
					interval, mostWaiting, wantsBatches, most)
			}
			time.Sleep(2 * time.Millisecond)
			synctest.Wait()
			if len(p.events) != 400 {
				t.Errorf("a call every %v: got %d events 2 ms after the last, want 400", interval, len(p.events))
			}
		})
	}
}

func TestBuildersOfABacklog(t *testing.T) {
	for name, test := range map[string]struct {
		procs, requestBytes int
		isCompressed        bool
		want                int64
	}{
		"one thread":                 {procs: 1, want: 1},
		"the threads of redaction":   {procs: 3, want: 2},
		"eight threads":              {procs: 8, want: 6},
		"bodies that fill the batch": {procs: 8, requestBytes: 250 << 10, want: 3},
		"compressed bodies":          {procs: 8, isCompressed: true, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := chatCall(1, 1)
				c.request = strings.Replace(c.request, `"a"`, `"`+strings.Repeat("a", test.requestBytes)+`"`, 1)
				c.isCompressed = test.isCompressed
				// The clock advances only when all builders sleep.
				var builders atomic.Int64
				counts := make(chan int64, 100)
				buildBacklog(t, test.procs, 10<<20, "redact: {fields: [user]}", slices.Repeat([]call{c}, 12), func() {
					counts <- builders.Add(1)
					time.Sleep(time.Millisecond)
					builders.Add(-1)
				})
				close(counts)
				var peak int64
				for count := range counts {
					peak = max(peak, count)
				}
				if peak != test.want {
					t.Errorf("got %d builders at once, want %d", peak, test.want)
				}
			})
		})
	}
}

// The queued bodies leave the working memory for only a few builders.
func TestBuilderWithoutMemoryStartsOverAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := chatCall(1, 1)
		table := `name,email,salary\n` + strings.Repeat(`Ann,ann@example.com,50000\n`, 4000)
		c.request = strings.Replace(c.request, `"a"`, `"`+table+`"`, 1)
		const settings, calls = "redact: {fields: [salary], values: [email]}", 46
		for _, procs := range []int{1, 8} {
			// A builder yields while it has its working memory.
			var counted atomic.Int64
			p := buildBacklog(t, procs, 8<<20, settings, slices.Repeat([]call{c}, calls), func() {
				counted.Add(1)
				for range 100 {
					runtime.Gosched()
				}
			})
			for id := range calls {
				if e := p.events[fmt.Sprint(id, " request")]; e == nil || e["omitted"] != "" {
					t.Errorf("%d threads: got request %d with omitted=%q, want its body", procs, id, e["omitted"])
				}
			}
			if got := counted.Load(); got != 2*calls {
				t.Errorf("%d threads: got %d counts of rules, want two for each request", procs, got)
			}
		}
	})
}
