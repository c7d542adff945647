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

// The values of Usage.Tokens.
const (
	TokensFinal   = "final"   // The counts are final, or the server rejected the request.
	TokensPartial = "partial" // The answer ended before its final counts.
	TokensUnknown = "unknown" // There are no counts.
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
	// Tokens says whether the counts are final. It is empty for a model that is no LLM, and from sidecars before 0.6.
	Tokens string `json:"tokens,omitempty"`
	// Auxiliary is true for a call that is not billed, because it only counts tokens or is redirected, for example.
	Auxiliary bool `json:"auxiliary,omitempty"`
	// Metadata holds the attributes that the logger defines.
	Metadata map[string]string `json:"metadata"`
}
