/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/exchange"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// newPod is a Recorder, and its Sender for a sink that accepts each event at once.
type newPod struct {
	*exchange.Recorder
	limiter *memory.Limiter
	stop    func()
	// spoolBacklog makes the pod shed while it has memory.
	spoolBacklog float64

	mu sync.Mutex
	// events has the attributes of each event by its request ID and kind. The attribute "data" is the data's length,
	// or the data of a usage event.
	events          map[string]map[string]string
	lost, lostUsage int
}

func (p *newPod) Enqueue(e *event.Event, _ event.Origin, reservation *memory.Reservation) {
	defer reservation.Release()
	attributes := maps.Collect(event.Attributes(e))
	attributes["data"] = fmt.Sprint(len(e.Data()))
	if event.KindOf(e.Type()).IsBilled {
		attributes["data"] = string(e.Data())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events[attributes["requestid"]+" "+e.Type()[strings.LastIndex(e.Type(), ".")+1:]] = attributes
}

func (p *newPod) RecordLost(string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lost++
}

func (p *newPod) RecordLostUsage(_ string, count uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lostUsage += int(count)
}

func (p *newPod) RecordFiltered(string) {}
func (p *newPod) Backlog() float64      { return max(p.limiter.Backlog(), p.spoolBacklog) }

// newIdlePod returns a pod that builds no event before start is called.
func newIdlePod(t *testing.T, limit int64, settings string) *newPod {
	p := &newPod{limiter: memory.NewLimiter(limit), events: map[string]map[string]string{}}
	p.Recorder = exchange.NewRecorder(p, p.limiter, time.Now, zap.NewNop())
	parsed := parseSettings(t, settings)
	p.Configure(parsed, event.NewBuilder(parsed, event.Pod{}))
	return p
}

func (p *newPod) start() {
	ctx, cancel := context.WithCancel(context.Background())
	go p.Run(ctx)
	p.stop = func() {
		p.Resume()
		cancel()
		synctest.Wait()
	}
}

// newPausedPod returns a pod that has started with arguments, and gets settings when it stops.
func newPausedPod(t *testing.T, limit int64, arguments, settings string) *newPod {
	p := newIdlePod(t, limit, settings)
	p.Pause(parseSettings(t, arguments), func() { p.Resume() })
	p.start()
	return p
}

func parseSettings(t *testing.T, text string) agentconfig.Settings {
	t.Helper()
	config, errs := agentconfig.Parse([]string{"--sink=http://sink", "--settings=" + text})
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	return config.SettingsFor(nil)
}

// call is an exchange with a model.
type call struct {
	path, request, response, contentType, tenant string
	status                                       int
	isCompressed, breaksOff                      bool
	// isCancelled makes the client leave at the end of a response that breaks off.
	isCancelled bool
}

// promptInterval is a time between calls at which their events are still built at once.
const promptInterval = 5 * time.Millisecond

func (p *newPod) play(id int, c call) {
	encode := func(body string, header http.Header) io.Reader {
		if !c.isCompressed {
			return strings.NewReader(body)
		}
		header.Set("Content-Encoding", "gzip")
		var compressed bytes.Buffer
		writer, _ := gzip.NewWriterLevel(&compressed, gzip.HuffmanOnly)
		_, _ = io.WriteString(writer, body)
		writer.Close()
		return &compressed
	}
	header := http.Header{"X-Request-Id": {fmt.Sprint(id)}, "Content-Type": {"application/json"}}
	header.Set("X-Tenant", c.tenant)
	request := httptest.NewRequest(http.MethodPost, c.path, encode(c.request, header))
	request.Header = header
	ctx, cancel := context.WithCancel(request.Context())
	defer cancel()
	response, _ := p.Transport(roundTripperFunc(func(r *http.Request) (*http.Response, error) {
		_, _ = io.Copy(io.Discard, r.Body)
		header := http.Header{"Content-Type": {c.contentType}}
		body := encode(c.response, header)
		if c.breaksOff {
			body = io.MultiReader(body, iotest.ErrReader(errors.New("reset")))
		}
		return &http.Response{StatusCode: c.status, Header: header, ContentLength: -1, Body: io.NopCloser(body)}, nil
	})).RoundTrip(request.WithContext(ctx))
	if c.isCancelled {
		_, _ = io.CopyN(io.Discard, response.Body, int64(len(c.response)))
		cancel()
		synctest.Wait()
	}
	_, _ = io.Copy(io.Discard, response.Body)
	response.Body.Close()
	synctest.Wait()
}

func chatCall(requestBytes, responseBytes int) call {
	return call{
		path: "/v1/chat/completions", status: http.StatusOK, contentType: "application/json",
		request: `{"messages":[{"role":"user","content":"` + strings.Repeat("a", requestBytes) +
			`"}],"model":"m","user":"ann","tier":"gold"}`,
		response: `{"id":"r1","object":"chat.completion","model":"m1","choices":[{"index":0,"message":{"content":"` +
			strings.Repeat("b", responseBytes) + `"},"finish_reason":"stop"}],"usage":{"prompt_tokens":3,"completion_tokens":4}}`,
	}
}

func randomCall(random *rand.Rand) call {
	size := func() int { return 1 << random.IntN(17) }
	c := chatCall(size(), size())
	switch random.IntN(6) {
	case 0, 1:
		const head = `data: {"id":"r1","object":"chat.completion.chunk","model":"m1","choices":[{"index":0,`
		c.contentType, c.response = "text/event-stream", strings.Repeat(head+`"delta":{"content":"b"}}]}`+"\n\n", size()/200+1)
		if c.breaksOff = random.IntN(3) == 0; !c.breaksOff {
			c.response += head + `"finish_reason":"stop"}],"usage":{"completion_tokens":4}}` + "\n\ndata: [DONE]\n\n"
		}
	case 2:
		c.path, c.response = predictPath, `{"predictions":["`+strings.Repeat("b", size())+`"]}`
	case 3:
		c.status = []int{http.StatusOK, http.StatusBadRequest}[random.IntN(2)]
		c.response = `{"error":{"type":"invalid_request_error","message":"` + strings.Repeat("b", size()) + `"}}`
	}
	c.isCompressed = random.IntN(6) == 0
	return c
}

// The promise: a pod that waits with little memory sends the same events as one that has its settings from the start.
// Only bodies may be missing, and their events say so.
func TestPauseCostsOnlyBodies(t *testing.T) {
	allSettings := []string{
		"{fields: {tier: tier, plan: plan}}", "{payload: None}", "{mode: response}", "{mode: request}", "{streams: frames}",
		"{headers: {call: X-Request-Id}, sampling: {percent: 30, by: call}}", "{redact: {values: [email]}}",
		"{sources: {finish: {responseField: choices.0.finish_reason}, format: {responseHeader: Content-Type}}}",
	}
	var released int
	for seed := range 2 * len(allSettings) {
		synctest.Test(t, func(t *testing.T) {
			random, settings := rand.New(rand.NewPCG(uint64(seed), 0)), allSettings[seed%len(allSettings)]
			reference, paused := newIdlePod(t, 1<<30, settings), newPausedPod(t, 3<<19, settings, settings)
			reference.start()
			for id := range 50 + 40*(seed/len(allSettings)) {
				c := randomCall(random)
				// An unsampled request is only scanned once the memory is half full, and a compressed one cannot be.
				c.isCompressed = c.isCompressed && !strings.Contains(settings, "sampling")
				reference.play(id, c)
				paused.play(id, c)
			}
			reference.stop()
			paused.stop()

			if paused.lost > 0 || len(paused.events) != len(reference.events) || len(paused.events) == 0 {
				t.Fatalf("seed %d: got %d events and %d losses, want %d", seed, len(paused.events), paused.lost, len(reference.events))
			}
			for key, want := range reference.events {
				got, varying := paused.events[key], []string{"id", "correlationid"}
				if got["omitted"] == "memory" {
					released++
					if got["data"] != "0" || (strings.HasSuffix(key, "request") && got["genaioperation"] != "" && got["userid"] != "ann") {
						t.Errorf("seed %d: got %v, want the user in place of the data", seed, got)
					}
					varying = append(varying, "data", "datacontenttype", "omitted", "partial", "bodybytes", "bodyattributes",
						"userid", "genairesponseid")
				}
				for _, name := range varying {
					delete(got, name)
					delete(want, name)
				}
				if !maps.Equal(got, want) {
					t.Fatalf("seed %d, event %s: got\n%v\nwant\n%v", seed, key, got, want)
				}
			}
			if used := paused.limiter.Used(); used != 0 {
				t.Errorf("seed %d: got %d bytes still reserved, want none", seed, used)
			}
		})
	}
	if released < 100 {
		t.Errorf("got %d released bodies, want a test that reaches the limit", released)
	}
}

func TestPauseGivesUpBodiesInOrder(t *testing.T) {
	const kib = 1 << 10
	tests := map[string]struct {
		arguments string
		calls     []call
		want      []string
	}{
		"below half": {arguments: "{}", calls: []call{chatCall(200*kib, 1), chatCall(250*kib, 1)}},
		"the largest": {
			arguments: "{}", calls: []call{chatCall(150*kib, 1), chatCall(250*kib, 1), chatCall(150*kib, 1)},
			want: []string{"1 request"},
		},
		"excluded by the mode": {
			arguments: "{mode: request}", calls: []call{chatCall(250*kib, 100*kib), chatCall(150*kib, 1)},
			want: []string{"0 response"},
		},
		"excluded by the path": {
			arguments: "{paths: [/v1/chat/*]}", want: []string{"0 request"},
			calls: []call{
				{path: predictPath, status: http.StatusOK, request: strings.Repeat("a", 100*kib)},
				chatCall(250*kib, 1), chatCall(170*kib, 1),
			},
		},
		"KServe's format": {
			arguments: "{profile: kserve}", calls: []call{chatCall(200*kib, 1), chatCall(200*kib, 1), chatCall(200*kib, 1)},
		},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			p := newPausedPod(t, 1<<20, test.arguments, "{}")
			for id, c := range test.calls {
				p.play(id, c)
			}
			p.stop()

			if len(p.events) != 2*len(test.calls) {
				t.Errorf("%s: got %d events, want %d", name, len(p.events), 2*len(test.calls))
			}
			maps.DeleteFunc(p.events, func(_ string, attributes map[string]string) bool { return attributes["omitted"] == "" })
			if got := slices.Sorted(maps.Keys(p.events)); !slices.Equal(got, test.want) {
				t.Errorf("%s: got %q without their bodies, want %q", name, got, test.want)
			}
		})
	}
}

func TestPauseEndsBeforeAnExchangeIsShed(t *testing.T) {
	for _, arguments := range []string{"{}", "{profile: kserve, payload: None}", "{sampling: {percent: 1}}"} {
		synctest.Test(t, func(t *testing.T) {
			p := newPausedPod(t, 1<<20, arguments, arguments)
			defer p.stop()
			for id := range 500 {
				time.Sleep(promptInterval)
				p.play(id, chatCall(20<<10, 1))
			}
			if got := p.Unbuilt(); p.lost > 0 || got.Events > 0 || got.Cause == event.BacklogSettings {
				t.Errorf("%s: got %+v and %d losses, want the pause to have ended without any", arguments, got, p.lost)
			}
		})
	}
}

// What an event keeps of its body must not point into that body.
func TestReleasedBodiesLeaveTheHeap(t *testing.T) {
	heapBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // The first one only moves the pooled buffers to the victim cache.
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	synctest.Test(t, func(t *testing.T) {
		const limit, settings = 4 << 20, "{fields: {tier: tier}}"
		p := newPausedPod(t, limit, settings, settings)
		defer p.stop()
		before := heapBytes()
		for id := range 80 {
			p.play(id, chatCall(200<<10, 200<<10))
		}
		if grown, waiting := heapBytes()-before, p.Unbuilt().Events; grown > limit || waiting != 160 {
			t.Errorf("got %d more bytes on the heap for %d events, want at most %d for 160", grown, waiting, limit)
		}
	})
}

func TestSlowBuildIsNotBlamedOnTheSink(t *testing.T) {
	for settings, want := range map[string]string{"{}": "cpu", "{redact: {values: [email]}}": "redaction"} {
		synctest.Test(t, func(t *testing.T) {
			p := newIdlePod(t, 1<<20, settings)
			p.play(0, chatCall(1, 1))
			if got := p.OverloadCause(); got != "sink" {
				t.Errorf("%s: got the cause %q for a short queue, want the sink", settings, got)
			}
			for id := range 200 {
				p.play(id, chatCall(20<<10, 1))
			}
			shed, cause := p.ShedEvents()
			if pending := p.Unbuilt().Events; cause != want || shed == 0 || pending+p.lost != 402 {
				t.Errorf("%s: got %d pending and %d shed events because of %q, want 402 in all and %q", settings, pending, shed, cause, want)
			}

			p.start()
			p.stop()
			if got := p.Unbuilt(); got.Events != 0 || got.OldestAge != 0 || p.OverloadCause() != "sink" {
				t.Errorf("%s: got %+v after the queue has drained, want nothing", settings, got)
			}
		})
	}
}
