/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import "github.com/tidwall/gjson"

// These lists register the decoders, in the order in which they are tried. Add a new decoder to exactly one list. The
// list's element type determines which methods the decoder must implement.
var (
	llmProtocols = []llmProtocol{
		openAIChat{}, openAIResponses{}, anthropic{}, gemini{}, ollama{},
		openAIEmbeddings{}, openAIAudio{}, llamaCpp{}, kserveForecast{},
	}
	nonLLMProtocols = []nonLLMProtocol{a2a{}, mcp{}, jsonRPC{}, openInference{}, kserveV1{}, csvTable{}, mlflow{}}
)

// shapedRequests are the LLM APIs whose requests are recognised at any path. A dialect precedes its base API.
var shapedRequests = []interface {
	llmProtocol
	// matchRequestShape returns OperationNone for another API. A model and an input are not enough, because predictive
	// models have fields with these names too.
	matchRequestShape(request shape) Operation
}{anthropic{}, openAIChat{}, gemini{}, openAIEmbeddings{}, openAIResponses{}}

// protocols has the decoders of both lists.
var protocols = func() (all []protocol) {
	for _, p := range llmProtocols {
		all = append(all, p)
	}
	for _, p := range nonLLMProtocols {
		all = append(all, p)
	}
	return all
}()

// protocol is the decoder of one protocol. Implementations are stateless.
//
// The methods get a view of the caller's buffer, and must clone each string that they keep.
type protocol interface {
	name() Protocol
	family() Family
	// describe returns the protocol's constant properties. It is called once; use Protocol.traits to read them.
	describe() traits

	// matchPath reports whether the path belongs to the protocol.
	matchPath(path string) (Operation, bool)
	// matchResponse reports whether a response, or a frame of one, has the protocol's shape.
	matchResponse(frame gjson.Result) bool

	readRequestMetadata(d Decoder, body Body, metadata *Metadata)
	readClaims(request gjson.Result) Claims
	// observe adds the metadata of a response, or of a frame of one, to the summary.
	observe(frame gjson.Result, s *summary)
}

// nonLLMProtocol is a protocol outside FamilyLLM.
type nonLLMProtocol interface {
	protocol

	// matchRequest reports whether the headers or the body belong to the protocol. It is called for every request at an
	// unknown path, so it must reject a large body without reading it.
	matchRequest(request Request) bool
}

// llmProtocol is the decoder of an LLM API. Servers and gateways mix these APIs, so the field lists in the traits of
// all LLM decoders are combined.
type llmProtocol interface {
	protocol

	// matchResponseShape is stricter than matchResponse, because it must reject other models too: a recommender may also
	// return "choices" or "candidates".
	matchResponseShape(response shape) (Operation, bool)

	// merge adds a frame to the merged form. finishMerge converts the result to a non-streaming response.
	merge(frame gjson.Result, m *merger)
	finishMerge(m *merger, s *summary)
	// mergeRule says how merger.mergeFrame treats a field, at any depth.
	mergeRule(name string) mergeRule
	// continuesText reports whether a streamed text element without an index extends item, the list's last entry.
	continuesText(item *node, element gjson.Result) bool
	// allowsTemplate reports whether the latest frame may serve as a template: later frames that differ from it only in
	// their text are then merged without being parsed. Return true only if such frames cannot change s. It is always
	// safe to return false.
	allowsTemplate(s *summary) bool

	// fetchesResponse reports whether a request only fetches an earlier response, whose usage was counted then.
	fetchesResponse(path string) bool

	// collectTurn and collectFrame implement [Collector.ReadTurn] and [Collector.ReadFrame].
	collectTurn(c *Collector, turn gjson.Result, p *Payload) (tools gjson.Result)
	collectFrame(c *Collector, frame gjson.Result, p *Payload)
}

// textLister is implemented by LLM protocols whose streams may send a field first as a list of content blocks, and then
// as plain strings, as Mistral does.
type textLister interface {
	// listText wraps the string in a list of one content block.
	listText(text gjson.Result) gjson.Result
}

// implementation returns the decoder of protocol p, or the generic decoder if p is unknown.
func (p Protocol) implementation() protocol {
	for _, candidate := range protocols {
		if candidate.name() == p {
			return candidate
		}
	}
	return generic{}
}

// Family returns the family of the protocol.
func (p Protocol) Family() Family {
	return p.implementation().family()
}

// HasWholeFrames reports that each frame of a stream is a whole message, so that no text is split between two.
func (p Protocol) HasWholeFrames() bool {
	return p.traits().hasWholeFrames
}

// baseProtocol provides default methods, mostly no-ops, for the decoders of non-LLM protocols to embed.
type baseProtocol struct{}

func (baseProtocol) matchPath(string) (Operation, bool)           { return OperationNone, false }
func (baseProtocol) matchResponse(gjson.Result) bool              { return false }
func (baseProtocol) readRequestMetadata(Decoder, Body, *Metadata) {}
func (baseProtocol) readClaims(gjson.Result) Claims               { return Claims{} }

// observeLLMFrame adds a frame to the summary if it is shaped like any LLM API's, and reports whether it was.
func observeLLMFrame(frame gjson.Result, s *summary) bool {
	for _, candidate := range llmProtocols {
		if candidate.matchResponse(frame) {
			candidate.observe(frame, s)
			s.hasLLMFrame = true
			return true
		}
	}
	return false
}

// observe records a frame's error in s. A frame that is shaped like an LLM API's is passed to that API's decoder.
func (baseProtocol) observe(frame gjson.Result, s *summary) {
	if observeLLMFrame(frame, s) {
		return
	}
	// Ignore a numeric "error" field, which is probably a prediction, such as the error of an estimate.
	if value := frame.Get("error"); value.Type != gjson.Number {
		s.observeError(value)
	}
}
