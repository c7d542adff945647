/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const (
	// tokensByParameter names the field by which tokens are grouped.
	tokensByParameter = "_tokens_by"
	defaultTokensBy   = "model"
	teamAttribute     = "team"
	// maxTokenGroups is how many groups get their own color. The rest are combined as "others".
	maxTokenGroups = 3
	maxChartedHops = 4
)

// chartsView holds the summary charts on the request list. Like the list, they include the requests with an empty
// body.
type chartsView struct {
	// Charts is empty if no request matches.
	Charts                []chart
	Table                 chartTable
	IsEstimate, MixesHops bool
	TotalCaveats          []string

	// UsesTrino makes app.js stop refreshing the charts. CompleteUntil is how far Trino's data is complete, or zero.
	UsesTrino     bool
	CompleteUntil time.Time

	Unreadable site.UnreadableView
	Error      string
}

func (s *queryPages) handleCharts(w http.ResponseWriter, r *site.Request) error {
	filter := r.Filter.Bounded(r.Now)
	ctx, cancel, err := r.ChooseEngine(&filter, aggregationTimeout)
	defer cancel()
	view := chartsView{UsesTrino: filter.Engine == table.EngineTrino}
	if err == nil {
		err = view.query(ctx, r, filter)
	}
	if err != nil {
		view.Error = s.FragmentError(err)
	}
	s.Render(w, http.StatusOK, "charts.html", view)
	return nil
}

func (v *chartsView) query(ctx context.Context, r *site.Request, filter table.Filter) error {
	axis, err := newTimeAxis(ctx, r, filter)
	if err != nil || len(axis.Bounds) == 0 {
		return err
	}
	tokensBy := cmp.Or(r.URL.Query().Get(tokensByParameter), defaultTokensBy)
	query := usage.Query{Filter: filter, By: []string{tokensBy}, TimeZone: r.Now.Location().String()}
	report, err := axis.report(ctx, r.Querier, query)
	if errors.Is(err, table.ErrInvalid) {
		// The field has too many values to group by. Retry without it, so that the totals are still shown.
		query.By = nil
		report, err = axis.report(ctx, r.Querier, query)
	}
	if err != nil {
		return err
	}

	total, steps := report.Total, axis.totals(report)
	v.Unreadable, v.CompleteUntil = site.NewUnreadableView(report.Unreadable), report.CompleteUntil
	v.IsEstimate, v.MixesHops, v.TotalCaveats = total.IsEstimate(), report.MixesHops(), report.TotalCaveats()
	if total.Requests == 0 {
		return nil
	}

	if v.MixesHops {
		v.Charts = newHopCharts(axis, report)
		v.Table = newChartTable(r.Filter, v.Charts...)
		return nil
	}

	v.Charts = []chart{newRequestChart(axis, total, steps)}
	if len(total.Duration) > 0 {
		v.Charts = append(v.Charts, newLatencyChart(axis, total, steps))
	}
	if _, isKnown := usage.Tokens.Value(total); isKnown || total.WithoutTokens > 0 {
		v.Charts = append(v.Charts, newTokenChart(axis, report, steps))
	}
	v.Table = newChartTable(r.Filter, v.Charts...)
	return nil
}

// chooseTokensBy returns the attribute team if it exists, or else the first of the user's own attributes that is not
// also a column.
func chooseTokensBy(attributes []string) string {
	if slices.Contains(attributes, teamAttribute) {
		return teamAttribute
	}
	for _, attribute := range attributes {
		if attributeField(attribute) == attribute && !metadata.IsReserved(attribute) {
			return attribute
		}
	}
	return defaultTokensBy
}

// chartableAttributes returns the common attributes of the listed rows, without measurements. The Usage page does not
// use it, because the groups of a bill must not change with the latest rows.
func chartableAttributes(filter table.Filter, rows []table.Conversation) []string {
	return slices.DeleteFunc(commonAttributes(rows), func(attribute string) bool {
		return attribute != teamAttribute && isMeasurement(attribute, filter, rows)
	})
}

// isMeasurement reports whether the filter compares an attribute as a number, or whether the rows have more numbers in
// it than the chart has groups, and rarely repeat one. An ID such as tenant=42 repeats.
func isMeasurement(attribute string, filter table.Filter, rows []table.Conversation) bool {
	isOrdered := func(c table.Comparison) bool { return c.OrdersAttribute() && c.ParsedField().MetadataKey == attribute }
	count, distinct := 0, make(map[float64]bool)
	for _, row := range rows {
		if number, isNumber := table.ParseNumber(row.Latest.Metadata[attribute]); isNumber {
			count++
			distinct[number] = true
		}
	}
	return slices.ContainsFunc(filter.Comparisons, isOrdered) || len(distinct) > max(maxTokenGroups, count/2)
}

// newCard returns a summary chart with the measure's name and total. The caller adds the series.
func newCard(axis *timeAxis, kind string, measure usage.Measure, total usage.Totals) chart {
	return chart{Name: measure.Label, Total: measure.Describe(total), Kind: kind, Unit: measure.Unit, Axis: axis}
}

func newRequestChart(axis *timeAxis, total usage.Totals, steps []usage.Totals) chart {
	failures := chartSeries{Label: "Failures", Class: "series-error"}
	if total.Failures > 0 {
		failures.Legend = fmt.Sprintf("%s failed (%s)", usage.Failures.Describe(total), usage.FailureRate.Describe(total))
	}
	view := newCard(axis, asBars, usage.Requests, total)
	view.Series = []chartSeries{
		chartSeries{Label: "Requests", Class: "series-1"}.measured(usage.Requests, steps),
		failures.measured(usage.Failures, steps),
	}
	return view
}

func newLatencyChart(axis *timeAxis, total usage.Totals, steps []usage.Totals) chart {
	tail := chartSeries{Label: usage.TailLatency.Label, Class: "series-faint"}
	tail.Legend = "p95 " + usage.TailLatency.Describe(total)
	view := newCard(axis, asLines, usage.MedianLatency, total)
	view.Series = []chartSeries{
		chartSeries{Label: usage.MedianLatency.Label, Class: "series-1"}.measured(usage.MedianLatency, steps),
		tail.measured(usage.TailLatency, steps),
	}
	return view
}

// newHopCharts returns the summary charts for requests that several hops have logged. Each of the busiest hops is a
// line, and nothing is added up.
func newHopCharts(axis *timeAxis, report *usage.Report) []chart {
	byHop := &usage.Report{}
	totals := make(map[string]*usage.Totals)
	for _, row := range report.Rows {
		var names []string
		for _, field := range report.HopFields() {
			if name := row.Values[slices.Index(report.By, field)]; name != "" {
				names = append(names, name)
			}
		}
		name := strings.Join(names, "/")
		row.Values = []string{name}
		byHop.Rows = append(byHop.Rows, row)
		totals[name] = cmp.Or(totals[name], &usage.Totals{})
		totals[name].Add(row.Totals)
	}
	hops := slices.SortedFunc(maps.Keys(totals), func(a, b string) int {
		return cmp.Or(cmp.Compare(totals[b].Requests, totals[a].Requests), cmp.Compare(a, b))
	})

	var charts []chart
	for _, measure := range []usage.Measure{usage.Requests, usage.MedianLatency, usage.Tokens} {
		if _, isKnown := measure.Value(report.Total); !isKnown {
			continue
		}
		view := chart{Name: measure.Label + " by hop", GroupBy: "hop", Kind: asLines, Unit: measure.Unit, Axis: axis}
		for rank, name := range hops[:min(len(hops), maxChartedHops)] {
			series := newGroupSeries(rank, []string{name}).measured(measure, axis.totals(byHop, name))
			series.Legend += " " + measure.Describe(*totals[name])
			if measure.Name == usage.Requests.Name && totals[name].Failures > 0 {
				series.Legend += ", " + usage.Failures.Describe(*totals[name]) + " failed"
			}
			view.Series = append(view.Series, series)
		}
		charts = append(charts, view)
	}
	if len(hops) > maxChartedHops {
		charts[0].Note = "The Usage page has " + strutil.Count(len(hops)-maxChartedHops, "more hop")
	}
	return charts
}

// newTokenChart stacks the groups with the most tokens, and all others together.
func newTokenChart(axis *timeAxis, report *usage.Report, steps []usage.Totals) chart {
	view := newCard(axis, asStack, usage.Tokens, report.Total)
	if missing := report.Total.WithoutTokens; missing > 0 {
		view.Note = strutil.Count(missing, "LLM request") + " had no token counts"
	}
	if len(report.By) == 0 {
		view.Series = []chartSeries{chartSeries{Label: view.Name, Class: "series-1"}.measured(usage.Tokens, steps)}
		return view
	}

	view.Name, view.GroupBy = "Tokens by "+report.By[0], report.By[0]
	tokens := make(map[string]float64)
	for _, row := range report.Rows {
		if count, _ := usage.Tokens.Value(row.Totals); count > 0 {
			tokens[row.Values[0]] += count
		}
	}
	groups := slices.SortedFunc(maps.Keys(tokens), func(a, b string) int {
		return cmp.Or(cmp.Compare(tokens[b], tokens[a]), cmp.Compare(a, b))
	})
	for rank, group := range groups[:min(len(groups), maxTokenGroups)] {
		series := newGroupSeries(rank, []string{group}).measured(usage.Tokens, axis.totals(report, group))
		if _, isNumber := table.ParseNumber(group); isNumber {
			series.Legend += ":" // Two numbers in a row would read as one.
		}
		series.Legend += " " + usage.Tokens.Format(tokens[group])
		view.Series = append(view.Series, series)
	}
	if len(groups) > maxTokenGroups {
		view.addOthers(len(groups)-maxTokenGroups, usage.Tokens, steps)
	}
	return view
}
