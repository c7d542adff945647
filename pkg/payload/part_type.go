/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// partType describes how to read a message, or an object within a message. Its lists contain JSON field names.
type partType struct {
	// inexact says how the decoded text differs from what the model receives, such as llm.Media for an image. It is
	// llm.Exact if nothing is missing.
	inexact llm.Inexactness
	// content lists the fields that hold the main text, in groups of alternatives such as {"text", "refusal"}. The first
	// non-empty field of each group is read as content, and the later fields as annotations.
	content [][]string
	// annotations are further fields to display, such as citations. Fields not listed here or in content are skipped.
	annotations []string
	media       []string
	// isItem marks a type that may appear in a chat history without a role, such as function_call.
	isItem bool
	// isResult marks the result of a tool that the client runs.
	isResult bool
	// action lists the fields that hold the arguments in a call of a built-in tool that the client runs. The tool's name
	// comes from the object's type: "computer_call" gives "computer".
	action []string
}

var (
	// reasoningFields are the names that servers use for the reasoning of a message.
	reasoningFields = []string{"reasoning_content", "reasoning", "thinking"}
	// sourceFields contain a message's search results and citations. Each source arrives whole, in one frame.
	sourceFields = []string{"annotations", "citations", "citation", "executed_tools"}
)

var (
	textType = partType{
		content:     [][]string{{"text", "refusal"}},
		annotations: []string{"annotations", "citations", "citation", "explanation", "data"},
	}
	mediaType = partType{inexact: llm.Media, annotations: []string{
		"image_url", "audio_url", "video_url", "file_url", "document_url", "file", "filename", "source", "title", "context",
	}}
	toolMessageType = partType{content: [][]string{{"content"}}, media: messageType.media}
	compactionType  = partType{inexact: llm.ServerState, annotations: []string{"content"}}
)

// textFields names the fields to display for an object whose type is not in partTypes, such as a citation or the
// result of a built-in tool. "resource" and "uri" belong to MCP.
var textFields = slices.Concat(concatLists(llmProtocols, func(t *traits) []string { return t.textFields }),
	[]string{"text", "content", "name", "description", "title", "url", "filename", "document", "resource", "uri"},
	SchemaFields)

// SchemaFields are the names of a tool's JSON schema in all APIs.
var SchemaFields = []string{"parameters", "input_schema", "parametersJsonSchema", "parameters_json_schema"}

var partTypes = mergeMaps(func(t *traits) map[string]partType { return t.partTypes })

func lookupPartType(name string) partType {
	if known, isKnown := partTypes[name]; isKnown {
		return known
	}
	return partType{inexact: llm.Unsupported, annotations: textFields}
}

// typedObject is a JSON object with its "type" field and the partType for that type.
type typedObject struct {
	value    gjson.Result
	typeName string
	partType
}

func (o *typedObject) isContent(field string) bool {
	for _, group := range o.content {
		if i := slices.Index(group, field); i >= 0 {
			return !jsonview.FirstField(o.value, group[:i]...).Exists()
		}
	}
	return false
}

// isReadable reports whether a field of the object contains text that should be shown to a person.
func (o *typedObject) isReadable(at Cursor, field string) bool {
	if at.IsFreeForm {
		return field != "type"
	}
	hasField := func(group []string) bool { return slices.Contains(group, field) }
	return slices.ContainsFunc(o.content, hasField) || hasField(o.annotations)
}
