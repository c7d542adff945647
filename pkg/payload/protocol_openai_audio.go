/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"
)

// ProtocolOpenAIAudio is OpenAI's transcription and speech.
const ProtocolOpenAIAudio Protocol = "openai-audio"

// openAIAudio decodes OpenAI's transcription, translation and text-to-speech APIs. OpenTelemetry's GenAI conventions,
// from which operation names are taken, define no name for speech.
type openAIAudio struct {
	openAIStyle
}

func (openAIAudio) name() Protocol { return ProtocolOpenAIAudio }

func (openAIAudio) describe() traits {
	return traits{
		credentials:   noCredentials,
		outputRepeats: []string{"segments", "words"},
	}
}

func (openAIAudio) matchPath(path string) (Operation, bool) {
	if hasAnySuffix(path, "/audio/transcriptions", "/audio/translations") {
		return OperationTranscription, true
	}
	return OperationNone, strings.HasSuffix(path, "/audio/speech")
}

func (openAIAudio) matchResponseShape(shape) (Operation, bool) { return OperationNone, false }

func (openAIAudio) matchResponse(frame gjson.Result) bool {
	return hasAnyPrefix(frame.Get("type").Str, "transcript.text.", "speech.audio.")
}

func (a openAIAudio) observe(frame gjson.Result, s *summary) {
	a.openAIStyle.observe(frame, s)
	if eventType := frame.Get("type").Str; eventType == "transcript.text.done" || eventType == "speech.audio.done" {
		s.hasFinalEvent = true
	}
}

func (openAIAudio) collectFrame(c *Collector, frame gjson.Result, _ *Payload) {
	switch frame.Get("type").Str {
	case "transcript.text.delta":
		c.Read(Cursor{Position: Position{Field: "text"}}, frame.Get("delta"))
	case "transcript.text.done":
		c.replace(Cursor{}, frame.Get("text"))
	case "speech.audio.delta":
		c.hasMedia = true
	default:
		collectFrame(c, frame)
	}
}
