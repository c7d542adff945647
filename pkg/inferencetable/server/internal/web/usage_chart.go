/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxUsageGroups is how many groups get their own color in the chart.
	maxUsageGroups = 6
	// maxChartCells bounds the groups times the steps of one query for the chart.
	maxChartCells    = 20_000
	maxRevisionMarks = 8
	// maxMarkNumbers is how many numbered marks fit across the chart. Closer marks share a number and a position.
	maxMarkNumbers = 60
	// A Revision counts as new if it received no request in the newRevisionDays before the period.
	newRevisionDays = 30
)

// usageChart is the Usage page's chart with its data table. It has no series if the selected measure is unknown.
type usageChart struct {
	chart
	Table chartTable
	// UnmarkedRevisions counts the new Revisions if they are too many to mark.
	UnmarkedRevisions int
	// Omitted is set if some groups are in no series.
	Omitted *omittedGroups
	// NeedsPrice is true if the measure is the cost.
	NeedsPrice bool
}

// omittedGroups counts the groups that a chart leaves out. Highest is the one with the highest Value, if that is known.
type omittedGroups struct {
	Count   int
	Highest site.Link
	Value   string
}

// revisionMark is the first request of a Revision. Its link compares the Revisions of the service.
type revisionMark struct {
	site.Link `json:"-"`
	Time      time.Time `json:"-"`
	// At is the mark's position on the time axis, and Number is its label. Nearby marks share a position and number.
	At     time.Time `json:"at"`
	Number int       `json:"number"`
}

// queryUsageChart charts a measure over time for the first groups of report, whose rows cover the whole period.
func queryUsageChart(r *site.Request, axis *timeAxis, report *usage.Report, measure usage.Measure) (usageChart, error) {
	view := usageChart{chart: chart{Kind: asLines, Unit: measure.Unit, Axis: axis}}
	view.NeedsPrice = measure.Name == usage.Cost("").Name
	view.Name = measure.Label + " by " + strings.Join(report.By, " and ")
	if _, isKnown := measure.Value(report.Total); isKnown && len(axis.Bounds) > 0 {
		if err := view.querySeries(r, report, measure); err != nil {
			return usageChart{}, err
		}
	}
	err := view.markRevisions(r, report)
	return view, err
}

// querySeries draws a summed measure as stacked bars, with "others" on top, and any other measure as one line per
// group. Hops get lines too, because a stack would add them up. It also fills the tables.
func (c *usageChart) querySeries(r *site.Request, report *usage.Report, measure usage.Measure) error {
	query := report.Query
	query.IgnoresHops, query.KeepsLargest = true, false
	groups := len(report.Rows) + report.OmittedRows
	// If there are too many groups for one query, each charted group is queried separately.
	hasManyGroups := report.Timeline == nil && groups*len(c.Axis.Bounds) > maxChartCells
	queryOfAll := query
	if hasManyGroups {
		queryOfAll.By = nil
	}
	all := report.Timeline
	var err error
	if all == nil {
		if all, err = c.Axis.report(r.Context(), r.Querier, queryOfAll); err != nil {
			return err
		}
	}

	charts := []*chart{&c.chart}
	days, err := c.Axis.inDays(report.Zone())
	if err != nil {
		return err
	}
	if days != nil {
		charts = append(charts, &chart{Axis: days})
	}

	for rank, row := range report.Rows[:min(len(report.Rows), maxUsageGroups)] {
		steps := all
		if hasManyGroups {
			query.Filter = report.RowFilter(row)
			if steps, err = c.Axis.report(r.Context(), r.Querier, query); err != nil {
				return err
			}
		}
		for _, target := range charts {
			series := newGroupSeries(rank, row.Values).measured(measure, target.Axis.totals(steps, row.Values...))
			target.Series = append(target.Series, series)
		}
	}
	others := groups - len(c.Series)
	if measure.IsSum && !report.MixesHops() {
		c.Kind = asStack
		for _, target := range charts {
			if others > 0 {
				target.addOthers(others, measure, target.Axis.totals(all))
			}
		}
	} else if others > 0 {
		c.Omitted = &omittedGroups{Count: others}
		rest := report.Rows[len(c.Series):]
		highest := rest[findHighest(rest, measure)]
		if _, isKnown := measure.Value(highest.Totals); isKnown && report.OmittedRows == 0 {
			c.Omitted.Highest, c.Omitted.Value = newGroupLink(report, highest), measure.Describe(highest.Totals)
		}
	}

	requests := r.Filter
	if report.Total.EmptyBodies > 0 && report.Total.Requests > 0 {
		requests.Parameters = maps.Clone(requests.Parameters)
		requests.Parameters["request_bytes!"] = append(slices.Clip(requests.Parameters["request_bytes!"]), "0")
	}
	c.Table = newChartTable(requests, c.chart)
	if days != nil {
		c.Table.Days = newChartTable(requests, *charts[1]).Rows
	}
	return nil
}

// listNewRevisions returns the Revisions of a report that had no request at all in the days before the period.
func (c *usageChart) listNewRevisions(r *site.Request, report *usage.Report) (revisions []table.Group, err error) {
	list := func(filter table.Filter) ([]table.Group, error) {
		query := table.AggregateQuery{Filter: filter, GroupBy: usage.RevisionFields, Limit: table.MaxGroups}
		result, err := r.Querier.Aggregate(r.Context(), query)
		return result.Groups, err
	}
	revisions = slices.Clone(report.Revisions)
	if report.Timeline == nil {
		revisions, err = list(report.Filter.OnlyInferences())
	}
	revisions = slices.DeleteFunc(revisions, func(group table.Group) bool { return group.Values[2] == "" })

	// Check the previous day first. That usually shows that no Revision is new, which saves reading a month.
	midnight := c.Axis.Since.Truncate(site.Day)
	for _, period := range []table.Filter{
		{Since: midnight.Add(-site.Day), Until: midnight, Engine: report.Filter.Engine},
		{Since: c.Axis.Since.AddDate(0, 0, -newRevisionDays), Until: c.Axis.Since, Engine: table.EngineAuto},
	} {
		if err != nil || len(revisions) == 0 {
			break
		}
		var earlier []table.Group
		earlier, err = list(period)
		revisions = slices.DeleteFunc(revisions, func(revision table.Group) bool {
			_, isOld := slices.BinarySearchFunc(earlier, revision, func(a, b table.Group) int {
				return slices.Compare(a.Values, b.Values)
			})
			return isOld
		})
	}
	return revisions, err
}

// markRevisions marks the first request of each new Revision, whether or not that request matches the filter.
func (c *usageChart) markRevisions(r *site.Request, report *usage.Report) error {
	revisions, err := c.listNewRevisions(r, report)
	if err != nil {
		return err
	}
	if len(revisions) > maxRevisionMarks {
		c.UnmarkedRevisions = len(revisions)
		return nil
	}

	// The report's start time for each Revision can shorten the search for its first request. That time is reliable only
	// if the filter has no conditions except on the time and on the fields that identify a Revision.
	conditions := report.Filter.Values()
	for _, name := range append([]string{table.SinceParameter, table.UntilParameter}, usage.RevisionFields...) {
		conditions.Del(name)
	}
	knowsFirstSteps := len(conditions) == 0 && report.Filter.Engine != table.EngineTrino
	for _, revision := range revisions {
		filter := table.Filter{Since: c.Axis.Since, Until: c.Axis.Until, Engine: table.EngineAuto}
		if start := revision.Start.Time(); knowsFirstSteps && start.After(filter.Since) {
			filter.Since = start
		}
		for i, value := range revision.Values {
			filter = filter.With(usage.RevisionFields[i], value)
		}
		first, err := usage.FindFirstRequest(r.Context(), r.Querier, filter)
		if err != nil {
			return err
		}
		if first.IsZero() {
			continue
		}
		target := r.Filter.URL(site.UsagePath, byParameter, "revision", measureParameter, usage.FailureRate.Name,
			"namespace", revision.Values[0], "service", revision.Values[1], "revision", "", compareParameter, "")
		name := site.Link{Label: formatGroup(revision.Values[2:]), URL: target}
		c.Marks = append(c.Marks, revisionMark{Link: name, Time: first})
	}
	slices.SortFunc(c.Marks, func(a, b revisionMark) int { return a.Time.Compare(b.Time) })
	minDistance := c.Axis.Until.Sub(c.Axis.Since) / maxMarkNumbers
	var numbered revisionMark
	for i, mark := range c.Marks {
		if mark.Time.Sub(numbered.Time) >= minDistance {
			mark.Number = numbered.Number + 1
			numbered = mark
		}
		c.Marks[i].Number, c.Marks[i].At = numbered.Number, numbered.Time
	}
	return nil
}
