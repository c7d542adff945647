/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func compareBodies(comparer Comparer, path, recorded, replayed string) Difference {
	return comparer.Compare(newExchange(path, "{}", recorded), newExchange(path, "{}", replayed))
}

func toolCallResponse(text, name, arguments string) string {
	const format = `{"choices":[{"message":{"content":%q,"tool_calls":[{"function":{"name":%q,"arguments":%q}}]}}]}`
	return fmt.Sprintf(format, text, name, arguments)
}

func TestSeverityOfGeneratedText(t *testing.T) {
	for _, c := range []struct {
		before, now string
		want        Severity
	}{
		{"We will refund 49.9 euros.", "We will refund 499.0 euros.", SeverityNumber},
		{"The balance is 20 euros.", "The balance is -20 euros.", SeverityNumber},
		{"Your order is A-1001.", "I found the order A-1002 for you.", SeverityNumber},
		{"Pay 10000.50 by Monday.", "Pay 10000.51 by Monday.", SeverityNumber},
		{"We will refund 1,049.90 euros.", "You get 1049.9 euros back.", SeverityWording},
		{"Open it, then close it.", "1. Open it. 2. Close it.", SeverityWording},
		{"spam", "not spam", SeverityLabel},
		{"It is on its way.", "", SeverityEmpty},
		{`{"spam":true}`, " ", SeverityEmpty},
		{"", "It is on its way.", SeverityWording},
		{"", " ", SeverityNone},
		{"Write this in Python:\nprint(\"a\")", "Write this in Python:\nprint(\"b\")", SeverityWording},
		{"Positive.", "positive", SeverityWording},
		{`{"reason":"It has a link in it.","spam":true}`, `{"reason":"It has a link in it.","spam":false}`, SeverityLabel},
		{`{"reason":"It has a link in it.","spam":true}`, `{"spam":true,"reason":"There is a link."}`, SeverityWording},
		{`{"sum":10000.50}`, `{"sum":10000.51}`, SeverityNumber},
		{`{"a":1,"b":2}`, `{"b": 2, "a": 1}`, SeverityNone},
	} {
		got := compareBodies(DefaultComparer(), chatPath, chatResponse(c.before), chatResponse(c.now))
		if got.Severity != c.want || (got.Share > 0) != (c.want != SeverityNone) {
			t.Errorf("%q and %q: got %+v, want %v", c.before, c.now, got, c.want)
		}
	}
}

func TestAbsoluteToleranceHidesOnlyScores(t *testing.T) {
	wide := Comparer{AbsoluteTolerance: 5}
	for _, c := range []struct {
		name        string
		comparer    Comparer
		before, now string
		want        Severity
	}{
		{"small score", DefaultComparer(), `[0.00030]`, `[0.00031]`, SeverityNone},
		{"without the tolerance", Comparer{Tolerance: DefaultTolerance}, `[0.00030]`, `[0.00031]`, SeverityNumber},
		{"beyond the tolerance", DefaultComparer(), `[0.0003]`, `[0.0005]`, SeverityNumber},
		{"score that became 0", DefaultComparer(), `[0.00001]`, `[0]`, SeverityNone},
		{"integer", wide, `[1]`, `[2]`, SeverityNumber},
		{"label as a float", wide, `[0.0]`, `[1.0]`, SeverityNumber},
		{"ID as a float", DefaultComparer(), `[100001.0]`, `[100002.0]`, SeverityNumber},
		{"large float", DefaultComparer(), `[1.0000001e10]`, `[1.0000002e10]`, SeverityNone},
		{"ID as a string", wide, `{"id":"0.00030"}`, `{"id":"0.00031"}`, SeverityNumber},
		{"close probabilities", DefaultComparer(), `[0.49998,0.50002]`, `[0.50002,0.49998]`, SeverityLabel},
		{"distant probabilities", DefaultComparer(), `[0.1,0.9]`, `[0.9,0.1]`, SeverityLabel},
		{"same class", DefaultComparer(), `[0.1,0.9]`, `[0.2,0.8]`, SeverityNumber},
		{"close scores of a batch", DefaultComparer(), `[0.79998,0.80002]`, `[0.80002,0.79998]`, SeverityNone},
		{"label", wide, `[{"label":"a","score":0.5}]`, `[{"label":"b","score":0.5}]`, SeverityLabel},
		{"NaN", wide, `[0.5]`, `[NaN]`, SeverityNumber},
	} {
		got := compareBodies(c.comparer, "/predict", c.before, c.now)
		if got.Severity != c.want || (got.Share > 0) != (c.want != SeverityNone) {
			t.Errorf("%s: got %+v, want %v", c.name, got, c.want)
		}
	}
}

func TestSmallSevereChangesRankAboveRewordings(t *testing.T) {
	apology := strings.Repeat("We are sorry. ", 40)
	responses := [][2]string{
		{chatResponse("It is on its way."), chatResponse("Your parcel has been shipped!")},
		{chatResponse(apology + "You get 49.9 back."), chatResponse(apology + "You get 499.0 back.")},
		{chatResponse("not spam"), chatResponse("spam")},
		{toolCallResponse(apology, "refund", `{"sum":49.9}`), toolCallResponse(apology, "refund", `{"sum":499.0}`)},
	}
	var builder ReportBuilder
	for n, pair := range responses {
		result := newResult(OutcomeChanged, 0)
		result.Recorded.CorrelationID = fmt.Sprint(n)
		result.Difference = compareBodies(DefaultComparer(), chatPath, pair[0], pair[1])
		builder.Add(result)
	}
	var got []string
	for _, finding := range builder.Report().TopFindings {
		got = append(got, finding.CorrelationID+" "+finding.Severity.String())
	}
	if want := []string{"3 tool call", "2 label", "1 number", "0 wording"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestExcerptDifference(t *testing.T) {
	lead := strings.Repeat("word ", 12)
	long := strings.Repeat("word ", 200)
	for _, c := range []struct{ name, before, now, wantBefore, wantNow string }{
		{"short", "a\n b", "a c", "a b", "a c"},
		{"late", long + "yes", long + "no", "…" + lead + "yes", "…" + lead + "no"},
		{"after white space", "\n\n" + long + "yes", long + "no", "…" + lead + "yes", "…" + lead + "no"},
		{"number after a rewording", "Hi " + long + "49.9", "Hello " + long + "499", "…" + lead + "49.9", "…" + lead + "499"},
		{
			"within a character",
			strings.Repeat("語", 400) + "一", strings.Repeat("語", 400) + "丁",
			"…" + strings.Repeat("語", 20) + "一", "…" + strings.Repeat("語", 20) + "丁",
		},
		{"cut short", long + "end more", long + "end", "…" + lead + "end more", "…" + lead + "end"},
		{"empty", "", "a", "", "a"},
	} {
		if before, now := ExcerptDifference(c.before, c.now); before != c.wantBefore || now != c.wantNow {
			t.Errorf("%s: got %q and %q, want %q and %q", c.name, before, now, c.wantBefore, c.wantNow)
		}
	}
}

func TestDifferenceShowsTheMostSevereChange(t *testing.T) {
	long := strings.Repeat("word ", 200)
	scores := func(common, last string) string {
		return `{"predictions":[` + strings.Repeat(common+",", 500) + last + `]}`
	}
	for _, c := range []struct{ name, path, before, now, wantBefore, wantNow string }{
		{
			"tool call after a rewording", chatPath,
			toolCallResponse("Hi "+long, "refund", `{"sum":49.9}`), toolCallResponse("Hello "+long, "refund", `{"sum":499.0}`),
			`refund({"sum":49.9})`, `refund({"sum":499.0})`,
		},
		{
			"long arguments", chatPath,
			toolCallResponse("", "save", `{"text":"`+long+`a"}`), toolCallResponse("", "save", `{"text":"`+long+`b"}`),
			`save(…` + long[:60] + `a"})`, `save(…` + long[:60] + `b"})`,
		},
		{"dropped call", chatPath, toolCallResponse(long, "pay", `{}`), chatResponse(long), "pay({})", "(none)"},
		{
			"number after tolerated ones", predictPath, scores("0.25", "49.9"), scores("0.25001", "499.5"),
			"predictions[500]: 49.9", "predictions[500]: 499.5",
		},
		{
			"label after scores", predictPath, scores("0.25", `"cat"`), scores("0.5", `"dog"`),
			"predictions[500]: cat", "predictions[500]: dog",
		},
	} {
		got := compareBodies(DefaultComparer(), c.path, c.before, c.now)
		if got.Before != c.wantBefore || got.Now != c.wantNow {
			t.Errorf("%s: got %q and %q, want %q and %q", c.name, got.Before, got.Now, c.wantBefore, c.wantNow)
		}
	}
}

func TestTopClassOfEachRowOfATensor(t *testing.T) {
	for _, c := range []struct {
		shape, before, now string
		want               Severity
	}{
		{"[2,2]", "[0.1,0.9,0.49998,0.50002]", "[0.1,0.9,0.50002,0.49998]", SeverityLabel},
		{"[1,2,2]", "[0.1,0.9,0.2,0.8]", "[0.9,0.1,0.2,0.8]", SeverityLabel},
		{"[2,2]", "[0.1,0.9,0.2,0.8]", "[0.2,0.8,0.1,0.9]", SeverityNumber},
		{"[2,1]", "[0.49998,0.50002]", "[0.50002,0.49998]", SeverityNone},
		{"[2,0]", "[0.49998,0.50002]", "[0.50002,0.49998]", SeverityLabel},
		{"[1,9]", "[0.49998,0.50002]", "[0.50002,0.49998]", SeverityLabel},
	} {
		const format = `{"outputs":[{"name":"y","datatype":"FP32","shape":%s,"data":%s}]}`
		before, now := fmt.Sprintf(format, c.shape, c.before), fmt.Sprintf(format, c.shape, c.now)
		got := compareBodies(DefaultComparer(), "/v2/models/m/infer", before, now)
		if got.Severity != c.want || (got.Share > 0) != (c.want != SeverityNone) {
			t.Errorf("%s %s: got %+v, want %v", c.shape, c.before, got, c.want)
		}
	}
}

func TestToolArgumentsAreComparedExactly(t *testing.T) {
	for _, c := range []struct {
		before, now string
		want        Severity
	}{
		{`{"code":"if a:\n  b()\n  c()"}`, `{"code":"if a:\n  b()\nc()"}`, SeverityToolCall},
		{`{"old":"a  b"}`, `{"old":"a b"}`, SeverityToolCall},
		{"if a:\n  b()\n  c()", "if a:\n  b()\nc()", SeverityToolCall},
		{`{"embedding":[1,2]}`, `{"embedding":[2,4]}`, SeverityToolCall},
		{`{"outputs":[{"name":"a"},{"name":"b"}]}`, `{"outputs":[{"name":"b"},{"name":"a"}]}`, SeverityToolCall},
		{`{"a":[1.0,null,true],"card":"4111"}`, `{"card": "4111", "a": [1, null, true]}`, SeverityNone},
	} {
		before, now := toolCallResponse("", "run", c.before), toolCallResponse("", "run", c.now)
		got := compareBodies(DefaultComparer(), chatPath, before, now)
		if got.Severity != c.want || (got.Before != got.Now) != (c.want != SeverityNone) {
			t.Errorf("%q and %q: got %+v, want %v", c.before, c.now, got, c.want)
		}
	}
}

func TestBuiltInToolsOfTheClientAreToolCalls(t *testing.T) {
	for item, want := range map[string]string{
		`"type":"computer_call","action":{"type":"click","x":$}`: `computer({"type":"click","x":2})`,
		`"type":"computer_call","actions":[{"x":$}]`:             `computer([{"x":2}])`,
		`"type":"local_shell_call","action":{"command":["$"]}`:   `local_shell({"command":["2"]})`,
		`"type":"shell_call","action":{"commands":["$"]}`:        `shell({"commands":["2"]})`,
		`"type":"apply_patch_call","operation":{"diff":"$"}`:     `apply_patch({"diff":"2"})`,
	} {
		response := `{"object":"response","output":[{"type":"message","content":[{"type":"output_text","text":"Wait"}]},` +
			`{"call_id":"call_$",` + item + `}]}`
		before, now := strings.ReplaceAll(response, "$", "1"), strings.ReplaceAll(response, "$", "2")
		got := compareBodies(DefaultComparer(), "/v1/responses", before, now)
		if got.Severity != SeverityToolCall || got.Now != "Wait "+want {
			t.Errorf("%s: got %+v, want the changed call %s", item, got, want)
		}
	}
}
