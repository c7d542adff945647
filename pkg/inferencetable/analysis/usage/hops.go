/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// maxNamedHops bounds the services in one sentence.
const maxNamedHops = 5

// hopFindings is the result of a report's check for requests that several hops have logged.
type hopFindings struct {
	mix hop.Mix
	// fields is the result of [Report.HopFields], and choices that of [Report.HopChoices].
	fields  []string
	choices []HopChoice
	// leftOut counts the requests that the filter's exclusions have left out.
	leftOut table.Group
	// caveats are among the [Report.TotalCaveats].
	caveats []string
}

// HopChoice is a way to count the requests that several hops have logged at one of them.
type HopChoice struct {
	// Name says which of the services the hop is: "calling" or "called".
	Name string
	// Traffic names the hop, and its requests and tokens.
	Traffic string
	// Exclusions leave out the other hops, if they are added to the report's filter.
	Exclusions []table.Conjunction
}

// checkHops runs after the first pass over the table, and decides whether the next one keeps the hops apart.
func (r *reportBuilder) checkHops(ctx context.Context, querier table.Querier) (err error) {
	filter, routes, h := r.Filter.OnlyInferences(), r.routes, &r.hops
	if !slices.Contains(r.aggregation(filter).GroupBy, "namespace") {
		if routes, err = hop.CountRoutes(ctx, querier, filter); err != nil {
			return err
		}
	}
	if h.mix, err = hop.FindMix(ctx, querier, filter, routes); err != nil {
		return err
	}
	requests := routes
	if r.hasEmptyBodies && (h.mix.HasRepeats() || len(filter.Exclusions) > 0) {
		if requests, err = r.countRequests(ctx, querier, filter); err != nil {
			return err
		}
	}
	if h.mix.HasRepeats() {
		outer, inner := h.mix.Choices(routes)
		h.choices = []HopChoice{
			{Name: "calling", Traffic: describeTraffic(requests.Where(outer.Counts)), Exclusions: outer.Exclusions},
			{Name: "called", Traffic: describeTraffic(requests.Where(inner.Counts)), Exclusions: inner.Exclusions},
		}
	}
	if err := r.warnOfSamples(ctx, querier, routes); err != nil {
		return err
	}
	if len(filter.Exclusions) > 0 {
		return r.checkExclusions(ctx, querier, requests)
	}
	h.fields = h.mix.Fields(routes.Origins())
	return nil
}

// warnOfSamples warns if the samples have no repeat, and the other rows can have one. That takes two origins with tokens,
// or with response IDs.
func (r *Report) warnOfSamples(ctx context.Context, querier table.Querier, routes hop.Routes) (err error) {
	// A user who has named the hop is warned only if there is a sign of more.
	mix := r.hops.mix
	if !mix.IsSampled || mix.HasRepeats() || (len(r.Filter.Exclusions) > 0 && !mix.SharesUnseenIDs) {
		return nil
	}
	candidates := routes.Where(func(route hop.Route) bool { return routes[route].Sums[0].Total > 0 })
	if len(candidates.Origins()) <= 1 {
		candidates, err = hop.CountRoutes(ctx, querier, r.Filter.OnlyInferences().With("response_id", table.AnyValue))
	}
	if len(candidates.Origins()) > 1 {
		r.hops.caveats = []string{fmt.Sprintf("The total may be wrong, because only samples were checked for requests "+
			"that several hops have logged. To check all, select one service, or a shorter period with at most %s requests.",
			format.Count(hop.MaxLinkedRows))}
	}
	return err
}

// countRequests counts what the report would have in [Totals.Requests] for a filter.
func (r *Report) countRequests(ctx context.Context, querier table.Querier, filter table.Filter) (hop.Routes, error) {
	if r.SeparatesEmptyBodies {
		filter = WithoutEmptyBodies(filter)
	}
	return hop.CountRoutes(ctx, querier, filter)
}

// MixesHops reports whether some requests were logged several times, as by a gateway and its model, and no exclusion
// says which hop counts. Each row then belongs to one hop, and rows must not be added up.
func (r *Report) MixesHops() bool {
	return len(r.hops.choices) > 0 && len(r.Filter.Exclusions) == 0
}

// HasTotal reports whether [Report.Total] may be shown.
func (r *Report) HasTotal() bool {
	return !r.MixesHops()
}

// HopFields returns the fields of [Query.By] that tell the hops apart. It returns nil unless [Report.MixesHops].
func (r *Report) HopFields() []string {
	return r.hops.fields
}

// HopChoices returns how to count at the outer and at the inner hop, or nil if no request seems to repeat.
func (r *Report) HopChoices() []HopChoice {
	return r.hops.choices
}

// hopWarnings returns those of [Report.Warnings] that say whether the rows add up to all requests.
func (r *Report) hopWarnings() []string {
	warnings := slices.Clone(r.TotalCaveats())
	if r.MixesHops() {
		warnings = append(warnings, "Each hop is shown apart, without a total, because several hops have logged some "+
			"requests. "+r.describeHops()+" For a total, choose the hop that is billed.")
	}
	return append(warnings, r.hops.mix.IDWarnings()...)
}

func (r *Report) describeHops() string {
	return fmt.Sprintf("The calling service is %s, and the called service is %s.",
		r.hops.choices[0].Traffic, r.hops.choices[1].Traffic)
}

// describeTraffic returns a phrase such as "prod/gateway (50 requests, 4,000 tokens)".
func describeTraffic(routes hop.Routes) string {
	total := routes.Total()
	figures := describeRequests(total)
	if tokens := total.Sums[0]; tokens.Total > 0 {
		figures += ", " + estimateMark(total) + strutil.Count(tokens.Total, "token")
	}
	var names []string
	for _, origin := range routes.Origins() {
		names = append(names, strutil.Preview(path.Join(origin.Namespace, origin.Name())))
	}
	return cmp.Or(strutil.JoinFirst(names, maxNamedHops), NullLabel) + " (" + figures + ")"
}

func describeRequests(traffic table.Group) string {
	return estimateMark(traffic) + strutil.Count(traffic.Weight, "request")
}

func estimateMark(traffic table.Group) string {
	if traffic.Weight != int64(traffic.Exchanges) {
		return "~"
	}
	return ""
}
