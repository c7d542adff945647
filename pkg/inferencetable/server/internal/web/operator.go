/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/comparepage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/replaypage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

// Options configures the operator's UI.
type Options struct {
	// Store and Replays are required.
	Store   wholetable.Table
	Replays *replaycache.Cache
	// TeamBy is the metadata attribute whose values are teams. The Features page never mixes their rows.
	TeamBy string
	// Prices is the optional price list. If it is nil, no page shows a cost.
	Prices *usage.Prices
	// Drift optionally returns the latest drift check of each model, for all teams.
	Drift func() []monitor.Check
	// Notice is shown at the top of each page.
	Notice string
	// Refusal optionally says why the table refuses all events. It returns "" if the table does not.
	Refusal func() string
	// AllowLoopback lets users replay requests to localhost. Set it only if the UI requires a token. A UI without a token
	// runs in a pod, where localhost is the table server itself.
	AllowLoopback bool
	// Budget limits the memory of concurrent page requests. If it is nil, there is no limit.
	Budget *membudget.Budget
	// Now defaults to time.Now, and Logger to no logging.
	Now    func() time.Time
	Logger *zap.Logger
}

// operatorPages serves the pages that need the whole store: they write to the table, or show what is not divided by team.
type operatorPages struct {
	*site.Server
	store  wholetable.Table
	teamBy string
}

// New returns the operator's UI, which shows all exchanges, replays and missing events, and can send requests again.
func New(options Options) http.Handler {
	server := site.New(site.Options{
		Authorize:  func(*http.Request) (site.Viewer, error) { return site.Viewer{Querier: options.Store}, nil },
		IsOperator: true,
		Notice:     options.Notice,
		Refusal:    options.Refusal,
		Budget:     options.Budget,
		Now:        options.Now,
		Logger:     options.Logger,
	})

	operator := &operatorPages{Server: server, store: options.Store, teamBy: options.TeamBy}
	server.Handle("GET "+lossesPath, operator.handleLosses)
	server.Handle("POST /exchange/{key}/thumb", operator.handleThumb)

	pages := &queryPages{Server: server, teamBy: options.TeamBy, prices: options.Prices, drift: options.Drift}
	pages.addLosses = func(view *listView, r *site.Request) { view.Losses = operator.lossesLink(r) }
	pages.register()

	replaypage.Register(server, options.Replays)
	comparepage.Register(server, comparepage.Options{
		Models: options.Store, Replays: options.Replays, AllowLoopback: options.AllowLoopback,
	})
	return server
}
