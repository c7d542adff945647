/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// ProtocolOpenAIChat is OpenAI's chat completions and completions.
const ProtocolOpenAIChat Protocol = "openai-chat"

// openAIChat decodes OpenAI's chat completions and completions, as the many compatible servers implement them.
type openAIChat struct {
	openAIStyle
}

func (openAIChat) name() Protocol { return ProtocolOpenAIChat }

func (openAIChat) describe() traits {
	return traits{
		credentials: []string{
			// Azure OpenAI
			"data_sources.*.parameters.authentication.key",
			"data_sources.*.parameters.embedding_dependency.authentication.key",
			// LiteLLM also accepts these secrets as objects.
			"vertex_credentials", "credential_values", "credentials.*.credential_values",
		},
		structure: expandPatterns([]string{"messages.*", "choices.*.message", "choices.*.delta"},
			[]string{"role", "tool_call_id", "tool_calls.*.id", "tool_calls.*.type", "tool_calls.*.function.name"},
			"id", "model", "usage", "max_tokens", "max_completion_tokens", "tools", "tool_choice", "functions",
			"response_format", "choices.*.usage", "x_groq.usage"),
		outputRepeats: []string{"choices.*.message.audio.data", "choices.*.delta.audio.data"},
		partLists:     map[string]partListReader{"content": joinNestedParts},
		historyField:  "messages",
		textFields:    []string{"function", "custom", "url_citation", "transcript", "filepath", "search_results"},
		partTypes: map[string]partType{
			"text": textType, "refusal": textType,
			"image_url": mediaType, "input_audio": mediaType, "file": mediaType,
			"audio_url": mediaType, "video_url": mediaType, "input_video": mediaType, "audio": mediaType, "video": mediaType,
			"document_url": mediaType, "file_url": mediaType,
		},
	}
}

func (openAIChat) matchPath(path string) (Operation, bool) {
	if strings.HasSuffix(path, "/chat/completions") {
		return OperationChat, true
	}
	return OperationTextCompletion, strings.HasSuffix(path, "/completions")
}

func (openAIChat) matchRequestShape(s shape) Operation {
	switch {
	case s.hasMessages():
		return OperationChat
	case s.has("prompt") && (s.hasModel() || s.has("max_tokens", "n_predict")):
		return OperationTextCompletion
	}
	return OperationNone
}

func (openAIChat) matchResponseShape(s shape) (Operation, bool) {
	choice := s.first("choices")
	if choice.Get("delta").IsObject() || choice.Get("message").IsObject() {
		return OperationChat, true
	}
	return OperationTextCompletion, s["object"].Str == "text_completion" || choice.Get("finish_reason").Exists()
}

func (openAIChat) matchResponse(frame gjson.Result) bool {
	return frame.Get("choices").IsArray()
}

func (openAIChat) observe(frame gjson.Result, s *summary) {
	var usage, timings gjson.Result
	isRunning := false
	for name, value := range jsonview.Fields(frame) {
		switch name {
		case "choices":
			isRunning = observeChoices(value, s)
		case "finish_reason":
			s.observeTopLevelReason(frame)
		case "usage":
			usage = value
		case "timings":
			timings = value
		case "x_groq":
			s.observeUsage(value.Get("usage"))
		default:
			s.observeCommon(name, value)
		}
	}
	s.observeUsage(usage)
	if !timings.IsObject() {
		return
	}

	// Fall back to llama.cpp's "timings" if usage is absent. It counts each choice separately, so add the counts up.
	reported := parseTimings(timings)
	if !usage.IsObject() {
		s.setUsage(reported)
	}
	if !isRunning && reported.OutputTokens > 0 {
		s.addChoiceOutput()
	}
}

// finishReasonStop is the finish reason of a choice that the model has ended.
const finishReasonStop = "stop"

// observeChoices records the choices' finish reasons and usage in s, and reports whether any choice is unfinished.
func observeChoices(choices gjson.Result, s *summary) (isRunning bool) {
	for i, choice := range jsonview.Elements(choices) {
		if i == maxChoices {
			break
		}
		index, reason := int64(i), ""
		for name, value := range jsonview.Fields(choice) {
			switch name {
			case "index":
				index = max(parseIndex(value), 0)
			case "finish_reason":
				reason = value.Str
			case "usage":
				s.observeUsage(value) // Moonshot
			}
		}
		if s.hasFinishReason(index) && (choice.Get("delta.content").Str != "" || choice.Get("text").Str != "") {
			s.hasTextAfterFinish = true
		}
		// Xinference 4.1 follows "length" with a frame that has no text and the reason "stop".
		isEmptyStop := reason == finishReasonStop && s.hasFinishReason(index) && !s.hasTextAfterFinish
		if !isEmptyStop {
			s.observeChoice(index, reason)
		}
		isRunning = isRunning || reason == ""
	}
	return isRunning
}

// mergeRule says how to merge a streamed field. It reuses llama.cpp's rules, as that server adds its native fields.
func (openAIChat) mergeRule(name string) mergeRule {
	if name == "id" {
		return mergeFirst // Groq's compound models give each frame another ID, and the last frame "stub".
	}
	return llamaCpp{}.mergeRule(name)
}

// listText wraps a string in a list of one text block. Mistral streams content first as blocks, and then as strings.
func (openAIChat) listText(text gjson.Result) gjson.Result {
	return gjson.Parse(`[{"type":"text","text":` + text.Raw + `}]`)
}

func (openAIChat) allowsTemplate(s *summary) bool { return s.finishedChoices() == 0 }

func (openAIChat) merge(frame gjson.Result, m *merger) {
	m.mergeFrame(frame)
}

func (openAIChat) finishMerge(m *merger, s *summary) {
	root := m.root
	m.remove(root, "obfuscation") // Padding that hides the length of a frame.
	m.remove(root, "p")           // Mistral's padding.
	if root.field("object").text() == "chat.completion.chunk" {
		m.set(root, "object", nodeString, "chat.completion")
	}

	choices := root.field("choices").sortedObjects()
	for _, choice := range choices {
		finishChoice(m, choice)
		// The merger keeps the last finish reason, which observeChoices may have ignored.
		index := max(choice.index, 0)
		if choice.field("finish_reason").text() == finishReasonStop && s.hasFinishReason(index) {
			m.set(choice, "finish_reason", nodeString, s.finishReasons[index])
		}
	}
	for _, holder := range append(choices, root.field("x_groq")) {
		if usage := holder.field("usage"); usage != nil {
			if root.field("usage").isNull() {
				root.fields["usage"] = usage
			}
			delete(holder.fields, "usage")
		}
	}
	if s.perChoice.earlierTokens > 0 {
		m.setCount(root.field("usage"), "completion_tokens", s.usage.OutputTokens)
		m.setCount(root.field("usage"), "total_tokens", s.usage.InputTokens+s.usage.OutputTokens)
		m.setCount(root.field("timings"), "predicted_n", s.usage.OutputTokens)
	}
}

// finishChoice turns the delta of a choice into its message.
func finishChoice(m *merger, choice *node) {
	message := choice.field("delta")
	if !message.is(nodeObject) {
		return
	}
	if call := message.field("tool_calls"); call.is(nodeObject) { // TGI
		message.fields["tool_calls"] = &node{kind: nodeArray, items: []*node{call}}
	}
	for _, call := range message.field("tool_calls").sortedObjects() {
		m.remove(call, "index")
	}
	if message.field("content") == nil {
		m.set(message, "content", nodeRaw, "null")
	}
	if choice.field("finish_reason") == nil { // Some gateways omit what is null.
		m.set(choice, "finish_reason", nodeRaw, "null")
	}
	choice.fields["message"] = message
	delete(choice.fields, "delta")
}

func collectChoices(c *Collector, choices gjson.Result) {
	for i, choice := range jsonview.Elements(choices) {
		at := Cursor{Position: Position{choice: i, Field: "text"}}
		if index := choice.Get("index"); index.Exists() {
			at.choice = int(index.Int())
		}
		message, delta := choice.Get("message"), choice.Get("delta")
		c.Read(at, message)
		c.Read(at, delta)
		// Together AI repeats a chat's content in "text", so read that field only without a message or a delta.
		if jsonview.IsEmpty(message) && jsonview.IsEmpty(delta) {
			c.Read(at, choice.Get("text"))
		}
		c.countTokenIDs(choice)
	}
}

func collectToolCalls(c *Collector, at Cursor, calls gjson.Result) {
	switch {
	case calls.IsArray():
		for _, call := range jsonview.Elements(calls) {
			collectToolCall(c, at, call)
		}
	case !jsonview.IsEmpty(calls):
		collectToolCall(c, at, calls) // TGI sends one call without a list.
	}
}

func collectToolCall(c *Collector, at Cursor, call gjson.Result) {
	if !at.IsPiece && !jsonview.FirstField(call, "function", "custom").IsObject() {
		at = c.MarkInexact(at, llm.Unsupported)
	}
	if !call.IsObject() {
		return
	}
	key := itemKey{index: noIndex} // A whole call continues no other.
	if at.IsPiece {
		key = parseItemKey(call, true)
	}
	at = at.inCall()
	at.Part = int(max(key.index, 0))
	c.beginCall(at.Position, key)
	c.readValue(at, call)
}

// lacksChoice reports whether a response from OpenAI's /chat/completions has had no entry in "choices" so far. It
// applies only to a POST, because a GET lists stored completions instead.
func (s *Stream) lacksChoice() bool {
	d := s.decoder
	isChat := d.isPost() && s.protocol.name() == ProtocolOpenAIChat && strings.HasSuffix(d.Path, "/chat/completions")
	return isChat && len(s.summary.finishReasons) == 0 && !s.mayHideChoice
}
