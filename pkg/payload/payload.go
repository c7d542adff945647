/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"iter"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// Protocol names a decoder, and its directory in testdata. Each decoder's file defines its constant.
type Protocol string

// Family is a group of protocols.
type Family int

// The families of protocols.
const (
	FamilyGeneric Family = iota
	FamilyLLM
	FamilyAIAgent
	FamilyPredictive
)

// Operation is a value of OpenTelemetry's gen_ai.operation.name.
type Operation string

// The operations of language models.
const (
	OperationNone           Operation = ""
	OperationChat           Operation = "chat"
	OperationTextCompletion Operation = "text_completion"
	OperationEmbeddings     Operation = "embeddings"
	OperationRerank         Operation = "rerank"
	OperationTranscription  Operation = "transcription"
)

// GeneratesText reports whether the model answers with a text or with calls of tools.
func (o Operation) GeneratesText() bool {
	return o == OperationChat || o == OperationTextCompletion
}

// Completion says whether a response reached the end that its protocol defines.
type Completion int

const (
	// CompletionUnknown means that the body does not show whether the response is complete. Callers must go by how
	// the HTTP response ended.
	CompletionUnknown Completion = iota
	// Complete means that the whole output is there, even if the connection broke afterwards. Usage may still follow.
	Complete
	// Incomplete means that the server abandoned the answer, that the body lacks its JSON, or that a stream ended without
	// its final event and without a finish reason after its last text.
	Incomplete
)

// Error types and finish reasons that do not come from a server.
const (
	// ErrorTypeOther is OpenTelemetry's error.type for an error without a type or code.
	ErrorTypeOther = "_OTHER"
	// ErrorTypeIncomplete is the error type of a response that ends early or lacks choices without reporting an error.
	ErrorTypeIncomplete = "incomplete"
	// ErrorTypeTool is an MCP result with isError.
	ErrorTypeTool = "tool_error"
	// FinishReasonInputRequired is an MCP call or an A2A task that waits for input.
	FinishReasonInputRequired = "input_required"
)

// Usage holds token counts, normalized across servers. A count is 0 if it was not reported.
type Usage struct {
	// InputTokens includes CachedTokens, which were read from a cache, and CacheWriteTokens. These two can overlap.
	InputTokens, CachedTokens, CacheWriteTokens int64
	// OutputTokens includes ReasoningTokens.
	OutputTokens, ReasoningTokens int64
}

// Metadata describes a body, without its content or the user's identity. A field is zero if the body omits it. Strings
// are at most 1 KiB, and are otherwise not validated.
type Metadata struct {
	Protocol  Protocol
	Operation Operation
	// RequestModel is the model that the body or the path asks for. ResponseModel is the one that answered.
	RequestModel, ResponseModel string
	// ResponseID is the ID that the model server gave its response. A [Stream] reports it only for LLMs. A fully
	// decoded [Payload] has it for any body with a top-level ID.
	ResponseID string
	// MCPMethod is the method of an MCP request, and ToolName the tool of a tools/call.
	MCPMethod, ToolName string

	Usage Usage
	// FinishReasons has one entry per finished choice. In an Incomplete response, an unfinished choice has "error".
	FinishReasons []string
	// ErrorType is the type or code of an error in the body. The HTTP status may still be 200.
	ErrorType  string
	Completion Completion
	// LacksChoice reports that a chat completion has no choice, as when a gateway answers with its own error.
	LacksChoice bool
	// IsStream reports whether the response consists of frames.
	IsStream bool
	// BackgroundID is the ID of a response generated in the background. Polls with the same ID repeat the same usage.
	BackgroundID string
	// IsModelInMessage reports that RequestModel comes from a gRPC message.
	IsModelInMessage bool
}

// Failure returns the error type of a response that failed according to its body, or "". Call it when the server has
// ended the body: a stream that is still running, or that the client left, is Incomplete too.
func (m Metadata) Failure() string {
	if m.ErrorType == "" && (m.Completion == Incomplete || m.LacksChoice) {
		return ErrorTypeIncomplete
	}
	return m.ErrorType
}

// IsLLM reports whether the body is of FamilyLLM. It may lack an Operation, as the response of a classifier does.
func (m Metadata) IsLLM() bool {
	return m.Operation != OperationNone || m.Protocol.Family() == FamilyLLM
}

// Attributes yields the names and values of the event attributes that are set. It omits the model names and the error
// type unless IsLLM is true. The exception is a request's model that does not come from the path.
func (m Metadata) Attributes() iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		isLLM := m.IsLLM()
		isModelInBody := m.Protocol == ProtocolGeneric || m.Protocol == ProtocolMLflow || m.IsModelInMessage
		attributes := [...]struct {
			name, value string
			applies     bool
		}{
			{cloudevent.GenAIOperation, string(m.Operation), isLLM},
			{cloudevent.GenAIRequestModel, m.RequestModel, isLLM || isModelInBody},
			{cloudevent.GenAIResponseModel, m.ResponseModel, isLLM},
			{cloudevent.GenAIFinishReasons, strings.Join(m.FinishReasons, ","), true},
			{cloudevent.GenAIInputTokens, formatCount(m.Usage.InputTokens), isLLM},
			{cloudevent.GenAICachedTokens, formatCount(m.Usage.CachedTokens), isLLM},
			{cloudevent.GenAICacheWriteTokens, formatCount(m.Usage.CacheWriteTokens), isLLM},
			{cloudevent.GenAIOutputTokens, formatCount(m.Usage.OutputTokens), isLLM},
			{cloudevent.GenAIReasoningTokens, formatCount(m.Usage.ReasoningTokens), isLLM},
			{cloudevent.GenAIErrorType, m.ErrorType, isLLM},
			{cloudevent.MCPMethod, m.MCPMethod, true},
			{cloudevent.GenAITool, m.ToolName, true},
		}
		for _, attribute := range attributes {
			if attribute.applies && attribute.value != "" && !yield(attribute.name, attribute.value) {
				return
			}
		}
	}
}

func formatCount(count int64) string {
	if count == 0 {
		return ""
	}
	return strconv.FormatInt(count, 10)
}

// Identity is what a body claims about its origin. It must never decide access. Each value is at most 1 KiB.
type Identity struct {
	User, Session string
	// TraceID is 32 lower-case hex digits.
	TraceID string
	// SpanID is the 16 hex digits of the client's span. It is empty if the trace is not sampled.
	SpanID string
}

// Payload is a decoded request or response. Its texts are valid UTF-8.
type Payload struct {
	Metadata
	Identity
	// PreviousResponseID is the response that a request continues.
	PreviousResponseID string
	// ItemIDs are the IDs of the first 16 items of a response, by which a later request can refer to them.
	ItemIDs []string
	// ServerConversationID names the history that the server keeps, and that a request continues.
	ServerConversationID string
	// IsWarmUp reports that a request asks for no output. The server keeps its messages for a request that continues it.
	IsWarmUp bool

	// Messages is what the model reads, in order, or one message per choice of a response.
	Messages []llm.Message
	// HasMedia reports that a response has audio or an image, whose data is not in Messages.
	HasMedia bool
	// TokenIDs counts the token IDs that a response has before any text. They are not in Messages either.
	TokenIDs int64
	// ErrorMessage is the text of an error in a response of FamilyLLM or FamilyAIAgent, or among gRPC messages.
	ErrorMessage string
	// Tools are the tools that a request offers, and Parameters its other settings, sorted by name.
	Tools      []llm.Tool
	Parameters []llm.Parameter

	// Text is the readable form of a body without messages. Binary tensors are shown as JSON. Except for the joined
	// frames of a stream, it has at most 64 KiB.
	Text string
	// SearchText has the strings that a search of the raw body can miss, in full, one per line: the elements of
	// binary BYTES tensors, the fields of a form, the strings within other binary data, and unknown fields that a
	// stream divides over its frames.
	SearchText string
	// Truncated reports whether messages or Text were cut to a limit of this package.
	Truncated bool
}
