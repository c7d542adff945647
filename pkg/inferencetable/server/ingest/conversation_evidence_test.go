/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/payload"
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
var clients = map[string]struct {
	run func(n int) []turn
	// isOrderless is true if the turns are joined in any order of arrival.
	isOrderless bool
}{
	"unchanged": {isOrderless: true, run: func(n int) []turn {
		answer := assistant(fmt.Sprintf("It is on shelf %d.", n))
		return resending(answer, answer, user("Why?"))
	}},
	"Vercel's AI SDK": {isOrderless: true, run: func(n int) []turn {
		id := randomID("msg", n)
		history := []string{question, itemReference(id), user("Why?")}
		return []turn{
			responsesTurn(input(question), randomID("resp_a", n), storedText(id, fmt.Sprint("Shelf ", n))),
			responsesTurn(input(history...), randomID("resp_b", n), storedText(id+"b", "So.")),
			responsesTurn(input(append(history, itemReference(id+"b"), user("Bye"))...), "", outputText("Bye.")),
		}
	}},
	"CrewAI": {isOrderless: true, run: func(n int) []turn {
		call := lookUp(randomID("call", n), 1)
		return resending(withText("One moment.", call), toolCalls(call), lookUpResult)
	}},
	"CrewAI with counted IDs": {isOrderless: true, run: func(n int) []turn {
		return resending(withText("One moment.", lookUp("call_0", n)), toolCalls(lookUp("call_0", n)), lookUpResult)
	}},
	"ReAct": {run: func(n int) []turn {
		action := fmt.Sprintf("Action: look_up\nAction Input: {\"shelf\": %d}", n)
		return resending(assistant(action), assistant(action+"\nObservation: 4"), user("Go on"))
	}},
	"smolagents": {run: func(n int) []turn {
		id := randomID("call", n)
		text := fmt.Sprintf("Calling tools:\n[{'id': '%s', 'function': {'name': 'look_up', 'arguments': {}}}]", id)
		return resending(toolCalls(toolCall(id, "f", `{}`)), assistant(text), user("Observation:\n4"))
	}},
	"ADK": {run: func(n int) []turn {
		text := fmt.Sprintf("For context: [shop] called tool `look_up` with parameters: {'shelf': %d}", n)
		return resending(toolCalls(lookUp(randomID("call", n), n)), user(text), user("For context: it returned 4"))
	}},
}

// A Broker keeps no order, so a turn can arrive while only the first turns of other runs are known.
func TestInterleavedRunsAreNotMerged(t *testing.T) {
	runs := 1000
	if testing.Short() {
		runs = 100 // The race detector has nothing to find in one goroutine.
	}
	type arrival struct{ run, step int }
	random := rand.New(rand.NewPCG(1, 2))
	var shuffled []arrival
	for i := range 3 * runs {
		shuffled = append(shuffled, arrival{run: i / 3, step: i % 3})
	}
	random.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	var causal []arrival
	steps := map[int]int{}
	for _, a := range shuffled {
		causal = append(causal, arrival{run: a.run, step: steps[a.run]})
		steps[a.run]++
	}

	for name, client := range clients {
		turns := make([][]decodedTurn, runs)
		for run := range turns {
			for _, tn := range client.run(run) {
				turns[run] = append(turns[run], decodeTurn(tn))
			}
		}
		for order, arrivals := range map[string][]arrival{"causal": causal, "shuffled": shuffled} {
			t.Run(name+"/"+order, func(t *testing.T) {
				pipeline := newFixture(t, PipelineOptions{}).pipeline
				runByID := map[string]int{}
				for i, a := range arrivals {
					id := turns[a.run][a.step].arrive(pipeline, i)
					if other, isKnown := runByID[id]; isKnown && other != a.run {
						t.Fatalf("the runs %d and %d were merged", other, a.run)
					}
					runByID[id] = a.run
				}
				isJoined := order == "causal" || client.isOrderless
				if isJoined && len(runByID) != runs {
					t.Errorf("got %d conversations, want %d", len(runByID), runs)
				}
			})
		}
	}
}

// decodedTurn is a turn whose bodies are decoded once, for any number of pipelines.
type decodedTurn struct {
	row               table.Exchange
	request, response payload.Payload
}

func decodeTurn(tn turn) decodedTurn {
	x := &table.Exchange{Path: cmp.Or(tn.path, chatPath), Request: tn.request, Response: tn.response}
	request, response := decode.Request(x), decode.Response(x)
	return decodedTurn{row: *x, request: request, response: response}
}

// arrive returns the conversation of a turn whose events the pipeline has just seen.
func (d decodedTurn) arrive(pipeline *Pipeline, n int) string {
	x := &d.row
	x.CorrelationID = fmt.Sprint(n)
	pipeline.conversations.ObserveRequest(x, d.request)
	pipeline.conversations.ObserveResponse(x, d.response)
	pipeline.FinalizeRow(x)
	return x.ConversationID
}

// finalize returns the conversation of a turn that began some time after the first.
func finalize(pipeline *Pipeline, tn turn, n int, after time.Duration) string {
	x := decodeTurn(tn).row
	x.CorrelationID = fmt.Sprint(n)
	x.Time = table.Timestamp(after.Microseconds())
	pipeline.FinalizeRow(&x)
	return x.ConversationID
}

func TestEvidence(t *testing.T) {
	react, adk, vercel := clients["ReAct"].run(1), clients["ADK"].run, clients["Vercel's AI SDK"].run(1)
	otherReact := clients["ReAct"].run(2)
	// sameCall is a run of ADK that differs from adk(1) only in IDs and in later answers.
	sameCall := adk(1)[:2]
	sameCall[0].response = strings.ReplaceAll(sameCall[0].response, "x7Kq", "y8Lr")
	sameCall[1].response = strings.ReplaceAll(sameCall[1].response, "Next.", "Later.")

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
	transferred := []string{question, user("[shop] called look_up: {'shelf': 1}")}
	step := assistant("Action: look_up\nObservation: " + strings.Repeat("fish ", 1000))
	namedCall := toolCalls(toolCall("functions.context7_docs:0", "context7_docs", `{}`))
	long := strings.Repeat("Fish swim. ", 20)

	for name, test := range map[string]struct {
		want  string
		turns []turn
	}{
		"another answer is no quote": {"ab", []turn{react[0], otherReact[1]}},
		"another call with the same text": {"ab", []turn{
			chat(question, withText("One moment.", lookUp(randomID("call", 1), 1))),
			followUp(question, withText("One moment.", lookUp(randomID("call", 2), 1)), lookUpResult),
		}},
		"another question": {"ab", []turn{first, followUp(user("What is a dog?"), assistant("An animal. It barks."))}},
		"answer cut off":   {"aa", resending(assistant(long+"Observation: 5"), assistant(long), user("4"))[:2]},
		"two quotes": {"abc", []turn{
			chat(question, assistant("An eel.")), first, followUp(question, assistant("An animal. An eel.")),
		}},
		"two turns with one quote": {"abc", []turn{adk(1)[0], sameCall[0], adk(1)[1]}},
		"run repeated":             {"aabb", slices.Concat(adk(1)[:2], sameCall)},
		"retry":                    {"aaa", []turn{adk(1)[0], {request: adk(1)[1].request, hasFailed: true}, adk(1)[1]}},
		"second transfer": {"aaa", []turn{
			adk(1)[0], chat(append(transferred, assistant("Ask the depot."))...),
			chat(append(transferred, user("[store] said: Ask the depot."), reply)...),
		}},
		"arguments as Python prints them": {"aa", []turn{
			chat(question, toolCalls(toolCall("c", "pay", `{"sum":4990.00,"tip": 0.50,"to":null,"bill":"1.10"}`))),
			chat(question, user("[shop] called pay: {'sum': 4990.0, 'tip': 0.5, 'to': None, 'bill': '1.10'}"), reply),
		}},
		"history that ends with an extended answer": {"aaa", []turn{
			chat(question, assistant("Action: look_up")), chat(question, step, assistant("Action: count")),
			chat(question, step, assistant("Action: count\nObservation: 4"), reply),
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
		"reference without a type":   {"aa", []turn{vercel[0], referring(`{"id":"` + randomID("msg", 1) + `"}`)}},
		"unknown item":               {"aa", vercel[1:]},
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

func TestEvidenceStaysWithItsTenantAndUser(t *testing.T) {
	for name, client := range clients {
		run := client.run(1)
		ids := idsInOrder(t, PipelineOptions{TeamBy: "team"}, []turn{
			run[0], run[1].with("userid", "ada"), run[1].with("team", "sales"), run[1].with("namespace", "b"), run[1],
		})
		if got := letterPattern(t, ids); got != "abcda" {
			t.Errorf("%s: conversations = %s, want abcda", name, got)
		}
	}
}

func TestOnlyRecentQuotesCount(t *testing.T) {
	react := clients["ReAct"].run(1)
	counted := func(text string) turn { return responsesTurn(input(user(text)), "resp_1", outputText("Yes.")) }
	const later = 61 * time.Minute
	for name, test := range map[string]struct {
		want  string
		turns []turn
		times []time.Duration
	}{
		"in time":  {"aaa", react, []time.Duration{0, 59 * time.Minute, 24 * time.Hour}},
		"too late": {"abb", react, []time.Duration{0, later, later}},
		"ID is used again": {
			"abb", []turn{counted("One"), counted("Two"), successor("resp_1", "")}, []time.Duration{0, later, later},
		},
	} {
		pipeline := newFixture(t, PipelineOptions{}).pipeline
		var ids []string
		for i, turn := range test.turns {
			ids = append(ids, finalize(pipeline, turn, i, test.times[i]))
		}
		if got := letterPattern(t, ids); got != test.want {
			t.Errorf("%s: conversations = %s, want %s", name, got, test.want)
		}
	}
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
			"other results":            {"abbcdd", slices.Concat(ada, run(2, "Bo", "Shelf 2."))},
			"other answers":            {"abbcde", slices.Concat(ada, run(2, "Ada", "Shelf 2."))},
			"only other IDs":           {"abbcde", slices.Concat(ada, run(2, "Ada", "Shelf 1."))},
			"first turns not sampled":  {"aabb", slices.Concat(ada[1:], run(2, "Bo", "Shelf 2.")[1:])},
			"second turns not sampled": {"ab", []turn{ada[2], run(2, "Bo", "Shelf 2.")[2]}},
		} {
			if got := letterPattern(t, idsInOrder(t, PipelineOptions{}, test.turns)); got != test.want {
				t.Errorf("ID %q, %s: conversations = %s, want %s", counter, name, got, test.want)
			}
		}

		// Bo's client has moved its window, which now opens with the question, the call and the result of Ada's chat.
		boAnswer := assistant(strings.Repeat("It is on the second shelf. ", 20))
		boSecond := []string{question, toolCalls(lookUp(counter, 1)), message("tool", "Ada"), boAnswer}
		bo := []turn{
			chat(append([]string{user("Hello."), assistant("Hi.")}, boSecond...)...),
			chat(append(boSecond, user("Is it?"), assistant("Yes."))...),
		}
		for want, turns := range map[string][]turn{"abcc": slices.Concat(ada[:2], bo), "aabc": slices.Concat(bo, ada[:2])} {
			pipeline := newFixture(t, PipelineOptions{}).pipeline
			var ids []string
			for i, tn := range turns {
				ids = append(ids, finalize(pipeline, tn, i, time.Duration(i)*time.Second))
			}
			if got := letterPattern(t, ids); got != want {
				t.Errorf("ID %q, moved window: conversations = %s, want %s", counter, got, want)
			}
		}

		before := finalize(newFixture(t, PipelineOptions{}).pipeline, ada[1], 1, 0)
		if finalize(newFixture(t, PipelineOptions{}).pipeline, run(2, "Bo", "Shelf 2.")[1], 2, 0) == before {
			t.Errorf("ID %q: two runs share a conversation across a restart", counter)
		}
	}
}
