/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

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

// summedColumns are the sums of each aggregation here, in the order of these indexes.
var summedColumns = []string{"request_bytes", "sampled_rate", "failed"}

const (
	requestBytesSum = iota
	sampledRateSum
	failedSum
)

// farFuture ends a period that is still open. Unlike table.MaxTimestamp, it can be written in a URL.
var farFuture = table.NewTimestamp(time.Date(3000, 1, 1, 0, 0, 0, 0, time.UTC))

// judge finds the rows that an erasure by user or session cannot judge: rows that name nobody because something was
// lost. In this file, "user" stands for the user or the session, whichever the erasure names.
type judge struct {
	Table
	request Request
	// user is the column that names the user.
	user *table.Column
	// team has the erasure's conditions on the namespace and the team. It lacks the period, because a gateway that went
	// silent before the period can lack rows within the period.
	team table.Filter
	// all and anonymous count each service's rows, and those without a user.
	all, anonymous map[hop.Origin]serviceRows
	// outerServices lists the services in front of each service.
	outerServices map[hop.Origin][]hop.Origin
	// verdicts holds the verdicts of each server, once findLosses has needed them.
	verdicts [][]table.Completeness
	// checked counts the rows whose hops were looked up.
	checked int
}

// serviceRows counts rows of one service.
type serviceRows struct {
	table.Group
	// omissions has the values of request_omitted among the requests that have kept their size.
	omissions []string
}

// findUnjudged must precede the deletions, which remove the evidence of sampling and of links between services.
func (t Table) findUnjudged(
	ctx context.Context, request Request, matcher *rowfilter.Matcher,
) ([]UnjudgedRows, error) {
	j := &judge{Table: t, request: request, user: matcher.IdentityColumn()}
	if j.user == nil {
		return nil, nil
	}
	j.team = table.Filter{}.Within(request.Filter, t.TeamBy)

	var err error
	j.anonymous, err = j.countByOrigin(ctx, j.team.Without(j.user.Name, table.AnyValue))
	if err != nil || len(j.anonymous) == 0 {
		return nil, err
	}
	if j.all, err = j.countByOrigin(ctx, j.team); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(j.all)), j.hasUsers) {
		return nil, nil
	}
	if err := j.findOuterServices(ctx); err != nil {
		return nil, err
	}

	var unjudged []UnjudgedRows
	for origin := range j.anonymous {
		suspects, err := j.listSuspects(ctx, origin, matcher.TimeRange())
		if err != nil {
			return nil, err
		}
		for _, s := range suspects {
			found, err := j.narrow(ctx, origin, s)
			if err != nil {
				return nil, err
			}
			unjudged = append(unjudged, found...)
		}
	}
	slices.SortFunc(unjudged, func(a, b UnjudgedRows) int { return slices.Compare(a.Conditions, b.Conditions) })
	return unjudged, nil
}

// hasUsers reports whether a service has rows with a user, and the erasure's filter admits the service.
func (j *judge) hasUsers(origin hop.Origin) bool {
	filter := j.request.Filter
	isAdmitted := filter.Admits("service", origin.Service) && filter.Admits("component", origin.Component)
	return isAdmitted && j.all[origin].Exchanges > j.anonymous[origin].Exchanges
}

// isBehindUsers reports whether a service stands behind a service with users.
func (j *judge) isBehindUsers(origin hop.Origin) bool {
	return slices.ContainsFunc(j.outerServices[origin], j.hasUsers)
}

// listSuspects returns the anonymous rows of a service and a period that may have lost their user.
func (j *judge) listSuspects(ctx context.Context, origin hop.Origin, period table.TimeRange) ([]suspect, error) {
	var suspects []suspect
	filter := j.selectOrigin(origin).Without(j.user.Name, table.AnyValue)
	filter.Since, filter.Until = j.request.Filter.Since, j.request.Filter.Until
	rows := j.anonymous[origin]
	if j.hasUsers(origin) && rows.Sums[requestBytesSum].Count < int64(rows.Exchanges) {
		lostRequests := filter.Without("request_bytes", table.AnyValue)
		suspects = append(suspects, suspect{filter: lostRequests, reason: UnjudgedRequest})
	}
	if j.hasUsers(origin) {
		for _, reason := range rows.omissions {
			omitted := filter.With("request_omitted", reason)
			suspects = append(suspects, suspect{filter: omitted, reason: UnjudgedRequest})
		}
	}
	if !j.isBehindUsers(origin) {
		return suspects, nil
	}
	// A lost response can have carried the only ID that the row shares with its outer hop.
	if rows.Sums[failedSum].Count < int64(rows.Exchanges) {
		lostResponses := filter.Without("failed", table.AnyValue)
		suspects = append(suspects, suspect{filter: lostResponses, reason: UnjudgedOuterHop})
	}

	var losses []table.TimeRange
	for _, service := range j.outerServices[origin] {
		periods, err := j.findLosses(ctx, service)
		if err != nil {
			return nil, err
		}
		losses = append(losses, periods...)
	}
	for _, loss := range mergePeriods(losses) {
		if loss = loss.Intersect(period); loss.Min <= loss.Max {
			filter.Since, filter.Until = loss.Min.Time().Add(-hop.MaxSkew), loss.Max.Time().Add(lossMargin)
			suspects = append(suspects, suspect{filter: filter, reason: UnjudgedOuterHop})
		}
	}
	return suspects, nil
}

func (j *judge) selectOrigin(origin hop.Origin) table.Filter {
	filter := j.team
	for _, condition := range [][2]string{
		{"namespace", origin.Namespace}, {"service", origin.Service}, {"component", origin.Component},
	} {
		if field, value := condition[0], condition[1]; value == "" {
			filter = filter.Without(field, table.AnyValue)
		} else {
			filter = filter.With(field, value)
		}
	}
	return filter
}

func (j *judge) countByOrigin(ctx context.Context, filter table.Filter) (map[hop.Origin]serviceRows, error) {
	filter.Engine = table.EngineEmbedded
	result, err := j.Querier.Aggregate(ctx, table.AggregateQuery{
		Filter: filter, GroupBy: []string{"namespace", "service", "component", "request_omitted"},
		Sums: summedColumns, Limit: table.MaxGroups,
	})
	if err != nil {
		return nil, err
	}
	if len(result.Others) > 0 {
		return nil, table.Invalidf("the table has more than %d services: erase in one namespace at a time", table.MaxGroups)
	}
	counts := make(map[hop.Origin]serviceRows)
	for _, group := range result.Groups {
		origin := hop.Origin{Namespace: group.Values[0], Service: group.Values[1], Component: group.Values[2]}
		rows := counts[origin]
		rows.Add(group)
		if reason := group.Values[3]; reason != "" && group.Sums[requestBytesSum].Count > 0 {
			rows.omissions = append(rows.omissions, reason)
		}
		counts[origin] = rows
	}
	return counts, nil
}

// findOuterServices follows the hops of each service's newest rows. It looks from both sides: a gateway may rarely use
// one model, and a model may rarely be reached through one gateway.
func (j *judge) findOuterServices(ctx context.Context) error {
	j.outerServices = make(map[hop.Origin][]hop.Origin)
	add := func(inner, outer hop.Origin) {
		if inner != outer && !slices.Contains(j.outerServices[inner], outer) {
			j.outerServices[inner] = append(j.outerServices[inner], outer)
		}
	}
	for origin, rows := range j.all {
		query := table.Query{Filter: j.selectOrigin(origin), Limit: min(rows.Exchanges, linkSampleRows)}
		for chain, err := range j.readChains(ctx, query) {
			if err != nil {
				return err
			}
			for _, other := range slices.Concat(chain.Outer(), chain.Candidates) {
				add(origin, hop.NewOrigin(other))
			}
			for _, other := range slices.Concat(chain.Inner(), chain.Candidates) {
				add(hop.NewOrigin(other), origin)
			}
		}
	}
	return nil
}

// findLosses returns the periods in which a service may lack rows, according to any server.
func (j *judge) findLosses(ctx context.Context, origin hop.Origin) (losses []table.TimeRange, err error) {
	for _, server := range j.Servers[len(j.verdicts):] {
		verdicts, err := server.Completeness(ctx, time.Time{})
		if err != nil {
			return nil, err
		}
		j.verdicts = append(j.verdicts, verdicts)
	}
	for _, verdicts := range j.verdicts {
		var days []table.Completeness
		for _, verdict := range verdicts {
			if verdict.Namespace == origin.Namespace && verdict.Service == origin.Service {
				days = append(days, verdict)
			}
		}
		sampled, err := j.findSampledPeriods(ctx, origin, days)
		if err != nil {
			return nil, err
		}
		losses = slices.Concat(losses, sampled, unprovenPeriods(days))
	}
	return losses, nil
}

// findSampledPeriods returns the periods in which a service may have sampled its requests. For a service that has ever
// sampled, that includes each day without rows. days is sorted, the latest first.
func (j *judge) findSampledPeriods(
	ctx context.Context, origin hop.Origin, days []table.Completeness,
) (periods []table.TimeRange, err error) {
	if len(days) == 0 || !mayBeSampled(j.all[origin].Group) {
		return nil, nil
	}
	query := table.AggregateQuery{Filter: j.selectOrigin(origin), Step: table.Day, Sums: summedColumns}
	query.Filter.Since, query.Filter.Until = days[len(days)-1].Day, days[0].Day.Add(oneDay)
	query.Filter.Engine = table.EngineEmbedded
	result, err := j.Querier.Aggregate(ctx, query)

	since := table.NewTimestamp(query.Filter.Since)
	for _, day := range result.Groups {
		if mayBeSampled(day) {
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

// mayBeSampled reports whether some rows have a weight, or whether all are failures, which bypass sampling.
func mayBeSampled(rows table.Group) bool {
	return rows.Exchanges > 0 && (rows.Sums[sampledRateSum].Count > 0 || rows.Sums[failedSum].Total == int64(rows.Exchanges))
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
		// The events of an agent that went silent can be lost beyond midnight, without a sign in the later verdicts.
		switch isLatest := i == 0; {
		case isLatest && !isProven:
			period.Max = farFuture
		case !isLatest && verdict.SilentAgents > 0:
			period.Max = table.NewTimestamp(days[i-1].Day.Add(oneDay))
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
	reason UnjudgedReason
}

// narrow returns the suspect rows from the first to the last row that cannot be judged, or nothing if all can be. It
// searches from both ends, and so skips the rows in between.
func (j *judge) narrow(ctx context.Context, origin hop.Origin, s suspect) ([]UnjudgedRows, error) {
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

	rows := UnjudgedRows{
		Namespace: origin.Namespace, Service: origin.Service, Component: origin.Component, Reason: s.reason,
		Since: slices.Min(bounds), Until: slices.Max(bounds) + 1,
	}
	for _, condition := range s.filter.Conditions() {
		rows.Conditions = append(rows.Conditions, condition.String())
	}
	return []UnjudgedRows{rows}, nil
}

// isJudged reports whether the table shows who sent the request of an anonymous row, or that nobody was named.
func (j *judge) isJudged(ctx context.Context, chain hop.Chain, reason UnjudgedReason) (bool, error) {
	namesUser := func(x *table.Exchange) bool {
		_, isSet := j.user.Get(x)
		return isSet
	}
	isAnonymousFront := func(x *table.Exchange) bool {
		origin := hop.NewOrigin(x)
		return j.hasUsers(origin) && !j.isBehindUsers(origin) && hasRequest(x)
	}
	switch x := chain.Hops[chain.Index]; {
	case slices.ContainsFunc(chain.Hops, namesUser), slices.ContainsFunc(chain.Outer(), isAnonymousFront):
		return true, nil
	case reason == UnjudgedOuterHop:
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
				chains, err := hop.FindAmong(ctx, j.Querier, j.team, rows, nil)
				if err != nil {
					yield(hop.Chain{}, err)
					return
				}
				if j.checked += len(rows); j.request.Progress != nil {
					j.request.Progress(Progress{Stage: StageJudging, Done: j.checked})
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
