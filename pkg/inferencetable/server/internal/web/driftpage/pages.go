/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package driftpage serves the tab Features: how the features and outputs of a service have drifted, and the requests
// behind one feature. Both the operator and teams see it.
//
// The type pages has the handlers, and [Register] has their routes. It owns only the attribute that identifies a team,
// which does not change, so it needs no lock. A driftPage owns the comparison for one request, and driftPeriods the
// periods that it compares. The other types are views for the templates.
package driftpage

import (
	"embed"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
)

//go:embed templates
var templates embed.FS

// pages serves the list of features, and the page of one feature. It reads the table only through the Querier of each
// request.
type pages struct {
	*site.Server
	teamBy string
}

// Register adds the pages to a server. teamBy is the metadata attribute whose values are teams, whose rows a
// comparison never mixes.
func Register(server *site.Server, teamBy string) {
	s := &pages{Server: server, teamBy: teamBy}
	s.AddTemplates(templates, nil)
	s.HandleRoute("GET "+site.FeaturesPath, site.Route{Handler: s.handleFeatures, RenderInvalid: s.renderFeaturesError})
	s.HandleRoute("GET "+featurePath, site.Route{Handler: s.handleFeature, RenderInvalid: s.renderFeaturesError})
}

// URL returns the URL of the page that compares a period of a service with its usual traffic.
func URL(service drift.Service, period drift.Period) string {
	parameters := append(driftPeriods{Current: period}.parameters(), serviceParameter, serviceID(service))
	return site.Filter{}.URL(site.FeaturesPath, parameters...)
}
