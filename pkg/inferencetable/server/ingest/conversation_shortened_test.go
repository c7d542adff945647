/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// chatAPI writes the elements of one API's history. The argument of a call is its ID.
type chatAPI struct {
	user, text, call, result func(string) string
	turn                     func(history []string, answer string) turn
}

var chatAPIs = map[string]chatAPI{
	"chat completions": {
		user: user, text: assistant,
		call:   func(id string) string { return toolCalls(toolCall(id, "f", `{"a":"`+id+`"}`)) },
		result: fill(`{"role":"tool","tool_call_id":%[1]q,"content":%[1]q}`),
		turn:   func(history []string, answer string) turn { return chat(append(history, answer)...) },
	},
	"Responses": {
		user: user, text: outputText,
		call:   fill(`{"type":"function_call","call_id":%[1]q,"name":"f","arguments":"{\"a\":\"%[1]s\"}"}`),
		result: fill(`{"type":"function_call_output","call_id":%[1]q,"output":%[1]q}`),
		turn:   func(history []string, answer string) turn { return responsesTurn(input(history...), "", answer) },
	},
	"Anthropic": {
		user:   user,
		text:   fill(`{"role":"assistant","content":[{"type":"text","text":%q}]}`),
		call:   fill(`{"role":"assistant","content":[{"type":"tool_use","id":%[1]q,"name":"f","input":{"a":%[1]q}}]}`),
		result: fill(`{"role":"user","content":[{"type":"tool_result","tool_use_id":%[1]q,"content":%[1]q}]}`),
		turn: func(history []string, answer string) turn {
			return turn{path: anthropicPath, request: messages(history...), response: `{"type":"message",` + answer[1:]}
		},
	},
	"Gemini": {
		user:   fill(`{"role":"user","parts":[{"text":%q}]}`),
		text:   fill(`{"role":"model","parts":[{"text":%q}]}`),
		call:   fill(`{"role":"model","parts":[{"functionCall":{"name":"f","args":{"a":%q}}}]}`),
		result: fill(`{"role":"user","parts":[{"functionResponse":{"name":"f","response":{"a":%q}}}]}`),
		turn: func(history []string, answer string) turn {
			return geminiTurn(`{"candidates":[{"content":`+answer+`,"finishReason":"STOP"}]}`, history...)
		},
	},
	"Ollama": {
		user: user, text: assistant,
		call:   fill(`{"role":"assistant","tool_calls":[{"function":{"name":"f","arguments":{"a":%q}}}]}`),
		result: fill(`{"role":"tool","tool_name":"f","content":%q}`),
		turn: func(history []string, answer string) turn {
			return turn{path: ollamaPath, request: messages(history...), response: `{"message":` + answer + `,"done":true}`}
		},
	},
}

func fill(format string) func(string) string {
	return func(value string) string { return fmt.Sprintf(format, value) }
}

// history returns a question and then two elements for each letter of steps. A "t" is a text with the user's next
// question, and a "c" is a call with its result.
func (api chatAPI) history(name, steps string) []string {
	elements := []string{api.user("Question of " + name)}
	for i, step := range steps {
		if id := fmt.Sprintf("call_%s_x7Kq2mP%d_of_a_long_run", name, i); step == 'c' {
			elements = append(elements, api.call(id), api.result(id))
		} else {
			answer := fmt.Sprintf("This is the answer %d for %s, in a full sentence.", i, name)
			elements = append(elements, api.text(answer), api.user(fmt.Sprint("More ", name, i)))
		}
	}
	return elements
}

// link ingests the turn that follows a number of steps, and returns its conversation. Like the sidecar, it shortens a
// long history. What follows the gap alternately begins with an element of the model and of the client.
func (api chatAPI) link(f *fixture, elements []string, steps int) string {
	const opening = 3
	history, answer := slices.Clone(elements[:2*steps+1]), elements[2*steps+1]
	gapEnd := len(history) - 6 - steps%2
	if gapEnd > opening {
		history = slices.Delete(history, opening, gapEnd)
	}
	events := api.turn(history, answer).events(int(crc32.ChecksumIEEE([]byte(answer)) % 1000))
	if gapEnd > opening {
		events[0].SetExtension("omitted", table.OmittedHistory)
	}
	return f.row(events...).ConversationID
}

func TestShortenedTurnsStayInTheirConversation(t *testing.T) {
	for name, api := range chatAPIs {
		for _, steps := range []string{"tttttttttttttt", "cccccccccccccc", "tccccctccccccc", "ccctcctcctccct"} {
			t.Run(name+" "+steps, func(t *testing.T) {
				f := newFixture(t, PipelineOptions{})
				var ids []string
				for n := range len(steps) {
					ids = append(ids, api.link(f, api.history("a", steps), n), api.link(f, api.history("b", steps), n))
				}
				if got, want := letterPattern(t, ids), strings.Repeat("ab", len(steps)); got != want {
					t.Errorf("conversations = %s, want %s", got, want)
				}
			})
		}
	}
}

// Two runs begin with the same few-shot examples, and the gap has taken the question that tells them apart.
func TestShortenedTurnsWithTheSameExamplesStayApart(t *testing.T) {
	for name, api := range chatAPIs {
		t.Run(name, func(t *testing.T) {
			run := func(name string) []string {
				return append(api.history("example", "tt")[:4], api.history(name, "cccccccccc")...)
			}
			a, b, f := run("a"), run("b"), newFixture(t, PipelineOptions{})
			ids := []string{
				api.link(f, a, 8), api.link(f, a, 9), api.link(f, b, 8), api.link(f, b, 9), api.link(f, a, 10),
				api.link(f, run("c"), 2),
			}
			if got, want := letterPattern(t, ids), "aabbac"; got != want {
				t.Errorf("conversations = %s, want %s", got, want)
			}
		})
	}
}

func TestShortenedRequestIsRedacted(t *testing.T) {
	messages := list(question, reply, user("How?"), user("Why?"))
	events := turn{request: `{"password":"hunter2","messages":` + messages + `}`}.events(1)
	events[0].SetExtension("omitted", table.OmittedHistory)

	x := newFixture(t, redacting("password")).row(events[0])
	if x.RequestOmitted != table.OmittedHistory || x.Input != "Why?" || strings.Contains(x.Request, "hunter2") {
		t.Errorf("got the reason %q, the input %q and the request %s", x.RequestOmitted, x.Input, x.Request)
	}
}
