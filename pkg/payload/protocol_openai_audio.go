/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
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
		inferencePaths: joinPaths(openAIBasePaths, "/audio/transcriptions", "/audio/translations", "/audio/speech"),
		credentials:    noCredentials,
		outputRepeats:  []string{"segments", "words"},
	}
}

func (openAIAudio) matchPath(path string) (Operation, bool) {
	if hasAnySuffix(path, "/audio/transcriptions", "/audio/translations") {
		return OperationTranscription, true
	}
	return OperationNone, strings.HasSuffix(path, "/audio/speech")
}

func (openAIAudio) matchResponse(frame gjson.Result) bool {
	return hasAnyPrefix(frame.Get("type").Str, "transcript.text.", "speech.audio.")
}

func (a openAIAudio) observe(frame gjson.Result, s *summary) {
	a.openAIStyle.observe(frame, s)
	if eventType := frame.Get("type").Str; eventType == "transcript.text.done" || eventType == "speech.audio.done" {
		s.hasFinalEvent = true
	}
}

func (a openAIAudio) decodeRequest(d Decoder, body Body, p *Payload) {
	if !body.IsForm() {
		a.openAIStyle.decodeRequest(d, body, p)
		return
	}
	var parts []llm.Part
	form := jsonview.View(body.Data)
	for field := range bodyparse.FormParts(form) {
		switch field.Name {
		case "file", "prompt", "keywords[]", "known_speaker_names[]":
			if text := fieldText(form, field); text != "" && len(parts) < maxFormFields {
				parts = append(parts, llm.Part{Text: text})
			}
		}
	}
	p.addMessage(llm.RoleUser, parts...)
	p.SearchText = formText(form)
}

func (openAIAudio) decodeResponse(_ Decoder, body Body, p *Payload) {
	collectResponse(body, p, func(c *collector, frame gjson.Result) {
		switch frame.Get("type").Str {
		case "transcript.text.delta":
			c.read(cursor{position: position{field: "text"}}, frame.Get("delta"))
		case "transcript.text.done":
			c.replace(cursor{}, frame.Get("text"))
		case "speech.audio.delta":
			c.hasMedia = true
		default:
			collectFrame(c, frame)
		}
	})
	// The response formats text, srt and vtt are plain text instead of JSON.
	isPlainText := !p.IsStream && len(body.Data) > 0 &&
		bodyparse.IsText(body.Data) && !jsonview.IsValid(jsonview.View(body.Data))
	if isPlainText && len(p.Messages) == 0 && p.ErrorMessage == "" {
		p.addMessage(llm.RoleAssistant, llm.Part{Text: strutil.ValidUTF8(string(body.Data))})
	}
}
