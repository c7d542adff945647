/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"go.uber.org/zap"
	"golang.org/x/net/http/httpguts"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// Help texts of the flags that set Options.OTLP and Options.OTLPContent.
const (
	OTLPHelp = "`URL` of an OTLP/HTTP endpoint to which each exchange is exported as a span. " +
		"Set OTEL_EXPORTER_OTLP_HEADERS to authenticate"
	OTLPContentHelp = "include inputs and outputs in the spans, where every user of the tracing backend can read them"
)

const (
	// maxQueuedBytes bounds the exchanges that wait for the backend.
	maxQueuedBytes = 64 << 20
	// maxBatchBytes ends a request. OpenTelemetry's Collector takes 20 MiB.
	maxBatchBytes = 4 << 20
	// flushWithin is how long the end of the process waits for the backend.
	flushWithin = 5 * time.Second
	// exportWithin bounds one request. A backend that is busy or doesn't respond in time gets the same spans again, after
	// pauses that double up to longestExportPause. They take a minute in all.
	exportWithin       = 10 * time.Second
	firstExportPause   = 250 * time.Millisecond
	longestExportPause = 32 * time.Second
)

// busy are the statuses after which OTLP over HTTP has a client try again.
var busy = []int{http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

var errBusy = errors.New("the endpoint is overloaded or unavailable")

// backend is an OpenTelemetry backend, which gets each exchange as a span. No event waits for it: a span
// that it doesn't take is lost, and counted.
type backend struct {
	client  http.Client
	address string
	header  http.Header
	content bool
	logger  *zap.Logger
	queue   chan *Exchange
	room    *semaphore.Weighted
	stop    context.CancelFunc

	// These count spans. See SpanStats.
	total, exported, lost atomic.Uint64
}

// SpanStats counts the spans that the table has created for the OTLP endpoint since it was opened.
type SpanStats struct {
	Total    uint64
	Exported uint64
	Lost     uint64
}

// Pending returns the number of spans that are queued or being exported.
func (s SpanStats) Pending() uint64 { return s.Total - s.Exported - s.Lost }

// SpanStats returns the current counts. They are zero without Options.OTLP.
func (t *Table) SpanStats() SpanStats {
	if t.backend == nil {
		return SpanStats{}
	}
	// Total is read last, so that Pending cannot underflow.
	return SpanStats{Exported: t.backend.exported.Load(), Lost: t.backend.lost.Load(), Total: t.backend.total.Load()}
}

func newBackend(o Options) (*backend, error) {
	// People copy both: the address for all signals, and the one for traces.
	address, err := url.Parse(strings.TrimSuffix(o.OTLP, "/v1/traces"))
	if err != nil || address.Host == "" || address.Scheme != "http" && address.Scheme != "https" || address.User != nil {
		return nil, errors.New("invalid --otlp: must be an http or https URL such as http://localhost:4318. " +
			"Pass credentials in OTEL_EXPORTER_OTLP_HEADERS")
	}
	header, err := headerOf(cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_HEADERS"), os.Getenv("OTEL_EXPORTER_OTLP_HEADERS")))
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	b := &backend{
		client: http.Client{
			Timeout:   exportWithin,
			Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: egress.Dial, IdleConnTimeout: time.Minute},
			// Spans and keys are for one backend.
			CheckRedirect: func(*http.Request, []*http.Request) error {
				return errors.New("the endpoint responded with a redirect: set --otlp to the final URL")
			},
		},
		address: address.JoinPath("v1/traces").String(), header: header, content: o.OTLPContent, logger: o.Logger, stop: stop,
		queue: make(chan *Exchange, maxQueuedBytes/leastBytes), room: semaphore.NewWeighted(maxQueuedBytes),
	}
	go b.run(ctx)
	return b, nil
}

// headerOf returns the header of requests, with the fields of OpenTelemetry's variable: name=value,name=value, where values
// may be percent-encoded. The error doesn't quote them: they are keys.
func headerOf(fields string) (http.Header, error) {
	header := http.Header{"Content-Type": {"application/x-protobuf"}}
	for field := range strings.FieldsFuncSeq(strings.TrimSpace(fields), func(r rune) bool { return r == ',' }) {
		name, encoded, found := strings.Cut(field, "=")
		value, err := url.PathUnescape(encoded)
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if !found || err != nil || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, errors.New("invalid OTEL_EXPORTER_OTLP_HEADERS: must be name=value,name=value, " +
				"with %2C for a comma and %25 for a percent sign")
		}
		header.Set(name, value)
	}
	return header, nil
}

// leastBytes is what an exchange without bodies counts.
const leastBytes = 1 << 10

func sizeOf(x *Exchange) int64 {
	size := leastBytes + len(x.RequestBinary) + len(x.ResponseBinary)
	for _, long := range x.longTexts() {
		size += len(*long)
	}
	return int64(size)
}

// take queues an exchange. One of a trace that the client doesn't record would be alone in the backend.
func (b *backend) take(x *Exchange) {
	if x.TraceID != "" && x.SpanID == "" {
		return
	}
	b.total.Add(1)
	if !b.room.TryAcquire(sizeOf(x)) {
		b.lost.Add(1)
		return
	}
	b.queue <- x // There is a place for each that has room.
}

// run sends what is in the queue, until ctx is done. What comes during a request is the next one.
func (b *backend) run(ctx context.Context) {
	var batch []*trace.ResourceSpans
	var size int64
	failing := false
	for {
		select {
		case x := <-b.queue:
			batch, size = append(batch, b.spanOf(x)), size+sizeOf(x)
		case <-ctx.Done():
			return
		}
		if len(b.queue) > 0 && size < maxBatchBytes {
			continue
		}
		lost, err := b.export(ctx, batch)
		b.lost.Add(lost)
		b.exported.Add(uint64(len(batch)) - lost)
		if err != nil && !failing {
			b.logger.Error("failed to export spans; they are lost until the OTLP endpoint recovers", zap.Error(err))
		}
		failing = err != nil
		b.room.Release(size)
		batch, size = nil, 0
	}
}

// export sends spans, and returns how many of them the backend didn't take, and why. No error quotes its response, which
// may quote a span.
func (b *backend) export(ctx context.Context, spans []*trace.ResourceSpans) (lost uint64, err error) {
	all := uint64(len(spans))
	body, err := proto.Marshal(&collector.ExportTraceServiceRequest{ResourceSpans: spans})
	if err != nil {
		return all, err
	}
	for pause := firstExportPause; ; pause *= 2 {
		rejected, retryAfter, err := b.post(ctx, body)
		switch {
		case err == nil && rejected > 0:
			return min(uint64(rejected), all), errors.New("the endpoint rejected some spans: see its log")
		case err == nil:
			return 0, nil
		case !errors.Is(err, errBusy) && !os.IsTimeout(err), pause > longestExportPause:
			return all, err
		}
		pause = min(max(pause, retryAfter), longestExportPause)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return all, ctx.Err()
		}
	}
}

// post sends one request. Rejected is the number of spans that a backend leaves out in spite of a success, and retryAfter
// how long one that is busy asks to be left alone.
func (b *backend) post(ctx context.Context, body []byte) (rejected int64, retryAfter time.Duration, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, b.address, bytes.NewReader(body))
	if err != nil {
		return 0, 0, err
	}
	request.Header = b.header
	response, err := b.client.Do(request)
	if err != nil {
		return 0, 0, err
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if slices.Contains(busy, response.StatusCode) {
		seconds, _ := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 16)
		return 0, time.Duration(seconds) * time.Second, errBusy
	}
	if response.StatusCode/100 != 2 {
		return 0, 0, errors.New("the endpoint responded with status " + strconv.Itoa(response.StatusCode) +
			": check --otlp and the credentials in OTEL_EXPORTER_OTLP_HEADERS")
	}
	var result collector.ExportTraceServiceResponse
	_ = proto.Unmarshal(text, &result) // Some backends respond in JSON.
	return result.GetPartialSuccess().GetRejectedSpans(), 0, nil
}

// close sends what is in the queue, if that doesn't take long.
func (b *backend) close() {
	ctx, cancel := context.WithTimeout(context.Background(), flushWithin)
	defer cancel()
	defer b.stop()
	if b.room.Acquire(ctx, maxQueuedBytes) != nil {
		b.logger.Error("timed out exporting spans at shutdown; the remaining spans are lost")
		return
	}
	b.room.Release(maxQueuedBytes) // A table may be closed twice.
}

// spanOf returns the span of an exchange: that of the server, below the client's.
func (b *backend) spanOf(x *Exchange) *trace.ResourceSpans {
	start := uint64(x.Time.Time().UnixNano())
	span := &trace.Span{
		Name: cmp.Or(x.Path, x.Service), Kind: trace.Span_SPAN_KIND_SERVER, Attributes: attributesOf(x),
		TraceId: randomID(16), SpanId: randomID(8), StartTimeUnixNano: start, EndTimeUnixNano: start,
	}
	// Without a client's span, this one begins a trace.
	if traceID, client := parseID(x.TraceID, 16), parseID(x.SpanID, 8); traceID != nil && client != nil {
		span.TraceId, span.ParentSpanId = traceID, client
	}
	if operation := string(payload.ForPath(x.Path).Operation()); operation != "" {
		span.Name = strings.TrimSpace(operation + " " + x.RequestModel)
	}
	if b.content {
		span.Attributes = append(span.Attributes, contentOf(x)...)
	}
	if x.Failed != nil && *x.Failed {
		span.Status = &trace.Status{Code: trace.Status_STATUS_CODE_ERROR}
	}
	if x.DurationMS != nil {
		span.EndTimeUnixNano += uint64(time.Duration(*x.DurationMS) * time.Millisecond)
	}
	var service attributes
	service.text("service.name", x.Service)
	service.text("k8s.namespace.name", x.Namespace)
	return &trace.ResourceSpans{
		Resource:   &resource.Resource{Attributes: service},
		ScopeSpans: []*trace.ScopeSpans{{Scope: &common.InstrumentationScope{Name: "github.com/sidenote-dev/sidenote"}, Spans: []*trace.Span{span}}},
	}
}

func randomID(length int) []byte {
	id := make([]byte, length)
	_, _ = rand.Read(id) // It never fails.
	return id
}

// parseID returns the ID of a trace or a span, or nil if the text is none. One of zeros alone is invalid.
func parseID(text string, length int) []byte {
	if id, err := hex.DecodeString(text); err == nil && len(id) == length && strings.Trim(text, "0") != "" {
		return id
	}
	return nil
}

// attributes are those of a span. What is unknown is left out.
type attributes []*common.KeyValue

func (a *attributes) add(name string, value *common.AnyValue) {
	*a = append(*a, &common.KeyValue{Key: name, Value: value})
}

func (a *attributes) text(name, value string) {
	if value != "" {
		a.add(name, textValue(value))
	}
}

func (a *attributes) number(name string, value *int64) {
	if value != nil {
		a.add(name, &common.AnyValue{Value: &common.AnyValue_IntValue{IntValue: *value}})
	}
}

// textValue makes a text valid: one that isn't UTF-8 would cost all spans of its request.
func textValue(text string) *common.AnyValue {
	return &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: strings.ToValidUTF8(text, "\uFFFD")}}
}

// attributesOf names what is known of an exchange as the conventions do. What is Sidenote's own has the name
// that it has in the events.
func attributesOf(x *Exchange) (a attributes) {
	a.text("gen_ai.operation.name", string(payload.ForPath(x.Path).Operation()))
	a.text("gen_ai.request.model", x.RequestModel)
	a.number("gen_ai.usage.input_tokens", x.InputTokens)
	a.number("gen_ai.usage.cache_read.input_tokens", x.CachedTokens)
	a.number("gen_ai.usage.cache_creation.input_tokens", x.CacheWriteTokens)
	a.number("gen_ai.usage.output_tokens", x.OutputTokens)
	a.number("gen_ai.usage.reasoning.output_tokens", x.ReasoningTokens)
	if x.FinishReason != "" {
		reasons := new(common.ArrayValue)
		for reason := range strings.SplitSeq(x.FinishReason, ",") {
			reasons.Values = append(reasons.Values, textValue(reason))
		}
		a.add("gen_ai.response.finish_reasons", &common.AnyValue{Value: &common.AnyValue_ArrayValue{ArrayValue: reasons}})
	}
	if x.FirstChunkMS != nil {
		a.add("gen_ai.response.time_to_first_chunk", &common.AnyValue{Value: &common.AnyValue_DoubleValue{DoubleValue: float64(*x.FirstChunkMS) / 1000}})
	}
	a.text("user.id", x.User)
	a.text("session.id", x.Session)
	a.text("url.path", x.Path)
	if x.Status != 0 {
		a.number("http.response.status_code", &x.Status)
	}
	switch {
	case x.Failed == nil:
	case !*x.Failed:
		isPredictive := x.RequestModel == "" && payload.ForPath(x.Path).Family() == payload.FamilyPredictive
		if !isPredictive {
			a.text("gen_ai.response.model", x.Model)
		}
	case x.Status >= 400:
		a.text("error.type", cmp.Or(x.ErrorType, strconv.FormatInt(x.Status, 10)))
	default:
		a.text("error.type", cmp.Or(x.ErrorType, "_OTHER"))
	}
	a.text("sidenote.correlationid", x.CorrelationID)
	for name, value := range x.Metadata {
		a.text("sidenote."+name, value)
	}
	return a
}

// contentOf returns what was asked and answered. The conventions have names for language models only. Those for
// others are OpenInference's, which Langfuse and Phoenix read.
func contentOf(x *Exchange) (a attributes) {
	decoder := x.Decoder()
	asked := decoder.DecodeRequest(x.RequestBody()).Messages
	if len(asked) == 0 || decoder.Family() == payload.FamilyAgent {
		a.text("input.value", x.Input)
		a.text("output.value", x.Output)
		return a
	}
	a.text("gen_ai.input.messages", messagesOf("", asked...))
	if x.Output != "" {
		output := payload.Message{Role: payload.RoleAssistant, Parts: []payload.Part{{Text: x.Output}}}
		a.text("gen_ai.output.messages", messagesOf(cmp.Or(x.FinishReason, "error"), output))
	}
	return a
}

// messagesOf returns messages as the conventions have them. Only an answer has a reason why it ended.
func messagesOf(finishReason string, messages ...payload.Message) string {
	var written []map[string]any
	for _, m := range messages {
		one := map[string]any{"role": m.Role, "parts": []any{map[string]string{"type": "text", "content": m.Text()}}}
		if finishReason != "" {
			one["finish_reason"] = finishReason
		}
		written = append(written, one)
	}
	encoded, _ := json.Marshal(written)
	return string(encoded)
}
