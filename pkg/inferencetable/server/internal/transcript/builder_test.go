/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package transcript_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/transcript"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

const (
	chatPath      = "/v1/chat/completions"
	responsesPath = "/v1/responses"

	// These stand for a body.
	omitted = "omitted"
	pending = "pending"
	// gap stands for the messages that the sidecar has removed from a request.
	gap = "gap"
)

// exchange is a request and a response. A response with an error is a failure.
type exchange [2]string

// newExchange returns exchange n, which begins at second n and takes 300 ms.
func newExchange(n int, path string, bodies exchange) *table.Exchange {
	x := &table.Exchange{Time: table.NewTimestamp(time.Unix(int64(n), 0)), Path: path, Method: "POST"}
	if bodies[0] == omitted {
		x.RequestOmitted = "size"
	} else {
		x.Request, x.RequestBytes = bodies[0], new(int64(len(bodies[0])))
	}
	if before, after, hasGap := strings.Cut(x.Request, ","+gap); hasGap {
		x.Request, x.RequestOmitted = before+after, table.OmittedHistory
	}
	switch bodies[1] {
	case pending:
	case omitted:
		x.ResponseOmitted, x.Failed = "size", new(false)
	default:
		x.Response, x.Failed = bodies[1], new(strings.Contains(bodies[1], `"error"`))
		x.DurationMS = new(int64(300))
		decode.Response(x)
	}
	return x
}

func chat(messages ...string) string {
	return `{"messages":[` + strings.Join(messages, ",") + `]}`
}

func say(role, text string) string {
	return fmt.Sprintf(`{"role":%q,"content":%q}`, role, text)
}

func user(text string) string      { return say("user", text) }
func assistant(text string) string { return say("assistant", text) }
func reply(message string) string  { return `{"choices":[{"message":` + message + `}]}` }

// calls returns a message with a call of the tool f for each ID. The ID is also the argument.
func calls(ids ...string) string {
	var list []string
	for _, id := range ids {
		list = append(list, fmt.Sprintf(`{"id":%q,"function":{"name":"f","arguments":%[1]q}}`, id))
	}
	return `{"role":"assistant","tool_calls":[` + strings.Join(list, ",") + `]}`
}

func result(id, text string) string {
	return fmt.Sprintf(`{"role":"tool","tool_call_id":%q,"name":"f","content":%q}`, id, text)
}

// describe returns a turn as one line.
func describe(turn *transcript.Turn) string {
	words := []string{string(turn.Relation)}
	if turn.Parent != 0 {
		words = append(words, fmt.Sprint(turn.Parent))
	}
	if turn.Dropped != 0 {
		words = append(words, fmt.Sprint("-", turn.Dropped))
	}
	if turn.HasNewTools {
		words = append(words, fmt.Sprint("tools=", len(turn.Tools)))
	}
	for i, messages := range [][]transcript.Message{turn.Instructions, turn.Input, turn.Output} {
		if i == 2 {
			words = append(words, "=>")
		}
		for _, message := range messages {
			for _, part := range message.Parts {
				words = append(words, describePart(message.Role, part))
			}
		}
	}
	if turn.Error != "" {
		words = append(words, "error:"+turn.Error)
	}
	return strings.Join(words, " ")
}

func describePart(role string, part *transcript.Part) string {
	switch {
	case part.Kind == transcript.Text:
		return role + ":" + part.Text
	case part.Kind != transcript.ToolCall:
		return fmt.Sprintf("%s:%s", part.Kind, part.Text)
	case part.Result == nil:
		return part.ToolName + "(" + part.Text + ")"
	default:
		return part.ToolName + "(" + part.Text + ")=" + part.Result.Text
	}
}

// build describes each turn at the moment when it is returned.
func build(path string, exchanges []exchange) []string {
	var builder transcript.Builder
	var lines []string
	add := func(turns []*transcript.Turn) {
		for _, turn := range turns {
			lines = append(lines, describe(turn))
		}
	}
	for n, bodies := range exchanges {
		add(builder.Add(newExchange(n, path, bodies)))
	}
	add(builder.Flush())
	return lines
}

func TestTurnsHaveOnlyWhatIsNew(t *testing.T) {
	const failure = `{"error":{"message":"busy"}}`
	q, a, done := user("Q"), assistant("A"), reply(assistant("Done"))
	const (
		toolUse = `{"type":"text","text":"Hm"},{"type":"tool_use","id":"1","name":"f","input":{"a":1,"b":2}},
			{"type":"tool_use","id":"2","name":"g","input":{}}`
		geminiQuestion = `{"role":"user","parts":[{"text":"Q"}]}`
		geminiCalls    = `{"role":"model","parts":[{"functionCall":{"name":"f","args":{}}},
			{"functionCall":{"name":"g","args":{}}}]}`
		ollamaCalls = `{"role":"assistant","content":"","tool_calls":[{"function":{"name":"f","arguments":{"a":1}}},
			{"function":{"name":"f","arguments":{"a":2}}}]}`
		functionCall = `{"type":"function_call","call_id":"1","name":"f","arguments":"{}"}`
	)
	reencodedToolUse := strings.Replace(toolUse, `"a":1,"b":2`, `"b":2,"a":1.0`, 1)
	storedOutput := func(text string) string {
		return `{"previous_response_id":"resp_1","input":[{"type":"function_call_output","call_id":"1","output":"` +
			text + `"}]}`
	}

	const transcribed = "For context: below is a transcript of what another agent did."
	quote := func(tool, result string) string {
		return fmt.Sprintf("[a] `%s` tool returned result:\n<<<BEGIN_QUOTED_AGENT_CONTENT>>>\n%s\n"+
			"<<<END_QUOTED_AGENT_CONTENT>>>", tool, result)
	}
	retold := fmt.Sprintf(`{"role":"user","content":[{"text":%q},{"text":%q},{"text":%q},{"text":%q}]}`,
		transcribed, quote("f", "Old"), quote("f", "New"), quote("g", "Other"))

	tests := map[string]struct {
		path      string
		exchanges []exchange
		want      []string
	}{
		"chat": {
			exchanges: []exchange{
				{chat(say("system", "S"), q), reply(a)}, {chat(say("system", "S"), q, a, q), reply(a)},
			},
			want: []string{"starts system:S user:Q => assistant:A", "continues 1 user:Q => assistant:A"},
		},
		"parallel calls, one without a result and one with an empty one": {
			exchanges: []exchange{
				{chat(q), reply(calls("a", "b", "c", "d"))},
				{chat(q, calls("a", "b", "c", "d"), result("c", "C"), result("a", "A"), result("d", "")), done},
			},
			want: []string{"starts user:Q => f(a)=A f(b) f(c)=C f(d)=", "continues 1 => assistant:Done"},
		},
		"the client renames a call and drops the thoughts": {
			exchanges: []exchange{
				{chat(q), reply(`{"content":"<think>T</think> A",
					"tool_calls":[{"id":"x","function":{"name":"f","arguments":"a"}}]}`)},
				{chat(q, a, calls("a"), result("a", "R")), done},
			},
			want: []string{"starts user:Q => reasoning:T assistant:A f(a)=R", "continues 1 => assistant:Done"},
		},
		"the client changes the last digit of a 64-bit argument": {
			exchanges: []exchange{
				{chat(q), reply(`{"tool_calls":[{"function":{"name":"f","arguments":"1234567890123456789"}}]}`)},
				{chat(q, `{"role":"assistant","tool_calls":[{"function":{"name":"f","arguments":"1234567890123456788"}}]}`,
					user("R")), done},
			},
			want: []string{
				"starts user:Q => f(1234567890123456789)", "continues 1 f(1234567890123456788) user:R => assistant:Done",
			},
		},
		"the client changes the answer": {
			exchanges: []exchange{{chat(q), reply(a)}, {chat(q, assistant("B"), user("R")), done}},
			want:      []string{"starts user:Q => assistant:A", "continues 1 assistant:B user:R => assistant:Done"},
		},
		"the client appends to the answer": {
			exchanges: []exchange{
				{chat(q), reply(assistant("Run f\n"))},
				{chat(q, assistant("Run f\nObservation: 4"), user("Go on")), reply(a)},
				{chat(q, assistant("Run f\nObservation: 4"), user("Go on"), assistant("A = 5"), user("R")), done},
			},
			want: []string{
				"starts user:Q => assistant:Run f\n", "continues 1 tool:Observation: 4 user:Go on => assistant:A",
				"continues 2 client:= 5 user:R => assistant:Done",
			},
		},
		"smolagents resends calls and their results as text": {
			exchanges: []exchange{
				{chat(q), reply(calls("a", "b"))},
				{chat(q, assistant("Calling tools:\n[a, b]"), user("Observation:\n4, 5\nNew task:\nR")), done},
			},
			want: []string{
				"starts user:Q => f(a)=4, 5 f(b)=4, 5", "continues 1 context:Calling tools:\n[a, b] user:R => assistant:Done",
			},
		},
		"a text is not the result of a call that has its own, or of another history's": {
			exchanges: []exchange{
				{chat(q), reply(calls("a"))},
				{chat(user("Sub"), a, user("Observation: 1")), done},
				{chat(q, calls("a"), result("a", "R"), user("Observation: 2")), done},
			},
			want: []string{
				"starts user:Q => f(a)=R", "starts user:Sub assistant:A tool:Observation: 1 => assistant:Done",
				"continues 1 tool:Observation: 2 => assistant:Done",
			},
		},
		"ADK retells the history for another agent": {
			exchanges: []exchange{
				{chat(q, calls("a"), result("a", "Old")), reply(calls("b"))},
				{chat(q, retold), done},
			},
			want: []string{
				"starts user:Q f(a)=Old => f(b)=New",
				"continues 1 context:" + transcribed + "\n" + quote("f", "Old") + "\n" + quote("g", "Other") +
					" => assistant:Done",
			},
		},
		"unknown tags are the user's words": {
			exchanges: []exchange{
				{chat(user("<a>1</a>"), q), reply(a)}, {chat(user("<a>1</a>"), q, a, user("<q>R</q>")), done},
				{chat(user("<b>2</b>"), user("Other"), assistant("B"), user("<q>S</q>")), done},
			},
			want: []string{
				"starts user:<a>1</a> user:Q => assistant:A", "continues 1 user:<q>R</q> => assistant:Done",
				"starts user:<b>2</b> user:Other assistant:B user:<q>S</q> => assistant:Done",
			},
		},
		"the first request has a history": {
			exchanges: []exchange{{chat(q, calls("a"), result("a", "R"), result("b", "S")), done}},
			want:      []string{"starts user:Q f(a)=R tool_result:S => assistant:Done"},
		},
		"retry": {
			exchanges: []exchange{
				{chat(q), reply(calls("a"))},
				{chat(q, calls("a"), result("a", "R")), failure},
				{chat(q, calls("a"), result("a", "R")), done},
			},
			want: []string{"starts user:Q => f(a)=R", "continues 1 => error:busy", "repeats 2 => assistant:Done"},
		},
		"branch with a question that was asked before": {
			exchanges: []exchange{
				{chat(q, a, user("R"), a, user("Yes")), done}, {chat(q, a, user("Yes")), done},
			},
			want: []string{
				"starts user:Q assistant:A user:R assistant:A user:Yes => assistant:Done",
				"edited 1 -3 user:Yes => assistant:Done",
			},
		},
		"an old result is cleared, and IDs repeat": {
			exchanges: []exchange{
				{chat(q, calls("a"), result("a", "Long"), a, user("R")), reply(calls("a"))},
				{chat(q, calls("a"), result("a", "Cleared"), a, user("R"), calls("a"), result("a", "New")), done},
			},
			want: []string{
				"starts user:Q f(a)=Long assistant:A user:R => f(a)=New",
				"edited 1 -1 tool_result:Cleared => assistant:Done",
			},
		},
		"only the newest question has documents": {
			exchanges: []exchange{
				{chat(user("Q docs")), reply(a)},
				{chat(q, a, user("docs R")), reply(assistant("B"))},
				{chat(user("R"), assistant("B"), user("S docs")), done},
			},
			want: []string{
				"starts user:Q docs => assistant:A", "continues 1 user:docs R => assistant:B",
				"edited 2 -2 user:S docs => assistant:Done",
			},
		},
		"the last question is shortened": {
			exchanges: []exchange{{chat(q, a, user("R and Q")), done}, {chat(q, a, user("R")), done}},
			want: []string{
				"starts user:Q assistant:A user:R and Q => assistant:Done", "edited 1 -1 user:R => assistant:Done",
			},
		},
		"an answered question is replaced": {
			exchanges: []exchange{{chat(user("Q docs")), reply(a)}, {chat(user("P"), a, user("R")), done}},
			want:      []string{"starts user:Q docs => assistant:A", "edited 1 -1 user:P user:R => assistant:Done"},
		},
		"an older question is shortened": {
			exchanges: []exchange{
				{chat(user("Q and P"), a, user("R")), reply(assistant("B"))},
				{chat(q, a, user("R"), assistant("B"), user("S")), done},
			},
			want: []string{
				"starts user:Q and P assistant:A user:R => assistant:B", "edited 1 -1 user:Q user:S => assistant:Done",
			},
		},
		"summary": {
			exchanges: []exchange{
				{chat(q), reply(calls("a"))},
				{chat(user("Summary"), calls("a"), result("a", "R")), done},
				{chat(user("Only a summary")), done},
			},
			want: []string{
				"starts user:Q => f(a)=R", "edited 1 -1 user:Summary => assistant:Done",
				"starts user:Only a summary => assistant:Done",
			},
		},
		"a sub-agent runs between a call and its result": {
			exchanges: []exchange{
				{chat(q), reply(calls("a"))},
				{chat(user("Sub")), reply(calls("a"))},
				{chat(user("Sub"), calls("a"), result("a", "Inner")), done},
				{chat(q, calls("a"), result("a", "Outer")), done},
			},
			want: []string{
				"starts user:Q => f(a)=Outer", "starts user:Sub => f(a)=Inner", "continues 2 => assistant:Done",
				"continues 1 => assistant:Done",
			},
		},
		"a side request begins with the same message": {
			exchanges: []exchange{
				{chat(say("system", "T"), q, user("Title?")), done}, {chat(q), reply(a)}, {chat(q, a, user("R")), done},
			},
			want: []string{
				"starts system:T user:Q user:Title? => assistant:Done", "starts user:Q => assistant:A",
				"continues 2 user:R => assistant:Done",
			},
		},
		"a side request has the same messages": {
			exchanges: []exchange{
				{chat(say("system", "T"), q), done}, {`{"tools":[{"name":"f"}],"messages":[` + q + `]}`, reply(a)},
			},
			want: []string{"starts system:T user:Q => assistant:Done", "starts tools=1 user:Q => assistant:A"},
		},
		"a side request continues the history": {
			exchanges: []exchange{
				{chat(q), reply(a)}, {chat(say("system", "T"), q, a, user("Title?")), done}, {chat(q, a, user("R")), done},
			},
			want: []string{
				"starts user:Q => assistant:A", "continues 1 system:T user:Title? => assistant:Done",
				"continues 1 user:R => assistant:Done",
			},
		},
		"a side request makes the summary that replaces the history": {
			exchanges: []exchange{
				{chat(q), reply(a)}, {chat(say("system", "T"), q, a, user("Sum up")), done},
				{chat(say("system", "T"), q, user("Summary")), done},
			},
			want: []string{
				"starts user:Q => assistant:A", "continues 1 system:T user:Sum up => assistant:Done",
				"edited 2 -2 user:Q user:Summary => assistant:Done",
			},
		},
		"changed system prompt and tools": {
			exchanges: []exchange{
				{`{"tools":[{"name":"f"}],"messages":[` + say("system", "S") + "," + q + `]}`, reply(a)},
				{chat(say("system", "T"), q, a, user("R")), done},
			},
			want: []string{
				"starts tools=1 system:S user:Q => assistant:A",
				"continues 1 tools=0 system:T user:R => assistant:Done",
			},
		},
		"omitted bodies and a pending exchange": {
			exchanges: []exchange{
				{chat(q), reply(calls("a"))},
				{omitted, reply(calls("b"))},
				{chat(q, calls("a"), result("a", "A"), calls("b"), result("b", "B")), omitted},
				{chat(q, calls("a"), result("a", "A"), calls("b"), result("b", "B"), a, user("R")), pending},
			},
			want: []string{
				"starts user:Q => f(a)=A", "unknown => f(b)=B", "continues 2 =>", "continues 3 assistant:A user:R =>",
			},
		},
		"Anthropic": {
			path: "/v1/messages",
			exchanges: []exchange{
				{chat(q), `{"type":"message","content":[{"type":"thinking","thinking":"T"},` + toolUse + `]}`},
				{chat(q, `{"role":"assistant","content":[`+reencodedToolUse+`]}`,
					`{"role":"user","content":[{"type":"tool_result","tool_use_id":"2"},{"type":"tool_result",
					"tool_use_id":"1","content":[{"type":"text","text":"R"},{"type":"text","text":"S"}]},
					{"type":"text","text":"Go on"}]}`), pending},
			},
			want: []string{
				"starts user:Q => reasoning:T assistant:Hm f({\"a\":1,\"b\":2})=R\nS g({})=", "continues 1 user:Go on =>",
			},
		},
		"Gemini pairs by name": {
			path: "/v1beta/models/m:generateContent",
			exchanges: []exchange{
				{`{"contents":[` + geminiQuestion + `]}`, `{"candidates":[{"content":` + geminiCalls + `}]}`},
				{`{"contents":[` + geminiQuestion + "," + geminiCalls + `,{"role":"user","parts":[
					{"functionResponse":{"name":"g","response":{"g":1}}},
					{"functionResponse":{"name":"f","response":{"f":1}}}]}]}`, pending},
			},
			want: []string{`starts user:Q => f({})={"f":1} g({})={"g":1}`, "continues 1 =>"},
		},
		"Ollama pairs by order": {
			path: "/api/chat",
			exchanges: []exchange{
				{chat(q), `{"model":"m","done":true,"message":` + ollamaCalls + `}`},
				{chat(q, ollamaCalls, `{"role":"tool","tool_name":"f","content":"R"}`, say("tool", "S")), pending},
			},
			want: []string{`starts user:Q => f({"a":1})=R f({"a":2})=S`, "continues 1 =>"},
		},
		"equal IDs pair by name": {
			exchanges: []exchange{{chat(q,
				`{"role":"assistant","tool_calls":[{"id":"1","function":{"name":"f"}},{"id":"1","function":{"name":"g"}}]}`,
				`{"role":"tool","tool_call_id":"1","name":"g","content":"G"}`,
				`{"role":"tool","tool_call_id":"1","name":"f","content":"F"}`), pending}},
			want: []string{"starts user:Q f({})=F g({})=G =>"},
		},
		"thread of Anthropic's": {
			path: "/v1/messages",
			exchanges: []exchange{
				{
					`{"system":"S","tools":[{"name":"f"}],"thread":{"type":"create"},"messages":[` + user("Q") + `]}`,
					`{"id":"msg_1","type":"message","content":[{"type":"text","text":"A"}]}`,
				},
				{`{"thread":{"type":"continue","previous_message_id":"msg_1"},"messages":[` + user("R") + `]}`, pending},
			},
			want: []string{"starts tools=1 system:S user:Q => assistant:A", "continues 1 user:R =>"},
		},
		"previous_response_id": {
			path: responsesPath,
			exchanges: []exchange{
				{`{"input":"Q"}`, `{"id":"resp_1","object":"response","output":[` + functionCall + `]}`},
				{storedOutput("R"), failure},
				{storedOutput("R"), pending},
				{storedOutput("Other"), pending},
				{`{"previous_response_id":"resp_9","input":"Q"}`, pending},
			},
			want: []string{
				"starts user:Q => f({})=R", "continues 1 => error:busy", "repeats 2 =>",
				"continues 1 tool_result:Other =>", "resumes user:Q =>",
			},
		},
		"MCP": {
			path: "/mcp",
			exchanges: []exchange{{
				`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"f","arguments":{}}}`,
				`{"jsonrpc":"2.0","id":1,"result":{"content":[{"type":"text","text":"R"}]}}`,
			}},
			want: []string{"standalone f({})=R =>"},
		},
		"predictions": {
			path:      "/predict",
			exchanges: []exchange{{`[1]`, `[2]`}, {`[1]`, `[2]`}},
			want:      []string{"standalone user:[1] => assistant:[2]", "standalone user:[1] => assistant:[2]"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			if tc.path == "" {
				tc.path = chatPath
			}
			if diff := cmp.Diff(tc.want, build(tc.path, tc.exchanges)); diff != "" {
				t.Errorf("turns (-want, +got):\n%s", diff)
			}
		})
	}
}

func TestTurnKeepsWhatAnExportNeeds(t *testing.T) {
	const tool = `{"type":"function","function":{"name":"f","description":"Finds"}}`
	builder := transcript.Builder{Skipped: 10}
	request := `{"tools":[` + tool + `],"messages":[` + user("Q") + `]}`
	first := newExchange(1, chatPath, exchange{request, reply(calls("a"))})
	if turns := builder.Add(first); len(turns) != 0 {
		t.Fatalf("got %d turns before the result, want none", len(turns))
	}
	turns := builder.Add(newExchange(2, chatPath, exchange{chat(user("Q"), calls("a"), result("a", "R")), pending}))
	if len(turns) != 2 {
		t.Fatalf("got %d turns after the result, want 2", len(turns))
	}

	short := *first
	short.Request, short.Response, short.Output = "", "", ""
	short.SampledRate = new(int64(1))
	want := &transcript.Turn{
		Number:      11,
		Exchange:    &short,
		Relation:    transcript.Starts,
		Tools:       []transcript.Tool{{Name: "f", Description: "Finds", Definition: tool}},
		HasNewTools: true,
		Input: []transcript.Message{
			{Role: "user", Parts: []*transcript.Part{{Kind: transcript.Text, Text: "Q"}}},
		},
		Output: []transcript.Message{{Role: "assistant", Parts: []*transcript.Part{{
			Kind: transcript.ToolCall, Text: "a", ToolName: "f", ToolCallID: "a",
			Result: &transcript.Result{Text: "R", Turn: 12, Key: table.Key{Time: 2_000_000}},
		}}}},
		ToolsMS: new(int64(700)),
	}
	if diff := cmp.Diff(want, turns[0]); diff != "" {
		t.Errorf("turn (-want, +got):\n%s", diff)
	}
}

func TestLateResultIsShownInItsOwnTurn(t *testing.T) {
	const subTurns = 101
	exchanges := []exchange{{chat(user("Q")), reply(calls("a"))}}
	for range subTurns {
		exchanges = append(exchanges, exchange{chat(user("Sub")), pending})
	}
	exchanges = append(exchanges, exchange{chat(user("Q"), calls("a"), result("a", "R")), pending})

	lines := build(chatPath, exchanges)
	if len(lines) != len(exchanges) {
		t.Fatalf("got %d turns, want %d", len(lines), len(exchanges))
	}
	want := []string{"starts user:Q => f(a)", "continues 1 tool_result:R =>"}
	if diff := cmp.Diff(want, []string{lines[0], lines[subTurns+1]}); diff != "" {
		t.Errorf("first and last turn (-want, +got):\n%s", diff)
	}
}

// BenchmarkBuilder builds a run of 200 turns, whose requests grow to 600 kB.
func BenchmarkBuilder(b *testing.B) {
	history := []string{say("system", strings.Repeat("Be brief.\n", 2000)), user("Q")}
	var exchanges []*table.Exchange
	for n := range 200 {
		id := fmt.Sprint("call_", n)
		exchanges = append(exchanges, newExchange(n, chatPath, exchange{chat(history...), reply(calls(id))}))
		history = append(history, calls(id), result(id, strings.Repeat("A \"line\" of "+id+"\n", 120)))
	}
	b.ReportAllocs()
	for b.Loop() {
		var builder transcript.Builder
		for _, x := range exchanges {
			builder.Add(x)
		}
		builder.Flush()
	}
}

func TestOmittedMediaDoesNotChangeTheHistory(t *testing.T) {
	whole, cut := "See "+strings.Repeat("A", 8000), "See [bytes omitted by Sidenote: 6000]"
	got := build(chatPath, []exchange{
		{chat(say("system", whole), user(whole)), reply(assistant(whole))},
		{chat(say("system", cut), user(cut), assistant(cut), user("a")), reply(assistant("b"))},
	})
	if want := string(transcript.Continues) + " 1 user:a => assistant:b"; len(got) != 2 || got[1] != want {
		t.Errorf("got %.200q, want the second turn %q", got, want)
	}
}

func TestOmittedHistoryIsNoEdit(t *testing.T) {
	// Each word is a message. A capital letter is the assistant's, +1 is a call, and =1 is its result.
	message := func(word string) string {
		switch {
		case word == "_":
			return gap
		case word[0] == '+':
			return calls(word[1:])
		case word[0] == '=':
			return result(word[1:], "r"+word[1:])
		case word == strings.ToUpper(word):
			return assistant(word)
		}
		return user(word)
	}
	// The last word of a turn is its response. want describes the turns after the first.
	tests := map[string]struct{ turns, want []string }{
		"whole, shortened twice, whole": {
			turns: []string{"a A b B c C d D", "a A b _ C d D e E", "a A b _ e E f F", "a A b B c C d D e E f F g G"},
			want: []string{
				"continues 1 user:e => assistant:E", "continues 2 user:f => assistant:F", "continues 3 user:g => assistant:G",
			},
		},
		"a result without its call follows the gap": {
			turns: []string{"a +1 =1 +2 =2 +3 =3 +4", "a +1 =1 _ =3 +4 =4 +5", "a +1 =1 _ =5 +6", "a +1 =1 _ +6 =6 A"},
			want: []string{
				"continues 1 => f(5)=r5", "continues 2 => f(6)=r6", "continues 3 => assistant:A",
			},
		},
		"only the last message fits": {
			turns: []string{"a A b B c C", "a A b _ d D", "a A b _ e E"},
			want:  []string{"continues 1 user:d => assistant:D", "continues 2 user:e => assistant:E"},
		},
		"the gap shrinks": {
			turns: []string{"a A b _ e E f F", "a A b _ d D e E f F g G"},
			want:  []string{"continues 1 user:g => assistant:G"},
		},
		"equal answers": {
			turns: []string{"a A b A c A d A", "a A b _ A d A e A", "a A b A c A d A e A f A"},
			want:  []string{"continues 1 user:e => assistant:A", "continues 2 user:f => assistant:A"},
		},
		"retries with other gaps": {
			turns: []string{"a A b _ d D e E", "a A b _ D e F", "a A b _ C d D e G"},
			want:  []string{"repeats 1 => assistant:F", "repeats 2 => assistant:G"},
		},
		"a turn was not logged": {
			turns: []string{"a A b B c C", "a A b _ c C d D e E"},
			want:  []string{"continues 1 user:d assistant:D user:e => assistant:E"},
		},
		"the client compacts a shortened history": {
			turns: []string{"a A b _ d D e E", "a A b summary E f F"},
			want:  []string{"edited 1 -3 user:summary user:f => assistant:F"},
		},
		"the client drops the same messages": {
			turns: []string{"a A b B c C d D", "a A b C d D e E"},
			want:  []string{"edited 1 -2 user:e => assistant:E"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var exchanges []exchange
			for _, turn := range test.turns {
				var messages []string
				for word := range strings.FieldsSeq(turn) {
					messages = append(messages, message(word))
				}
				last := len(messages) - 1
				exchanges = append(exchanges, exchange{chat(messages[:last]...), reply(messages[last])})
			}
			if diff := cmp.Diff(test.want, build(chatPath, exchanges)[1:]); diff != "" {
				t.Errorf("turns (-want, +got):\n%s", diff)
			}
		})
	}
}

// The client resends a window of two questions, and numbers the calls in it from 0, as Agno does.
func TestRenumberedCallIsShownOnce(t *testing.T) {
	call := func(id, name string) string {
		return fmt.Sprintf(`{"role":"assistant","tool_calls":[{"id":%q,"function":{"name":%q,"arguments":"{}"}}]}`, id, name)
	}
	run := func(number int, name string) []string {
		id := fmt.Sprintf("call_%035x", number)
		return []string{user(name + "!"), call(id, name), result(id, "done"), assistant("Done.")}
	}
	var builder transcript.Builder
	var turns []*transcript.Turn
	for i, bodies := range []exchange{
		{chat(user("track!")), reply(call("tool_x7Kq2mPa", "track"))},
		{chat(run(0, "track")[:3]...), reply(assistant("Done."))},
		{chat(append(run(0, "track"), user("refund!"))...), reply(call("tool_y8Lr3nQb", "refund"))},
		{chat(append(run(0, "track"), run(1, "refund")[:3]...)...), reply(assistant("Done."))},
		{chat(append(run(0, "refund"), user("Thanks."))...), reply(assistant("Bye."))},
	} {
		turns = append(turns, builder.Add(newExchange(i, chatPath, bodies))...)
	}

	var got []string
	for _, turn := range append(turns, builder.Flush()...) {
		for _, part := range turn.Parts() {
			if part.Kind == transcript.ToolCall || part.Kind == transcript.ToolResult {
				got = append(got, part.ToolName)
			}
		}
	}
	if want := "track refund"; strings.Join(got, " ") != want {
		t.Errorf("got the calls and unpaired results %q, want %s", got, want)
	}
}
