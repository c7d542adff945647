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

// addFacts adds what a call of a language model says of itself, as far as attributes can have it.
func addFacts(about []Attribute, facts llm.Facts) []Attribute {
	for name, value := range facts.Attributes() {
		if metadata.ValidateValue(value) == nil {
			about = append(about, Attribute{name, value})
		}
	}
	return about
}

// counted has the hashes of the latest answers from the background whose tokens were seen. An answer takes the place of
// any other one, so it is remembered for 4096 more on average.
type counted [4096]atomic.Uint64

var countedSeed = maphash.MakeSeed()

// once removes the tokens of an answer that a client fetches again.
func (c *counted) once(f *llm.Facts) {
	if f.Background == "" || f.InputTokens+f.OutputTokens == 0 {
		return
	}
	if hash := maphash.String(countedSeed, f.Background); c[hash%uint64(len(c))].Swap(hash) == hash {
		f.InputTokens, f.CachedTokens, f.OutputTokens, f.ReasoningTokens = 0, 0, 0, 0
	}
}

// mergeFrames gives a stream of a language model the data that the owner wants: one answer if nothing
// is lost by it and the memory allows it, or the frames. Some servers call these JSON.
func (m *Builder) mergeFrames(x *Exchange, b *Body, c *content) {
	size := int64(len(c.data))
	if m.settings.Streams == agentconfig.StreamMerged && b.hasRoom(size+llm.MergingBytes(size)) {
		if merged, possible := llm.Merge(x.Path, c.data); possible {
			c.data, c.contentType = merged, "application/json"
			return
		}
	}
	if mediaTypeOf(c.contentType) != eventStream && !bytes.HasPrefix(c.data, []byte("{")) {
		c.contentType = eventStream
	}
}
