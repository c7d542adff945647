/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

func TestVerdictsOfServersAreNotAddedUp(t *testing.T) {
	day := time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)
	verdict := func(service string, missing uint64, provenHours time.Duration) table.Completeness {
		return table.Completeness{Day: day, Service: service, Missing: missing, ProvenUntil: day.Add(provenHours * time.Hour)}
	}
	got := chooseVerdicts([]table.Completeness{
		verdict("a", 2, 9), verdict("b", 1, 8), verdict("a", 6, 8), verdict("b", 1, 9), verdict("c", 0, 1),
	})
	want := []table.Completeness{verdict("a", 6, 8), verdict("b", 1, 9), verdict("c", 0, 1)}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("verdicts (-want +got):\n%s", diff)
	}
}
