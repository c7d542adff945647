/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package driftpage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	featurePath = "/features/requests"

	// serviceParameter is the URL parameter that selects a service. Its value comes from serviceID.
	serviceParameter = "_service"

	// driftTimeout limits a page's drift comparison, including the wait for the memory budget.
	driftTimeout = time.Minute
)

// driftPage holds the data that the list of features and the page of one feature share.
type driftPage struct {
	detector *drift.Detector
	services *drift.ServiceList
	// hasService is false if no matching service received requests. The fields below are then unset.
	hasService bool
	service    drift.Service
	periods    driftPeriods
	result     *drift.Result
	// invalid says why the chosen periods cannot be compared. If it is set, periods and result are not.
	invalid error
}

// withDrift runs the drift comparison that the request selects, and passes the result to use. Both share driftTimeout.
func (s *pages) withDrift(r *site.Request, use func(context.Context, *driftPage) error) error {
	// A comparison reads the bodies of a sample, and shows only their distribution.
	ctx, cancel := context.WithTimeout(readlog.Skip(r.Context()), driftTimeout)
	defer cancel()

	page, err := s.loadDriftPage(ctx, r)
	if err == nil {
		err = use(ctx, page)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w: the comparison timed out, choose shorter periods or run sidenote drift",
			table.ErrUnavailable)
	}
	return err
}

func (s *pages) loadDriftPage(ctx context.Context, r *site.Request) (*driftPage, error) {
	choice, err := parsePeriodChoice(r)
	page := &driftPage{detector: &drift.Detector{Querier: r.Querier, TeamBy: s.teamBy}, invalid: err}
	var listed drift.Period
	if !choice.current.Since.IsZero() {
		listed.Since = choice.current.Since.AddDate(0, 0, -drift.HistoryDays)
	}
	if page.services, err = page.detector.Services(ctx, listed.Restrict(r.Filter.Filter)); err != nil {
		return nil, err
	}
	page.service, page.hasService = chooseService(page.services.Services, r.URL.Query().Get(serviceParameter))
	if !page.hasService {
		return page, nil
	}

	r.Filter.Options = site.Filter{}.Query(serviceParameter, serviceID(page.service), usualParameter, choice.usual)
	if page.invalid != nil {
		return page, nil
	}
	if err = page.compare(ctx, choice); errors.Is(err, table.ErrInvalid) {
		page.invalid = err
		return page, nil
	}
	return page, err
}

// compare sets periods and result.
func (p *driftPage) compare(ctx context.Context, choice periodChoice) error {
	periods, err := choice.resolve(ctx, p.detector.Querier, p.service.Filter)
	if err != nil {
		return err
	}
	query := drift.Query{Service: p.service, Current: periods.Current}
	if periods.HasWindow {
		query.Baseline = []drift.Period{periods.Window}
	}
	if p.result, err = p.detector.Compare(ctx, query); err != nil {
		return err
	}
	p.periods = periods
	return nil
}

// serviceID identifies a service in URLs. The name alone can repeat across namespaces, teams and components.
func serviceID(service drift.Service) string {
	parts := []string{service.Namespace, service.Team, service.Name, service.Component, service.Model}
	for i, part := range parts {
		parts[i] = url.PathEscape(part)
	}
	return strings.Join(parts, "/")
}

// chooseService returns the service with the given ID, or the busiest service if id is empty.
func chooseService(services []drift.Service, id string) (_ drift.Service, exists bool) {
	if id == "" && len(services) > 0 {
		return slices.MaxFunc(services, func(a, b drift.Service) int { return a.Exchanges - b.Exchanges }), true
	}
	for _, service := range services {
		if serviceID(service) == id {
			return service, true
		}
	}
	return drift.Service{}, false
}

// url returns a link with this page's periods as absolute times, so that it always shows the same comparison.
func (p *driftPage) url(filter site.Filter, path string, pairs ...string) string {
	return filter.URL(path, slices.Concat(p.periods.parameters(), pairs)...)
}

type featuresView struct {
	Services []site.Link
	// Service is the name of the selected service, or empty.
	Service string
	// Conditions is the filter without its period.
	Conditions           string
	ClearURL, AllTimeURL string
	Menu                 usualMenu
	Periods              driftPeriods

	// Error says why the periods cannot be compared. It is shown instead of the result, below the menus.
	Error string
	// Result omits its Findings, which are moved to Lines.
	Result  *drift.Result
	Verdict string
	Lines   []featureLine
	// HasMoreServices is true if Services is truncated.
	HasMoreServices bool
	Unreadable      site.UnreadableView
	// Command is the equivalent "sidenote drift" command. It is empty for teams, who cannot reach the API.
	Command string
}

type featureLine struct {
	drift.Column
	URL, Sentence        string
	IsDrifted, IsUnknown bool
	IsChanging           bool
	Histogram            histogramView
	// Period is set if Sentence and Histogram describe only a part of the page's period.
	Period *drift.Period
}

func newFeatureLine(finding drift.Finding) featureLine {
	return featureLine{
		Column:     finding.Column,
		Sentence:   finding.Sentence,
		Period:     finding.Period,
		IsDrifted:  finding.Verdict == drift.Drifted,
		IsChanging: finding.Verdict == drift.Changing,
		IsUnknown:  finding.Verdict == drift.TooFewRows,
		Histogram:  newHistogramView(labelBins(finding.Histogram)),
	}
}

// labelBins returns the bins with their categories written as in a table.
func labelBins(bins []drift.Bin) []drift.Bin {
	bins = slices.Clone(bins)
	for i, bin := range bins {
		if bin.Condition.Operator == drift.IsCategory {
			bins[i].Label = site.FormatCategory(bin.Label)
		}
	}
	return bins
}

func (s *pages) handleFeatures(w http.ResponseWriter, r *site.Request) error {
	var view featuresView
	status := http.StatusOK
	err := s.withDrift(r, func(_ context.Context, page *driftPage) error {
		view = newFeaturesView(r, page)
		if page.invalid != nil {
			status, view.Error = site.StatusCode(page.invalid), page.invalid.Error()
		} else if s.IsOperator() && page.hasService {
			view.Command = driftCommand(r, page)
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.RenderPage(w, r, status, "Features", "features.html", view)
	return nil
}

// renderFeaturesError shows an error that keeps the page from listing its services, as in the time range.
func (s *pages) renderFeaturesError(w http.ResponseWriter, r *site.Request, err error) {
	s.RenderPage(w, r, site.StatusCode(err), "Features", "features.html", featuresView{Error: err.Error()})
}

func newFeaturesView(r *site.Request, page *driftPage) featuresView {
	view := featuresView{
		Conditions:      r.Filter.SearchBox(),
		ClearURL:        r.Filter.WithoutConditions().URL(site.FeaturesPath),
		AllTimeURL:      r.Filter.AllTimeURL(),
		HasMoreServices: page.services.IsTruncated,
		Unreadable:      site.NewUnreadableView(page.services.Unreadable),
	}
	for _, service := range page.services.Services {
		id := serviceID(service)
		pairs := slices.Concat(writtenUsualPeriod(r), []string{serviceParameter, id})
		view.Services = append(view.Services, site.Link{
			Label:     service.String(),
			URL:       r.Filter.URL(site.FeaturesPath, pairs...),
			IsCurrent: page.hasService && id == serviceID(page.service),
		})
	}
	if !page.hasService {
		return view
	}

	view.Service = page.service.String()
	view.Periods = page.periods
	view.Menu = newUsualMenu(r, page)
	if page.invalid != nil {
		return view
	}
	view.Unreadable = site.NewUnreadableView(slices.Concat(page.services.Unreadable, page.result.Unreadable))
	view.Verdict = describeVerdict(page.result, len(view.Unreadable.Files) > 0)

	summary := *page.result
	summary.Findings = nil
	view.Result = &summary
	if summary.Rows == 0 || summary.ReferenceRows == 0 {
		return view
	}

	var drifted, others []featureLine
	for _, finding := range page.result.Findings {
		line := newFeatureLine(finding)
		line.URL = page.url(r.Filter, featurePath, columnParameter(finding.Column), finding.Name)
		if line.IsDrifted || line.IsChanging {
			drifted = append(drifted, line)
		} else {
			others = append(others, line)
		}
	}
	view.Lines = append(drifted, others...)
	return view
}

// describeVerdict summarizes a drift result, such as "2 features drifted". A partial result never says "No drift".
func describeVerdict(result *drift.Result, hasUnreadableFiles bool) string {
	var features, outputs int
	for _, finding := range result.Findings {
		switch {
		case result.Verdict == drift.Drifted && finding.Verdict != drift.Drifted:
		case finding.Verdict == drift.NotCompared:
		case finding.Output:
			outputs++
		default:
			features++
		}
	}
	var counts []string
	if features > 0 {
		counts = append(counts, strutil.Count(features, "feature"))
	}
	if outputs > 0 {
		counts = append(counts, strutil.Count(outputs, "output"))
	}
	columns := strings.Join(counts, " and ")

	switch {
	case result.Verdict == drift.Drifted:
		return columns + " drifted"
	case result.Verdict == drift.TooFewRows:
		return "Too few rows to rule out drift"
	case result.Verdict == drift.Changing:
		return "The latest hours are unusual, so drift is not ruled out"
	case result.Verdict == drift.Partial || hasUnreadableFiles:
		return "Compared only in part, so drift is not ruled out"
	default:
		return "No drift in " + columns
	}
}

// driftCommand returns the command that compares the same rows as the page.
func driftCommand(r *site.Request, page *driftPage) string {
	words := append([]string{"sidenote", "drift"}, site.FromFlag(r)...)
	if teamBy := page.detector.TeamBy; teamBy != "" {
		words = append(words, "--team-by", strutil.ShellWord(teamBy))
	}
	parameters := page.service.Filter.Values()
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		for _, value := range parameters[name] {
			words = append(words, site.WhereFlag(name, value)...)
		}
	}
	current, window := page.periods.Current, page.periods.Window
	words = append(words, "--since", site.FormatInstant(current.Since), "--until", site.FormatInstant(current.Until))
	if page.periods.HasWindow {
		words = append(words,
			"--reference-since", site.FormatInstant(window.Since), "--reference-until", site.FormatInstant(window.Until))
	}
	return strings.Join(words, " ")
}
