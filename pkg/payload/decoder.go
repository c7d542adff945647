/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package payload decodes the bodies of inference requests and responses. No other package parses a body.
//
// Detect returns the Decoder for an exchange. A Decoder reads bodies in three ways:
//
//   - RequestMetadata and ResponseMetadata return what an event has as attributes. They build no messages or tensors.
//   - NewStream does the same for a response that arrives in chunks, and merges its frames.
//   - DecodeRequest and DecodeResponse also return messages and identity.
//
// Package rows turns the exchange of a predictive model into rows of named features and outputs.
//
// Everything is pure, and takes time and memory in proportion to the body. A body is untrusted and may be truncated.
// What cannot be read is skipped, so decoding returns no errors. Results do not alias the body.
//
// To add a protocol, add a file that implements the protocol interface, an entry in protocols, and a directory in
// testdata.
package payload

import (
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/tidwall/gjson"
)

// Request is what Detect knows about a request. Every field is optional.
type Request struct {
	Method string
	// Path is as the client sent it, without the query. It is empty if it is unknown, as with KServe's logger. Then
	// the bodies alone decide.
	Path string
	// Header is not retained. Without it, protocols at unusual paths are recognised by the body.
	Header http.Header
	Body   Body
}

// Body is a request or response body, after its content encoding has been removed. Data may be truncated.
type Body struct {
	ContentType string
	// JSONBytes is the value of the header Inference-Header-Content-Length, or 0 if there is none.
	JSONBytes int64
	Data      []byte
}

// Decoder decodes the bodies of one exchange. It is a small, immutable value that Detect returns.
type Decoder struct {
	protocol  protocol
	operation Operation
	method    string
	// path is rawPath without its escapes, which is what a server routes by.
	path, rawPath string
	// isBrief is set by Brief, and isVerbatim by DecodeChat.
	isBrief, isVerbatim bool
}

// Detect recognises the protocol of a request: by its path, or else by its headers or the shape of its body. So a
// client cannot change how a known path is decoded. The result for an unknown protocol is ProtocolGeneric.
func Detect(request Request) Decoder {
	d := Decoder{protocol: generic{}, method: request.Method, rawPath: request.Path}
	if unescaped, err := url.PathUnescape(request.Path); err == nil {
		request.Path = unescaped
	}
	d.path = request.Path
	for _, candidate := range protocols {
		if operation, ok := candidate.matchPath(request.Path); ok {
			d.protocol, d.operation = candidate, operation
			return d
		}
	}
	for _, candidate := range protocols {
		if operation, ok := candidate.matchRequest(request); ok {
			d.protocol, d.operation = candidate, operation
			return d
		}
	}
	return d
}

// ForPath is Detect for a caller that only knows the path.
func ForPath(path string) Decoder {
	return Detect(Request{Path: path})
}

// ForResponse is for a caller that has a response without its request. If the protocol is still unknown, it recognises
// A2A, which is served at any path, by the first frame.
func (d Decoder) ForResponse(body Body) Decoder {
	if d.Family() != FamilyGeneric {
		return d
	}
	for frame := range jsonFrames(view(body.Data)) {
		if (jsonRPC{}).matchResponse(frame) && (a2a{}).matchResponse(frame) {
			d.protocol = a2a{}
		}
		break
	}
	return d
}

// Brief returns a decoder that saves time on long histories. Its payloads may lack Tools, and the Messages between
// the first few turns and the user's last words. The rest is the same, including Input.
func (d Decoder) Brief() Decoder {
	d.isBrief = true
	return d
}

// Protocol returns the protocol of the request.
func (d Decoder) Protocol() Protocol {
	return d.protocol.traits().name
}

// Family returns the family of the protocol.
func (d Decoder) Family() Family {
	return d.protocol.traits().family
}

// Operation returns what the request asks of a language model, or OperationNone.
func (d Decoder) Operation() Operation {
	return d.operation
}

// RequestMetadata returns the metadata of a request. A truncated body gives its model if that field is whole. Only the
// bodies of FamilyLLM and FamilyAgent are read.
func (d Decoder) RequestMetadata(body Body) Metadata {
	metadata := Metadata{Protocol: d.Protocol(), Operation: d.operation}
	d.protocol.readRequestMetadata(d, body, &metadata)
	return metadata
}

// ResponseMetadata returns the metadata of a response, which may be a stream whatever its content type is. Outside
// FamilyLLM and FamilyAgent, only server-sent events are read.
func (d Decoder) ResponseMetadata(body Body) Metadata {
	return d.readStream(body, 0).Metadata()
}

// Merge returns the merged form of a whole stream. See Stream.Merged.
func (d Decoder) Merge(body Body) ([]byte, error) {
	return d.readStream(body, maxWholeMergeBytes).Merged()
}

// DecodeRequest decodes a request in full. It allocates up to ten times the size of the body.
func (d Decoder) DecodeRequest(body Body) Payload {
	p := Payload{Metadata: d.RequestMetadata(body)}
	d.protocol.decodeRequest(d, body, &p)
	if len(p.Messages) == 0 && p.Text == "" {
		decodeGeneric(body, false, &p)
	}
	return p
}

// DecodeResponse decodes a response in full. Of a stream that broke off, it returns what arrived. It allocates up to
// ten times the size of the body.
func (d Decoder) DecodeResponse(body Body) Payload {
	stream := d.readStream(body, 0)
	p := Payload{Metadata: stream.Metadata()}
	stream.protocol.decodeResponse(d, body, &p)
	if len(p.Messages) == 0 && p.Text == "" && p.ErrorMessage == "" {
		decodeGeneric(body, p.IsStream || strings.Contains(strings.ToLower(d.path), "stream"), &p)
	}
	if p.ResponseID == "" {
		p.ResponseID = firstID(body.Data)
	}
	return p
}

// protocol is the decoder of one protocol. Implementations are stateless, and embed baseProtocol or llmProtocol.
//
// Only decodeRequest and decodeResponse work on a copy of the body. The other methods get a view of the caller's
// buffer, and must clone each string that they keep.
type protocol interface {
	traits() *traits

	// matchPath reports whether the path belongs to the protocol.
	matchPath(path string) (Operation, bool)
	// matchRequest reports whether the headers or the body do. It is called for every request at an unknown path, so
	// it must reject a large body without reading it.
	matchRequest(request Request) (Operation, bool)
	// matchResponse reports whether a response, or a frame of one, has the protocol's shape.
	matchResponse(frame gjson.Result) bool

	readRequestMetadata(d Decoder, body Body, metadata *Metadata)
	// observe adds the metadata of a response, or of a frame of one, to the summary.
	observe(frame gjson.Result, s *summary)
	// merge adds a frame to the merged form, and finishMerge gives that the shape of a response without streaming.
	merge(frame gjson.Result, m *merger)
	finishMerge(m *merger, s *summary)

	decodeRequest(d Decoder, body Body, p *Payload)
	decodeResponse(d Decoder, body Body, p *Payload)
	// replayBlocker returns why a request must not be sent again, or ReplaySafe.
	replayBlocker(d Decoder, request gjson.Result) ReplayBlocker
}

// traits are the constant properties of a protocol. A field pattern is a path of JSON field names separated by dots,
// in which * is any field or array element.
type traits struct {
	name   Protocol
	family Family
	// credentials are the patterns of the fields that the API defines as secrets.
	credentials []string
	// inputRepeats and outputRepeats are the patterns of the response fields that repeat the input or the output.
	inputRepeats, outputRepeats []string
	// volatileFields are the patterns of the response fields that differ between two equal answers. FamilyLLM has
	// llmVolatileFields instead.
	volatileFields []string
}

// protocols are tried in this order.
var protocols = []protocol{
	openAIChat{}, openAIResponses{}, openAIEmbeddings{}, openAIAudio{}, anthropic{}, gemini{}, ollama{}, llamaCpp{},
	a2a{}, mcp{}, jsonRPC{},
	openInference{}, kserveV1{}, csvTable{}, mlflow{},
}

// baseProtocol has the defaults of a protocol: it matches nothing, reads nothing and cannot be merged.
type baseProtocol struct{}

func (baseProtocol) matchPath(string) (Operation, bool)                { return OperationNone, false }
func (baseProtocol) matchRequest(Request) (Operation, bool)            { return OperationNone, false }
func (baseProtocol) matchResponse(gjson.Result) bool                   { return false }
func (baseProtocol) readRequestMetadata(Decoder, Body, *Metadata)      {}
func (baseProtocol) merge(_ gjson.Result, m *merger)                   { m.fail(ErrNotMergeable) }
func (baseProtocol) finishMerge(*merger, *summary)                     {}
func (baseProtocol) decodeRequest(Decoder, Body, *Payload)             {}
func (baseProtocol) decodeResponse(Decoder, Body, *Payload)            {}
func (baseProtocol) replayBlocker(Decoder, gjson.Result) ReplayBlocker { return ReplaySafe }

// observeLLMFrame reports whether a frame has the shape of an LLM API, which many other APIs imitate, and reads it.
func observeLLMFrame(frame gjson.Result, s *summary) bool {
	for _, candidate := range protocols {
		if candidate.traits().family == FamilyLLM && candidate.matchResponse(frame) {
			candidate.observe(frame, s)
			s.hasLLMFrame = true
			return true
		}
	}
	return false
}

// observe understands an error, and the final event of an LLM API.
func (baseProtocol) observe(frame gjson.Result, s *summary) {
	if observeLLMFrame(frame, s) {
		return
	}
	// A number is more likely to be a prediction, such as the error of an estimate.
	if value := frame.Get("error"); value.Type != gjson.Number {
		s.observeError(value)
	}
}

// concatLists returns the lists of some protocols as one.
func concatLists[P, E any](protocols []P, list func(P) []E) []E {
	var all []E
	for _, p := range protocols {
		all = append(all, list(p)...)
	}
	return all
}

// mergeMaps returns the maps of some protocols as one. A key must mean the same in all that have it.
func mergeMaps[P, V any](protocols []P, entries func(P) map[string]V) map[string]V {
	all := map[string]V{}
	for _, p := range protocols {
		maps.Copy(all, entries(p))
	}
	return all
}

func hasAnySuffix(s string, suffixes ...string) bool {
	for _, suffix := range suffixes {
		if strings.HasSuffix(s, suffix) {
			return true
		}
	}
	return false
}

func hasAnyPrefix(s string, prefixes ...string) bool {
	for _, prefix := range prefixes {
		if strings.HasPrefix(s, prefix) {
			return true
		}
	}
	return false
}

// hasMediaType reports whether a content type starts with one of the media types, which are in lower case.
func hasMediaType(contentType string, mediaTypes ...string) bool {
	return hasAnyPrefix(strings.ToLower(contentType), mediaTypes...)
}
