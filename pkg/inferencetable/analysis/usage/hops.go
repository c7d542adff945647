/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxUndeferredRows is the size up to which [Query.DefersHopCheck] has no effect, because the whole check is quick.
	maxUndeferredRows = 20_000
	// maxNamedRoutes bounds the routes in a warning, because clients choose the names of models.
	maxNamedRoutes = 50
)

// hopFindings is the result of a report's check for requests that several hops have logged.
type hopFindings struct {
	mix hop.Mix
	// fields is the result of [Report.HopFields].
	fields []string
	// isDeferred is the result of [Report.AwaitsHopCheck].
	isDeferred bool
	// partial lists the routes that [Query.CountsOnce] cannot leave out, because only some of their rows repeat.
	partial []hop.Tally
}

// omissions describes the groups that [Query.CountsOnce] has left out.
type omissions struct {
	// rows has the rows to which they would have belonged, regardless of the step.
	rows map[rowID]bool
	// fields names those of [Query.By] for which one had a value.
	fields    map[string]bool
	hasScores bool
}

func newOrigin(query table.AggregateQuery, group table.Group) hop.Origin {
	value := func(field string) string { return groupValue(query, group, field) }
	return hop.Origin{Namespace: value("namespace"), Service: value("service"), Component: value("component")}
}

// checkHops runs after the first pass over the table, and decides how the next one treats the hops.
func (r *reportBuilder) checkHops(ctx context.Context, querier table.Querier) (err error) {
	filter := r.Filter.OnlyInferences()
	knowsNamespaces := slices.Contains(r.aggregation(filter).GroupBy, "namespace")
	if !knowsNamespaces {
		if r.origins, err = hop.CountOrigins(ctx, querier, filter); err != nil {
			return err
		}
	}

	h := &r.hops
	switch {
	case r.Filter.Engine == table.EngineTrino:
		// The search runs on the table server, which cannot read a period that needs Trino.
		if lastDay := cmp.Or(filter.Until, r.CompleteUntil).Add(-24 * time.Hour); lastDay.After(filter.Since) {
			filter.Since = lastDay
		}
		h.mix, err = hop.FindMix(ctx, querier, filter, r.origins, r.lastRequests)
		h.mix.IsUnconfirmed = !h.mix.IsDecided(r.origins)
	case r.DefersHopCheck && !r.CountsOnce && r.Total.Logged > maxUndeferredRows:
		h.mix, err = hop.FindMix(ctx, querier, filter, r.origins, r.lastRequests)
		h.isDeferred = !h.mix.IsDecided(r.origins)
	default:
		h.mix, err = hop.FindExactMix(ctx, querier, filter, r.origins)
	}
	if err == nil && r.CountsOnce && r.MixesHops() {
		if !knowsNamespaces {
			return table.Invalidf("too many fields to group by: to count each request once, name one fewer")
		}
		err = r.chooseRoutes(ctx, querier)
	}
	h.fields = h.mix.Fields(r.origins)
	return err
}

// chooseRoutes sets the routes to leave out. If no other route repeats an inner hop, the report has a total again.
func (r *reportBuilder) chooseRoutes(ctx context.Context, querier table.Querier) error {
	tallies, isSampled, err := hop.TallyRepeats(ctx, querier, r.Filter.OnlyInferences(), r.origins)
	if err != nil {
		return err
	}
	for _, tally := range tallies {
		if tally.IsPartial() {
			r.hops.partial = append(r.hops.partial, tally)
		} else {
			r.leftOut = append(r.leftOut, tally.Route)
			r.unforwarded = append(r.unforwarded, tally.Unforwarded...)
		}
	}
	if len(r.leftOut) > 0 && len(r.hops.partial) == 0 {
		r.hops.mix.Conditions, r.hops.mix.IsUnconfirmed = nil, isSampled
	}
	return nil
}

func (q Query) leavesOut(origin hop.Origin, model string) bool {
	return slices.ContainsFunc(q.leftOut, func(route hop.Route) bool { return route.Includes(origin, model) })
}

// addUnforwarded adds the rows of [Query.unforwarded] that a part of the period has. No filter selects them, so they
// are aggregated here. Their scores are in the total already: see [reportBuilder.omitGroup].
func (r *reportBuilder) addUnforwarded(ctx context.Context, part table.Filter) error {
	if len(r.unforwarded) == 0 {
		return nil
	}
	// The rows lack their texts, which the table has matched already.
	matcher, err := rowfilter.Compile(part.WithoutTexts())
	if err != nil {
		return err
	}
	rows := slices.DeleteFunc(slices.Clone(r.unforwarded), func(x *table.Exchange) bool { return !matcher.Matches(x) })
	if len(rows) == 0 {
		return nil
	}

	query := r.aggregation(part)
	aggregator, err := groupby.NewAggregator(query)
	if err != nil {
		return err
	}
	partial, err := aggregator.Aggregate(ctx, rows, rowset.AllRows(rows))
	if err != nil {
		return err
	}
	result := partial.Result()
	if len(result.Others) > 0 {
		return errTooManyRows
	}
	for _, group := range result.Groups {
		group.Sums = append(group.Sums, make([]table.Sum, len(r.scores))...)
		if err := r.addGroup(query, group); err != nil {
			return err
		}
	}
	return nil
}

// omitGroup records a group that is left out. Its scores stay in the total, because no inner hop repeats them.
func (r *reportBuilder) omitGroup(values []string, totals Totals) {
	o := &r.omissions
	if o.rows == nil {
		o.rows, o.fields = map[rowID]bool{}, map[string]bool{}
	}
	o.rows[newRowKey(values, 0, false).id()] = true
	for i, name := range r.By {
		o.fields[name] = o.fields[name] || values[i] != ""
	}
	o.hasScores = o.hasScores || len(totals.Scores) > 0
	r.Total.Add(Totals{Scores: totals.Scores})
}

// withoutLeftOut adds the conditions that tell a row's requests from the routes that were left out, if there are any.
func (r *Report) withoutLeftOut(filter table.Filter, row Row) (_ table.Filter, exists bool) {
	if !r.omissions.rows[newRowKey(row.Values, 0, false).id()] {
		return filter, true
	}
	var previous hop.Origin
	for _, route := range r.leftOut {
		outer := route.Origin
		sharesService := func(kept hop.Origin) bool { return kept.Service == outer.Service }
		sharesComponent := func(kept hop.Origin) bool { return kept.Component == outer.Component }
		switch {
		case outer == previous:
		case outer.Service != "" && !slices.ContainsFunc(row.origins, sharesService):
			filter = filter.Without("service", outer.Service)
		case outer.Component != "" && !slices.ContainsFunc(row.origins, sharesComponent):
			filter = filter.Without("component", outer.Component)
		default:
			return filter, false
		}
		previous = outer
	}
	return filter, true
}

// MixesHops reports whether some requests were logged several times, as by a gateway and its model. Each row then
// belongs to one hop, and rows must not be added up.
func (r *Report) MixesHops() bool {
	return len(r.hops.mix.Conditions) > 0
}

// AwaitsHopCheck reports whether [Query.DefersHopCheck] has left it open if the rows can be added up. The same query
// without that option decides it.
func (r *Report) AwaitsHopCheck() bool {
	return r.hops.isDeferred
}

// HasTotal reports whether [Report.Total] may be shown.
func (r *Report) HasTotal() bool {
	return !r.MixesHops() && !r.AwaitsHopCheck()
}

// HopFields returns the fields of [Query.By] that tell the hops apart. It returns nil unless [Report.MixesHops].
func (r *Report) HopFields() []string {
	return r.hops.fields
}

// TotalCaveat returns the sentence that must stand beside the total if only samples were checked for repeats, or "".
func (r *Report) TotalCaveat() string {
	if !r.hops.mix.IsUnconfirmed {
		return ""
	}
	return fmt.Sprintf("The total may be wrong, because only samples were checked for requests that several hops have "+
		"logged. To check all, select one service, or a shorter period with at most %s requests.",
		format.Count(hop.MaxConfirmedRows))
}

// HopWarnings returns those of [Report.Warnings] that say whether the rows can be added up, and what they leave out.
func (r *Report) HopWarnings() []string {
	var warnings []string
	if caveat := r.TotalCaveat(); caveat != "" {
		warnings = append(warnings, caveat)
	}
	switch {
	case len(r.hops.partial) > 0:
		var routes []string
		for _, tally := range r.hops.partial {
			routes = append(routes, describeRoute(tally.Route)+" ("+format.Part(tally.Repeats, tally.Total)+")")
		}
		warnings = append(warnings, "Each request cannot be counted once, because an inner hop has logged only some "+
			"requests of "+strutil.JoinFirst(routes, maxNamedRoutes)+". If the others have failed or are pending, "+
			"add the filter failed=false for a total of the successes.")
	case r.MixesHops() && !r.CountsOnce:
		warnings = append(warnings, `The rows count some requests twice. For a total, add --count-once, or choose `+
			`"Count each request once" in the web UI.`)
	}
	return slices.Concat(warnings, r.describeOmissions(), r.hops.mix.Warnings("Each hop is shown apart, without a total"))
}

func (r *Report) describeOmissions() []string {
	if len(r.leftOut) == 0 {
		return nil
	}
	var routes []string
	for _, route := range r.leftOut {
		routes = append(routes, describeRoute(route))
	}
	names := strutil.JoinFirst(routes, maxNamedRoutes)
	warnings := []string{"Left out, because an inner hop has logged each of their requests: " + names + "."}
	if len(r.unforwarded) > 0 {
		warnings[0] += fmt.Sprintf(" The report keeps %s of theirs that reached no inner hop.",
			strutil.Count(len(r.unforwarded), "failed or pending request"))
	}
	if r.omissions.hasScores {
		warnings[0] += " Their scores count only in the total."
	}
	for i, name := range r.By {
		isUnattributed := func(row Row) bool { return row.Values[i] == "" && row.Requests > 0 }
		if r.omissions.fields[name] && !slices.Contains(detailFields, name) && slices.ContainsFunc(r.Rows, isUnattributed) {
			warnings = append(warnings, fmt.Sprintf("The rows that are left out have %s. If their inner hops lack it, "+
				"those requests count under %s.", name, NullLabel))
		}
	}
	return warnings
}

// describeRoute returns a name such as "prod/gateway for the model llama", or "prod/iris/transformer".
func describeRoute(route hop.Route) string {
	name := cmp.Or(route.Origin.Name(), NullLabel)
	if route.Origin.Namespace != "" {
		name = route.Origin.Namespace + "/" + name
	}
	if route.IsTransformer {
		return name
	}
	return name + " for the model " + ValueLabel(strutil.Preview(route.Model))
}
