/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxExclusions bounds a [Choice], because clients choose the names of models.
const maxExclusions = 40

// Choice is a way to count each request of a [Mix] once, as far as samples can tell.
type Choice struct {
	// Counts reports whether a route belongs to the hop that stays.
	Counts func(Route) bool
	// Exclusions leave out the other hops.
	Exclusions []table.Conjunction
}

// Choices returns how to count at the outermost and at the innermost hop. routes is as for [FindMix].
func (m Mix) Choices(routes Routes) (outer, inner Choice) {
	outers, inners := make(routeSet), make(routeSet)
	for p, count := range m.pairs {
		// Clocks differ, so two hops can appear in both orders. The more frequent order counts.
		reversed := m.pairs[pair{outer: p.inner, inner: p.outer}]
		if count > reversed || (count == reversed && compareRoutes(p.outer, p.inner) < 0) {
			outers[p.outer], inners[p.inner] = true, true
		}
	}
	// An inner hop is left out whole if it serves no other model, so that its failures that name no model go too. An outer
	// hop keeps the names, because a command is used again when the gateway has a hosted model as well.
	hasOtherModels := make(map[Origin]bool)
	for route := range routes {
		if route.Model != "" && !inners.has(route) {
			hasOtherModels[route.Origin] = true
		}
	}
	for route := range routes.Where(inners.has) {
		if !hasOtherModels[route.Origin] {
			inners[route.allModels()] = true
		}
	}
	return newChoice(routes, outers, inners), newChoice(routes, inners, outers)
}

func newChoice(routes Routes, counted, leftOut routeSet) Choice {
	choice := Choice{Counts: func(route Route) bool { return counted.has(route) && !leftOut.has(route) }}
	var chosen []Route
	for _, route := range routes.Where(leftOut.has).busiestFirst() {
		if leftOut[route.allModels()] {
			route = route.allModels()
		}
		if len(chosen) < maxExclusions && !slices.Contains(chosen, route) {
			chosen = append(chosen, route)
		}
	}
	slices.SortFunc(chosen, compareRoutes)
	origins := routes.Origins()
	for _, route := range chosen {
		choice.Exclusions = append(choice.Exclusions, route.exclusion(origins))
	}
	return choice
}

// exclusion leaves out the route, and none of the other origins.
func (r Route) exclusion(origins []Origin) (exclusion table.Conjunction) {
	add := func(field, value string, isAmbiguous bool) {
		if value != "" {
			exclusion = append(exclusion, table.Comparison{Field: field, Operator: table.Equal, Value: value})
		} else if isAmbiguous {
			exclusion = append(exclusion, table.Comparison{Field: field, Operator: table.NotEqual, Value: table.AnyValue})
		}
	}
	add("namespace", r.Namespace, slices.ContainsFunc(origins, func(o Origin) bool { return o.Namespace != "" }))
	add("service", r.Service, true)
	add("component", r.Component, slices.ContainsFunc(origins, func(o Origin) bool {
		return o.Namespace == r.Namespace && o.Service == r.Service && o.Component != ""
	}))
	if r.Model != table.AnyValue {
		add("model", r.Model, true)
	}
	return exclusion
}

// Counterparts returns those of kept that may have logged the requests of leftOut too. m must be the mix of both.
func (m Mix) Counterparts(leftOut, kept Routes) Routes {
	isLeftOut, models := make(routeSet), map[string]bool{"": true}
	for route := range leftOut {
		isLeftOut[route], isLeftOut[route.allModels()], models[route.Model] = true, true, true
	}
	paired, origins := make(routeSet), make(map[Origin]bool)
	for p := range m.pairs {
		for _, ends := range [][2]Route{{p.outer, p.inner}, {p.inner, p.outer}} {
			if isLeftOut[ends[0]] {
				paired[ends[1]], origins[ends[1].Origin] = true, true
			}
		}
	}
	// Samples miss the rare models, and a failure may name none.
	return kept.Where(func(route Route) bool { return paired.has(route) || (origins[route.Origin] && models[route.Model]) })
}
