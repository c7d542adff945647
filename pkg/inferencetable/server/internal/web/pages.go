/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"embed"
	"html/template"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/driftpage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
)

//go:embed templates
var templates embed.FS

// queryPages serves the pages of both UIs that have no package of their own: the models, the request list, an exchange, a
// conversation and the usage report. It has no store, so it reads the table only through the Querier of each request.
type queryPages struct {
	*site.Server
	teamBy string
	prices *usage.Prices
	// drift returns the latest drift checks of all teams, so filter its result before showing it. It can be nil.
	drift func() []monitor.Check
	// addLosses adds links about lost data to the request list. The operator and teams see different ones.
	addLosses func(*listView, *site.Request)
}

// register adds the routes that both UIs have.
func (s *queryPages) register() {
	s.AddTemplates(templates, template.FuncMap{
		"cost":        s.formatCost,
		"thumb":       thumbDirection,
		"fieldLabel":  fieldLabel,
		"requestsURL": requestsURL,
		"omission":    describeOmission,
	})

	s.HandleRoute("GET "+site.ModelsPath, site.Route{Handler: s.handleModels, RenderInvalid: s.renderModelsError})
	s.HandleRoute("GET /{$}", site.Route{Handler: s.handleList, RenderInvalid: s.RenderFilterError})
	s.Handle("GET /total", s.handleTotal)
	s.Handle("GET /download/{format}", s.handleListDownload)
	s.HandleRoute("GET /values/{field}", site.Route{Handler: s.handleValues, RenderInvalid: s.renderMenuError})
	s.Handle("GET /charts", s.handleCharts)

	s.Handle("GET /exchange/{key}", s.handleExchange)
	s.Handle("GET /exchange/{key}/{body}", handleBodyDownload)
	s.Handle("GET /exchange/{key}/{body}/{index}", handleBodyImage)
	s.Handle("GET /conversation/{id}", s.handleConversation)
	s.Handle("GET /conversation/{id}/download.html", s.handleConversationHTML)
	s.Handle("GET /conversation/{id}/download.json", s.handleConversationJSON)

	s.HandleRoute("GET "+site.UsagePath,
		site.Route{Handler: withUsageFilter(s.handleUsage), RenderInvalid: s.RenderFilterError})
	s.HandleRoute("GET "+site.UsagePath+"/values/{field}",
		site.Route{Handler: withUsageFilter(s.handleValues), RenderInvalid: s.renderMenuError})
	s.Handle("GET "+site.UsagePath+"/download.csv", withUsageFilter(s.handleUsageCSV))

	driftpage.Register(s.Server, s.teamBy)
}
