/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay_test

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/egress"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/replay"
)

// recorded is an exchange of a table. No answer is a failure.
func recorded(i int, path, request, response string) *table.Exchange {
	failed, duration, sizes := response == "", int64(10), [2]int64{int64(len(request)), int64(len(response))}
	x := &table.Exchange{
		Time: table.MicrosOf(time.Date(2026, 12, 21, 12, 0, i, 0, time.UTC)), Namespace: "default", Service: "old", Source: "old", Path: path,
		Request: request, RequestType: "application/json", RequestBytes: &sizes[0], Response: response, ResponseBytes: &sizes[1],
		Failed: &failed, DurationMS: &duration, CorrelationID: fmt.Sprint("c-", i),
	}
	x.Input = request
	x.ReadOutput()
	return x
}

// play replays exchanges, which are in the order of their time, to a model.
func play(t *testing.T, model http.HandlerFunc, o replay.Options, exchanges ...*table.Exchange) (report replay.Report, answers []replay.Answer) {
	t.Helper()
	server := httptest.NewServer(model)
	defer server.Close()
	o.To, _ = url.Parse(server.URL)
	o.Concurrency, o.Timeout = max(o.Concurrency, 1), time.Minute
	for answer, err := range replay.Run(t.Context(), all(exchanges...), o) {
		if err != nil {
			t.Fatal(err)
		}
		report.Add(answer)
		answers = append(answers, answer)
	}
	report.Finish()
	return report, answers
}

func all(exchanges ...*table.Exchange) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for _, x := range exchanges {
			if !yield(x, nil) {
				return
			}
		}
	}
}

func TestTheReportNamesWhatChanged(t *testing.T) {
	var exchanges []*table.Exchange
	for i := range 100 {
		exchanges = append(exchanges, recorded(i, "/v1/models/m:predict", fmt.Sprintf(`{"instances":[%d]}`, i), fmt.Sprintf(`{"predictions":[%d]}`, 2*i)))
	}
	exchanges[7] = recorded(7, "/v1/models/m:predict", `{"instances":[7]}`, "")
	// The new model answers as the old one, but for one request, and refuses another.
	report, answers := play(t, func(w http.ResponseWriter, r *http.Request) {
		var i int
		if _, err := fmt.Fscanf(r.Body, `{"instances":[%d]}`, &i); err != nil || r.URL.Path != "/v1/models/m:predict" || r.Header.Get("Authorization") != "Bearer x" {
			t.Errorf("%v: %s %v", err, r.URL, r.Header)
		}
		switch i {
		case 42:
			fmt.Fprint(w, `{"predictions": [85]}`)
		case 43:
			http.Error(w, "no", http.StatusServiceUnavailable)
		default:
			fmt.Fprintf(w, `{"predictions": [%d]}`, 2*i)
		}
	}, replay.Options{Concurrency: 8, Header: map[string]string{"Authorization": "Bearer x"}}, exchanges...)
	want := map[string]int{replay.Same: 97, replay.Changed: 1, replay.Failed: 1, replay.New: 1}
	if report.Requests != 100 || !maps.Equal(report.Outcomes, want) || !maps.Equal(report.Failures, map[string]int{"503 no": 1}) {
		t.Errorf("%+v", report)
	}
	if len(report.Worst) != 2 || report.Worst[0].ID != "c-43" || report.Worst[1].ID != "c-42" {
		t.Errorf("the worst are %+v", report.Worst)
	}
	for i, answer := range answers {
		if answer.Before.CorrelationID != exchanges[i].CorrelationID || answer.Now.CorrelationID != exchanges[i].CorrelationID || answer.Now.DurationMS == nil {
			t.Fatalf("answer %d: %+v", i, answer.Now)
		}
	}
	var text strings.Builder
	report.Write(&text)
	for _, want := range []string{`{"instances":[42]}`, `{"predictions":[84]}`, `{"predictions": [85]}`} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the report lacks %s:\n%s", want, &text)
		}
	}
}

// TestTheBaselinesNoiseIsTakenOff: an answer is the same if it is as near to the recorded model's as these are to each other.
func TestTheBaselinesNoiseIsTakenOff(t *testing.T) {
	const path, question = "/v1/chat/completions", `{"messages":[{"role":"user","content":"Where?"}]}`
	said := func(text string) string { return fmt.Sprintf(`{"choices":[{"message":{"content":%q}}]}`, text) }
	for answer, changed := range map[string]int{"in Paris now": 0, "somewhere else entirely": 1} {
		old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, said("in Paris tomorrow")) }))
		model := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, said(answer)) }
		for _, baseline := range []string{"", old.URL} {
			o, want := replay.Options{}, 1
			if baseline != "" {
				o.Baseline, _ = url.Parse(baseline)
				want = changed
			}
			if report, _ := play(t, model, o, recorded(0, path, question, said("in Paris today"))); report.Changed() != want {
				t.Errorf("%s, with the baseline %q: %d changed, want %d", answer, baseline, report.Changed(), want)
			}
		}
		old.Close()
	}
}

// TestAModelIsTheSameAsItself, although each of its answers has other words.
func TestAModelIsTheSameAsItself(t *testing.T) {
	const path, requests = "/v1/completions", 300
	// words are six of ten, by chance.
	words := func(request, who, of string) string {
		random, text := fnv.New64a(), ""
		for range 6 {
			fmt.Fprint(random, request, who)
			text += fmt.Sprint(of, random.Sum64()>>32%10, " ")
		}
		return fmt.Sprintf(`{"choices":[{"text":%q}]}`, text)
	}
	answers := func(who, of string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			request, _ := io.ReadAll(r.Body)
			fmt.Fprint(w, words(string(request), who, of))
		}
	}
	old := httptest.NewServer(answers("again", "old"))
	defer old.Close()
	var before []*table.Exchange
	for n := range requests {
		request := fmt.Sprintf(`{"prompt":"%d"}`, n)
		before = append(before, recorded(n, path, request, words(request, "before", "old")))
	}
	o := replay.Options{}
	o.Baseline, _ = url.Parse(old.URL)
	if report, _ := play(t, answers("now", "old"), o, before...); report.ChangedShare() > 0.1 {
		t.Errorf("the same model: %.0f%% changed, %+v", 100*report.ChangedShare(), report.Outcomes)
	}
	if report, _ := play(t, answers("now", "new"), o, before...); report.ChangedShare() < 0.9 {
		t.Errorf("another model: %.0f%% changed, %+v", 100*report.ChangedShare(), report.Outcomes)
	}
}

// TestChanceHidesNoChangeElsewhere: the noise of a service says nothing about another one.
func TestChanceHidesNoChangeElsewhere(t *testing.T) {
	var report replay.Report
	add := func(service, outcome string, of replay.Answer) {
		of.Before, of.Now = &table.Exchange{Service: service, Path: "/v1/chat/completions"}, &table.Exchange{Outcome: outcome}
		report.Add(of)
	}
	for range 6 {
		add("noisy", replay.Same, replay.Answer{Chance: true})
	}
	for range 4 {
		add("noisy", replay.Changed, replay.Answer{Difference: replay.Difference{Changed: 1}})
		add("exact", replay.Changed, replay.Answer{Difference: replay.Difference{Changed: 1}})
		add("exact", replay.Same, replay.Answer{})
	}
	if report.Finish(); report.ByChance != 4 || report.ChangedShare() != 4./18 {
		t.Errorf("%d by chance, %v changed", report.ByChance, report.ChangedShare())
	}
}

// TestAHiddenAnswerIsntCompared: nobody knows what it was.
func TestAHiddenAnswerIsntCompared(t *testing.T) {
	report, _ := play(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"choices":[{"message":{"content":"No."}}]}`)
	}, replay.Options{},
		recorded(0, "/v1/chat/completions", `{}`, `{"choices":[{"message":{"content":"***"}}]}`))
	if report.Outcomes[replay.New] != 1 {
		t.Errorf("the outcomes are %v", report.Outcomes)
	}
}

// TestAJudgeSaysWhichAnswerIsBetter. One that always prefers the first answer finds none better.
func TestAJudgeSaysWhichAnswerIsBetter(t *testing.T) {
	const path, question = "/v1/chat/completions", `{"messages":[{"role":"user","content":"Where?"}]}`
	said := func(text string) string { return fmt.Sprintf(`{"choices":[{"message":{"content":%q}}]}`, text) }
	for name, test := range map[string]struct{ says, outcome string }{
		"likes Paris":             {"Paris", replay.Better},
		"likes London":            {"London", replay.Worse},
		"prefers the first":       {"", replay.Tie},
		"doesn't do as it's told": {"?", replay.Tie},
	} {
		judge := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/models" {
				fmt.Fprint(w, `{"data":[{"id":"wise"}]}`)
				return
			}
			body, _ := io.ReadAll(r.Body)
			_, second, _ := strings.Cut(string(body), "Answer B:")
			switch {
			case !strings.Contains(string(body), `"wise"`) || r.Header.Get("Authorization") != "Bearer key":
				w.WriteHeader(http.StatusUnauthorized)
			case test.says == "?":
				fmt.Fprint(w, said("I like both."))
			case test.says != "" && strings.Contains(second, test.says):
				fmt.Fprint(w, said("A is wrong.\nB"))
			default:
				fmt.Fprint(w, said("A"))
			}
		}))
		address, _ := url.Parse(judge.URL + "/v1")
		o := replay.Options{Judge: &replay.Judge{Address: address, Key: "key"}}
		if err := o.Judge.Choose(t.Context()); err != nil {
			t.Fatal(err)
		}
		report, _ := play(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, said("in Paris")) }, o, recorded(0, path, question, said("in London")))
		judge.Close()
		if report.Outcomes[test.outcome] != 1 {
			t.Errorf("one that %s: %+v", name, report.Outcomes)
		}
	}
}

// TestWhatIsSentIsWhatWasRecorded, but for the name of the model.
func TestWhatIsSentIsWhatWasRecorded(t *testing.T) {
	length := int64(13)
	for name, test := range map[string]struct {
		change             func(*table.Exchange)
		base, asModel      string
		method, uri, sends string
	}{
		"a prediction":         {func(*table.Exchange) {}, "", "", "POST", "/v1/models/m:predict", `{"model":"m"}`},
		"a query and a method": {func(x *table.Exchange) { x.Method, x.Query = "PUT", "api-version=1&b" }, "", "", "PUT", "/v1/models/m:predict?api-version=1&b", `{"model":"m"}`},
		"an address with /v1":  {func(*table.Exchange) {}, "/v1", "", "POST", "/v1/models/m:predict", `{"model":"m"}`},
		"a prefix":             {func(*table.Exchange) {}, "/gateway/", "", "POST", "/gateway/v1/models/m:predict", `{"model":"m"}`},
		"another name":         {func(x *table.Exchange) { x.Request = `{"a":{"model":"m"}, "model" : "m","b":1.0}` }, "", "n", "POST", "/v1/models/n:predict", `{"a":{"model":"m"}, "model" : "n","b":1.0}`},
		"a tensor":             {func(x *table.Exchange) { x.RequestJSONBytes = &length }, "", "", "POST", "/v1/models/m:predict", `{"model":"m"} after 13`},
	} {
		x := recorded(0, "/v1/models/m:predict", `{"model":"m"}`, `1`)
		test.change(x)
		var got string
		model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if got = r.Method + " " + r.RequestURI + " " + string(body); r.Header.Get("Inference-Header-Content-Length") != "" {
				got += " after " + r.Header.Get("Inference-Header-Content-Length")
			}
		}))
		to, _ := url.Parse(model.URL + test.base)
		replay.Once(t.Context(), x, replay.Options{To: to, AsModel: test.asModel, Timeout: time.Minute})
		model.Close()
		if want := test.method + " " + test.uri + " " + test.sends; got != want {
			t.Errorf("%s: %s\nwant %s", name, got, want)
		}
	}
}

// TestPausesAndHints: a model that asks for a pause gets it, and an informational response is no answer.
func TestPausesAndHints(t *testing.T) {
	asked := 0
	report, _ := play(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusEarlyHints)
		if asked++; asked == 1 {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		fmt.Fprint(w, asked)
	}, replay.Options{}, recorded(0, "/", `1`, `2`), recorded(1, "/", `1`, `3`))
	if report.Outcomes[replay.Same] != 2 {
		t.Errorf("%+v", report)
	}
}

// TestRequestsGoAtTheirTimes: never earlier, and in their order.
func TestRequestsGoAtTheirTimes(t *testing.T) {
	first, second := recorded(0, "/", `"a"`, `1`), recorded(0, "/", `"b"`, `1`)
	second.Time += 100_000
	for what, o := range map[string]replay.Options{"as recorded": {AsRecorded: true}, "10 a second": {Rate: 10}} {
		var mu sync.Mutex
		var came []time.Time
		var bodies []string
		begun := time.Now()
		play(t, func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			mu.Lock()
			defer mu.Unlock()
			came, bodies = append(came, time.Now()), append(bodies, string(body))
		}, o, first, second)
		if after := came[1].Sub(begun); after < 100*time.Millisecond || !slices.Equal(bodies, []string{`"a"`, `"b"`}) {
			t.Errorf("%s: the second came after %v, %v", what, after, bodies)
		}
	}
}

// TestAnInterruptedReplayIsAnError, and not a short one that went well.
func TestAnInterruptedReplayIsAnError(t *testing.T) {
	var exchanges []*table.Exchange
	for i := range 100 {
		exchanges = append(exchanges, recorded(i, "/", `1`, `1`))
	}
	model := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer model.Close()
	to, _ := url.Parse(model.URL)
	for range 20 {
		ctx, interrupt := context.WithCancel(t.Context())
		var last error
		for _, last = range replay.Run(ctx, all(exchanges...), replay.Options{To: to, Concurrency: 2, Rate: 200, Timeout: time.Minute}) {
			interrupt()
		}
		interrupt()
		if !errors.Is(last, context.Canceled) {
			t.Fatalf("it ended with %v", last)
		}
	}
}

// TestAnEndlessAnswerIsAFailure, whether it is read whole or as a stream.
func TestAnEndlessAnswerIsAFailure(t *testing.T) {
	for _, path := range []string{"/v1/models/m:predict", "/v1/chat/completions"} {
		report, _ := play(t, func(w http.ResponseWriter, _ *http.Request) {
			for part := make([]byte, 1<<20); ; {
				if _, err := w.Write(part); err != nil {
					return
				}
			}
		}, replay.Options{}, recorded(0, path, `1`, `1`))
		if report.Outcomes[replay.Failed] != 1 {
			t.Errorf("%s: %+v", path, report)
		}
	}
}

// TestPathsStayAsTheyAre, byte for byte.
func TestPathsStayAsTheyAre(t *testing.T) {
	for _, path := range []string{"/v2/models/org%2Fm/infer?a=%zz&b", "/v1/models/a|ü:predict", "//x/../y//"} {
		var got string
		play(t, func(_ http.ResponseWriter, r *http.Request) { got = r.RequestURI }, replay.Options{}, recorded(0, path, `1`, `1`))
		if got != path {
			t.Errorf("%s became %s", path, got)
		}
	}
}

// TestWhatReplayNeverCalls: where a redirect leads to, and forbidden networks.
func TestWhatReplayNeverCalls(t *testing.T) {
	never := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s is called", r.Host) }))
	defer never.Close()
	report, _ := play(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, never.URL, http.StatusPermanentRedirect)
	}, replay.Options{}, recorded(0, "/", `1`, `1`))
	if report.Outcomes[replay.Failed] != 1 {
		t.Errorf("a redirect is an answer: %+v", report)
	}
	forbidden, _ := url.Parse(strings.Replace(never.URL, "127.0.0.1", "0.0.0.0", 1))
	if answer := replay.Once(t.Context(), recorded(0, "/", `1`, `1`), replay.Options{To: forbidden, Timeout: time.Minute}); answer.Why == nil || answer.Why.Error() != egress.ErrForbiddenAddress.Error() {
		t.Errorf("%s: %v", forbidden, answer.Why)
	}
}
