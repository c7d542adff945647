/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const (
	// usageTimeout bounds all queries of a page together.
	usageTimeout = time.Minute

	maxUsageRows, maxUsageAttributes = 100, 8
)

// The URL parameters of the Usage page, in addition to the filter.
const (
	// byParameter lists the fields to group by, separated by commas.
	byParameter      = "_by"
	measureParameter = "_measure"
	// compareParameter requests a comparison between the values of the last group-by field. It is "true" for all values,
	// or "OLD,NEW" for two. If that field is revision, the page compares them even without this parameter.
	compareParameter = "_compare"
	// orderParameter is the label of the column that orders the table. A minus sign puts the largest value first.
	orderParameter = "_order"
	// stepParameter is the time interval, such as a day or a month, that each row of a CSV download covers.
	stepParameter = "_step"
)

// withUsageFilter wraps a handler of the Usage page. It sets the filter's page options, end time and query engine.
func withUsageFilter(handler func(http.ResponseWriter, *site.Request) error) func(http.ResponseWriter, *site.Request) error {
	return func(w http.ResponseWriter, r *site.Request) error {
		r.Filter.Page, r.Filter.Options = site.UsagePath, url.Values{}
		for _, name := range []string{byParameter, measureParameter, compareParameter, orderParameter} {
			if value := r.URL.Query().Get(name); value != "" {
				r.Filter.Options.Set(name, value)
			}
		}
		if names := r.URL.Query()[compareParameter]; len(names) == 2 { // The page's form has a menu for each side.
			r.Filter.Options.Set(compareParameter, strings.Join(names, ","))
		}
		if len(r.Filter.Options.Encode()) > site.MaxFilterBytes {
			return table.Invalidf("%s is too long: it must have at most %d bytes", byParameter, site.MaxFilterBytes)
		}
		// Ignoring this parameter would give a download whose rows count some requests twice.
		if r.URL.Query().Get("_count_once") == "true" {
			return table.Invalidf("unknown parameter _count_once: name the hop that is not billed, as in %s=service=gateway",
				table.WithoutParameter)
		}
		r.Filter.Filter = r.Filter.Bounded(r.Now)
		ctx, cancel, err := r.ChooseEngine(&r.Filter.Filter, usageTimeout)
		defer cancel()
		if err != nil {
			return err
		}
		r.Request = r.WithContext(ctx)
		return handler(w, r)
	}
}

func (s *queryPages) newUsageQuery(r *site.Request, by string) usage.Query {
	fields := strings.FieldsFunc(by, func(char rune) bool { return char == ',' || char == ' ' })
	return usage.Query{
		Filter: r.Filter.Filter, By: fields, TimeZone: r.Now.Location().String(), Prices: s.prices,
		SeparatesEmptyBodies: true,
	}
}

func (s *queryPages) handleUsageCSV(w http.ResponseWriter, r *site.Request) error {
	query := s.newUsageQuery(r, r.Filter.Options.Get(byParameter))
	query.Step = table.Step(r.URL.Query().Get(stepParameter))
	if query.Step != "" && query.Filter.Since.IsZero() {
		axis, err := newTimeAxis(r.Context(), r, query.Filter)
		if err != nil {
			return err
		}
		query.Filter.Since = axis.Since
	}
	report, err := usage.NewReport(r.Context(), r.Querier, query)
	if err == nil {
		err = s.checkGrouping(r, report)
	}
	if err == nil {
		report.UnsearchedWarning, err = table.DescribeUnsearched(r.Context(), r.Querier, r.Filter.Filter)
	}
	if err != nil {
		return err
	}
	// Fail if files were unreadable, because nobody can tell how much the report lacks.
	if len(report.Unreadable) > 0 {
		return report.Unreadable[0]
	}
	name := "usage"
	if report.MayLackUnflushed() {
		name += "-complete-until-" + report.CompleteUntil.UTC().Format("20060102T150405Z")
	}
	if len(report.Removals) > 0 {
		name += "-rows-removed"
	}
	site.SetAttachment(w, "text/csv; charset=utf-8", name+".csv")
	// Excel needs a byte order mark to read the file as UTF-8. If this write fails, the next fails too and is logged.
	_, _ = w.Write([]byte("\uFEFF"))
	if err := report.WriteCSV(w, report.Warnings()...); err != nil {
		s.Logger().Warn("failed to send a usage report", zap.Error(err))
	}
	return nil
}

type usageView struct {
	Form filterForm
	// By is the grouping, as the user would type it.
	By        string
	Groupings []site.Link
	// Parameters are preserved when the user submits another grouping or comparison.
	Parameters url.Values
	// Error is shown instead of the results. The filter and groupings stay visible, so that the user can correct them.
	Error string

	Measures   []measureTab
	Chart      usageChart
	Warnings   []string
	EngineNote string
	// LossesURL leads to the missing events that Warnings counts. It is empty without any.
	LossesURL string
	// HopLinks count at the calling and at the called service, or show each hop again.
	HopLinks []site.Link
	// LeftOutNote and TotalCaveats stand beside the totals.
	LeftOutNote  string
	TotalCaveats []string
	// Headers labels the group column, and then the cells of Rows and Total. OmittedRows counts the rows not shown.
	// Total is empty if the rows are hops that must not be added up.
	Headers     []sortHeader
	Rows        []usageRow
	Total       []measureCell
	OmittedRows int

	Comparison   *comparisonSummary
	CompareLinks []site.Link
	Downloads    []site.Link
}

// measureTab shows the total of a measure, and leads to its chart.
type measureTab struct {
	site.Link
	Total measureCell
}

type usageRow struct {
	// Series gives the row's color in the chart.
	Series chartSeries
	Name   site.Link
	Cells  []measureCell
}

func (s *queryPages) handleUsage(w http.ResponseWriter, r *site.Request) error {
	attributes, err := listRecentAttributes(r)
	if err != nil {
		return err
	}
	attributes = slices.DeleteFunc(attributes, func(attribute string) bool {
		return metadata.IsReserved(attribute) || attribute == table.FeatureNamesAttribute
	})
	teamField := chooseTokensBy(attributes)
	if s.teamBy != "" {
		teamField = attributeField(s.teamBy)
	}
	attributes = attributes[:min(len(attributes), maxUsageAttributes)]
	query := s.newUsageQuery(r, cmp.Or(r.Filter.Options.Get(byParameter), teamField))

	view := usageView{Form: newFilterForm(r.Filter, attributes), By: strings.Join(query.By, ",")}
	view.Groupings = newGroupings(r.Filter, query.By, teamField, attributes)
	view.Parameters = r.URL.Query()
	view.Parameters.Del(byParameter)
	view.Parameters.Del(compareParameter)

	status := http.StatusOK
	if err := s.queryUsage(r, query, &view); err != nil {
		status, view.Error = site.StatusCode(err), s.FragmentError(err)
	}
	s.RenderPage(w, r, status, "Usage", "usage.html", view)
	return nil
}

// listRecentAttributes returns the attributes of the matching requests on the period's last UTC day with traffic, and
// on the day before. If no request of those days matches, it returns the attributes of all their requests.
func listRecentAttributes(r *site.Request) ([]string, error) {
	ctx, filter := r.Context(), r.Filter.Filter
	if filter.Engine == table.EngineTrino {
		return r.Querier.MetadataKeys(ctx, filter)
	}
	period := table.Filter{Since: filter.Since, Until: filter.Until}
	latest := table.Query{Filter: period, Projection: table.ShortColumns, Limit: 1}
	for x, err := range table.SkipUnreadable(r.Querier.Select(ctx, latest), nil) {
		if err != nil {
			return nil, err
		}
		// Start at midnight, so that the query covers whole files and can use their cached results.
		if since := x.Time.Time().Truncate(site.Day).Add(-site.Day); since.After(period.Since) {
			filter.Since, period.Since = since, since
		}
	}
	if attributes, err := r.Querier.MetadataKeys(ctx, filter); err != nil || len(attributes) > 0 {
		return attributes, err
	}
	if matches, err := table.Count(ctx, r.Querier, filter); err != nil || matches.Exchanges > 0 {
		return nil, err
	}
	return r.Querier.MetadataKeys(ctx, period)
}

func newGroupings(filter site.Filter, by []string, teamField string, attributes []string) []site.Link {
	names := []string{teamField, "model"}
	if teamField != "model" {
		names = append(names, teamField+",model")
	}
	names = append(names, "service", "revision", "user_id")
	for _, attribute := range attributes {
		names = append(names, attributeField(attribute))
	}
	current := strings.Join(by, ",")
	names = append(names, current)

	var links []site.Link
	for i, name := range names {
		if slices.Index(names, name) == i {
			target := filter.URL(site.UsagePath, byParameter, name, compareParameter, "")
			links = append(links, site.Link{
				Label: strings.ReplaceAll(name, ",", " and "), URL: target, IsCurrent: name == current,
			})
		}
	}
	return links
}

// queryUsage runs the usage query, and fills view with its results.
func (s *queryPages) queryUsage(r *site.Request, query usage.Query, view *usageView) error {
	if len(query.By) == 0 {
		return table.Invalidf("missing field in %s: name a column or an attribute, such as model", byParameter)
	}
	axis, err := newTimeAxis(r.Context(), r, query.Filter)
	if err != nil {
		return err
	}
	timeline := axis.divide(query)
	query.KeepsLargest = true
	report, err := usage.NewReportWithTimeline(r.Context(), r.Querier, query, timeline)
	if err == nil {
		err = s.checkGrouping(r, report)
	}
	if err != nil {
		return adviseOnTimeGrouping(err, query.By)
	}
	if report.UnsearchedWarning, err = table.DescribeUnsearched(r.Context(), r.Querier, query.Filter); err != nil {
		return err
	}
	view.EngineNote, view.Warnings = report.EngineNote(), report.Warnings()
	if warning := s.describeMissingKeys(r, query.Filter); warning != "" {
		view.Warnings = append(view.Warnings, warning)
	}
	if report.LossWarning() != "" && s.IsOperator() {
		view.LossesURL = usageLossesURL(r.Filter)
	}
	if len(report.Rows) == 0 {
		return nil
	}
	view.LeftOutNote, view.TotalCaveats = report.LeftOutNote(), report.TotalCaveats()
	isCaveat := func(warning string) bool { return slices.Contains(view.TotalCaveats, warning) }
	view.Warnings = slices.DeleteFunc(view.Warnings, isCaveat)
	view.HopLinks = newHopLinks(report, r.Filter)

	measures := s.usageMeasures(report.Total)
	measure := s.chooseMeasure(measures, r.Filter.Options.Get(measureParameter), report.Total)
	for _, m := range measures {
		tab := measureTab{Link: r.Filter.Link(m.Label, measureParameter, m.Name)}
		if report.HasTotal() {
			tab.Total = newMeasureCell(m, report.Total)
		}
		tab.IsCurrent = m.Name == measure.Name
		view.Measures = append(view.Measures, tab)
	}
	rankGroups(report.Rows, measure)
	s.addUsageTable(view, report, r.Filter)
	if view.Chart, err = queryUsageChart(r, axis, report, measure); err != nil {
		return err
	}

	by := strings.Join(query.By, ",")
	view.Chart.GroupBy = by // Without the fields of the hops, which the user has not chosen.
	const downloadPath = site.UsagePath + "/download.csv"
	view.Downloads = []site.Link{{Label: "Download CSV", URL: r.Filter.URL(downloadPath, byParameter, by)}}
	if axis.Until.Sub(axis.Since) > 2*site.Day {
		step := table.Day
		if axis.step == table.Month {
			step = table.Month
		}
		target := r.Filter.URL(downloadPath, byParameter, by, stepParameter, string(step))
		view.Downloads = append(view.Downloads, site.Link{Label: "CSV per " + string(step), URL: target})
	}

	if report.OmittedRows > 0 {
		view.Downloads = nil // They would be refused.
	}

	field := query.By[len(query.By)-1]
	if field != "revision" {
		target := r.Filter.URL(site.UsagePath, byParameter, "revision", measureParameter, usage.FailureRate.Name,
			compareParameter, "", table.WithoutParameter, "") // The hop that a bill leaves out has Revisions too.
		view.CompareLinks = []site.Link{{Label: "Compare Revisions", URL: target}}
	}
	values := r.Filter.Options.Get(compareParameter)
	if field != "revision" && values == "" {
		view.CompareLinks = append(view.CompareLinks, r.Filter.Link("Compare by "+field, compareParameter, "true"))
		return nil
	}
	view.Comparison, err = queryComparison(r, query, values)
	return err
}

// checkGrouping fails for a misspelled attribute. The page itself offers the team's, even if no request has it.
func (s *queryPages) checkGrouping(r *site.Request, report *usage.Report) error {
	return report.CheckFields(r.Context(), r.Querier, attributeField(s.teamBy))
}

// adviseOnTimeGrouping replaces the error about a field such as day with the remedies that the page offers.
func adviseOnTimeGrouping(err error, by []string) error {
	name := table.TimeColumn.Name
	if unknown, isUnknown := errors.AsType[*table.UnknownFieldError](err); isUnknown {
		name = unknown.Name
	}
	isTime := slices.Contains([]string{"time", "date", "hour", "day", "week", "month", "year"}, strings.ToLower(name))
	if !errors.Is(err, table.ErrInvalid) || !isTime || !slices.Contains(by, name) {
		return err
	}
	return table.Invalidf(`cannot group by %q: group by a field such as model. "As a table" below the chart then lists `+
		`each time step, and a range of more than two days has a CSV per day or month`, name)
}

// usageLossesURL leads to the missing events of a report, to which only the conditions on the service apply.
func usageLossesURL(filter site.Filter) string {
	losses := site.Filter{Period: filter.Period, Parameters: url.Values{}}
	for name, values := range filter.Parameters {
		if field := table.ParameterComparison(name, "").Field; field == "namespace" || field == "service" {
			losses.Parameters[name] = values
		}
	}
	return losses.URL(lossesPath)
}

// addUsageTable adds a table of up to maxUsageRows groups to view. report.Rows must be in the order of the chart's
// series, because a row's index selects its color.
func (s *queryPages) addUsageTable(view *usageView, report *usage.Report, filter site.Filter) {
	columns := s.usageColumns(report)
	cells := func(totals usage.Totals) (row []measureCell) {
		for _, column := range columns {
			row = append(row, newMeasureCell(column, totals))
		}
		return row
	}
	groupLabel := strings.Join(report.By, ", ")
	view.Headers = []sortHeader{newUsageHeader(filter, groupLabel, groupLabel)}
	for _, column := range columns {
		view.Headers = append(view.Headers, newUsageHeader(filter, column.Label, "-"+column.Label))
	}
	ranks := orderUsageRows(report.Rows, groupLabel, columns, filter.Options.Get(orderParameter))
	for _, rank := range ranks[:min(len(ranks), maxUsageRows)] {
		row := report.Rows[rank]
		series := chartSeries{Class: "series-others"}
		if rank < maxUsageGroups {
			series = newGroupSeries(rank, row.Values)
		}
		view.Rows = append(view.Rows, usageRow{Series: series, Name: newGroupLink(report, row), Cells: cells(row.Totals)})
	}
	view.OmittedRows = report.OmittedRows + len(report.Rows) - len(view.Rows)
	if report.HasTotal() {
		view.Total = cells(report.Total)
	}
}

func newGroupLink(report *usage.Report, row usage.Row) site.Link {
	return site.Link{Label: formatGroup(row.Values), URL: requestsURL(report.RequestsFilter(row))}
}

func newHopLinks(report *usage.Report, filter site.Filter) (links []site.Link) {
	for _, choice := range report.HopChoices() {
		query := filter.Query()
		query[table.WithoutParameter] = report.Filter.Excluding(choice.Exclusions...).Values()[table.WithoutParameter]
		links = append(links, site.NewFilterLink("Count at the "+choice.Name+" service",
			site.UsagePath+"?"+query.Encode(), false))
	}
	if len(filter.Exclusions) > 0 {
		links = append(links, filter.Link("Show each hop", table.WithoutParameter, ""))
	}
	return links
}

// requestsURL leads to the list of the requests that match a filter. It is empty if the filter is too long.
func requestsURL(filter table.Filter) string {
	parameters := filter.Values()
	if filter.Since.IsZero() && filter.Until.IsZero() {
		parameters.Set(table.SinceParameter, site.AllTime)
	}
	query := parameters.Encode()
	if len(query) > site.MaxFilterBytes {
		return ""
	}
	return "/?" + query
}
