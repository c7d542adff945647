/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// turn is an exchange of a test.
type turn struct {
	// path defaults to chatPath. With noPath, the events come from KServe's logger.
	path, request, response string
	attributes              []string
	hasFailed               bool
}

const noPath = "none"

func (tn turn) events(n int) []*cloudevents.Event {
	if tn.path == noPath {
		return []*cloudevents.Event{
			newKServeEvent(table.KindRequest, fmt.Sprint(n), tn.request, ""),
			newKServeEvent(table.KindResponse, fmt.Sprint(n), tn.response, ""),
		}
	}
	path := cmp.Or(tn.path, chatPath)
	events := newExchange(n, path, tn.request, tn.response, tn.attributes...)
	if tn.hasFailed {
		events[1] = newEvent(table.KindFailure, n, path, tn.response, tn.attributes...)
	}
	return events
}

func (tn turn) with(attributes ...string) turn {
	tn.attributes = attributes
	return tn
}

func (tn turn) at(path string) turn {
	tn.path = path
	return tn
}

func message(role, text string) string {
	return fmt.Sprintf(`{"role":%q,"content":%s}`, role, quoteJSON(text))
}

func user(text string) string      { return message("user", text) }
func assistant(text string) string { return message("assistant", text) }
func list(items ...string) string  { return "[" + strings.Join(items, ",") + "]" }
func sse(frames ...string) string  { return "data: " + strings.Join(frames, "\n\ndata: ") + "\n\n" }

func messages(items ...string) string { return `{"model":"m","messages":` + list(items...) + `}` }

// chat is a chat completion, whose last message is the answer.
func chat(items ...string) turn {
	last := len(items) - 1
	return turn{
		request:  messages(items[:last]...),
		response: `{"choices":[{"message":` + items[last] + `,"finish_reason":"stop"}]}`,
	}
}

// followUp is a later turn of a history.
func followUp(items ...string) turn {
	return chat(append(items, user("Go on"), assistant("No."))...)
}

func responsesTurn(request, id string, output ...string) turn {
	response := fmt.Sprintf(`{"id":%q,"object":"response","status":"completed","output":%s}`, id, list(output...))
	return turn{path: responsesPath, request: request, response: response}
}

func input(items ...string) string { return `{"model":"m","input":` + list(items...) + `}` }

func outputText(text string) string {
	return `{"type":"message","role":"assistant","content":[{"type":"output_text","text":` + quoteJSON(text) + `}]}`
}

func successor(previousID, id string) turn {
	return responsesTurn(`{"model":"m","input":"Go on","previous_response_id":"`+previousID+`"}`, id, outputText("No."))
}

func toolCalls(calls ...string) string {
	return `{"role":"assistant","tool_calls":` + list(calls...) + `}`
}

func toolCall(id, name, arguments string) string {
	const format = `{"id":%q,"type":"function","function":{"name":%q,"arguments":%s}}`
	return fmt.Sprintf(format, id, name, quoteJSON(arguments))
}

func anthropicTurn(request string, content ...string) turn {
	response := `{"type":"message","stop_reason":"end_turn","content":` + list(content...) + `}`
	return turn{path: anthropicPath, request: request, response: response}
}

func geminiContent(role string, parts ...string) string {
	return fmt.Sprintf(`{"role":%q,"parts":%s}`, role, list(parts...))
}

func geminiTurn(response string, contents ...string) turn {
	return turn{path: geminiPath, request: `{"contents":` + list(contents...) + `}`, response: response}
}

func candidate(parts ...string) string {
	return `{"candidates":[{"content":` + geminiContent("model", parts...) + `,"finishReason":"STOP"}]}`
}

func textPart(text string) string { return `{"type":"text","text":` + quoteJSON(text) + `}` }

var conversationID = regexp.MustCompile(`^[0-9a-f]{32}$`)

// letterPattern gives each distinct ID a letter, in the order of appearance, and a missing ID a hyphen.
func letterPattern(t *testing.T, ids []string) string {
	t.Helper()
	letters := map[string]rune{"": '-'}
	var pattern []rune
	for _, id := range ids {
		if _, isKnown := letters[id]; !isKnown {
			if !conversationID.MatchString(id) {
				t.Errorf("invalid ID %q", id)
			}
			letters[id] = 'a' + rune(len(letters)-1)
		}
		pattern = append(pattern, letters[id])
	}
	return string(pattern)
}

// idsInOrder sends all turns to one server.
func idsInOrder(t *testing.T, options PipelineOptions, turns []turn) []string {
	f := newFixture(t, options)
	var ids []string
	for i, turn := range turns {
		ids = append(ids, f.row(turn.events(i+1)...).ConversationID)
	}
	return ids
}

// checkConversations checks the conversations of turns that arrive in order. The result must be the same if each
// response arrives before its request, and if the hashes of the bodies are no longer cached when a row is finalized.
func checkConversations(t *testing.T, options PipelineOptions, want string, turns []turn) {
	t.Helper()
	ids := idsInOrder(t, options, turns)
	if got := letterPattern(t, ids); got != want {
		t.Errorf("conversations = %s, want %s", got, want)
	}

	receiver, uncached := newFixture(t, options), newFixture(t, options).pipeline
	for i, turn := range turns {
		events := turn.events(i + 1)
		row := join(receiver.ingest(events[1]), receiver.ingest(events[0]))
		if uncached.FinalizeRow(row); row.ConversationID != ids[i] {
			t.Errorf("turn %d without cached hashes: ID = %q, want %q", i, row.ConversationID, ids[i])
		}
	}
}

var (
	question = user("What is a fish?")
	reply    = assistant("An animal.")
	first    = chat(question, reply)
	second   = followUp(question, reply)
)

func TestOpeningIsRecognisedWithoutItsMedia(t *testing.T) {
	whole, cut := "See "+strings.Repeat("A", 8000), "See [bytes omitted by Sidenote: 6000]"
	turns := []turn{chat(user(whole), assistant(whole)), followUp(user(cut), assistant(cut))}
	checkConversations(t, PipelineOptions{}, "aa", turns)
}

func TestChatThatOpensWithOnlyAPictureIsOneConversation(t *testing.T) {
	const (
		openAI    = `{"role":"user","content":[{"type":"image_url","image_url":{"url":"data:image/png;base64,AAAA"}}]}`
		anthropic = `{"role":"user","content":[{"type":"image","source":{"type":"base64","data":"AAAA"}}]}`
		responses = `{"role":"user","content":[{"type":"input_image","image_url":"data:image/png;base64,AAAA"}]}`
		ollama    = `{"role":"user","content":"","images":["AAAA"]}`
	)
	gemini := geminiContent("user", `{"inlineData":{"data":"AAAA","mime_type":"image/png"}}`)
	kite, greeting, next := assistant("A kite."), assistant("Hello"), user("Go on")
	ollamaTurn := func(items ...string) turn {
		return turn{path: "/api/chat", request: messages(items...), response: `{"message":` + kite + `,"done":true}`}
	}
	for name, turns := range map[string][]turn{
		"OpenAI":           {chat(openAI, kite), followUp(openAI, kite)},
		"after a greeting": {chat(greeting, openAI, kite), followUp(greeting, openAI, kite)},
		"Ollama":           {ollamaTurn(ollama), ollamaTurn(ollama, kite, next)},
		"Anthropic": {
			anthropicTurn(messages(anthropic), textPart("A kite.")),
			anthropicTurn(messages(anthropic, kite, next), textPart("No.")),
		},
		"Responses": {
			responsesTurn(input(responses), "resp_1", outputText("A kite.")),
			responsesTurn(input(responses, outputText("A kite."), next), "resp_2", outputText("No.")),
		},
		"Gemini": {
			geminiTurn(candidate(`{"text":"A kite."}`), gemini),
			geminiTurn(candidate(`{"text":"No."}`),
				gemini, geminiContent("model", `{"text":"A kite."}`), geminiContent("user", `{"text":"Go on"}`)),
		},
	} {
		t.Run(name, func(t *testing.T) { checkConversations(t, PipelineOptions{}, "aa", turns) })
	}
	checkConversations(t, PipelineOptions{}, "ab", []turn{chat(openAI, kite), chat(openAI, assistant("A cat."))})
}

func TestResentOpeningIsRecognised(t *testing.T) {
	const (
		toolResult   = `{"role":"tool","tool_call_id":"x7Kq2mP1","content":"Snow"}`
		functionCall = `{"type":"function_call","call_id":"x7Kq2mP1","name":"f","arguments":"{\"a\":1}"}`
		callOutput   = `{"type":"function_call_output","call_id":"x7Kq2mP1","output":"Snow"}`
		useResult    = `{"role":"user","content":[{"type":"tool_result","tool_use_id":"x7Kq2mP1","content":"Snow"}]}`
	)
	geminiQuestion := geminiContent("user", textPart("What is a fish?"))
	// If a client changes an earlier message, only a long answer identifies the turn.
	const longText = "An animal that lives in water, and that breathes through its gills."
	long := assistant(longText)
	// afterReasoning changes the question, so that the answer must match although its reasoning does not.
	afterReasoning := func(answer, resent string) []turn {
		return []turn{chat(user("What is a fish, in short?"), answer), followUp(question, resent)}
	}

	for name, turns := range map[string][]turn{
		"unchanged": {first, second, followUp(question, reply, user("Go on"), assistant("No."))},
		"system prompt": {
			chat(message("system", "It is 12:00."), question, long),
			followUp(message("developer", "It is 12:01."), question, message("system", "Be brief."), long),
		},
		"greeting":    {chat(assistant("Welcome!"), question, reply), followUp(assistant("Welcome!"), question, reply)},
		"white space": {chat(user("What is a fish?\r\n"), assistant("\n\nAn  animal. ")), second},
		"parts and cache_control": {
			first,
			followUp(
				`{"role":"user","content":[{"type":"text","text":"What is a fish?",`+
					`"cache_control":{"type":"ephemeral"}}]}`,
				`{"role":"assistant","content":`+list(textPart("An ani"), textPart("mal."))+`}`),
		},
		"several user messages": {
			chat(user("<cwd>/src</cwd>"), question, long),
			followUp(user("<cwd>/src</cwd>\nWhat is a fish?"), long),
		},
		"reminders": {
			chat(user("<system-reminder>No tasks.</system-reminder>What is a fish?"), long),
			followUp(user("<system-reminder>One task.</system-reminder>"), question, long),
		},
		"reasoning in tags":       afterReasoning(assistant("<think>Easy.</think>\n"+longText), long),
		"reasoning without a tag": afterReasoning(assistant("Easy.</think>"+longText), long),
		"reasoning in a field":    afterReasoning(`{"reasoning_content":"Easy.",`+long[1:], long),
		"resent reasoning":        afterReasoning(long, assistant("<think>Easy.</think>"+longText)),
		"reasoning dropped later": {
			followUp(question, assistant("<think>Easy.</think>An animal.")),
			followUp(question, reply, user("Go on"), assistant("No.")),
		},
		"stream": {
			{request: first.request, response: sse(
				`{"choices":[{"index":0,"delta":{"role":"assistant","content":"An ani"}}]}`,
				`{"choices":[{"index":0,"delta":{"content":"mal."},"finish_reason":"stop"}]}`, `[DONE]`)},
			second,
		},
		"first of several choices": {
			{
				request:  first.request,
				response: `{"choices":[{"message":` + reply + `},{"message":` + assistant("Food.") + `}]}`,
			},
			second,
		},
		"tool calls": {
			chat(question, toolCalls(toolCall("x7Kq2mP1", "f", `{"b": 1.0, "a": "\u00e9<"}`), toolCall("x7Kq2mP2", "g", ``))),
			followUp(question, toolCalls(toolCall("x7Kq2mP2", "g", `{}`), toolCall("x7Kq2mP1", "f", `{"a":"é\u003c","b":1}`)),
				toolResult),
		},
		"prefill": {
			chat(question, assistant("An"), assistant(" animal.")),
			second,
		},
		"KServe's logger": {first.at(noPath), second.at(noPath)},
		"Responses": {
			responsesTurn(`{"model":"m","input":"What is a fish?"}`, "r1",
				`{"type":"reasoning","summary":[{"type":"summary_text","text":"Easy."}]}`,
				`{"type":"web_search_call","id":"w","action":{"type":"search","query":"fish"}}`,
				outputText("An "), outputText("animal."), functionCall),
			responsesTurn(input(question, reply, functionCall, callOutput), "r2", outputText("No.")),
		},
		"Responses from KServe's logger": {
			responsesTurn(input(question), "r1", outputText("An animal.")).at(noPath),
			responsesTurn(input(question, reply, user("Go on")), "r2", outputText("No.")).at(noPath),
		},
		"server-side conversation": {
			responsesTurn(`{"input":"One","conversation":"conv_1"}`, "r1", outputText("1")),
			responsesTurn(`{"input":"Two","conversation":{"id":"conv_1"}}`, "r2", outputText("2")),
		},
		"Anthropic": {
			{path: anthropicPath, request: first.request, response: sse(
				`{"type":"message_start","message":{"id":"m1","content":[]}}`,
				`{"type":"content_block_start","index":0,"content_block":{"type":"thinking","thinking":""}}`,
				`{"type":"content_block_delta","index":0,"delta":{"type":"thinking_delta","thinking":"Easy."}}`,
				`{"type":"content_block_start","index":1,`+
					`"content_block":{"type":"tool_use","id":"x7Kq2mP1","name":"f","input":{}}}`,
				`{"type":"content_block_delta","index":1,`+
					`"delta":{"type":"input_json_delta","partial_json":"{\"b\": 2, "}}`,
				`{"type":"content_block_delta","index":1,`+
					`"delta":{"type":"input_json_delta","partial_json":"\"a\": 1}"}}`,
				`{"type":"message_stop"}`)},
			anthropicTurn(messages(question,
				`{"role":"assistant","content":[{"type":"tool_use","id":"x7Kq2mP1","name":"f","input":{"a":1,"b":2},`+
					`"cache_control":{"type":"ephemeral","ttl":"1h"}}]}`,
				useResult), textPart("No.")),
		},
		"Anthropic behind a gateway": {
			anthropicTurn(`{"anthropic_version":"1","messages":`+list(question)+`}`, textPart("An animal.")).
				at("/invoke"),
			second,
		},
		"Gemini": {
			geminiTurn(sse(candidate(`{"text":"Easy.","thought":true}`), candidate(textPart("An ani")),
				candidate(textPart("mal."), `{"functionCall":{"name":"f","args":{"b":2,"a":1}}}`)), geminiQuestion),
			geminiTurn(candidate(textPart("No.")), geminiQuestion,
				geminiContent("model", textPart("An ani")),
				geminiContent("model", textPart("mal."), `{"function_call":{"name":"f","args":{"a":1,"b":2}}}`),
				geminiContent("user", `{"functionResponse":{"name":"f","response":{"result":"Snow"}}}`)),
		},
		"Ollama": {
			{path: ollamaPath, request: first.request, response: `{"model":"m","message":{"role":"assistant",` +
				`"thinking":"Easy.","content":"An ani"},"done":false}` + "\n" +
				`{"model":"m","message":{"role":"assistant","content":"mal.",` +
				`"tool_calls":[{"function":{"name":"f","arguments":{"b":2,"a":1}}}]},"done":true}` + "\n"},
			followUp(question, `{"role":"assistant","content":"An animal.",`+
				`"tool_calls":[{"function":{"name":"f","arguments":{"a":1,"b":2}}}]}`, toolResult).at(ollamaPath),
		},
		"later turn without an answer": {first, {request: second.request, hasFailed: true}},
	} {
		t.Run(name, func(t *testing.T) {
			checkConversations(t, PipelineOptions{}, strings.Repeat("a", len(turns)), turns)
		})
	}
}

func TestConversationsAreKeptApart(t *testing.T) {
	claimedBy := func(name string, tn turn) turn {
		tn.request = `{"user":"` + name + `",` + tn.request[1:]
		return tn
	}
	failed := turn{request: first.request, response: first.response, hasFailed: true}
	errorBody := turn{path: noPath, request: first.request, response: `{"error":{"message":"Overloaded"}}`}
	brokenStream := turn{path: noPath, request: first.request, response: sse(
		`{"choices":[{"index":0,"delta":{"content":"An"}}]}`, `{"error":{"message":"Overloaded"}}`)}
	omitted := turn{response: first.response}
	prediction := turn{path: predictPath, request: `{"instances":[1]}`, response: `{"predictions":[1]}`}
	embedding := turn{path: "/v1/embeddings", request: `{"model":"m","input":"Hi"}`, response: `{"data":[]}`}
	completion := turn{path: "/v1/completions", request: `{"model":"m","prompt":"Hi"}`, response: first.response}

	for name, test := range map[string]struct {
		want  string
		turns []turn
	}{
		"question":        {"aba", []turn{first, chat(user("What is a dog?"), reply), second}},
		"answer":          {"aba", []turn{first, chat(question, assistant("Food.")), second}},
		"earlier message": {"ab", []turn{chat(user("Text 1"), question, reply), chat(user("Text 2"), question, reply)}},
		"arguments": {"ab", []turn{
			chat(question, toolCalls(toolCall("1", "f", `{"a":12}`))),
			chat(question, toolCalls(toolCall("1", "f", `{"a":21}`))),
		}},
		"64-bit arguments": {"ab", []turn{
			chat(question, toolCalls(toolCall("1", "f", `{"a":1234567890123456789}`))),
			chat(question, toolCalls(toolCall("1", "f", `{"a":1234567890123456788}`))),
		}},
		"completion of a prefill": {"ab", []turn{
			chat(question, assistant("An"), assistant(" animal.")),
			chat(question, assistant("An"), assistant(" eel.")),
		}},
		"user": {"abcbc", []turn{
			first, first.with("userid", "ada"), claimedBy("bob", first),
			claimedBy("ada", second), second.with("userid", "bob"),
		}},
		"team":      {"abba", []turn{first, first.with("team", "sales"), second.with("team", "sales"), second}},
		"namespace": {"abba", []turn{first, first.with("namespace", "b"), second.with("namespace", "b"), second}},
		"team and user do not run together": {"ab", []turn{
			first.with("team", "a", "userid", "bc"), first.with("team", "ab", "userid", "c"),
		}},
		"session": {"aabcde", []turn{
			first.with("sessionid", "1"), prediction.with("sessionid", "1"), second.with("sessionid", "2"), second,
			claimedBy("ada", first).with("sessionid", "1"), first.with("sessionid", "1", "team", "sales"),
		}},
		"failure":       {"abc", []turn{failed, failed, second}},
		"error body":    {"ab", []turn{errorBody, errorBody}},
		"broken stream": {"ab", []turn{brokenStream, brokenStream}},
		"no answer":     {"ab", []turn{{request: first.request}, {request: first.request}}},
		"only thinking": {"ab", slices.Repeat([]turn{chat(question, assistant("<think>Hm</think>"))}, 2)},
		"no request":    {"ab", []turn{omitted, omitted}},
		"no request, and a constant ID": {"ab", slices.Repeat([]turn{
			{response: `{"id":"chatcmpl-1",` + first.response[1:], attributes: []string{"omitted", "size"}},
		}, 2)},
		"not a chat": {"-----", []turn{
			prediction, prediction.at(noPath), embedding, embedding.at(noPath), completion,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			checkConversations(t, PipelineOptions{TeamBy: "team"}, test.want, test.turns)
		})
	}
}

func TestToolCallIDsKeepRunsApart(t *testing.T) {
	// In these bodies, CALL stands for the ID of the opening tool call.
	const (
		useBlock     = `{"type":"tool_use","id":"CALL","name":"f","input":{}}`
		useResult    = `{"role":"user","content":[{"type":"tool_result","tool_use_id":"CALL","content":"Snow"}]}`
		callItem     = `{"type":"function_call","id":"fc_1","call_id":"CALL","name":"f","arguments":"{}"}`
		resentItem   = `{"type":"function_call","call_id":"CALL","id":"fc_other","name":"f","arguments":"{}"}`
		callOutput   = `{"type":"function_call_output","call_id":"CALL","output":"Snow"}`
		ollamaAnswer = `{"role":"assistant","tool_calls":[{"id":"CALL","function":{"name":"f","arguments":{}}}]}`
		geminiCall   = `{"functionCall":{"id":"CALL","name":"f","args":{}}}`
	)
	withID := func(tn turn, id string) turn {
		replacer := strings.NewReplacer("CALL", id)
		if id == "" {
			replacer = strings.NewReplacer(`"id":"CALL",`, "")
		}
		tn.request, tn.response = replacer.Replace(tn.request), replacer.Replace(tn.response)
		return tn
	}
	calls := toolCalls(toolCall("CALL", "f", `{}`))
	chatHistory := followUp(question, calls)
	responsesHistory := responsesTurn(input(question, resentItem, callOutput), "r2", outputText("No."))
	anthropicHistory := anthropicTurn(messages(question, `{"role":"assistant","content":[`+useBlock+`]}`, useResult))

	for name, run := range map[string]struct{ opening, later turn }{
		"chat":            {chat(question, calls), chatHistory},
		"KServe's logger": {chat(question, calls).at(noPath), chatHistory.at(noPath)},
		"chat stream": {turn{request: first.request, response: sse(
			`{"choices":[{"delta":{"tool_calls":[{"index":0,"id":"CALL","function":{"name":"f"}}]}}]}`,
			`{"choices":[{"delta":{"tool_calls":[{"index":0,"id":"","function":{"arguments":"{}"}}]}}]}`,
			`{"choices":[{"delta":{},"finish_reason":"tool_calls"}]}`, `[DONE]`)}, chatHistory},
		"Responses": {responsesTurn(input(question), "r1", callItem), responsesHistory},
		"Responses stream": {turn{path: responsesPath, request: input(question), response: sse(
			`{"type":"response.output_item.added","output_index":0,"item":`+callItem+`}`,
			`{"type":"response.function_call_arguments.delta","output_index":0,"item_id":"fc_1","delta":"{}"}`,
			`{"type":"response.output_item.done","output_index":0,"item":`+callItem+`}`,
			`{"type":"response.completed","response":{"status":"completed","output":[`+callItem+`]}}`,
		)}, responsesHistory},
		"Anthropic": {anthropicTurn(first.request, useBlock), anthropicHistory},
		"Anthropic stream": {turn{path: anthropicPath, request: first.request, response: sse(
			`{"type":"message_start","message":{"id":"m1","content":[]}}`,
			`{"type":"content_block_start","index":0,"content_block":`+useBlock+`}`,
			`{"type":"message_stop"}`)}, anthropicHistory},
	} {
		t.Run(name, func(t *testing.T) {
			checkConversations(t, PipelineOptions{}, "ababc", []turn{
				withID(run.opening, "x7Kq2mP1"), withID(run.opening, "x7Kq2mP2"),
				withID(run.later, "x7Kq2mP1"), withID(run.later, "x7Kq2mP2"), withID(run.later, "y8Lr3nQb"),
			})
		})
	}

	geminiQuestion := geminiContent("user", textPart("What is a fish?"))
	geminiResult := geminiContent("user", `{"functionResponse":{"name":"f","response":{"result":"Snow"}}}`)
	for name, run := range map[string]struct{ opening, later turn }{
		"Gemini": {
			geminiTurn(candidate(geminiCall), geminiQuestion),
			geminiTurn(candidate(textPart("No.")), geminiQuestion, geminiContent("model", geminiCall), geminiResult),
		},
		"Ollama": {
			turn{path: ollamaPath, request: first.request, response: `{"message":` + ollamaAnswer + `,"done":true}`},
			followUp(question, ollamaAnswer).at(ollamaPath),
		},
	} {
		t.Run(name+" has optional IDs", func(t *testing.T) {
			checkConversations(t, PipelineOptions{}, "aa", []turn{withID(run.opening, ""), withID(run.later, "invented")})
			checkConversations(t, PipelineOptions{}, "aa", []turn{withID(run.opening, "x7Kq2mP1"), withID(run.later, "")})
		})
	}
}

func TestConversationsUnderRedaction(t *testing.T) {
	const (
		short      = "My password: SECRET."
		long       = "I am sorry to bother you with this, but I need your help: my password: SECRET."
		toolResult = `{"role":"tool","content":"Done"}`
		resetCall  = `{"type":"function_call","call_id":"x7Kq2mP1","name":"reset_password","arguments":"{}"}`
		callOutput = `{"type":"function_call_output","call_id":"x7Kq2mP1","output":"password=SECRET"}`
	)
	pair := func(opening ...string) []turn { return []turn{chat(opening...), followUp(opening...)} }
	geminiPair := func(question string, answer ...string) []turn {
		history := []string{geminiContent("user", textPart(question))}
		for _, part := range answer {
			history = append(history, geminiContent("model", part))
		}
		return []turn{
			geminiTurn(candidate(answer...), history[0]),
			geminiTurn(candidate(textPart("No.")), append(history, geminiContent("user", textPart("Go on")))...),
		}
	}

	for name, turns := range map[string][]turn{
		"short question": pair(user(short), reply),
		"long question":  pair(user(long), reply),
		"short answer":   pair(question, assistant(short)),
		"long answer":    pair(question, assistant(long)),
		"everything":     pair(message("system", short), user(short), assistant(short)),
		"arguments":      pair(question, toolCalls(toolCall("x7Kq2mP1", "f", `{"password":"SECRET"}`))),
		"name of a tool": {
			chat(question, toolCalls(toolCall("x7Kq2mP1", "reset_password", `{}`))),
			followUp(question, toolCalls(toolCall("x7Kq2mP1", "reset_password", `{}`)), toolResult),
		},
		"stream with a tool call": {
			{request: first.request, response: sse(
				`{"choices":[{"delta":{"tool_calls":[{"index":0,"id":"x7Kq2mP1","function":{"name":"f"}}]}}]}`,
				`{"choices":[{"delta":{"tool_calls":[{"index":0,"function":{"arguments":"{\"pass"}}]}}]}`,
				`{"choices":[{"delta":{"tool_calls":[{"index":0,"function":{"arguments":"word\":\"SECRET\"}"}}]}}]}`,
				`{"choices":[{"delta":{},"finish_reason":"tool_calls"}]}`, `[DONE]`)},
			followUp(question, toolCalls(toolCall("x7Kq2mP1", "f", `{"password":"SECRET"}`)), toolResult),
		},
		"stream and parts": {
			{request: first.request, response: sse(
				`{"choices":[{"index":0,"delta":{"role":"assistant","content":"My pass"}}]}`,
				`{"choices":[{"index":0,"delta":{"content":"word: SECRET."},"finish_reason":"stop"}]}`, `[DONE]`)},
			followUp(question,
				`{"role":"assistant","content":`+list(textPart("My pass"), textPart("word: SECRET."))+`}`),
		},
		"Anthropic": {
			anthropicTurn(messages(user(short)), textPart(short)),
			anthropicTurn(messages(`{"role":"user","content":[`+textPart(short)+`]}`, assistant(short), user("Go on"))),
		},
		"Responses": {
			responsesTurn(input(user(short)), "r1", resetCall),
			responsesTurn(input(user(short), resetCall, callOutput), "r2", outputText("No.")),
		},
		"Gemini":       geminiPair(short, textPart(short)),
		"Gemini parts": geminiPair(short, textPart("My pass"), textPart("word: SECRET.")),
		"Gemini call":  geminiPair("Help", `{"functionCall":{"name":"reset_password","args":{}}}`),
	} {
		t.Run(name, func(t *testing.T) {
			checkConversations(t, redacting("password"), "aa", turns)

			// The links must reveal nothing about the secret, so a turn with another secret is continued too.
			turns[0].request = strings.ReplaceAll(turns[0].request, "SECRET", "OTHER")
			turns[0].response = strings.ReplaceAll(turns[0].response, "SECRET", "OTHER")
			checkConversations(t, redacting("password"), "aa", turns)
		})
	}
}

func TestPreviousResponseID(t *testing.T) {
	start := responsesTurn(input(question), "resp_1", outputText("An animal."))
	fullHistory := responsesTurn(input(question, reply, user("Go on")), "resp_2", outputText("No."))
	branch := responsesTurn(`{"model":"m","input":"Why?","previous_response_id":"resp_1"}`, "resp_3", outputText("So."))
	queued := responsesTurn(input(question), "resp_1")
	poll := turn{path: responsesPath + "/resp_1", response: start.response}
	warmUp := responsesTurn(`{"type":"response.create","model":"m","input":[],"generate":false}`, "resp_1")

	for name, test := range map[string]struct {
		want  string
		turns []turn
	}{
		"chain":               {"aaa", []turn{start, successor("resp_1", "resp_2"), successor("resp_2", "resp_3")}},
		"repeated":            {"aaa", []turn{start, successor("resp_1", "resp_2"), successor("resp_1", "resp_3")}},
		"branch":              {"aab", []turn{start, successor("resp_1", "resp_2"), branch}},
		"1, 3, 2":             {"aba", []turn{start, successor("resp_2", "resp_3"), successor("resp_1", "resp_2")}},
		"after a history":     {"aaa", []turn{fullHistory, successor("resp_2", "resp_3"), start}},
		"after a session":     {"ab", []turn{start.with("sessionid", "1"), successor("resp_1", "resp_2")}},
		"unknown predecessor": {"abb", []turn{start, successor("lost", "resp_2"), successor("resp_2", "resp_3")}},
		"two unknown ones":    {"ab", []turn{successor("lost", "resp_2"), successor("gone", "resp_3")}},
		"late predecessor":    {"aaa", []turn{successor("resp_1", "resp_2"), start, successor("resp_2", "resp_3")}},
		"newest first":        {"aaa", []turn{successor("resp_2", "resp_3"), successor("resp_1", "resp_2"), warmUp}},
		"late, other user":    {"ab", []turn{successor("resp_1", "resp_2").with("userid", "ada"), start}},
		"other user":          {"ab", []turn{start, successor("resp_1", "resp_2").with("userid", "ada")}},
		"other team":          {"ab", []turn{start, successor("resp_1", "resp_2").with("team", "sales")}},
		"other namespace":     {"ab", []turn{start, successor("resp_1", "resp_2").with("namespace", "b")}},
		"background response": {"aaa", []turn{queued, poll, successor("resp_1", "resp_2")}},
		"warm-up":             {"aaa", []turn{warmUp, successor("resp_1", "resp_2"), successor("resp_2", "resp_3")}},
		"KServe's logger":     {"aa", []turn{start.at(noPath), successor("resp_1", "resp_2").at(noPath)}},
	} {
		if got := letterPattern(t, idsInOrder(t, PipelineOptions{TeamBy: "team"}, test.turns)); got != test.want {
			t.Errorf("%s: conversations = %s, want %s", name, got, test.want)
		}
	}
}

// Ollama's IDs repeat, and with mode: response no row has a request.
func TestOnlyAFetchIsLinkedByItsResponseID(t *testing.T) {
	f := newFixture(t, PipelineOptions{})
	var ids []string
	// A gateway's IDs can be base64, which some clients escape.
	for i, path := range []string{
		chatPath, chatPath, responsesPath, responsesPath + "/resp_MQ==", responsesPath + "/resp_MQ%3D%3D",
		responsesPath + "/resp_MQ==/cancel", responsesPath + "/resp_MQ==2",
	} {
		tn := responsesTurn("", "resp_MQ==", outputText("An animal.")).at(path)
		if path == chatPath {
			tn.response = `{"id":"chatcmpl-7","choices":[{"message":` + assistant(fmt.Sprint("Order ", i)) + `}]}`
		}
		row := &f.ingest(tn.events(i + 1)[1]).Exchange
		f.pipeline.FinalizeRow(row)
		ids = append(ids, row.ConversationID)
	}
	if got := letterPattern(t, ids); got != "abccccd" {
		t.Errorf("conversations = %s, want abccccd", got)
	}
}

func TestAnthropicThreads(t *testing.T) {
	const response = `{"type":"message","id":%q,"role":"assistant","stop_reason":"end_turn",` +
		`"content":[{"type":"text","text":%[1]q}]}`
	message := func(thread, id string) turn {
		return turn{
			path:     "/v1/messages",
			request:  `{"model":"m","thread":` + thread + `,"messages":` + list(question) + `}`,
			response: fmt.Sprintf(response, id),
		}
	}
	next := func(previousID, id string) turn {
		return message(`{"type":"continue","previous_message_id":"`+previousID+`"}`, id)
	}
	start, other := message(`{"type":"create"}`, "msg_1"), message(`{"type":"create"}`, "msg_7")

	for name, test := range map[string]struct {
		want  string
		turns []turn
	}{
		"chain":            {"aaa", []turn{start, next("msg_1", "msg_2"), next("msg_2", "msg_3")}},
		"two threads":      {"abab", []turn{start, other, next("msg_1", "msg_2"), next("msg_7", "msg_8")}},
		"late predecessor": {"aaa", []turn{next("msg_1", "msg_2"), start, next("msg_2", "msg_3")}},
		"session":          {"aa", []turn{start.with("sessionid", "1"), next("msg_1", "msg_2").with("sessionid", "1")}},
		"other user":       {"ab", []turn{start, next("msg_1", "msg_2").with("userid", "ada")}},
		"KServe's logger":  {"aa", []turn{start.at(noPath), next("msg_1", "msg_2").at(noPath)}},
	} {
		if got := letterPattern(t, idsInOrder(t, PipelineOptions{}, test.turns)); got != test.want {
			t.Errorf("%s: conversations = %s, want %s", name, got, test.want)
		}
	}
}

func TestPredecessorIsLookedUpWhenTheRowIsFinalized(t *testing.T) {
	f := newFixture(t, PipelineOptions{})
	events := successor("resp_1", "resp_2").events(2)
	request := f.ingest(events[0])
	want := f.row(responsesTurn(input(question), "resp_1", outputText("An animal.")).events(1)...).ConversationID

	row := join(request, f.ingest(events[1]))
	if f.pipeline.FinalizeRow(row); row.ConversationID != want {
		t.Errorf("ID = %q, want %q", row.ConversationID, want)
	}
}

// A query shows an event while it waits for the other one.
func TestPendingRequestHasItsIDOrNone(t *testing.T) {
	f := newFixture(t, PipelineOptions{})
	ids := []string{f.row(first.events(1)...).ConversationID}
	for _, turn := range []turn{second, first, successor("resp_1", "resp_2"), first.with("sessionid", "1")} {
		ids = append(ids, f.ingest(turn.events(2)[0]).Exchange.ConversationID)
	}
	if got := letterPattern(t, ids); got != "aa--b" {
		t.Errorf("conversations = %s, want aa--b", got)
	}
}

// FinalizeRow runs under the head's lock. Decoding a body would allocate for each of its messages or frames.
func TestFinalizeRowDecodesNothing(t *testing.T) {
	questions := slices.Repeat([]string{question}, 200)
	stream := sse(slices.Repeat([]string{`{"choices":[{"index":0,"delta":{"content":"\u00e9"}}]}`}, 200)...)
	for name, turn := range map[string]turn{
		"first turn": {request: messages(questions...), response: stream},
		"later turn": {request: messages(append(questions, reply, question)...), response: stream},
	} {
		f := newFixture(t, PipelineOptions{})
		events := turn.events(1)
		joined := join(f.ingest(events[0]), f.ingest(events[1]))
		allocations := testing.AllocsPerRun(10, func() {
			row := *joined
			f.pipeline.FinalizeRow(&row)
		})
		if allocations > 30 {
			t.Errorf("%s: %.0f allocations", name, allocations)
		}
	}
}

func TestChatBeyondTheLimitOnMessagesIsContinued(t *testing.T) {
	history := slices.Repeat([]string{user("a"), assistant("b")}, 10_000)
	checkConversations(t, PipelineOptions{}, "aa", []turn{
		chat(slices.Concat(history, pairs(longAnswer, 1, 2))...),
		chat(slices.Concat(history, pairs(longAnswer, 1, 3))...),
	})
}

func TestRecordedConversations(t *testing.T) {
	files, err := filepath.Glob("testdata/conversation-*.json")
	if err != nil || len(files) != 3 {
		t.Fatalf("files = %q, %v, want 3", files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			var recorded struct {
				Exchanges []struct{ Request, Response struct{ Path, Body string } }
			}
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal(data, &recorded); err != nil {
				t.Fatal(err)
			}
			var turns []turn
			for _, x := range recorded.Exchanges {
				turns = append(turns, turn{path: x.Request.Path, request: x.Request.Body, response: x.Response.Body})
			}

			checkConversations(t, PipelineOptions{}, "aa", turns)
		})
	}
}

// The events of an exchange are decoded as they arrive, but only both together tell what it is.
func TestResponseDecidesRow(t *testing.T) {
	history := `{"messages":` + list(user("Hi"), assistant("Ho"), user("Bye")) + `}`
	batch := `{"messages":` + list(list(user("Hi")), list(user("Bye"))) + `}`
	for name, test := range map[string]struct {
		request, response    string
		wantInput, wantModel string
		isConversation       bool
	}{
		"embedding": {`{"model":"m","input":"Hi"}`, `{"object":"list","data":[{"embedding":[1]}]}`, "Hi", "m", false},
		"Responses": {
			`{"model":"m","input":"Hi"}`,
			`{"object":"response","output":[{"type":"message","content":[{"type":"output_text","text":"Ho"}]}]}`,
			"Hi", "m", true,
		},
		"batch":           {batch, `{"choices":[{"message":{"content":"Ho"}}]}`, "Hi\nBye", "", true},
		"count of tokens": {history, `{"count":3}`, history, "", false},
		"prediction":      {`{"model":"m","input":"Hi"}`, `{"label":1}`, `{"model":"m","input":"Hi"}`, "m", false},
	} {
		for _, order := range []string{"request first", "response first"} {
			t.Run(name+"/"+order, func(t *testing.T) {
				events := newExchange(1, "/invocations", test.request, test.response)
				if order == "response first" {
					slices.Reverse(events)
				}
				x := newFixture(t, PipelineOptions{}).row(events...)
				isConversation := x.ConversationID != ""
				if x.Input != test.wantInput || x.Model != test.wantModel || isConversation != test.isConversation {
					t.Errorf("got input %q, model %q and conversation %q", x.Input, x.Model, x.ConversationID)
				}
			})
		}
	}
}
