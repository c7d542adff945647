/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange_test

import (
	"context"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"
	"unsafe"
	"weak"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/exchange"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// counting is a Sender that counts, and gives back what the events hold.
type counting struct {
	sent, lost int
	// withoutRoom counts those that are lost for want of memory.
	withoutRoom int
	// status is the attribute statuscode of an event.
	status string
	// panics has it fail once.
	panics bool
	// data is that of the last event, which it doesn't keep.
	data weak.Pointer[byte]
}

func (c *counting) Enqueue(e *event.Event, held *memory.Reservation) {
	if c.panics {
		c.panics = false
		panic("a fault of ours")
	}
	held.Release()
	c.sent++
	c.data = weak.Make(unsafe.SliceData(e.Data()))
	if status, ok := e.Extensions()["statuscode"].(string); ok {
		c.status = status
	}
}

func (c *counting) RecordLost(reason string) {
	if reason == event.LostPanic {
		c.lost++
	}
	if reason == event.LostMemory {
		c.withoutRoom++
	}
}
func (c *counting) RecordFiltered(string) {}

// model is a transport whose responses are their requests.
type model struct{}

func (model) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(string(body))), ContentLength: -1}, err
}

// TestAPanicCostsEvents, and neither an exchange nor memory. The clock panics at each of its calls in turn, and
// then the Sender does.
func TestAPanicCostsEvents(t *testing.T) {
	settings := agentconfig.Default().SettingsFor("", nil)
	settings.Off = false
	for _, test := range []struct{ call, lost int }{{1, 2}, {2, 1}, {3, 1}, {0, 1}} {
		calls := 0
		clock := func() time.Time {
			if calls++; calls == test.call {
				panic("a fault of ours")
			}
			return time.Now()
		}
		budget, sender := memory.NewLimiter(1<<20), &counting{panics: test.call == 0}
		recorder := exchange.NewRecorder(sender, budget, clock)
		recorder.Configure(settings, event.NewBuilder(settings, "", "x"))
		request, err := http.NewRequest(http.MethodPost, "http://model/v1/models/m:predict", io.NopCloser(strings.NewReader("{}")))
		if err != nil {
			t.Fatal(err)
		}
		response, err := recorder.Transport(model{}).RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(response.Body); string(body) != "{}" || err != nil {
			t.Errorf("panic %d: the client got %q, %v", test.call, body, err)
		}
		response.Body.Close()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		recorder.Run(ctx)
		if sender.lost != test.lost || sender.sent != 2-test.lost || budget.Used() != 0 {
			t.Errorf("panic %d: %d are sent, %d lost, %d bytes are held", test.call, sender.sent, sender.lost, budget.Used())
		}
	}
}

// TestBodiesLeaveRoomForEvents while none is made, as on a busy machine: later events go without their bodies, and
// none is lost.
func TestBodiesLeaveRoomForEvents(t *testing.T) {
	settings := agentconfig.Default().SettingsFor("", nil)
	settings.Off = false
	sender := new(counting)
	recorder := exchange.NewRecorder(sender, memory.NewLimiter(16<<20), time.Now)
	recorder.Configure(settings, event.NewBuilder(settings, "", "x"))
	// Ever smaller bodies fill what the larger ones leave.
	for size := 512 << 10; size >= 4<<10; size /= 2 {
		for range 24 {
			request, err := http.NewRequest(http.MethodPost, "http://model/v1/models/m:predict", strings.NewReader(strings.Repeat("x", size)))
			if err != nil {
				t.Fatal(err)
			}
			response, err := recorder.Transport(model{}).RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, response.Body)
			response.Body.Close()
		}
	}
	if sender.withoutRoom > 0 {
		t.Errorf("%d events are lost", sender.withoutRoom)
	}
}

// late is a model that responds when the agent has cut the exchange off.
type late struct{ recorder *exchange.Recorder }

func (l late) RoundTrip(r *http.Request) (*http.Response, error) {
	l.recorder.AbortAll()
	return model{}.RoundTrip(r)
}

// TestAResponseAfterTheEndChangesNothing: the event may be under way by then.
func TestAResponseAfterTheEndChangesNothing(t *testing.T) {
	sender := new(counting)
	recorder := exchange.NewRecorder(sender, memory.NewLimiter(1<<20), time.Now)
	settings := agentconfig.Default().SettingsFor("", nil)
	settings.Off = false
	recorder.Configure(settings, event.NewBuilder(settings, "", "x"))
	request, err := http.NewRequest(http.MethodPost, "http://model/v1/models/m:predict", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	response, err := recorder.Transport(late{recorder}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	recorder.Run(ctx)
	if sender.sent != 2 || sender.status != "" {
		t.Errorf("%d events are sent, with the status %q", sender.sent, sender.status)
	}
}

// TestNothingHoldsABodyAfterItsEvent, also when a client leaves with a complete answer, for whose end there is a timer.
func TestNothingHoldsABodyAfterItsEvent(t *testing.T) {
	const answer = `{"choices":[{"finish_reason":"stop","message":{"content":"yes"}}]}`
	sender, budget := new(counting), memory.NewLimiter(1<<20)
	recorder := exchange.NewRecorder(sender, budget, time.Now)
	settings := agentconfig.Default().SettingsFor("", nil)
	settings.Off = false
	recorder.Configure(settings, event.NewBuilder(settings, "", "x"))
	request, err := http.NewRequest(http.MethodPost, "http://model/v1/chat/completions", strings.NewReader(answer))
	if err != nil {
		t.Fatal(err)
	}
	response, err := recorder.Transport(model{}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(response.Body, make([]byte, len(answer))); err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	recorder.Run(ctx)
	if runtime.GC(); sender.sent != 2 || budget.Used() != 0 || sender.data.Value() != nil {
		t.Errorf("%d events are sent, and the budget has %d bytes; the last body is held: %t", sender.sent, budget.Used(), sender.data.Value() != nil)
	}
}
