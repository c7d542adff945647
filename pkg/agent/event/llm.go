/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bytes"
	"hash/maphash"
	"sync/atomic"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/llm"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// DecodesBodies reports whether bodies at path are parsed for attributes, which is the case for LLM and MCP endpoints.
func DecodesBodies(path string) bool {
	return llm.Operation(path) != "" || IsMCPPath(path)
}

// appendLLMAttributes appends the genai* attributes of an LLM call, except for those with invalid values.
func appendLLMAttributes(attributes []Attribute, llmMetadata llm.Facts) []Attribute {
	for name, value := range llmMetadata.Attributes() {
		if metadata.ValidateValue(value) == nil {
			attributes = appendAttribute(attributes, name, value)
		}
	}
	return attributes
}

var responseIDSeed = maphash.MakeSeed()

// usageDeduplicator prevents counting the tokens of a background response more than once. A client polls for such a
// response, and the server repeats the token usage each time.
type usageDeduplicator struct {
	// seenHashes is a direct-mapped cache of hashed response IDs. A new ID evicts the one in its slot, so on average
	// an ID is remembered until 4096 others have been added.
	seenHashes [4096]atomic.Uint64
}

// deduplicate clears the token counts if they have already been seen for the same background response.
func (d *usageDeduplicator) deduplicate(llmMetadata *llm.Facts) {
	responseID := llmMetadata.Background
	if responseID == "" || llmMetadata.InputTokens+llmMetadata.OutputTokens == 0 {
		return
	}

	hash := maphash.String(responseIDSeed, responseID)
	slot := &d.seenHashes[hash%uint64(len(d.seenHashes))]
	if slot.Swap(hash) == hash {
		llmMetadata.InputTokens = 0
		llmMetadata.CachedTokens = 0
		llmMetadata.OutputTokens = 0
		llmMetadata.ReasoningTokens = 0
	}
}

// applyStreamFormat applies the streams setting to a streamed LLM response. The frames are merged into one JSON
// response if the setting requests it, enough memory is available, and merging loses no information. Otherwise the
// event carries the original frames.
func (b *Builder) applyStreamFormat(path string, body *Body, c *content) {
	size := int64(len(c.data))
	if b.settings.Streams == agentconfig.StreamMerged && body.reserve(size+llm.MergingBytes(size)) {
		if merged, ok := llm.Merge(path, c.data); ok {
			c.data = merged
			c.contentType = contentTypeJSON
			return
		}
	}

	// Some servers label server-sent events as JSON, or send no content type.
	isJSONLines := bytes.HasPrefix(c.data, []byte("{"))
	if !isJSONLines && parseMediaType(c.contentType) != contentTypeEventStream {
		c.contentType = contentTypeEventStream
	}
}
