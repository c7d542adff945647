/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"iter"
)

// ReplayStore keeps the results of "sidenote replay", so that the web UI can show them. A result is an exchange with
// the key, the service and the metadata of the recorded one, and with the new response.
type ReplayStore interface {
	// SaveReplay stores all results or none, and returns the name of the replay. target names the server that answered.
	// report is called after the last result, and returns the JSON that ReplayReport will return. The error matches
	// [ErrConflict] if exchanges were erased in the meantime.
	SaveReplay(ctx context.Context, target string, results iter.Seq2[*Exchange, error], report func() []byte) (string, error)
	// ListReplays returns the names of all replays, the latest first.
	ListReplays(ctx context.Context) ([]string, error)
	// ReplayReport returns the report of a replay, or an error that matches [ErrNotFound].
	ReplayReport(ctx context.Context, name string) ([]byte, error)
	// SelectReplay is like [Querier.Select] for the results of one replay.
	SelectReplay(ctx context.Context, name string, query Query) iter.Seq2[*Exchange, error]
	// Models returns the models whose URLs the table knows. These are the ones that "sidenote dev" has run.
	Models(ctx context.Context) ([]Model, error)
}

// Model says where a model takes requests, which its exchanges do not record.
type Model struct {
	// Namespace and Source identify the model's exchanges.
	Namespace string `json:"namespace"`
	Source    string `json:"source"`
	// AgentURL is the URL of the agent in front of the model. It is empty if that agent is not running.
	AgentURL string `json:"agent_url,omitempty"`
	// ServerURLs are all URLs that the model server itself has had. A replay to one of them compares a model with itself.
	ServerURLs []string `json:"server_urls,omitempty"`
}
