/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package usage reports who used which model, and what it cost. It reads an inference table only through
// [table.Querier.Aggregate], and applies the prices to the sums, so a corrected price corrects the past.
package usage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// detailFields are added to [Query.By] when the table is aggregated, so that all requests in a group share their price,
// their service and component, and their outcome.
var detailFields = []string{"service", "component", "model", "response_model", "failed", "cancelled"}

// maxScores is the most scores in a report: an aggregation's limit on sums, minus the sums that every report needs.
const maxScores = 11

// Query is the argument of [NewReport].
type Query struct {
	Filter table.Filter
	// By lists the columns or attributes to group by. At most 3 are allowed, not counting service, component, model,
	// response_model, failed and cancelled. A report adds its [Report.HopFields].
	By []string
	// Step also groups by time, unless it is empty. The filter must then have Since and Until.
	Step table.Step
	// TimeZone is the IANA name of the zone in which days and months begin. Empty means UTC.
	TimeZone string
	// Prices is the price list for computing costs. If it is nil, costs are unknown.
	Prices *Prices
	// IgnoresHops skips the checks that only a bill needs: for repeats (see [Report.MixesHops]), and of the attributes.
	IgnoresHops bool
	// SeparatesEmptyBodies counts the requests with an empty body in [Totals.EmptyBodies], unless the filter names a
	// route or a size.
	SeparatesEmptyBodies bool
	// KeepsLargest makes a report with too many rows keep the largest ones, instead of failing.
	KeepsLargest bool
}

// Report is the usage in a period, together with what it is known to lack.
type Report struct {
	Query
	// Rows is in ascending order of time, and then of the values. It has at most [table.MaxGroups] elements.
	Rows []Row
	// OmittedRows counts the rows that [Query.KeepsLargest] has left out. Total includes them.
	OmittedRows int
	// Total sums all rows. Unless [Report.HasTotal], it shows only which measures are known, and the means of the scores.
	Total Totals
	// Timeline splits the same requests into time steps, as unsorted Rows without scores. Revisions groups them by
	// [RevisionFields], with each group's first step as its Start. Only [NewReportWithTimeline] sets these fields.
	Timeline  *Report
	Revisions []table.Group
	// Completeness counts the lost events on the UTC days that the period touches, or is nil if that is unknown. Of the
	// filter's conditions, only those on namespace and service apply to it.
	Completeness *completeness.Summary
	// Removals lists the UTC days of the period from which the table has removed rows, of any team.
	Removals table.Removals
	// Unreadable lists the files whose rows the report lacks.
	Unreadable table.UnreadableFiles
	// UnsearchedWarning is the result of [table.DescribeUnsearched], for [Report.Warnings]. The caller sets it, because
	// the period that the user asked for can be longer than the report's, which may begin at the first match.
	UnsearchedWarning string
	// CompleteUntil is the time up to which Trino saw all rows. It is zero if another engine answered the query.
	CompleteUntil time.Time

	doubts  lossDoubts
	missing []missingRequests
	// scores names the scores that are summed. omittedScores names the scores beyond maxScores.
	scores        []string
	omittedScores map[string]bool
	// unpricedModels names the models of the requests that Total.WithoutPrice counts.
	unpricedModels map[string]bool
	hops           hopFindings
	// unconfirmed counts the rows with "omitted: settings" in a report by an attribute.
	unconfirmed int

	zone *time.Location
	// steps lists the start of each step, followed by the end of the last step.
	steps []table.Timestamp
}

// lossDoubts says why [Report.Completeness] may not count every lost event.
type lossDoubts struct {
	// uncounted says why lost events may not have been counted for some day or server. It is normally empty.
	uncounted string
	// signOfLoss is a reason to suspect losses that were not counted, or completeness.LimitNone.
	signOfLoss completeness.ProofLimit
	// unsettled says why the latest events of the period cannot be checked for losses yet, or is completeness.LimitNone.
	unsettled completeness.ProofLimit
	// needsServer is true if the report was made from files, without a table server.
	needsServer bool
}

// reportBuilder holds what is needed only while a Report is computed.
type reportBuilder struct {
	*Report
	// timeline builds Report.Timeline. It is nil without one.
	timeline *reportBuilder
	// rowIndexes locates the elements of Rows until they are sorted.
	rowIndexes map[rowKey]int
	// routes has the traffic of each route. The keys lack the namespace if the query has no room to group by it.
	routes hop.Routes
	// hasEmptyBodies is true once a request has been seen that [Query.SeparatesEmptyBodies] applies to.
	hasEmptyBodies bool
	// sizes has the size of every row, also beyond the limit. It is filled only for [Query.KeepsLargest].
	sizes rowSizes
	// visit receives the rows instead of Rows and Total, unless it is nil.
	visit func(Row)

	// The first pass over the table sets these fields for the second: see [reportBuilder.refine].
	readsEmptyBodiesApart bool
	keptRows              map[rowID]bool
}

// Row is the usage of one group of requests, which share their [Query.By] values and their time step, such as a day.
type Row struct {
	// Values holds the row's value for each field of [Query.By]. NULL is the empty string.
	Values []string
	// Start is the beginning of the step in the query's time zone, or zero without steps.
	Start time.Time
	// Last is the time of the row's latest request, in whole seconds. It is set only with time steps or a timeline.
	Last table.Timestamp
	Totals
}

// NewReport computes a report of the inferences that match. It also asks for lost events and removed rows, if the
// querier has these methods of [wholetable.Table].
//
// The error matches [table.ErrInvalid] if the query is invalid or has too many rows.
func NewReport(ctx context.Context, querier table.Querier, query Query) (*Report, error) {
	r, err := newReportBuilder(query)
	if err != nil {
		return nil, err
	}
	return r.compute(ctx, querier)
}

// NewReportWithTimeline is like [NewReport], and computes [Report.Timeline] in the same pass over the table. The
// timeline argument must be a copy of query with Step set, whose start may be moved forward as far as the first
// request. Report.Timeline stays nil if the two queries end at different times, or if the timeline exceeds an
// aggregation's limits on fields or groups.
func NewReportWithTimeline(ctx context.Context, querier table.Querier, query, timeline Query) (*Report, error) {
	r, err := newReportBuilder(query)
	if err == nil && timeline.Filter.Until.Equal(query.Filter.Until) {
		r.timeline, err = newReportBuilder(timeline)
	}
	if err != nil {
		return nil, err
	}
	return r.compute(ctx, querier)
}

// VisitSteps groups the subset of r's requests that part selects by the fields in by and by time step, and calls visit
// with each row. The rows are unsorted, and several can have the same values and step. It adds the files that it cannot
// read to r.Unreadable.
//
// VisitSteps needs only one pass over the table for each period with constant prices, because it reuses r's score
// names, and does not check for lost events or for requests that several services logged.
func (r *Report) VisitSteps(
	ctx context.Context, querier table.Querier, part table.Filter, by []string, step table.Step, visit func(Row),
) error {
	builder, err := newReportBuilder(Query{Filter: part, By: by, Step: step, TimeZone: r.TimeZone, Prices: r.Prices})
	if err != nil {
		return err
	}
	builder.scores, builder.visit = r.scores, visit
	for _, period := range r.Prices.splitPeriod(part) {
		if err := builder.addPeriod(ctx, querier, period); err != nil {
			return err
		}
	}
	r.Unreadable.Add(builder.Unreadable...)
	return nil
}

// CheckFields fails for a misspelled attribute in [Query.By], which would give a column without values. It accepts the
// known fields even if no request has them.
func (r *Report) CheckFields(ctx context.Context, querier table.Querier, known ...string) error {
	if len(r.Rows) == 0 {
		return nil
	}
	suspects := table.Filter{Engine: table.EngineAuto}
	for i, name := range r.By {
		isSet := func(row Row) bool { return row.Values[i] != "" }
		if !slices.ContainsFunc(r.Rows, isSet) && !slices.Contains(r.HopFields(), name) && !slices.Contains(known, name) {
			suspects = suspects.With(name, table.AnyValue)
		}
	}
	return table.CheckFields(ctx, querier, suspects)
}

// Zone returns the time zone of the query.
func (r *Report) Zone() *time.Location {
	return r.zone
}

func newReportBuilder(query Query) (*reportBuilder, error) {
	if len(query.aggregation(query.Filter).GroupBy) > table.MaxGroupFields {
		return nil, table.Invalidf("too many fields to group by: name at most %d besides %s",
			table.MaxGroupFields-len(detailFields), strings.Join(detailFields, ", "))
	}
	// Validate the time zone here, because query.Steps ignores it unless the step is a day or a month.
	if _, err := (table.AggregateQuery{TimeZone: query.TimeZone}).Steps(); err != nil {
		return nil, err
	}
	query.SeparatesEmptyBodies = query.SeparatesEmptyBodies && !NamesRoute(query.Filter) && !namesSize(query.Filter)
	r := &reportBuilder{
		Report:     &Report{Query: query, omittedScores: map[string]bool{}, unpricedModels: map[string]bool{}},
		routes:     hop.Routes{},
		rowIndexes: map[rowKey]int{},
		sizes:      rowSizes{},
	}
	var err error
	if r.zone, err = time.LoadLocation(query.TimeZone); err != nil {
		return nil, fmt.Errorf("load time zone: %w", err)
	}
	r.steps, err = query.Steps()
	return r, err
}

func (r *reportBuilder) compute(ctx context.Context, querier table.Querier) (*Report, error) {
	var err error
	if r.Filter.Engine, err = table.ChooseEngine(ctx, querier, r.Filter); err != nil {
		return nil, err
	}
	if r.scores, err = table.ScoreNames(ctx, querier, r.Filter); err != nil {
		return nil, fmt.Errorf("list scores: %w", err)
	}
	if len(r.scores) > maxScores {
		for _, name := range r.scores[maxScores:] {
			r.omittedScores[name] = true
		}
		r.scores = r.scores[:maxScores]
	}

	passes := &repeatQuerier{Querier: querier}
	if err := r.addPeriods(ctx, passes); err != nil {
		return nil, err
	}
	if !r.IgnoresHops {
		if err := r.checkHops(ctx, querier); err != nil {
			return nil, err
		}
	}
	if r, err = r.refine(ctx, passes); err != nil {
		return nil, err
	}
	slices.SortFunc(r.Rows, func(a, b Row) int {
		return cmp.Or(a.Start.Compare(b.Start), slices.Compare(a.Values, b.Values))
	})
	if r.timeline != nil {
		r.Timeline = r.timeline.Report
	}
	r.checkCompleteness(ctx, querier)
	if !r.IgnoresHops {
		err = r.checkAttributes(ctx, querier)
	}
	return r.Report, err
}

// addPeriods makes one pass over the table.
func (r *reportBuilder) addPeriods(ctx context.Context, querier table.Querier) error {
	periods := r.Prices.splitPeriod(r.Filter)
	if r.timeline != nil && r.timeline.Filter.Since.After(r.Filter.Since) {
		// Also query the time before the timeline starts, so that its unreadable files are reported.
		before, after := r.Filter, r.Filter
		before.Until, after.Since = r.timeline.Filter.Since, r.timeline.Filter.Since
		periods = slices.Concat(r.Prices.splitPeriod(before), r.Prices.splitPeriod(after))
	}
	for _, period := range periods {
		parts := []table.Filter{period}
		if r.readsEmptyBodiesApart {
			parts = []table.Filter{WithoutEmptyBodies(period), OnlyEmptyBodies(period)}
		}
		for _, part := range parts {
			if err := r.addPeriod(ctx, querier, part); err != nil {
				return err
			}
		}
	}
	return nil
}

// FindFirstRequest returns the time of the oldest readable exchange that matches a filter, or else the zero time. A
// query with steps can begin there. The filter must have Until.
func FindFirstRequest(ctx context.Context, querier table.Querier, filter table.Filter) (time.Time, error) {
	engine, err := table.ChooseEngine(ctx, querier, filter)
	if err != nil {
		return time.Time{}, err
	}
	if filter.Engine = engine; engine == table.EngineTrino {
		if filter.Since, err = findFirstDay(ctx, querier, filter); err != nil || filter.Since.IsZero() {
			return time.Time{}, err
		}
	}
	return FindRequestTime(ctx, querier, table.Query{Filter: filter, OldestFirst: true})
}

// FindRequestTime returns the time of the first readable exchange in the order of a query, or else the zero time.
func FindRequestTime(ctx context.Context, querier table.Querier, query table.Query) (time.Time, error) {
	query.Limit, query.Projection = 1, table.ShortColumns
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
		if err != nil {
			return time.Time{}, fmt.Errorf("find the time of a request: %w", err)
		}
		return x.Time.Time(), nil
	}
	return time.Time{}, nil
}

// findFirstDay returns the first day on which a filter matches, or the zero time, so that later queries can skip the
// earlier days.
func findFirstDay(ctx context.Context, querier table.Querier, filter table.Filter) (time.Time, error) {
	oldest, err := FindFirstRequest(ctx, querier, table.Filter{Since: filter.Since, Until: filter.Until})
	if err != nil || oldest.IsZero() {
		return time.Time{}, err
	}
	filter.Since = oldest
	days, err := querier.Aggregate(ctx, table.AggregateQuery{Filter: filter, Step: table.Day})
	if err != nil || len(days.Groups) == 0 {
		return time.Time{}, err
	}
	return max(days.Groups[0].Start, table.NewTimestamp(oldest)).Time(), nil
}

// Steps returns the beginning of each step of a report, and then the end of the last.
func (q Query) Steps() ([]table.Timestamp, error) {
	return q.aggregation(q.Filter).Steps()
}

// aggregation returns the query for a part of the period.
func (q Query) aggregation(period table.Filter) table.AggregateQuery {
	aggregation := table.AggregateQuery{
		Filter:     period.OnlyInferences(),
		GroupBy:    slices.Clone(q.By),
		Step:       q.Step,
		Sums:       slices.Clone(sums),
		Histograms: histograms,
		IsWeighted: true,
		Limit:      table.MaxGroups,
	}
	if q.SeparatesEmptyBodies {
		aggregation.Histograms = append(slices.Clip(histograms), requestBytesField)
	}
	// Only calendar steps use the time zone. Other steps would be misaligned across a daylight saving change.
	if q.Step == table.Day || q.Step == table.Month {
		aggregation.TimeZone = q.TimeZone
	}
	for _, name := range detailFields {
		if !slices.Contains(q.By, name) {
			aggregation.GroupBy = append(aggregation.GroupBy, name)
		}
	}
	if !slices.Contains(q.By, "namespace") && len(aggregation.GroupBy) < table.MaxGroupFields {
		aggregation.GroupBy = append(aggregation.GroupBy, "namespace")
	}
	return aggregation
}

type rowKey struct {
	values string
	start  table.Timestamp
}

func newRowKey(values []string, start table.Timestamp, hasSteps bool) rowKey {
	if !hasSteps {
		start = 0
	}
	// 0xff is a safe separator, because it never occurs in valid UTF-8.
	return rowKey{values: strings.Join(values, "\xff"), start: start}
}

var errTooManyRows = table.Invalidf("the report has more than %d rows: "+
	"group by fewer fields, choose a longer step, or add a filter", table.MaxGroups)

// addPeriod adds a period in which no price changes. If it has too many groups, it adds each half on its own.
func (r *reportBuilder) addPeriod(ctx context.Context, querier table.Querier, period table.Filter) error {
	query := r.aggregation(period)
	for _, name := range r.scores {
		query.Sums = append(query.Sums, table.ScorePrefix+name)
	}
	result, err := r.aggregate(ctx, querier, query)
	if err != nil {
		return err
	}
	if len(result.Others) > 0 {
		// detailFields can push the groups over the limit, although the report has fewer rows.
		first, second, err := halve(ctx, querier, query.Filter)
		if err != nil {
			return err
		}
		if err := r.addPeriod(ctx, querier, first); err != nil {
			return err
		}
		return r.addPeriod(ctx, querier, second)
	}

	r.Unreadable.Add(result.Unreadable...)
	if result.CompleteUntil != 0 {
		// A report can take several queries. Keep the first one's CompleteUntil, as later ones can only see more data.
		r.CompleteUntil = cmp.Or(r.CompleteUntil, result.CompleteUntil.Time())
	}
	return r.addGroups(query, result.Groups)
}

// halve divides a period in the middle between its first and its last request.
func halve(ctx context.Context, querier table.Querier, period table.Filter) (first, second table.Filter, err error) {
	oldest, err := FindRequestTime(ctx, querier, table.Query{Filter: period, OldestFirst: true})
	if err != nil {
		return first, second, err
	}
	newest, err := FindRequestTime(ctx, querier, table.Query{Filter: period})
	if err != nil {
		return first, second, err
	}
	if !newest.After(oldest) {
		return first, second, errTooManyRows
	}
	first, second = period, period
	first.Until = newest.Add(-(newest.Sub(oldest) / 2).Truncate(time.Microsecond))
	second.Since = first.Until
	return first, second, nil
}

func (r *reportBuilder) addGroups(query table.AggregateQuery, groups []table.Group) error {
	for _, group := range groups {
		if err := r.addGroup(query, group); err != nil {
			return err
		}
	}
	return nil
}

func (r *reportBuilder) addGroup(query table.AggregateQuery, group table.Group) error {
	value := func(field string) string { return groupValue(query, group, field) }
	values, totals := group.Values[:len(r.By)], r.priceGroup(query, group)
	if r.visit != nil {
		r.visit(Row{Values: values, Start: group.Start.Time().In(r.zone), Last: group.Last, Totals: totals})
		return nil
	}
	r.Total.Add(totals)
	origin := hop.Origin{Namespace: value("namespace"), Service: value("service"), Component: value("component")}
	r.routes.Add(hop.Route{Origin: origin, Model: value("model")}, group, totals.InputTokens, totals.OutputTokens)
	r.hasEmptyBodies = r.hasEmptyBodies || (r.SeparatesEmptyBodies && hasEmptyBodies(group))

	key := newRowKey(values, group.Start, r.Step != "")
	if r.KeepsLargest {
		if err := r.sizes.add(key.id(), totals); err != nil {
			return err
		}
	}
	if _, exists := r.rowIndexes[key]; !exists {
		isFull := len(r.Rows) == table.MaxGroups
		if isFull && !r.KeepsLargest {
			return errTooManyRows
		}
		if isFull || (r.keptRows != nil && !r.keptRows[key.id()]) {
			return nil
		}
		row := Row{Values: values}
		if r.Step != "" {
			row.Start = group.Start.Time().In(r.zone)
		}
		r.rowIndexes[key] = len(r.Rows)
		r.Rows = append(r.Rows, row)
	}
	row := &r.Rows[r.rowIndexes[key]]
	row.Add(totals)
	row.Last = max(row.Last, group.Last)
	return nil
}

// groupValue returns a group's value for a field, or "" if the query does not group by it.
func groupValue(query table.AggregateQuery, group table.Group, field string) string {
	if i := slices.Index(query.GroupBy, field); i >= 0 {
		return group.Values[i]
	}
	return ""
}

// priceGroup returns a group's totals, including their cost. For [Report.Warnings], it also records whether their model
// lacks a price.
func (r *reportBuilder) priceGroup(query table.AggregateQuery, group table.Group) Totals {
	value := func(field string) string { return groupValue(query, group, field) }
	price, hasPrice := r.Prices.lookup(value("service"), value("response_model"), value("model"), query.Filter.Since)
	totals := newTotals(group, value("failed"), value("cancelled"), r.scores, price)
	totals.Cost = price.cost(totals)
	// If empty bodies are separated, only OnlyEmptyBodies can have named a size.
	if r.SeparatesEmptyBodies && namesSize(query.Filter) {
		totals = totals.asEmptyBodies()
	}
	if hasPrice {
		return totals
	}
	totals.WithoutPrice = max(totals.chargeable(), totals.InputTokens.Count, totals.OutputTokens.Count)
	if totals.WithoutPrice > 0 {
		r.unpricedModels[value("model")] = true
	}
	return totals
}

// GroupField returns the field to filter on to select exactly one group of a report that is grouped by the field by.
// The two differ only for tools: the group get_order holds the requests that call only that tool, whereas the filter
// tool=get_order also matches requests that call other tools too.
func GroupField(by string) string {
	if by == table.ToolField {
		return "called_tools"
	}
	return by
}

// RequestsFilter returns the filter that selects the requests that a row counts in [Totals.Requests], or its empty
// bodies if it has no others.
func (r *Report) RequestsFilter(row Row) table.Filter {
	if row.EmptyBodies > 0 && row.Requests > 0 {
		return WithoutEmptyBodies(r.RowFilter(row))
	}
	return r.RowFilter(row)
}

// RowFilter returns the filter that selects the requests with the values and the step of a row.
func (r *Report) RowFilter(row Row) table.Filter {
	filter := r.Filter.OnlyInferences()
	for i, name := range r.By {
		if row.Values[i] == "" {
			filter = filter.Without(name, table.AnyValue)
		} else {
			filter = filter.With(GroupField(name), row.Values[i])
		}
	}
	if i, isStep := slices.BinarySearch(r.steps, table.NewTimestamp(row.Start)); isStep && i+1 < len(r.steps) {
		if row.Start.After(filter.Since) {
			filter.Since = row.Start
		}
		if end := r.steps[i+1].Time(); end.Before(filter.Until) {
			filter.Until = end
		}
	}
	return filter
}

// Column returns the totals of each row, and then their sum.
func (r *Report) Column() []Totals {
	column := make([]Totals, 0, len(r.Rows)+1)
	for _, row := range r.Rows {
		column = append(column, row.Totals)
	}
	return append(column, r.Total)
}
