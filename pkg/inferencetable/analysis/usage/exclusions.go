/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// checkExclusions counts the requests that the filter's exclusions have left out, and warns if the exclusions seem
// wrong. It never changes the total. kept has the report's own requests.
func (r *reportBuilder) checkExclusions(ctx context.Context, querier table.Querier, kept hop.Routes) error {
	warn := func(format string, args ...any) {
		r.hops.caveats = append(r.hops.caveats, fmt.Sprintf(format, args...))
	}
	if len(r.hops.choices) > 0 {
		warn("The total may be too high, because several hops still seem to have logged some requests. %s", r.describeHops())
	}

	whole := r.Filter.OnlyInferences()
	whole.Exclusions = nil
	leftOut, all := hop.Routes{}, hop.Routes{}
	for i, exclusion := range r.Filter.Exclusions {
		// A request counts for the first exclusion that it meets.
		routes, err := r.countRequests(ctx, querier, whole.Excluding(r.Filter.Exclusions[:i]...).Matching(exclusion))
		if err != nil {
			return err
		}
		leftOut.Merge(routes)
		if len(routes) > 0 {
			continue
		}
		matches, err := table.Count(ctx, querier, whole.Matching(exclusion))
		if err != nil {
			return err
		}
		if matches.Exchanges == 0 {
			warn("No request matches %s, so it leaves nothing out.", strutil.Preview(exclusion.String()))
		}
	}
	if r.hops.leftOut = leftOut.Total(); len(leftOut) == 0 {
		return nil
	}

	all.Merge(kept)
	all.Merge(leftOut)
	mix, err := hop.FindMix(ctx, querier, whole, all)
	if err != nil {
		return err
	}
	for _, hops := range groupByCounterparts(mix, leftOut, kept) {
		// Count the rows that were left out, and not their weights, so that a sampling error causes no warning.
		gone, stays := hops.leftOut.Total(), hops.kept.Total()
		isExact := estimateMark(gone) == "" && estimateMark(stays) == ""
		lacksRequests := int64(gone.Exchanges) > stays.Weight
		switch {
		case !lacksRequests && isExact && gone.Sums[0].Total > stays.Sums[0].Total:
			warn("The total may be too low, because more tokens are left out at %s than are counted at %s.",
				describeTraffic(hops.leftOut), describeTraffic(hops.kept))
		case !lacksRequests:
		case len(hops.kept) == 0, slices.Equal(hops.leftOut.Origins(), hops.kept.Origins()):
			warn("The total may be too low, because no other hop has the requests that are left out at %s.",
				describeTraffic(hops.leftOut))
		default:
			warn("The total may be too low, because more requests are left out at %s than are counted at %s.",
				describeTraffic(hops.leftOut), describeTraffic(hops.kept))
		}
	}
	return nil
}

// counterparts holds routes that were left out, and those that should have their requests.
type counterparts struct {
	leftOut, kept hop.Routes
}

// groupByCounterparts combines the origins whose requests stay at the same origins, such as two gateways of one model.
// The requests of an origin without a known counterpart can stay anywhere.
func groupByCounterparts(mix hop.Mix, leftOut, kept hop.Routes) []counterparts {
	// Each origin takes a pass over the routes, so those beyond a limit are not checked.
	const maxOrigins = 100

	groups := make(map[string]counterparts)
	origins := leftOut.Origins()
	for _, origin := range origins[:min(len(origins), maxOrigins)] {
		own := leftOut.Where(func(route hop.Route) bool { return route.Origin == origin })
		others := mix.Counterparts(own, kept)
		if len(others) == 0 {
			others = kept
		}
		key := fmt.Sprint(others.Origins())
		if len(mix.Counterparts(own, groups[key].leftOut)) > 0 {
			key += fmt.Sprint(origin) // A router and its model have the same requests, and must not be added up.
		}
		if _, exists := groups[key]; !exists {
			groups[key] = counterparts{leftOut: hop.Routes{}, kept: hop.Routes{}}
		}
		maps.Copy(groups[key].leftOut, own)
		maps.Copy(groups[key].kept, others)
	}
	var sorted []counterparts
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		sorted = append(sorted, groups[key])
	}
	return sorted
}

// LeftOutNote returns the sentence that counts the requests which the filter's exclusions have left out, or "".
func (r *Report) LeftOutNote() string {
	if len(r.Filter.Exclusions) == 0 {
		return ""
	}
	return "The report leaves out " + describeRequests(r.hops.leftOut) + "."
}
