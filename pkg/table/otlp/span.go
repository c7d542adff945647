/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package otlp

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	scopeName    = "github.com/sidenote-dev/sidenote"
	traceIDBytes = 16
	spanIDBytes  = 8
)

// trimRow returns a copy of a row without the long columns that its span does not need, so that the queue does not keep
// them in memory.
func trimRow(x *table.Exchange, includeContent bool) *table.Exchange {
	row := *x
	row.Response, row.ResponseBinary = "", nil
	row.Reasoning, row.SearchText = "", ""
	if !includeContent {
		row.Request, row.RequestBinary = "", nil
		row.Input, row.Output = "", ""
	}
	return &row
}

// rowWeight estimates the memory of a row, and the size of its span. It is at least minRowBytes.
func rowWeight(x *table.Exchange) int {
	// SizeBytes assumes that these are short, but a client can choose them.
	labelBytes := len(x.Path) + len(x.Model) + len(x.RequestModel) + len(x.UserID) + len(x.SessionID) +
		len(x.CorrelationID) + len(x.FinishReason) + len(x.ErrorType)
	return max(int(x.SizeBytes())+labelBytes, minRowBytes)
}

// newSpan returns the server span of an exchange, as a child of the client's span. Without one it starts a trace.
func newSpan(x *table.Exchange, includeContent bool) *tracepb.ResourceSpans {
	start := uint64(x.Time.Time().UnixNano())
	span := &tracepb.Span{
		Name:              spanName(x),
		Kind:              tracepb.Span_SPAN_KIND_SERVER,
		TraceId:           parseID(x.TraceID, traceIDBytes),
		ParentSpanId:      parseID(x.SpanID, spanIDBytes),
		SpanId:            randomID(spanIDBytes),
		StartTimeUnixNano: start,
		EndTimeUnixNano:   start,
		Attributes:        spanAttributes(x),
	}
	if span.TraceId == nil || span.ParentSpanId == nil {
		span.TraceId = randomID(traceIDBytes)
		span.ParentSpanId = nil
	}
	if x.DurationMS != nil {
		span.EndTimeUnixNano += uint64(time.Duration(*x.DurationMS) * time.Millisecond)
	}
	if x.HasFailed() {
		span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
	}
	if includeContent {
		span.Attributes = append(span.Attributes, contentAttributes(x)...)
	}

	var resource attributes
	resource.addString("service.name", x.Service)
	resource.addString("k8s.namespace.name", x.Namespace)
	return &tracepb.ResourceSpans{
		Resource: &resourcepb.Resource{Attributes: resource},
		ScopeSpans: []*tracepb.ScopeSpans{{
			Scope: &commonpb.InstrumentationScope{Name: scopeName},
			Spans: []*tracepb.Span{span},
		}},
	}
}

func spanName(x *table.Exchange) string {
	if operation := payload.ForPath(x.Path).Operation(); operation != payload.OperationNone {
		return toValidUTF8(strings.TrimSpace(string(operation) + " " + x.RequestModel))
	}
	return toValidUTF8(cmp.Or(x.Path, x.Service))
}

func randomID(length int) []byte {
	id := make([]byte, length)
	_, _ = rand.Read(id) // It never fails.
	return id
}

// parseID decodes a trace or span ID, and returns nil if it is invalid. An ID of all zeros is invalid.
func parseID(text string, length int) []byte {
	id, err := hex.DecodeString(text)
	if err != nil || len(id) != length || strings.Trim(text, "0") == "" {
		return nil
	}
	return id
}

// spanAttributes uses the names of the semantic conventions. Other attributes have their event attribute's name, after
// "sidenote.".
func spanAttributes(x *table.Exchange) attributes {
	decoder := payload.ForPath(x.Path)

	var a attributes
	a.addString("gen_ai.operation.name", string(decoder.Operation()))
	a.addString("gen_ai.request.model", x.RequestModel)
	hasSucceeded := x.Failed != nil && !*x.Failed
	isPredictive := x.RequestModel == "" && decoder.Family() == payload.FamilyPredictive
	if hasSucceeded && !isPredictive {
		a.addString("gen_ai.response.model", x.Model)
	}
	a.addInt("gen_ai.usage.input_tokens", x.InputTokens)
	a.addInt("gen_ai.usage.cache_read.input_tokens", x.CachedTokens)
	a.addInt("gen_ai.usage.cache_creation.input_tokens", x.CacheWriteTokens)
	a.addInt("gen_ai.usage.output_tokens", x.OutputTokens)
	a.addInt("gen_ai.usage.reasoning.output_tokens", x.ReasoningTokens)
	if x.FinishReason != "" {
		a.addStrings("gen_ai.response.finish_reasons", strings.Split(x.FinishReason, ","))
	}
	if x.FirstChunkMS != nil {
		a.addFloat("gen_ai.response.time_to_first_chunk", float64(*x.FirstChunkMS)/1000)
	}

	a.addString("user.id", x.UserID)
	a.addString("session.id", x.SessionID)
	a.addString("url.path", x.Path)
	if x.Status != 0 {
		a.addInt("http.response.status_code", &x.Status)
	}
	a.addString("error.type", errorType(x))

	a.addString("sidenote.correlationid", x.CorrelationID)
	for name, value := range x.Metadata {
		a.addString("sidenote."+name, value)
	}
	return a
}

// errorType is empty unless the exchange failed.
func errorType(x *table.Exchange) string {
	switch {
	case !x.HasFailed():
		return ""
	case x.ErrorType != "":
		return x.ErrorType
	case x.Status >= http.StatusBadRequest:
		return strconv.FormatInt(x.Status, 10)
	default:
		return payload.ErrorTypeOther
	}
}

// contentAttributes returns the input and the output. The conventions have names only for those of LLMs. Other models
// get OpenInference's names, which Langfuse and Phoenix read.
func contentAttributes(x *table.Exchange) attributes {
	decoder := x.Decoder()
	messages := decoder.DecodeRequest(x.RequestBody()).Messages

	var a attributes
	if len(messages) == 0 || decoder.Family() == payload.FamilyAgent {
		a.addString("input.value", x.Input)
		a.addString("output.value", x.Output)
		return a
	}

	inputs := make([]message, len(messages))
	for i, input := range messages {
		inputs[i] = newMessage(input.Role, input.Text())
	}
	a.addMessages("gen_ai.input.messages", inputs...)
	if x.Output != "" {
		output := newMessage(payload.RoleAssistant, x.Output)
		output.FinishReason = cmp.Or(x.FinishReason, "error")
		a.addMessages("gen_ai.output.messages", output)
	}
	return a
}

// message follows the JSON schemas of gen_ai.input.messages and gen_ai.output.messages.
type message struct {
	FinishReason string        `json:"finish_reason,omitempty"`
	Parts        []messagePart `json:"parts"`
	Role         string        `json:"role"`
}

type messagePart struct {
	Content string `json:"content"`
	Type    string `json:"type"`
}

func newMessage(role, text string) message {
	return message{Role: role, Parts: []messagePart{{Type: "text", Content: text}}}
}

// attributes is a list of attributes. Its methods leave out empty strings and nil.
type attributes []*commonpb.KeyValue

func (a *attributes) add(name string, value *commonpb.AnyValue) {
	*a = append(*a, &commonpb.KeyValue{Key: toValidUTF8(name), Value: value})
}

func (a *attributes) addString(name, value string) {
	if value != "" {
		a.add(name, stringValue(value))
	}
}

func (a *attributes) addStrings(name string, values []string) {
	array := &commonpb.ArrayValue{}
	for _, value := range values {
		array.Values = append(array.Values, stringValue(value))
	}
	a.add(name, &commonpb.AnyValue{Value: &commonpb.AnyValue_ArrayValue{ArrayValue: array}})
}

func (a *attributes) addInt(name string, value *int64) {
	if value != nil {
		a.add(name, &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: *value}})
	}
}

func (a *attributes) addFloat(name string, value float64) {
	a.add(name, &commonpb.AnyValue{Value: &commonpb.AnyValue_DoubleValue{DoubleValue: value}})
}

func (a *attributes) addMessages(name string, messages ...message) {
	encoded, _ := json.Marshal(messages) // It has only strings.
	a.addString(name, string(encoded))
}

func stringValue(text string) *commonpb.AnyValue {
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: toValidUTF8(text)}}
}

// toValidUTF8 protects the batch: Protobuf refuses to encode a message that has one invalid string.
func toValidUTF8(text string) string {
	return strings.ToValidUTF8(text, "\uFFFD")
}
