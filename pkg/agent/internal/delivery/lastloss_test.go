/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

func TestLastLossIsWhenTheCountGrew(t *testing.T) {
	c := newCounters(nil)
	start := time.Unix(1000, 0)
	for i, step := range []struct {
		reason string
		want   time.Time
	}{{"", time.Time{}}, {event.LostShed, start.Add(1)}, {"", start.Add(1)}, {event.LostRejected, start.Add(3)}} {
		if step.reason != "" {
			c.Lost[step.reason]++
		}
		c.dateLosses(start.Add(time.Duration(i)))
		if got := c.LastLoss; !got.Equal(step.want) {
			t.Errorf("step %d: got the last loss at %v, want %v", i, got, step.want)
		}
	}
}
