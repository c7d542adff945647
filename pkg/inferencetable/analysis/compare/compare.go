/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package compare evaluates on live traffic whether one Revision, or one value of any field, is worse than another.
package compare

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	revisionField      = "revision"
	responseModelField = "response_model"
	derivedFromField   = "derived_from"
	maxListedServices  = 5
	// maxSessionAge is how long before the period a session may have begun, and still be assumed to reach into it. The
	// table does not know when a session ended.
	maxSessionAge = 24 * time.Hour
)

// MaxTimelines is how many of the first pairs of a comparison keep their [Pair.Steps], which can take megabytes.
const MaxTimelines = 10

const emptyBodiesAdvice = "Requests with an empty body, such as health checks, are left out. " +
	"If they are inferences, name their method or path in the filter, as in method=GET or path=/predict"

// serviceFields identify a service. A baseline and a candidate are paired only within one service.
var serviceFields = []string{"namespace", "service", "component"}

// Comparison is the result of [New].
type Comparison struct {
	// Field is the column or attribute whose values are compared.
	Field string
	// Pairs lists the worse candidates first, and then the pairs that cannot be evaluated. Past rollouts are last.
	Pairs []Pair
	// Report is the usage in the whole period of the query. Its warnings apply to the comparison.
	Report *usage.Report

	now    time.Time
	scopes []*scope
	// isNamed is true if the caller has named the baseline and the candidate, as names.
	isNamed bool
	names   [2]string
	// unpaired counts the groups of requests, such as services, that lack two values to compare.
	unpaired int
	// lacksBodies is true if a side has no requests left, and requests with an empty body were left out.
	lacksBodies bool
	// hasUnknownAPI is true if a candidate serves an API without a decoder.
	hasUnknownAPI bool
	// sessions counts the WebSockets and gRPC streams of which only the handshake was logged.
	sessions int
}

// scope groups the sides that differ only in the compared field, and excludes NULL. sides is sorted by that field, or
// by age once [Comparison.matchSides] has paired Revisions.
type scope struct {
	values  []string
	sides   []*Side
	matches []match
}

func (s *scope) name() string {
	return strings.Join(slices.DeleteFunc(slices.Clone(s.values), func(value string) bool { return value == "" }), "/")
}

// match is a pair that has yet to be evaluated.
type match struct {
	scope               *scope
	baseline, candidate *Side
}

// New compares the values of the last field of query.By, among the requests that agree in the other fields, and in
// namespace, service and component. It ignores query.Step. If baseline and candidate are empty, it compares each
// Revision with the busiest earlier one that served beside it or just before it, and each value of another field with
// the one that has the most requests. The requests that a replay or a judge has sent are left out.
// Requests with an empty body count only if the filter selects a method or a path.
// The error matches [table.ErrInvalid] for a bad query.
func New(
	ctx context.Context, querier table.Querier, query usage.Query, baseline, candidate string, now time.Time,
) (*Comparison, error) {
	if len(query.By) == 0 {
		return nil, table.Invalidf("nothing to compare: group by a field, such as revision")
	}
	isNamed := baseline != "" || candidate != ""
	if isNamed && (baseline == "" || candidate == "" || baseline == candidate) {
		return nil, table.Invalidf("cannot compare %.100q with %.100q: name two different values", candidate, baseline)
	}
	c := &Comparison{Field: query.By[len(query.By)-1], now: now, isNamed: isNamed, names: [2]string{baseline, candidate}}
	query.Step, query.SeparatesEmptyBodies, query.KeepsLargest = "", false, false
	query.IgnoresHops = true // A comparison adds up no services.
	query.By = withServiceFields(query.By)
	query.Filter = query.Filter.Without(derivedFromField, table.AnyValue)
	selection := query.Filter
	namesRoute := usage.NamesRoute(query.Filter)
	if !namesRoute {
		query.Filter = usage.WithoutEmptyBodies(query.Filter)
	}
	var err error
	if c.Report, err = usage.NewReport(ctx, querier, query); err != nil {
		return nil, err
	}
	if err := c.countSessions(ctx, querier, selection, baseline, candidate); err != nil {
		return nil, err
	}

	c.scopes = c.groupRows()
	pairsByService := map[string]int{}
	service := func(s *scope) string { return fmt.Sprintf("%q", c.serviceConditions(s)) }
	for _, s := range c.scopes {
		if isNamed {
			s.matches = c.matchNamed(s, baseline, candidate)
		} else if s.matches, err = c.matchSides(ctx, querier, s); err != nil {
			return nil, err
		}
		if len(s.matches) == 0 {
			c.unpaired++
		}
		pairsByService[service(s)] += len(s.matches)
	}
	for _, s := range c.scopes {
		for _, m := range s.matches {
			pair, err := c.newPair(ctx, querier, m, pairsByService[service(s)])
			if err != nil {
				return nil, err
			}
			c.insert(pair)
		}
	}

	lacksSide := len(c.Pairs) == 0 || min(c.Pairs[0].Baseline.whole.Logged, c.Pairs[0].Candidate.whole.Logged) == 0
	if lacksSide && !namesRoute {
		emptyRequests := usage.OnlyEmptyBodies(selection)
		emptyRequests.Engine = c.Report.Filter.Engine
		count, err := table.Count(ctx, querier, emptyRequests)
		if err != nil {
			return nil, fmt.Errorf("count the requests with an empty body: %w", err)
		}
		c.lacksBodies = count.Exchanges > 0
	}
	return c, nil
}

// insert keeps c.Pairs sorted, and frees the steps of a pair that is no longer among the first.
func (c *Comparison) insert(pair Pair) {
	i := sort.Search(len(c.Pairs), func(i int) bool { return comparePairs(c.Pairs[i], pair) > 0 })
	if c.Pairs = slices.Insert(c.Pairs, i, pair); len(c.Pairs) > MaxTimelines {
		c.Pairs[max(i, MaxTimelines)].steps = nil
	}
}

// comparePairs puts the pair first that needs attention.
func comparePairs(a, b Pair) int {
	switch {
	case a.isPast == b.isPast:
		return comparePrecedence(a.Verdict, b.Verdict)
	case a.isPast:
		return 1
	default:
		return -1
	}
}

// countSessions sets c.sessions. A gRPC call that is logged as a whole is evaluated like any other request: it is
// pending, has failed, or has a gRPC status. If the sides are named, only their sessions count.
func (c *Comparison) countSessions(
	ctx context.Context, querier table.Querier, filter table.Filter, named ...string,
) error {
	filter = filter.With("unsplit", table.AnyValue).With("failed", "false").Without("grpc_status", table.AnyValue)
	filter.Engine = c.Report.Filter.Engine
	if !filter.Since.IsZero() {
		filter.Since = filter.Since.Add(-maxSessionAge)
	}
	if c.isNamed {
		filter.Where[usage.GroupField(c.Field)] = named
	}
	count, err := table.Count(ctx, querier, filter)
	if err != nil {
		return fmt.Errorf("count the unsplit connections: %w", err)
	}
	c.Report.Unreadable.Add(count.Unreadable...)
	c.sessions = count.Exchanges
	return nil
}

// withServiceFields puts [serviceFields] first, and keeps the compared field last, even if it is one of them.
func withServiceFields(by []string) []string {
	compared := by[len(by)-1]
	var fields []string
	for _, field := range slices.Concat(serviceFields, by) {
		if field != compared && !slices.Contains(fields, field) {
			fields = append(fields, field)
		}
	}
	return append(fields, compared)
}

// groupRows groups the report's rows by all fields except the compared field.
func (c *Comparison) groupRows() []*scope {
	var scopes []*scope
	var current *scope
	last := len(c.Report.By) - 1
	for _, row := range c.Report.Rows {
		values, value := row.Values[:last], row.Values[last]
		if value == "" {
			continue
		}
		if current == nil || !slices.Equal(current.values, values) {
			current = &scope{values: values}
			scopes = append(scopes, current)
		}
		current.sides = append(current.sides, c.newSide(row))
	}
	return scopes
}

func (c *Comparison) newSide(row usage.Row) *Side {
	return &Side{Value: row.Values[len(row.Values)-1], Filter: c.Report.RowFilter(row), whole: row.Totals}
}

// matchNamed pairs the baseline with the candidate. If only one of them has requests, the other is an empty side, so
// that a canary that logs nothing is not overlooked.
func (c *Comparison) matchNamed(s *scope, baseline, candidate string) []match {
	find := func(value string) *Side {
		if i := slices.IndexFunc(s.sides, func(side *Side) bool { return side.Value == value }); i >= 0 {
			return s.sides[i]
		}
		return c.newSide(usage.Row{Values: slices.Concat(s.values, []string{value})})
	}
	before, after := find(baseline), find(candidate)
	if before.whole.Logged+after.whole.Logged == 0 {
		return nil
	}
	return []match{{s, before, after}}
}

// newPair compares the baseline and the candidate of m. The verdict is corrected only for the servicePairs of its own
// service, so that it does not depend on which other services the filter selects.
func (c *Comparison) newPair(ctx context.Context, querier table.Querier, m match, servicePairs int) (Pair, error) {
	if err := c.findSpans(ctx, querier, m.baseline, m.candidate); err != nil {
		return Pair{}, err
	}
	t, err := c.readTimeline(ctx, querier, m)
	if err != nil {
		return Pair{}, err
	}
	d := decide(t, servicePairs)
	pair := Pair{
		Scope: m.scope.name(), Baseline: *m.baseline, Candidate: *m.candidate, Verdict: d.verdict,
		MoreRequests: d.moreRequests, Measures: d.measures, Phases: d.phases,
		service: c.serviceConditions(m.scope), steps: t.steps,
	}
	settled := t.settled.In(c.Report.Zone())
	before := cmp.Or(d.compared[baselineSide].period(), Period{Since: settled, Until: settled})
	after := cmp.Or(d.compared[candidateSide].period(), before)
	pair.Baseline.Filter.Since, pair.Baseline.Filter.Until = before.Since, before.Until
	pair.Candidate.Filter.Since, pair.Candidate.Filter.Until = after.Since, after.Until
	pair.Period = Period{
		Since: earliest(before.Since, after.Since), Until: latest(before.Until, after.Until),
		IsSequential: d.isSequential, hasOutage: d.hasOutage,
	}

	if newest := m.scope.sides[len(m.scope.sides)-1]; m.candidate.isEarlier {
		pair.isPast = d.verdict != Worse || m.candidate.lastRequest.Before(newest.firstRequest)
		d.isQuiet = false // Its successor has the traffic.
	}
	c.explain(&pair, d)
	if !c.hasUnknownAPI && d.compared[candidateSide].count(ofCandidate) > 0 {
		c.hasUnknownAPI, err = servesUnknownAPI(ctx, querier, pair.Candidate)
	}
	return pair, err
}

// servesUnknownAPI reports whether the latest success at one of the busiest paths belongs to an API without a decoder.
func servesUnknownAPI(ctx context.Context, querier table.Querier, side Side) (bool, error) {
	const maxPaths = 10

	filter := side.Filter.With("failed", "false")
	// Only the table server selects rows, so read no more than the side's last day.
	if lastDay := side.lastRequest.Add(-24 * time.Hour); lastDay.After(filter.Since) && lastDay.Before(filter.Until) {
		filter.Since = lastDay
	}
	paths, err := querier.Aggregate(ctx, table.AggregateQuery{Filter: filter, GroupBy: []string{"path"}, Limit: maxPaths})
	if err != nil {
		return false, fmt.Errorf("list the paths: %w", err)
	}
	filter.Engine = table.EngineEmbedded
	for _, path := range paths.Groups {
		query := table.Query{Filter: filter.With("path", path.Values[0]), Projection: table.AllColumns, Limit: 1}
		for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
			if err != nil {
				return false, fmt.Errorf("read a request to detect its API: %w", err)
			}
			if !contents.IsKnownAPI(x.Decoder()) {
				return true, nil
			}
		}
	}
	return false, nil
}

// serviceConditions returns the conditions that select a scope's service, such as namespace=prod and service=shop.
func (c *Comparison) serviceConditions(s *scope) (conditions []string) {
	for i, value := range s.values {
		if field := c.Report.By[i]; value != "" && slices.Contains(serviceFields, field) {
			conditions = append(conditions, field+"="+value)
		}
	}
	return conditions
}
