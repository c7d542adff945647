/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package otlp

import (
	"encoding/hex"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestChatSpanHasNoContentByDefault(t *testing.T) {
	x := newChat()
	x.CachedTokens, x.CacheWriteTokens, x.ReasoningTokens = new(int64(8)), new(int64(4)), new(int64(1))
	x.FinishReason = "stop,length"
	x.ConversationID, x.ResponseID = "conversation-1", "chatcmpl-1"
	x.Request = `{"temperature":0,"top_p":0.9,"top_k":40,"frequency_penalty":1,"presence_penalty":2,"max_tokens":7,` +
		`"seed":5,"n":2,"reasoning_effort":"low","response_format":{"type":"json_object"},"stop":["END"],` +
		`"user":"someone else","metadata":{"a":"b"},"tools":[{"name":"find"}],` + x.Request[1:]
	span := exportSpan(t, Options{}, x)

	start := time.Unix(0, int64(span.StartTimeUnixNano)).UTC()
	duration := time.Duration(span.EndTimeUnixNano - span.StartTimeUnixNano)
	got := fmt.Sprintln(span.Name, span.Kind, span.Status.GetCode(), start, duration)
	if want := fmt.Sprintln("chat small SPAN_KIND_SERVER STATUS_CODE_UNSET", noon, "100ms"); got != want {
		t.Errorf("\n got %swant %s", got, want)
	}
	want := map[string]string{
		"service.name":                             "support",
		"k8s.namespace.name":                       "models",
		"url.path":                                 "/v1/chat/completions",
		"http.response.status_code":                "200",
		"gen_ai.operation.name":                    "chat",
		"gen_ai.request.model":                     "small",
		"gen_ai.request.temperature":               "0",
		"gen_ai.request.top_p":                     "0.9",
		"gen_ai.request.top_k":                     "40",
		"gen_ai.request.frequency_penalty":         "1",
		"gen_ai.request.presence_penalty":          "2",
		"gen_ai.request.max_tokens":                "7",
		"gen_ai.request.seed":                      "5",
		"gen_ai.request.choice.count":              "2",
		"gen_ai.request.stream":                    "true",
		"gen_ai.request.reasoning.level":           "low",
		"gen_ai.output.type":                       "json",
		"gen_ai.usage.cache_write.input_tokens":    "4",
		"gen_ai.response.model":                    "small-2",
		"gen_ai.usage.input_tokens":                "12",
		"gen_ai.usage.cache_read.input_tokens":     "8",
		"gen_ai.usage.cache_creation.input_tokens": "4",
		"gen_ai.usage.output_tokens":               "3",
		"gen_ai.usage.reasoning.output_tokens":     "1",
		"gen_ai.response.finish_reasons":           "[stop length]",
		"gen_ai.response.time_to_first_chunk":      "0.04",
		"gen_ai.response.id":                       "chatcmpl-1",
		"gen_ai.conversation.id":                   "conversation-1",
		"user.id":                                  "user-1",
		"sidenote.userid":                          "user-1",
		"session.id":                               "session-1",
		"sidenote.team":                            "risk",
		"sidenote.correlationid":                   "exchange-1",
	}
	if !maps.Equal(span.attributes, want) {
		t.Errorf("\n got %v\nwant %v", span.attributes, want)
	}
}

func TestConversationStandsInForAMissingSession(t *testing.T) {
	x := newChat()
	x.SessionID, x.ConversationID = "", "conversation-1"
	if got := exportSpan(t, Options{}, x).attributes["session.id"]; got != x.ConversationID {
		t.Errorf("got session %q, want %q", got, x.ConversationID)
	}
}

func TestSpanJoinsOnlyAValidTrace(t *testing.T) {
	for name, test := range map[string]struct {
		traceID, spanID string
		wantParent      string
	}{
		"sampled trace": {clientTraceID, clientSpanID, clientSpanID},
		"no trace":      {"", "", ""},
		"malformed IDs": {"x", "y", ""},
		"zero trace ID": {strings.Repeat("0", 32), clientSpanID, ""},
		"short span ID": {clientTraceID, "00f0", ""},
	} {
		span := exportSpan(t, Options{}, &table.Exchange{TraceID: test.traceID, SpanID: test.spanID})
		hasJoined := hex.EncodeToString(span.TraceId) == test.traceID
		if hex.EncodeToString(span.ParentSpanId) != test.wantParent || hasJoined != (test.wantParent != "") {
			t.Errorf("%s: got trace %x and parent %x", name, span.TraceId, span.ParentSpanId)
		}
		if len(span.TraceId) != 16 || len(span.SpanId) != 8 {
			t.Errorf("%s: got the invalid IDs %x and %x", name, span.TraceId, span.SpanId)
		}
	}
}

func TestUnsampledTraceHasNoSpan(t *testing.T) {
	if spans := exportSpans(t, Options{}, &table.Exchange{TraceID: clientTraceID}); len(spans) != 0 {
		t.Errorf("got %v, want no spans", spans)
	}
}

func TestRequestWithoutAResponseHasAnEmptySpan(t *testing.T) {
	const path = "/v1/models/fraud:predict"
	span := exportSpan(t, Options{}, &table.Exchange{Time: table.NewTimestamp(noon), Path: path})
	if span.Name != path || span.EndTimeUnixNano != span.StartTimeUnixNano || span.Status != nil {
		t.Errorf("got %v", span.Span)
	}
}

func TestPredictiveModelHasNoGenAIAttributes(t *testing.T) {
	x := &table.Exchange{Path: "/v1/models/fraud:predict", Model: "fraud", Failed: new(false)}
	if got := exportSpan(t, Options{}, x).attributes; !maps.Equal(got, map[string]string{"url.path": x.Path}) {
		t.Errorf("got %v, want only the path", got)
	}
}

func TestFailureHasAnErrorType(t *testing.T) {
	for want, x := range map[string]*table.Exchange{
		"503":        {Failed: new(true), Status: 503},
		"overloaded": {Failed: new(true), Status: 200, ErrorType: "overloaded"},
		"_OTHER":     {Failed: new(true), Status: 200},
	} {
		span := exportSpan(t, Options{}, x)
		if span.Status.GetCode() != tracepb.Status_STATUS_CODE_ERROR || span.attributes["error.type"] != want {
			t.Errorf("got %v, want an error of type %s", span.Span, want)
		}
	}
}

func TestMCPSpans(t *testing.T) {
	tests := map[string]struct {
		method, tool, params, errorType string
		want                            map[string]string
	}{
		"tools/call add": {
			method: "tools/call", tool: "add", errorType: "tool_error",
			params: `{"name":"add","_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28"}}`,
			want: map[string]string{
				"gen_ai.operation.name": "execute_tool", "gen_ai.tool.name": "add", "mcp.protocol.version": "2026-07-28",
				"error.type": "tool_error",
			},
		},
		"prompts/get review": {
			method: "prompts/get", params: `{"name":"review"}`,
			want: map[string]string{"gen_ai.prompt.name": "review"},
		},
		"resources/read": {
			method: "resources/read", params: `{"uri":"file:///ada"}`, errorType: "-32603",
			want: map[string]string{"error.type": "-32603", "rpc.status_code": "-32603"},
		},
	}
	for name, test := range tests {
		span := exportSpan(t, Options{}, &table.Exchange{
			Path:      "/tools",
			Request:   fmt.Sprintf(`{"jsonrpc":"2.0","id":3,"method":%q,"params":%s}`, test.method, test.params),
			Failed:    new(test.errorType != ""),
			ErrorType: test.errorType,
			Metadata:  map[string]string{"mcpmethod": test.method, "genaitool": test.tool},
		})
		want := map[string]string{"url.path": "/tools", "mcp.method.name": test.method, "jsonrpc.request.id": "3"}
		maps.Copy(want, test.want)
		if span.Name != name || !maps.Equal(span.attributes, want) {
			t.Errorf("\n got %s %v\nwant %s %v", span.Name, span.attributes, name, want)
		}
	}
}

func TestInvalidUTF8DoesNotLoseASpan(t *testing.T) {
	x := &table.Exchange{Path: "/\xff", Metadata: map[string]string{"\xff": "\xff"}}
	if span := exportSpan(t, Options{}, x); span.Name != "/\uFFFD" || span.attributes["sidenote.\uFFFD"] != "\uFFFD" {
		t.Errorf("got %v", span.Span)
	}
}

func TestExportDoesNotModifyTheRow(t *testing.T) {
	for _, includeContent := range []bool{false, true} {
		x := newChat()
		exportSpan(t, Options{IncludeContent: includeContent}, x)
		if !reflect.DeepEqual(x, newChat()) {
			t.Errorf("the row became %+v", x)
		}
	}
}
