/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"testing"
	"time"
)

func TestDrainPolicy(t *testing.T) {
	var (
		nothing       = pendingEvents{wasAdmitted: true}
		onlyReport    = pendingEvents{reports: 1, wasAdmitted: true}
		exchanges     = pendingEvents{exchangeEvents: 2, reports: 1, wasAdmitted: true}
		noSinkAtFirst = pendingEvents{exchangeEvents: 2, reports: 1}
		failingOver   = pendingEvents{exchangeEvents: 2, awaitsFailover: true}
	)
	tests := []struct {
		name string
		// changes has what is pending from each of these seconds on.
		changes     map[int]pendingEvents
		wantSeconds int
	}{
		{"nothing is pending", map[int]pendingEvents{0: nothing}, 0},
		{"only a report is pending", map[int]pendingEvents{0: onlyReport}, 30},
		{"the sink does not exist", map[int]pendingEvents{0: noSinkAtFirst}, 30},
		{"the sink stays down", map[int]pendingEvents{0: exchanges}, 260},
		{"the sink recovers", map[int]pendingEvents{0: exchanges, 70: onlyReport, 71: nothing}, 71},
		{"the sink recovers, but takes no report", map[int]pendingEvents{0: exchanges, 70: onlyReport}, 74},
		{"the sink takes only exchanges", map[int]pendingEvents{0: exchanges, 3: onlyReport}, 30},
		{"a dead letter sink takes a backlog", map[int]pendingEvents{0: failingOver, 50: noSinkAtFirst}, 54},
		{"a dead letter sink takes excluded events", map[int]pendingEvents{
			0:  {exchangeEvents: 2, excluded: 2, wasAdmitted: true, awaitsFailover: true},
			50: {reports: 1, wasAdmitted: true, awaitsFailover: true},
		}, 54},
		{"the sink appears", map[int]pendingEvents{0: noSinkAtFirst, 29: exchanges, 100: nothing}, 100},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			start := time.Unix(0, 0)
			policy := drainPolicy{deadline: start.Add(defaultDrainTimeout), maxDeadline: start.Add(maxDrainDuration)}
			var pending pendingEvents
			for second := 0; second <= test.wantSeconds; second++ {
				if changed, ok := test.changes[second]; ok {
					pending = changed
				}
				isDone := policy.isDone(start.Add(time.Duration(second)*time.Second), pending)
				if want := second == test.wantSeconds; isDone != want {
					t.Fatalf("after %d s: got done %t, want %t", second, isDone, want)
				}
			}
		})
	}
}
