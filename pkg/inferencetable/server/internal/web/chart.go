/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// How a chart draws its series.
const (
	asLines = "lines"
	// asBars overlays the series. asStack stacks them.
	asBars  = "bars"
	asStack = "stack"
)

// chart is a measure over time. static/chart.js draws it from its JSON form.
type chart struct {
	Name  string `json:"-"`
	Total string `json:"-"`
	// Note says what Total leaves out.
	Note string `json:"-"`
	// GroupBy names the fields whose values are the series.
	GroupBy string `json:"-"`

	Kind string `json:"kind"`
	// Unit is the unit of a [usage.Measure].
	Unit   string         `json:"unit"`
	Axis   *timeAxis      `json:"axis"`
	Series []chartSeries  `json:"series"`
	Marks  []revisionMark `json:"marks,omitempty"`
}

// JSON encodes the chart for the custom HTML element <time-chart>, which draws it.
func (c chart) JSON() (string, error) {
	encoded, err := json.Marshal(c)
	return string(encoded), err
}

// chartSeries is the bars or the line of one color.
type chartSeries struct {
	// Label is for the tooltip and the table. Legend is empty if the chart's name already names the series.
	Label  string `json:"label"`
	Legend string `json:"-"`
	// Class is a CSS class. Group is a hash of the series' group-by values, if it has any. chart.js uses Group to give
	// the series the same color on every page.
	Class string `json:"-"`
	Group string `json:"-"`
	// Values and Texts have an element for each step. They are nil and empty where the measure is unknown.
	Values []*float64 `json:"values"`
	Texts  []string   `json:"texts"`
}

// measured returns the series with a value for each step.
func (s chartSeries) measured(measure usage.Measure, steps []usage.Totals) chartSeries {
	s.Values, s.Texts = make([]*float64, len(steps)), make([]string, len(steps))
	for i, totals := range steps {
		if value, isKnown := measure.Value(totals); isKnown {
			s.Values[i], s.Texts[i] = &value, measure.Describe(totals)
		}
	}
	return s
}

// newGroupSeries returns an empty series that is labeled with a group's values. rank, from 0 to 7, selects its color.
func newGroupSeries(rank int, values []string) chartSeries {
	// Hash the values, because the browser stores the ID and must not retain user names.
	id := sha256.Sum256(fmt.Appendf(nil, "%q", values))
	name := formatGroup(values)
	return chartSeries{Label: name, Legend: name, Class: fmt.Sprint("series-", rank+1), Group: hex.EncodeToString(id[:4])}
}

func formatGroup(values []string) string {
	var names []string
	for _, value := range values {
		names = append(names, strutil.Truncate(usage.ValueLabel(value), site.MaxNameBytes))
	}
	return strings.Join(names, ", ")
}

// addOthers adds a series "others" to a stack: the total of all requests minus the existing series.
func (c *chart) addOthers(count int, measure usage.Measure, all []usage.Totals) {
	label := strutil.Count(count, "other")
	others := chartSeries{Label: label, Legend: label, Class: "series-others"}.measured(measure, all)
	for i, rest := range others.Values {
		if rest == nil {
			continue
		}
		for _, series := range c.Series {
			*rest -= *cmp.Or(series.Values[i], new(0.0))
		}
		// Round to zero, because subtracting costs leaves a floating-point residue.
		if *rest < 1e-9 {
			*rest = 0
		}
		others.Texts[i] = measure.Format(*rest)
	}
	c.Series = append(c.Series, others)
}

// timeAxis divides the range of a page into steps.
type timeAxis struct {
	// Bounds lists the start of each step, and the end of the last. They can reach beyond Since and Until.
	Bounds []time.Time `json:"bounds"`
	Since  time.Time   `json:"since"`
	Until  time.Time   `json:"until"`
	// ZoomURL is the page's query, from "?", without its time range. Zooming into the chart adds the new range.
	ZoomURL string `json:"zoomURL"`
	// StepName describes the length of one step, such as "5 minutes".
	StepName string `json:"-"`

	step table.Step
}

// shortSteps are the chart intervals below an hour. A chart uses the shortest that needs at most maxShortSteps steps.
var shortSteps = []struct {
	length time.Duration
	name   string
}{
	{time.Second, "1 second"}, {5 * time.Second, "5 seconds"}, {15 * time.Second, "15 seconds"},
	{time.Minute, "1 minute"}, {5 * time.Minute, "5 minutes"}, {10 * time.Minute, "10 minutes"},
	{30 * time.Minute, "30 minutes"},
}

const (
	maxShortSteps, maxDaySteps = 72, 100
	// maxHourSteps is the longest range, in hours, that is charted by the hour: a week plus the current day.
	maxHourSteps = 8 * 24
)

// newTimeAxis divides the filter's time range into steps. Until must be set. Since defaults to the first request.
func newTimeAxis(ctx context.Context, r *site.Request, filter table.Filter) (*timeAxis, error) {
	axis := &timeAxis{Since: filter.Since.UTC(), Until: filter.Until.UTC()}
	axis.ZoomURL = "?" + r.Filter.Query(table.SinceParameter, "", table.UntilParameter, "").Encode()
	if filter.Since.IsZero() {
		first, err := usage.FindFirstRequest(ctx, r.Querier, filter)
		if err != nil {
			return nil, err
		}
		axis.Since = cmp.Or(first, axis.Until).UTC()
	}
	// Limit the end to a year from now, to bound the number of steps.
	if axis.Until.After(r.Now.AddDate(1, 0, 0)) {
		axis.Until = r.Now.AddDate(1, 0, 0).UTC()
	}

	length := axis.Until.Sub(axis.Since)
	axis.step, axis.StepName = table.Month, "1 month"
	if length <= maxDaySteps*site.Day {
		axis.step, axis.StepName = table.Day, "1 day"
	}
	if length <= maxHourSteps*time.Hour {
		axis.step, axis.StepName = table.Step(time.Hour.String()), "1 hour"
	}
	for _, step := range slices.Backward(shortSteps) {
		if length <= maxShortSteps*step.length {
			axis.step, axis.StepName = table.Step(step.length.String()), step.name
		}
	}

	bounds, err := axis.divide(usage.Query{TimeZone: r.Now.Location().String()}).Steps()
	for _, bound := range bounds {
		axis.Bounds = append(axis.Bounds, bound.Time().UTC())
	}
	return axis, err
}

// inDays returns an axis whose days sum up the hours of a. It returns nil if a has other steps or at most two days, or
// if the days of the time zone do not begin with one of its hours.
func (a *timeAxis) inDays(zone *time.Location) (*timeAxis, error) {
	if a.step != table.Step(time.Hour.String()) || a.Until.Sub(a.Since) <= 2*site.Day {
		return nil, nil
	}
	days := &timeAxis{Since: a.Since, Until: a.Until, step: table.Day}
	bounds, err := days.divide(usage.Query{TimeZone: zone.String()}).Steps()
	for _, bound := range bounds {
		start := bound.Time().UTC()
		if start.Sub(a.Bounds[0])%time.Hour != 0 {
			return nil, nil
		}
		days.Bounds = append(days.Bounds, start)
	}
	return days, err
}

// divide returns query with the time range and the step length of the axis.
func (a *timeAxis) divide(query usage.Query) usage.Query {
	query.Filter.Since, query.Filter.Until, query.Step = a.Since, a.Until, a.step
	return query
}

// report runs a usage query over the axis's time range, with results for each step.
func (a *timeAxis) report(ctx context.Context, querier table.Querier, query usage.Query) (*usage.Report, error) {
	// Hide the querier's Completeness method, so that the report skips that query. No chart shows its result.
	return usage.NewReport(ctx, struct{ table.Querier }{querier}, a.divide(query))
}

// totals sums a report's rows for each time step. It includes only the rows whose group-by values start with values.
func (a *timeAxis) totals(report *usage.Report, values ...string) []usage.Totals {
	steps := make([]usage.Totals, len(a.Bounds)-1)
	for _, row := range report.Rows {
		if slices.Equal(row.Values[:len(values)], values) {
			i := sort.Search(len(steps)-1, func(i int) bool { return a.Bounds[i+1].After(row.Start) })
			steps[i].Add(row.Totals)
		}
	}
	return steps
}

// chartTable shows the numbers of charts that share an axis, for users of screen readers and keyboards.
type chartTable struct {
	Columns []string
	// Rows omits the steps without requests.
	Rows []chartTableRow
	// Days sums up Rows by day. It is empty unless those are the hours of several days.
	Days []chartTableRow
}

type chartTableRow struct {
	Start time.Time
	// URL lists the requests of the step.
	URL   string
	Cells []string
}

func newChartTable(filter site.Filter, charts ...chart) chartTable {
	var view chartTable
	var columns []chartSeries
	for _, c := range charts {
		for _, series := range c.Series {
			columns = append(columns, series)
			if c.GroupBy != "" && len(charts) > 1 {
				series.Label = c.Name + ": " + series.Label
			}
			view.Columns = append(view.Columns, series.Label)
		}
	}

	axis := charts[0].Axis
	filter.Options = nil
	for i := range len(axis.Bounds) - 1 {
		row := chartTableRow{Start: slices.MaxFunc([]time.Time{axis.Bounds[i], axis.Since}, time.Time.Compare)}
		end := slices.MinFunc([]time.Time{axis.Bounds[i+1], axis.Until}, time.Time.Compare)
		row.URL = filter.URL("/",
			table.SinceParameter, site.FormatInstant(row.Start), table.UntilParameter, site.FormatInstant(end))
		for _, series := range columns {
			row.Cells = append(row.Cells, series.Texts[i])
		}
		if strings.Join(row.Cells, "") != "" {
			view.Rows = append(view.Rows, row)
		}
	}
	return view
}
