/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery_test

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// The expected outcomes come from the Knative Eventing data plane contract, except for 401 and 403.
func TestResponseStatusHandling(t *testing.T) {
	type counters struct{ sent, rejected, retried uint64 }
	tests := []struct {
		statuses []int
		want     counters
	}{
		{statuses: []int{200, 202, 204, 299}, want: counters{sent: 1}},
		{statuses: []int{301, 307, 400, 418}, want: counters{rejected: 1}},
		// The event is sent again without its data, which is not a retry.
		{statuses: []int{413}, want: counters{sent: 1}},
		{statuses: []int{401, 403, 404, 408, 409, 429, 500, 503, 599}, want: counters{sent: 1, retried: 1}},
	}

	sink := newFakeSink(t, httptest.NewServer)
	redirectTarget := newFakeSink(t, httptest.NewServer)
	for _, test := range tests {
		for _, status := range test.statuses {
			// Only the first request gets the status. A retry is accepted.
			var once sync.Once
			sink.setHandler(func(w http.ResponseWriter, _ *http.Request) {
				once.Do(func() {
					w.Header().Set("Location", redirectTarget.URL)
					// The name is lowercase on purpose: header names are case-insensitive.
					w.Header()["retry-after"] = []string{"1"}
					w.WriteHeader(status)
					// Odd statuses get a body that exceeds the client's limit.
					if status%2 == 1 {
						_, _ = w.Write([]byte(strings.Repeat("x", 100<<10)))
					}
				})
			})

			sender := startSender(t, newConfig(sink.URL))
			startTime := time.Now()
			sender.enqueue("a")
			stats := sender.drainAndCheckMemory()

			got := counters{sent: stats.Sent, rejected: stats.Lost[event.LostRejected], retried: stats.Retried}
			if got != test.want {
				t.Errorf("status %d: got %+v, want %+v", status, got, test.want)
			}
			honorsRetryAfter := status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable
			if elapsed := time.Since(startTime); honorsRetryAfter && elapsed < time.Second {
				t.Errorf("status %d: got a retry after %s, want at least 1s", status, elapsed)
			}
		}
	}

	if got := redirectTarget.requestCount(); got != 0 {
		t.Errorf("got %d requests at the redirect target, want 0", got)
	}
}

func TestRejectionLogIsRateLimited(t *testing.T) {
	sink := newFakeSink(t, httptest.NewServer)
	sink.setStatus(http.StatusBadRequest)
	sender := startSender(t, newConfig(sink.URL))
	logLineCount := func() int {
		return sender.logs.FilterField(zap.Int("status", http.StatusBadRequest)).Len()
	}

	sender.enqueueMany(3)
	sender.drainAndCheckMemory()
	// The line is logged after the counters are updated.
	sender.waitFor("a log line", func(delivery.Stats) bool { return logLineCount() > 0 })

	if got := logLineCount(); got != 1 {
		t.Errorf("got %d log lines with the status, want 1", got)
	}
}

// The invariant of Stats holds at all times, with concurrent callers and destinations that fail at random.
func TestStatsInvariant(t *testing.T) {
	const (
		producers         = 4
		eventsPerProducer = 200
		lossInterval      = 50
	)
	randomStatus := func(statuses ...int) int { return statuses[rand.IntN(len(statuses))] }
	sink := newFakeSink(t, httptest.NewServer)
	sink.setHandler(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(time.Duration(rand.IntN(3)) * time.Millisecond)
		w.WriteHeader(randomStatus(202, 202, 202, 400, 500, 503))
	})
	deadLetterSink := newFakeSink(t, httptest.NewServer)
	deadLetterSink.setHandler(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(randomStatus(202, 202, 400, 503))
	})

	config := newConfig(sink.URL)
	config.SpoolDir = t.TempDir()
	config.SpoolBytes = 1 << 20
	config.Delivery = agentconfig.Delivery{
		Retry:          new(2),
		BackoffDelay:   new(time.Millisecond),
		DeadLetterSink: &agentconfig.Destination{URL: deadLetterSink.URL},
	}
	sender := startSender(t, config)

	checkInvariant := func(stats delivery.Stats) {
		got := stats.Sent + stats.DeadLettered + totalLost(stats) + stats.Pending
		if want := stats.Numbered + stats.Recovered; got != want {
			t.Errorf("got %d events accounted for, want %d: %+v", got, want, stats)
		}
	}

	var group sync.WaitGroup
	for producer := range producers {
		group.Go(func() {
			for i := range eventsPerProducer {
				sender.enqueue(fmt.Sprintf("%d-%d", producer, i))
				if i%lossInterval == 0 {
					sender.RecordLost(event.LostMemory)
					sender.Configure(config)
				}
				checkInvariant(sender.Stats())
			}
		})
	}
	group.Wait()
	stats := sender.drainAndCheckMemory()
	checkInvariant(stats)

	if want := uint64(producers * (eventsPerProducer + eventsPerProducer/lossInterval)); stats.Numbered != want {
		t.Errorf("got %d sequence numbers assigned, want %d", stats.Numbered, want)
	}
	receivedSequences := make(map[string]bool)
	for _, e := range append(sink.acceptedEvents(), deadLetterSink.acceptedEvents()...) {
		var structured struct{ AgentSequence string }
		_ = json.Unmarshal([]byte(e.body), &structured) // In binary mode, the body is not JSON.
		receivedSequences[cmp.Or(e.header.Get("Ce-Agentsequence"), structured.AgentSequence)] = true
	}
	if gaps := stats.Numbered - uint64(len(receivedSequences)); gaps != totalLost(stats) {
		t.Errorf("got %d gaps in the sequence, want one per lost event: %+v", gaps, stats)
	}
}

func TestDeadLetterAttributes(t *testing.T) {
	sink := newFakeSink(t, httptest.NewServer)
	sink.setHandler(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusTeapot)
		_, _ = w.Write([]byte("error details"))
	})
	deadLetterSink := newFakeSink(t, httptest.NewServer)
	config := newConfig(sink.URL + "/path")
	config.Delivery.DeadLetterSink = &agentconfig.Destination{URL: deadLetterSink.URL}
	sender := startSender(t, config)

	original := newEvent("a", []byte("body of a"))
	sender.Enqueue(original, event.Origin{}, sender.limiter.Reserve(1<<10))
	sender.drainAndCheckMemory()

	deadLetter := deadLetterSink.singleEvent(t)
	wantHeaders := map[string]string{
		"Ce-Id":               "a",
		"Ce-Agentsequence":    "000000000001",
		"Ce-Knativeerrordest": sink.URL + "/path",
		"Ce-Knativeerrorcode": "418",
		"Ce-Knativeerrordata": base64.StdEncoding.EncodeToString([]byte("error details")),
	}
	for name, want := range wantHeaders {
		if got := deadLetter.header.Get(name); got != want {
			t.Errorf("got %s %q, want %q", name, got, want)
		}
	}
	if want := "body of a"; deadLetter.body != want {
		t.Errorf("got body %q, want %q", deadLetter.body, want)
	}
	if got := original.Extensions(); len(got) != 1 {
		t.Errorf("got extensions %v on the original event, want only agentsequence", got)
	}
}

// The dead letter sink may be a Broker, which accepts no more headers than it does as the sink.
func TestDeadLetterFitsInHeaders(t *testing.T) {
	errorDetails := strings.Repeat("e", 700)
	sink := newFakeSink(t, httptest.NewServer)
	sink.setHandler(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, errorDetails, http.StatusBadRequest)
	})
	deadLetterSink := newFakeSink(t, httptest.NewServer)
	config := newConfig(sink.URL)
	config.Delivery.DeadLetterSink = &agentconfig.Destination{URL: deadLetterSink.URL}
	sender := startSender(t, config)

	original := newEvent("a", []byte("body of a"))
	original.SetExtension("large", strings.Repeat("x", 5500))
	sender.Enqueue(original, event.Origin{}, sender.limiter.Reserve(1<<10))
	sender.drainAndCheckMemory()

	header := deadLetterSink.singleEvent(t).header
	errorData, err := base64.StdEncoding.DecodeString(header.Get("Ce-Knativeerrordata"))
	if err != nil || len(errorData) == 0 || !strings.HasPrefix(errorDetails, string(errorData)) {
		t.Errorf("got knativeerrordata %q and error %v, want a prefix of the sink's response", errorData, err)
	}
	headerBytes := 0
	for name := range header {
		if strings.HasPrefix(name, "Ce-") {
			headerBytes += len(name + ": " + header.Get(name) + "\r\n")
		}
	}
	if headerBytes > 6<<10 {
		t.Errorf("got %d bytes of headers, want at most 6 KiB", headerBytes)
	}
}

func TestStdoutSink(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	originalStdout := os.Stdout
	os.Stdout = writer
	defer func() { os.Stdout = originalStdout }()

	sender := startSender(t, newConfig(agentconfig.Stdout))
	sender.enqueue("a")

	line, err := bufio.NewReader(reader).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"id":"a"`, `"agentsequence":"000000000001"`} {
		if !strings.Contains(line, want) {
			t.Errorf("got line %q, want it to contain %s", line, want)
		}
	}
	sender.drainAndCheckMemory()
}

func TestPanicLosesOnlyOneEvent(t *testing.T) {
	invalidEvents := map[string]*event.Event{
		"no context panics in Enqueue":           {},
		"empty attribute name panics in encoder": event.New([]event.Attribute{{}}, "", nil),
	}
	for name, invalidEvent := range invalidEvents {
		t.Run(name, func(t *testing.T) {
			sink := newFakeSink(t, httptest.NewServer)
			sender := startSender(t, newConfig(sink.URL))

			sender.Enqueue(invalidEvent, event.Origin{}, nil)
			sender.enqueue("a")

			if stats := sender.drainAndCheckMemory(); stats.Lost[event.LostPanic] != 1 || stats.Sent != 1 {
				t.Errorf("got %+v, want 1 event lost to a panic and 1 sent", stats)
			}
		})
	}
}

func TestQueuedEventsGoToReconfiguredSink(t *testing.T) {
	sender := startSender(t, newConfig(""))
	sender.enqueueMany(10)

	sink := newFakeSink(t, httptest.NewServer)
	sender.Configure(newConfig(sink.URL))

	if stats := sender.drainAndCheckMemory(); stats.Sent != 10 {
		t.Errorf("got %+v, want 10 sent", stats)
	}
}

// Knative Eventing 1.23 publishes a new Broker's address before it subscribes the Triggers. The attempts that have
// just started must neither overtake the delay nor use up a retry.
func TestBacklogWaitsForNewSink(t *testing.T) {
	sender := startSender(t, newConfig(agentconfig.Unresolved))
	sender.enqueueMany(10)

	sink := newFakeSink(t, httptest.NewServer)
	config := newConfig(sink.URL)
	config.NewSinkDelay = 500 * time.Millisecond
	config.Delivery.Retry = new(0)
	earliest := time.Now().Add(config.NewSinkDelay)
	sink.setHandler(func(http.ResponseWriter, *http.Request) {
		if early := time.Until(earliest); early > 0 {
			t.Errorf("got an event %v before the end of the delay", early)
		}
	})
	sender.Configure(config)

	if stats := sender.drainAndCheckMemory(); stats.Sent != 10 {
		t.Errorf("got %+v, want 10 sent", stats)
	}
}

func TestSpooledEventsSurviveRestart(t *testing.T) {
	sink := newFakeSink(t, httptest.NewServer)
	sink.setStatus(http.StatusServiceUnavailable)
	// SpoolBytes is left at its default.
	config := newConfig(sink.URL)
	config.SpoolDir = t.TempDir()

	firstSender := startSender(t, config)
	firstSender.enqueueMany(100)
	firstSender.waitFor("all events to be spooled", func(stats delivery.Stats) bool { return stats.Spooled == 100 })
	firstSender.shutdown()
	if stats := firstSender.Stats(); stats.Pending != 100 || len(stats.Lost) > 0 {
		t.Errorf("got %+v after shutdown, want 100 pending and none lost", stats)
	}

	sink.setStatus(http.StatusAccepted)
	secondSender := startSender(t, config)
	secondSender.enqueue("new")
	secondSender.waitFor("the spool to be recovered", func(stats delivery.Stats) bool { return stats.Recovered == 100 })
	secondSender.drainAndCheckMemory()

	eventsByID := make(map[string]receivedEvent)
	for _, e := range sink.acceptedEvents() {
		eventsByID[e.header.Get("Ce-Id")] = e
	}
	if len(eventsByID) != 101 {
		t.Fatalf("got %d distinct events, want 101", len(eventsByID))
	}
	sample := eventsByID["event41"]
	if got, want := sample.header.Get("Ce-Agentsequence"), "000000000042"; got != want {
		t.Errorf("got sequence number %q, want %q", got, want)
	}
	if want := "body of event41"; sample.body != want {
		t.Errorf("got body %q, want %q", sample.body, want)
	}
}

// A segment that can never be loaded must not block older segments.
func TestSegmentLargerThanMemoryLimitIsDropped(t *testing.T) {
	config := newConfig(newFakeSink(t, httptest.NewServer).URL)
	config.SpoolDir = t.TempDir()
	existingSpool, err := spool.Open(config.SpoolDir, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{1, 2 << 20} {
		if _, err := existingSpool.Write([]spool.Record{{Event: newEvent("a", make([]byte, size))}}); err != nil {
			t.Fatal(err)
		}
	}
	existingSpool.Close()

	sender := startSender(t, config)
	sender.waitFor("the spool to be recovered", func(stats delivery.Stats) bool { return stats.Recovered == 2 })

	if stats := sender.drainAndCheckMemory(); stats.Sent != 1 || stats.Lost[event.LostSpool] != 1 {
		t.Errorf("got %+v, want 1 sent and 1 lost in the spool", stats)
	}
}

func TestShutdownWithoutSpoolCountsLostEvents(t *testing.T) {
	unblock := make(chan struct{})
	defer close(unblock)
	sink := newFakeSink(t, httptest.NewServer)
	sink.setHandler(func(http.ResponseWriter, *http.Request) { <-unblock })
	sender := startSender(t, newConfig(sink.URL))

	sender.enqueueMany(100)
	sender.shutdown()
	sender.enqueue("late")

	if stats := sender.drainAndCheckMemory(); stats.Lost[event.LostShutdown] != 101 {
		t.Errorf("got %+v, want 101 events lost at shutdown", stats)
	}
}

// If the sink accepts an event after shutdown has begun, the spooler may still be reading the event's buffer.
func TestBuffersAreNotReusedAfterShutdown(t *testing.T) {
	const eventCount = 8
	const bodyBytes = 20 << 10

	var requestsArrived sync.WaitGroup
	requestsArrived.Add(eventCount)
	unblock := make(chan struct{})
	sink := newFakeSink(t, httptest.NewServer)
	sink.setHandler(func(http.ResponseWriter, *http.Request) {
		requestsArrived.Done()
		<-unblock
	})

	sender := startSender(t, newConfig(sink.URL))
	eventBuffers := make(map[*byte]bool)
	for range eventCount {
		body := memory.GetBuffer(bodyBytes)[:bodyBytes]
		eventBuffers[&body[0]] = true
		sender.Enqueue(newEvent("a", body), event.Origin{}, nil)
	}

	requestsArrived.Wait()
	sender.shutdown()
	close(unblock)
	sender.waitFor("the sink to accept all events", func(delivery.Stats) bool {
		return len(sink.acceptedEvents()) == eventCount
	})

	// There is no signal for when the workers have read the responses, so poll for a while.
	for range 100 {
		time.Sleep(time.Millisecond)
		buffer := memory.GetBuffer(bodyBytes)[:1]
		if eventBuffers[&buffer[0]] {
			t.Fatal("got an event's buffer from the pool, want a different one")
		}
	}
}
