/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestDriftDefaultsToToday(t *testing.T) {
	now := time.Date(2026, time.March, 10, 9, 30, 0, 0, time.FixedZone("", 3600))
	query, err := new(driftOptions).parsePeriods(table.Filter{}, now)
	if err != nil || query.Current.Since.Format(time.RFC3339) != "2026-03-10T00:00:00+01:00" || query.Baseline != nil {
		t.Errorf("parsePeriods() = %+v, %v, want the time since local midnight", query, err)
	}
}

func TestUnusualLatestHoursAreNamed(t *testing.T) {
	until := time.Date(2026, 3, 10, 18, 0, 0, 0, time.Local)
	finding := drift.Finding{
		Column: drift.Column{Name: "income"}, Verdict: drift.Changing, Sentence: "missing in 67 % of rows, usually 0 %",
		Period: &drift.Period{Since: until.Add(-drift.LatestHours), Until: until},
	}
	report := drift.Report{Verdict: drift.Changing, Rows: 1, ReferenceRows: 1, Findings: []drift.Finding{finding}}
	got := formatDrift(&drift.Result{Report: report}, "")
	for _, want := range []string{"changing in the latest hours", "? income", "from 2026-03-10 15:00:00 to 18:00:00: missing"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
