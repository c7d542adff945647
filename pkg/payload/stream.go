/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"errors"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// The errors that [Stream.Merged] returns if it cannot combine the frames into one response.
var (
	// ErrNotMergeable means that the stream is incomplete or reports an error, or that merging would lose content.
	ErrNotMergeable = errors.New("stream cannot be merged")
	// ErrTooLarge means that the merged form exceeds StreamOptions.MaxMergedBytes.
	ErrTooLarge = errors.New("merged stream exceeds the size limit")
	// ErrDiscarded means that merging was not requested, or that DiscardMerged was called.
	ErrDiscarded = errors.New("merged stream was discarded")
)

const (
	// baseFrameBytes is the size up to which a frame is buffered whole if the stream is not being merged.
	baseFrameBytes = 64 << 10
	// streamBytes is an upper bound for the memory of the Stream struct, plus its model name and error type strings.
	streamBytes = 4 << 10
)

// StreamOptions configures a Stream.
type StreamOptions struct {
	// ContentType is the response's. It only matters for a body whose shape is ambiguous, such as an empty one.
	ContentType string
	// MaxMergedBytes limits the size of the result of [Stream.Merged]. If it is 0, the Stream only collects metadata.
	MaxMergedBytes int64
}

// Stream decodes a response as it arrives: server-sent events, JSON lines, or a single JSON document. It keeps the
// metadata, the merged form and the current frame. The metadata is right at any length of the stream or of a frame.
// No result depends on how the body is split into chunks.
//
// A Stream is not safe for concurrent use.
type Stream struct {
	decoder     Decoder
	contentType string
	// protocol starts as the decoder's protocol, and changes if the first frames match a related protocol.
	protocol protocol
	// IsRecognized is true once a frame has matched the response format of the stream's protocol.
	IsRecognized bool

	splitter bodyparse.Splitter
	summary  summary
	merger   merger

	frameCount int
	// hasForeignFrame reports whether a frame was not JSON, although it was not truncated.
	hasForeignFrame bool
	// mayHideChoice is true if a frame that may contain "choices" was too large or invalid to be read in full. The
	// response must then not be reported as having no choices.
	mayHideChoice bool
	isClosed      bool
}

// NewStream returns a Stream for the response. It is cheap for any protocol, and for a body that is not a stream.
func (d Decoder) NewStream(options StreamOptions) *Stream {
	s := &Stream{decoder: d, contentType: options.ContentType}
	s.summary.isVertexAI = isVertexAIPath(d.Path)
	s.setProtocol(d.protocol)
	s.merger.maxBytes = min(options.MaxMergedBytes, math.MaxInt32/8)
	s.splitter.Consume = s.consumeFrame
	s.splitter.MaxFrameBytes = baseFrameBytes

	switch {
	case options.MaxMergedBytes <= 0:
		s.merger.fail(ErrDiscarded)
	case d.Family() != FamilyLLM && !d.isTentative:
		s.merger.fail(ErrNotMergeable)
	default:
		// Allow larger frames while merging. In OpenAI's Responses API, the last frame repeats the whole output, and JSON
		// escapes can triple its size.
		s.splitter.MaxFrameBytes += 3 * int(s.merger.maxBytes)
	}
	return s
}

func (s *Stream) setProtocol(p protocol) {
	s.protocol = p
	s.merger.protocol, _ = p.(llmProtocol)
}

// ReadStream reads a whole body without copying it. maxMergedBytes is as in [StreamOptions].
func (d Decoder) ReadStream(body Body, maxMergedBytes int64) *Stream {
	body = body.InUTF8()
	s := d.NewStream(StreamOptions{ContentType: body.ContentType, MaxMergedBytes: maxMergedBytes})
	s.splitter.MaxFrameBytes = math.MaxInt
	s.splitter.EventsOnly = s.readsOnlyEvents() && !d.MayDecode(body.Data) && !MayReportError(body.Data)
	s.splitter.Write(body.Data, true)
	s.isClosed = true
	return s
}

// Write decodes the next chunk, which it does not retain. It has no effect after Close.
func (s *Stream) Write(chunk []byte) {
	if !s.isClosed {
		s.splitter.Write(chunk, false)
	}
}

// Close decodes a last frame that lacks its line break. Call it when the body has ended, for whatever reason.
func (s *Stream) Close() {
	if !s.isClosed {
		s.splitter.Write(nil, true)
		s.isClosed = true
	}
}

// MemoryBytes returns an upper estimate of the memory that the Stream holds. It takes constant time. For text it is
// about twice the merged form plus the current frame. It never exceeds 12 times MaxMergedBytes plus 512 KiB, and is
// at most 256 KiB after DiscardMerged. Merged allocates its result in addition.
func (s *Stream) MemoryBytes() int64 {
	return streamBytes + s.summary.memoryBytes() + s.splitter.MemoryBytes() + s.merger.memoryBytes()
}

// IsMerging reports whether the frames so far could all be merged.
func (s *Stream) IsMerging() bool {
	return s.merger.err == nil
}

// DiscardMerged releases the merged form and stops merging. The Stream still collects metadata.
func (s *Stream) DiscardMerged() {
	s.merger.fail(ErrDiscarded)
	s.splitter.LowerLimit(baseFrameBytes)
}

// LowerMergedLimit lowers MaxMergedBytes. It also applies to what has been merged so far.
func (s *Stream) LowerMergedLimit(maxBytes int64) {
	if s.IsMerging() && maxBytes < s.merger.maxBytes {
		s.merger.maxBytes = maxBytes
		s.merger.template = frameTemplate{} // Its target may be among the log probabilities.
		s.merger.checkLimits()
	}
}

// Merged closes the Stream and returns the JSON response that the API gives without streaming. The error is
// ErrNotMergeable, ErrTooLarge or ErrDiscarded. Only the streams of FamilyLLM have a merged form.
func (s *Stream) Merged() ([]byte, error) {
	s.Close()
	metadata := s.Metadata()
	isWhole := metadata.IsStream && metadata.Completion == Complete && metadata.ErrorType == ""
	if !isWhole || !s.IsRecognized {
		s.merger.fail(ErrNotMergeable)
	}
	if s.merger.err == nil && !s.merger.isFinished {
		s.merger.isFinished = true
		s.merger.protocol.finishMerge(&s.merger, &s.summary)
	}
	return s.merger.encode()
}

// LacksLogProbabilities reports whether the result of Merged has lost its log probabilities to fit MaxMergedBytes.
func (s *Stream) LacksLogProbabilities() bool {
	return s.merger.dropsLogProbabilities
}

// Metadata returns the metadata of the frames so far.
func (s *Stream) Metadata() Metadata {
	metadata := Metadata{
		Protocol:  s.protocol.name(),
		Operation: s.decoder.operation,
		ErrorType: s.summary.errorType,
		IsStream:  s.isStream(),
	}
	if metadata.ErrorType == "" && s.splitter.HasErrorEvent {
		metadata.ErrorType = ErrorTypeOther
	}
	if metadata.ErrorType == "" && s.summary.badStatus != "" && s.createsResponse() {
		metadata.ErrorType = s.summary.badStatus
	}
	metadata.Completion = s.completion(metadata.IsStream)
	if !s.hasDefinedEnd() {
		return metadata
	}

	metadata.ResponseID = s.summary.responseID
	metadata.ResponseModel = s.summary.model
	metadata.LacksChoice = s.lacksChoice()
	metadata.BackgroundID = s.summary.backgroundID
	metadata.FinishReasons = s.summary.listFinishReasons(metadata.Completion)
	// Omit usage that was counted when it was generated. A background response's usage was not known then.
	if metadata.BackgroundID != "" || !s.repeatsResponse() {
		metadata.Usage = s.summary.totalUsage()
	}
	return metadata
}

// repeatsResponse reports whether the response returns what an earlier request has generated.
func (s *Stream) repeatsResponse() bool {
	d := s.decoder
	requested, isLLM := d.protocol.(llmProtocol)
	isFetched := isLLM && requested.fetchesResponse(d.Path)
	return isFetched || slices.Contains(DerenderPaths, d.Path) || d.ReturnsStoredObject(s.summary.responseID)
}

// hasDefinedEnd reports whether the protocol says how a response ends.
func (s *Stream) hasDefinedEnd() bool {
	family := s.protocol.family()
	return family == FamilyLLM || family == FamilyAIAgent
}

// IsUnknownAPI reports whether an LLM answers in a form that no decoder knows, at a path that none knows either.
func (s *Stream) IsUnknownAPI() bool {
	return s.protocol.family() == FamilyLLM && !s.IsRecognized && !s.decoder.IsPathKnown
}

func (s *Stream) hasUnknownPath() bool {
	return s.decoder.Path == ""
}

// readsOnlyEvents reports whether this response yields metadata only if it consists of server-sent events. If so, a
// plain JSON response is only checked for errors.
func (s *Stream) readsOnlyEvents() bool {
	return !s.decoder.HasMetadata() && !s.hasUnknownPath()
}

func (s *Stream) isStream() bool {
	switch {
	case s.splitter.HasEvents:
		return true
	case s.splitter.IsArray:
		return s.merger.protocol != nil && s.merger.protocol.name().traits().streamsAsArray
	case s.frameCount > 1:
		return true
	case s.frameCount == 1 && !s.summary.expectsMore:
		return false
	}
	declared := bodyparse.Declared(s.contentType)
	return declared == bodyparse.Events || declared == bodyparse.JSONLines
}

func (s *Stream) completion(isStream bool) Completion {
	switch {
	case s.splitter.IsBlank() && s.decoder.answersWithJSON():
		return Incomplete
	case !s.hasDefinedEnd():
		if s.summary.hasEnded() {
			return Complete
		}
		return CompletionUnknown
	case s.summary.isAbandoned():
		return Incomplete
	case s.summary.hasEnded():
		return Complete
	case !isStream && s.summary.expectsMore && s.IsRecognized:
		return Incomplete
	case !isStream && bodyparse.Declared(s.contentType) == bodyparse.JSONLines:
		return CompletionUnknown // More lines may follow.
	case !isStream && s.frameCount > 0 && !s.splitter.IsArrayOpen:
		return Complete
	case !isStream:
		return CompletionUnknown
	}

	// In MCP and A2A, a stream may end without a result: the client listens with GET, or is told to reconnect.
	isOpenEnded := s.decoder.Method == http.MethodGet || s.splitter.HasRetry || s.summary.isSubscription
	if isOpenEnded && s.protocol.family() == FamilyAIAgent {
		return CompletionUnknown
	}
	// Do not call a stream of unknown format incomplete: applications use their own at paths such as /api/chat.
	isEmpty := s.frameCount == 0 && !s.hasForeignFrame && !s.splitter.HasOtherText
	if s.IsRecognized || isEmpty || s.summary.errorType != "" {
		return Incomplete
	}
	return CompletionUnknown
}

func (s *Stream) consumeFrame(data string, state bodyparse.FrameState) {
	if data == "[DONE]" {
		s.summary.hasFinalEvent = true
		return
	}
	if state == bodyparse.Abridged {
		s.merger.fail(ErrTooLarge)
		s.mayHideChoice = true
	}
	if s.merger.mergeByTemplate(data) {
		s.frameCount++
		s.limitFrameBytes()
		return
	}
	if data == "" || data[0] != '{' || !jsonview.IsValid(data) {
		if abridged := abridgeNonNumbers(data); abridged != "" {
			s.merger.fail(ErrNotMergeable)
			s.consumeFrame(abridged, bodyparse.Abridged)
			return
		}
		s.mayHideChoice = s.mayHideChoice || strings.Contains(data, `"choices"`) // Python writes NaN.
		s.hasForeignFrame = s.hasForeignFrame || state != bodyparse.Unterminated
		s.merger.fail(ErrNotMergeable)
		return
	}

	frame := gjson.Parse(data)
	if !s.IsRecognized {
		s.recognize(frame)
	}
	// Ignore errors in array elements, because each concerns one input of a batch and not the whole response.
	if !s.hasDefinedEnd() && !s.splitter.IsArray && ReportsError(frame, state == bodyparse.Abridged) {
		s.summary.observeError(frame.Get("error"))
	}
	if !s.splitter.HasEvents && s.readsOnlyEvents() {
		s.merger.fail(ErrNotMergeable)
		s.limitFrameBytes()
		return
	}
	s.frameCount++
	s.protocol.observe(frame, &s.summary)
	if s.IsUnknownAPI() {
		s.summary.observeUnknownAPI(frame)
		s.endAnswer(frame)
	}
	if s.merger.accepts(data) {
		s.merger.template.reset()
		s.merger.protocol.merge(frame, &s.merger)
		if s.merger.checkLimits() && s.IsRecognized && s.merger.protocol.allowsTemplate(&s.summary) {
			s.merger.template.learn(data)
		}
	}
	s.limitFrameBytes()
}

// abridgeNonNumbers returns the abridged form of a large frame if that is valid without its NaN and Infinity, which
// Python writes into vectors, and otherwise "". The frame then has the metadata that it has if it is not buffered.
func abridgeNonNumbers(frame string) string {
	if len(frame) <= baseFrameBytes || frame[0] != '{' {
		return ""
	}
	if !strings.Contains(frame, "NaN") && !strings.Contains(frame, "Infinity") {
		return ""
	}
	var abridger jsonview.Abridger
	abridger.Write(frame)
	if abridged := jsonview.View(abridger.Bytes()); jsonview.IsValid(abridged) {
		return abridged
	}
	return ""
}

// limitFrameBytes stops buffering large frames once merging has failed.
func (s *Stream) limitFrameBytes() {
	if s.merger.err != nil && s.splitter.MaxFrameBytes != math.MaxInt {
		s.splitter.MaxFrameBytes = baseFrameBytes
	}
}

// recognize confirms or corrects the stream's protocol by the fields of a frame. A server may answer with a different
// LLM API than the path suggests, as llama.cpp does at /completions.
func (s *Stream) recognize(frame gjson.Result) {
	if s.decoder.isTentative {
		s.decoder = s.decoder.forFrame(frame, s.splitter.HasEvents)
		s.setProtocol(s.decoder.protocol)
		s.IsRecognized = !s.decoder.isTentative
		if s.IsRecognized || s.readsOnlyEvents() {
			return
		}
	}
	if s.protocol.matchResponse(frame) {
		s.IsRecognized = true
		return
	}
	if s.decoder.operation == OperationEmbeddings {
		return // These responses are large, and no other API has a shape to look for.
	}
	family := s.protocol.family()
	for _, candidate := range protocols {
		isRelated := family == FamilyLLM && candidate.family() == FamilyLLM
		isUnknown := family == FamilyGeneric && s.hasUnknownPath() && candidate.family() != FamilyLLM
		if (isRelated || isUnknown) && candidate.matchResponse(frame) {
			s.setProtocol(candidate)
			s.IsRecognized = true
			return
		}
	}
}
