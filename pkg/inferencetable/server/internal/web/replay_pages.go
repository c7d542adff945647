/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import "github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"

// replayPages serves the list of replays, the report of one replay, its results and its downloads.
type replayPages struct {
	*Server
	replays *replaycache.Cache
}

// registerReplay adds the pages to the operator's server.
func registerReplay(server *Server, replays *replaycache.Cache) {
	s := &replayPages{Server: server, replays: replays}
	// Replay results are not stored in the table, and are filtered by their own field.
	s.handleRoute("GET "+replaysPath, route{handler: s.handleReplays, ownField: outcomeField})
	s.handleRoute("GET /replay/{name}", route{handler: s.handleReplay, ownField: outcomeField})
	s.handleRoute("GET /replay/{name}/{key}", route{handler: s.handleReplayResult, ownField: outcomeField})
	s.handleRoute("GET /replay/{name}/download.html", route{handler: s.handleReplayHTML, ownField: outcomeField})
	s.handleRoute("GET /replay/{name}/download.json", route{handler: s.handleReplayJSON, ownField: outcomeField})
}
