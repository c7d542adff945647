/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"
)

// Exchange is one row of the inference table: a request together with its response.
//
// The field comments are the source of the column reference. An empty string, a nil pointer or slice, and a zero in an
// optional integer field are stored as NULL. If only one event of an exchange arrives, for example because of
// logger.mode, the columns that come from the other event are NULL.
type Exchange struct {
	// Time is when the agent received the request, in UTC with microsecond precision. For KServe's logger it is when the
	// event was sent. If the sender's clock is implausible, the arrival time at the table server is used. Never NULL.
	Time Micros `parquet:"time,timestamp(microsecond),delta" json:"time"`
	// DurationMS is the time from the start of the request to the end of the response, in milliseconds. NULL without a
	// response event, and for KServe's logger.
	DurationMS *int64 `parquet:"duration_ms,optional" json:"duration_ms,omitempty"`
	// FirstChunkMS is the time from the start of the request to the first byte of a streamed LLM response, in
	// milliseconds. NULL for all other responses.
	FirstChunkMS *int64 `parquet:"first_chunk_ms,optional" json:"first_chunk_ms,omitempty"`
	// Status is the HTTP status code of the response. NULL if the model server did not respond, without a response
	// event, and for KServe's logger.
	Status int64 `parquet:"status,optional,dict" json:"status,omitempty"`
	// GRPCStatus is the gRPC status code, where 0 means OK. NULL if the response has none, as for plain HTTP.
	GRPCStatus *int64 `parquet:"grpc_status,optional,dict" json:"grpc_status,omitempty"`
	// Failed is true if the client got no usable response: an error status, a broken connection, or an error inside a
	// stream with status 200. NULL without a response or failure event.
	Failed *bool `parquet:"failed,optional" json:"failed,omitempty"`
	// Method is the HTTP method of the request. NULL without a request event, and for KServe's logger.
	Method string `parquet:"method,optional,dict" json:"method,omitempty"`
	// Path is the URL path of the request, without the query. NULL for KServe's logger.
	Path string `parquet:"path,optional,dict" json:"path,omitempty"`
	// Query is the part of the request's query string that the agent logs: a fixed list of parameters that cannot be
	// secrets, such as api-version. NULL if the request has none of them, or if they were redacted.
	Query string `parquet:"query,optional,dict" json:"query,omitempty"`
	// QueryPartial is true if the request had query parameters that are not in the column query. NULL otherwise.
	QueryPartial bool `parquet:"query_partial,optional" json:"query_partial,omitempty"`

	// Namespace is the Kubernetes namespace of the model. NULL if the events do not name one.
	Namespace string `parquet:"namespace,optional,dict" json:"namespace,omitempty"`
	// Service is the name of the InferenceService, or the source of the events if they name no InferenceService. NULL
	// only if neither is a usable name.
	Service string `parquet:"service,optional,dict" json:"service,omitempty"`
	// Source is the CloudEvents source: the name of the Knative Service, or a URL for KServe's logger. Never NULL.
	Source string `parquet:"source,optional,dict" json:"source,omitempty"`
	// Component is the component of the InferenceService: predictor, transformer or explainer. NULL if the events do
	// not name one.
	Component string `parquet:"component,optional,dict" json:"component,omitempty"`
	// Revision is the Knative Revision that served the request. NULL outside Knative Serving, and for KServe's logger.
	Revision string `parquet:"revision,optional,dict" json:"revision,omitempty"`
	// User is the end user's ID, from the metadata attribute userid, or else from the field user, safety_identifier or
	// metadata.user_id of an LLM request. A value from the body is the client's claim. NULL if there is none.
	User string `parquet:"user_id,optional,dict" json:"user_id,omitempty"`
	// Session is the ID of the user's session, from the metadata attribute sessionid, or else from A2A's contextId. A
	// value from the body is the client's claim. NULL if there is none.
	Session string `parquet:"session_id,optional,dict" json:"session_id,omitempty"`

	// Model is the LLM named in the response, or the one named in the request if the response names none. For a
	// predictive model it is the model_name of the response, or else the name in the path. NULL if there is none.
	Model string `parquet:"model,optional,dict" json:"model,omitempty"`
	// RequestModel is the LLM named in the request. NULL if the request names none.
	RequestModel string `parquet:"request_model,optional,dict" json:"request_model,omitempty"`
	// InputTokens is the number of prompt tokens, including cached tokens. NULL if the response does not report it.
	InputTokens *int64 `parquet:"input_tokens,optional" json:"input_tokens,omitempty"`
	// CachedTokens is the number of prompt tokens that were read from a cache. NULL if the response reports none.
	CachedTokens *int64 `parquet:"cached_tokens,optional" json:"cached_tokens,omitempty"`
	// CacheWriteTokens is the number of prompt tokens that were written to a cache. NULL if the response reports none.
	CacheWriteTokens *int64 `parquet:"cache_write_tokens,optional" json:"cache_write_tokens,omitempty"`
	// OutputTokens is the number of generated tokens, including reasoning tokens. NULL if the response does not report
	// it.
	OutputTokens *int64 `parquet:"output_tokens,optional" json:"output_tokens,omitempty"`
	// ReasoningTokens is the number of generated tokens that were spent on reasoning. NULL if the response reports none.
	ReasoningTokens *int64 `parquet:"reasoning_tokens,optional" json:"reasoning_tokens,omitempty"`
	// FinishReason is why the LLM stopped generating, such as stop or length. The reasons of several choices are
	// separated by commas. NULL if the response has no choices.
	FinishReason string `parquet:"finish_reason,optional,dict" json:"finish_reason,omitempty"`
	// ErrorType is the type or code of an error in the response of an LLM or an MCP tool, which can occur with status
	// 200. It is _OTHER for an error without a type. NULL if the response contains no error.
	ErrorType string `parquet:"error_type,optional,dict" json:"error_type,omitempty"`

	// Input is the readable form of the request. For an LLM it is the last user message. For other models it is the
	// first 64 KiB of the body, with binary tensors decoded. NULL if the body is not stored or has nothing readable.
	Input string `parquet:"input,optional" json:"input,omitempty"`
	// Output is the readable form of the response. For an LLM it is the complete generated message, with a stream
	// reassembled. For other models it is the first 64 KiB of the body, with binary tensors decoded. NULL if the body is
	// not stored or has nothing readable.
	Output string `parquet:"output,optional" json:"output,omitempty"`
	// Context is the rest of an LLM prompt: the system instructions, the tools and all other messages, each as
	// "role: content". NULL if the prompt is a single user message, and for models that are not LLMs.
	Context string `parquet:"context,optional" json:"context,omitempty"`
	// Reasoning is the reasoning that an LLM returned separately from its output. NULL if there is none.
	Reasoning string `parquet:"reasoning,optional" json:"reasoning,omitempty"`
	// SearchText is the strings that a search of the other columns could miss, one per line: those in binary tensors,
	// multipart forms and other binary bodies, and texts that are split into parts. NULL if there are none.
	SearchText string `parquet:"search_text,optional" json:"search_text,omitempty"`

	// Request is the request body, decompressed and after redaction. NULL if the body is empty, omitted or binary.
	Request string `parquet:"request,optional" json:"request,omitempty"`
	// RequestBinary is the request body if it has binary tensors or is not valid UTF-8. NULL otherwise.
	RequestBinary []byte `parquet:"request_binary,optional" json:"request_binary,omitempty"`
	// RequestType is the content type of the request body. NULL if the request event has no body.
	RequestType string `parquet:"request_type,optional,dict" json:"request_type,omitempty"`
	// RequestBytes is the size of the request body in bytes, decompressed and before redaction. NULL if the body was
	// omitted, and without a request event.
	RequestBytes *int64 `parquet:"request_bytes,optional" json:"request_bytes,omitempty"`
	// RequestOmitted is why the request body is not stored: size, memory, encoding, policy, incomplete or redaction.
	// NULL if it was not omitted.
	RequestOmitted string `parquet:"request_omitted,optional,dict" json:"request_omitted,omitempty"`
	// RequestJSONBytes is the length in bytes of the JSON that precedes the binary tensors in an Open Inference Protocol
	// request, from the header Inference-Header-Content-Length. NULL without that header.
	RequestJSONBytes *int64 `parquet:"request_json_bytes,optional" json:"request_json_bytes,omitempty"`

	// Response is the response body, decompressed and after redaction. For a failure it may be only the part that
	// arrived. NULL if the body is empty, omitted or binary.
	Response string `parquet:"response,optional" json:"response,omitempty"`
	// ResponseBinary is the response body if it has binary tensors or is not valid UTF-8. NULL otherwise.
	ResponseBinary []byte `parquet:"response_binary,optional" json:"response_binary,omitempty"`
	// ResponseType is the content type of the response body, or application/octet-stream for a partial body. NULL if
	// the response event has no body.
	ResponseType string `parquet:"response_type,optional,dict" json:"response_type,omitempty"`
	// ResponseBytes is the size of the logged response body in bytes, decompressed and before redaction. NULL if the body
	// was omitted, and without a response event.
	ResponseBytes *int64 `parquet:"response_bytes,optional" json:"response_bytes,omitempty"`
	// ResponseOmitted is why the response body is not stored: size, memory, encoding, policy, upgrade (a WebSocket) or
	// redaction. NULL if it was not omitted.
	ResponseOmitted string `parquet:"response_omitted,optional,dict" json:"response_omitted,omitempty"`
	// ResponseJSONBytes is the length in bytes of the JSON that precedes the binary tensors in an Open Inference
	// Protocol response, from the header Inference-Header-Content-Length. NULL without that header.
	ResponseJSONBytes *int64 `parquet:"response_json_bytes,optional" json:"response_json_bytes,omitempty"`

	// Redacted is true if a value or a body was removed at ingest, because of --redact or because it is a credential.
	// NULL otherwise.
	Redacted bool `parquet:"redacted,optional" json:"redacted,omitempty"`

	// RequestID is the client's X-Request-Id header. NULL if the client sent no valid one.
	RequestID string `parquet:"request_id,optional" json:"request_id,omitempty"`
	// CorrelationID is the ID that the request and response events share. For KServe's logger it is the event ID, which
	// a client can choose and so may not be unique. Never NULL.
	CorrelationID string `parquet:"correlation_id,optional" json:"correlation_id,omitempty"`
	// ResponseID is the ID in the response body, such as its first JSON field named id. LLM servers generate this ID, and
	// the Open Inference Protocol echoes the client's. NULL if there is none.
	ResponseID string `parquet:"response_id,optional" json:"response_id,omitempty"`
	// TraceID is the trace ID from the request's W3C traceparent header, or else from the trace context in an MCP
	// request, in hexadecimal. NULL if there is none.
	TraceID string `parquet:"trace_id,optional" json:"trace_id,omitempty"`
	// SpanID is the ID of the client's span from the same traceparent, in hexadecimal. NULL without a trace ID, and
	// if the trace is not sampled.
	SpanID string `parquet:"span_id,optional" json:"span_id,omitempty"`
	// SampledRate is the number of exchanges that this row represents, to be used as a weight in totals. It is 1 for
	// failures, which are always logged. NULL without sampling.
	SampledRate *int64 `parquet:"sampled_rate,optional,dict" json:"sampled_rate,omitempty"`
	// Agent is the ID of the agent process that logged the exchange. It changes when the agent restarts. NULL for
	// KServe's logger.
	Agent string `parquet:"agent,optional,dict" json:"agent,omitempty"`
	// RequestSequence is the sequence number of the request event among all events of its agent, starting at 1. NULL
	// without a request event, and for KServe's logger.
	RequestSequence int64 `parquet:"request_sequence,optional,delta" json:"request_sequence,omitempty"`
	// ResponseSequence is the sequence number of the response or failure event among all events of its agent. NULL
	// without such an event, and for KServe's logger.
	ResponseSequence int64 `parquet:"response_sequence,optional,delta" json:"response_sequence,omitempty"`

	// Outcome is the result of comparing a replayed response with the recorded one: same, changed, better, worse, tie,
	// failed, "failed before" or new. NULL except in the files that sidenote replay writes.
	Outcome string `parquet:"outcome,optional,dict" json:"outcome,omitempty"`

	// Keep this field last: Telegraf misaligns the columns that follow a map.

	// Metadata is a map of the user-defined event attributes, such as team. For MCP calls it also has mcpmethod and
	// genaitool, and omittedattributes if the agent omitted any. Never NULL, but empty if there are no such attributes.
	Metadata map[string]string `parquet:"metadata" parquet-key:",dict" parquet-value:",dict" json:"metadata,omitempty"`
}

// key is the same for both halves of an exchange.
func (x *Exchange) key() hash {
	return hashOf(x.Namespace, x.Service, x.Component, x.CorrelationID)
}

const (
	// maxTextBytes bounds each text but the bodies.
	maxTextBytes = 64 << 10
	// maxMetadataBytes bounds all attributes together: Kubernetes takes as much of annotations. Each counts
	// metadataBytes more than its text.
	maxMetadataBytes, metadataBytes = 256 << 10, 64
)

// clean makes texts valid and bounds them, and the time, so that every reader can read them: an event or a file may have
// come from anybody. It reports whether everything is still there.
func (x *Exchange) clean() (whole bool) {
	whole = true
	cleaned := func(text string) string {
		if len(text) > maxTextBytes {
			text, whole = text[:maxTextBytes], false
		}
		return strings.ToValidUTF8(text, "\uFFFD")
	}
	fields := reflect.ValueOf(x).Elem()
	for _, i := range texts {
		field := fields.Field(i)
		field.SetString(cleaned(field.String()))
	}
	for _, long := range x.longTexts() {
		*long = strings.ToValidUTF8(*long, "\uFFFD")
	}
	x.Time = min(max(x.Time, 0), lastTime)

	isClean, size := true, 0
	for name, value := range x.Metadata {
		size += metadataBytes + len(name) + len(value)
		isClean = isClean && len(value) <= maxTextBytes && utf8.ValidString(name) && utf8.ValidString(value)
	}
	if isClean && size <= maxMetadataBytes {
		return whole
	}
	metadata, size := make(map[string]string, len(x.Metadata)), 0
	for _, name := range slices.Sorted(maps.Keys(x.Metadata)) {
		value := cleaned(x.Metadata[name])
		if size += metadataBytes + len(name) + len(value); size > maxMetadataBytes {
			whole = false
			break
		}
		metadata[cleaned(name)] = value
	}
	x.Metadata = metadata
	return whole
}

// longTexts are as long as a body.
func (x *Exchange) longTexts() []*string {
	return []*string{&x.Input, &x.Output, &x.Context, &x.Reasoning, &x.SearchText, &x.Request, &x.Response}
}

// texts are the fields of an exchange with other texts.
var texts = func() (fields []int) {
	x := new(Exchange)
	long, value := x.longTexts(), reflect.ValueOf(x).Elem()
	for i := range value.NumField() {
		if text, is := value.Field(i).Addr().Interface().(*string); is && !slices.Contains(long, text) {
			fields = append(fields, i)
		}
	}
	return fields
}()

// lastTime is the latest time that JSON can have.
var lastTime = MicrosOf(time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC))

// encode returns an exchange as the store has it. The long texts and the bodies follow the rest, so a search reads only those
// that it needs.
func encode(x *Exchange) ([]byte, error) {
	rest := *x
	rest.RequestBinary, rest.ResponseBinary = nil, nil
	for _, long := range rest.longTexts() {
		*long = ""
	}
	about, err := cbor.Marshal(&rest)
	if err != nil {
		return nil, err
	}
	bodies, err := cbor.Marshal([][]byte{
		[]byte(x.Request), x.RequestBinary, []byte(x.Response), x.ResponseBinary, []byte(x.Input), []byte(x.Output), []byte(x.Context), []byte(x.Reasoning),
		[]byte(x.SearchText),
	})
	return append(about, bodies...), err
}

// decode reads what encode wrote. The long texts and the bodies come with read.
func decode(value []byte) (x *Exchange, read func() error, err error) {
	x = new(Exchange)
	rest, err := cbor.UnmarshalFirst(value, x)
	return x, func() error {
		var bodies [][]byte
		err := cbor.Unmarshal(rest, &bodies)
		bodies = append(bodies, make([][]byte, 9)...) // A row may be older than the texts.
		x.Request, x.RequestBinary, x.Response, x.ResponseBinary = string(bodies[0]), bodies[1], string(bodies[2]), bodies[3]
		x.Input, x.Output, x.Context, x.Reasoning = string(bodies[4]), string(bodies[5]), string(bodies[6]), string(bodies[7])
		x.SearchText = string(bodies[8])
		return err
	}, err
}

// Micros is a time in microseconds since 1970.
type Micros int64

// MicrosOf returns a time in microseconds.
func MicrosOf(t time.Time) Micros { return Micros(t.UnixMicro()) }

// Time returns the time in UTC.
func (m Micros) Time() time.Time { return time.UnixMicro(int64(m)).UTC() }

// MarshalJSON gives the time as RFC 3339 has it.
func (m Micros) MarshalJSON() ([]byte, error) { return json.Marshal(m.Time()) }

// UnmarshalJSON reads a time of RFC 3339.
func (m *Micros) UnmarshalJSON(text []byte) error {
	var t time.Time
	err := json.Unmarshal(text, &t)
	*m = MicrosOf(t)
	return err
}

// join returns the exchange of a request and its response. What both say, the response knows
// better: the model that answered, and the rate at which failures are sampled.
func join(request, response *Exchange) *Exchange {
	joined := *response
	to, from := reflect.ValueOf(&joined).Elem(), reflect.ValueOf(request).Elem()
	for i := range to.NumField() {
		if to.Field(i).IsZero() {
			to.Field(i).Set(from.Field(i))
		}
	}
	joined.Time = request.Time
	joined.SearchText = joinLines(request.SearchText, response.SearchText)
	return &joined
}

// Lines returns the question and the answer, each on a line that may be cut. Characters that turn a part of a text aren't there:
// the one that ends the part may be cut off.
func (x *Exchange) Lines() (question, answer string) { return line(x.Input), line(x.Output) }

func line(text string) string {
	const most = 300
	text = strings.Map(func(r rune) rune {
		if r >= 0x202A && r <= 0x202E || r >= 0x2066 && r <= 0x2069 {
			return -1
		}
		return r
	}, strings.ToValidUTF8(text[:min(len(text), 8*most)], ""))
	text = strings.Join(strings.Fields(text), " ")
	if runes := []rune(text); len(runes) > most {
		return string(runes[:most]) + "…"
	}
	return text
}
