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

func TestDailyLimitOfANamespace(t *testing.T) {
	m := New(Options{})
	today := time.Date(2027, 1, 2, 0, 0, 0, 0, time.UTC)
	deliver := func(namespace string, count int) (added int) {
		for i := range count {
			event := cloudevents.New()
			event.SetID(strconv.Itoa(i))
			if m.add(namespace, &event) {
				m.outbox.Finish(m.outbox.Take(today))
				added++
			}
		}
		return added
	}

	m.startDay(today)
	if a, b := deliver("a", maxNamespaceEvents+1), deliver("b", 1); a != maxNamespaceEvents || b != 1 {
		t.Errorf("got %d and %d events, want %d and 1", a, b, maxNamespaceEvents)
	}
	m.startDay(today.AddDate(0, 0, 1))
	if deliver("a", 1) != 1 {
		t.Error("the limit still holds on the next day")
	}
}
