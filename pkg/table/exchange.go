/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"

	"github.com/sidenote-dev/sidenote/pkg/llm"
)

// Exchange is a row of the table: a request and what came of it. What no event said is NULL in
// a file: an empty text, a nil pointer, or a status of 0.
type Exchange struct {
	// Time is when the request arrived at the agent. KServe's logger gives the time at which it
	// sent the event.
	Time Micros `parquet:"time,timestamp(microsecond),delta" json:"time"`
	// DurationMS and FirstChunkMS are the milliseconds until the end of the response, and until
	// the first chunk of a stream.
	DurationMS   *int64 `parquet:"duration_ms,optional" json:"duration_ms,omitempty"`
	FirstChunkMS *int64 `parquet:"first_chunk_ms,optional" json:"first_chunk_ms,omitempty"`
	Status       int64  `parquet:"status,optional,dict" json:"status,omitempty"`
	GRPCStatus   *int64 `parquet:"grpc_status,optional,dict" json:"grpc_status,omitempty"`
	// Failed says that there is no usable response, whatever its status is.
	Failed *bool `parquet:"failed,optional" json:"failed,omitempty"`
	// Method, Path and Query are those of the request. Of the query it is what the agent sends.
	Method string `parquet:"method,optional,dict" json:"method,omitempty"`
	Path   string `parquet:"path,optional,dict" json:"path,omitempty"`
	Query  string `parquet:"query,optional,dict" json:"query,omitempty"`

	// Service is the InferenceService, or else the Knative Service.
	Namespace string `parquet:"namespace,optional,dict" json:"namespace,omitempty"`
	Service   string `parquet:"service,optional,dict" json:"service,omitempty"`
	// Source is the Knative Service, or the address that KServe's logger gives.
	Source    string `parquet:"source,optional,dict" json:"source,omitempty"`
	Component string `parquet:"component,optional,dict" json:"component,omitempty"`
	Revision  string `parquet:"revision,optional,dict" json:"revision,omitempty"`
	// User and Session are in Metadata, too.
	User    string `parquet:"user_id,optional,dict" json:"user_id,omitempty"`
	Session string `parquet:"session_id,optional,dict" json:"session_id,omitempty"`

	// Model is the one that answered, or else the one that was asked for.
	Model        string `parquet:"model,optional,dict" json:"model,omitempty"`
	RequestModel string `parquet:"request_model,optional,dict" json:"request_model,omitempty"`
	// InputTokens include CachedTokens, and OutputTokens include ReasoningTokens.
	InputTokens     *int64 `parquet:"input_tokens,optional" json:"input_tokens,omitempty"`
	CachedTokens    *int64 `parquet:"cached_tokens,optional" json:"cached_tokens,omitempty"`
	OutputTokens    *int64 `parquet:"output_tokens,optional" json:"output_tokens,omitempty"`
	ReasoningTokens *int64 `parquet:"reasoning_tokens,optional" json:"reasoning_tokens,omitempty"`
	FinishReason    string `parquet:"finish_reason,optional,dict" json:"finish_reason,omitempty"`
	ErrorType       string `parquet:"error_type,optional,dict" json:"error_type,omitempty"`

	// Input and Output are what a person reads of the bodies: the last question of a conversation, and the whole
	// answer. Of another model's they are the texts of the bodies, up to maxTextBytes.
	Input  string `parquet:"input,optional" json:"input,omitempty"`
	Output string `parquet:"output,optional" json:"output,omitempty"`
	// Context is what else a language model was told: its instructions and tools, and the earlier messages. Reasoning is how it
	// came to its answer.
	Context   string `parquet:"context,optional" json:"context,omitempty"`
	Reasoning string `parquet:"reasoning,optional" json:"reasoning,omitempty"`

	// Request is the body if it is text, and RequestBinary if it isn't. Omitted says why there
	// is none.
	Request        string `parquet:"request,optional" json:"request,omitempty"`
	RequestBinary  []byte `parquet:"request_binary,optional" json:"request_binary,omitempty"`
	RequestType    string `parquet:"request_type,optional,dict" json:"request_type,omitempty"`
	RequestBytes   *int64 `parquet:"request_bytes,optional" json:"request_bytes,omitempty"`
	RequestOmitted string `parquet:"request_omitted,optional,dict" json:"request_omitted,omitempty"`
	// RequestJSONBytes is the length of the JSON in front of binary tensors, as in Inference-Header-Content-Length.
	RequestJSONBytes *int64 `parquet:"request_json_bytes,optional" json:"request_json_bytes,omitempty"`

	Response          string `parquet:"response,optional" json:"response,omitempty"`
	ResponseBinary    []byte `parquet:"response_binary,optional" json:"response_binary,omitempty"`
	ResponseType      string `parquet:"response_type,optional,dict" json:"response_type,omitempty"`
	ResponseBytes     *int64 `parquet:"response_bytes,optional" json:"response_bytes,omitempty"`
	ResponseOmitted   string `parquet:"response_omitted,optional,dict" json:"response_omitted,omitempty"`
	ResponseJSONBytes *int64 `parquet:"response_json_bytes,optional" json:"response_json_bytes,omitempty"`

	// RequestID is the client's own (X-Request-Id), and CorrelationID that of both events.
	RequestID     string `parquet:"request_id,optional" json:"request_id,omitempty"`
	CorrelationID string `parquet:"correlation_id,optional" json:"correlation_id,omitempty"`
	// ResponseID is the first id in the response. Language models give one, and the Open Inference Protocol has the client's.
	ResponseID string `parquet:"response_id,optional" json:"response_id,omitempty"`
	TraceID    string `parquet:"trace_id,optional" json:"trace_id,omitempty"`
	// SpanID is the client's span, if the client records its trace.
	SpanID string `parquet:"span_id,optional" json:"span_id,omitempty"`
	// SampledRate is how many exchanges this one stands for.
	SampledRate *int64 `parquet:"sampled_rate,optional,dict" json:"sampled_rate,omitempty"`
	// Agent is one start of an agent, which numbers its events.
	Agent            string `parquet:"agent,optional,dict" json:"agent,omitempty"`
	RequestSequence  int64  `parquet:"request_sequence,optional,delta" json:"request_sequence,omitempty"`
	ResponseSequence int64  `parquet:"response_sequence,optional,delta" json:"response_sequence,omitempty"`

	// Outcome is what sidenote replay says of the answer. In a table's own rows it is NULL.
	Outcome string `parquet:"outcome,optional,dict" json:"outcome,omitempty"`

	// Metadata are the attributes that the model's owner chose. They are the last column: Telegraf moves what follows a map.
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
	return []*string{&x.Input, &x.Output, &x.Context, &x.Reasoning, &x.Request, &x.Response}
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
		bodies = append(bodies, make([][]byte, 8)...) // A row may be older than the texts.
		x.Request, x.RequestBinary, x.Response, x.ResponseBinary = string(bodies[0]), bodies[1], string(bodies[2]), bodies[3]
		x.Input, x.Output, x.Context, x.Reasoning = string(bodies[4]), string(bodies[5]), string(bodies[6]), string(bodies[7])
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
	return &joined
}

// firstID finds an id in JSON.
var firstID = regexp.MustCompile(`"id"\s*:\s*"([^"\\]+)"`)

// ReadTexts makes the texts that a person reads, of what the bodies are now.
func (x *Exchange) ReadTexts() {
	x.ReadOutput()
	x.Input = ""
	conversation := x.asked()
	if len(conversation) == 0 {
		x.Input = plain(cmp.Or(tensorsIn(x.Path, x.Request, x.RequestBinary, true), x.Request))
	}
	var context []string
	for _, m := range slices.Backward(conversation) {
		if m.Role == "user" && x.Input == "" {
			x.Input = m.Text
		} else {
			context = append(context, m.Role+": "+m.Text)
		}
	}
	slices.Reverse(context)
	x.Context = strings.Join(context, "\n\n")
}

// ReadOutput makes the answer that a person reads, of what the response is now.
func (x *Exchange) ReadOutput() {
	if text := tensorsIn(x.Path, x.Response, x.ResponseBinary, false); text != "" {
		x.Output = plain(text)
		return
	}
	if x.Response == "" {
		return
	}
	if x.Output, x.Reasoning = llm.AnswerAndReasoning(x.Path, []byte(x.Response)); x.Output == "" && x.Reasoning == "" {
		isStream := strings.Contains(strings.ToLower(x.Path), "stream") || strings.HasPrefix(x.ResponseType, "text/event-stream") || strings.HasPrefix(x.Response, "data:")
		if isStream {
			x.Output = llm.Frames([]byte(x.Response))
		}
		x.Output = cmp.Or(x.Output, plain(x.Response))
	}
	if id := firstID.FindStringSubmatch(x.Response[:min(len(x.Response), 1<<10)]); id != nil {
		x.ResponseID = id[1]
	}
}

// plain returns the text of a body that isn't a language model's.
func plain(body string) string {
	return strings.ToValidUTF8(unescaped(body[:min(len(body), maxTextBytes)]), "")
}

// asked returns what a language model was told, and nothing for any other.
func (x *Exchange) asked() []llm.Message {
	if x.Request == "" {
		return llm.Conversation(x.Path, x.RequestBinary) // A form with a recording of speech has texts, too.
	}
	return llm.Conversation(x.Path, []byte(x.Request))
}

// Conversation returns what was said in an exchange with a language model, the answer last, and nothing for any other.
func (x *Exchange) Conversation() []llm.Message {
	messages := x.asked()
	if len(messages) > 0 && x.Output != "" {
		messages = append(messages, llm.Message{Role: "assistant", Text: x.Output})
	}
	return messages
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
