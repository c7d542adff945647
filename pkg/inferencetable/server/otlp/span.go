/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package otlp

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"net/http"
	"strconv"
	"strings"
	"time"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	scopeName    = "github.com/sidenote-dev/sidenote"
	traceIDBytes = 16
	spanIDBytes  = 8

	// The agent describes an MCP request in these attributes, which the table keeps as metadata.
	mcpMethodKey   = cloudevent.MCPMethod
	toolNameKey    = cloudevent.GenAITool
	toolCallMethod = "tools/call"
)

// record is what the queue keeps of a row.
type record struct {
	// Exchange is a copy without the long columns that the span does not need.
	*table.Exchange
	hasContent bool

	// The fields below are extracted before queueing, because the request body is dropped unless hasContent is set.
	decoder             payload.Decoder
	settings            llmrequest.Settings
	mcpMethod, toolName string
}

// newRecord copies a row for the export queue. Unless includeContent is set, it removes all payload text.
func newRecord(x *table.Exchange, includeContent bool) *record {
	row := *x
	r := &record{
		Exchange:   &row,
		hasContent: includeContent,
		decoder:    x.Decoder(),
		mcpMethod:  x.Metadata[mcpMethodKey],
		toolName:   x.Metadata[toolNameKey],
	}
	r.settings = llmrequest.ReadSettings(r.decoder, x.RequestBody())

	row.Reasoning, row.SearchText = "", ""
	if includeContent {
		return r
	}
	row.Request, row.RequestBinary = "", nil
	row.Response, row.ResponseBinary = "", nil
	row.Input, row.Output = "", ""
	// Drop a user ID that came from the body instead of an attribute, because it is often an email address.
	if row.UserID != x.Metadata[cloudevent.UserID] {
		row.UserID = ""
	}
	r.settings.Content = llmrequest.SettingsContent{}
	return r
}

// weight estimates the memory of a record in bytes. It is at least minRowBytes.
func (r *record) weight() int {
	// Add the lengths of the client-controlled strings, which SizeBytes assumes to be short.
	labelBytes := len(r.Path) + len(r.Model) + len(r.ResponseModel) + len(r.UserID) + len(r.SessionID) +
		len(r.CorrelationID) + len(r.FinishReason) + len(r.ErrorType) + len(r.settings.PromptName) + len(r.ResponseID)
	return max(int(r.SizeBytes())+labelBytes, minRowBytes)
}

// newSpan returns an exchange's server span: a child of the client's span if there is one, or else a new trace's root.
func newSpan(r *record) *tracepb.ResourceSpans {
	x := r.Exchange
	start := uint64(x.Time.Time().UnixNano())
	span := &tracepb.Span{
		Name:              spanName(r),
		Kind:              tracepb.Span_SPAN_KIND_SERVER,
		TraceId:           parseID(x.TraceID, traceIDBytes),
		ParentSpanId:      parseID(x.SpanID, spanIDBytes),
		SpanId:            randomID(spanIDBytes),
		StartTimeUnixNano: start,
		EndTimeUnixNano:   start,
		Attributes:        spanAttributes(r),
	}
	if span.TraceId == nil || span.ParentSpanId == nil {
		span.TraceId = randomID(traceIDBytes)
		span.ParentSpanId = nil
	}
	if x.DurationMS != nil {
		span.EndTimeUnixNano += uint64(time.Duration(*x.DurationMS) * time.Millisecond)
	}
	if errorType(x) != "" {
		span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
	}
	if r.hasContent {
		span.Attributes = append(span.Attributes, contentAttributes(r)...)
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

func spanName(r *record) string {
	var name string
	switch operation := r.decoder.Operation(); {
	case operation != payload.OperationNone:
		name = string(operation) + " " + r.Model
	case r.mcpMethod != "":
		name = r.mcpMethod + " " + cmp.Or(r.toolName, r.settings.PromptName)
	default:
		name = cmp.Or(r.Path, r.Service)
	}
	return strutil.ValidUTF8(strings.TrimSpace(name))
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

// spanAttributes returns a span's attributes, without payload text. They use OpenTelemetry's names where those exist,
// and otherwise "sidenote." followed by the event attribute's name.
func spanAttributes(r *record) attributes {
	x, decoder := r.Exchange, r.decoder

	var a attributes
	if operation := decoder.Operation(); operation != payload.OperationNone {
		a.addString("gen_ai.operation.name", string(operation))
		// Export the response ID only for LLMs. In other protocols, it can repeat text from the request.
		a.addString("gen_ai.response.id", x.ResponseID)
		a.addSettings(r)
	} else if r.mcpMethod != "" {
		a.addMCP(r)
	}
	if decoder.Family() != payload.FamilyPredictive {
		a.addString("gen_ai.request.model", x.Model)
	}
	a.addString("gen_ai.response.model", x.ResponseModel)
	a.addString("sidenote."+cloudevent.Cancelled, x.Cancelled)
	a.addInt("gen_ai.usage.input_tokens", x.InputTokens)
	a.addInt("gen_ai.usage.cache_read.input_tokens", x.CachedTokens)
	a.addInt("gen_ai.usage.cache_write.input_tokens", x.CacheWriteTokens)
	// Repeat the count under its older attribute name, the only one that Phoenix 20.26 reads.
	a.addInt("gen_ai.usage.cache_creation.input_tokens", x.CacheWriteTokens)
	a.addInt("gen_ai.usage.output_tokens", x.OutputTokens)
	a.addInt("gen_ai.usage.reasoning.output_tokens", x.ReasoningTokens)
	if x.FinishReason != "" {
		a.addStrings("gen_ai.response.finish_reasons", strings.Split(x.FinishReason, ","))
	}
	if x.FirstChunkMS != nil {
		a.addFloat("gen_ai.response.time_to_first_chunk", new(float64(*x.FirstChunkMS)/1000))
	}

	a.addString("user.id", x.UserID)
	a.addString("gen_ai.conversation.id", x.ConversationID)
	// Backends group traces by session. Most clients send no session ID, so fall back to the conversation ID.
	a.addString("session.id", cmp.Or(x.SessionID, x.ConversationID))
	a.addString("url.path", x.Path)
	if x.Status != 0 {
		a.addInt("http.response.status_code", &x.Status)
	}
	a.addString("error.type", errorType(x))

	a.addString("sidenote.correlationid", x.CorrelationID)
	for name, value := range x.Metadata {
		if name != mcpMethodKey && name != toolNameKey {
			a.addString("sidenote."+name, value)
		}
	}
	return a
}

// addSettings adds the parameters of an LLM request that are not content.
func (a *attributes) addSettings(r *record) {
	s := &r.settings
	a.addFloat("gen_ai.request.temperature", s.Temperature)
	a.addFloat("gen_ai.request.top_p", s.TopP)
	a.addInt("gen_ai.request.top_k", s.TopK)
	a.addFloat("gen_ai.request.frequency_penalty", s.FrequencyPenalty)
	a.addFloat("gen_ai.request.presence_penalty", s.PresencePenalty)
	a.addInt("gen_ai.request.max_tokens", s.MaxTokens)
	a.addInt("gen_ai.request.seed", s.Seed)
	a.addInt("gen_ai.request.choice.count", s.Choices)
	// A streamed response counts too, because Ollama streams without being asked to.
	a.addFlag("gen_ai.request.stream", s.Stream || r.FirstChunkMS != nil)
	a.addString("gen_ai.request.reasoning.level", s.ReasoningLevel)
	a.addString("gen_ai.output.type", s.OutputType)
	a.addInt("gen_ai.embeddings.dimension.count", s.Dimensions)
	if s.EncodingFormat != "" {
		a.addStrings("gen_ai.request.encoding_formats", []string{s.EncodingFormat})
	}
}

// addMCP adds the attributes of an MCP request that are not content.
func (a *attributes) addMCP(r *record) {
	a.addString("mcp.method.name", r.mcpMethod)
	a.addString("mcp.protocol.version", r.settings.MCPVersion)
	if r.mcpMethod == toolCallMethod {
		a.addString("gen_ai.operation.name", "execute_tool")
	}
	a.addString("gen_ai.tool.name", r.toolName)
	a.addString("gen_ai.prompt.name", r.settings.PromptName)
	if number := r.settings.CallNumber; number != nil {
		a.addString("jsonrpc.request.id", strconv.FormatInt(*number, 10))
	}
	if _, err := strconv.Atoi(r.ErrorType); err == nil {
		a.addString("rpc.status_code", r.ErrorType)
	}
}

// errorType returns a span's error.type, or "" if the exchange succeeded or the client cancelled it.
func errorType(x *table.Exchange) string {
	switch {
	case !x.HasFailed(), x.IsCancelled():
		return ""
	case x.ErrorType != "":
		return x.ErrorType
	case x.Status >= http.StatusBadRequest:
		return strconv.FormatInt(x.Status, 10)
	default:
		return payload.ErrorTypeOther
	}
}

// attributes is a list of attributes. Its methods leave out empty values, false and nil.
type attributes []*commonpb.KeyValue

func (a *attributes) add(name string, value *commonpb.AnyValue) {
	*a = append(*a, &commonpb.KeyValue{Key: strutil.ValidUTF8(name), Value: value})
}

func (a *attributes) addString(name, value string) {
	if value != "" {
		a.add(name, stringValue(value))
	}
}

func (a *attributes) addStrings(name string, values []string) {
	if len(values) == 0 {
		return
	}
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

func (a *attributes) addFloat(name string, value *float64) {
	if value != nil {
		a.add(name, &commonpb.AnyValue{Value: &commonpb.AnyValue_DoubleValue{DoubleValue: *value}})
	}
}

func (a *attributes) addFlag(name string, isSet bool) {
	if isSet {
		a.add(name, &commonpb.AnyValue{Value: &commonpb.AnyValue_BoolValue{BoolValue: true}})
	}
}

func stringValue(text string) *commonpb.AnyValue {
	// Repair invalid UTF-8, because one invalid string would make Protobuf reject the whole batch.
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: strutil.ValidUTF8(text)}}
}
