/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"cmp"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

type promptField struct{ Name, Role string }

// PromptFields are the request fields that make up the prompt, in the order in which the model sees them.
var PromptFields = [...]promptField{
	{"system", llm.RoleSystem}, {"instructions", llm.RoleSystem},
	{"tools", "tools"}, {"functions", "tools"},
	{"documents", "documents"}, {"texts", "documents"}, {"input_extra", "documents"},
	{"items", "documents"}, {"text_2", "documents"}, {"data_2", "documents"},
	{"prediction", "prediction"}, {"suffix", "suffix"}, {"input_suffix", "suffix"},
	{"messages", llm.RoleUser}, {"input_prefix", llm.RoleUser}, {"prompt", llm.RoleUser}, {"input", llm.RoleUser},
	{"content", llm.RoleUser}, {"query", llm.RoleUser},
	{"queries", llm.RoleUser}, {"text_1", llm.RoleUser}, {"data_1", llm.RoleUser},
}

// decodeOpenAIStyle reads the fields of all APIs that resemble OpenAI's, because servers mix them.
func (d requestDecoder) decodeOpenAIStyle(body payload.Body, p *payload.Payload) {
	var values [len(PromptFields)]gjson.Result
	user := payload.UserFields{Request: jsonview.View(body.Data)}
	for name, value := range jsonview.Fields(parseCopy(body.Data)) {
		user.Read(name, value)
		switch name {
		case "model":
			continue
		case "previous_response_id":
			p.PreviousResponseID = jsonview.Label(value)
		case "thread":
			// Anthropic keeps the thread's history, system prompt and tools, so such a request has only the new turn.
			p.PreviousResponseID = cmp.Or(jsonview.Label(value.Get("previous_message_id")), p.PreviousResponseID)
		case "conversation":
			p.ServerConversationID = cmp.Or(jsonview.Label(value), jsonview.Label(value.Get("id")))
		case "tools", "functions":
			if !d.isBrief {
				addTools(p, value, gjson.Result{})
			}
		}
		i := slices.IndexFunc(PromptFields[:], func(field promptField) bool { return field.Name == name })
		if i >= 0 {
			values[i] = value
		} else {
			addParameter(p, name, value)
		}
	}
	sortParameters(p)
	p.User = user.Claim().Value

	for i, value := range values {
		if !value.Exists() {
			continue
		}
		name, role := PromptFields[i].Name, PromptFields[i].Role
		if name == "texts" && d.Operation() == payload.OperationEmbeddings {
			role = llm.RoleUser // There is no query.
		}
		c := payload.Collector{Verbatim: d.verbatim, IsOutsideHistory: name != "messages" && name != "input"}
		at := payload.Cursor{IsFreeForm: role == "documents"}
		switch {
		case role == "tools":
			at = c.MarkInexact(at, llm.Annotation)
		case !c.IsOutsideHistory && value.IsObject():
			at = c.MarkInexact(at, llm.Unreadable)
		}
		switch {
		case role != llm.RoleUser || !value.IsArray() || !value.Get("0").IsObject():
			c.Read(at, value)
			c.FlushMessage(role, p)
		default:
			for _, message := range jsonview.Elements(value) {
				if !d.skipsAnswers || !skipAnswer(message, p) {
					d.collectTurn(&c, message, p)
				}
			}
		}
	}
}

// skipAnswer adds an empty message to p in place of an answer or a tool result, and reports whether it did.
func skipAnswer(message gjson.Result, p *payload.Payload) bool {
	role := payload.MessageRole(message)
	if role == llm.RoleUser && hasOnlyToolResults(message) {
		role = llm.RoleTool
	}
	if role != llm.RoleAssistant && role != llm.RoleTool {
		return false
	}
	p.AddMessage(role, llm.Part{})
	return true
}

// hasOnlyToolResults recognises the user messages in which Anthropic's API carries the results of tools.
func hasOnlyToolResults(message gjson.Result) bool {
	hasResult := false
	for _, part := range jsonview.Elements(message.Get("content")) {
		if part.Get("type").Str != "tool_result" {
			return false
		}
		hasResult = true
	}
	return hasResult
}

func (d requestDecoder) decodeResponsesAPI(body payload.Body, p *payload.Payload) {
	d.decodeOpenAIStyle(body, p)
	if !slices.Contains(p.Parameters, llm.Parameter{Name: "type", Value: payload.ResponseCreate}) {
		return
	}
	// "generate": false marks a warm-up. Keep that parameter, because it explains why the response is empty.
	p.IsWarmUp = slices.Contains(p.Parameters, llm.Parameter{Name: "generate", Value: "false"})
	p.Parameters = slices.DeleteFunc(p.Parameters, func(parameter llm.Parameter) bool {
		return parameter.Name == "type" || parameter.Name == "stream_id"
	})
}

func decodeAudioForm(body payload.Body, p *payload.Payload) {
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
	p.AddMessage(llm.RoleUser, parts...)
	p.SearchText = formText(form)
}

// returnedDocuments are the patterns of the fields in which a reranker repeats its input. The last is TEI's.
var returnedDocuments = []string{"results.*.document", "data.*.document", "text"}

// decodeLLMResponse decodes a response of the API that stream has found.
func decodeLLMResponse(d payload.Decoder, stream *payload.Stream, body payload.Body, p *payload.Payload) {
	collectResponse(body, stream.IsUnknownAPI() && p.IsStream, p, func(c *payload.Collector, frame gjson.Result) {
		c.ReadFrame(p.Protocol, frame, p)
	})
	switch {
	case p.ErrorMessage != "":
	case p.Protocol == payload.ProtocolOpenAIAudio:
		// The response formats text, srt and vtt are plain text instead of JSON.
		isPlainText := !p.IsStream && len(body.Data) > 0 &&
			bodyparse.IsText(body.Data) && !jsonview.IsValid(jsonview.View(body.Data))
		if isPlainText && len(p.Messages) == 0 {
			p.AddMessage(llm.RoleAssistant, llm.Part{Text: strutil.ValidUTF8(string(body.Data))})
		}
	case Predicts(d) && (p.Protocol == payload.ProtocolOpenAIEmbeddings || p.Protocol == payload.ProtocolKServeForecast):
		p.Messages = nil // Labels and scores stay JSON, because their strings are not chat messages.
		if d.Operation() == payload.OperationRerank {
			body.Data = payload.Replace(body.Data, payload.FindPatterns(body.Data, returnedDocuments), `"…"`)
		}
		decodeGeneric(body, false, p)
	}
}

// AnyResponse decodes the fields in which any LLM API returns its output and its errors.
func AnyResponse(body []byte) (p payload.Payload) {
	collectResponse(payload.Body{Data: body}, false, &p, func(c *payload.Collector, frame gjson.Result) {
		c.ReadFrame(payload.ProtocolOpenAIChat, frame, &p)
	})
	return p
}
