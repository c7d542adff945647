/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const oneDay = 24 * time.Hour

// ErrNeedsServer is the error of a querier that cannot count lost events, because it reads only a table's files.
var ErrNeedsServer = errors.New("only a table server counts lost events")

// LostEvents returns the number of events that the totals are known to lack, up to [Report.CountedUntil]. A shed
// event does not count if the weight of a stored row makes up for it. isKnown is false if the count is 0 but a loss
// could have gone unnoticed, for example because the table lacks the counts of a day or of a server.
func (r *Report) LostEvents() (count uint64, isKnown bool) {
	c := r.unweightedLosses()
	if c == nil {
		return 0, false
	}
	count = completeness.SaturatingAdd(c.Missing, c.Losses.Rows())
	mayHideLoss := c.Unnumbered || c.Unsplit || c.MissingAtStart > 0 || r.doubts.signOfLoss != completeness.LimitNone
	provesNoLoss := !mayHideLoss && r.doubts.uncounted == ""
	return count, count > 0 || provesNoLoss
}

// CountedUntil returns the time up to which missing events are counted, in the report's time zone. It is zero if
// nothing is counted.
func (r *Report) CountedUntil() time.Time {
	if r.Completeness == nil {
		return time.Time{}
	}
	return CountedUntil([]completeness.Summary{*r.Completeness}).In(r.zone)
}

// CountedUntil returns the time up to which the summaries have counted missing events, in whole seconds. It is zero if
// a table server has never published how far it has flushed.
func CountedUntil(summaries []completeness.Summary) time.Time {
	var total completeness.Summary
	for _, summary := range summaries {
		total.Merge(summary)
	}
	if !total.CountedUntil.After(table.MinPlausibleTime) {
		return time.Time{}
	}
	return total.CountedUntil.Truncate(time.Second)
}

// unweightedLosses returns Completeness without the shed events, which the totals include by their weights, and
// without omitted bodies, whose events still have their token counts.
func (r *Report) unweightedLosses() *completeness.Summary {
	if r.Completeness == nil {
		return nil
	}
	c := *r.Completeness
	c.Missing -= c.Shed
	c.Shed = 0
	c.Losses = completeness.Losses{}.With(completeness.LossStorage, c.Losses.Rows())
	return &c
}

// LossWarning returns the one of [Report.Warnings] that counts missing events, or "".
func (r *Report) LossWarning() string {
	c := r.unweightedLosses()
	if c == nil || len(c.Findings()) == 0 {
		return ""
	}
	return "The report may be too low. Events on these days, of all teams: " + strings.Join(c.Findings(), ", ") + "."
}

func (r *Report) completenessWarnings() []string {
	var warnings []string
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }

	if days := r.Removals[table.RemovedByRetention]; len(days) > 0 {
		warn("The report may be too low. Retention has removed the rows of %s.", describeDays(days))
	}
	if days := r.Removals[table.RemovedByErasure]; len(days) > 0 {
		warn("The report may be too low. An erasure has removed rows, of any team, of %s.", describeDays(days))
	}
	c := r.unweightedLosses()
	hasFindings := r.LossWarning() != ""
	if hasFindings {
		warn("%s", r.LossWarning())
	}
	if r.doubts.unsettled != completeness.LimitNone && r.doubts.uncounted == "" {
		warn("Missing events are counted only up to %s: %s.", format.Time(r.CountedUntil()), r.doubts.unsettled)
	}
	switch {
	case r.doubts.uncounted != "" && hasFindings:
		warn("Whether more events were lost is unknown: %s.", r.doubts.uncounted)
	case r.doubts.uncounted != "":
		warn("Whether events were lost is unknown: %s.", r.doubts.uncounted)
	case r.doubts.needsServer && len(r.Rows) > 0:
		warn("Whether events were lost is unknown. The total also omits any requests that overloaded sidecars have shed " +
			"without raising a weight. Only a table server counts those: set --from to its URL.")
	case c == nil && len(r.Rows) > 0:
		warn("Whether events were lost is unknown.")
	case c == nil || hasFindings:
	case c.Unnumbered:
		warn("Whether events were lost is unknown: KServe's logger does not number its events.")
	case r.doubts.signOfLoss != completeness.LimitNone:
		warn("Whether events were lost is unknown: %s.", r.doubts.signOfLoss)
	}
	return warnings
}

// describeDays formats a sorted list of dates, which must not be empty.
func describeDays(days []string) string {
	if len(days) == 1 {
		return days[0] + " (UTC)"
	}
	return fmt.Sprintf("%d days from %s to %s (UTC)", len(days), days[0], days[len(days)-1])
}

// checkCompleteness records what the querier knows of lost events and removed rows. If it cannot tell, a report is
// still useful, and says so.
func (r *Report) checkCompleteness(ctx context.Context, querier table.Querier) {
	summaries, err := ListCompleteness(ctx, querier, r.Filter)
	r.doubts.needsServer = errors.Is(err, ErrNeedsServer)
	if len(summaries) > 0 {
		r.sumCompleteness(summaries)
		r.addMissingRequests(summaries)
		if hasRowsWithoutSummary(ctx, querier, r.Filter, summaries) {
			r.doubts.uncounted = "the table has no count of the events of a day with requests"
		}
	}

	r.Removals = table.Removals{}
	lister, isLister := querier.(table.RemovalLister)
	if !isLister {
		return
	}
	removals, err := lister.Removals(ctx)
	if err != nil {
		r.doubts.uncounted = "the table cannot tell which rows it has removed"
		return
	}
	r.Removals = removals.Between(r.Filter.Since, r.Filter.Until)
	if days := r.Removals[table.RemovedWithVolume]; len(days) > 0 {
		r.doubts.uncounted = fmt.Sprintf("%s, which concerns %s", completeness.LimitVolume, describeDays(days))
	}
}

// ListCompleteness returns the lost-event summaries of the UTC days in a filter's period, newest first. Only conditions
// on namespace and service apply. It returns nil for a team's query, or if the querier is not a [wholetable.Table].
func ListCompleteness(ctx context.Context, querier table.Querier, filter table.Filter) ([]completeness.Summary, error) {
	store, isStore := querier.(interface {
		Completeness(context.Context, time.Time) ([]completeness.Summary, error)
	})
	// Completeness covers all teams, so a query that is scoped to a team must not see it.
	if !isStore || filter.Scope != nil {
		return nil, nil
	}
	summaries, err := store.Completeness(ctx, filter.Since)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(summaries), func(summary completeness.Summary) bool {
		isInPeriod := filter.Until.IsZero() || summary.Day.Before(filter.Until)
		return !isInPeriod || !filter.Admits("namespace", summary.Namespace) || !filter.Admits("service", summary.Service)
	}), nil
}

// sumCompleteness merges the summaries into r.Completeness, and records why more events may be missing. It reads that
// reason (Limit) from each summary, because merging keeps only the earliest reason, which could hide a serious one.
func (r *Report) sumCompleteness(summaries []completeness.Summary) {
	r.Completeness = new(completeness.Summary)
	for _, summary := range summaries {
		r.Completeness.Merge(summary)
		endsTooEarly := r.Filter.Until.IsZero() || summary.CountedUntil.Before(r.Filter.Until)
		switch {
		case summary.Limit == completeness.LimitVolume:
			r.doubts.uncounted = summary.Limit.String()
		case (completeness.Summary{Limit: summary.Limit}).NeedsAttention():
			r.doubts.signOfLoss = summary.Limit
		case summary.Limit == completeness.LimitOtherServers && endsTooEarly:
			r.doubts.unsettled = completeness.LimitOtherServers
		case summary.InFlight > 0 && endsTooEarly:
			r.doubts.unsettled = cmp.Or(r.doubts.unsettled, completeness.LimitInFlight)
		}
	}
	isPeriodCounted := r.CountedUntil().After(r.Filter.Since)
	if r.doubts.unsettled != completeness.LimitNone && !isPeriodCounted {
		r.doubts.uncounted = cmp.Or(r.doubts.uncounted, r.doubts.unsettled.String())
	}
}

// missingRequests counts the requests of a service and a UTC day that were shed, and that no row's weight includes.
type missingRequests struct {
	Day       string `json:"day"`
	Namespace string `json:"namespace"`
	Service   string `json:"service"`
	Requests  uint64 `json:"requests"`
}

// addMissingRequests records what the total lacks. No row gets these requests, because their attributes are unknown.
func (r *Report) addMissingRequests(summaries []completeness.Summary) {
	for _, s := range summaries {
		wholeService := table.Conjunction{{Field: "service", Operator: table.Equal, Value: s.Service}}
		isService := func(exclusion table.Conjunction) bool { return slices.Equal(exclusion, wholeService) }
		if s.MissingRequests > 0 && !slices.ContainsFunc(r.Filter.Exclusions, isService) {
			r.missing = append(r.missing, missingRequests{s.Day.Format(time.DateOnly), s.Namespace, s.Service, s.MissingRequests})
			r.Total.lacksRequests = true
		}
	}
}

// TotalCaveats returns the warnings that must stand beside the total.
func (r *Report) TotalCaveats() []string {
	const maxDays = 10
	if len(r.missing) == 0 {
		return r.hops.caveats
	}
	var counts []string
	for _, m := range r.missing {
		service := strutil.Preview(path.Join(m.Namespace, m.Service))
		counts = append(counts, fmt.Sprintf("%s to %s on %s", strutil.Count(m.Requests, "request"), service, m.Day))
	}
	return append(slices.Clip(r.hops.caveats), "The total is an estimate. "+
		"It does not include what overloaded sidecars have shed, "+
		"counted for whole UTC days and all teams: "+strutil.JoinFirst(counts, maxDays)+".")
}

// hasRowsWithoutSummary reports whether the filter matches a row on a day that no completeness summary covers. It also
// returns true if the search fails.
func hasRowsWithoutSummary(
	ctx context.Context, querier table.Querier, filter table.Filter, summaries []completeness.Summary,
) bool {
	mayHaveRows := func(since, until time.Time) bool {
		if !until.IsZero() && !since.Before(until) {
			return false
		}
		query := table.Query{Filter: filter, Projection: table.ShortColumns}
		query.Filter.Since, query.Filter.Until = since, until
		for x, err := range querier.Select(ctx, query) {
			if err != nil || !lastsUntil(x, until) {
				return true
			}
		}
		return false
	}

	byDay := func(a, b completeness.Summary) int { return a.Day.Compare(b.Day) }
	since := filter.Since
	for _, summary := range slices.SortedFunc(slices.Values(summaries), byDay) {
		if mayHaveRows(since, summary.Day) {
			return true
		}
		if end := summary.Day.Add(oneDay); end.After(since) {
			since = end
		}
	}
	return mayHaveRows(since, filter.Until)
}

// lastsUntil reports whether an exchange was still running at the time until. If an exchange runs past midnight, its
// events may be counted in the next day's completeness summary.
func lastsUntil(x *table.Exchange, until time.Time) bool {
	if until.IsZero() || x.DurationMS == nil {
		return false
	}
	return until.Sub(x.Time.Time()).Milliseconds() <= *x.DurationMS
}
