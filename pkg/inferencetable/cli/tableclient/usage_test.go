/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

func TestSummariesOfServersAreNotAddedUp(t *testing.T) {
	day := time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)
	summary := func(service string, missing uint64, hours time.Duration, losses completeness.Losses) completeness.Summary {
		return completeness.Summary{
			Day: day, Service: service, Missing: missing, CountedUntil: day.Add(hours * time.Hour), Losses: losses,
		}
	}
	got := chooseSummaries([]completeness.Summary{
		// The loss is below only one watermark.
		summary("a", 0, 8, nil), summary("a", 6, 9, nil),
		// The server with the later watermark has received late events.
		summary("b", 6, 8, nil), summary("b", 2, 9, nil),
		summary("c", 6, 24, nil), summary("c", 2, 24, nil),
		// One server has not flushed its events without a body.
		summary("d", 1, 8, completeness.Losses{completeness.LossSize: 1, completeness.LossMemory: 3}),
		summary("d", 1, 9, completeness.Losses{completeness.LossSize: 1}),
		summary("e", 0, 1, nil),
	})
	want := []completeness.Summary{
		summary("a", 6, 9, nil), summary("b", 2, 9, nil), summary("c", 2, 24, nil),
		summary("d", 1, 9, completeness.Losses{completeness.LossSize: 1, completeness.LossMemory: 3}), summary("e", 0, 1, nil),
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("summaries (-want +got):\n%s", diff)
	}
}
