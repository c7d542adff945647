/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"net/http"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

// operatorServer adds the pages that write to the table, send requests, or show what is not divided by team.
type operatorServer struct {
	*Server
	store         wholetable.Table
	replays       *replaycache.Cache
	allowLoopback bool
}

// New returns the operator's UI, which shows all exchanges, replays and missing events, and can send requests again.
func New(options Options) *Server {
	s := &operatorServer{
		Server: newServer(options), store: options.Store, replays: options.Replays, allowLoopback: options.AllowLoopback,
	}
	s.isOperator = true
	s.authorize = func(*http.Request) (viewer, error) { return viewer{querier: options.Store}, nil }
	s.addLosses = func(view *listView, r *request) { view.Losses = s.lossesLink(r) }

	s.handle("GET "+lossesPath, s.handleLosses)
	s.handle("POST /exchange/{key}/thumb", s.handleThumb)
	s.handle("GET /exchange/{key}/resend", s.handleResendForm)
	s.handleRoute("POST /exchange/{key}/resend", route{handler: s.handleResend, account: replayAccount})
	s.handle("GET "+comparePath, s.handleCompareForm)
	s.handleRoute("POST "+comparePath, route{handler: s.handleCompare, account: replayAccount})

	// Replay results are not stored in the table, and are filtered by their own field, outcome.
	s.handleRoute("GET /replays", route{handler: s.handleReplays, hasOwnFields: true})
	s.handleRoute("GET /replay/{name}", route{handler: s.handleReplay, hasOwnFields: true})
	s.handleRoute("GET /replay/{name}/{key}", route{handler: s.handleReplayResult, hasOwnFields: true})
	s.handleRoute("GET /replay/{name}/download.html", route{handler: s.handleReplayHTML, hasOwnFields: true})
	s.handleRoute("GET /replay/{name}/download.json", route{handler: s.handleReplayJSON, hasOwnFields: true})
	return s.Server
}
