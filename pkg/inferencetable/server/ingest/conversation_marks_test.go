/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

const lookUpResult = `{"role":"tool","content":"4"}`

func randomID(prefix string, run int) string { return fmt.Sprintf("%s_x7Kq%06d", prefix, run) }

func lookUp(id string, run int) string {
	return toolCall(id, "look_up", fmt.Sprintf(`{"shelf":%d}`, run))
}

func withText(text, call string) string {
	return `{"role":"assistant","content":` + quoteJSON(text) + `,"tool_calls":[` + call + `]}`
}

func storedText(id, text string) string { return `{"id":"` + id + `",` + outputText(text)[1:] }
func itemReference(id string) string    { return `{"type":"item_reference","id":"` + id + `"}` }

// resending returns a run of three turns, whose client resends the first answer as the given messages.
func resending(answer string, resent ...string) []turn {
	history := append([]string{question}, resent...)
	return []turn{
		chat(question, answer),
		chat(slices.Concat(history, []string{assistant("Next.")})...),
		followUp(slices.Concat(history, []string{assistant("Next.")})...),
	}
}

// clients make runs that have the same question, and a first answer that depends on the number of the run.
var clients = map[string]func(n int) []turn{
	"unchanged": func(n int) []turn {
		answer := assistant(fmt.Sprintf("It is on shelf %d.", n))
		return resending(answer, answer, user("Why?"))
	},
	"Vercel's AI SDK": func(n int) []turn {
		id := randomID("msg", n)
		history := []string{question, itemReference(id), user("Why?")}
		return []turn{
			responsesTurn(input(question), randomID("resp_a", n), storedText(id, fmt.Sprint("Shelf ", n))),
			responsesTurn(input(history...), randomID("resp_b", n), storedText(id+"b", "So.")),
			responsesTurn(input(append(history, itemReference(id+"b"), user("Bye"))...), "", outputText("Bye.")),
		}
	},
	"CrewAI": func(n int) []turn {
		call := lookUp(randomID("call", n), 1)
		return resending(withText("One moment.", call), toolCalls(call), lookUpResult)
	},
	"CrewAI with counted IDs": func(n int) []turn {
		return resending(withText("One moment.", lookUp("call_0", n)), toolCalls(lookUp("call_0", n)), lookUpResult)
	},
	"ReAct": func(n int) []turn {
		action := fmt.Sprintf("Action: look_up\nAction Input: {\"shelf\": %d}", n)
		return resending(assistant(action), assistant(action+"\nObservation: 4"), user("Go on"))
	},
	"smolagents": func(n int) []turn {
		id := randomID("call", n)
		text := fmt.Sprintf("Calling tools:\n[{'id': '%s', 'function': {'name': 'look_up', 'arguments': {}}}]", id)
		return resending(toolCalls(toolCall(id, "f", `{}`)), assistant(text), user("Observation:\n4"))
	},
}

// finalize returns the conversation of a turn that began some time after the first.
func finalize(pipeline *Pipeline, tn turn, n int, after time.Duration) string {
	return finalizeAs(&table.Exchange{}, pipeline, tn, n, after)
}

// finalizeAs is finalize for a row x that already has other columns.
func finalizeAs(x *table.Exchange, pipeline *Pipeline, tn turn, n int, after time.Duration) string {
	x.Path, x.Request, x.Response = cmp.Or(tn.path, chatPath), tn.request, tn.response
	x.CorrelationID, x.Time = fmt.Sprint(n), table.Timestamp(after.Microseconds())
	decode.Bodies(x)
	pipeline.FinalizeRow(x)
	return x.ConversationID
}

func TestMarks(t *testing.T) {
	react, vercel := clients["ReAct"], clients["Vercel's AI SDK"](1)
	summarized := func(id string) []turn {
		call := toolCalls(lookUp(id, 1))
		return []turn{
			first, chat(question, reply, user("Where?"), call), followUp(user("We spoke of fish."), call, lookUpResult),
		}
	}
	constantID := func(text string) turn { return responsesTurn(input(user(text)), "r", storedText("m", "Yes.")) }
	referring := func(item string) turn {
		return responsesTurn(input(question, item, user("Why?")), "", outputText("So."))
	}
	namedCall := toolCalls(toolCall("functions.context7_docs:0", "context7_docs", `{}`))
	long := strings.Repeat("Fish swim. ", 20)

	for name, test := range map[string]struct {
		want  string
		turns []turn
	}{
		"another question": {"ab", []turn{first, followUp(user("What is a dog?"), assistant("An animal. It barks."))}},
		"answer cut off":   {"aa", resending(assistant(long+"Observation: 5"), assistant(long), user("4"))[:2]},

		"equal first requests, rewritten answers": {"abcd", []turn{react(1)[0], react(2)[0], react(1)[1], react(2)[1]}},
		// This is a documented limit. The mark of the request cannot be told from a chat's own.
		"equal first requests, one of them missing": {"aa", []turn{react(1)[0], react(2)[1]}},

		"stock opening": {"abcc", []turn{first, first, second, followUp(question, reply, user("Go on"), assistant("No."))}},
		"transfer that quotes the run": {"ab", []turn{
			chat(question, toolCalls(lookUp(randomID("call", 1), 1))),
			chat(question, user("For context: [shop] called tool `look_up` with parameters: {'shelf': 1}"), reply),
		}},
		"prefill with an earlier answer": {"ab", []turn{
			chat(question, assistant("Yes or no:"), assistant("Yes")),
			chat(question, assistant("Yes or no:"), assistant("No")),
		}},
		"ID with the name of the tool": {"ab", []turn{
			chat(question, namedCall), followUp(user("What is a dog?"), namedCall, lookUpResult),
		}},
		"random ID after a summary":  {"aaa", summarized(randomID("call", 1))},
		"counted ID after a summary": {"aab", summarized("functions.look_up:0")},
		"random ID without a question": {"aa", []turn{
			chat(question, toolCalls(lookUp(randomID("call", 1), 1))),
			chat(toolCalls(lookUp(randomID("call", 1), 1)), lookUpResult, reply),
		}},
		"reference without a type": {"aa", []turn{vercel[0], referring(`{"id":"` + randomID("msg", 1) + `"}`)}},
		"unknown item":             {"aa", vercel[1:]},
		"streamed item": {"aa", []turn{
			{path: responsesPath, request: input(question), response: sse(
				`{"type":"response.output_item.done","output_index":0,"item":`+storedText("m", "Yes.")+`}`,
				`{"type":"response.completed","response":{"id":"r","status":"completed"}}`)},
			referring(itemReference("m")),
		}},
		"constant IDs": {"abcde", []turn{
			constantID("One"), constantID("Two"),
			referring(itemReference("m")), successor("r", "s"), successor("r", "t"),
		}},
	} {
		if got := letterPattern(t, idsInOrder(t, PipelineOptions{}, test.turns)); got != test.want {
			t.Errorf("%s: conversations = %s, want %s", name, got, test.want)
		}
	}
}

func TestMarksStayWithTheirTenantUserAndService(t *testing.T) {
	for name, newRun := range clients {
		run := newRun(1)
		ids := idsInOrder(t, PipelineOptions{TeamBy: "team"}, []turn{
			run[0], run[1].with("userid", "ada"), run[1].with("team", "sales"), run[1].with("namespace", "b"),
			run[1].with("inferenceservicename", "gateway"), run[1], run[2],
		})
		if got := letterPattern(t, ids); got != "abcdeaa" {
			t.Errorf("%s: conversations = %s, want abcdeaa", name, got)
		}
	}
}

func TestEachHopHasItsOwnConversation(t *testing.T) {
	var turns []turn
	for _, tn := range clients["unchanged"](1) {
		turns = append(turns, tn, tn.with("inferenceservicename", "gateway"), tn.with("component", "transformer"))
	}
	checkConversations(t, PipelineOptions{}, "abcabcabc", turns)
}

// The model's call IDs are random, but the client resends them as a counter, as Agno does.
func TestRenumberedCallsJoinNoStrangers(t *testing.T) {
	for _, counter := range []string{"call_0", "call_" + strings.Repeat("0", 35), "call00001", ""} {
		run := func(n int, result, answer string) []turn {
			history := []string{question, toolCalls(lookUp(counter, 1)), message("tool", result), assistant(answer)}
			return []turn{
				chat(question, toolCalls(lookUp(randomID("tool", n), 1))),
				chat(history...),
				chat(append(history, user("Thanks."), assistant("Bye."))...),
			}
		}
		ada := run(1, "Ada", "Shelf 1.")
		for name, test := range map[string]struct {
			want  string
			turns []turn
		}{
			"other results":            {"aaabcc", slices.Concat(ada, run(2, "Bo", "Shelf 2."))},
			"other answers":            {"aaabcc", slices.Concat(ada, run(2, "Ada", "Shelf 2."))},
			"only other IDs":           {"aaabcd", slices.Concat(ada, run(2, "Ada", "Shelf 1."))},
			"first turns not sampled":  {"aabb", slices.Concat(ada[1:], run(2, "Bo", "Shelf 2.")[1:])},
			"second turns not sampled": {"ab", []turn{ada[2], run(2, "Bo", "Shelf 2.")[2]}},
		} {
			if got := letterPattern(t, idsInOrder(t, PipelineOptions{}, test.turns)); got != test.want {
				t.Errorf("ID %q, %s: conversations = %s, want %s", counter, name, got, test.want)
			}
		}
	}
}
