/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// appendPayloadAttributes appends the genai* and mcp* attributes of a body, except for those with invalid values.
func appendPayloadAttributes(attributes []Attribute, decoded payload.Metadata) []Attribute {
	for name, value := range decoded.Attributes() {
		if metadata.ValidateValue(value) == nil {
			attributes = appendAttribute(attributes, name, value)
		}
	}
	return attributes
}

// mcpAttributes returns the attributes of a request that describe an MCP call.
func mcpAttributes(decoded *payload.Metadata) []Attribute {
	return appendPayloadAttributes(nil, payload.Metadata{MCPMethod: decoded.MCPMethod, ToolName: decoded.ToolName})
}

// appendResponseID appends the ID of an LLM's response. Other protocols echo text from the request as their ID.
func appendResponseID(attributes []Attribute, decoded *payload.Metadata) []Attribute {
	if decoded.Operation == payload.OperationNone || metadata.ValidateValue(decoded.ResponseID) != nil {
		return attributes
	}
	return appendAttribute(attributes, cloudevent.GenAIResponseID, decoded.ResponseID)
}

var responseIDSeed = maphash.MakeSeed()

// usageDeduplicator prevents counting the tokens of a background response more than once. A client polls for that
// response, and the server repeats the token usage each time.
type usageDeduplicator struct {
	// seenHashes is a direct-mapped cache of hashed response IDs. A new ID evicts the one in its slot, so on average
	// an ID is remembered until 4096 others have been added.
	seenHashes [4096]atomic.Uint64
}

// deduplicate clears the token counts if they have already been seen for the same background response.
func (d *usageDeduplicator) deduplicate(decoded *payload.Metadata) {
	if decoded.BackgroundID == "" || decoded.Usage == (payload.Usage{}) {
		return
	}

	hash := maphash.String(responseIDSeed, decoded.BackgroundID)
	slot := &d.seenHashes[hash%uint64(len(d.seenHashes))]
	if slot.Swap(hash) == hash {
		decoded.Usage = payload.Usage{}
	}
}
