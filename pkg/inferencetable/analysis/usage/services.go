/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

const (
	// SilentDays is how long before a period a service must have been seen to be listed as silent. So a service that was
	// deleted does not remain a problem for ever.
	SilentDays = 30
	// MaxFailureRate is the share of failures from which a service is failing.
	MaxFailureRate = 0.05

	// minOutageRequests is how many logged requests an outage must affect. One client's bad request is no outage.
	minOutageRequests = 2
	// serviceSteps is the number of time steps into which [ListServices] divides a period. A period that does not start
	// on a step boundary spans one more.
	serviceSteps = 24
)

// Service is the state of a service in a period.
type Service struct {
	Namespace, Name string
	// LastRequest is the time of the latest request. It is zero without one in the period or the [SilentDays] before.
	LastRequest table.Timestamp
	// Components holds the usage of each component with requests in the period, sorted by name. They are not summed,
	// because a request that passes a transformer and a predictor would count twice.
	Components []Component
	// Summaries holds the completeness of each UTC day in the period. It is empty if the querier cannot tell.
	Summaries []completeness.Summary
}

// Component is a part of a KServe InferenceService. Any other service is a single unnamed component.
type Component struct {
	Name string
	// HasOnlyEmptyBodies is true if no request had a body. Totals and Steps then count those requests, which may be the
	// inferences. Otherwise they count them apart, so that polls do not dilute the failure rate.
	HasOnlyEmptyBodies bool
	Totals
	// Steps lists the time steps that contain requests, oldest first.
	Steps []Row
}

// Outage counts the requests that a component's problem affects.
type Outage struct {
	// Start is the start of the outage: in every time step with examined requests since then, most were affected. The
	// problem itself can be older. Start is zero if the counts cover the whole period.
	Start time.Time
	// Affected counts the bad requests among the Examined ones. Both include sampling weights if IsEstimate is set.
	Affected, Examined int64
	IsEstimate         bool
	// Base says which requests were examined, such as "answered". It is empty if all were.
	Base string
}

// Share returns the share of affected requests, from 0 to 1.
func (o Outage) Share() float64 {
	return float64(o.Affected) / float64(max(o.Examined, 1))
}

// Failing returns the evidence that a component is failing, or nil. It lists an ongoing outage, if most responses in
// the latest time steps are failures. It then lists the whole period, if its failure rate reaches [MaxFailureRate],
// unless the ongoing outage has all its failures.
func (c Component) Failing() []Outage {
	return c.findOutages(FailureRate, func(t Totals) int64 { return t.Failures })
}

// Abandoned is like [Component.Failing], but counts the requests cancelled before any output, as when a model hangs.
func (c Component) Abandoned() []Outage {
	return c.findOutages(CancelledShare, func(t Totals) int64 { return t.CancelledBeforeOutput })
}

// findOutages looks for affected requests among those that are the denominator of a share.
func (c Component) findOutages(share Measure, affected func(Totals) int64) []Outage {
	newOutage := func(start time.Time, t Totals) Outage {
		outage := Outage{Start: start, Affected: affected(t), Examined: share.base(t), IsEstimate: t.IsEstimate()}
		if outage.Examined != t.Requests {
			outage.Base = share.baseName
		}
		return outage
	}
	var start time.Time
	var recent Totals
	for _, step := range slices.Backward(c.Steps) {
		examined := share.base(step.Totals)
		if examined == 0 {
			continue
		}
		if affected(step.Totals) <= examined/2 {
			break
		}
		recent.Add(step.Totals)
		start = step.Start
	}

	var outages []Outage
	ongoing, whole := newOutage(start, recent), newOutage(time.Time{}, c.Totals)
	if min(ongoing.Affected, int64(recent.Logged)) >= minOutageRequests {
		outages = append(outages, ongoing)
	}
	isSeveral := min(whole.Affected, int64(c.Logged)) >= minOutageRequests
	if isSeveral && whole.Share() >= MaxFailureRate && (outages == nil || whole.Affected > ongoing.Affected) {
		outages = append(outages, whole)
	}
	return outages
}

// IsFailing reports whether any of the service's components is [Component.Failing] or [Component.Abandoned].
func (s *Service) IsFailing() bool {
	return slices.ContainsFunc(s.Components, func(c Component) bool { return c.Failing() != nil || c.Abandoned() != nil })
}

// IsSilent reports whether the service logged no request in the period.
func (s *Service) IsSilent() bool {
	return len(s.Components) == 0
}

// HasLosses reports whether events, bodies or rows are missing, or may be.
func (s *Service) HasLosses() bool {
	return slices.ContainsFunc(s.Summaries, completeness.Summary.NeedsAttention)
}

// rank returns the service's sort key: failing services come first, then those with losses, then silent ones.
func (s *Service) rank() int {
	return slices.Index([]bool{s.IsFailing(), s.HasLosses(), s.IsSilent(), true}, true)
}

// serviceSet finds a service by its namespace and name.
type serviceSet map[[2]string]*Service

// add returns a service, which it creates if necessary, and records the time of a request unless that is zero.
func (set serviceSet) add(namespace, name string, request table.Timestamp) *Service {
	key := [2]string{namespace, name}
	if set[key] == nil {
		set[key] = &Service{Namespace: namespace, Name: name}
	}
	set[key].LastRequest = max(set[key].LastRequest, request)
	return set[key]
}

// ListServices returns the services that were seen in a period or in the [SilentDays] before, and the report that has
// their totals. Failing services are first, then those with losses, and then the silent ones. The filter must have
// Until, and no conditions. prices can be nil.
func ListServices(
	ctx context.Context, querier table.Querier, period table.Filter, prices *Prices,
) ([]*Service, *Report, error) {
	if !period.Since.Before(period.Until) {
		// Every service would look silent.
		return nil, nil, table.Invalidf("the time range does not start before it ends: choose an earlier start")
	}
	bounded := period
	if period.Since.IsZero() {
		first, err := FindFirstRequest(ctx, querier, period)
		if err != nil {
			return nil, nil, err
		}
		bounded.Since = cmp.Or(first, period.Until.Add(-oneDay))
	}
	step := (bounded.Until.Sub(bounded.Since) / serviceSteps).Round(time.Minute)
	report, err := NewReport(ctx, querier, Query{
		Filter:      bounded,
		By:          []string{"namespace", "service", "component"},
		Step:        table.Step(max(step, time.Minute).String()),
		Prices:      prices,
		IgnoresHops: true,

		SeparatesEmptyBodies: true,
	})
	if err != nil {
		return nil, nil, err
	}

	set := serviceSet{}
	set.addReport(report)
	if err := set.addBodiless(ctx, querier, report); err != nil {
		return nil, nil, err
	}
	period.Engine = report.Filter.Engine
	unreadable, err := set.addHistory(ctx, querier, period)
	if err != nil {
		return nil, nil, err
	}
	report.Unreadable.Add(unreadable...)
	return slices.SortedFunc(maps.Values(set), func(a, b *Service) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Namespace, b.Namespace))
	}), report, nil
}

func (set serviceSet) addReport(report *Report) {
	compareNames := func(c Component, name string) int { return cmp.Compare(c.Name, name) }
	for _, row := range report.Rows {
		service := set.add(row.Values[0], row.Values[1], row.Last)
		i, exists := slices.BinarySearchFunc(service.Components, row.Values[2], compareNames)
		if !exists {
			service.Components = slices.Insert(service.Components, i, Component{Name: row.Values[2]})
		}
		service.Components[i].Add(row.Totals)
		service.Components[i].Steps = append(service.Components[i].Steps, row)
	}
}

// addBodiless replaces the usage of each component that has only requests with an empty body, of which the report
// has no failures or latency.
func (set serviceSet) addBodiless(ctx context.Context, querier table.Querier, report *Report) error {
	bodiless := map[[3]string]*Component{}
	for _, service := range set {
		for i, component := range service.Components {
			if component.Requests == 0 && component.EmptyBodies > 0 {
				service.Components[i] = Component{Name: component.Name, HasOnlyEmptyBodies: true}
				bodiless[[3]string{service.Namespace, service.Name, component.Name}] = &service.Components[i]
			}
		}
	}
	if len(bodiless) == 0 {
		return nil
	}
	query := report.Query
	query.Filter = OnlyEmptyBodies(query.Filter)
	empty, err := NewReport(ctx, querier, query)
	if err != nil {
		return fmt.Errorf("count the requests with an empty body: %w", err)
	}
	report.Unreadable.Add(empty.Unreadable...)
	for _, row := range empty.Rows {
		if component := bodiless[[3]string(row.Values)]; component != nil {
			component.Add(row.Totals)
			component.Steps = append(component.Steps, row)
		}
	}
	return nil
}

// addHistory adds the completeness summaries to the set, and the services that were seen before the period. It finds
// those services in the summaries, which record each day's last event. Without summaries, as for a caller who is
// restricted to one team, it queries the rows of the preceding [SilentDays] instead.
func (set serviceSet) addHistory(
	ctx context.Context, querier table.Querier, period table.Filter,
) ([]*table.UnreadableError, error) {
	firstDay := period.Since.UTC().Truncate(oneDay)
	history := period
	if !period.Since.IsZero() {
		history.Since = firstDay.AddDate(0, 0, -SilentDays)
	}
	// Ignore the error, because the report already warns if losses are unknown.
	summaries, _ := ListCompleteness(ctx, querier, history)
	for _, summary := range summaries {
		service := set.add(summary.Namespace, summary.Service, 0)
		switch {
		case !summary.Day.Before(firstDay):
			service.Summaries = append(service.Summaries, summary)
		case !summary.LastEvent.IsZero():
			service.LastRequest = max(service.LastRequest, table.NewTimestamp(summary.LastEvent))
		}
	}

	if len(summaries) > 0 {
		history.Since = firstDay
	}
	history.Until = period.Since
	if !history.Since.Before(history.Until) {
		return nil, nil
	}
	earlier, err := querier.Aggregate(ctx, table.AggregateQuery{
		Filter:  history.OnlyInferences(),
		GroupBy: []string{"namespace", "service"},
		Step:    table.Month,
		Limit:   table.MaxGroups,
	})
	if err != nil {
		return nil, fmt.Errorf("list the services before the period: %w", err)
	}
	for _, group := range earlier.Groups {
		set.add(group.Values[0], group.Values[1], group.Last)
	}
	return earlier.Unreadable, nil
}
