/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// countingTable knows of lost events and removed rows.
type countingTable struct {
	table.Querier
	summaries []completeness.Summary
	removals  table.Removals
}

func (c countingTable) Completeness(context.Context, time.Time) ([]completeness.Summary, error) {
	return c.summaries, nil
}

func (c countingTable) Removals(context.Context) (table.Removals, error) {
	return c.removals, nil
}

func december(day, hour int) time.Time {
	return time.Date(2026, 12, day, hour, 0, 0, 0, time.UTC)
}

func TestReportSaysWhatItLacks(t *testing.T) {
	complete := func(day int) completeness.Summary {
		return completeness.Summary{Day: december(day, 0), CountedUntil: december(day+1, 0), ProvenUntil: december(day+1, 0)}
	}
	limited := func(hour int, limit completeness.ProofLimit) completeness.Summary {
		until := december(14, hour)
		return completeness.Summary{Day: december(14, 0), CountedUntil: until, ProvenUntil: until, Limit: limit}
	}
	inFlight := func(hour int) completeness.Summary {
		summary := limited(hour, completeness.LimitRunning)
		summary.InFlight = 3
		return summary
	}
	lossWithVolume := limited(11, completeness.LimitVolume)
	lossWithVolume.Missing = 50
	withoutWatermark := func(day int) completeness.Summary {
		return completeness.Summary{Day: december(day, 0), CountedUntil: table.MinPlausibleTime, Limit: completeness.LimitOtherServers}
	}
	type summaries = []completeness.Summary
	all := summaries{complete(14), complete(12), complete(10)}
	removals := table.Removals{table.RemovedByRetention: {"2026-12-08", "2026-12-09"}, table.RemovedByErasure: {"2026-12-12"}}

	// The period is from the 9th to noon on the 14th. The 10th, the 12th and the 14th have a request.
	for name, test := range map[string]struct {
		summaries      summaries
		removals       table.Removals
		isTeam         bool
		lost, warnings string
	}{
		"complete":             {summaries: all, lost: "0"},
		"first day uncounted":  {summaries: all[:2], lost: "unknown", warnings: "no count"},
		"middle day uncounted": {summaries: summaries{complete(14), complete(10)}, lost: "unknown", warnings: "no count"},
		"last day uncounted":   {summaries: all[1:], lost: "unknown", warnings: "no count"},
		"other server is behind": {
			summaries: append(summaries{limited(11, completeness.LimitOtherServers)}, all[1:]...),
			lost:      "0", warnings: "counted only up to 2026-12-14 11:00:00 UTC: another table server",
		},
		"other server has never published": {
			summaries: summaries{withoutWatermark(14), withoutWatermark(12), withoutWatermark(10)},
			lost:      "unknown", warnings: "unknown: another table server",
		},
		"in flight": {
			summaries: append(summaries{inFlight(11)}, all[1:]...),
			lost:      "0", warnings: "counted only up to 2026-12-14 11:00:00 UTC: some events have not arrived yet",
		},
		"in flight after the period": {summaries: append(summaries{inFlight(12)}, all[1:]...), lost: "0"},
		"loss and volume": {
			summaries: append(summaries{lossWithVolume}, all[1:]...),
			lost:      "50", warnings: "50 missing|Whether more events were lost is unknown",
		},
		"other server has flushed": {summaries: append(summaries{limited(12, completeness.LimitOtherServers)}, all[1:]...), lost: "0"},
		"silent beside running": {
			summaries: append(summaries{limited(1, completeness.LimitRunning), limited(2, completeness.LimitSilent)}, all[1:]...),
			lost:      "unknown", warnings: "went silent",
		},
		"volume": {
			summaries: all, removals: table.Removals{table.RemovedWithVolume: {"2026-12-11"}},
			lost: "unknown", warnings: "restored, which concerns 2026-12-11",
		},
		"other days": {summaries: all, removals: table.Removals{table.RemovedWithVolume: {"2026-12-08", "2026-12-15"}}, lost: "0"},
		"removed rows": {
			summaries: all, removals: removals,
			lost: "0", warnings: "Retention has removed the rows of 2026-12-09 (UTC)|An erasure has removed",
		},
		"team": {summaries: all, removals: removals, isTeam: true, lost: "unknown", warnings: "Retention|is unknown."},
	} {
		t.Run(name, func(t *testing.T) {
			var rows rowset.Rows
			for _, day := range []int{10, 12, 14} {
				rows = append(rows, &table.Exchange{Time: table.NewTimestamp(december(day, 1)), Namespace: "a", Failed: new(true)})
			}
			var querier table.Querier = countingTable{query.NewExecutor(querytest.RowsSource(rows)), test.summaries, test.removals}
			if test.isTeam {
				querier = table.Scoped(querier, table.Scope{Teams: []string{"a"}})
			}
			period := table.Filter{Since: december(9, 0), Until: december(14, 12)}
			report, err := usage.NewReport(t.Context(), querier, usage.Query{Filter: period})
			if err != nil {
				t.Fatal(err)
			}

			lost := "unknown"
			if count, isKnown := report.LostEvents(); isKnown {
				lost = fmt.Sprint(count)
			}
			got, want := report.Warnings(), strings.FieldsFunc(test.warnings, func(r rune) bool { return r == '|' })
			if lost != test.lost || len(got) != len(want) {
				t.Fatalf("got lost: %s and %q, want %s and %q", lost, got, test.lost, want)
			}
			for i := range want {
				if !strings.Contains(got[i], want[i]) {
					t.Errorf("got the warning %q, want %q", got[i], want[i])
				}
			}
		})
	}
}
