/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

var (
	partTypes   = mergeMaps(func(t *traits) map[string]partType { return t.partTypes })
	naturalEnds = concatLists(chatProtocols, func(t *traits) []string { return t.naturalEnds })
)

// DecodeChat decodes a request into exactly what the model was given. It keeps what DecodeRequest drops or changes for
// readability:
//
//   - A message or a part stays even if it has no text, so that its [llm.Inexactness] is not lost.
//   - Texts are as they were sent, and each result of a tool is a message.
//   - Tool arguments and schemas are JSON objects that any parser can read. Otherwise they are marked as inexact.
func (d Decoder) DecodeChat(body Body) Payload {
	body = body.InUTF8()
	request, isValid := parseWhole(body.Data)
	if !isValid {
		return Payload{Messages: placeholder(llm.Unreadable)}
	}

	var p Payload
	d.isVerbatim = true
	d.protocol.decodeRequest(d, body, &p)
	if p.Truncated {
		return Payload{Messages: placeholder(llm.Unreadable)}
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

// DecodeAnswers is DecodeChat for a response, which may be a stream. It returns one answer per choice, and at least
// one. The answer of a response that failed is unfinished and has no messages.
func (d Decoder) DecodeAnswers(body Body) []llm.Answer {
	unreadable := []llm.Answer{{Messages: placeholder(llm.Unreadable), IsFinished: true}}

	stream := d.readStream(body, maxWholeMergeBytes)
	metadata := stream.Metadata()
	if metadata.Failure() != "" {
		return []llm.Answer{{}}
	}
	data := body.InUTF8().Data
	if metadata.IsStream {
		var err error
		if data, err = stream.Merged(); err != nil {
			return unreadable
		}
	}
	response, isValid := parseWhole(data)
	chat, isChat := stream.protocol.(chatProtocol)
	if !isValid || !isChat {
		return unreadable
	}

	var answers []llm.Answer
	var p Payload
	for reason := range chat.collectAnswers(&collector{isVerbatim: true}, response, &p) {
		answers = append(answers, llm.Answer{Messages: p.Messages, IsFinished: !IsCutOff(reason)})
		p.Messages = nil
	}
	switch {
	case p.Truncated:
		return unreadable
	case len(answers) == 0:
		return []llm.Answer{{IsFinished: true}}
	}
	return answers
}

// IsCutOff reports whether a finish reason says that a limit or a filter ended an answer, rather than the model.
func IsCutOff(finishReason string) bool {
	const stopWord = "word" // The native API of llama.cpp, which has no chats.
	return finishReason != "" && finishReason != stopWord && !slices.Contains(naturalEnds, strings.ToLower(finishReason))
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
