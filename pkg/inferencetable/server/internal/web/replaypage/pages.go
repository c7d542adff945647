/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package replaypage serves the tab Replays: the saved replays, the report of each, its results beside the recorded
// exchanges, and its downloads. Only the operator sees it. It sends no request to a model: package comparepage does.
//
// The type pages has the handlers, and [Register] has their routes. It holds the replay cache, which has its own lock. A
// [Saved] reads one replay for one request, and needs no lock. [StoredReport] is the format of a report in the cache. The
// other types are views for the templates, such as comparisonView for the differences in one result.
package replaypage

import (
	"embed"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
)

//go:embed templates
var templates embed.FS

// pages serves the list of replays, the report of one replay, its results and its downloads.
type pages struct {
	*site.Server
	replays *replaycache.Cache
}

// Register adds the pages to the operator's server.
func Register(server *site.Server, replays *replaycache.Cache) {
	s := &pages{Server: server, replays: replays}
	s.AddTemplates(templates, nil)
	// Replay results are not stored in the table, and are filtered by their own field.
	s.HandleRoute("GET "+site.ReplaysPath, site.Route{Handler: s.handleReplays, OwnField: OutcomeField})
	s.HandleRoute("GET /replay/{name}", site.Route{Handler: s.handleReplay, OwnField: OutcomeField})
	s.HandleRoute("GET /replay/{name}/{key}", site.Route{Handler: s.handleReplayResult, OwnField: OutcomeField})
	s.HandleRoute("GET /replay/{name}/download.html", site.Route{Handler: s.handleReplayHTML, OwnField: OutcomeField})
	s.HandleRoute("GET /replay/{name}/download.json", site.Route{Handler: s.handleReplayJSON, OwnField: OutcomeField})
}
