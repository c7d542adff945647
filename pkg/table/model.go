/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

// Model holds the URLs at which a model is served. Exchanges do not record them.
type Model struct {
	// Namespace and Source identify the model's exchanges.
	Namespace string `json:"namespace"`
	Source    string `json:"source"`
	// AgentURL is the URL of the agent in front of the model. It is empty if that agent is not running.
	AgentURL string `json:"agent_url,omitempty"`
	// ServerURLs are all URLs that the model server itself has had. A replay to one of them compares a model with itself.
	ServerURLs []string `json:"server_urls,omitempty"`
}
