/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudevent

// The values of Usage.Outcome.
const (
	OutcomeSuccess   = "success"
	OutcomeFailure   = "failure"
	OutcomeCancelled = "cancelled" // The client left before any error.
)

// Usage is the JSON data of a usage event. It only repeats attributes. A count that the model has not reported is 0.
type Usage struct {
	// Model is the model that the client asked for, or else the one that answered, or else the event's source.
	Model            string `json:"model"`
	Outcome          string `json:"outcome"`
	InputTokens      int64  `json:"inputTokens"`
	CachedTokens     int64  `json:"cachedTokens"`
	CacheWriteTokens int64  `json:"cacheWriteTokens"`
	OutputTokens     int64  `json:"outputTokens"`
	ReasoningTokens  int64  `json:"reasoningTokens"`
	// Metadata holds the attributes that the logger defines.
	Metadata map[string]string `json:"metadata"`
}
