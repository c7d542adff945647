/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/logger/metadata"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *Server) registerChartRoutes() {
	s.handle("GET /charts", s.handleCharts)
}

const (
	// tokensByParameter names the field by which tokens are grouped.
	tokensByParameter = "_tokens_by"
	defaultTokensBy   = "model"
	// maxTokenGroups includes the group that sums up the smallest ones.
	maxTokenGroups = 4
	// minBarHeight keeps a small value visible.
	minBarHeight = 0.015
	// maxZooms takes the default period from a day to half an hour, and from there to a few minutes.
	maxZooms = 2
)

// chartsView is the part of the list page that shows the matching exchanges over time. In its SVG, each step is one
// unit wide, and the top of the axis is one unit high.
type chartsView struct {
	Start, End time.Time
	// HasDefaultPeriod is true if the filter has no time range. IsZoomed is true if the charts omit its empty beginning.
	HasDefaultPeriod, IsZoomed bool
	// Width is the number of all steps. Steps has only those with requests.
	Width      int
	Steps      []chartStep
	StepLength string
	Axis       []axisTick

	Charts []chart
	// Sampled counts the requests that stand for several.
	Sampled int

	// UsesTrino makes app.js stop refreshing the charts. CompleteUntil is zero unless Trino has also answered.
	UsesTrino     bool
	CompleteUntil time.Time

	Unreadable unreadableView
	Error      string
}

type chart struct {
	Name, Total string
	// Note says what Total leaves out.
	Note string
	// GroupBy names the fields whose values are the groups.
	GroupBy string
	// Top and Middle label the vertical axis.
	Top, Middle string
	// Layers are drawn in order, the later ones in front.
	Layers []chartLayer
}

// chartLayer is the bars of one color.
type chartLayer struct {
	// Label is the entry in the legend, if any. Class is a CSS class.
	Label, Class string
	// Group identifies the group that the layer shows, if any. With it, app.js keeps the color from page to page.
	Group string
	// Path is the SVG path of the bars.
	Path string
}

type chartStep struct {
	seriesStep
	Index int
	// URL zooms in on the step.
	URL         string
	P50, P99    string
	TotalTokens string
}

func (s *Server) handleCharts(w http.ResponseWriter, r *request) error {
	tokensBy := cmp.Or(r.URL.Query().Get(tokensByParameter), defaultTokensBy)
	filter := r.filter.bounded(s.now())
	filter.Since = cmp.Or(filter.Since, filter.Until.Add(-day))
	ctx, cancel, err := r.chooseEngine(&filter, aggregationTimeout)
	defer cancel()
	var series timeSeries
	if err == nil {
		series, err = querySeries(ctx, r.querier, filter, r.now.Location(), tokensBy)
	}

	// Zoom in on a young table, which would otherwise have a single bar.
	zooms := 0
	for ; err == nil && r.filter.Since.IsZero() && zooms < maxZooms; zooms++ {
		first := slices.IndexFunc(series.Steps, func(step seriesStep) bool { return step.Requests > 0 })
		if first <= len(series.Steps)/2 {
			break
		}
		filter.Since = series.Steps[first].Start
		series, err = querySeries(ctx, r.querier, filter, r.now.Location(), tokensBy)
	}

	view := newChartsView(r.filter, series, tokensBy)
	view.IsZoomed = zooms > 0
	view.UsesTrino, view.CompleteUntil = filter.Engine == table.EngineTrino, series.CompleteUntil
	if err != nil {
		view.Error = s.fragmentError(err)
	}
	s.render(w, http.StatusOK, "charts.html", view)
	return nil
}

// chooseTokensBy returns the attribute team if it exists, or else the first of the user's own attributes that is not
// also a column.
func chooseTokensBy(attributes []string) string {
	if slices.Contains(attributes, "team") {
		return "team"
	}
	for _, attribute := range attributes {
		if attributeField(attribute) == attribute && !metadata.IsReserved(attribute) {
			return attribute
		}
	}
	return defaultTokensBy
}

func newChartsView(filter urlFilter, series timeSeries, tokensBy string) chartsView {
	view := chartsView{
		HasDefaultPeriod: filter.Since.IsZero() && filter.Until.IsZero(),
		Width:            len(series.Steps),
		Unreadable:       newUnreadableView(series.Unreadable),
	}
	for i, step := range series.Steps {
		view.Sampled += step.Sampled
		if step.Requests > 0 {
			view.Steps = append(view.Steps, newChartStep(filter, i, step))
		}
	}
	if len(view.Steps) == 0 {
		return view
	}

	view.Start = series.Steps[0].Start
	view.End = series.Steps[len(series.Steps)-1].End
	view.StepLength, view.Axis = formatStepLength(series.StepLength), series.Axis
	view.Charts = []chart{newRequestChart(series.Steps)}
	if series.Latency != nil {
		view.Charts = append(view.Charts, newLatencyChart(series))
	}
	if tokens := newTokenChart(series, tokensBy); len(tokens.Layers) > 0 || tokens.Note != "" {
		view.Charts = append(view.Charts, tokens)
	}
	return view
}

func formatStepLength(length time.Duration) string {
	switch {
	case length >= day:
		return strutil.Count(int(length/day), "day")
	case length >= time.Hour:
		return strutil.Count(int(length/time.Hour), "hour")
	case length >= time.Minute:
		return strutil.Count(int(length/time.Minute), "minute")
	default:
		return strutil.Count(int(length/time.Second), "second")
	}
}

func newChartStep(filter urlFilter, index int, step seriesStep) chartStep {
	view := chartStep{seriesStep: step, Index: index}
	view.URL = filter.url("/",
		table.SinceParameter, step.Start.UTC().Format(time.RFC3339Nano),
		table.UntilParameter, step.End.UTC().Format(time.RFC3339Nano))
	view.P50, view.P99 = formatLatency(step.Latency)

	tokens := step.OtherTokens
	for _, count := range step.Tokens {
		tokens += count
	}
	if tokens > 0 {
		view.TotalTokens = fmt.Sprintf("%.0f", tokens)
	}
	return view
}

func formatLatency(latency *latencyQuantiles) (p50, p99 string) {
	if latency == nil {
		return "", ""
	}
	return formatDuration(&latency.P50MS), formatDuration(&latency.P99MS)
}

func newRequestChart(steps []seriesStep) chart {
	var requests, failures []float64
	for _, step := range steps {
		requests = append(requests, float64(step.Requests))
		failures = append(failures, float64(step.Failures))
	}

	top := axisTop(slices.Max(requests))
	view := chart{
		Name:   "Requests",
		Total:  format.Count(sum(requests)),
		Top:    formatTick(top),
		Middle: formatTick(top / 2),
		Layers: []chartLayer{{Class: "series-1", Path: drawBars(requests, top)}},
	}
	if failed := sum(failures); failed > 0 {
		label := fmt.Sprintf("%s failed (%s)", format.Count(failed), format.Percent(failed/sum(requests)))
		view.Layers = append(view.Layers, chartLayer{Label: label, Class: "series-error", Path: drawBars(failures, top)})
	}
	return view
}

// newLatencyChart needs a series that has a Latency.
func newLatencyChart(series timeSeries) chart {
	var p50s, p99s []float64
	for _, step := range series.Steps {
		latency := cmp.Or(step.Latency, &latencyQuantiles{})
		p50s = append(p50s, float64(latency.P50MS))
		p99s = append(p99s, float64(latency.P99MS))
	}

	top := axisTop(slices.Max(p99s))
	p50, p99 := formatLatency(series.Latency)
	return chart{
		Name:   "Median latency",
		Total:  p50,
		Top:    formatDurationTick(top),
		Middle: formatDurationTick(top / 2),
		Layers: []chartLayer{
			{Label: "p99 " + p99, Class: "series-faint", Path: drawBars(p99s, top)},
			{Class: "series-1", Path: drawBars(p50s, top)},
		},
	}
}

// newTokenChart stacks the groups with the most tokens, and all others together.
func newTokenChart(series timeSeries, tokensBy string) chart {
	totals := make(map[string]float64)
	var missing int
	var otherTokens float64
	for _, step := range series.Steps {
		missing += step.MissingTokens
		otherTokens += step.OtherTokens
		for group, count := range step.Tokens {
			totals[group] += count
		}
	}
	groups := slices.SortedFunc(maps.Keys(totals), func(a, b string) int {
		return cmp.Or(cmp.Compare(totals[b], totals[a]), cmp.Compare(a, b))
	})

	view := chart{Name: "Tokens by " + tokensBy, Total: "Unknown", GroupBy: tokensBy}
	if missing > 0 {
		view.Note = strutil.Count(missing, "LLM request") + " had no token counts"
	}
	numGroups := len(groups)
	if otherTokens > 0 {
		numGroups++
	}
	if numGroups == 0 {
		return view
	}

	// Each stack includes the groups before it, and is drawn behind them.
	stacks := make([][]float64, min(numGroups, maxTokenGroups))
	heights := make([]float64, len(series.Steps))
	for rank, group := range groups {
		for i, step := range series.Steps {
			heights[i] += step.Tokens[group]
		}
		if rank < len(stacks)-1 {
			stacks[rank] = slices.Clone(heights)
		}
	}
	for i, step := range series.Steps {
		heights[i] += step.OtherTokens
	}
	stacks[len(stacks)-1] = heights

	top := axisTop(slices.Max(heights))
	view.Total, view.Top, view.Middle = format.Count(sum(heights)), formatTick(top), formatTick(top/2)
	for rank, stack := range slices.Backward(stacks) {
		total := sum(stack)
		if rank > 0 {
			total -= sum(stacks[rank-1])
		}
		layer := chartLayer{Class: "series-others", Path: drawBars(stack, top)}
		switch isLast := rank == len(stacks)-1; {
		case isLast && otherTokens > 0:
			layer.Label = "too many others to rank"
		case isLast && numGroups > len(stacks):
			layer.Label = fmt.Sprintf("%d others", numGroups-rank)
		default:
			layer = newGroupLayer(rank, groups[rank:rank+1], layer.Path)
		}
		layer.Label += " " + format.Count(total)
		view.Layers = append(view.Layers, layer)
	}
	return view
}

// newGroupLayer returns the layer of the group that has these values. Its rank is from 0 to 7.
func newGroupLayer(rank int, values []string, path string) chartLayer {
	// The browser stores the ID, and should not keep the names of users.
	id := sha256.Sum256(fmt.Appendf(nil, "%q", values))
	return chartLayer{
		Label: formatGroup(values),
		Class: fmt.Sprint("series-", rank+1),
		Group: hex.EncodeToString(id[:4]),
		Path:  path,
	}
}

func formatGroup(values []string) string {
	var names []string
	for _, value := range values {
		names = append(names, cmp.Or(strutil.Truncate(value, maxNameBytes), usage.NullLabel))
	}
	return strings.Join(names, ", ")
}

// Legend returns the layers that have a label, the one in front first.
func (c chart) Legend() []chartLayer {
	legend := slices.DeleteFunc(slices.Clone(c.Layers), func(layer chartLayer) bool { return layer.Label == "" })
	slices.Reverse(legend)
	return legend
}

// axisTop returns the smallest round number that is at least highest, and whose half is a round integer.
func axisTop(highest float64) float64 {
	return roundUp(max(highest, 2))
}

// roundUp returns the smallest round number that is at least highest, which must be positive.
func roundUp(highest float64) float64 {
	magnitude := math.Pow(10, math.Floor(math.Log10(highest)))
	for _, factor := range []float64{1, 2, 4, 6, 8} {
		if top := factor * magnitude; top >= highest {
			return top
		}
	}
	return 10 * magnitude
}

func formatTick(value float64) string {
	switch {
	case value < 1e3:
		return fmt.Sprintf("%.3g", value)
	case value < 1e6:
		return fmt.Sprintf("%gk", value/1e3)
	case value < 1e9:
		return fmt.Sprintf("%gM", value/1e6)
	default:
		return fmt.Sprintf("%gB", value/1e9)
	}
}

func formatDurationTick(milliseconds float64) string {
	if milliseconds < 1e3 {
		return fmt.Sprintf("%g ms", milliseconds)
	}
	return fmt.Sprintf("%g s", milliseconds/1e3)
}

// drawBars returns an SVG path with one bar for each positive value. A bar of the value top is one unit high.
func drawBars(values []float64, top float64) string {
	var path strings.Builder
	for i, value := range values {
		if value > 0 {
			fmt.Fprintf(&path, "M%d.1 1v-%.3fh.8V1z", i, max(value/top, minBarHeight))
		}
	}
	return path.String()
}

func sum(values []float64) float64 {
	var total float64
	for _, value := range values {
		total += value
	}
	return total
}
