/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package otlp

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

const (
	clientTraceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	clientSpanID  = "00f067aa0ba902b7"
)

var noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

func newChat() *table.Exchange {
	x := &table.Exchange{
		Time:          table.NewTimestamp(noon),
		DurationMS:    new(int64(100)),
		FirstChunkMS:  new(int64(40)),
		Status:        http.StatusOK,
		Failed:        new(false),
		Path:          "/v1/chat/completions",
		Namespace:     "models",
		Service:       "support",
		UserID:        "user-1",
		SessionID:     "session-1",
		ResponseModel: "small-2",
		Model:         "small",
		InputTokens:   new(int64(12)),
		OutputTokens:  new(int64(3)),
		FinishReason:  "stop",
		Request:       `{"messages":[{"role":"system","content":"Be kind."},{"role":"user","content":"Who?"}]}`,
		Response:      `{"choices":[{"message":{"role":"assistant","content":"Me."},"finish_reason":"stop"}]}`,
		CorrelationID: "exchange-1",
		TraceID:       clientTraceID,
		SpanID:        clientSpanID,
		Metadata:      map[string]string{"team": "risk", "userid": "user-1"},
	}
	decode.Bodies(x)
	return x
}

// receivedSpan is a span with its attributes and its resource's attributes as strings.
type receivedSpan struct {
	*tracepb.Span
	attributes map[string]string
}

// fakeBackend is an http.Handler that collects spans.
type fakeBackend struct {
	t     *testing.T
	mu    sync.Mutex
	spans []receivedSpan
}

func (b *fakeBackend) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var request collectorpb.ExportTraceServiceRequest
	if err := proto.Unmarshal(body, &request); err != nil {
		b.t.Errorf("decode the request: %v", err)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	for _, resource := range request.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			for _, span := range scope.Spans {
				attributes := make(map[string]string)
				for _, attribute := range append(resource.Resource.Attributes, span.Attributes...) {
					attributes[attribute.Key] = formatValue(attribute.Value)
				}
				b.spans = append(b.spans, receivedSpan{Span: span, attributes: attributes})
			}
		}
	}
}

func formatValue(value *commonpb.AnyValue) string {
	switch typed := value.Value.(type) {
	case *commonpb.AnyValue_IntValue:
		return fmt.Sprint(typed.IntValue)
	case *commonpb.AnyValue_BoolValue:
		return fmt.Sprint(typed.BoolValue)
	case *commonpb.AnyValue_DoubleValue:
		return fmt.Sprint(typed.DoubleValue)
	case *commonpb.AnyValue_ArrayValue:
		var elements []string
		for _, element := range typed.ArrayValue.Values {
			elements = append(elements, formatValue(element))
		}
		return "[" + strings.Join(elements, " ") + "]"
	default:
		return value.GetStringValue()
	}
}

// handlerTransport calls a handler without a network, so that an exporter can run on synctest's clock.
type handlerTransport http.HandlerFunc

func (handle handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	recorder := httptest.NewRecorder()
	handle(recorder, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return recorder.Result(), nil
}

func startExporter(t *testing.T, options Options, backend http.HandlerFunc) *Exporter {
	t.Helper()
	options.Endpoint = "http://backend"
	exporter, err := newExporter(options, handlerTransport(backend))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(exporter.Close)
	return exporter
}

// exportSpans returns what a backend receives for an exchange.
func exportSpans(t *testing.T, options Options, x *table.Exchange) []receivedSpan {
	t.Helper()
	backend := &fakeBackend{t: t}
	exporter := startExporter(t, options, backend.ServeHTTP)
	exporter.Export(x)
	exporter.Close()
	return backend.spans
}

func exportSpan(t *testing.T, options Options, x *table.Exchange) receivedSpan {
	t.Helper()
	spans := exportSpans(t, options, x)
	if len(spans) != 1 {
		t.Fatalf("got %d spans, want 1", len(spans))
	}
	return spans[0]
}
