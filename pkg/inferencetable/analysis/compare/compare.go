/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package compare evaluates on live traffic whether one Revision, or one value of any field, is worse than another.
package compare

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	revisionField      = "revision"
	responseModelField = "response_model"
	derivedFromField   = "derived_from"
	maxListedServices  = 5
	// minServedRequests is how many requests show that a Revision serves. Fewer may have come through its tag.
	minServedRequests = 10
	// maxSessionAge is how long before the period a session may have begun, and still be assumed to reach into it. The
	// table does not know when a session ended.
	maxSessionAge = 24 * time.Hour
)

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

	now time.Time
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

// Pair compares a candidate with its baseline, such as two Revisions of one service.
type Pair struct {
	// Scope names what both sides share, such as the service "default/shop". It is empty if those fields are all NULL.
	Scope     string `json:"scope"`
	Baseline  Side   `json:"baseline"`
	Candidate Side   `json:"candidate"`
	// Verdict is the first of worse, silent, too few requests, better and no difference that applies.
	Verdict Verdict `json:"verdict"`
	// Summary is the verdict as a sentence.
	Summary string `json:"summary"`
	// RuledOut is a sentence that lists the regressions that the data excludes. It is set only if the candidate passes.
	RuledOut string `json:"ruled_out,omitempty"`
	// Period is the time range that Measures covers.
	Period   Period    `json:"period"`
	Measures []Measure `json:"measures"`

	// service holds the conditions that select the pair's service, such as "namespace=prod service=shop".
	service string
	// silence describes the side that has stopped logging requests. It is nil if neither has, or the verdict is Worse.
	silence *silence
	// doubt says why the candidate cannot pass: it stopped or failed after its baseline. The verdict stands, because
	// the service may only be idle, or have an outage that the baseline would have shared.
	doubt string
	// mayBeChance is true if the verdict Worse would not survive a correction for the pairs of all services.
	mayBeChance bool
	// omitsLater is true if the candidate went on after the period, which ended with the baseline's last request.
	omitsLater bool
	// isPast is true for an earlier rollout that was rolled back, or was finished and not worse. The gate ignores it.
	isPast bool
}

// LacksSide reports whether one of the two values has logged no request, not even in the day before the period.
func (p Pair) LacksSide() bool {
	return p.silence == nil && min(p.Baseline.whole.Logged, p.Candidate.whole.Logged) == 0
}

// Label returns the verdict of the pair or of one of its measures for a user. It names what a pass does not cover.
func (p Pair) Label(verdict Verdict) string {
	if p.omitsLater && (verdict == NoDifference || verdict == Better) {
		return string(verdict) + " while both served"
	}
	return string(verdict)
}

// Side is the baseline or the candidate of a [Pair].
type Side struct {
	Value string
	// Filter selects the requests that were evaluated.
	Filter table.Filter

	// whole holds this side's totals over the query's full time range, and compared the baseline's in the Period.
	whole    usage.Totals
	compared *sample
	// firstRequest and lastRequest are the times of the side's oldest and newest request, once findSpans has set them.
	firstRequest, lastRequest time.Time
	// strays counts the requests after lastRequest that [Comparison.trimStrays] has left out.
	strays int
	// isEarlier is true if a newer Revision has requests. isAncestor is true if the newest one's baselines lead here.
	isEarlier, isAncestor bool
}

// MarshalText encodes a Side as just its Value, such as the name of a Revision.
func (s Side) MarshalText() ([]byte, error) {
	return []byte(s.Value), nil
}

// scope groups the sides that differ only in the compared field. sides is sorted by that field, and excludes NULL.
type scope struct {
	values []string
	sides  []*Side
}

// match is a pair that has yet to be evaluated.
type match struct {
	scope               *scope
	baseline, candidate *Side
}

// New compares the values of the last field of query.By, among the requests that agree in the other fields, and in
// namespace, service and component. It ignores query.Step. If baseline and candidate are empty, it compares each
// Revision with the oldest one that served beside it, or else with the one it replaced, and each value of another
// field with the one that has the most requests.
// Each pair is evaluated in its own [Period], without the requests that a replay or a judge has sent.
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

	var matches []match
	for _, s := range c.scopes() {
		var found []match
		if isNamed {
			found = c.matchNamed(s, baseline, candidate)
		} else if found, err = c.matchSides(ctx, querier, s); err != nil {
			return nil, err
		}
		if len(found) == 0 {
			c.unpaired++
		}
		matches = append(matches, found...)
	}
	pairsByService := map[string]int{}
	for _, m := range matches {
		pairsByService[c.serviceConditions(m.scope.values)]++
	}
	for _, m := range matches {
		pair, err := c.newPair(ctx, querier, m, pairsByService[c.serviceConditions(m.scope.values)], len(matches))
		if err != nil {
			return nil, err
		}
		if m.candidate.isAncestor && pair.Verdict != Worse {
			// If its baseline came back, the newest Revision was judged against one that has been rolled back.
			later := table.Query{Filter: m.baseline.Filter, Limit: minServedRequests}
			later.Filter.Since = pair.Candidate.lastRequest
			times, err := requestTimes(ctx, querier, later)
			if err != nil {
				return nil, err
			}
			if pair.isPast = len(times) < minServedRequests; pair.isPast {
				pair.Summary += " The gate ignores this, because a later rollout began from it."
			}
		} else if m.candidate.isEarlier && !m.candidate.isAncestor {
			latest := slices.MaxFunc(m.scope.sides, func(a, b *Side) int { return a.lastRequest.Compare(b.lastRequest) })
			stop, err := c.findStop(ctx, querier, m.candidate, latest.lastRequest)
			if err != nil {
				return nil, err
			}
			if pair.isPast = stop != nil; pair.isPast {
				pair.Summary += fmt.Sprintf(" The gate ignores this, because %q no longer serves.", m.candidate.Value)
			}
		}
		c.Pairs = append(c.Pairs, pair)
	}
	slices.SortStableFunc(c.Pairs, comparePairs)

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

// comparePairs puts the pair first that decides the gate.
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

// scopes groups the report's rows by all fields except the compared field.
func (c *Comparison) scopes() []*scope {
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
func (c *Comparison) newPair(
	ctx context.Context, querier table.Querier, m match, servicePairs, allPairs int,
) (Pair, error) {
	if err := c.findSpans(ctx, querier, m.baseline, m.candidate); err != nil {
		return Pair{}, err
	}
	m, err := c.trimStrays(ctx, querier, m)
	if err != nil {
		return Pair{}, err
	}
	evaluateIn := func(period Period) (Pair, error) {
		isNull := func(value string) bool { return value == "" }
		pair := Pair{
			Scope:     strings.Join(slices.DeleteFunc(slices.Clone(m.scope.values), isNull), "/"),
			Baseline:  m.baseline.during(period),
			Candidate: m.candidate.during(period),
			Period:    period,
			service:   c.serviceConditions(m.scope.values),
		}
		baseline, candidate, err := c.readSamples(ctx, querier, m, period)
		if err != nil {
			return Pair{}, err
		}
		pair.Verdict, pair.Measures = evaluate(baseline, candidate, servicePairs)
		if pair.Verdict == Worse && allPairs > servicePairs {
			amongAll, _ := evaluate(baseline, candidate, allPairs)
			pair.mayBeChance = amongAll != Worse
		}
		if pair.Verdict != Worse && period.IsSequential {
			pair.Verdict = TooFewRequests
		}
		pair.Baseline.compared = baseline
		if !c.hasUnknownAPI && candidate.totals.Logged > 0 {
			c.hasUnknownAPI, err = servesUnknownAPI(ctx, querier, pair.Candidate)
		}
		return pair, err
	}
	pair, err := evaluateIn(c.choosePeriod(m))
	if err != nil {
		return Pair{}, err
	}
	isSwitch, err := c.isSwitch(ctx, querier, m, &pair)
	if err != nil {
		return Pair{}, err
	}
	if pair.Verdict != Worse && !isSwitch {
		if err := c.checkSilence(ctx, querier, m, &pair); err != nil {
			return Pair{}, err
		}
		// However few requests a candidate has had, it had them alone if the baseline paused meanwhile.
		isSwitch = pair.Verdict == Silent && pair.Baseline.compared.totals.Logged == 0 &&
			min(m.baseline.whole.Logged, m.candidate.whole.Logged) > 0
	}
	// A baseline with a small share has too few requests in the common period to show even a total failure.
	all := pair.Candidate.whole
	failsAll := all.Failures >= minServedRequests && all.Failures == all.Requests-all.Cancelled-all.WithoutResponse
	isBroken := failsAll && pair.Baseline.compared.totals.Failures == 0
	if isSwitch || (isBroken && pair.Verdict != Worse && pair.Baseline.whole.Logged > 0) {
		whole, err := evaluateIn(c.wholePeriod(m))
		if err != nil {
			return Pair{}, err
		}
		// An earlier outage of the baseline must not excuse what the common period has shown.
		if whole.Verdict == Worse || (isSwitch && pair.Verdict != Worse) {
			pair = whole
		}
	}
	pair.Summary = c.summarize(pair)
	if err := c.checkPromotion(ctx, querier, m, &pair); err != nil {
		return Pair{}, err
	}
	if pair.doubt != "" {
		pair.Summary += " " + pair.doubt + "."
	} else if (pair.Verdict == Better || pair.Verdict == NoDifference) && c.sessions == 0 {
		pair.RuledOut = pair.describeTolerances()
	}
	return pair, nil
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

// evaluate compares two samples on each measure. It returns the most serious verdict, and all measures.
func evaluate(baseline, candidate *sample, pairs int) (Verdict, []Measure) {
	// Bonferroni's correction keeps the false alarm rate from growing with the number of pairs.
	strictness := float64(pairs)
	if min(baseline.totals.Logged, candidate.totals.Logged) < plannedRequests {
		strictness *= earlyStrictness
	}
	verdict := NoDifference
	var results []Measure
	for _, m := range measures {
		measure := Measure{Name: m.name, Label: m.label, Unit: m.unit, noun: m.noun, tolerance: m.tolerance}
		measure.Baseline, measure.Candidate = m.value(baseline), m.value(candidate)
		if m.isCount {
			measure = measure.asCount(baseline.totals, candidate.totals)
		}
		if m.evaluate != nil {
			measure.Verdict = m.evaluate(baseline, candidate, strictness)
		}
		if measure.Verdict != "" {
			verdict = slices.MinFunc([]Verdict{verdict, measure.Verdict}, comparePrecedence)
		}
		results = append(results, measure)
	}
	return verdict, append(results, scoreMeasures(baseline.totals, candidate.totals)...)
}

// serviceConditions returns the conditions that select a scope's service, such as "namespace=prod service=shop".
func (c *Comparison) serviceConditions(scope []string) string {
	var conditions []string
	for i, value := range scope {
		if field := c.Report.By[i]; value != "" && slices.Contains(serviceFields, field) {
			conditions = append(conditions, strutil.ShellWord(field+"="+value))
		}
	}
	return strings.Join(conditions, " ")
}
