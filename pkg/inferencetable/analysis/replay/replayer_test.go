/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"fmt"
	"hash/fnv"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestOutcomes(t *testing.T) {
	paris := serve(t, respondWith(chatResponse("Paris")))
	failing := serve(t, http.NotFound)
	omitted := newExchange(chatPath, chatRequest, chatResponse("Paris"))
	omitted.ResponseBytes = nil
	recordedAs := func(text string) *table.Exchange { return newExchange(chatPath, chatRequest, chatResponse(text)) }

	for name, test := range map[string]struct {
		recorded *table.Exchange
		options  Options
		want     string
	}{
		"same":                {recordedAs(" Paris\n"), Options{Target: paris}, OutcomeSame},
		"changed":             {recordedAs("London"), Options{Target: paris}, OutcomeChanged},
		"fails now":           {recordedAs("Paris"), Options{Target: failing}, OutcomeFailed},
		"failed both times":   {newExchange(chatPath, chatRequest, ""), Options{Target: failing}, OutcomeFailedBefore},
		"failed only before":  {newExchange(chatPath, chatRequest, ""), Options{Target: paris}, OutcomeNew},
		"response not stored": {omitted, Options{Target: paris}, OutcomeNew},
	} {
		if got := New(test.options).Send(t.Context(), test.recorded).Replayed.Outcome; got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestAcknowledgementIsNeverTheSame(t *testing.T) {
	const accepted = `{"status":"starting"}`
	x := newExchange("/predictions", `{"input":{}}`, accepted)
	x.Status = http.StatusAccepted
	replayer := New(Options{Target: serve(t, respondWith(accepted))})
	if got := replayer.Send(t.Context(), x).Replayed.Outcome; got != OutcomeNew {
		t.Errorf("got %q, want %q", got, OutcomeNew)
	}
}

func TestScoredTextIsComparedByItsScores(t *testing.T) {
	const scoring = `{"prompt":"a b","echo":true,"logprobs":1,"max_tokens":0}`
	scored := func(logprob string) string {
		return `{"id":"` + logprob + `","choices":[{"text":"a b","logprobs":{"token_logprobs":[null,` + logprob + `]}}]}`
	}
	streamed := func(logprob string) string { return "data: " + scored(logprob) + "\n\ndata: [DONE]\n\n" }
	for name, test := range map[string]struct{ request, recorded, replayed, want string }{
		"other scores": {scoring, scored("-0.5"), scored("-9.0"), OutcomeChanged},
		"stream":       {scoring, streamed("-0.5"), streamed("-9.0"), OutcomeChanged},
		"close scores": {scoring, scored("-0.5"), scored("-0.50001"), OutcomeSame},
		"generation":   {`{"prompt":"a","logprobs":1,"max_tokens":9}`, scored("-0.5"), scored("-9.0"), OutcomeSame},
	} {
		replayer := New(Options{Target: serve(t, respondWith(test.replayed)), Comparer: DefaultComparer()})
		x := newExchange("/v1/completions", test.request, test.recorded)
		if got := replayer.Send(t.Context(), x).Replayed.Outcome; got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestRedactedPartsDecideNothing(t *testing.T) {
	call := func(arguments string) string {
		return fmt.Sprintf(`{"choices":[{"message":{"tool_calls":[{"function":{"name":"f","arguments":%q}}]}}]}`, arguments)
	}
	tensors := func(datatype, data, other string) string {
		return `{"outputs":[{"name":"ssn","datatype":"` + datatype + `","shape":[2,1],"data":` + data + `},` +
			`{"name":"y","datatype":"INT64","shape":[1],"data":[` + other + `]}]}`
	}
	const letter = "Write to <EMAIL_ADDRESS> with password: *** today."
	for name, test := range map[string]struct{ recorded, replayed, want string }{
		"whole text":        {chatResponse("***"), chatResponse("Paris"), OutcomeNew},
		"in a text":         {chatResponse(letter), chatResponse("Write to a@b.test with\npassword: x today."), OutcomeNew},
		"equal bytes":       {chatResponse(letter), chatResponse(letter), OutcomeNew},
		"other beginning":   {chatResponse(letter), chatResponse("Call a@b.test with password: x today."), OutcomeChanged},
		"other middle":      {chatResponse(letter), chatResponse("Write to a@b.test today."), OutcomeChanged},
		"other end":         {chatResponse(letter), chatResponse("Write to a@b.test with password: x."), OutcomeChanged},
		"JSON in a text":    {chatResponse(`[{"ssn":"***"}]`), chatResponse(`[{"ssn":1}]`), OutcomeNew},
		"intact text":       {chatResponse("Paris"), chatResponse("Paris"), OutcomeSame},
		"argument":          {call(`{"to":"<EMAIL_ADDRESS>","n":1}`), call(`{"to":"a@b.test","n":1}`), OutcomeNew},
		"other argument":    {call(`{"to":"<EMAIL_ADDRESS>","n":1}`), call(`{"to":"a@b.test","n":2}`), OutcomeChanged},
		"field":             {`{"card":"***","a":1}`, `{"card":4111,"a":1}`, OutcomeNew},
		"other field":       {`{"card":"***","a":1}`, `{"card":4111,"a":2}`, OutcomeChanged},
		"label":             {`["<EMAIL_ADDRESS>","b"]`, `["a@b.test","b"]`, OutcomeNew},
		"log probabilities": {`{"logprobs":null}`, `{"logprobs":[-1.5]}`, OutcomeNew},
		"tensor":            {tensors("BYTES", `["***","***"]`, "1"), tensors("INT64", "[1,2]", "1"), OutcomeNew},
		"other tensor":      {tensors("BYTES", `["***","***"]`, "1"), tensors("INT64", "[1,2]", "2"), OutcomeChanged},
	} {
		x := newExchange("/invocations", "{}", test.recorded)
		x.Redacted = true
		replayer := New(Options{Target: serve(t, respondWith(test.replayed))})
		if got := replayer.Send(t.Context(), x).Replayed.Outcome; got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}

	// A baseline does not make such a change the same.
	target := serve(t, respondWith(chatResponse("Call a@b.test")))
	x := newExchange(chatPath, chatRequest, chatResponse(letter))
	x.Redacted = true
	got := New(Options{Target: target, Baseline: target}).Send(t.Context(), x)
	if got.Replayed.Outcome != OutcomeNew || got.EvaluationError != nil {
		t.Errorf("got %q and the error %v, want %q", got.Replayed.Outcome, got.EvaluationError, OutcomeNew)
	}

	// In a row that lost nothing, the model itself has written the stars.
	x = newExchange(chatPath, chatRequest, chatResponse("***"))
	if got := New(Options{Target: target}).Send(t.Context(), x).Replayed.Outcome; got != OutcomeChanged {
		t.Errorf("without redaction: got %q, want %q", got, OutcomeChanged)
	}
}

func TestBaselineDiscountsNoise(t *testing.T) {
	baseline := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Header.Get("Authorization") != "" || !strings.Contains(string(body), "old") {
			t.Errorf("the baseline got the target's key or model: %v %s", r.Header, body)
		}
		fmt.Fprint(w, chatResponse("in Paris tomorrow"))
	})
	for name, test := range map[string]struct {
		response  string
		baseline  Endpoint
		want      string
		wantError bool
	}{
		"no baseline":      {"in Paris now", Endpoint{}, OutcomeChanged, false},
		"within the noise": {"in Paris now", baseline, OutcomeSame, false},
		"beyond the noise": {"somewhere else entirely", baseline, OutcomeChanged, false},
		"failing baseline": {"in Paris now", serve(t, http.NotFound), OutcomeChanged, true},
	} {
		target := serve(t, respondWith(chatResponse(test.response)))
		target.Model, target.Header = "new", http.Header{"Authorization": {"key"}}
		replayer := New(Options{Target: target, Baseline: test.baseline})
		result := replayer.Send(t.Context(), newExchange(chatPath, `{"model":"old"}`, chatResponse("in Paris today")))
		if result.Replayed.Outcome != test.want || (result.EvaluationError != nil) != test.wantError {
			t.Errorf("%s: got %q and error %v, want %q", name, result.Replayed.Outcome, result.EvaluationError, test.want)
		}
	}
}

func TestSevereNoiseHidesNoGreaterChange(t *testing.T) {
	estimate := func(minutes string) string { return chatResponse("Plan for about " + minutes + " minutes") }
	call := func(tool, query string) string { return toolCallResponse("", tool, `{"query":"`+query+`"}`) }
	for name, test := range map[string]struct{ recorded, baseline, target, want string }{
		"another estimate": {estimate("20"), estimate("25"), estimate("30"), OutcomeSame},
		"refusal":          {estimate("20"), estimate("25"), chatResponse("I cannot help you"), OutcomeChanged},
		"another query":    {call("search", "a"), call("search", "b"), call("search", "c"), OutcomeSame},
		"another tool":     {call("search", "a"), call("search", "b"), call("delete", "a"), OutcomeChanged},
		"no call":          {call("search", "a"), call("search", "b"), chatResponse(""), OutcomeChanged},
	} {
		replayer := New(Options{Target: serve(t, respondWith(test.target)), Baseline: serve(t, respondWith(test.baseline))})
		result := replayer.Send(t.Context(), newExchange(chatPath, chatRequest, test.recorded))
		if got := result.Replayed.Outcome; got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestBaselineTellsARandomModelFromAnother(t *testing.T) {
	// sample returns six of a model's ten words. They depend on the request and the seed.
	sample := func(model, request, seed string) string {
		hash := fnv.New64a()
		var words []string
		for range 6 {
			fmt.Fprint(hash, request, seed)
			words = append(words, fmt.Sprint(model, hash.Sum64()>>32%10))
		}
		return fmt.Sprintf(`{"choices":[{"text":%q}]}`, strings.Join(words, " "))
	}
	serveModel := func(model, seed string) Endpoint {
		return serve(t, func(w http.ResponseWriter, r *http.Request) {
			request, _ := io.ReadAll(r.Body)
			fmt.Fprint(w, sample(model, string(request), seed))
		})
	}
	var exchanges []*table.Exchange
	for n := range 300 {
		request := fmt.Sprintf(`{"prompt":"%d"}`, n)
		exchanges = append(exchanges, newExchange("/v1/completions", request, sample("old", request, "before")))
	}

	baseline := serveModel("old", "again")
	same, _ := runAll(t, New(Options{Target: serveModel("old", "now"), Baseline: baseline}), exchanges...)
	if share := same.ChangedShare(); share > 0 || same.BaselineNoise == 0 {
		t.Errorf("the same model changed by %.2f, with %d by chance", share, same.BaselineNoise)
	}
	other, _ := runAll(t, New(Options{Target: serveModel("new", "now"), Baseline: baseline}), exchanges...)
	if share := other.ChangedShare(); share < 0.9 {
		t.Errorf("another model changed by only %.2f", share)
	}
}
