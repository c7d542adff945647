/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package valuetree turns a response into what a replay compares: the generated parts of an LLM, or a tree of values.
package valuetree

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// Generated returns the texts and the tool calls that an LLM has generated, without the IDs of the calls. It is empty
// for any other response, and if the LLM generated neither.
func Generated(d payload.Decoder, body payload.Body) []llm.Part {
	response := contents.Response(d, body)
	if !response.Operation.GeneratesText() && !(response.IsLLM() && response.IsStream) {
		return nil
	}

	var parts []llm.Part
	for _, message := range response.Messages {
		for _, part := range message.Parts {
			if part.Kind == llm.PartText || part.Kind == llm.PartToolCall {
				part.ToolCallID = ""
				parts = append(parts, part)
			}
		}
	}
	return parts
}

// ResponseValue returns a response as a tree for comparison, without the fields that differ between equal answers,
// such as IDs and durations. JSON becomes map[string]any, []any, json.Number, string, bool and nil. A json.Number may
// be NaN or Infinity. Binary tensors become the data of their outputs, with float64 for floating-point types. A
// JSON object or list in a BYTES tensor becomes a tree too. CSV becomes a list of rows. The stream of an LLM is merged,
// and another stream of JSON objects becomes a list of frames. Anything else is one string.
//
// Unlike a Payload, the tree is not truncated. See [Parser] for its memory.
func ResponseValue(d payload.Decoder, body payload.Body) any {
	body = body.InUTF8()
	d = d.ForResponse(body)
	if d.Family() == payload.FamilyLLM {
		if merged, err := contents.Merge(d, body); err == nil {
			body.Data = merged
		}
	}

	parser := NewParser(len(body.Data))
	value := parser.decodeValue(d, body)
	if text, isText := value.(string); isText {
		if frames, isStream := parser.frameValues(body.Kind(), text); isStream {
			for _, frame := range frames {
				deleteVolatileFields(d, frame)
			}
			return frames
		}
	}
	deleteVolatileFields(d, value)
	parser.parseTensorTexts(value)
	return value
}

// frameValues parses JSON lines or server-sent events, of which at least one must be a JSON object. Comments, such as
// pings, and the fields id and retry are left out. A line that is not JSON stays a string.
func (p *Parser) frameValues(kind bodyparse.Kind, text string) (frames []any, isStream bool) {
	if (kind != bodyparse.Events && kind != bodyparse.JSON) || !p.reserve(elementBytes*strings.Count(text, "\n")) {
		return nil, false
	}
	text = bodyparse.UnfoldEvents(text)
	for line := range bodyparse.EventLines(text) {
		if line.IsData {
			line.Span = line.Data
		}
		data := strings.TrimSpace(line.In(text))
		if value, isJSON := p.ParseJSON(data); isJSON {
			frames = append(frames, value)
			isStream = isStream || gjson.Parse(data).IsObject()
		} else if data != "" && !line.IsFraming {
			frames = append(frames, data)
		}
	}
	return frames, isStream
}

func deleteVolatileFields(d payload.Decoder, response any) {
	for _, pattern := range contents.VolatileFields(d.Protocol()) {
		deleteFields(response, pattern)
	}
}

// deleteFields removes the fields that match a pattern, in which * is any element of a list.
func deleteFields(value any, pattern string) {
	name, rest, isNested := strings.Cut(pattern, ".")
	switch value := value.(type) {
	case []any:
		if name != "*" {
			return
		}
		for _, element := range value {
			deleteFields(element, rest)
		}
	case map[string]any:
		if isNested {
			deleteFields(value[name], rest)
		} else {
			delete(value, name)
		}
	}
}
