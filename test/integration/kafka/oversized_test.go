//go:build kafka

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/conformance"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	// oversizedBytes is above Kafka's default limit of 1 MiB, and below the maxPayloadBytes of these tests.
	oversizedBytes = 2 << 20
	// oversizedSequence is the sequence number of the oversized event, which is the agent's first.
	oversizedSequence = "000000000001"
)

// TestOversizedEvent sends one event that Kafka does not take, followed by small ones. The Broker responds with 503,
// as it does during an outage.
func TestOversizedEvent(t *testing.T) {
	launch := conformance.NewLocal(t, routeThroughKafka).Launch
	body := jsonString(oversizedBytes)

	t.Run("goes whole to the dead letter sink", func(t *testing.T) {
		t.Parallel()
		deadLetterSink := agenttest.NewSink(t)
		status, events := sendAmongSmallEvents(t, launch, body, agenttest.WithDeadLetterSink(deadLetterSink))

		if event, ok := events[oversizedSequence]; ok {
			t.Errorf("the subscriber received a copy with omitted=%q, want none", event.Attribute("omitted"))
		}
		deadLetters := deadLetterSink.Events()
		if len(deadLetters) != 1 || status.Events.DeadLettered != 1 {
			t.Fatalf("got %d dead letters and a count of %d, want 1", len(deadLetters), status.Events.DeadLettered)
		}
		if got := deadLetters[0].Data(); string(got) != body {
			t.Errorf("got a dead letter with %d bytes of data, want the body of %d bytes", len(got), len(body))
		}
	})

	t.Run("is sent without its body", func(t *testing.T) {
		t.Parallel()
		status, events := sendAmongSmallEvents(t, launch, body)

		event, ok := events[oversizedSequence]
		if !ok {
			t.Fatalf("the subscriber did not receive the event; event counts: %+v", status.Events)
		}
		if omitted := event.Attribute("omitted"); omitted != "size" || len(event.Data()) != 0 {
			t.Errorf("got omitted=%q and %d bytes of data, want omitted=size and no data", omitted, len(event.Data()))
		}
		if want := event.Attribute("correlationid") + "-request"; event.ID() != want {
			t.Errorf("id: got %q, want the original %q", event.ID(), want)
		}
		if got := status.Omitted["size"]; got != 1 {
			t.Errorf("got %d bodies counted as omitted for their size, want 1", got)
		}
	})

	t.Run("is lost and counted with the kserve profile", func(t *testing.T) {
		t.Parallel()
		status, events := sendAmongSmallEvents(t, launch, body, agenttest.WithSettings("profile: kserve"))

		if event, ok := events[oversizedSequence]; ok {
			t.Errorf("the subscriber received a copy with omitted=%q, want none", event.Attribute("omitted"))
		}
		if got := lostEvents(status); got != 1 {
			t.Errorf("got lost events %v, want 1", status.Events.Lost)
		}
	})
}

// TestDefaultLimit sends chats with a picture that Kafka does not take, and one with a picture that it does.
func TestDefaultLimit(t *testing.T) {
	brokerURL, subscriber := createBrokerWithSubscriber(t, kafkaSettings{})
	harness := agenttest.NewHarness(t, conformance.NewLocal(t, routeThroughKafka).Launch,
		agenttest.WithArgs("--sink="+brokerURL), agenttest.WithSettings("mode: request"))

	chats := func() []agenttest.Event {
		return slices.DeleteFunc(subscriber.Events(), func(event agenttest.Event) bool {
			return !strings.Contains(string(event.Data()), "Which animal?")
		})
	}
	var retries []uint64
	for _, size := range []int{oversizedBytes, oversizedBytes, 900_000} {
		predict(t, harness, `{"question":"Which animal?","picture":`+jsonString(size)+"}")
		agenttest.Eventually(t, "the chat has arrived, after small events have shown that the Broker is up", func() bool {
			predict(t, harness, "{}")
			return len(chats()) > len(retries)
		})
		retries = append(retries, harness.WaitIdle().Events.Retried)
	}
	if retries[0] == 0 || retries[2] != retries[0] {
		t.Errorf("got the running totals of retries %v, want retries only for the first request", retries)
	}

	omitted := make(map[string]int)
	for _, event := range chats() {
		omitted[event.Attribute("omitted")]++
	}
	if omitted["media"] != 2 || omitted[""] != 1 {
		t.Errorf("got the questions with these omissions: %v, want two without their picture and one whole", omitted)
	}
}

// sendAmongSmallEvents sends a request with the oversized body, and then small requests until the agent holds no event.
// It checks that all small events arrive intact. It returns the agent's status, and the subscriber's events by
// sequence number.
func sendAmongSmallEvents(
	t *testing.T, launch agenttest.Launcher, oversizedBody string, opts ...agenttest.Option,
) (agenttest.Status, map[string]agenttest.Event) {
	t.Helper()
	brokerURL, subscriber := createBrokerWithSubscriber(t, kafkaSettings{})
	opts = append(opts, agenttest.WithArgs("--sink="+brokerURL), agenttest.WithSettings("maxPayloadBytes: 4194304"))
	harness := agenttest.NewHarness(t, launch, opts...)

	predict(t, harness, oversizedBody)
	subscriber.WaitForEvents(1)

	exchanges := 1
	agenttest.Eventually(t, "the agent has disposed of the oversized event", func() bool {
		predict(t, harness, "{}")
		exchanges++
		subscriber.WaitForEvents(2*exchanges - 1)
		return harness.Status().Events.Pending == 0
	})
	status := harness.WaitIdle()

	events := make(map[string]agenttest.Event)
	agenttest.Eventually(t, "the subscriber has every event that the Broker accepted", func() bool {
		for _, event := range subscriber.Events() {
			events[event.Attribute("agentsequence")] = event
		}
		return uint64(len(events)) >= status.Events.Sent
	})
	for sequence := uint64(2); sequence <= status.Events.Numbered; sequence++ {
		if event := events[fmt.Sprintf("%012d", sequence)]; len(event.Data()) == 0 {
			t.Errorf("small event %d is missing or has no data", sequence)
		}
	}

	if !strings.Contains(harness.Logs.String(), "max.request.size") {
		t.Error("the agent's log does not name the Kafka setting max.request.size")
	}
	return status, events
}

func lostEvents(status agenttest.Status) uint64 {
	var total uint64
	for _, count := range status.Events.Lost {
		total += count
	}
	return total
}
