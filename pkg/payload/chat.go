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

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// Chat is a chat request in one form for all APIs. [Payload.Messages] has whatever can be read, for display and search.
// A Chat has exactly what the model was given, or else there is none. Its strings are valid UTF-8.
type Chat struct {
	// Instructions is the system prompt of an API that has a field for it.
	Instructions string
	Messages     []ChatMessage
	// Tools has the functions. It lacks the tools that are built into an API, because they have no schema.
	Tools []ChatTool
	// PreviousResponseID is the response whose history precedes Messages, or "".
	PreviousResponseID string
}

// ChatMessage is a message of RoleSystem, RoleUser, RoleAssistant or RoleTool.
type ChatMessage struct {
	Role, Content, Reasoning string
	Calls                    []ChatCall
	// Name is that of the tool or of the participant, and CallID the call that a result is for. Both may be empty.
	Name, CallID string
}

// ChatCall is a call of a function. Its ID may be empty. Arguments is a compact JSON object.
type ChatCall struct {
	ID, Name, Arguments string
}

// ChatTool is a function. Schema is the JSON schema of its arguments, as a compact object.
type ChatTool struct {
	Name, Description, Schema string
}

// ChatAnswer is a choice of a response. With a problem, its message is zero, unless all of an unfinished or empty
// answer could be read.
type ChatAnswer struct {
	ChatMessage
	Problem ChatProblem
}

// ChatProblem is why a body has no exact form as a chat. It is a phrase for people, without any payload.
type ChatProblem string

// The values of ChatProblem.
const (
	ChatOK          ChatProblem = ""
	ChatUnreadable  ChatProblem = "unreadable body"
	ChatMedia       ChatProblem = "image, audio or file"
	ChatUnsupported ChatProblem = "built-in tool or unknown content"
	ChatArguments   ChatProblem = "invalid tool arguments"
	ChatServerState ChatProblem = "history on the server"
	ChatPrefill     ChatProblem = "prefilled answer"
	ChatUnfinished  ChatProblem = "unfinished answer"
	ChatEmpty       ChatProblem = "empty answer"
)

// IsChat reports whether an exchange is a chat. The response, which may be empty, decides for a request to the
// Responses API without a path.
func (d Decoder) IsChat(response Body) bool {
	if d.operation == OperationNone && d.Family() == FamilyLLM {
		return d.ResponseMetadata(response).Protocol == ProtocolOpenAIResponses
	}
	return d.operation == OperationChat
}

// DecodeChat decodes a chat request. The Chat is valid only with ChatOK.
func (d Decoder) DecodeChat(body Body) (Chat, ChatProblem) {
	text := strings.TrimLeft(string(body.Data), leadingSpace)
	if !isValidJSON(text) {
		return Chat{}, ChatUnreadable
	}

	var r chatReader
	var chat Chat
	for name, value := range fields(gjson.Parse(text)) {
		if isEmpty(value) {
			continue
		}
		switch name {
		case "system", "instructions":
			chat.Instructions = ownText(r.readText(value))
		case "systemInstruction", "system_instruction":
			chat.Instructions = ownText(r.readText(value.Get("parts")))
		case "messages", "input":
			r.readMessages(value)
		case "contents":
			for _, content := range elements(value) {
				r.readGeminiContent(content, content.Get("role").Str == "model")
			}
		case "tools", "functions":
			r.readTools(value)
		case "previous_response_id":
			chat.PreviousResponseID = ownText(value.Str)
		case "conversation", "prompt", "cachedContent", "cached_content":
			r.fail(ChatServerState)
		case "documents", "data_sources":
			r.fail(ChatUnsupported)
		}
	}
	chat.Messages, chat.Tools = r.finish(), r.tools

	switch {
	case len(chat.Messages) == 0:
		r.fail(ChatUnreadable)
	case chat.Messages[len(chat.Messages)-1].Role == llm.RoleAssistant:
		// Whether the answer continues this message or follows it depends on the server.
		r.fail(ChatPrefill)
	}
	return chat, r.problem
}

// DecodeAnswers decodes a chat response, which may be a stream. It returns one answer per choice, and at least one.
func (d Decoder) DecodeAnswers(body Body) []ChatAnswer {
	stream := d.readStream(body, maxWholeMergeBytes)
	metadata := stream.Metadata()
	if metadata.Failure() != "" {
		return []ChatAnswer{{Problem: ChatUnfinished}}
	}
	data := body.Data
	if metadata.IsStream {
		var err error
		if data, err = stream.Merged(); err != nil {
			return []ChatAnswer{{Problem: ChatUnreadable}}
		}
	}
	text := strings.TrimLeft(string(data), leadingSpace)
	if !isValidJSON(text) {
		return []ChatAnswer{{Problem: ChatUnreadable}}
	}

	response := gjson.Parse(text)
	choices := []gjson.Result{response}
	if several := firstField(response, "choices", "candidates"); several.Get("0").Exists() {
		choices = several.Array()
	}
	answers := make([]ChatAnswer, len(choices))
	for i, choice := range choices {
		answers[i] = readAnswer(metadata.Protocol, choice)
	}
	return answers
}

func readAnswer(protocol Protocol, choice gjson.Result) ChatAnswer {
	var r chatReader
	switch protocol {
	case ProtocolOpenAIChat, ProtocolOllama:
		r.readMessage(choice.Get("message"), llm.RoleAssistant)
	case ProtocolAnthropic:
		r.readMessage(choice, llm.RoleAssistant)
	case ProtocolOpenAIResponses:
		r.readMessages(choice.Get("output"))
	case ProtocolGemini:
		r.readGeminiContent(choice.Get("content"), true)
	default:
		r.fail(ChatUnreadable)
	}

	var answer ChatAnswer
	switch messages := r.finish(); {
	case len(messages) == 1 && messages[0].Role == llm.RoleAssistant:
		answer.ChatMessage = messages[0]
	case len(messages) > 0:
		r.fail(ChatUnsupported)
	}
	// vLLM's stop_reason is the text that ended the answer, so finish_reason comes first.
	reason := firstField(choice, "finish_reason", "finishReason", "stop_reason", "done_reason", "status")
	switch isFinished := isNaturalEnd(reason.Str); {
	case r.problem != ChatOK && isFinished:
		return ChatAnswer{Problem: r.problem}
	case r.problem != ChatOK:
		return ChatAnswer{Problem: ChatUnfinished} // The cause of arguments that break off.
	case !isFinished:
		answer.Problem = ChatUnfinished
	case strings.TrimSpace(answer.Content) == "" && len(answer.Calls) == 0:
		answer.Problem = ChatEmpty
	}
	return answer
}

// isNaturalEnd reports whether the model ended its answer, rather than a limit or a filter.
func isNaturalEnd(finishReason string) bool {
	switch strings.ToLower(finishReason) {
	case "", "stop", "stop_sequence", "eos", "eos_token", "end_turn", "completed",
		"tool_calls", "tool_use", "function_call":
		return true
	}
	return false
}

// chatReader collects messages and tools. It knows each type of content, and fails on any other.
type chatReader struct {
	messages []ChatMessage
	tools    []ChatTool
	// problem is the first one.
	problem ChatProblem

	// The message that is being read. Its role is empty if there is none.
	current            ChatMessage
	content, reasoning strings.Builder
}

func (r *chatReader) fail(problem ChatProblem) {
	r.problem = cmp.Or(r.problem, problem)
}

// begin starts a message, or continues one of the assistant: the Responses API and Gemini spread it over several.
func (r *chatReader) begin(role string) {
	if role != llm.RoleAssistant || r.current.Role != llm.RoleAssistant {
		r.finish()
		r.current.Role = role
	}
}

// finish ends the current message, and returns all.
func (r *chatReader) finish() []ChatMessage {
	if r.current.Role != "" {
		r.current.Content, r.current.Reasoning = validUTF8(r.content.String()), validUTF8(r.reasoning.String())
		r.messages = append(r.messages, r.current)
	}
	if len(r.messages) > maxMessages {
		r.messages = nil
		r.fail(ChatUnreadable)
	}
	r.current = ChatMessage{}
	r.content.Reset()
	r.reasoning.Reset()
	return r.messages
}

// ownText returns valid UTF-8 that does not keep a whole body in memory.
func ownText(text string) string {
	return strings.Clone(validUTF8(text))
}

func appendText(target *strings.Builder, separator, text string) {
	if target.Len() > 0 && text != "" {
		target.WriteString(separator)
	}
	target.WriteString(text)
}

// addText continues the current message, unless a result has ended it.
func (r *chatReader) addText(role, separator, text string) {
	if r.current.Role != role {
		r.begin(role)
	}
	appendText(&r.content, separator, text)
}

func (r *chatReader) addCall(id, name string, arguments gjson.Result) {
	text := arguments.Raw
	if arguments.Type == gjson.String {
		text = arguments.Str
	}
	if text == "" || text == "null" {
		text = "{}"
	}
	object, isValid := portableObject(text, false)
	if !isValid || name == "" {
		r.fail(ChatArguments)
	}
	r.begin(llm.RoleAssistant)
	r.current.Calls = append(r.current.Calls, ChatCall{ID: ownText(id), Name: ownText(name), Arguments: object})
}

func (r *chatReader) addResult(callID, name, text string) {
	r.begin(llm.RoleTool)
	r.current.CallID, r.current.Name = ownText(callID), ownText(name)
	r.content.WriteString(text)
}

// readText returns a string, or the text parts of an array, one per line.
func (r *chatReader) readText(value gjson.Result) string {
	if value.IsObject() {
		return compact(value.Raw)
	}
	if !value.IsArray() {
		return value.String()
	}
	var text strings.Builder
	for _, part := range elements(value) {
		if partText := part.Get("text"); partText.Type == gjson.String {
			appendText(&text, "\n", partText.Str)
		} else {
			r.failOnType(part.Get("type").Str)
		}
	}
	return text.String()
}

func (r *chatReader) failOnType(partType string) {
	switch strings.TrimPrefix(strings.TrimSuffix(partType, "_url"), "input_") {
	case "image", "audio", "video", "file", "document":
		r.fail(ChatMedia)
	case "item_reference", "compaction":
		r.fail(ChatServerState)
	default:
		r.fail(ChatUnsupported)
	}
}

// readMessages reads the messages of OpenAI, Anthropic or Ollama, or the items of the Responses API.
func (r *chatReader) readMessages(messages gjson.Result) {
	if messages.Type == gjson.String {
		r.addText(llm.RoleUser, "", messages.Str)
	}
	for _, item := range elements(messages) {
		if role := item.Get("role").Str; role != "" {
			r.readMessage(item, role)
			continue
		}
		switch itemType := item.Get("type").Str; itemType {
		case "function_call":
			r.addCall(item.Get("call_id").Str, item.Get("name").Str, item.Get("arguments"))
		case "function_call_output":
			r.addResult(item.Get("call_id").Str, "", r.readText(item.Get("output")))
		case "reasoning":
			r.begin(llm.RoleAssistant)
			appendText(&r.reasoning, "\n", r.readText(firstField(item, "content", "summary")))
		default:
			r.failOnType(itemType)
		}
	}
}

func (r *chatReader) readMessage(message gjson.Result, role string) {
	var content, calls, legacyCall gjson.Result
	var name, callID, reasoning, refusal string
	for field, value := range fields(message) {
		if isEmpty(value) {
			continue
		}
		switch field {
		case "content":
			content = value
		case "tool_calls":
			calls = value
		case "function_call":
			legacyCall = value
		case "name", "tool_name":
			name = value.Str
		case "tool_call_id":
			callID = value.Str
		case "reasoning_content", "reasoning", "thinking":
			reasoning = cmp.Or(reasoning, value.Str) // Some servers send it twice.
		case "refusal":
			refusal = value.Str
		case "images", "audio":
			r.fail(ChatMedia)
		}
	}

	switch role {
	case llm.RoleTool, "function":
		r.addResult(callID, name, r.readText(content))
		return
	case "developer":
		role = llm.RoleSystem
	case llm.RoleSystem, llm.RoleUser, llm.RoleAssistant:
	default:
		r.fail(ChatUnsupported)
	}

	// A user message of Anthropic's API that begins with results has no text of its own before them.
	if role == llm.RoleUser && content.IsArray() && content.Get("0.type").Str == "tool_result" {
		r.finish()
	} else {
		r.begin(role)
		r.current.Name = ownText(name)
	}
	appendText(&r.reasoning, "\n", reasoning)
	r.readContent(content, role)
	appendText(&r.content, "\n", refusal)
	for _, call := range calls.Array() {
		function := call.Get("function")
		if !function.IsObject() {
			r.fail(ChatUnsupported)
		}
		r.addCall(call.Get("id").Str, function.Get("name").Str, function.Get("arguments"))
	}
	if legacyCall.Exists() {
		r.addCall("", legacyCall.Get("name").Str, legacyCall.Get("arguments"))
	}
}

func (r *chatReader) readContent(content gjson.Result, role string) {
	if !content.IsArray() {
		appendText(&r.content, "\n", r.readText(content))
		return
	}
	separator := "\n"
	for _, part := range elements(content) {
		switch partType := part.Get("type").Str; partType {
		case "text", "input_text", "output_text", "refusal":
			r.addText(role, separator, firstField(part, "text", "refusal").Str)
			if role == llm.RoleAssistant {
				separator = "" // A citation splits an answer inside a sentence.
			}
		case "thinking":
			appendText(&r.reasoning, "\n", r.readText(part.Get("thinking")))
		case "redacted_thinking":
		case "tool_use":
			r.addCall(part.Get("id").Str, part.Get("name").Str, part.Get("input"))
		case "tool_result":
			r.addResult(part.Get("tool_use_id").Str, "", r.readText(part.Get("content")))
		default:
			r.failOnType(partType)
		}
	}
}

func (r *chatReader) readGeminiContent(content gjson.Result, isModel bool) {
	role, separator := llm.RoleAssistant, "" // The chunks of an answer may end inside a word.
	if !isModel {
		role, separator = llm.RoleUser, "\n"
		r.finish()
	}
	for _, part := range elements(content.Get("parts")) {
		if !part.IsObject() {
			r.fail(ChatUnsupported)
		}
		for name, value := range fields(part) {
			if value.Type == gjson.Null {
				continue
			}
			switch strings.ToLower(strings.ReplaceAll(name, "_", "")) {
			case "text":
				if isModel && part.Get("thought").Bool() {
					r.begin(role)
					r.reasoning.WriteString(value.Str)
				} else {
					r.addText(role, separator, value.Str)
				}
			case "functioncall":
				r.addCall(value.Get("id").Str, value.Get("name").Str, value.Get("args"))
			case "functionresponse":
				if !isEmpty(value.Get("parts")) {
					r.fail(ChatMedia)
				}
				r.addResult(value.Get("id").Str, value.Get("name").Str, r.readText(value.Get("response")))
			case "inlinedata", "filedata":
				r.fail(ChatMedia)
			case "thought", "thoughtsignature", "partmetadata", "videometadata", "mediaresolution":
			default:
				r.fail(ChatUnsupported)
			}
		}
	}
}

func (r *chatReader) readTools(tools gjson.Result) {
	for _, tool := range elements(tools) {
		for _, declaration := range elements(firstField(tool, "functionDeclarations", "function_declarations")) {
			r.readFunction(declaration)
		}
		switch toolType := tool.Get("type").Str; {
		case tool.Get("function").IsObject():
			r.readFunction(tool.Get("function"))
		case toolType == "function", tool.Get("input_schema").Exists(), toolType == "" && tool.Get("name").Exists():
			r.readFunction(tool)
		}
	}
}

func (r *chatReader) readFunction(function gjson.Result) {
	schema := firstField(function, "parameters", "input_schema", "parametersJsonSchema", "parameters_json_schema")
	object, isValid := portableObject(cmp.Or(schema.Raw, `{"type":"object","properties":{}}`), true)
	if !isValid {
		r.fail(ChatUnreadable)
	}
	r.tools = append(r.tools, ChatTool{
		Name:        ownText(function.Get("name").Str),
		Description: ownText(function.Get("description").Str),
		Schema:      object,
	})
}

// geminiTypes are Gemini's names for the types of JSON Schema.
var geminiTypes = []string{"OBJECT", "ARRAY", "STRING", "NUMBER", "INTEGER", "BOOLEAN", "NULL"}

// portableObject encodes a JSON object again, in the same order, with valid UTF-8 and without needless escapes. It
// rejects what many parsers cannot read: more than maxDepth levels, and in arguments, numbers beyond 64 bits.
func portableObject(text string, isSchema bool) (object string, isValid bool) {
	value := gjson.Parse(text)
	if !isValidJSON(text) || !value.IsObject() {
		return "", false
	}
	encoded, isValid := appendPortable(nil, value, isSchema, maxDepth)
	return string(encoded), isValid
}

func appendPortable(target []byte, value gjson.Result, isSchema bool, depth int) (_ []byte, isValid bool) {
	switch {
	case value.Type == gjson.String:
		return appendQuoted(target, validUTF8(value.Str)), true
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
			target = append(appendQuoted(target, validUTF8(key.Str)), ':')
		}
		if isSchema && key.Str == "type" && slices.Contains(geminiTypes, element.Str) {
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
