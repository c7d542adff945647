/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package contents decodes a whole body for the inference table: its messages, tools, settings and readable text. It
// builds on package payload, which detects the protocol and reads what the sidecar needs too.
//
// Everything is pure, and takes time and memory in proportion to the body. A body is untrusted and may be truncated.
// What cannot be read is skipped. Results do not alias the body.
package contents

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// maxMergedBytes limits the size of the response that is built from a stream.
const maxMergedBytes = 64 << 20

// Request decodes a request in full. It allocates up to ten times the size of the body.
func Request(d payload.Decoder, body payload.Body) payload.Payload {
	return requestDecoder{Decoder: d}.decode(body)
}

// BriefRequest is a faster [Request], which may omit Tools. All other results are unchanged.
func BriefRequest(d payload.Decoder, body payload.Body) payload.Payload {
	return requestDecoder{Decoder: d, isBrief: true}.decode(body)
}

// RequestWithoutAnswers is a [BriefRequest] that is faster for the long history of an AI agent. It may replace the
// assistant's messages and the results of tools with empty messages. The user's words are unchanged.
func RequestWithoutAnswers(d payload.Decoder, body payload.Body) payload.Payload {
	return requestDecoder{Decoder: d, isBrief: true, skipsAnswers: true}.decode(body)
}

// MessagesAfterOpening decodes a request that a [payload.HistoryCutter] has shortened. It leaves out the opening,
// because a newer question may have been removed.
func MessagesAfterOpening(d payload.Decoder, body payload.Body) []llm.Message {
	cutter := d.NewHistoryCutter(0)
	if cutter == nil {
		return nil
	}
	body.Data = jsonview.DropRepeatedKeys(body.Data)
	start, end := cutter.FindOpening(jsonview.View(body.Data))
	if end == 0 {
		return nil
	}
	body.Data = slices.Concat(body.Data[:start], body.Data[end:])
	return Request(d, body).Messages
}

// AsParsed returns a request as its server reads it: in UTF-8, and with only the last value of a repeated JSON key. It is
// for readers of a whole request. What is stored, sent, masked or redacted is the original.
func AsParsed(body payload.Body) payload.Body {
	body = body.InUTF8()
	header := body.Data
	if body.JSONBytes > 0 {
		header = header[:min(int64(len(header)), body.JSONBytes)]
	}
	if kept := jsonview.DropRepeatedKeys(header); len(kept) < len(header) {
		body.Data, body.JSONBytes = append(kept, body.Data[len(header):]...), min(body.JSONBytes, int64(len(kept)))
	}
	return body
}

type requestDecoder struct {
	payload.Decoder
	isBrief, skipsAnswers bool
	// verbatim is set to keep texts exactly as they were sent. See [Chat].
	verbatim payload.Renderer
}

func (d requestDecoder) decode(body payload.Body) payload.Payload {
	body = AsParsed(body)
	p := payload.Payload{Metadata: d.RequestMetadata(body)}
	d.decodeProtocol(body, &p)
	// The JSON of an LLM request is long, so decodeOpenAIStyle reads its user in passing.
	if d.Family() != payload.FamilyLLM || body.IsForm() {
		claims := d.RequestClaims(body)
		p.User, p.Session = claims.User.Value, claims.Session.Value
	}
	if len(p.Messages) == 0 && p.Text == "" && !p.IsWarmUp {
		decodeGeneric(body, false, &p)
	}
	return p
}

func (d requestDecoder) decodeProtocol(body payload.Body, p *payload.Payload) {
	switch protocol := d.Protocol(); {
	case protocol == payload.ProtocolGemini:
		d.decodeGemini(body, p)
	case protocol == payload.ProtocolOpenAIResponses:
		d.decodeResponsesAPI(body, p)
	case protocol == payload.ProtocolOpenAIAudio && body.IsForm():
		decodeAudioForm(body, p)
	case d.Family() == payload.FamilyLLM:
		d.decodeOpenAIStyle(body, p)
	case protocol == payload.ProtocolA2A:
		decodeA2ARequest(body, p)
	case protocol == payload.ProtocolMCP:
		decodeMCPRequest(body, p)
	case protocol == payload.ProtocolOpenInference:
		decodeInferenceRequest(d.Decoder, body, p)
	}
}

func (d requestDecoder) collectTurn(c *payload.Collector, turn gjson.Result, p *payload.Payload) {
	if tools := c.ReadTurn(d.Protocol(), turn, p); tools.Exists() {
		addTools(p, tools, gjson.Result{})
	}
}

// Response decodes a response in full. Of a stream that broke off, it returns what arrived. It allocates up to
// ten times the size of the body.
func Response(d payload.Decoder, body payload.Body) payload.Payload {
	body = body.InUTF8()
	var grpcError string
	if strings.HasPrefix(bodyparse.MediaType(body.ContentType), "application/grpc-web") {
		body.Data, grpcError = payload.CutGRPCError(body.Data)
	}
	stream := d.ReadStream(body, 0)
	p := payload.Payload{Metadata: stream.Metadata()}
	switch protocol := p.Protocol; {
	case protocol.Family() == payload.FamilyLLM:
		decodeLLMResponse(d, stream, body, &p)
	case protocol == payload.ProtocolA2A:
		decodeA2AResponse(body, &p)
	case protocol == payload.ProtocolMCP:
		decodeMCPResponse(body, &p)
	case protocol == payload.ProtocolJSONRPC:
		for frame := range bodyparse.Frames(terminated(body.Data)) {
			decodeRPCError(frame, &p)
		}
	case protocol == payload.ProtocolOpenInference:
		decodeInferenceResponse(d, body, &p)
	}
	// Skip the generic fallback for an empty LLM answer, because it would show the frames' metadata as output.
	generatesText := stream.IsRecognized && p.Operation.GeneratesText()
	isEmptyAnswer := generatesText || p.HasMedia
	switch {
	case len(p.Messages) > 0 || p.Text != "":
	case p.ErrorMessage != "" && p.IsStream:
		// transformers serve 5.23 streams a transcript as bare text, and only its error as JSON.
		p.Text = joinTextEvents(body.Data)
	case p.ErrorMessage == "" && !isEmptyAnswer:
		decodeGeneric(withoutMedia(body), p.IsStream || strings.Contains(strings.ToLower(d.Path), "stream"), &p)
	}
	if p.ResponseID == "" {
		p.ResponseID = topLevelID(body.Data, p.IsStream)
	}
	p.ErrorMessage = strutil.JoinLines(p.ErrorMessage, grpcError)
	return p
}

// topLevelID returns the field id of a JSON object, or of the first frame of a stream that has one.
func topLevelID(data []byte, isStream bool) (id string) {
	if !isStream {
		jsonview.SetID(&id, jsonview.Parse(data), "id")
		return id
	}
	for frame := range bodyparse.Frames(jsonview.View(data)) {
		jsonview.SetID(&id, frame, "id")
		if id != "" {
			break
		}
	}
	return id
}

// Merge converts a complete streamed response into the equivalent non-streaming JSON. See [payload.Stream.Merged].
func Merge(d payload.Decoder, body payload.Body) ([]byte, error) {
	return d.ReadStream(body, maxMergedBytes).Merged()
}

// IsKnownAPI reports whether the path or the bodies belong to a protocol. Token counts alone do not show that.
func IsKnownAPI(d payload.Decoder) bool {
	isGuess := d.Family() == payload.FamilyLLM && d.IsTentative()
	hasKnownShape := d.Family() != payload.FamilyGeneric && !isGuess
	return d.IsPathKnown || hasKnownShape
}

// Predicts reports whether the model returns labels, scores or forecasts. This includes classifiers, rerankers and
// forecasters that use an LLM API, and therefore belong to FamilyLLM.
func Predicts(d payload.Decoder) bool {
	borrowsLLMAPI := d.IsClassifier || d.Operation() == payload.OperationRerank ||
		d.Protocol() == payload.ProtocolKServeForecast
	return borrowsLLMAPI || d.Family() == payload.FamilyPredictive
}

// parseCopy parses a copy of data lazily. It also reads the beginning of a truncated string.
func parseCopy(data []byte) gjson.Result {
	return gjson.Parse(strings.TrimLeft(terminated(data), jsonview.LeadingSpace))
}

// terminated returns a copy of data with a double quote appended, so that gjson can read JSON that was truncated inside
// a string. In any other JSON, the extra quote is ignored.
func terminated(data []byte) string {
	return string(data) + `"`
}
