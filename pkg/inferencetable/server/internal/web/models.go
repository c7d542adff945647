/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	maxModelRows = 1000
)

type modelsView struct {
	// Error is shown instead of the rows.
	Error       string
	Rows        []modelRow
	OmittedRows int
	// Width is the number of steps in each sparkline.
	Width                 int
	SilentDays            int
	MaxFailureRate        string
	Warnings              []string
	EngineNote            string
	LossesURL, AllTimeURL string
	// CountedUntil is the time up to which missing events were counted, or zero if they were not counted.
	CountedUntil time.Time
}

type modelRow struct {
	*usage.Service
	// FeaturesURL and RevisionsURL are empty if their page would have nothing to show.
	RequestsURL, FeaturesURL, RevisionsURL string
	Drift                                  []driftLabel
	// Annotations shows the service's annotations. Each links to all requests with that value, in any service.
	Annotations []site.Link
	// Lines lists the service's components. It is empty for a service without requests.
	Lines []modelLine
	// Missing is the count of missing events, and Losses the most serious finding, if any.
	Missing site.Link
	Losses  string
}

type modelLine struct {
	Component                             string
	Requests                              site.Link
	FailureRate, Cancelled, Latency, Cost measureCell
	// EmptyBodies says how Requests treats the requests with an empty body. It is empty without any.
	EmptyBodies string
	// FailuresURL lists the failures. It is empty without any.
	FailuresURL string
	// RequestBars and FailureBars are SVG paths.
	RequestBars, FailureBars string
	// Failing and Abandoned link to the failed and the cancelled requests of each outage: see [usage.Component.Failing].
	Failing, Abandoned []site.Link
}

func (s *queryPages) handleModels(w http.ResponseWriter, r *site.Request) error {
	filter := r.Filter.WithoutConditions()
	period := table.Filter{Since: r.Filter.Since, Until: cmp.Or(r.Filter.Until, r.Now)}
	ctx, cancel, err := r.ChooseEngine(&period, usageTimeout)
	defer cancel()
	if err != nil {
		return err
	}
	services, report, err := usage.ListServices(ctx, r.Querier, period, s.prices)
	if err != nil {
		return err
	}
	steps, err := table.AggregateQuery{Filter: report.Filter, Step: report.Step}.Steps()
	if err != nil {
		return err
	}
	analyses, err := s.findAnalyses(ctx, r.Querier, report.Filter)
	if err != nil {
		return err
	}
	// Sort failing services first, then drifting services, then services with other problems.
	rank := func(service *usage.Service) int {
		hasDrifted := len(analyses.drifted[serviceKey{service.Namespace, service.Name}]) > 0
		return slices.Index([]bool{service.IsFailing(), hasDrifted, true}, true)
	}
	slices.SortStableFunc(services, func(a, b *usage.Service) int { return cmp.Compare(rank(a), rank(b)) })

	view := modelsView{
		OmittedRows:    max(len(services)-maxModelRows, 0),
		Width:          len(steps) - 1,
		SilentDays:     usage.SilentDays,
		MaxFailureRate: format.Percent(usage.MaxFailureRate),
		Warnings:       report.Warnings(),
		EngineNote:     report.EngineNote(),
		LossesURL:      filter.URL(lossesPath),
		AllTimeURL:     r.Filter.AllTimeURL(),
		CountedUntil:   report.CountedUntil(),
	}
	services = services[:min(len(services), maxModelRows)]
	annotations, err := findAnnotations(ctx, r.Querier, report.Filter, services)
	if err != nil {
		return err
	}
	var column []usage.Totals
	for _, service := range services {
		for _, component := range service.Components {
			column = append(column, component.Totals)
		}
	}
	cost := s.costMeasure(column...)
	for _, service := range services {
		row := newModelRow(filter, service, analyses, cost, steps, r.Now.Location())
		row.Annotations = newRowTags(filter, annotations[serviceKey{service.Namespace, service.Name}])
		view.Rows = append(view.Rows, row)
	}
	s.RenderPage(w, r, http.StatusOK, "Models", "models.html", view)
	return nil
}

func (s *queryPages) renderModelsError(w http.ResponseWriter, r *site.Request, err error) {
	s.RenderPage(w, r, site.StatusCode(err), "Models", "models.html", modelsView{Error: err.Error()})
}

func newModelRow(
	filter site.Filter, service *usage.Service, analyses serviceAnalyses, cost usage.Measure,
	steps []table.Timestamp, zone *time.Location,
) modelRow {
	requests := filter.WithGroup("namespace", service.Namespace).WithGroup("service", service.Name)
	filter.Options = filter.Query("namespace", service.Namespace, "service", service.Name)
	row := modelRow{
		Service:     service,
		RequestsURL: requests.URL("/"),
		Missing:     site.Link{Label: describeMissing(service.Summaries), URL: filter.URL(lossesPath)},
	}
	key := serviceKey{service.Namespace, service.Name}
	if analyses.hasFeatures[key] {
		row.FeaturesURL = filter.URL(site.FeaturesPath)
	}
	if analyses.hasRevisions[key] {
		row.RevisionsURL = requests.URL(site.UsagePath, byParameter, "revision", measureParameter, usage.FailureRate.Name)
	}
	for _, check := range analyses.drifted[key] {
		row.Drift = append(row.Drift, newDriftLabel(check))
	}
	switch {
	case service.LastRequest == 0:
		row.RequestsURL = row.Missing.URL
	case service.IsSilent():
		row.RequestsURL = requests.URL("/", table.SinceParameter, site.AllTime)
	}
	if service.HasLosses() {
		row.Losses = summarizeLosses(service.Summaries, zone)
	}
	for _, component := range service.Components {
		part, noun := requests, "request"
		if len(service.Components) > 1 {
			part = requests.WithGroup("component", component.Name)
			noun = strings.TrimSpace(component.Name + " request")
		}
		usageURL, emptyBodies := part.URL(site.UsagePath, measureParameter, usage.Requests.Name), ""
		if component.HasOnlyEmptyBodies {
			part, emptyBodies = part.WithGroup("request_bytes", "0"), "with an empty body"
			usageURL = part.URL(site.UsagePath, measureParameter, usage.Requests.Name)
		} else if component.EmptyBodies > 0 {
			part = part.WithGroup("request_bytes!", "0")
			emptyBodies = "and " + usage.EmptyBodies.Describe(component.Totals) + " with an empty body"
		}
		line := modelLine{
			EmptyBodies: emptyBodies,
			Component:   component.Name,
			Requests:    site.Link{Label: usage.Requests.Describe(component.Totals), URL: usageURL},
			FailureRate: newMeasureCell(usage.FailureRate, component.Totals),
			Cancelled:   newMeasureCell(usage.CancelledShare, component.Totals),
			Latency:     newMeasureCell(usage.TailLatency, component.Totals),
			Cost:        newMeasureCell(cost, component.Totals),
		}
		line.RequestBars, line.FailureBars = drawSparkline(component.Steps, steps)
		failures := part.WithGroup("failed", "true")
		if component.Cancelled > 0 {
			failures = failures.WithGroup("cancelled", "")
		}
		if component.Failures > 0 {
			line.FailuresURL = failures.URL("/")
		}
		for _, outage := range component.Failing() {
			line.Failing = append(line.Failing, newOutageLink(failures, outage, noun))
		}
		abandoned := part.WithGroup("cancelled", cloudevent.BeforeOutput)
		for _, outage := range component.Abandoned() {
			line.Abandoned = append(line.Abandoned, newOutageLink(abandoned, outage, noun))
		}
		row.Lines = append(row.Lines, line)
	}
	return row
}

// newOutageLink returns a link to the requests that an outage affected, labeled like "3 of the last 4 requests". The
// label includes no time, because readers would mistake it for the start of the outage.
func newOutageLink(affected site.Filter, outage usage.Outage, noun string) site.Link {
	examined := strutil.Count(outage.Examined, strings.TrimSpace(outage.Base+" "+noun))
	if outage.IsEstimate {
		examined = "~" + examined
	}
	if !outage.Start.After(affected.Period.Since) {
		return site.Link{Label: format.Percent(outage.Share()) + " of " + examined, URL: affected.URL("/")}
	}
	label := format.Count(outage.Affected) + " of the last " + examined
	if outage.IsEstimate {
		label = "About " + label
	}
	return site.Link{Label: label, URL: affected.URL("/", table.SinceParameter, site.FormatInstant(outage.Start))}
}

// describeMissing formats the number of missing events. It says "unknown" instead of 0 if a loss could go undetected.
func describeMissing(summaries []completeness.Summary) string {
	var total completeness.Summary
	mayHideGap := usage.CountedUntil(summaries).IsZero()
	awaitsEvents := false
	for _, summary := range summaries {
		total.Merge(summary)
		hasSignOfLoss := completeness.Summary{MissingAtStart: summary.MissingAtStart, Limit: summary.Limit}.NeedsAttention()
		mayHideGap = mayHideGap || hasSignOfLoss || summary.Unnumbered
		awaitsEvents = awaitsEvents || summary.InFlight > 0 || summary.Limit == completeness.LimitOtherServers
	}
	switch {
	case total.Missing > 0:
		return format.Count(total.Missing)
	case mayHideGap:
		return "unknown"
	case awaitsEvents:
		return "0 so far"
	default:
		return "0"
	}
}

// drawSparkline returns two paths of bars, in a box that is 1 high and has a width of 1 for each step. A bar is never
// too low to be seen.
func drawSparkline(rows []usage.Row, steps []table.Timestamp) (requests, failures string) {
	const minHeight = 0.08

	if len(rows) == 0 {
		return "", "" // They were erased between two queries.
	}
	busiest := slices.MaxFunc(rows, func(a, b usage.Row) int { return cmp.Compare(a.Requests, b.Requests) })
	draw := func(count func(usage.Row) int64) string {
		var path strings.Builder
		for _, row := range rows {
			if count(row) > 0 {
				x, _ := slices.BinarySearch(steps, table.NewTimestamp(row.Start))
				fmt.Fprintf(&path, "M%d 1h.8v-%.2fh-.8z", x, max(float64(count(row))/float64(busiest.Requests), minHeight))
			}
		}
		return path.String()
	}
	return draw(func(r usage.Row) int64 { return r.Requests }), draw(func(r usage.Row) int64 { return r.Failures })
}
