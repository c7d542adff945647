/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

const (
	// maxFragments limits the fragments of a message or a response. Further texts are appended to the last one.
	maxFragments = 1000
	// errorChoice is the pseudo choice that has the texts of an error.
	errorChoice = math.MaxInt
)

// position is where a text is. In a stream, a text continues the earlier one at the same position.
type position struct {
	choice, item, part int
	field              string
	hasItem            bool
	isCall             bool
	// isAside marks what is not the message itself: reasoning, or the result of a tool, which also has isResult.
	isAside, isResult bool
}

// fragment is a text, or a tool call with its arguments.
type fragment struct {
	position
	id, name string
	text     []byte
	// isEmptyResult keeps a result without text, which still shows that its call has returned.
	isEmptyResult bool
}

// isAnswer reports whether a fragment of a response is the answer itself, rather than how the model arrived at it.
func (f *fragment) isAnswer() bool {
	switch f.field {
	case "content", "text", "refusal", "transcript", "response", "message", "explanation":
		return !f.isAside
	}
	return f.isCall && !f.isAside
}

// collector collects the readable texts of LLM requests and responses. It reads every string that is not known to be
// for programs only, so a field that an API adds later can be searched too.
type collector struct {
	fragments []fragment
	// indexes finds the fragment at a position that can be continued.
	indexes map[position]int
	// isStream makes texts at the same position one text.
	isStream bool
	// resultID is the ID of the tool call whose result is being read.
	resultID string
}

// opaqueFields are for programs only, or have a file in base64.
var opaqueFields = map[string]bool{
	"type": true, "id": true, "model": true, "role": true, "status": true, "object": true, "param": true,
	"error_type": true, "format": true, "detail": true, "mode": true, "ttl": true, "phase": true, "required": true,
	"$schema": true, "media_type": true, "mime_type": true, "mimeType": true, "mediaType": true,
	"finish_reason": true, "stop_reason": true, "stop_sequence": true,
	"signature": true, "thought_signature": true, "thoughtSignature": true,
	"encrypted_content": true, "encrypted_index": true, "encrypted_stdout": true,
	"file_data": true, "images": true, "b64_json": true, "blob": true, "multimodal_data": true,
}

// isReadable reports whether a person reads a field of an object with the given type.
func isReadable(objectType, name string, value gjson.Result) bool {
	switch {
	case name == "logprobs", name == "headers", name == "authorization", name == "authorization_token":
		return false
	case value.IsObject():
		return true // The parameters of a tool can have any name.
	case name == "data":
		return objectType == "text" // Elsewhere it is base64.
	case name == "result":
		return objectType != "image_generation_call"
	case name == "code":
		return objectType == "code_interpreter_call" || objectType == "program" // Elsewhere it is an error code.
	}
	return !opaqueFields[name] && !strings.HasSuffix(name, "_id")
}

func (c *collector) reset() {
	c.fragments = c.fragments[:0]
	clear(c.indexes)
}

// read collects all texts of a value.
func (c *collector) read(at position, value gjson.Result) {
	c.readValue(at, value, maxDepth)
}

func (c *collector) readValue(at position, value gjson.Result, depth int) {
	switch {
	case value.Type == gjson.String:
		c.addText(at, value.Str)
	case value.Type != gjson.JSON:
	case depth <= 0:
		c.addText(at, value.Raw)
	case value.IsArray():
		for i, element := range elements(value) {
			elementAt := at
			if at.hasItem {
				elementAt.part = i
			} else {
				elementAt.item, elementAt.hasItem = i, true
			}
			c.readValue(elementAt, element, depth-1)
		}
	default:
		c.readObject(at, value, depth)
	}
}

func (c *collector) readObject(at position, object gjson.Result, depth int) {
	objectType := object.Get("type").Str
	outerResultID := c.resultID
	switch {
	case hasAnySuffix(objectType, "_result", "_output"):
		at.isAside, at.isResult = true, true
		c.resultID = cmp.Or(label(firstField(object, "tool_use_id", "call_id")), outerResultID)
	case hasAnyPrefix(objectType, "reasoning", "thinking", "compaction"):
		at.isAside = true
	case hasAnySuffix(objectType, "_use", "_call"), objectType == "input_json_delta":
		at.isCall, at.field = true, ""
	}
	fragmentsBefore := len(c.fragments)
	for name, value := range fields(object) {
		c.readField(at, objectType, name, value, depth-1)
	}
	isClientResult := objectType == "tool_result" || objectType == "function_call_output"
	if isClientResult && len(c.fragments) == fragmentsBefore {
		c.fragmentAt(at).isEmptyResult = true
	}
	c.resultID = outerResultID
}

func (c *collector) readField(at position, objectType, name string, value gjson.Result, depth int) {
	switch {
	case name == "tool_calls" && value.IsArray():
		for _, call := range elements(value) {
			c.readCall(at, call, depth)
		}
	case name == "tool_calls":
		c.readCall(at, value, depth) // TGI
	case name == "function_call":
		at.isCall, at.field = true, ""
		c.readValue(at, value, depth)
	case at.isCall && name == "name":
		call := c.fragmentAt(at)
		call.name = cmp.Or(value.Str, call.name)
	case at.isCall && name == "call_id":
		c.fragmentAt(at).id = value.Str
	case at.isCall && name == "id":
		call := c.fragmentAt(at)
		call.id = cmp.Or(call.id, value.Str)
	case at.isCall && (name == "arguments" || name == "input" || name == "partial_json"):
		c.addArguments(at, value)
	case at.isCall && isClientAction(objectType, name):
		c.fragmentAt(at).name = strings.TrimSuffix(objectType, "_call")
		c.addArguments(at, value)
	case !isReadable(objectType, name, value):
	case at.isCall && (name == "function" || name == "custom"):
		c.readValue(at, value, depth)
	default:
		if at.isCall {
			at.isAside, at.isResult = true, true // What a server-side tool returned.
		}
		at.isCall, at.field = false, name
		c.readValue(at, value, depth)
	}
}

// isClientAction reports whether a field has the arguments of a tool that is built into the Responses API, and that the
// client runs. Such a call has no name.
func isClientAction(objectType, name string) bool {
	switch objectType {
	case "computer_call", "local_shell_call", "shell_call", "apply_patch_call":
		return name == "action" || name == "actions" || name == "operation"
	}
	return false
}

// readCall reads an element of tool_calls, or a fragment of one.
func (c *collector) readCall(at position, call gjson.Result, depth int) {
	if !call.IsObject() {
		return
	}
	id, index := call.Get("id"), call.Get("index")
	at.isCall, at.field, at.part = true, "", int(index.Int())
	if i, found := c.indexes[at]; found {
		// Some servers give every call the index 0, or none.
		previousID := c.fragments[i].id
		isUnnumbered := !index.Exists() && (!id.Exists() || id.Str != "")
		isOtherID := id.Str != "" && previousID != "" && id.Str != previousID
		if isUnnumbered || isOtherID {
			delete(c.indexes, at)
		}
	}
	c.readValue(at, call, depth)
}

// replace reads a whole value in place of the fragments that preceded it: one item, or all if at has no item.
func (c *collector) replace(at position, value gjson.Result) {
	if c.isStream && !isValidJSON(value.Raw) {
		return // It is truncated, so the fragments have more.
	}
	c.fragments = slices.DeleteFunc(c.fragments, func(f fragment) bool {
		return f.choice == 0 && (!at.hasItem || f.item == at.item)
	})
	clear(c.indexes)
	wasStream := c.isStream
	c.isStream = false
	at.field = "text"
	c.read(at, value)
	c.isStream = wasStream
}

// fragmentAt returns the fragment to which a text at a position is appended.
func (c *collector) fragmentAt(at position) *fragment {
	canContinue := c.isStream || at.isCall
	if i, found := c.indexes[at]; found && canContinue {
		return &c.fragments[i]
	}
	if len(c.fragments) == maxFragments {
		last := &c.fragments[maxFragments-1]
		last.text = append(last.text, '\n')
		return last
	}
	if canContinue {
		if c.indexes == nil {
			c.indexes = map[position]int{}
		}
		c.indexes[at] = len(c.fragments)
	}
	c.fragments = append(c.fragments, fragment{position: at, id: c.resultID})
	return &c.fragments[len(c.fragments)-1]
}

func (c *collector) addText(at position, text string) {
	isDataURL := strings.HasPrefix(text, "data:") && strings.Contains(text[:min(len(text), 200)], ";base64,")
	if text == "" || isDataURL {
		return
	}
	f := c.fragmentAt(at)
	f.text = append(f.text, text...)
}

func (c *collector) addArguments(at position, arguments gjson.Result) {
	text := arguments.Raw
	if arguments.Type == gjson.String {
		text = arguments.Str
	}
	call := c.fragmentAt(at)
	if text != "{}" && text != "null" { // A streamed call begins with one of these.
		call.text = append(call.text, text...)
	}
}

// sortedFragments returns the fragments that are not empty, in order. Some servers send the reasoning in two fields, so
// an immediate repetition of it is dropped.
func (c *collector) sortedFragments() []fragment {
	slices.SortStableFunc(c.fragments, func(a, b fragment) int {
		return cmp.Or(cmp.Compare(a.choice, b.choice), cmp.Compare(a.item, b.item))
	})
	var previousReasoning []byte
	kept := c.fragments[:0]
	for _, f := range c.fragments {
		if len(f.text) == 0 && f.name == "" && !f.isEmptyResult {
			continue
		}
		if !f.isAnswer() && !f.isResult && f.choice != errorChoice {
			if bytes.Equal(f.text, previousReasoning) {
				continue
			}
			previousReasoning = f.text
		}
		kept = append(kept, f)
	}
	c.fragments = kept
	return kept
}

// toPart converts a fragment of a message with the given role.
func (f *fragment) toPart(role string) llm.Part {
	if f.isCall {
		call := newToolCall(f.id, f.name, string(f.text))
		if f.isAside {
			return llm.Part{Kind: llm.PartReasoning, Text: call.String()}
		}
		return call
	}
	part := llm.Part{Kind: llm.PartText, Text: readable(string(f.text))}
	switch {
	case f.isResult, role == llm.RoleTool:
		part.Kind, part.ToolCallID, part.ToolName = llm.PartToolResult, validUTF8(f.id), validUTF8(f.name)
	case f.isAside, role == llm.RoleAssistant && !f.isAnswer():
		part.Kind = llm.PartReasoning
	}
	return part
}

func newToolCall(id, name, arguments string) llm.Part {
	return llm.Part{
		Kind:       llm.PartToolCall,
		ToolName:   validUTF8(name),
		ToolCallID: validUTF8(id),
		Text:       cmp.Or(readable(compact(arguments)), "{}"),
	}
}

// flushMessage appends the fragments to p as a message of a request. Tool results and other asides that a user message
// carries become a tool message before it.
func (c *collector) flushMessage(role string, p *Payload) {
	var parts, asides []llm.Part
	for _, f := range c.sortedFragments() {
		if role == llm.RoleUser && f.isAside {
			asides = append(asides, f.toPart(llm.RoleTool))
		} else {
			parts = append(parts, f.toPart(role))
		}
	}
	p.addMessage(llm.RoleTool, asides...)
	p.addMessage(role, parts...)
	c.reset()
}

// flushResponse appends one message per choice to p, and sets its error message.
func (c *collector) flushResponse(p *Payload) {
	var parts []llm.Part
	var errorLines []string
	choice := 0
	for _, f := range c.sortedFragments() {
		if f.choice != choice {
			p.addMessage(llm.RoleAssistant, parts...)
			parts, choice = nil, f.choice
		}
		if part := f.toPart(llm.RoleAssistant); f.choice == errorChoice {
			errorLines = append(errorLines, part.String())
		} else {
			parts = append(parts, part)
		}
	}
	p.addMessage(llm.RoleAssistant, parts...)
	p.ErrorMessage = strings.Join(errorLines, "\n")
}

// maxMessages limits a conversation. Of a longer one, the first messages and the latest ones are kept.
const maxMessages = 1 << 14

func (p *Payload) addMessage(role string, parts ...llm.Part) {
	if len(parts) == 0 {
		return
	}
	if len(p.Messages) == maxMessages {
		p.Messages = slices.Delete(p.Messages, maxMessages/16, maxMessages/2)
		p.Truncated = true
	}
	p.Messages = append(p.Messages, llm.Message{Role: role, Parts: parts})
}
