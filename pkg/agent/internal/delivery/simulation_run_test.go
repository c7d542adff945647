/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cloudevents/sdk-go/v2/protocol"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// tracked is one event, and what became of it.
type tracked struct {
	id, kind                  string
	body                      body
	isPoisoned, isPartitioned bool
	isUnselected              bool
	at                        time.Duration

	attempts int
	// reachedAt is when the healthy subscriber first got it, and arrivedAt when a sink first accepted it, or forGood.
	reachedAt, arrivedAt time.Duration
	// wholeAt is when a sink first accepted it whole, or forGood.
	wholeAt time.Duration
	// acceptedBytes is the size of the fullest form that the sink has accepted, or -1.
	acceptedBytes int
	// firstBytes is the size of the form that first reached the healthy subscriber.
	firstBytes   int
	isDeadLetter bool
	// isWholeDeadLetter is false if the dead letter sink has accepted only a smaller copy.
	isWholeDeadLetter bool
	// isRepeated is true if it was sent again after a sink had accepted it whole.
	isRepeated bool
	// isLeaked is true if it was sent with a body after the ban.
	isLeaked bool
}

type request struct {
	at     time.Duration
	event  *tracked
	bytes  int
	answer answer
}

// history is a run of a world.
type history struct {
	world
	start   time.Time
	limiter *memory.Limiter

	mu       sync.Mutex
	events   []*tracked
	requests []request
	// crowdedAt has the times at which the buffer had no room.
	crowdedAt []time.Duration
	shed      int
	exitAt    time.Duration
	stats     Stats

	// tested counts for a promise the cases that put it to the test, and enforced those of them that have no excuse.
	tested, enforced map[string]int
}

func (h *history) now() time.Duration { return time.Since(h.start) }

// connect replaces the network and the jitter. It is the only function that a rewrite of the scheduler has to adapt.
func connect(s *Sender, sink, deadLetterSink senderFunc, random func() float64) {
	s.scheduler.sinkQueue.client, s.scheduler.refusedQueue.client = sink, sink
	s.scheduler.deadLetterQueue.client = deadLetterSink
	s.scheduler.random = random
}

func (w world) run(t *testing.T) *history {
	h := &history{world: w, exitAt: forGood, limiter: memory.NewLimiter(128 << 20)}
	config := Config{Sink: agentconfig.Destination{URL: "http://sink.invalid"}, Builder: newDefaultBuilder()}
	if w.hasSmallMemory {
		h.limiter.SetLimit(16 << 20)
	}
	if w.hasDeadLetterSink {
		config.Delivery.DeadLetterSink = &agentconfig.Destination{URL: "http://dead-letters.invalid"}
	}
	config.Delivery.Retry = w.retry
	if w.hasSpool {
		config.SpoolDir = t.TempDir()
		defer os.RemoveAll(config.SpoolDir)
	}

	synctest.Test(t, func(t *testing.T) {
		h.start = time.Now()
		sender := New(config, h.limiter, zap.NewNop())
		connect(sender, h.serve, h.serveDeadLetter, rand.New(rand.NewPCG(w.seed, 1)).Float64)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { sender.Run(ctx) })

		ban := time.AfterFunc(w.banAt, func() {
			settings := agentconfig.Config{}.SettingsFor(nil)
			settings.Payload = agentconfig.PayloadNone
			sender.Restrict(event.NewBuilder(settings, event.Pod{}))
		})
		defer ban.Stop()

		h.playTraffic(sender)
		h.drain(sender)
		h.mu.Lock()
		h.exitAt = h.now()
		h.mu.Unlock()
		stop()
		running.Wait()
		h.stats = sender.Stats()
		time.Sleep(10 * defaultTimeout) // Attempts in flight end.
	})
	return h
}

// playTraffic stands in for the Recorder, and for the reports of the capture package.
func (h *history) playTraffic(sender *Sender) {
	random, nextReportAt := rand.New(rand.NewPCG(h.seed, 2)), time.Minute+time.Microsecond
	sleepUntil := func(at time.Duration) {
		for ; nextReportAt < at; nextReportAt += time.Minute {
			time.Sleep(nextReportAt - h.now())
			h.enqueue(sender, &tracked{kind: cloudevent.KindReport, body: body{bytes: 301}}, "")
		}
		time.Sleep(at - h.now())
	}
	for i, c := range h.calls {
		sleepUntil(c.at)
		isShed := random.Float64() >= math.Pow(min(max(1-sender.Backlog(), 0)/(1-memory.FullBacklog), 1), 4)
		for side, b := range c.bodies {
			hasRoom := b.class() != "large" || h.limiter.Committed()+int64(b.bytes) <= h.limiter.Limit()/2
			if isShed || !hasRoom {
				h.shed++
				sender.RecordLost(event.LostShed)
				continue
			}
			e := &tracked{kind: callKinds[side], body: b, isPartitioned: c.isPartitioned && h.partition.answer != ""}
			e.isUnselected = c.isUnselected && h.selectsCalls
			e.isPoisoned = c.poisoned == e.kind && h.poison != ""
			h.enqueue(sender, e, strconv.Itoa(i))
			time.Sleep(time.Microsecond)
		}
	}
	sleepUntil(h.shutdownAt)
	h.enqueue(sender, &tracked{kind: cloudevent.KindReport, body: body{bytes: 301}}, "")
}

func (h *history) enqueue(sender *Sender, e *tracked, correlationID string) {
	eventType := cloudevent.TypePrefix + e.kind
	if h.isKServe {
		if eventType = cloudevent.KServeTypePrefix + e.kind; e.kind == cloudevent.KindReport {
			return
		}
	}
	reservation := h.limiter.Reserve(0)
	if e.kind != cloudevent.KindReport {
		reservation.MarkUndelivered()
	}
	if !reservation.ResizeWithHeadroom(int64(e.body.bytes) + event.MinOverhead) {
		h.shed++
		sender.RecordLost(event.LostShed)
		return
	}

	h.mu.Lock()
	e.id, e.at = strconv.Itoa(len(h.events)), h.now()
	e.reachedAt, e.arrivedAt, e.wholeAt, e.acceptedBytes = forGood, forGood, forGood, -1
	h.events = append(h.events, e)
	h.watchMemory()
	h.mu.Unlock()
	sender.Enqueue(newWorldEvent(e.id, eventType, correlationID, e.body.data()), event.Origin{}, reservation)
}

func (h *history) watchMemory() {
	if h.limiter.Backlog() > roomyBacklog {
		h.crowdedAt = append(h.crowdedAt, h.now())
	}
}

// drain stands in for the drainPolicy of the capture package.
func (h *history) drain(sender *Sender) {
	deadline := h.shutdownAt + 30*time.Second
	for stats := sender.Stats(); stats.Pending > 0; stats = sender.Stats() {
		if stats.Pending-stats.PendingReports > stats.PendingExcluded && sender.SinkStatus().HasAdmitted {
			deadline = max(deadline, min(h.now()+5*time.Second, h.shutdownAt+5*time.Minute))
		}
		if h.now() >= deadline {
			return
		}
		time.Sleep(time.Second)
	}
}

// respond returns the sink's answer to a form of e, and whether that has reached the healthy subscriber.
func (w *world) respond(now time.Duration, e *tracked, bytes int) (a answer, hasReached bool) {
	for _, outage := range w.outages {
		if outage.overlaps(now, now) {
			return outage.answer, false
		}
	}
	switch {
	case !w.fits(bytes):
		return w.tooLarge, false
	case e.kind == w.forbidden:
		return "403", false
	case e.isPartitioned && w.partition.overlaps(now, now):
		return w.partition.answer, false
	case e.isPoisoned:
		return w.poison, true
	case w.selectsWhole && bytes < e.body.bytes:
		return accepted, true
	case w.subscriber.overlaps(now, now) && w.selects(e):
		return w.subscriber.answer, true
	default:
		return accepted, true
	}
}

func (w *world) selects(e *tracked) bool {
	return slices.Contains(w.subscribedKinds, e.kind) && !e.isUnselected
}

func (w *world) fits(bytes int) bool { return w.tooLarge == "" || bytes <= w.maxBytes }

// begin records an attempt. Its latency depends only on the seed, the event and the number of the attempt.
func (h *history) begin(sent *event.Event) (e *tracked, latency time.Duration) {
	index, _ := strconv.Atoi(sent.ID())
	e = h.events[index]
	e.attempts++
	e.isRepeated = e.isRepeated || e.isWholeDeadLetter || e.acceptedBytes == e.body.bytes
	e.isLeaked = e.isLeaked || (h.now() > h.banAt && len(sent.Data()) > 0 && e.kind != cloudevent.KindReport)
	h.watchMemory()
	jitter := float64(rand.NewPCG(h.seed, uint64(index)<<32|uint64(e.attempts)).Uint64()>>11) / (1 << 53)
	return e, time.Duration(float64(h.latency)*(0.75+jitter/2)) + time.Duration(len(sent.Data()))*10
}

func (h *history) serve(_ context.Context, sent *event.Event) protocol.Result {
	h.mu.Lock()
	now, bytes := h.now(), len(sent.Data())
	e, latency := h.begin(sent)
	a, hasReached := h.respond(now, e, bytes)
	h.requests = append(h.requests, request{now, e, bytes, a})
	if hasReached && e.reachedAt == forGood {
		e.reachedAt, e.firstBytes = now, bytes
	}
	h.mu.Unlock()

	// A Broker that waits for a subscriber answers once that is back.
	if a == hangs && hasReached && !e.isPoisoned && h.subscriber.to+latency < now+defaultTimeout {
		a, latency = accepted, h.subscriber.to+latency-now
	}
	return h.reply(a, latency, e, func() { e.acceptedBytes = max(e.acceptedBytes, bytes) })
}

func (h *history) serveDeadLetter(_ context.Context, sent *event.Event) protocol.Result {
	h.mu.Lock()
	now, bytes, a := h.now(), len(sent.Data()), accepted
	e, latency := h.begin(sent)
	if h.deadLetterOutage.overlaps(now, now) {
		a = h.deadLetterOutage.answer
	} else if h.limitsDeadLetters && !h.fits(bytes) {
		a = h.tooLarge
	}
	h.requests = append(h.requests, request{now, e, bytes, "dead letter: " + a})
	h.mu.Unlock()
	return h.reply(a, latency, e, func() { e.isDeadLetter, e.isWholeDeadLetter = true, bytes == e.body.bytes })
}

// reply returns an answer as a client would, after its latency. It calls record if the answer accepts e.
func (h *history) reply(a answer, latency time.Duration, e *tracked, record func()) protocol.Result {
	if a == hangs {
		latency += defaultTimeout
	}
	time.Sleep(latency)

	switch a {
	case noConnection:
		return syscall.ECONNREFUSED
	case hangs:
		return os.ErrDeadlineExceeded
	case closes:
		return io.ErrUnexpectedEOF
	case asksForPause:
		return &sendResult{status: 503, retryAfter: 5 * time.Second}
	case accepted:
		h.arrive(e, record)
	}
	status, _ := strconv.Atoi(string(a))
	return &sendResult{status: status}
}

func (h *history) arrive(e *tracked, record func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.now() < h.exitAt {
		e.arrivedAt = min(e.arrivedAt, h.now())
		record()
		if e.acceptedBytes == e.body.bytes {
			e.wholeAt = min(e.wholeAt, h.now())
		}
	}
}
