/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// figuresFor is the time of figures if the filter has none, and figuresWithin how long the page waits for them.
const figuresFor, figuresWithin = 24 * time.Hour, 20 * time.Second

// bounded returns the filter with both ends of its time.
func bounded(f table.Filter) table.Filter {
	if f.To.IsZero() {
		f.To = time.Now()
	}
	if f.From.IsZero() {
		f.From = f.To.Add(-figuresFor)
	}
	return f
}

// chart has a bar for each step of time.
type chart struct {
	Name, Figure, Class string
	// Count is how many steps there are. In the SVG each is one wide, and the highest bar is one high.
	Count int
	// Bars is their path.
	Bars string
}

// step is a step of time that has requests. Place is how many steps are before it.
type step struct {
	table.Step
	Place        int
	Address      string
	Median, Slow *int64
	Tokens       int64
}

// figures shows what the chosen exchanges were over time.
func (p *page) figures(w http.ResponseWriter, r *http.Request, v view) {
	by := cmp.Or(r.URL.Query().Get("_by"), "service")
	ctx, cancel := context.WithTimeout(r.Context(), figuresWithin)
	defer cancel()
	f := bounded(v.Filter)
	summary, err := p.Table.Summary(ctx, f, by)
	// A young table would have a single bar.
	if first := slices.IndexFunc(summary, func(s table.Step) bool { return s.Requests > 0 }); err == nil && v.Filter.From.IsZero() && first > len(summary)/2 {
		f.From = summary[first].From
		summary, err = p.Table.Summary(ctx, f, by)
	}
	p.show(w, "figures.html", map[string]any{
		"Fault": p.faultOf(err), "By": by, "Recent": v.Filter.From.IsZero() && v.Filter.To.IsZero(),
		"Count": len(summary), "From": summary[0].From, "To": summary[len(summary)-1].To,
		"Steps": stepsOf(v.Chosen, summary), "Charts": chartsOf(summary), "Tokens": tokenCharts(summary),
	})
}

// faultOf says in a part of the list why it has no figures.
func (p *page) faultOf(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, context.DeadlineExceeded):
		return "It takes too long to add up so many exchanges. Choose a shorter time."
	}
	p.Logger.Error("failed to compute statistics", zap.Error(err))
	return p.said(err)
}

func stepsOf(chosen url.Values, summary []table.Step) (steps []step) {
	chosen = maps.Clone(chosen)
	for i, s := range summary {
		if s.Requests == 0 {
			continue
		}
		chosen.Set("since", s.From.UTC().Format(time.RFC3339))
		chosen.Set("until", s.To.UTC().Format(time.RFC3339))
		step := step{Step: s, Address: "/" + query(chosen), Median: table.Took(0.5, s), Slow: table.Took(0.99, s), Place: i}
		for _, n := range s.Tokens {
			step.Tokens += n
		}
		steps = append(steps, step)
	}
	return steps
}

func chartsOf(summary []table.Step) []chart {
	requests, failures := 0, 0
	for _, s := range summary {
		requests += s.Requests
		failures += s.Failures
	}
	if requests == 0 {
		return nil
	}
	failed := short(int64(failures))
	if failures > 0 {
		failed += fmt.Sprintf(", %.1f%%", 100*float64(failures)/float64(requests))
	}
	of := func(name, figure, class string, value func(table.Step) float64) chart {
		return chart{name, figure, class, len(summary), bars(summary, value, value)}
	}
	took := func(name string, share float64) chart {
		return of(name, durationOf(table.Took(share, summary...)), "", func(s table.Step) float64 {
			if ms := table.Took(share, s); ms != nil {
				return float64(*ms)
			}
			return 0
		})
	}
	return []chart{
		of("Requests", short(int64(requests)), "", func(s table.Step) float64 { return float64(s.Requests) }),
		of("Failures", failed, "bad", func(s table.Step) float64 { return float64(s.Failures) }),
		took("Latency, p50", 0.5), took("Latency, p99", 0.99),
	}
}

// tokenCharts are those of the names with most tokens, and of all others together.
func tokenCharts(summary []table.Step) (charts []chart) {
	const most = 4
	all := make(map[string]int64)
	for _, s := range summary {
		for name, n := range s.Tokens {
			all[name] += n
		}
	}
	names := slices.SortedFunc(maps.Keys(all), func(a, b string) int { return cmp.Or(cmp.Compare(all[b], all[a]), cmp.Compare(a, b)) })
	var groups [][]string
	for i, name := range names {
		if i < most {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], name)
	}
	of := func(group []string) func(table.Step) float64 {
		return func(s table.Step) (tokens float64) {
			for _, name := range group {
				tokens += float64(s.Tokens[name])
			}
			return tokens
		}
	}
	highest := func(s table.Step) (tokens float64) {
		for _, group := range groups {
			tokens = max(tokens, of(group)(s))
		}
		return tokens
	}
	for _, group := range groups {
		total := int64(0)
		for _, name := range group {
			total += all[name]
		}
		name := cmp.Or(group[0], "none")
		if len(group) > 1 {
			name = fmt.Sprintf("%d others", len(group))
		}
		charts = append(charts, chart{name, short(total), "", len(summary), bars(summary, highest, of(group))})
	}
	return charts
}

// bars returns the path of bars for a value of each step. The highest value of scale is one high.
func bars(summary []table.Step, scale, value func(table.Step) float64) string {
	highest := 0.0
	for _, s := range summary {
		highest = max(highest, scale(s))
	}
	var path strings.Builder
	for i, s := range summary {
		if n := value(s); n > 0 {
			// A small one is still seen.
			fmt.Fprintf(&path, "M%d.1 1v-%.3fh.8V1z", i, min(max(n/highest, 0.04), 1))
		}
	}
	return path.String()
}

// short returns a large number in thousands or millions.
func short(n int64) string {
	switch {
	case n < 10_000:
		return fmt.Sprint(n)
	case n < 1_000_000:
		return fmt.Sprintf("%.0fk", float64(n)/1e3)
	}
	return fmt.Sprintf("%.1fM", float64(n)/1e6)
}
