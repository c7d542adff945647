/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cascade

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/split"
)

const (
	oneDay = 24 * time.Hour
	// linkSampleRows is how many rows of each service show which services are hops of the same requests.
	linkSampleRows = 200
	// lossMargin widens a period of losses, because an inner hop begins a little after its outer hop.
	lossMargin = time.Minute
)

// farFuture ends a period that is still open. Unlike table.MaxTimestamp, it can be written in a URL.
var farFuture = table.NewTimestamp(time.Date(3000, 1, 1, 0, 0, 0, 0, time.UTC))

// judge finds the rows that an erasure by user or session cannot judge: rows that name nobody because something was
// lost. In this file, "user" stands for the user or the session, whichever the erasure names.
type judge struct {
	Table
	request table.EraseRequest
	// user is the column that names the user.
	user *table.Column
	// scope is the namespace, the team and the period of the erasure.
	scope table.Filter
	// fronts counts the rows of each service that has users, and that the erasure's filter admits.
	fronts map[hop.Origin]table.Group
	// checked counts the rows whose hops were looked up.
	checked int
}

// findUnjudged must precede the deletions, which remove the evidence of sampling and of links between services.
func (t Table) findUnjudged(
	ctx context.Context, request table.EraseRequest, matcher *rowfilter.Matcher,
) ([]table.UnjudgedRows, error) {
	j := &judge{Table: t, request: request, user: matcher.IdentityColumn()}
	if j.user == nil {
		return nil, nil
	}
	j.scope = table.Filter{Since: request.Filter.Since, Until: request.Filter.Until}.Within(request.Filter, t.TeamBy)

	anonymous, err := j.countByOrigin(ctx, without(j.scope, j.user.Name))
	if err != nil || len(anonymous) == 0 {
		return nil, err
	}
	if j.fronts, err = j.countByOrigin(ctx, j.scope); err != nil {
		return nil, err
	}
	for origin, all := range j.fronts {
		isAdmitted := request.Filter.Admits("service", origin.Service) && request.Filter.Admits("component", origin.Component)
		if !isAdmitted || all.Exchanges <= anonymous[origin].Exchanges {
			delete(j.fronts, origin)
		}
	}
	lossesInFront, err := j.findLossesInFront(ctx, anonymous)
	if err != nil {
		return nil, err
	}

	var unjudged []table.UnjudgedRows
	for origin, rows := range anonymous {
		filter := without(j.selectOrigin(origin), j.user.Name)
		var suspects []suspect
		if _, hasUsers := j.fronts[origin]; hasUsers && rows.Sums[0].Count < int64(rows.Exchanges) {
			suspects = append(suspects, suspect{filter: without(filter, "request_bytes"), reason: table.UnjudgedRequest})
		}
		for _, period := range mergePeriods(lossesInFront[origin]) {
			if period = period.Intersect(matcher.TimeRange()); period.Min <= period.Max {
				filter.Since, filter.Until = period.Min.Time().Add(-hop.MaxSkew), period.Max.Time().Add(lossMargin)
				suspects = append(suspects, suspect{filter: filter, reason: table.UnjudgedOuterHop})
			}
		}
		for _, s := range suspects {
			found, err := j.narrow(ctx, origin, s)
			if err != nil {
				return nil, err
			}
			unjudged = append(unjudged, found...)
		}
	}
	slices.SortFunc(unjudged, func(a, b table.UnjudgedRows) int { return slices.Compare(a.Conditions, b.Conditions) })
	return unjudged, nil
}

// without narrows a filter to the rows in which a field is NULL.
func without(filter table.Filter, field string) table.Filter {
	isNull := table.Comparison{Field: field, Operator: table.NotEqual, Value: table.AnyValue}
	filter.Comparisons = append(slices.Clip(filter.Comparisons), isNull)
	return filter
}

func (j *judge) selectOrigin(origin hop.Origin) table.Filter {
	filter := j.scope
	for _, condition := range [][2]string{
		{"namespace", origin.Namespace}, {"service", origin.Service}, {"component", origin.Component},
	} {
		if field, value := condition[0], condition[1]; value == "" {
			filter = without(filter, field)
		} else {
			filter = filter.With(field, value)
		}
	}
	return filter
}

// countByOrigin returns weighted counts. The first sum of each group counts the rows with a whole request body.
func (j *judge) countByOrigin(ctx context.Context, filter table.Filter) (map[hop.Origin]table.Group, error) {
	filter.Engine = table.EngineEmbedded
	result, err := j.Querier.Aggregate(ctx, table.AggregateQuery{
		Filter: filter, GroupBy: []string{"namespace", "service", "component"}, Sums: []string{"request_bytes"},
		IsWeighted: true, Limit: table.MaxGroups,
	})
	if err != nil {
		return nil, err
	}
	if len(result.Others) > 0 {
		return nil, table.Invalidf("the table has more than %d services: erase in one namespace at a time", table.MaxGroups)
	}
	counts := make(map[hop.Origin]table.Group)
	for _, group := range result.Groups {
		counts[hop.Origin{Namespace: group.Values[0], Service: group.Values[1], Component: group.Values[2]}] = group
	}
	return counts, nil
}

// findLossesInFront returns, for each service with anonymous rows, the periods in which a service with users in front
// of that service may lack rows.
func (j *judge) findLossesInFront(
	ctx context.Context, anonymous map[hop.Origin]table.Group,
) (map[hop.Origin][]table.TimeRange, error) {
	losses, err := j.findLosses(ctx)
	if err != nil || len(losses) == 0 {
		return nil, err
	}
	// Both sides are sampled: a gateway may rarely use one model, and a model may rarely be reached through one gateway.
	sampled := make(map[hop.Origin]int)
	for origin, rows := range anonymous {
		sampled[origin] = rows.Exchanges
	}
	for origin := range losses {
		sampled[origin] = j.fronts[origin].Exchanges
	}
	isBehind := make(map[[2]hop.Origin]bool)
	for origin, rows := range sampled {
		query := table.Query{Filter: j.selectOrigin(origin), Limit: min(rows, linkSampleRows)}
		for chain, err := range j.readChains(ctx, query) {
			if err != nil {
				return nil, err
			}
			for _, other := range slices.Concat(chain.Outer(), chain.Candidates) {
				isBehind[[2]hop.Origin{origin, hop.NewOrigin(other)}] = true
			}
			for _, other := range slices.Concat(chain.Inner(), chain.Candidates) {
				isBehind[[2]hop.Origin{hop.NewOrigin(other), origin}] = true
			}
		}
	}

	inFront := make(map[hop.Origin][]table.TimeRange)
	for pair := range isBehind {
		if inner, outer := pair[0], pair[1]; inner != outer {
			inFront[inner] = append(inFront[inner], losses[outer]...)
		}
	}
	return inFront, nil
}

// findLosses returns the periods in which each service with users may lack rows.
func (j *judge) findLosses(ctx context.Context) (map[hop.Origin][]table.TimeRange, error) {
	losses := make(map[hop.Origin][]table.TimeRange)
	for _, server := range j.Servers {
		verdicts, err := server.Completeness(ctx, j.scope.Since)
		if err != nil {
			return nil, err
		}
		byService := make(map[[2]string][]table.Completeness)
		for _, verdict := range verdicts {
			service := [2]string{verdict.Namespace, verdict.Service}
			byService[service] = append(byService[service], verdict)
		}
		for origin := range j.fronts {
			days := byService[[2]string{origin.Namespace, origin.Service}]
			sampled, err := j.findSampledPeriods(ctx, origin, days)
			if err != nil {
				return nil, err
			}
			losses[origin] = slices.Concat(losses[origin], sampled, unprovenPeriods(days))
		}
	}
	maps.DeleteFunc(losses, func(_ hop.Origin, periods []table.TimeRange) bool { return len(periods) == 0 })
	return losses, nil
}

// findSampledPeriods returns the periods in which a service may have sampled its requests. For a service that has ever
// sampled, that includes each day without rows. days is sorted, the latest first.
func (j *judge) findSampledPeriods(
	ctx context.Context, origin hop.Origin, days []table.Completeness,
) (periods []table.TimeRange, err error) {
	if all := j.fronts[origin]; len(days) == 0 || all.Weight <= int64(all.Exchanges) {
		return nil, nil
	}
	query := table.AggregateQuery{Filter: j.selectOrigin(origin), Step: table.Day, IsWeighted: true}
	query.Filter.Since, query.Filter.Until = days[len(days)-1].Day, days[0].Day.Add(oneDay)
	query.Filter.Engine = table.EngineEmbedded
	result, err := j.Querier.Aggregate(ctx, query)

	since := table.NewTimestamp(query.Filter.Since)
	for _, day := range result.Groups {
		if isUnsampled := day.Weight <= int64(day.Exchanges); !isUnsampled {
			continue
		}
		if since < day.Start {
			periods = append(periods, table.TimeRange{Min: since, Max: day.Start})
		}
		since = table.NewTimestamp(day.Start.Time().Add(oneDay))
	}
	if since < table.NewTimestamp(query.Filter.Until) {
		periods = append(periods, table.TimeRange{Min: since, Max: farFuture})
	}
	return periods, err
}

// unprovenPeriods returns the periods in which a service's verdicts do not rule out lost rows. days is sorted, the
// latest first.
func unprovenPeriods(days []table.Completeness) (periods []table.TimeRange) {
	for i, verdict := range days {
		since := verdict.ProvenUntil
		isProven := verdict.Limit == table.LimitNone || verdict.Limit == table.LimitStopped
		mayLackRows := verdict.Unnumbered || verdict.ErasedOnArrival > 0 || len(verdict.Findings()) > 0
		switch {
		case verdict.RequestsWhileOff > 0:
			since = table.MinPlausibleTime // Logging may have been off since any earlier day.
		case mayLackRows || since.Before(verdict.Day):
			since = verdict.Day
		case isProven:
			continue
		}
		period := table.TimeRange{Min: table.NewTimestamp(since), Max: table.NewTimestamp(verdict.Day.Add(oneDay))}
		if isLatest := i == 0; isLatest && !isProven {
			period.Max = farFuture // Later days have no verdict if none of the service's events arrives any more.
		}
		periods = append(periods, period)
	}
	return periods
}

// mergePeriods joins the periods that overlap, so that each row is checked once.
func mergePeriods(periods []table.TimeRange) (merged []table.TimeRange) {
	slices.SortFunc(periods, func(a, b table.TimeRange) int { return a.Min.Time().Compare(b.Min.Time()) })
	for _, period := range periods {
		if last := len(merged) - 1; last >= 0 && merged[last].Overlaps(period) {
			merged[last].Max = max(merged[last].Max, period.Max)
		} else {
			merged = append(merged, period)
		}
	}
	return merged
}

// suspect selects anonymous rows of one service, some of which may have lost their user.
type suspect struct {
	filter table.Filter
	reason table.UnjudgedReason
}

// narrow returns the suspect rows from the first to the last row that cannot be judged, or nothing if all can be. It
// searches from both ends, and so skips the rows in between.
func (j *judge) narrow(ctx context.Context, origin hop.Origin, s suspect) ([]table.UnjudgedRows, error) {
	var bounds []table.Timestamp
	for _, oldestFirst := range []bool{true, false} {
		for chain, err := range j.readChains(ctx, table.Query{Filter: s.filter, OldestFirst: oldestFirst}) {
			if err != nil {
				return nil, err
			}
			isJudged, err := j.isJudged(ctx, chain, s.reason)
			if err != nil {
				return nil, err
			}
			if !isJudged {
				bounds = append(bounds, chain.Hops[chain.Index].Time)
				break
			}
		}
		if len(bounds) == 0 {
			return nil, nil
		}
	}

	rows := table.UnjudgedRows{
		Namespace: origin.Namespace, Service: origin.Service, Component: origin.Component, Reason: s.reason,
		Since: slices.Min(bounds), Until: slices.Max(bounds) + 1,
	}
	for _, condition := range s.filter.Conditions() {
		rows.Conditions = append(rows.Conditions, condition.String())
	}
	return []table.UnjudgedRows{rows}, nil
}

// isJudged reports whether the table shows who sent the request of an anonymous row, or that nobody was named.
func (j *judge) isJudged(ctx context.Context, chain hop.Chain, reason table.UnjudgedReason) (bool, error) {
	namesUser := func(x *table.Exchange) bool {
		_, isSet := j.user.Get(x)
		return isSet
	}
	isAnonymousFront := func(x *table.Exchange) bool {
		_, hasUsers := j.fronts[hop.NewOrigin(x)]
		return hasUsers && hasRequest(x)
	}
	switch x := chain.Hops[chain.Index]; {
	case slices.ContainsFunc(chain.Hops, namesUser), slices.ContainsFunc(chain.Outer(), isAnonymousFront):
		return true, nil
	case reason == table.UnjudgedOuterHop:
		return false, nil
	case split.IsHalf(x) && !split.IsRequest(x):
		// The request may be a row of its own.
		requests, err := split.NewSet(j.TeamBy, []*table.Exchange{x}).FindOthers(ctx, j.Querier, nil)
		return err == nil && slices.ContainsFunc(requests.Rows(), hasRequest), err
	default:
		return hasRequest(x), nil
	}
}

// hasRequest reports whether a row's request event has arrived, and has not lost the body that may name the user.
func hasRequest(x *table.Exchange) bool {
	isResponseOnly := split.IsHalf(x) && !split.IsRequest(x)
	return !isResponseOnly && table.BodyLoss(x.RequestOmitted) == ""
}

// readChains returns the chain of each row of a query. The erasure's own search reports the unreadable files.
func (j *judge) readChains(ctx context.Context, query table.Query) iter.Seq2[hop.Chain, error] {
	query.Projection = table.ShortColumns
	return func(yield func(hop.Chain, error) bool) {
		for batch, err := range batches(table.SkipUnreadable(j.Querier.Select(ctx, query), nil)) {
			if err != nil {
				yield(hop.Chain{}, err)
				return
			}
			for rows := range slices.Chunk(batch, chainRows) {
				chains, err := hop.FindAmong(ctx, j.Querier, table.Filter{Where: j.scope.Where}, rows, nil)
				if err != nil {
					yield(hop.Chain{}, err)
					return
				}
				if j.checked += len(rows); j.request.Progress != nil {
					j.request.Progress(table.EraseProgress{Stage: table.StageJudging, Done: j.checked})
				}
				for _, chain := range chains {
					if !yield(chain, nil) {
						return
					}
				}
			}
		}
	}
}
