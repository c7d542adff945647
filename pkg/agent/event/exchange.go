/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// Exchange is what both events of an exchange share. It holds nothing of the request's head.
type Exchange struct {
	// ID is the agent's own, a random UUID.
	ID string
	// Path is the request's as it was on the wire, without the query.
	Path string
	// Method is the request's.
	Method string
	// ReceivedAt is when the request's head was there.
	ReceivedAt time.Time
	// Sampled says that the exchange gives events whatever its outcome is, and Rate how many exchanges it
	// then stands for: 0 without sampling.
	Sampled     bool
	SampledRate int
	// Hops counts the events that caused the exchange, one after the other.
	Hops int

	// query is that of the request if it isn't long.
	query string
	// header has the attributes that the request's header gives, and clientEventID is its Ce-Id.
	header        []Attribute
	clientEventID string
	// call is what the request's event says of a call of a tool. The response's event, which comes later, has it, too.
	call []Attribute
	// maxExtensions is an upper bound for the number of extensions of each event.
	maxExtensions int
}

// Body is what was seen of the body of a request or a response, and what its header says.
type Body struct {
	ContentType, ContentEncoding string
	// MessageEncoding is that of the messages in a gRPC body, and JSONBytes the length of the JSON in front
	// of the binary tensors of a V2 body.
	MessageEncoding, InferenceHeaderLength string

	// Data is what was kept: the whole body or its start. Tail is the end of a body that wasn't kept whole.
	Data, Tail []byte
	// Size is how many bytes flowed.
	Size int64
	// Complete says that the body ended as it should, and didn't break off.
	Complete bool
	// Omitted says why no event has the body, whatever came of it: empty if one may.
	Omitted string
	// TryReserve, if it is set, reports whether there is memory for so many bytes beside Data while the event is made.
	TryReserve func(bytes int64) bool
}

// Response is the outcome of an exchange.
type Response struct {
	Body
	// Status is 0 if the model gave no response, and GRPCStatus empty if it isn't gRPC.
	Status     int
	GRPCStatus string
	// FirstByteAt and Ended are when the body began and when the exchange was over.
	FirstByteAt, EndedAt time.Time
}

// Why an event has no data, in its attribute omitted.
const (
	OmittedSize       = "size"       // it is larger than maxPayloadBytes, or was after decoding
	OmittedMemory     = "memory"     // the memory for events was short
	OmittedEncoding   = "encoding"   // its Content-Encoding can't be removed
	OmittedUpgrade    = "upgrade"    // the exchange became a WebSocket
	OmittedPolicy     = "policy"     // payload is None
	OmittedIncomplete = "incomplete" // the request broke off, or the model answered before its end
)

// Why an event was lost. It leaves a gap in agentsequence.
const (
	LostMemory   = "memory"   // no room for the event, even without its body
	LostSpool    = "spool"    // the spool was full, or its file damaged
	LostRejected = "rejected" // the sink said that it will never take the event
	LostRetries  = "retries"  // every attempt failed, and there is no dead letter sink that took it
	LostShutdown = "shutdown" // the agent ended first
	LostPanic    = "panic"    // a fault of the agent
)

// Why an event was left out on purpose. It leaves no gap.
const (
	FilteredSampling = "sampling" // the exchange isn't in the sample
	FilteredMode     = "mode"     // logger.mode chose the other side
	FilteredPath     = "path"     // the path isn't one of a prediction, or not of those chosen
	FilteredLoop     = "loop"     // the exchange was caused by three events in a row
	FilteredProfile  = "profile"  // the profile kserve has no such event
	FilteredOff      = "off"      // the logger is switched off
)

// maxIDBytes bounds a client's id. As a part of idPattern, the bound would take 100 KiB of memory.
const maxIDBytes = 128

var (
	idPattern          = regexp.MustCompile(`^[0-9A-Za-z._:/-]+$`)
	traceParentPattern = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$`)
)

// NewExchange reads the head of a request.
func (m *Builder) NewExchange(r *http.Request, id string, received time.Time) *Exchange {
	x := &Exchange{ID: id, Path: strings.Clone(pathOf(r)), Method: strings.Clone(r.Method), ReceivedAt: received}
	if len(r.URL.RawQuery) <= metadata.MaxValueBytes {
		x.query = strings.Clone(r.URL.RawQuery)
	}
	if value := r.Header.Get("X-Request-Id"); len(value) <= maxIDBytes && idPattern.MatchString(value) {
		x.header = append(x.header, Attribute{"clientrequestid", value})
	}
	if value := r.Header.Get("Traceparent"); traceParentPattern.MatchString(value) {
		x.header = append(x.header, Attribute{"traceparent", value})
	}
	if value := r.Header.Get("Ce-Id"); len(value) <= maxIDBytes && idPattern.MatchString(value) {
		x.clientEventID = value
	}
	left := m.headerBytes
	for _, source := range m.headers {
		value := strings.Join(r.Header[source.Value], ", ")
		if source.Value == "Host" {
			value = r.Host // net/http moves it there.
		}
		size := len(source.Name) + len(value)
		if _, denied := m.denied.Match(value); value == "" || denied || size > left || metadata.ValidateValue(value) != nil {
			continue
		}
		left -= size
		x.header = append(x.header, Attribute{source.Name, strings.Clone(value)})
	}
	x.maxExtensions = m.maxExtensions(x)
	return x
}

// maxExtensions returns an upper bound for the number of extensions of each event of an exchange.
func (m *Builder) maxExtensions(x *Exchange) int {
	const llmExtensions, kserveExtensions = 10, 3
	count := baseExtensions + len(m.owner) + len(x.header)
	if DecodesBodies(x.Path) {
		count += llmExtensions
	}
	if m.kserve() {
		count += kserveExtensions
	}
	return count
}

// pathOf returns the path of a request as the client wrote it, which net/http may escape otherwise, if an
// attribute can have it.
func pathOf(r *http.Request) string {
	path, _, _ := strings.Cut(r.RequestURI, "?")
	if !strings.HasPrefix(path, "/") || metadata.ValidateValue(path) != nil {
		path = r.URL.EscapedPath()
	}
	return path[:min(len(path), metadata.MaxValueBytes)]
}

// parameters are those of a query that change what a model does, and have no secrets: versions of APIs, and forms of an answer.
var parameters = regexp.MustCompile(`^(api-version|version|beta|alt|format|stream|model|task)=[\w.,:-]*$`)

// queryOf returns the known parameters of a query.
func queryOf(raw string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(raw, "&"), func(parameter string) bool { return !parameters.MatchString(parameter) }), "&")
}

// EventOverhead returns the memory, in bytes, to reserve for one event of the exchange, in addition to its data.
func (x *Exchange) EventOverhead() int64 {
	held := len(x.Path) + len(x.Method) + len(x.query) + len(x.clientEventID)
	for _, attribute := range x.header {
		held += len(attribute.Value)
	}
	return Overhead(x.maxExtensions) + int64(held)
}

// NewBody reads what a header says of a body.
func NewBody(header http.Header) Body {
	return Body{
		ContentType:           header.Get("Content-Type"),
		ContentEncoding:       strings.Join(header["Content-Encoding"], ","),
		MessageEncoding:       header.Get("Grpc-Encoding"),
		InferenceHeaderLength: header.Get("Inference-Header-Content-Length"),
	}
}

// mediaTypeOf returns a media type without its parameters.
func mediaTypeOf(contentType string) string {
	mediaType, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(mediaType))
}

func isGRPC(contentType string) bool {
	mediaType := mediaTypeOf(contentType)
	return mediaType == "application/grpc" || strings.HasPrefix(mediaType, "application/grpc+")
}

// add adds an attribute. An empty value is none.
func add(attributes []Attribute, name, value string) []Attribute {
	if value == "" {
		return attributes
	}
	return append(attributes, Attribute{name, value})
}

// number is the value of a number. 0 is none.
func number(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}
