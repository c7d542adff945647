/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// maxFramesBeforeLLM is how many frames may precede the first one that shows an exchange to be LLM traffic.
const maxFramesBeforeLLM = 8

// TokenDetector detects the first token of a streamed response, so that the caller can measure the time until it. A
// token is any frame with text, reasoning, a refusal, a tool call or media. Frames with only a role, a ping, an error
// or a start event do not count.
//
// A TokenDetector holds one frame, and at most 256 KiB. It is not safe for concurrent use.
type TokenDetector struct {
	stream   *Stream
	hasToken bool
}

// NewTokenDetector returns a TokenDetector for the response, or nil if the protocol streams no tokens.
func (d Decoder) NewTokenDetector() *TokenDetector {
	mayGenerate := d.Family() == FamilyLLM || d.isTentative || d.IsGenerate()
	if !mayGenerate || d.operation == OperationEmbeddings || d.operation == OperationRerank {
		return nil
	}
	t := &TokenDetector{stream: d.NewStream(StreamOptions{})}
	t.stream.splitter.Consume = t.consumeFrame
	return t
}

// Write reads the next chunk, which it does not retain.
func (t *TokenDetector) Write(chunk []byte) {
	t.stream.Write(chunk)
}

// HasToken reports whether a frame with output has arrived in full.
func (t *TokenDetector) HasToken() bool {
	return t.hasToken
}

// IsDone reports whether the first token has arrived, or the response has turned out not to be a stream of tokens.
func (t *TokenDetector) IsDone() bool {
	s := t.stream
	isOtherTraffic := !s.decoder.HasMetadata() && (s.frameCount > maxFramesBeforeLLM || s.hasForeignFrame)
	return t.hasToken || isOtherTraffic || s.splitter.HasOtherText
}

// MemoryBytes returns an upper estimate of the memory that the TokenDetector holds.
func (t *TokenDetector) MemoryBytes() int64 {
	return t.stream.MemoryBytes()
}

func (t *TokenDetector) consumeFrame(data string, state bodyparse.FrameState) {
	if t.IsDone() {
		return
	}
	s := t.stream
	framesBefore := s.frameCount
	s.consumeFrame(data, state)
	t.hasToken = s.frameCount > framesBefore && s.hasOutput(gjson.Parse(data))
}

// hasOutput reports whether the latest frame has something that the model generated.
func (s *Stream) hasOutput(frame gjson.Result) bool {
	if s.decoder.IsGenerate() {
		return frame.Get("text_output").Str != ""
	}
	// Ignore frames that do not match the LLM API, or a gateway's "message" field would be mistaken for output.
	if s.protocol.family() != FamilyLLM || !s.protocol.matchResponse(frame) {
		return false
	}
	var p Payload
	c := Collector{IsStream: true}
	c.ReadFrame(s.protocol.name(), frame, &p)
	c.FlushResponse(&p)
	// Unknown output items other than tool calls are decoded as unsupported reasoning parts. Ignore those, because they
	// may come from the server rather than the model, as mcp_list_tools does.
	isGenerated := func(part llm.Part) bool { return part.Kind != llm.PartReasoning || part.Inexact != llm.Unsupported }
	hasGenerated := func(message llm.Message) bool { return slices.ContainsFunc(message.Parts, isGenerated) }
	return p.HasMedia || p.TokenIDs > 0 || slices.ContainsFunc(p.Messages, hasGenerated)
}
