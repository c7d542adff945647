/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func answer(builder *event.Builder, exchange *event.Exchange, body string) *event.Event {
	e, _ := builder.Response(exchange, &event.Response{Status: http.StatusOK, Body: wholeBody(body)})
	return e
}

func startUnsampledBodies(builder *event.Builder) *event.Exchange {
	exchange := startExchange(builder, "/predict")
	exchange.Sampled, exchange.SamplesBodies = false, true
	return exchange
}

func TestRulesSeeAnAnswerAsItWas(t *testing.T) {
	const salary, pay = "redact: {fields: [salary]}", `redact: {patterns: ['PAY=(?m)^\d{5}$']}`
	const tensors = `{"outputs":[{"name":"age","data":[99999]},{"name":"salary","data":[71234]}]}`
	for name, test := range map[string]struct{ rules, source, body, want, omitted string }{
		"unrelated rule":      {salary, "a", `{"a":"\n\nunsafe\nS1"}`, "unsafe S1", ""},
		"value ends its line": {salary, "a", `{"a":"Salary: 71234\nSafety: Unsafe"}`, "Salary: *** Safety: Unsafe", ""},
		"table":               {salary, "a", `{"a":"name,salary\nada,71234\n"}`, "name,salary ada,***", ""},
		"pattern for a line":  {pay, "a", `{"a":"unsafe\n71234"}`, "unsafe <PAY>", ""},
		"denied line":         {`deniedValues: ['(?m)^71234$']`, "a", `{"a":"unsafe\n71234"}`, "", ""},
		"control character":   {"", "a", `{"a":"a\u0000"}`, "", "v"},
		"number in a line":    {"", "a, scale: 10", `{"a":"0.5\n"}`, "5", ""},
		"name with a space":   {"redact: {fields: [net_pay]}", "net pay", `{"net pay":71234}`, "***", ""},
		"unrelated list":      {salary, "a.*.b", `{"a":[{"b":"x"},{"b":"y","salary":71234}]}`, "x y", ""},
		"named list":          {salary, "salary.*.b", `{"salary":[{"b":71234}]}`, "***", ""},
		"one string":          {pay, "a.*.b", `{"a":[{"b":"x"},{"b":"71234"}]}`, "***", ""},
		"one credential":      {"", "a.*.b", `{"a":[{"b":"x"},{"b":"{\"password\":\"x71234\"}"}]}`, "***", ""},
		"named credential":    {"", "a.*.value", `{"a":[{"name":"password","value":"x71234"},{}]}`, "***", ""},
		"empty element":       {salary, "a.*.value", `{"a":[{"name":"age","value":51},{}]}`, "51", ""},
		"one tensor":          {salary, "outputs.*.data.*", tensors, "***", ""},
		"another tensor":      {salary, "outputs.0.data.*", tensors, "99999", ""},
		"log probabilities":   {salary, "logprobs.*.text", `{"logprobs":[{"text":"71234"}]}`, "***", ""},
		"one denied number":   {`deniedValues: ['^71234$']`, "a.*", `{"a":[71234,99999]}`, "", ""},
		"one denied string":   {"", "a.*", `{"a":["x","sk-` + strings.Repeat("a", 32) + `"]}`, "", ""},
		"mixed types":         {"", "a.*", `{"a":[1,"x"]}`, "", "v"},
		"pseudonym":           {"redact: {pseudonyms: [v]}", "a.*", `{"a":["71234"]}`, "", "v"},
		"text with a scale":   {pay, "a, scale: 1", `{"a":"secret\n71234"}`, "", "v"},
		"address with a scale": {
			"redact: {values: [email]}", "a, scale: 1", `{"a":"x71234 ada@example.com"}`, "", "v",
		},
	} {
		t.Run(name, func(t *testing.T) {
			sources := "sources: {v: {responseField: " + test.source + "}}\n"
			builder := builderFor(t, sources+test.rules)
			want := map[string]string{"v": test.want, "omittedattributes": test.omitted}
			checkEvent(t, answer(builder, startExchange(builder, "/predict"), test.body), want)
			checkEvent(t, answer(builder, startUnsampledBodies(builder), test.body), want)

			// Rules that arrive while the event waits know at most its body.
			earlier := builderFor(t, sources)
			for _, exchange := range []*event.Exchange{startExchange(earlier, "/predict"), startUnsampledBodies(earlier)} {
				e := builder.Restrict(answer(earlier, exchange, test.body), exchange.Origin()).Event
				got := maps.Collect(event.Attributes(e))["v"]
				isRule := strings.HasPrefix(test.rules, "redact")
				if isRule && (strings.Contains(got, "71234") || (exchange.Sampled && got != test.want)) {
					t.Errorf("got %q from a later rule, with sampled=%t", got, exchange.Sampled)
				}
			}
		})
	}
}

func TestPseudonymsOfAnAnswer(t *testing.T) {
	key, err := pseudonym.ParseKey([]byte(strings.Repeat("k", 32)))
	if err != nil {
		t.Fatal(err)
	}
	const body = `{"a":[{"id":" ada\n","tag":"x"},{"id":"bo"}]}`
	ada, bo := key.Pseudonym(" ada\n"), key.Pseudonym("bo")
	for names, want := range map[string]map[string]string{
		"first": {"first": ada, "all": "", "omittedattributes": "all", "tags": "x"},
		"all":   {"first": ada, "all": "", "omittedattributes": "all", "tags": "x"},
		"all, first": {
			"first": ada, "data": `{"a":[{"id":"` + ada + `","tag":"x"},{"id":"` + bo + `"}]}`,
		},
		"first, tags": {"data": `{"a":[{"id":"` + ada + `","tag":"` + key.Pseudonym("x") + `"},{"id":"bo"}]}`},
	} {
		settings, err := agentconfig.ParseSettings([]byte("{payload: All, maxPayloadBytes: 9999, redact: {pseudonyms: [" + names +
			"]}, sources: {first: {responseField: a.0.id}, all: {responseField: a.*.id}, tags: {responseField: a.*.tag}}}"))
		if err != nil {
			t.Fatal(err)
		}
		builder := event.NewBuilder(settings, event.Pod{PseudonymKey: key})
		checkEvent(t, answer(builder, startExchange(builder, "/predict"), body), want)
	}
}

func TestUnsampledBodyGivesTheSameAttributes(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	counts := map[bool]int{}
	for range 300 {
		name := pick("salary", "password", "age")
		body, path, _ := strings.Cut(pick(
			`{"predictions":[71234]}|predictions.`+pick("0", "*"),
			`{"outputs":[{"name":"`+name+`","shape":[1],"datatype":"INT32","data":[71234]}]}|outputs.0.data.`+pick("0", "*"),
			`{"columns":["`+name+`"],"data":[[71234]]}|data.0.0`,
			`{"fact":{"name":"`+name+`","value":"x71234"}}|fact.value`,
		), "|")
		builder := builderFor(t, fmt.Sprintf("{usageEvents: true, redact: {%s}, fields: {a: %s}, sources: {b: {responseField: %s}}}",
			pick("", "fields: [salary]", "values: [email]"), strings.ReplaceAll(path, "*", "0"), path))

		sampled := startExchange(builder, "/predict")
		builder.Request(sampled, new(wholeBody(body)))
		attributes := maps.Collect(event.Attributes(answer(builder, sampled, body)))
		want := map[string]string{"a": attributes["a"], "b": attributes["b"]}
		counts[want["b"] == "***"]++

		exchange := startUnsampledBodies(builder)
		request, _ := builder.Request(exchange, new(wholeBody(body)))
		checkEvent(t, request, map[string]string{"a": want["a"], "data": ""})
		checkEvent(t, answer(builder, exchange, body), want)

		exchange = startExchange(builder, "/predict")
		response := &event.Response{Status: http.StatusOK, Body: wholeBody(body)}
		builder.ReadForUsage(exchange, new(wholeBody(body)), nil)
		builder.ReadForUsage(exchange, &response.Body, response)
		checkEvent(t, builder.Usage(exchange, response), want)
	}
	if counts[true] == 0 || counts[false] == 0 {
		t.Errorf("got %v, want masked and plain values", counts)
	}
}

func TestUnsampledBodyKeepsThePseudonymOfAnAddress(t *testing.T) {
	const settings = "{redact: {pseudonyms: [userid], values: [email]}, fields: {userid: instances.0.0, other: instances.0.1}}"
	builder := builderWithKey(t, settings, testKey)
	e, _ := builder.Request(startUnsampledBodies(builder), new(wholeBody(`{"instances":[["ada@example.com","bo@example.com"]]}`)))
	checkEvent(t, e, map[string]string{"userid": testKey.Pseudonym("ada@example.com"), "other": "***"})
}

func TestFieldWithUnreadNeighborsStaysMasked(t *testing.T) {
	builder := builderFor(t, "{redact: {fields: [salary]}, sources: {v: {responseField: outputs.0.data.0}}}")
	body := wholeBody(`{"outputs":[{"data":[71234],"na`)
	body.Size *= 2
	e, _ := builder.Response(startUnsampledBodies(builder), &event.Response{Status: http.StatusOK, Body: body})
	checkEvent(t, e, map[string]string{"v": "***"})
}

func TestKServeMetadataLacksACountOfTokens(t *testing.T) {
	builder := builderFor(t, "{profile: kserve, sources: {v: {header: X-Refresh-Tokens, scale: 1}}}")
	request := httptest.NewRequest(http.MethodPost, "/predict", nil)
	request.Header.Set("X-Refresh-Tokens", "made-up")
	exchange := builder.NewExchange(request, "id", time.Now())
	exchange.Sampled = true
	e, _ := builder.Request(exchange, new(wholeBody("{}")))
	checkEvent(t, e, map[string]string{"v": "", "metadata": "{}", "omittedattributes": "v"})
}

// BenchmarkWildcard builds the response event of a batch, without an attribute, with its first score, and with all.
func BenchmarkWildcard(b *testing.B) {
	for _, count := range []int{10, 10_000} {
		random := rand.New(rand.NewPCG(7, 8))
		results := make([]string, count)
		for i := range results {
			results[i] = fmt.Sprintf(`{"flagged":%t,"score":%v}`, random.IntN(9) == 0, random.Float64())
		}
		body := wholeBody(`{"results":[` + strings.Join(results, ",") + `]}`)
		for _, path := range []string{"", "results.0.score", "results.*.score", "results.*.flagged"} {
			b.Run(fmt.Sprint(count, "/", path), func(b *testing.B) {
				builder := builderFor(b, "{}")
				if path != "" {
					builder = builderFor(b, "sources: {v: {responseField: "+path+"}}")
				}
				b.ReportAllocs()
				for b.Loop() {
					builder.Response(startExchange(builder, "/predict"), &event.Response{Status: http.StatusOK, Body: body})
				}
			})
		}
	}
}
