/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"bytes"
	"cmp"
	"hash/maphash"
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
	// sourcesItem is the pseudo item that has the sources of a message, so that they follow all its other texts.
	sourcesItem = math.MaxInt
)

// position is where a text is. In a stream, a text continues the earlier one at the same position.
type position struct {
	choice, item, part int
	field              string
	hasItem            bool
	isCall             bool
	// isAside marks what is not the message itself: reasoning, or the result of a tool, which also has isResult.
	isAside, isResult bool
	// isSource marks a search result or a cited page.
	isSource bool
	// isFreeForm marks JSON whose fields the user has named, such as a schema. All of them are read.
	isFreeForm bool
}

// fragment is a text, or a tool call with its arguments.
type fragment struct {
	position
	id, name, namespace string
	text                []byte
	// result numbers the results of tools, each of which can have several fragments.
	result  int
	inexact llm.Inexactness
	// isEmptyResult keeps a result without text, which still shows that its call has returned.
	isEmptyResult bool
}

// isAnswer reports whether a fragment of a response is the answer itself, rather than how the model arrived at it.
func (f *fragment) isAnswer() bool {
	switch f.field {
	case "content", "text", "refusal", "transcript", "response", "message", "explanation":
		return !f.isAside && !f.isSource
	}
	return f.isCall && !f.isAside
}

// rank orders the fragments of an item. The reasoning comes first, whatever the order of a message's fields is.
func (f *fragment) rank() int {
	isThought := f.isAside && !f.isResult && f.field == "text"
	if isThought || slices.Contains(reasoningFields, f.field) {
		return 0
	}
	return 1
}

// collector collects the readable texts of LLM requests and responses. It reads only the fields that it knows: see
// contentType. It records on each text whether that is content or an annotation.
type collector struct {
	fragments []fragment
	// indexes finds the fragment at a position that can be continued.
	indexes map[position]int
	// isStream makes texts at the same position one text.
	isStream bool
	// isVerbatim keeps what has no text, and leaves texts as they are. See [Decoder.DecodeChat].
	isVerbatim bool
	// unknown joins the strings of all other fields in a streamed response, or is nil.
	unknown *frameJoiner
	// hasMedia is set once audio or an image has been read.
	hasMedia bool

	// These describe what is being read, and go into each new fragment or message.
	resultID, participant string
	result                int
	inexact               llm.Inexactness
	isOutsideHistory      bool
}

func (c *collector) reset() {
	c.fragments = c.fragments[:0]
	clear(c.indexes)
	c.participant, c.inexact = "", llm.Exact
}

// markInexact applies to all that is read until the message ends, or until the caller restores c.inexact. The outermost
// reason counts, so an image within an annotation is an annotation.
func (c *collector) markInexact(at position, inexact llm.Inexactness) {
	c.hasMedia = c.hasMedia || inexact == llm.Media
	if c.inexact != llm.Exact || inexact == llm.Exact {
		return
	}
	c.inexact = inexact
	if inexact != llm.Annotation {
		c.keepEmpty(position{item: at.item, part: -1})
	}
}

// keepEmpty adds a fragment without text if the collector is verbatim.
func (c *collector) keepEmpty(at position) {
	if c.isVerbatim {
		c.fragmentAt(at)
	}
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
			outer := c.inexact
			if !element.IsObject() {
				c.markInexact(elementAt, llm.Unsupported)
			}
			c.readValue(elementAt, element, depth-1)
			c.inexact = outer
		}
	default:
		c.readObject(at, value, depth)
	}
}

func (c *collector) readObject(at position, value gjson.Result, depth int) {
	object := typedObject{value: value, typeName: value.Get("type").Str}
	isMessage := depth == maxDepth && (object.typeName == "" || value.Get("role").Exists())
	switch {
	case at.choice == errorChoice:
		object.contentType = errorType
	case isMessage:
		object.contentType = messageType
	case !at.isCall: // The objects within a call have no type that matters.
		object.contentType = lookupContentType(object.typeName)
	}
	outerResultID, outerInexact := c.resultID, c.inexact
	c.markInexact(at, object.inexact)

	switch {
	case hasAnySuffix(object.typeName, "_result", "_output"):
		at.isAside, at.isResult = true, true
		c.resultID = cmp.Or(label(firstField(value, "tool_use_id", "call_id")), outerResultID)
		if c.inexact == llm.Exact {
			c.result++
		}
	case hasAnyPrefix(object.typeName, "reasoning", "thinking", "compaction"):
		at.isAside = true
	case hasAnySuffix(object.typeName, "_use", "_call"), object.typeName == "input_json_delta":
		at.isCall, at.field = true, ""
		c.keepEmpty(at)
	}
	fragmentsBefore := len(c.fragments)
	for name, field := range fields(value) {
		if isMessage && name == "name" {
			c.participant = label(field)
		}
		c.readField(at, &object, name, field, depth-1)
	}
	if object.isResult && len(c.fragments) == fragmentsBefore {
		c.fragmentAt(at).isEmptyResult = true
	}
	c.resultID, c.inexact = outerResultID, outerInexact
}

func (c *collector) readField(at position, object *typedObject, name string, value gjson.Result, depth int) {
	outer := c.inexact
	if slices.Contains(object.media, name) && !isEmpty(value) {
		c.markInexact(at, llm.Media)
	}
	switch {
	case name == "tool_calls" && isEmpty(value):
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
	case at.isCall && name == "namespace" && c.isVerbatim:
		c.fragmentAt(at).namespace = label(value)
	case at.isCall && name == "input" && c.isVerbatim && value.Type == gjson.String && object.typeName != "tool_use":
		c.addText(at, `{"input":`+value.Raw+`}`) // See customToolSchema.
	case at.isCall && name == "call_id":
		c.fragmentAt(at).id = value.Str
	case at.isCall && name == "id":
		call := c.fragmentAt(at)
		call.id = cmp.Or(call.id, value.Str)
	case at.isCall && (name == "arguments" || name == "input" || name == "partial_json"):
		c.addArguments(at, value)
	case at.isCall && slices.Contains(object.action, name):
		c.fragmentAt(at).name = strings.TrimSuffix(object.typeName, "_call")
		c.addArguments(at, value)
	case at.isCall && (name == "function" || name == "custom"):
		c.readValue(at, value, depth)
	case !object.isReadable(at, name):
		if c.unknown != nil && c.isStream && name != "data" { // That is speech, in base64.
			at.field = name
			c.unknown.add(int(maphash.Comparable(c.unknown.seed, at)), value, depth)
		}
	default:
		if at.isCall {
			at.isAside, at.isResult = true, true // What a server-side tool returned.
			c.resultID = label(firstField(object.value, "call_id", "id"))
		}
		at.isCall, at.field = false, name
		at.isFreeForm = at.isFreeForm || name == "variables" || slices.Contains(schemaFields, name)
		if slices.Contains(sourceFields, name) && !at.isFreeForm {
			c.readSources(at, value, depth)
		} else {
			c.readContent(at, object.isContent(name), value, depth)
		}
	}
	c.inexact = outer
}

// readSources reads one of sourceFields. None of its texts continues another, and none is the answer.
func (c *collector) readSources(at position, value gjson.Result, depth int) {
	at.isSource = true
	if !at.hasItem {
		at.item, at.hasItem = sourcesItem, true
	}
	wasStream := c.isStream
	c.isStream = false
	c.readContent(at, false, value, depth)
	c.isStream = wasStream
}

// readContent reads the value of a field. Content is a string or a list of parts, but the result of a tool may be any
// JSON, which the model reads as a whole.
func (c *collector) readContent(at position, isContent bool, value gjson.Result, depth int) {
	isJSON := value.Type != gjson.String && value.Type != gjson.Null && !value.IsArray()
	if isContent && at.isResult && value.IsArray() {
		isJSON = value.Get("0").IsObject() && !hasAnyField(value.Get("0"), "type", "text")
	}
	if isContent && isJSON && (at.isResult || c.isVerbatim && at.field == "content") {
		c.addText(at, compact(value.Raw))
		return
	}
	if !isContent || isJSON {
		c.markInexact(at, llm.Annotation)
	}
	c.readValue(at, value, depth)
}

// readCall reads an element of tool_calls, or a fragment of one.
func (c *collector) readCall(at position, call gjson.Result, depth int) {
	if !c.isStream && !firstField(call, "function", "custom").IsObject() {
		c.markInexact(at, llm.Unsupported)
	}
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
		if !c.isStream || isUnnumbered || isOtherID {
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
	limit := maxFragments
	if c.isVerbatim {
		limit = maxMessages
	}
	if len(c.fragments) == limit {
		last := &c.fragments[limit-1]
		last.text = append(last.text, '\n')
		last.inexact = llm.Unreadable
		return last
	}
	if canContinue {
		if c.indexes == nil {
			c.indexes = map[position]int{}
		}
		c.indexes[at] = len(c.fragments)
	}
	c.fragments = append(c.fragments, fragment{position: at, id: c.resultID, result: c.result, inexact: c.inexact})
	return &c.fragments[len(c.fragments)-1]
}

func (c *collector) addText(at position, text string) {
	isDataURL := strings.HasPrefix(text, "data:") && strings.Contains(text[:min(len(text), 200)], ";base64,")
	if text == "" || isDataURL && !c.isVerbatim {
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

// sortedFragments returns the fragments in order, without the empty ones unless the collector is verbatim. Some servers
// send the reasoning in two fields, so an immediate repetition of it is dropped.
func (c *collector) sortedFragments() []fragment {
	slices.SortStableFunc(c.fragments, func(a, b fragment) int {
		return cmp.Or(cmp.Compare(a.choice, b.choice), cmp.Compare(a.item, b.item), cmp.Compare(a.rank(), b.rank()))
	})
	var previousReasoning *fragment
	kept := c.fragments[:0]
	for _, f := range c.fragments {
		if len(f.text) == 0 && f.name == "" && !f.isEmptyResult && !c.isVerbatim {
			continue
		}
		isReasoning := !f.isAnswer() && !f.isResult && f.choice != errorChoice && len(f.text) > 0
		if isReasoning && previousReasoning != nil && bytes.Equal(f.text, previousReasoning.text) {
			if f.inexact == llm.Exact {
				previousReasoning.inexact = llm.Exact
			}
			continue
		}
		kept = append(kept, f)
		if isReasoning {
			previousReasoning = &kept[len(kept)-1]
		}
	}
	c.fragments = kept
	return kept
}

// toPart converts a fragment of a message with the given role.
func (c *collector) toPart(f fragment, role string) llm.Part {
	if f.isCall {
		return c.toCall(f)
	}
	part := llm.Part{Kind: llm.PartText, Inexact: f.inexact, Text: validUTF8(string(f.text))}
	if !c.isVerbatim {
		part.Text = readable(part.Text)
	}
	switch {
	case f.isResult, role == llm.RoleTool:
		part.Kind, part.ToolCallID, part.ToolName = llm.PartToolResult, validUTF8(f.id), validUTF8(f.name)
	case f.isAside, role == llm.RoleAssistant && !f.isAnswer():
		part.Kind = llm.PartReasoning
	}
	isThought := !f.isResult && (f.isAside || f.field != "" && !f.isAnswer())
	if isThought && role != llm.RoleAssistant {
		part.Inexact = cmp.Or(part.Inexact, llm.Unsupported)
	}
	return part
}

func (c *collector) toCall(f fragment) llm.Part {
	call := newToolCall(f.id, f.name, string(f.text))
	call.Inexact, call.Namespace = f.inexact, f.namespace
	switch {
	case f.isAside:
		return llm.Part{Kind: llm.PartReasoning, Inexact: cmp.Or(f.inexact, llm.Unsupported), Text: call.String()}
	case c.isVerbatim:
		arguments, isValid := portableObject(cmp.Or(string(f.text), "{}"), false)
		if isValid && f.name != "" {
			call.Text = arguments
		} else {
			call.Inexact = cmp.Or(call.Inexact, llm.InvalidArguments)
		}
	}
	return call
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
	result := 0
	for _, f := range c.sortedFragments() {
		if role != llm.RoleUser || !f.isAside {
			parts = append(parts, c.toPart(f, role))
			continue
		}
		if c.isVerbatim && f.result != result {
			p.addMessage(llm.RoleTool, asides...)
			asides, result = nil, f.result
		}
		asides = append(asides, c.toPart(f, llm.RoleTool))
	}
	p.addMessage(llm.RoleTool, asides...)

	isContent := func(part llm.Part) bool { return part.Inexact != llm.Annotation }
	hasOnlyResults := c.isVerbatim && len(asides) > 0 && !slices.ContainsFunc(parts, isContent)
	if len(parts) > 0 && !hasOnlyResults {
		p.addMessage(role, parts...)
		added := &p.Messages[len(p.Messages)-1]
		added.Name, added.IsOutsideHistory = c.participant, c.isOutsideHistory
	}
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
		if part := c.toPart(f, llm.RoleAssistant); f.choice == errorChoice {
			errorLines = append(errorLines, part.String())
		} else {
			parts = append(parts, part)
		}
	}
	p.addMessage(llm.RoleAssistant, parts...)
	p.ErrorMessage = strings.Join(errorLines, "\n")
	p.HasMedia = c.hasMedia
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
	if role == llm.RoleAssistant {
		parts = llm.SeparateThoughts(parts)
	}
	p.Messages = append(p.Messages, llm.Message{Role: role, Parts: parts})
}
