/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import "github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"

// driftPages serves the list of features, and the page of one feature. It reads the table only through the Querier of each
// request.
type driftPages struct {
	*Server
	teamBy string
}

// registerDrift adds the pages to a server. teamBy is the metadata attribute whose values are teams, whose rows a
// comparison never mixes.
func registerDrift(server *Server, teamBy string) {
	s := &driftPages{Server: server, teamBy: teamBy}
	s.HandleRoute("GET "+FeaturesPath, Route{Handler: s.handleFeatures, RenderInvalid: s.renderFeaturesError})
	s.HandleRoute("GET "+featurePath, Route{Handler: s.handleFeature, RenderInvalid: s.renderFeaturesError})
}

// driftURL returns the URL of the page that compares a period of a service with its usual traffic.
func driftURL(service drift.Service, period drift.Period) string {
	parameters := append(driftPeriods{Current: period}.parameters(), serviceParameter, serviceID(service))
	return Filter{}.URL(FeaturesPath, parameters...)
}
