/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// maxUsageGroups have a color. The others share one.
	maxUsageGroups = 6
	// maxChartCells bounds the groups times the steps of one query for the chart.
	maxChartCells    = 20_000
	maxUsageTicks    = 8
	maxRevisionMarks = 8
	// maxMarkNumbers fit side by side. Marks that are closer to each other share a number and a position.
	maxMarkNumbers = 60
	// newRevisionDays is how long before the period a new Revision had no request.
	newRevisionDays = 30
)

// usageChart has the same coordinates as [chartsView]. It has no layers if the measure is unknown.
type usageChart struct {
	chart
	IsLines bool
	Width   int
	Steps   []usageStep
	Axis    []axisTick
	// Period says what the chart covers, in which steps and time zone.
	Period string
	Marks  []revisionMark
	// UnmarkedRevisions counts the new Revisions if they are too many to mark.
	UnmarkedRevisions int

	step table.Step
}

type usageStep struct {
	Index      int
	URL, Title string
}

// revisionMark is the first request of a Revision. Its link compares the Revisions of the service.
type revisionMark struct {
	link
	Number int
	Time   time.Time
	X      string
}

// queryUsageChart charts the first rows of a report, which has no steps.
func queryUsageChart(r *request, report *usage.Report, measure usageMeasure) (usageChart, error) {
	query := report.Query
	if query.Filter.Since.IsZero() {
		first, err := usage.FindFirstRequest(r.Context(), r.querier, query.Filter)
		if err != nil {
			return usageChart{}, err
		}
		query.Filter.Since = cmp.Or(first, query.Filter.Since)
	}
	stepName := chooseUsageStep(&query)
	bounds, err := table.AggregateQuery{Filter: query.Filter, Step: query.Step, TimeZone: query.TimeZone}.Steps()
	if err != nil {
		return usageChart{}, err
	}
	series, err := queryUsageSeries(r.Context(), r.querier, report, query, bounds)
	if err != nil {
		return usageChart{}, err
	}

	const layout = "2 Jan 2006 15:04"
	zone := r.now.Location()
	view := usageChart{IsLines: !measure.isSum, Width: len(bounds) - 1, step: query.Step}
	view.Name, view.GroupBy = measure.label+" by "+strings.Join(query.By, " and "), strings.Join(query.By, ",")
	view.Axis = newTimeAxis(bounds, zone, maxUsageTicks)
	view.Period = fmt.Sprintf("%s to %s (%s), in steps of %s.",
		query.Filter.Since.In(zone).Format(layout), query.Filter.Until.In(zone).Format(layout), zone, stepName)
	if _, isKnown := measure.value(report.Total); isKnown {
		view.draw(series, measure, len(report.Rows))
	}
	for i, total := range series.all {
		if total.Requests == 0 {
			continue
		}
		filter := query.Filter
		filter.Since = max(bounds[i], table.NewTimestamp(filter.Since)).Time()
		filter.Until = min(bounds[i+1], table.NewTimestamp(filter.Until)).Time()
		title := "From " + filter.Since.In(zone).Format(layout) + ": " + measure.describe(total)
		for rank, steps := range series.groups {
			if steps[i].Requests > 0 {
				title += "\n" + formatGroup(series.values[rank]) + ": " + measure.describe(steps[i])
			}
		}
		view.Steps = append(view.Steps, usageStep{Index: i, URL: requestsURL(filter), Title: title})
	}
	return view, view.markRevisions(r, bounds)
}

// chooseUsageStep sets the step of a query, and returns its name.
func chooseUsageStep(query *usage.Query) string {
	const maxShortDays, maxDays = 3, 100

	switch period := query.Filter.Until.Sub(query.Filter.Since); {
	case period > maxDays*day:
		query.Step = table.Month
	case period > maxShortDays*day:
		query.Step = table.Day
	default:
		length := chooseStepLength(int64(period.Seconds()))
		// A report aligns such steps in UTC.
		query.Step, query.TimeZone = table.Step(length.String()), ""
		return formatStepLength(length)
	}
	return "1 " + string(query.Step)
}

// usageSeries has the totals of each step: for each group with a color, and for all requests.
type usageSeries struct {
	values [][]string
	groups [][]usage.Totals
	all    []usage.Totals
}

func queryUsageSeries(
	ctx context.Context, querier table.Querier, report *usage.Report, query usage.Query, bounds []table.Timestamp,
) (usageSeries, error) {
	width := len(bounds) - 1
	series := usageSeries{all: make([]usage.Totals, width)}
	top := report.Rows[:min(len(report.Rows), maxUsageGroups)]
	for _, row := range top {
		series.values = append(series.values, row.Values)
		series.groups = append(series.groups, make([]usage.Totals, width))
	}

	// The first query covers all requests. If there are too many groups, each with a color gets one of its own.
	queries := []usage.Query{query}
	if len(report.Rows)*width > maxChartCells {
		queries[0].By = nil
		for _, row := range top {
			one := query
			one.Filter = report.RowFilter(row)
			one.Filter.Since = query.Filter.Since
			queries = append(queries, one)
		}
	}
	for n, query := range queries {
		// The wrapper hides Completeness, which the report of the table has asked for.
		query.IgnoresHops = true
		steps, err := usage.NewReport(ctx, struct{ table.Querier }{querier}, query)
		if err != nil {
			return usageSeries{}, err
		}
		for _, row := range steps.Rows {
			i, _ := slices.BinarySearch(bounds[:width-1], table.NewTimestamp(row.Start))
			if n == 0 {
				series.all[i].Add(row.Totals)
			}
			isGroup := func(values []string) bool { return slices.Equal(values, row.Values) }
			if rank := slices.IndexFunc(series.values, isGroup); rank >= 0 {
				series.groups[rank][i] = row.Totals
			}
		}
	}
	return series, nil
}

// draw stacks the bars of a sum, with the groups that have no color on top. Other measures get a line for each group.
func (c *usageChart) draw(series usageSeries, measure usageMeasure, numGroups int) {
	const unknown = -1

	groups := series.groups
	hasOthers := measure.isSum && numGroups > len(groups)
	if hasOthers {
		groups = append(slices.Clip(groups), series.all)
	}
	heights := make([][]float64, len(groups))
	var highest float64
	for rank, steps := range groups {
		for i, totals := range steps {
			height, isKnown := measure.value(totals)
			switch {
			case !measure.isSum && !isKnown:
				height = unknown
			case measure.isSum && rank > 0 && rank < len(series.groups):
				height += heights[rank-1][i]
			}
			heights[rank], highest = append(heights[rank], height), max(highest, height)
		}
	}

	top := roundUp(cmp.Or(highest, 1))
	c.Top, c.Middle = measure.formatTick(top), measure.formatTick(top/2)
	drawPath := drawLine
	if measure.isSum {
		drawPath = drawBars
	}
	if hasOthers {
		label := strutil.Count(numGroups-len(series.groups), "other")
		c.Layers = []chartLayer{{Label: label, Class: "series-others", Path: drawBars(heights[len(groups)-1], top)}}
	}
	for rank, values := range slices.Backward(series.values) {
		c.Layers = append(c.Layers, newGroupLayer(rank, values, drawPath(heights[rank], top)))
	}
}

// drawLine returns an SVG path through the middles of the steps, with a gap for each negative value.
func drawLine(values []float64, top float64) string {
	var path strings.Builder
	for i, value := range values {
		switch {
		case value < 0:
		case i == 0 || values[i-1] < 0:
			// A point without neighbours is a short dash.
			fmt.Fprintf(&path, "M%d.4 %.3fh.1", i, 1-value/top)
		default:
			fmt.Fprintf(&path, "L%d.5 %.3f", i, 1-value/top)
		}
	}
	return path.String()
}

// markRevisions marks the Revisions of the matching requests that had no request at all in the days before the period.
func (c *usageChart) markRevisions(r *request, bounds []table.Timestamp) error {
	fields := []string{"namespace", "service", "revision"}
	list := func(filter table.Filter) ([]table.Group, error) {
		query := table.AggregateQuery{Filter: filter, GroupBy: fields, Limit: table.MaxGroups}
		result, err := r.querier.Aggregate(r.Context(), query)
		return slices.DeleteFunc(result.Groups, func(group table.Group) bool { return group.Values[2] == "" }), err
	}
	revisions, err := list(r.filter.Filter)
	if err != nil || len(revisions) == 0 {
		return err
	}
	since := r.filter.Since.AddDate(0, 0, -newRevisionDays)
	earlier, err := list(table.Filter{Since: since, Until: r.filter.Since, Engine: table.EngineAuto})
	if err != nil {
		return err
	}
	revisions = slices.DeleteFunc(revisions, func(revision table.Group) bool {
		_, isOld := slices.BinarySearchFunc(earlier, revision, func(a, b table.Group) int {
			return slices.Compare(a.Values, b.Values)
		})
		return isOld
	})
	if len(revisions) > maxRevisionMarks {
		c.UnmarkedRevisions = len(revisions)
		return nil
	}

	for _, revision := range revisions {
		filter := table.Filter{Since: r.filter.Since, Until: r.filter.Until, Engine: table.EngineAuto}
		for i, value := range revision.Values {
			filter = filter.With(fields[i], value)
		}
		first, err := usage.FindFirstRequest(r.Context(), r.querier, filter)
		if err != nil {
			return err
		}
		at := table.NewTimestamp(first)
		if at < bounds[0] {
			continue
		}
		i, _ := slices.BinarySearch(bounds[1:], at+1)
		steps := float64(i) + float64(at-bounds[i])/float64(bounds[i+1]-bounds[i])
		target := r.filter.url(usagePath, byParameter, "revision", measureParameter, failureRate.name,
			"namespace", revision.Values[0], "service", revision.Values[1], "revision", "", compareParameter, "")
		name := link{Label: formatGroup(revision.Values[2:]), URL: target}
		c.Marks = append(c.Marks, revisionMark{link: name, Time: first, X: formatPosition(steps, c.Width)})
	}
	slices.SortFunc(c.Marks, func(a, b revisionMark) int { return a.Time.Compare(b.Time) })
	minDistance := bounds[len(bounds)-1].Time().Sub(bounds[0].Time()) / maxMarkNumbers
	var numbered revisionMark
	for i, mark := range c.Marks {
		if mark.Time.Sub(numbered.Time) >= minDistance {
			mark.Number = numbered.Number + 1
			numbered = mark
		}
		c.Marks[i].Number, c.Marks[i].X = numbered.Number, numbered.X
	}
	return nil
}
