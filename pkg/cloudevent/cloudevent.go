/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package cloudevent is the contract between Sidenote and its subscribers: the types of the events, and the names and
// [Properties] of their attributes. docs/reference/events.md has the details. Every attribute value is a string.
//
// The package imports only the standard library.
package cloudevent

import "strings"

// The type of an event is a prefix and a kind. KServe's format has only requests and responses.
const (
	TypePrefix       = "io.kubeflow.serving.inference."
	KServeTypePrefix = "org.kubeflow.serving.inference."
)

// The kinds of events. An exchange gives a request, and then a response or a failure. A usage event can follow.
const (
	KindRequest  = "request"
	KindResponse = "response"
	KindFailure  = "failure"
	KindUsage    = "usage"
	KindReport   = "report"
	KindDrift    = "drift"
	KindScore    = "score"
	KindExchange = "exchange"
)

// The types of events in Sidenote's format.
const (
	TypeRequest  = TypePrefix + KindRequest
	TypeResponse = TypePrefix + KindResponse
	TypeFailure  = TypePrefix + KindFailure
	TypeUsage    = TypePrefix + KindUsage
	TypeReport   = TypePrefix + KindReport
	TypeDrift    = TypePrefix + KindDrift
	TypeScore    = TypePrefix + KindScore
	TypeExchange = TypePrefix + KindExchange
)

// Kind returns what follows either prefix in the type of an event, or "" for a type with neither.
func Kind(eventType string) string {
	for _, prefix := range []string{TypePrefix, KServeTypePrefix} {
		if kind, hasPrefix := strings.CutPrefix(eventType, prefix); hasPrefix {
			return kind
		}
	}
	return ""
}

// The context attributes of CloudEvents.
const (
	ID              = "id"              // Unique, and unchanged when the event is retried.
	Source          = "source"          // The name of the model's Knative Service.
	Type            = "type"            // TypePrefix and a kind.
	Time            = "time"            // When the request arrived, or when the response ended.
	Subject         = "subject"         // The request path.
	DataContentType = "datacontenttype" // The Content-Type of the body.
)

// The extensions that identify the model, the sidecar and the exchange.
const (
	InferenceServiceName = "inferenceservicename" // The model's InferenceService.
	Namespace            = "namespace"            // The model's namespace.
	Component            = "component"            // predictor, transformer or explainer.
	Revision             = "revision"             // The Knative Revision.
	AgentInstance        = "agentinstance"        // A random ID for one run of a sidecar.
	AgentSequence        = "agentsequence"        // The event's number in that run. A gap is a lost event.
	UsageSequence        = "sidenotesequence"     // Like AgentSequence, for the usage events, which have their own series.
	Unconfirmed          = "sidenoteunconfirmed"  // "true" if the metadata of a usage event may be outdated.
	AgentHops            = "agenthops"            // The length of the chain of events that caused the request.
	AgentChain           = "agentchain"           // A token for each sidecar in that chain.
	CorrelationID        = "correlationid"        // Shared by the events of an exchange.
	SampledRate          = "sampledrate"          // The number of exchanges that the event represents.
	ShedEvents           = "shedevents"           // The number of earlier gaps for which SampledRate makes up.
	Kept                 = "sidenotekept"         // "true" if only a condition of sampling.always has kept the bodies.
	Unpaired             = "unpaired"             // "true" if the exchange has no other event.
	Unsplit              = "unsplit"              // Why a connection's messages were not logged one by one.
	EncodedAttributes    = "encodedattributes"    // The values that are unsafe in a header, as a URL query.
	OmittedAttributes    = "omittedattributes"    // The attributes that were too large, invalid or unreadable.
)

// The extensions that describe the request.
const (
	HTTPMethod        = "httpmethod"        // The request's method.
	URLQuery          = "urlquery"          // The query parameters that cannot be secrets.
	URLQueryPartial   = "urlquerypartial"   // "true" if other parameters were dropped.
	RequestID         = "requestid"         // The X-Request-Id header.
	ClientRequestID   = "clientrequestid"   // The X-Client-Request-Id header.
	TraceParent       = "traceparent"       // The traceparent header.
	ClientTraceParent = "clienttraceparent" // A copy, because the RabbitMQ Broker drops TraceParent.
	DerivedFrom       = "derivedfrom"       // The CorrelationID that a replay or a judge copies.
	UserID            = "userid"            // The end user.
	SessionID         = "sessionid"         // The user's session.
	ThreadID          = "threadid"          // One history within a session, such as a sub-agent's.
	ParentThreadID    = "parentthreadid"    // The ThreadID or SessionID of a sub-agent's caller.
	BodyAttributes    = "bodyattributes"    // The attributes from a body: userid=metadata.user_id.

	BodyUserID    = "sidenotebodyuser"    // An omitted body's user, if the logger defines UserID, and that has no value.
	BodySessionID = "sidenotebodysession" // Likewise for SessionID.
)

// The extensions that describe the outcome.
const (
	StatusCode = "statuscode" // The HTTP status. It is absent without a response.
	GRPCStatus = "grpcstatus" // The gRPC status.
	DurationMS = "durationms" // The latency in milliseconds. A handshake has none.
	EndedBy    = "endedby"    // EndedByClient or EndedByServer.
	Cancelled  = "cancelled"  // With EndedByClient: BeforeOutput or DuringOutput.

	Tokens    = "sidenotetokens"    // Usage.Tokens.
	Auxiliary = "sidenoteauxiliary" // "true" for Usage.Auxiliary.
)

// The extensions that describe the data.
const (
	Omitted            = "omitted"            // Why the event lacks its body, or a part of it.
	Partial            = "partial"            // "true" if the data is a truncated body.
	BodyBytes          = "bodybytes"          // With Omitted, Partial or redacted data: the size of the original body.
	Redacted           = "sidenoteredacted"   // What redaction has changed, separated by commas: RedactedData, and attributes.
	Pseudonyms         = "sidenotepseudonyms" // Likewise, what keyed pseudonyms have replaced.
	EmptyBody          = "emptybody"          // "true" if there was no body, unlike in a subscriber's echo.
	Merged             = "merged"             // Why a stream was merged although its frames were requested.
	InferenceHeaderLen = "inferenceheaderlen" // The bytes of JSON that precede binary tensors.
)

// ResponseFieldPrefix precedes the path of a response's field in BodyAttributes. No valid path begins with it.
const ResponseFieldPrefix = "~response."

// RedactedData stands for the event's data in the attribute Redacted.
const RedactedData = "data"

// FeatureNames is the attribute with which an owner names the features of a model, separated by commas.
const FeatureNames = "featurenames"

// The extensions of LLM and MCP calls. They follow OpenTelemetry's gen_ai conventions.
const (
	GenAIOperation        = "genaioperation"       // Such as chat or embeddings.
	GenAIRequestModel     = "genairequestmodel"    // The model that the client asked for.
	GenAIResponseModel    = "genairesponsemodel"   // The model that answered.
	GenAIResponseID       = "genairesponseid"      // With Omitted: the ID of the response.
	GenAIInputTokens      = "genaiinputtokens"     // Includes the two counts of the cache.
	GenAICachedTokens     = "genaicachedtokens"    // Input tokens that were read from a cache.
	GenAICacheWriteTokens = "genaicachewrites"     // Input tokens that were written to a cache.
	GenAIOutputTokens     = "genaioutputtokens"    // Includes the reasoning tokens.
	GenAIReasoningTokens  = "genaireasoningtokens" // Output tokens that were spent on reasoning.
	GenAIFinishReasons    = "genaifinishreasons"   // One for each choice, separated by commas.
	GenAIFirstChunkMS     = "genaifirstchunkms"    // Milliseconds until the first byte of a stream.
	GenAIFirstTokenMS     = "genaifirsttokenms"    // Milliseconds until its first generated output.
	GenAIErrorType        = "genaierrortype"       // The type or code of an error in the body.
	GenAITool             = "genaitool"            // The tool of an MCP call.
	MCPMethod             = "mcpmethod"            // The method of an MCP call.
)

// The extensions that only KServe's format has.
const (
	RecordedTime      = "recordedtime" // A copy of Time.
	KServeMetadata    = "metadata"     // The logged request headers, as JSON.
	KServeAnnotations = "annotations"  // The owner's annotations, as JSON.
)

// The values of EndedBy and Cancelled.
const (
	EndedByClient = "client" // The client, or a proxy in front of the sidecar, has abandoned the request.
	EndedByServer = "server" // Any other failure.

	BeforeOutput = "before_output" // The client had no token of an LLM's stream, or no byte of another body.
	DuringOutput = "during_output"
)
