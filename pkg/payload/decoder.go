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
// Each protocol is one file, protocol_NAME.go, that implements the interfaces in protocol.go. The steps are under "Add
// a protocol" in docs/architecture/development.md. Package llm has the messages that decoders produce.
package payload

import (
	"net/http"
	"net/url"
	"strings"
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
	return d.protocol.name()
}

// Family returns the family of the protocol.
func (d Decoder) Family() Family {
	return d.protocol.family()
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
	if len(p.Messages) == 0 && p.Text == "" && !p.IsWarmUp {
		decodeGeneric(body, false, &p)
	}
	return p
}

// DecodeResponse decodes a response in full. Of a stream that broke off, it returns what arrived. It allocates up to
// ten times the size of the body.
func (d Decoder) DecodeResponse(body Body) Payload {
	var grpcError string
	if hasMediaType(body.ContentType, "application/grpc-web") {
		body.Data, grpcError = CutGRPCError(body.Data)
	}
	stream := d.readStream(body, 0)
	p := Payload{Metadata: stream.Metadata()}
	stream.protocol.decodeResponse(d, body, &p)
	// A stored response without output, as that of a warm-up, has only settings.
	isStored := p.Completion == Complete && p.Protocol.StoresResponses()
	if len(p.Messages) == 0 && p.Text == "" && p.ErrorMessage == "" && !isStored {
		decodeGeneric(body, p.IsStream || strings.Contains(strings.ToLower(d.path), "stream"), &p)
	}
	if p.ResponseID == "" {
		p.ResponseID = firstID(body.Data)
	}
	p.ErrorMessage = joinLines(p.ErrorMessage, grpcError)
	return p
}

// joinLines joins two texts with a line break, unless one is empty.
func joinLines(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "\n" + second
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
