/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"cmp"
	"hash/maphash"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// maxLLMExtensions is the most extensions that describe an LLM or MCP call on one event.
const maxLLMExtensions = 12

// allowedQueryPattern matches the query parameters that affect a model's behavior and do not hold secrets, such as
// API versions and response formats.
var allowedQueryPattern = regexp.MustCompile(`^(api-version|version|beta|alt|format|stream|model|task)=[\w.,:-]*$`)

// Exchange holds what the request event and the response event of one exchange have in common. It does not reference
// the http.Request, so queued events do not retain the request's headers.
type Exchange struct {
	// ID is a random UUID that the sidecar generates.
	ID string
	// Path is the request path as the client sent it, without the query, truncated to metadata.MaxValueBytes.
	Path string
	// Method is the request's HTTP method.
	Method string
	// ReceivedAt is when the request headers arrived.
	ReceivedAt time.Time
	// Sampled is true if the exchange is logged in full regardless of its outcome. Otherwise only a failure is, or
	// a candidate that matches.
	Sampled bool
	// IsCandidate is true if the exchange is not sampled, but a condition of sampling.always may yet keep it.
	IsCandidate bool
	// SamplesBodies is true if sampling costs the exchange only its bodies, and not its events.
	SamplesBodies bool
	// HasUsageEvent is true if the exchange ends with a usage event.
	HasUsageEvent bool
	// SampledRate is the number of exchanges that a sampled one represents, because of sampling and shedding. It is 0
	// without either.
	SampledRate int
	// IsShed is true if the exchange is not logged, because the sidecar is overloaded.
	IsShed bool
	// ShedGroup is the Builder.ShedGroup of an exchange that is shed.
	ShedGroup uint64
	// ShedExchanges counts the exchanges of its group that were shed just before this one. If this one fails, the count
	// is added to the failure event's sampling weight (sampledrate).
	ShedExchanges int
	// ShedEvents counts the events of its group that were shed since the previous one that was sampled and logged.
	ShedEvents int
	// HasNoRequest is true for responses on a connection that belong to no known request.
	HasNoRequest bool
	// Hops is the length of the chain of events that caused the exchange.
	Hops int
	// Chain lists a token for each sidecar whose events led to this exchange, to detect loops. It is empty if Hops is 0.
	Chain string
	// RetainedBytes is the memory that the caller keeps for the exchange until its events are built.
	RetainedBytes int64

	origin          Origin
	decoder         payload.Decoder
	isPathTruncated bool
	// rawQuery is the request's query. It is not kept if it is longer than metadata.MaxValueBytes.
	rawQuery       string
	isQueryTooLong bool
	// clientEventID is the request's Ce-Id header, if it is valid.
	clientEventID string
	// requestAttributes come from the request's headers and fields. omittedAttributes lists those that are invalid, too
	// large or unreadable, which includes all fields until Builder.Request has read them.
	requestAttributes []Attribute
	omittedAttributes []string
	// bodyAttributes has "&name=path" for those of requestAttributes that come from a field.
	bodyAttributes string
	// responseHeaders are those for attributes. All attributes from the response take responseValueBytes.
	responseHeaders    map[string]string
	responseValueBytes int
	// remainingBytes is what requestAttributes leave of the metadata size limit.
	remainingBytes int
	// maxValueBytes is an upper bound for the values of requestAttributes. Builder.Request does not change it.
	maxValueBytes int64
	// kserveMetadata is the value of the metadata attribute of the kserve profile, or empty.
	kserveMetadata string
	// mcpAttributes describe an MCP call. Builder.Request sets them, and Builder.Response repeats them.
	mcpAttributes []Attribute
	// redactedRequest is set by Builder.Request, and read by Builder.Response.
	redactedRequest redactedRequest
	// maxExtensions is an upper bound for the number of extensions of each event.
	maxExtensions int
	// bypassesSampling is set by Builder.Response for a failure that is logged in full, and for a match of a condition.
	// isKept is set for a match that was not sampled.
	bypassesSampling, isKept bool
	// heldRequest is the result of Builder.ReadHeldRequest, until the request is processed.
	heldRequest *heldRequest
	// usage is nil until a body has been read for the usage event.
	usage *usageAttributes
}

// Response is the outcome of an exchange.
type Response struct {
	Body
	// Stream is the decoder that has read the whole body as it arrived, or nil. The caller reserves its memory.
	Stream *payload.Stream
	// Status is the HTTP status code, or 0 if the model did not respond.
	Status int
	// IsHandshake is true if the response stands for a connection that is not logged per message, and whose end is not
	// observed.
	IsHandshake bool
	// GRPCStatus is the status of a call in gRPC, gRPC-Web or a Connect stream, or empty if there was none.
	GRPCStatus string
	// grpcMessage is the grpc-message that came with GRPCStatus.
	grpcMessage string
	// endFrame is nil unless the body must end with the call's status.
	endFrame *endFrameWatcher
	// FirstByteAt is when the first byte of the body arrived, or zero if none did.
	FirstByteAt time.Time
	// FirstTokenAt is when the first generated output arrived, or zero if that is unknown.
	FirstTokenAt time.Time
	// AwaitsToken is true if the body was still being watched for its first token when it ended.
	AwaitsToken bool
	// HasClientLeft is true if the client abandoned the request before the exchange had finished.
	HasClientLeft bool
	// EndedAt is when the exchange finished.
	EndedAt time.Time
	// BeforeEvent, if set, is called once the outcome is known, if the response has an event. It lets the caller first
	// send the request event of an unsampled exchange.
	BeforeEvent func()
}

// NewExchange extracts what events need from the request line and the headers of a request.
func (b *Builder) NewExchange(request *http.Request, id string, receivedAt time.Time) *Exchange {
	path := requestPath(request)
	exchange := &Exchange{
		ID:              id,
		Path:            strings.Clone(path[:min(len(path), metadata.MaxValueBytes)]),
		Method:          strings.Clone(request.Method),
		ReceivedAt:      receivedAt,
		HasUsageEvent:   b.settings.UsageEvents,
		isPathTruncated: len(path) > metadata.MaxValueBytes,
		isQueryTooLong:  len(request.URL.RawQuery) > metadata.MaxValueBytes,
	}
	exchange.redactedRequest.credentials = headerCredentials(request.Header)
	exchange.origin = b.restrictor.origin
	exchange.origin.Headers = listHeaders(request.Header)
	exchange.decoder = payload.Detect(payload.Request{
		Method: exchange.Method,
		Path:   cmp.Or(exchange.Path, "/"), // An empty path would mean that it is unknown.
		Header: request.Header,
	})
	b.sources.addHeaderAttributes(exchange, request)
	if !exchange.isQueryTooLong {
		exchange.rawQuery = strings.Clone(request.URL.RawQuery)
	}
	if eventID := request.Header.Get("Ce-Id"); metadata.IsValidEventID(eventID) {
		exchange.clientEventID = eventID
	}

	exchange.maxExtensions = baseExtensions + len(b.policy.metadataAttributes) + len(exchange.requestAttributes)
	// Count omitted attributes too. That more than covers the memory for their names in omittedattributes.
	exchange.maxExtensions += len(exchange.omittedAttributes)
	exchange.maxValueBytes = valueBytes(exchange.requestAttributes)
	if len(b.sources.fieldPaths) > 0 || len(b.sources.responseAttributes) > 0 {
		exchange.maxValueBytes += int64(exchange.remainingBytes)
		exchange.maxExtensions += len(b.sources.responseAttributes) + 1 // With bodyattributes.
	}
	if request.URL.RawQuery != "" {
		exchange.maxExtensions++ // urlquerypartial
	}
	if b.settings.isAlwaysUnpaired() || b.settings.Sampling.Percent > 0 {
		exchange.maxExtensions++ // unpaired, sampledrate or sidenotekept
	}
	if b.settings.usesKServeProfile() {
		exchange.maxExtensions += maxKServeExtensions
		encoded, isPartial := b.sources.formatKServeMetadata(request)
		exchange.kserveMetadata = encoded
		if isPartial {
			exchange.omittedAttributes = append(exchange.omittedAttributes, cloudevent.KServeMetadata)
		}
	}
	return exchange
}

// Adopt is NewExchange for a request that was recorded under other settings. It keeps what the recording has found.
func (b *Builder) Adopt(recorded *Exchange, request *http.Request) *Exchange {
	x := b.NewExchange(request, recorded.ID, recorded.ReceivedAt)
	x.decoder = recorded.decoder
	x.Sampled, x.SampledRate = recorded.Sampled, recorded.SampledRate
	x.SamplesBodies = recorded.SamplesBodies && !b.settings.usesKServeProfile()
	x.IsShed, x.ShedGroup = recorded.IsShed, recorded.ShedGroup
	x.HasNoRequest, x.Hops, x.Chain = recorded.HasNoRequest, recorded.Hops, recorded.Chain
	return x
}

// SamplingKey returns the request's value for the attribute of sampling.by, or an empty string if there is none. Of a
// traceparent it returns the trace ID, because the span ID changes from hop to hop.
func (b *Builder) SamplingKey(request *http.Request) string {
	for _, source := range b.sources.samplingSources {
		value, _ := requestValue(request, source)
		if metadata.IsValidTraceParent(value) {
			return strings.Split(value, "-")[1]
		}
		if value != "" && !strings.EqualFold(source.Header, "traceparent") { // An invalid traceparent must be ignored.
			return value
		}
	}
	return ""
}

var shedGroupSeed = maphash.MakeSeed()

// ShedGroup returns a hash of the attributes that the settings take from the headers and the baggage of a request. It
// must be called before any event is built. Settings that list others give other groups, because nothing is known about
// the values that earlier exchanges had in those.
func (b *Builder) ShedGroup(x *Exchange) uint64 {
	var hash maphash.Hash
	hash.SetSeed(shedGroupSeed)
	maphash.WriteComparable(&hash, x.kserveMetadata)
	for _, source := range b.sources.requestAttributes {
		if source.Field != "" {
			continue
		}
		maphash.WriteComparable(&hash, source)
		if i := slices.IndexFunc(x.requestAttributes, func(a Attribute) bool { return a.Name == source.Name }); i >= 0 {
			maphash.WriteComparable(&hash, x.requestAttributes[i])
		}
	}
	return hash.Sum64()
}

// IsSelected reports whether sampling leaves the exchange its events, regardless of its outcome.
func (x *Exchange) IsSelected() bool {
	return x.Sampled || x.SamplesBodies
}

// losesBodies reports whether the events have OmittedSampling. It is final once Builder.Response knows the outcome.
func (x *Exchange) losesBodies() bool {
	return x.SamplesBodies && !x.Sampled && !x.bypassesSampling
}

// DetectByBody lets the shape of the request body, which may be truncated, decide the protocol. It must not be called
// once an event of the exchange is being built.
func (x *Exchange) DetectByBody(body []byte) {
	if len(body) > 0 {
		x.decoder = x.decoder.ForRequest(nil, payload.Body{Data: body})
	}
}

// failureRate returns how many exchanges a failure or a match of a condition represents: its own, plus those dropped
// under overload just before it. It returns 0 if neither sampling nor overload applies.
func (x *Exchange) failureRate() int {
	if x.SampledRate == 0 && x.ShedExchanges == 0 {
		return 0
	}
	return 1 + x.ShedExchanges
}

// Decoder returns the decoder for the protocol of the exchange.
func (x *Exchange) Decoder() payload.Decoder {
	return x.decoder
}

// MayDecode reports whether a body may have to be parsed for attributes. head is its start, before any decompression.
func (x *Exchange) MayDecode(body *Body, head []byte) bool {
	mayHideProtocol := x.decoder.IsTentative() && body.IsCompressed()
	return x.decoder.MayDecode(head) || mayHideProtocol
}

// requestPath returns the path as the client sent it, because net/http may escape it differently. If that is not a
// valid attribute value, it returns the escaped path.
func requestPath(request *http.Request) string {
	path, _, _ := strings.Cut(request.RequestURI, "?")
	if !strings.HasPrefix(path, "/") || metadata.ValidateValue(path) != nil {
		return request.URL.EscapedPath()
	}
	return path
}

// filterQuery removes the parameters that do not match allowedQueryPattern. isPartial reports whether there were any.
func filterQuery(rawQuery string) (query string, isPartial bool) {
	if rawQuery == "" {
		return "", false
	}
	parameters := slices.DeleteFunc(strings.Split(rawQuery, "&"), func(parameter string) bool {
		isAllowed := allowedQueryPattern.MatchString(parameter)
		if !isAllowed && parameter != "" {
			isPartial = true
		}
		return !isAllowed
	})
	return strings.Join(parameters, "&"), isPartial
}

// EventOverhead returns the memory, in bytes, to reserve for the event of one of the exchange's bodies, in addition to
// its data.
func (x *Exchange) EventOverhead(body *Body) int64 {
	extensions := x.maxExtensions
	if x.Chain != "" {
		extensions++
	}
	if x.ShedEvents > 0 {
		extensions++
	}
	if body.Unsplit != "" {
		extensions += 2 // The attributes unsplit and unpaired.
	}
	if x.decoder.HasMetadata() || x.decoder.IsTentative() {
		extensions += maxLLMExtensions
	}
	return Overhead(extensions) + x.stringBytes() + x.maxValueBytes + x.RetainedBytes + body.headerBytes
}

// BuiltEventOverhead is like EventOverhead, but counts the actual extensions of e instead of an upper bound.
func (x *Exchange) BuiltEventOverhead(e *Event) int64 {
	const laterExtensions = 1 // agentsequence
	values := valueBytes(x.requestAttributes) + int64(len(x.bodyAttributes)+x.responseValueBytes)
	return Overhead(len(extensions(e))+laterExtensions) + x.stringBytes() + values
}

func (x *Exchange) stringBytes() int64 {
	stringBytes := len(x.Path) + len(x.Method) + len(x.rawQuery) + len(x.clientEventID) + len(x.Chain)
	stringBytes += len(x.kserveMetadata) + len(x.origin.Headers) + len(strings.Join(x.redactedRequest.credentials, ""))
	return int64(stringBytes)
}

func valueBytes(attributes []Attribute) (size int64) {
	for _, attribute := range attributes {
		size += int64(len(attribute.Value))
	}
	return size
}

// HasSuccessStatus reports whether the response is known to be a success without parsing its body. It is false for
// LLM and agent protocols, for event streams, and for JSON that may report an error despite a 2xx status.
func (r *Response) HasSuccessStatus(exchange *Exchange) bool {
	// Assume that a compressed body above this size is not an error, to avoid decompressing every unsampled response.
	const maxCompressedErrorBytes = 4 << 10
	isDecoded := r.Declares(bodyparse.Events) || r.Stream != nil || exchange.MayDecode(&r.Body, r.Data)
	mayHideError := r.IsCompressed() && r.Size <= maxCompressedErrorBytes
	return r.Complete && !r.hasErrorStatus() && !isDecoded && !mayHideError && !payload.MayReportError(r.Data)
}

// cancellation returns whether the client canceled a failed exchange before or during the output, as the value of the
// "cancelled" attribute. It is empty if the server ended the exchange, or had already reported an error.
func (r *Response) cancellation(decoded *payload.Metadata) string {
	hasError := r.Status >= http.StatusMultipleChoices || r.GRPCStatus != "" || decoded.ErrorType != ""
	switch {
	case !r.HasClientLeft || hasError:
		return ""
	case r.FirstByteAt.IsZero(), r.AwaitsToken && decoded.IsLLM() && decoded.IsStream:
		return cloudevent.BeforeOutput
	default:
		return cloudevent.DuringOutput
	}
}

// hasErrorStatus reports whether the HTTP or gRPC status is an error or is missing.
func (r *Response) hasErrorStatus() bool {
	if (isGRPC(r.ContentType) || r.endFrame != nil) && r.GRPCStatus != grpcStatusOK {
		return true
	}
	is2xx := r.Status >= 200 && r.Status <= 299
	return !is2xx && r.Status != http.StatusSwitchingProtocols
}
