/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// Answer is a choice of a response.
type Answer struct {
	// Messages holds the answer. The Responses API yields one message per output item.
	Messages []llm.Message
	// IsFinished reports whether the model ended the answer, rather than a limit, a filter or an error.
	IsFinished bool
}

// Chat decodes a request into exactly what the model was given. It keeps what [Request] drops or changes for
// readability:
//
//   - A message or a part stays even if it has no text, so that its [llm.Inexactness] is not lost.
//   - Texts are as they were sent, and each result of a tool is a message.
//   - Tool arguments and schemas are JSON objects that any parser can read. Otherwise they are marked as inexact.
func Chat(d payload.Decoder, body payload.Body) payload.Payload {
	body = AsParsed(body)
	request, isValid := parseWhole(body.Data)
	if !isValid {
		return payload.Payload{Messages: placeholder(llm.Unreadable)}
	}

	var p payload.Payload
	requestDecoder{Decoder: d, verbatim: renderVerbatim}.decodeProtocol(body, &p)
	if p.Truncated {
		return payload.Payload{Messages: placeholder(llm.Unreadable)}
	}
	for name, value := range jsonview.Fields(request) {
		if inexact, isHidden := HiddenInputs[name]; isHidden && !jsonview.IsEmpty(value) {
			p.Messages = append(p.Messages, placeholder(inexact)...)
			break
		}
	}
	for i := range p.Tools {
		tool := &p.Tools[i]
		schema, isValid := portableObject(cmp.Or(tool.Schema, `{"type":"object","properties":{}}`), true)
		tool.Schema = schema
		if !isValid {
			tool.Inexact = cmp.Or(tool.Inexact, llm.Unreadable)
		}
	}
	return p
}

// Answers is [Chat] for a response, which may be a stream. It returns one answer per choice, and at least
// one. The answer of a response that failed is unfinished and has no messages.
func Answers(d payload.Decoder, body payload.Body) []Answer {
	unreadable := []Answer{{Messages: placeholder(llm.Unreadable), IsFinished: true}}

	stream := d.ReadStream(body, maxMergedBytes)
	metadata := stream.Metadata()
	if metadata.Failure() != "" {
		return []Answer{{}}
	}
	data := body.InUTF8().Data
	if metadata.IsStream {
		var err error
		if data, err = stream.Merged(); err != nil {
			return unreadable
		}
	}
	response, isValid := parseWhole(data)
	if !isValid || metadata.Protocol.HistoryField() == "" {
		return unreadable
	}

	var answers []Answer
	var p payload.Payload
	collectAnswers(metadata.Protocol, response, &p, func(reason string) {
		answers = append(answers, Answer{Messages: p.Messages, IsFinished: !IsCutOff(reason)})
		p.Messages = nil
	})
	switch {
	case p.Truncated:
		return unreadable
	case len(answers) == 0:
		return []Answer{{IsFinished: true}}
	}
	return answers
}

// collectAnswers adds the messages of each choice of a whole response to p, and then calls end with its finish reason.
func collectAnswers(api payload.Protocol, response gjson.Result, p *payload.Payload, end func(reason string)) {
	c := &payload.Collector{Verbatim: renderVerbatim}
	collect := func(message gjson.Result) {
		payload.CollectMessageAs(c, payload.Cursor{}, llm.RoleAssistant, message, p)
	}
	switch api {
	case payload.ProtocolOpenAIChat:
		for _, choice := range jsonview.Elements(response.Get("choices")) {
			collect(choice.Get("message"))
			// vLLM's stop_reason is the text that ended the answer, so finish_reason comes first.
			reason := jsonview.FirstField(choice, "finish_reason", "stop_reason").Str
			if reason == "" && choice.Get("finish_reason").Exists() {
				reason = payload.ErrorTypeIncomplete // A gateway sends [DONE] also after a stream that broke off.
			}
			end(reason)
		}
	case payload.ProtocolOpenAIResponses:
		status := response.Get("status").Str
		for _, item := range jsonview.Elements(response.Get("output")) {
			payload.CollectMessage(c, item, p)
			if item.Get("status").Str == "incomplete" {
				status = "incomplete"
			}
		}
		end(status)
	case payload.ProtocolAnthropic:
		collect(response)
		end(response.Get("stop_reason").Str)
	case payload.ProtocolGemini:
		for _, candidate := range jsonview.Elements(response.Get("candidates")) {
			payload.CollectGeminiParts(c, 0, candidate.Get("content"), llm.RoleAssistant)
			c.FlushMessage(llm.RoleAssistant, p)
			const isVertexAI = false // Both APIs have the same number for the only natural end.
			end(cmp.Or(payload.GeminiFinishReason(candidate, isVertexAI), payload.ErrorTypeIncomplete))
		}
	case payload.ProtocolOllama:
		collect(response.Get("message"))
		end(response.Get("done_reason").Str)
	}
}

// renderVerbatim converts fragments into exact parts for [Chat]. Each tool result is a separate message.
func renderVerbatim(own, asides []payload.Fragment, role string) (parts []llm.Part, results [][]llm.Part) {
	for _, result := range payload.GroupFragments(asides, func(f payload.Fragment) int { return f.Result }) {
		results = append(results, verbatimParts(result, llm.RoleTool))
	}
	parts = verbatimParts(own, role)
	isContent := func(part llm.Part) bool { return part.Inexact != llm.Annotation }
	if len(results) > 0 && !slices.ContainsFunc(parts, isContent) {
		return nil, results
	}
	return parts, results
}

func verbatimParts(fragments []payload.Fragment, role string) []llm.Part {
	var parts []llm.Part
	for _, f := range fragments {
		if f.CustomInput != "" {
			f.Text = []byte(`{"input":` + f.CustomInput + `}`) // See customToolSchema.
		}
		part := f.ToPart(role)
		if part.Kind == llm.PartToolCall {
			arguments, isValid := portableObject(cmp.Or(string(f.Text), "{}"), false)
			if isValid && f.Name != "" {
				part.Text = arguments
			} else {
				part.Inexact = cmp.Or(part.Inexact, llm.InvalidArguments)
			}
		}
		parts = append(parts, part)
	}
	return parts
}

// parseWhole parses a copy of a body that must not be truncated.
func parseWhole(data []byte) (value gjson.Result, isValid bool) {
	text := strings.TrimLeft(string(data), jsonview.LeadingSpace)
	return gjson.Parse(text), jsonview.IsValid(text)
}

// placeholder returns a message that stands for what could not be decoded.
func placeholder(inexact llm.Inexactness) []llm.Message {
	return []llm.Message{{Role: llm.RoleSystem, Parts: []llm.Part{{Inexact: inexact}}, IsOutsideHistory: true}}
}

// upperCaseTypes are the JSON Schema types as protobuf-based APIs, such as Gemini, spell them.
var upperCaseTypes = []string{"OBJECT", "ARRAY", "STRING", "NUMBER", "INTEGER", "BOOLEAN", "NULL"}

// portableObject encodes a JSON object again, in the same order, with valid UTF-8 and without needless escapes. It
// rejects what many parsers cannot read: more than jsonview.MaxDepth levels, and in arguments, numbers beyond 64 bits.
func portableObject(text string, isSchema bool) (object string, isValid bool) {
	value := gjson.Parse(text)
	if !jsonview.IsValid(text) || !value.IsObject() {
		return "", false
	}
	encoded, isValid := appendPortable(nil, value, isSchema, jsonview.MaxDepth)
	return string(encoded), isValid
}

func appendPortable(target []byte, value gjson.Result, isSchema bool, depth int) (_ []byte, isValid bool) {
	switch {
	case value.Type == gjson.String:
		return jsonview.AppendQuoted(target, strutil.ValidUTF8(value.Str)), true
	case value.Type == gjson.Number:
		return append(target, value.Raw...), isSchema || isPortableNumber(value.Raw)
	case value.Type != gjson.JSON:
		return append(target, value.Raw...), true
	case depth == 0:
		return target, false
	}

	isObject, brackets := value.IsObject(), "[]"
	if isObject {
		brackets = "{}"
	}
	target = append(target, brackets[0])
	start := len(target)
	isValid = true
	value.ForEach(func(key, element gjson.Result) bool {
		if len(target) > start {
			target = append(target, ',')
		}
		if isObject {
			target = append(jsonview.AppendQuoted(target, strutil.ValidUTF8(key.Str)), ':')
		}
		if isSchema && key.Str == "type" && slices.Contains(upperCaseTypes, element.Str) {
			element.Str = strings.ToLower(element.Str)
		}
		target, isValid = appendPortable(target, element, isSchema, depth-1)
		return isValid
	})
	return append(target, brackets[1]), isValid
}

func isPortableNumber(number string) bool {
	whole := number
	if end := strings.IndexAny(number, ".eE"); end >= 0 {
		whole = number[:end]
	}
	_, wholeErr := strconv.ParseInt(whole, 10, 64)
	_, floatErr := strconv.ParseFloat(number, 64)
	return wholeErr == nil && floatErr == nil
}
