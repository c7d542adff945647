/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package monitor

import (
	"strconv"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

// fill offers events with the IDs 0, 1 and so on, and returns how many had room.
func fill(o *outbox, namespace string, count int) (added int) {
	for i := range count {
		event := cloudevents.New()
		event.SetID(strconv.Itoa(i))
		if o.add(namespace, &event) {
			added++
		}
	}
	return added
}

func TestOutboxLimits(t *testing.T) {
	o := &outbox{queues: make(map[string]*queue)}
	for i := range 10 {
		if got := fill(o, strconv.Itoa(i), 1001); got != 1000 {
			t.Fatalf("namespace %d: got room for %d events, want 1000", i, got)
		}
	}
	if fill(o, "last", 1) != 0 || o.isKnown("last", "0") {
		t.Error("got room for more than 10,000 events")
	}

	var day time.Time
	for event := o.next("0", day); event != nil; event = o.next("0", day) {
		o.finish("0", event, true, day)
	}
	if fill(o, "0", 1) != 0 {
		t.Error("got room for more than 1000 events of a namespace in a day")
	}
	o.startDay(day.AddDate(0, 0, 1))
	if fill(o, "1", 1) != 0 || fill(o, "0", 1) != 1 {
		t.Error("on the next day: want room only in the namespace whose events were delivered")
	}
}

func TestRejectedEventDoesNotBlockOthers(t *testing.T) {
	o := &outbox{queues: make(map[string]*queue)}
	fill(o, "a", 2)
	var now time.Time

	o.finish("a", o.next("a", now), false, now)
	if got := o.next("a", now.Add(minBackoff)); got == nil || got.ID() != "1" {
		t.Errorf("got %v, want the second event", got)
	}
}
