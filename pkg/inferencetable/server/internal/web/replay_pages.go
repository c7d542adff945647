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
	s.HandleRoute("GET "+ReplaysPath, Route{Handler: s.handleReplays, OwnField: OutcomeField})
	s.HandleRoute("GET /replay/{name}", Route{Handler: s.handleReplay, OwnField: OutcomeField})
	s.HandleRoute("GET /replay/{name}/{key}", Route{Handler: s.handleReplayResult, OwnField: OutcomeField})
	s.HandleRoute("GET /replay/{name}/download.html", Route{Handler: s.handleReplayHTML, OwnField: OutcomeField})
	s.HandleRoute("GET /replay/{name}/download.json", Route{Handler: s.handleReplayJSON, OwnField: OutcomeField})
}
