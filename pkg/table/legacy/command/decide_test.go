/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/replay"
)

// answers are what two models say to the same request: one pair for each kind of answer that is the same, and one that isn't.
var answers = []struct {
	path, before, same, other string
}{
	{"/v1/models/items:predict", `{"predictions":[4812345]}`, `{"predictions": [4812345]}`, `{"predictions":[4812346]}`},
	{"/v1/models/scores:predict", `{"predictions":[0.25]}`, `{"predictions":[0.250001]}`, `{"predictions":[0.5]}`},
	{"/v1/embeddings", `{"data":[{"embedding":[0.5,0.25]}]}`, `{"data":[{"embedding":[0.501,0.25]}]}`, `{"data":[{"embedding":[0.25,0.5]}]}`},
	{"/v1/rerank", `{"results":[{"index":1,"relevance_score":0.75}]}`, `{"results":[{"index":1,"relevance_score":0.750001}]}`, `{"results":[{"index":2,"relevance_score":0.75}]}`},
	{"/v1/chat/completions", `{"choices":[{"message":{"tool_calls":[{"id":"1","function":{"name":"book","arguments":"{\"a\":1,\"b\":2}"}}]}}]}`,
		`{"choices":[{"message":{"tool_calls":[{"id":"2","function":{"name":"book","arguments":"{\"b\":2,\"a\":1}"}}]}}]}`,
		`{"choices":[{"message":{"tool_calls":[{"id":"1","function":{"name":"book","arguments":"{\"a\":1,\"b\":3}"}}]}}]}`},
	{"/v1/completions", `{"id":"1","choices":[{"text":"It is Paris."}]}`, `{"id":"2","choices":[{"text":"It is\nParis."}]}`, `{"id":"1","choices":[{"text":"It is London."}]}`},
	{"/predict", `{"label":"cat","request":{"id":"a"}}`, `{"label":"cat","request":{"id":"b"}}`, `{"label":"dog","request":{"id":"a"}}`},
}

// TestTheExitStatusDecides about a new model: one that is the same, one that differs in each kind of answer, one that is dead, and
// one that refuses the key. The report and the page name exactly what is different.
func TestTheExitStatusDecides(t *testing.T) {
	dir := t.TempDir()
	opened, err := table.Open(table.Options{Dir: dir, Files: table.Directory(dir), Now: time.Now, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	for i, asked := range answers {
		for _, kind := range []string{"request", "response"} {
			e := cloudevents.New()
			e.SetID(fmt.Sprint(i, kind))
			e.SetSource("my-model")
			e.SetType("io.kubeflow.serving.inference." + kind)
			e.SetSubject(asked.path)
			e.SetExtension("correlationid", fmt.Sprint("c-", i))
			e.SetTime(time.Now().Add(time.Duration(i-20) * time.Second))
			body := fmt.Sprintf(`{"n":%d}`, i)
			if kind == "response" {
				e.SetExtension("statuscode", "200")
				body = asked.before
			}
			_ = e.SetData("application/json", []byte(body))
			if err := opened.Add(&e); err != nil {
				t.Fatal(err)
			}
		}
	}
	shown := httptest.NewServer(page.New(page.Options{Table: opened, Logger: zap.NewNop()}))
	defer shown.Close()

	model := func(change func(i int) string) *httptest.Server {
		return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for i, asked := range answers {
				if asked.path == r.URL.Path {
					fmt.Fprint(w, change(i))
				}
			}
		}))
	}
	same := model(func(i int) string { return answers[i].same })
	defer same.Close()
	other := model(func(i int) string { return answers[i].other })
	defer other.Close()
	dead := httptest.NewServer(nil)
	dead.Close()
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"error":{"message":"missing API key"}}`)
	}))
	defer refusing.Close()

	all := len(answers)
	for name, test := range map[string]struct {
		to, options string
		fails       bool
		outcomes    map[string]int
		says        string
	}{
		"the same":                 {same.URL, "--max-changed 0%", false, map[string]int{replay.Same: all}, "7 requests"},
		"another one":              {other.URL, "", false, map[string]int{replay.Changed: all}, "London"},
		"another one, with limits": {other.URL, "--max-changed 50%", true, map[string]int{replay.Changed: all}, "London"},
		"a dead one":               {dead.URL, "", true, map[string]int{replay.Failed: all}, "7 × connection refused"},
		"one that refuses the key": {refusing.URL, "", true, map[string]int{replay.Failed: all}, "7 × 401"},
		"an address with /v1":      {same.URL + "/v1", "--where path=/v1/rerank", false, map[string]int{replay.Same: 1}, "1 requests"},
	} {
		t.Run(name, func(t *testing.T) {
			var said, notes bytes.Buffer
			command := replayCommand(nil)
			command.SilenceUsage = true
			command.SetOut(&said)
			command.SetErr(&notes)
			command.SetArgs(append(strings.Fields(test.options), "--from", shown.URL, "--to", test.to, "--tolerance", "1%", "--ignore", "request.id", "-o", "json"))
			err := command.Execute()
			var report replay.Report
			if invalid := json.Unmarshal(said.Bytes(), &report); invalid != nil {
				t.Fatalf("%v: %s %s", invalid, &said, &notes)
			}
			if (err != nil) != test.fails || !maps.Equal(report.Outcomes, test.outcomes) {
				t.Errorf("%v, %+v", err, report)
			}
			response, err := http.Get(report.Page)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			text, err := io.ReadAll(response.Body)
			if err != nil || response.StatusCode != http.StatusOK || !strings.Contains(string(text), test.says) {
				t.Errorf("%v, the page doesn't say %q:\n%s", err, test.says, text)
			}
		})
	}

	// Whoever is erased isn't in a replay, either.
	if _, err := opened.Erase(t.Context(), table.Filter{Text: "London"}); err != nil {
		t.Fatal(err)
	}
	names, err := opened.Replays(t.Context())
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	for _, name := range names {
		for x, err := range opened.FindAnswers(t.Context(), name, table.Filter{}) {
			if err != nil || strings.Contains(x.Output, "London") {
				t.Errorf("%s still has %q, %v", name, x.Output, err)
			}
		}
		if report, err := opened.Report(t.Context(), name); err != nil || report == "" {
			t.Errorf("%s has the report %q, %v", name, report, err)
		}
	}
}
