/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/compare"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxComparedChoices bounds the values in the menus from which a user chooses a pair.
const maxComparedChoices = 500

// comparisonSummary shows a comparison of groups, such as Revisions. It keeps the baseline-candidate pairs with the
// worst results.
type comparisonSummary struct {
	Currency     string
	Pairs        []pairView
	OmittedPairs int
	Notes        []string
	// Menus let the user choose another baseline and candidate. They are empty without two values to choose from.
	Menus []sideMenu
	// AllURL leads back to all pairs. It is empty unless the user has chosen one.
	AllURL string
}

type sideMenu struct {
	Label, Selected string
	Choices         []compare.Choice
}

type pairView struct {
	compare.Pair
	// Charts show both sides over time, with the numbers of the phases as marks.
	Charts        []chart
	PhaseColumns  []usage.Measure
	PhaseRows     []phaseRow
	OmittedPhases int
}

type phaseRow struct {
	compare.PhaseRow
	// URL lists the requests of both sides in the phase.
	URL string
}

// queryComparison compares the values of the query's last field. names is the value of [compareParameter].
func queryComparison(r *site.Request, query usage.Query, names string) (*comparisonSummary, error) {
	if names == "true" {
		names = ""
	}
	baseline, candidate, _ := strings.Cut(names, ",")
	candidate = strings.TrimSpace(candidate)
	comparison, err := compare.New(r.Context(), r.Querier, query, baseline, candidate, r.Now)
	if err != nil {
		return nil, err
	}
	summary := &comparisonSummary{Currency: comparison.Report.Currency(), Notes: comparison.Notes()}
	for _, pair := range comparison.Pairs[:min(len(comparison.Pairs), compare.MaxTimelines)] {
		view, err := newPairView(r, comparison.Field, pair)
		if err != nil {
			return nil, err
		}
		summary.Pairs = append(summary.Pairs, view)
	}
	summary.OmittedPairs = len(comparison.Pairs) - len(summary.Pairs)
	if names != "" {
		summary.AllURL = r.Filter.URL(site.UsagePath, compareParameter, "true")
	} else if len(comparison.Pairs) > 0 {
		baseline, candidate = comparison.Pairs[0].Baseline.Value, comparison.Pairs[0].Candidate.Value
	}

	var choices []compare.Choice
	remaining := maxComparedChoices
	for _, choice := range comparison.Choices() {
		if choice.Values = choice.Values[:min(len(choice.Values), remaining)]; len(choice.Values) > 1 {
			choices, remaining = append(choices, choice), remaining-len(choice.Values)
		}
	}
	if len(choices) > 0 {
		summary.Menus = []sideMenu{{"Baseline", baseline, choices}, {"Canary", candidate, choices}}
	}
	return summary, nil
}

func newPairView(r *site.Request, field string, pair compare.Pair) (view pairView, err error) {
	view = pairView{Pair: pair, PhaseColumns: compare.PhaseMeasures}
	rows, omitted := pair.PhaseRows()
	view.OmittedPhases = omitted
	for _, row := range rows {
		filter := row.Side.Filter
		if row.Served == compare.Both {
			filter = filter.With(usage.GroupField(field), "")
			filter.Where[usage.GroupField(field)] = []string{pair.Baseline.Value, pair.Candidate.Value}
		}
		view.PhaseRows = append(view.PhaseRows, phaseRow{row, requestsURL(filter)})
	}
	if len(rows) > 0 {
		view.Charts, err = newRolloutCharts(r, pair)
	}
	return view, err
}

// newRolloutCharts draws the timeline on which the verdict is based, so it needs no query. The pair must have a phase.
func newRolloutCharts(r *site.Request, pair compare.Pair) ([]chart, error) {
	period := table.Filter{Since: pair.Phases[0].Since, Until: pair.Phases[len(pair.Phases)-1].Until}
	// The baseline may have served alone for weeks, which would leave no space for the rollout.
	if len(pair.Phases) > 1 && pair.Phases[0].Served == compare.OnlyBaseline {
		start := pair.Phases[0].Until
		if since := start.Add(-max(period.Until.Sub(start), time.Minute)); since.After(period.Since) {
			period.Since = since
		}
	}
	axis, err := newTimeAxis(r.Context(), r, period)
	if err != nil {
		return nil, err
	}
	steps := len(axis.Bounds) - 1
	totals := [2][]usage.Totals{make([]usage.Totals, steps), make([]usage.Totals, steps)}
	for start, sides := range pair.Steps() {
		if !start.Before(axis.Bounds[0]) {
			i := sort.Search(steps-1, func(i int) bool { return axis.Bounds[i+1].After(start) })
			totals[0][i].Add(sides[0])
			totals[1][i].Add(sides[1])
		}
	}

	var marks []revisionMark
	minDistance := period.Until.Sub(period.Since) / 30
	for i, phase := range pair.Phases {
		at := slices.MaxFunc([]time.Time{phase.Since, period.Since}, time.Time.Compare)
		if i == 0 || at.Sub(marks[len(marks)-1].At) >= minDistance {
			marks = append(marks, revisionMark{At: at, Number: i + 1})
		}
	}

	var charts []chart
	for _, measure := range []usage.Measure{usage.Requests, usage.FailureRate, usage.MedianLatency} {
		c := chart{Name: measure.Label, Kind: asLines, Unit: measure.Unit, Axis: axis, Marks: marks}
		if measure.IsSum {
			c.Kind = asStack
		}
		for i, side := range []compare.Side{pair.Baseline, pair.Candidate} {
			name := formatGroup([]string{side.Value})
			series := chartSeries{Label: name, Legend: name, Class: []string{"series-others", "series-2"}[i]}
			c.Series = append(c.Series, series.measured(measure, totals[i]))
		}
		charts = append(charts, c)
	}
	return charts, nil
}
