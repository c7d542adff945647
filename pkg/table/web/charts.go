/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *Server) registerChartRoutes() {
	s.handle("GET /charts", s.handleCharts)
}

const (
	// tokensByParameter names the field by which tokens are grouped.
	tokensByParameter = "_tokens_by"
	defaultTokensBy   = "service"
	// maxTokenCharts includes the chart that sums up the smallest groups.
	maxTokenCharts = 4
	// minBarHeight keeps a small value visible.
	minBarHeight = 0.04
)

// chartsView is the part of the list page that shows the matching exchanges over time. In its SVG, each step is one
// unit wide, and the highest bar is one unit high.
type chartsView struct {
	Start, End time.Time
	// HasDefaultPeriod is true if the filter has no time range.
	HasDefaultPeriod bool
	// Width is the number of all steps. Steps has only those with requests.
	Width int
	Steps []chartStep

	Charts      []chart
	TokensBy    string
	TokenCharts []chart

	Unreadable unreadableView
	Error      string
}

type chart struct {
	Name, Total string
	IsError     bool
	Width       int
	// Path is the SVG path of the bars.
	Path string
}

type chartStep struct {
	table.Step
	Index int
	// URL zooms in on the step.
	URL         string
	P50, P99    string
	TotalTokens string
}

func (s *Server) handleCharts(w http.ResponseWriter, r *request) error {
	ctx, cancel := context.WithTimeout(r.Context(), aggregationTimeout)
	defer cancel()

	tokensBy := cmp.Or(r.URL.Query().Get(tokensByParameter), defaultTokensBy)
	filter := r.filter.bounded(s.now())
	series, err := r.querier.Series(ctx, filter, tokensBy)

	// Zoom in on a young table, which would otherwise have a single bar.
	first := slices.IndexFunc(series.Steps, func(step table.Step) bool { return step.Requests > 0 })
	if err == nil && r.filter.Since.IsZero() && first > len(series.Steps)/2 {
		filter.Since = series.Steps[first].Start
		series, err = r.querier.Series(ctx, filter, tokensBy)
	}

	view := newChartsView(r.filter, series, tokensBy)
	if err != nil {
		view.Error = s.fragmentError(err)
	}
	s.render(w, http.StatusOK, "charts.html", view)
	return nil
}

// chooseTokensBy returns the attribute team if it exists, or else the first attribute that is not also a column.
func chooseTokensBy(attributes []string) string {
	if slices.Contains(attributes, "team") {
		return "team"
	}
	for _, attribute := range attributes {
		if attributeField(attribute) == attribute {
			return attribute
		}
	}
	return defaultTokensBy
}

func newChartsView(filter urlFilter, series table.Series, tokensBy string) chartsView {
	view := chartsView{
		HasDefaultPeriod: filter.Since.IsZero() && filter.Until.IsZero(),
		Width:            len(series.Steps),
		TokensBy:         tokensBy,
		Unreadable:       newUnreadableView(series.Unreadable),
	}
	for i, step := range series.Steps {
		if step.Requests > 0 {
			view.Steps = append(view.Steps, newChartStep(filter, i, step))
		}
	}
	if len(view.Steps) == 0 {
		return view
	}

	view.Start = series.Steps[0].Start
	view.End = series.Steps[len(series.Steps)-1].End
	view.Charts = newRequestCharts(series)
	view.TokenCharts = newTokenCharts(series.Steps)
	return view
}

func newChartStep(filter urlFilter, index int, step table.Step) chartStep {
	view := chartStep{Step: step, Index: index}
	view.URL = filter.url("/",
		table.SinceParameter, step.Start.UTC().Format(time.RFC3339),
		table.UntilParameter, step.End.UTC().Format(time.RFC3339))
	view.P50, view.P99 = formatLatency(step.Latency)

	// Sums of tokens are floats, because forged counts can overflow an integer.
	var tokens float64
	for _, count := range step.Tokens {
		tokens += float64(count)
	}
	if tokens > 0 {
		view.TotalTokens = fmt.Sprintf("%.0f", tokens)
	}
	return view
}

func formatLatency(latency *table.Latency) (p50, p99 string) {
	if latency == nil {
		return "", ""
	}
	return formatDuration(&latency.P50MS), formatDuration(&latency.P99MS)
}

func newRequestCharts(series table.Series) []chart {
	var requests, failures, p50s, p99s []float64
	for _, step := range series.Steps {
		latency := cmp.Or(step.Latency, &table.Latency{})
		requests = append(requests, float64(step.Requests))
		failures = append(failures, float64(step.Failures))
		p50s = append(p50s, float64(latency.P50MS))
		p99s = append(p99s, float64(latency.P99MS))
	}

	failureChart := newChart("Failures", formatCompact(sum(failures)), failures, slices.Max(failures))
	failureChart.IsError = true
	if sum(failures) > 0 {
		failureChart.Total += fmt.Sprintf(", %.1f%%", 100*sum(failures)/sum(requests))
	}
	p50, p99 := formatLatency(series.Latency)
	return []chart{
		newChart("Requests", formatCompact(sum(requests)), requests, slices.Max(requests)),
		failureChart,
		newChart("Latency, p50", p50, p50s, slices.Max(p50s)),
		newChart("Latency, p99", p99, p99s, slices.Max(p99s)),
	}
}

// newTokenCharts returns charts on one scale: for the groups with the most tokens, and for all others together.
func newTokenCharts(steps []table.Step) []chart {
	totals := make(map[string]float64)
	for _, step := range steps {
		for group, count := range step.Tokens {
			totals[group] += float64(count)
		}
	}
	groups := slices.SortedFunc(maps.Keys(totals), func(a, b string) int {
		return cmp.Or(cmp.Compare(totals[b], totals[a]), cmp.Compare(a, b))
	})

	rows := make([][]float64, min(len(groups), maxTokenCharts))
	for i := range rows {
		rows[i] = make([]float64, len(steps))
	}
	var scale float64
	for rank, group := range groups {
		row := rows[min(rank, maxTokenCharts-1)]
		for i, step := range steps {
			row[i] += float64(step.Tokens[group])
			scale = max(scale, row[i])
		}
	}

	var charts []chart
	for i, row := range rows {
		name := cmp.Or(groups[i], "none")
		if remaining := len(groups) - i; i == maxTokenCharts-1 && remaining > 1 {
			name = fmt.Sprintf("%d others", remaining)
		}
		charts = append(charts, newChart(name, formatCompact(sum(row)), row, scale))
	}
	return charts
}

// newChart draws one bar for each positive value. A bar of the value scale is one unit high.
func newChart(name, total string, values []float64, scale float64) chart {
	var path strings.Builder
	for i, value := range values {
		if value > 0 {
			fmt.Fprintf(&path, "M%d.1 1v-%.3fh.8V1z", i, max(value/scale, minBarHeight))
		}
	}
	return chart{Name: name, Total: total, Width: len(values), Path: path.String()}
}

func sum(values []float64) float64 {
	var total float64
	for _, value := range values {
		total += value
	}
	return total
}
