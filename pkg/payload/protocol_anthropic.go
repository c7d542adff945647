/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// ProtocolAnthropic is Anthropic's Messages API.
const ProtocolAnthropic Protocol = "anthropic"

// anthropic decodes Anthropic's Messages API.
type anthropic struct {
	openAIStyle
}

func (anthropic) name() Protocol { return ProtocolAnthropic }

func (anthropic) describe() traits {
	thinking := partType{content: [][]string{{"thinking"}}}
	return traits{
		credentials: noCredentials,
		structure: expandPatterns([]string{"messages.*.content.*", "content.*", "content_block"},
			[]string{"type", "id", "name", "tool_use_id"}, "type", "role", "delta.type", "message.usage", "thinking",
			"thread", "message.id"),
		partLists:    map[string]partListReader{"content": joinNestedParts, "system": joinNestedParts},
		historyField: "messages",
		textFields: []string{
			"cited_text", "document_title", "source", "lines", "tool_references", "tool_name", "error_code", "error_message",
		},
		partTypes: map[string]partType{
			"message": messageType,
			"text":    textType, "text_delta": textType,
			"thinking": thinking, "thinking_delta": thinking, "redacted_thinking": {},
			"tool_use": {}, "input_json_delta": {}, "citations_delta": textType,
			"tool_result": {isResult: true, content: [][]string{{"content"}}},
			"image":       mediaType, "document": mediaType,
			"compaction": compactionType,
		},
	}
}

func (anthropic) matchPath(path string) (Operation, bool) {
	return OperationChat, strings.HasSuffix(path, "/v1/messages")
}

func (anthropic) matchRequestShape(s shape) Operation {
	if s.has("anthropic_version", "system", "mcp_servers", "container") && s.hasMessages() {
		return OperationChat
	}
	return OperationNone
}

func (anthropic) matchResponseShape(s shape) (Operation, bool) {
	isMessage := s["type"].Str == "message" && s["content"].IsArray() && s.has("role", "stop_reason")
	return OperationChat, isMessage || s["type"].Str == "message_start"
}

func (anthropic) matchResponse(frame gjson.Result) bool {
	frameType := frame.Get("type").Str
	isMessage := frameType == "message" && frame.Get("content").IsArray()
	return isMessage || hasAnyPrefix(frameType, "message_start", "message_delta", "message_stop", "content_block_")
}

func (anthropic) observe(frame gjson.Result, s *summary) {
	switch frame.Get("type").Str {
	case "content_block_delta", "content_block_stop", "ping":
	case "content_block_start":
		jsonview.SetLabel(&s.model, fallbackModel(frame))
	case "message_start":
		observeAnthropicMessage(frame.Get("message"), s)
	case "message_delta":
		observeAnthropicMessage(frame.Get("delta"), s)
		observeAnthropicMessage(frame, s)
	case "message_stop":
		s.hasFinalEvent, s.needsFinishReason = true, true
	case "error":
		s.observeError(frame.Get("error"))
		s.setError()
	case "message":
		s.needsFinishReason = true
		observeAnthropicMessage(frame, s)
	default:
		observeAnthropicMessage(frame, s)
	}
}

// fallbackModel returns the new model if a content_block_start event says that the server fell back to another one.
// That name must replace the one from message_start, to match what a non-streaming response reports.
func fallbackModel(frame gjson.Result) gjson.Result {
	if block := frame.Get("content_block"); block.Get("type").Str == "fallback" {
		return block.Get("to.model")
	}
	return gjson.Result{}
}

// withdrawsBlock reports whether an event takes its block out of the message's content. The server withdraws a block
// that a fallback or a limit has interrupted, and gives its index to the next block.
func withdrawsBlock(frame gjson.Result) bool {
	return frame.Get("type").Str == "content_block_stop" && frame.Get("incomplete").Type == gjson.True
}

func observeAnthropicMessage(message gjson.Result, s *summary) {
	for name, value := range jsonview.Fields(message) {
		if name == "stop_reason" && value.Str != "" {
			s.observeChoice(0, value.Str)
		}
		s.observeCommon(name, value)
	}
}

func (anthropic) merge(frame gjson.Result, m *merger) {
	switch frame.Get("type").Str {
	case "content_block_delta":
		block := contentBlock(m, frame)
		for name, value := range jsonview.Fields(frame.Get("delta")) {
			switch name {
			case "type":
			case "citation":
				m.appendRaw(m.array(block, "citations"), value.Raw)
			default:
				m.mergeField(block, name, value, true, jsonview.MaxDepth)
			}
		}
	case "content_block_start":
		m.remove(m.root, "incomplete_content") // It only shows a block at which the response stopped.
		if model := fallbackModel(frame); model.Str != "" {
			m.set(m.root, "model", nodeString, model.Str)
		}
		// Start a content block. Later deltas extend only its strings and citations, so other fields stay raw JSON.
		block := m.appendItem(m.array(m.root, "content"), nodeObject, "", parseIndex(frame.Get("index")))
		for name, value := range jsonview.Fields(frame.Get("content_block")) {
			if name == "citations" || value.Type == gjson.String {
				m.mergeField(block, name, value, true, jsonview.MaxDepth)
			} else if m.checkLimits() {
				m.set(block, name, nodeRaw, value.Raw)
			}
		}
	case "message_start":
		// Older versions of vLLM omit the type and the role.
		m.set(m.root, "type", nodeString, "message")
		m.set(m.root, "role", nodeString, llm.RoleAssistant)
		m.mergeFrame(frame.Get("message"))
	case "message_delta":
		if frame.Get("usage.cache_read_input_tokens").Num > 0 && frame.Get("usage.input_tokens").Type == gjson.Number {
			m.remove(m.root.field("usage"), "input_tokens") // At first, vLLM includes the cached tokens in it.
		}
		m.mergeFrame(frame.Get("delta"))
		for name, value := range jsonview.Fields(frame) {
			if name != "type" && name != "delta" {
				m.mergeField(m.root, name, value, false, jsonview.MaxDepth)
			}
		}
	case "content_block_stop":
		if withdrawsBlock(frame) {
			withdrawBlock(m, contentBlock(m, frame))
		}
	case "message_stop", "ping":
	default:
		m.fail(ErrNotMergeable)
	}
}

// contentBlock returns the block that a delta continues.
func contentBlock(m *merger, frame gjson.Result) *node {
	content := m.array(m.root, "content")
	key := itemKey{index: max(parseIndex(frame.Get("index")), 0)}
	if block := key.find(content); block != nil {
		return block
	}
	return m.appendItem(content, nodeObject, "", key.index)
}

// withdrawBlock moves a block from content to incomplete_content, in the form of the SDK's BetaIncompleteContentBlock.
func withdrawBlock(m *merger, block *node) {
	if m.err != nil {
		return
	}
	content, incomplete := m.array(m.root, "content"), m.set(m.root, "incomplete_content", nodeArray, "")
	content.items = slices.DeleteFunc(content.items, func(item *node) bool { return item == block })
	incomplete.items = []*node{block}

	m.set(block, "type", nodeString, "incomplete_"+block.field("type").text())
	if id := block.field("id"); id != nil {
		m.set(block, "tool_use_id", nodeString, id.text())
	}
	m.remove(block, "id")
	m.remove(block, "input")
	m.remove(block, "signature")
}

func (anthropic) finishMerge(m *merger, _ *summary) {
	for _, block := range m.root.field("content").sortedObjects() {
		input := block.field("partial_json").text()
		m.remove(block, "partial_json")
		switch {
		case input == "":
		case jsonview.IsValid(input):
			m.set(block, "input", nodeRaw, input)
		default:
			m.fail(ErrNotMergeable)
		}
	}
}

func (anthropic) collectFrame(c *Collector, frame gjson.Result, p *Payload) {
	if p.ResponseID == "" {
		jsonview.SetID(&p.ResponseID, frame.Get("message"), "id") // The event message_start has it.
	}
	if withdrawsBlock(frame) {
		index := int(frame.Get("index").Int())
		// The text stays unless another block replaces it, as in incomplete_content.
		c.withdraw(index, func(f Fragment) bool { return f.Field != "text" })
		c.interruptedItem = &index
		return
	}
	if c.interruptedItem != nil && frame.Get("type").Str == "content_block_start" {
		c.withdraw(*c.interruptedItem, func(Fragment) bool { return true })
		c.interruptedItem = nil
	}
	collectFrame(c, frame)
	if c.IsStream {
		return
	}
	for i, block := range jsonview.Elements(frame.Get("incomplete_content")) {
		if block.Get("type").Str == "incomplete_text" {
			at := Cursor{Position: Position{Item: int(frame.Get("content.#").Int()) + i, Field: "text", hasItem: true}}
			c.AddText(at, block.Get("text").Str)
		}
	}
}

// withdraw moves the matching fragments of an output item to Withdrawn.
func (c *Collector) withdraw(item int, matches func(Fragment) bool) {
	c.discard(func(f Fragment) bool {
		isWithdrawn := f.hasItem && f.Item == item && matches(f)
		if isWithdrawn {
			c.Withdrawn = append(c.Withdrawn, jsonview.Readable(strutil.ValidUTF8(string(f.Text))))
		}
		return isWithdrawn
	})
}
