/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/table/completeness"
)

func TestVerdictsOfServersAreNotAddedUp(t *testing.T) {
	day := time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)
	verdict := func(service string, missing uint64, hours time.Duration, losses completeness.Losses) completeness.Summary {
		return completeness.Summary{
			Day: day, Service: service, Missing: missing, CountedUntil: day.Add(hours * time.Hour), Losses: losses,
		}
	}
	got := chooseSummaries([]completeness.Summary{
		// The loss is below only one watermark.
		verdict("a", 0, 8, nil), verdict("a", 6, 9, nil),
		// The server with the later watermark has received late events.
		verdict("b", 6, 8, nil), verdict("b", 2, 9, nil),
		verdict("c", 6, 24, nil), verdict("c", 2, 24, nil),
		// One server has not flushed its events without a body.
		verdict("d", 1, 8, completeness.Losses{completeness.LossSize: 1, completeness.LossMemory: 3}),
		verdict("d", 1, 9, completeness.Losses{completeness.LossSize: 1}),
		verdict("e", 0, 1, nil),
	})
	want := []completeness.Summary{
		verdict("a", 6, 9, nil), verdict("b", 2, 9, nil), verdict("c", 2, 24, nil),
		verdict("d", 1, 9, completeness.Losses{completeness.LossSize: 1, completeness.LossMemory: 3}), verdict("e", 0, 1, nil),
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("verdicts (-want +got):\n%s", diff)
	}
}
