/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/dev"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/command"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// output is what a command prints.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
	t    *testing.T
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

// await waits until the output matches, and returns the last group.
func (o *output) await(pattern string) string {
	o.t.Helper()
	for {
		o.mu.Lock()
		text := o.text.String()
		o.mu.Unlock()
		if found := regexp.MustCompile(pattern).FindStringSubmatch(text); found != nil {
			return found[len(found)-1]
		}
		select {
		case <-o.t.Context().Done():
			o.t.Fatalf("no %s in:\n%s", pattern, text)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// run runs the command until the test ends.
func run(t *testing.T, o dev.Options) (stdout *output) {
	t.Helper()
	stdout = &output{t: t}
	o.Stdout, o.Stderr = stdout, stdout
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- dev.Run(ctx, o) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return stdout
}

func post(t *testing.T, url, body string) {
	t.Helper()
	response, err := http.Post(url, "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, response.Body)
	response.Body.Close()
}

// TestOnceShowsTheSample is make quickstart.
func TestOnceShowsTheSample(t *testing.T) {
	var events, notes bytes.Buffer
	if err := dev.Run(t.Context(), dev.Options{Files: []string{"../../samples/quickstart"}, Once: true, JSON: true, Stdout: &events, Stderr: &notes}); err != nil {
		t.Fatal(err)
	}
	var types []string
	for decoder := json.NewDecoder(&events); decoder.More(); {
		var event struct{ Type, Team, Owner, Version, Source string }
		if err := decoder.Decode(&event); err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(event.Type, ".report") {
			continue // The agent's last word, without the owner's metadata.
		}
		if event.Team != "ai-platform" || event.Owner != "ml-ops" || event.Version != "" || event.Source != "my-model-predictor-default" {
			t.Errorf("event %+v", event)
		}
		types = append(types, strings.TrimPrefix(event.Type, "io.kubeflow.serving.inference."))
	}
	if slices.Sort(types); strings.Join(types, " ") != "request response" {
		t.Errorf("events %v", types)
	}
	_, shown, _ := strings.Cut(notes.String(), "ai-platform got 2 events:")
	decoder := json.NewDecoder(strings.NewReader(shown))
	for _, side := range []string{"request", "response"} {
		var event struct{ Data, Team, Type any }
		if err := decoder.Decode(&event); err != nil || event.Data == nil || event.Team != "ai-platform" || event.Type != "io.kubeflow.serving.inference."+side {
			t.Errorf("event %+v, %v in:\n%s", event, err, &notes)
		}
	}
	if !strings.Contains(shown, "fraud-detection got no event") {
		t.Errorf("the other team is missing in:\n%s", &notes)
	}
}

// TestASubscriberOnThisMachine gets the events of its Trigger posted, and its reply
// goes back to the Broker.
func TestASubscriberOnThisMachine(t *testing.T) {
	got := make(chan http.Header, 10)
	subscriber := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got <- r.Header
		if r.Header.Get("Ce-Type") != "reply" {
			for name, value := range map[string]string{"Specversion": "1.0", "Id": "r", "Type": "reply", "Source": "s"} {
				w.Header().Set("Ce-"+name, value)
			}
		}
	}))
	defer subscriber.Close()
	file := filepath.Join(t.TempDir(), "a.yaml")
	text := `
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m, annotations: {team: risk}}
spec: {predictor: {logger: {metadataAnnotations: [team]}, containers: [{image: x}]}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: responses}
spec: {broker: default, filters: [{suffix: {type: .response}}, {exact: {team: risk}}], subscriber: {uri: "` + subscriber.URL + `"}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: replies}
spec: {broker: default, filters: [{exact: {type: reply}}], subscriber: {uri: "` + subscriber.URL + `"}}
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	address := run(t, dev.Options{Files: []string{file}}).await(`instead: (\S+)`)
	post(t, address+"/v1/models/m:predict", `{"instances": [[1, 1]]}`)
	for _, want := range []string{"io.kubeflow.serving.inference.response", "reply"} {
		if header := <-got; header.Get("Ce-Type") != want || header.Get("Ce-Knativearrivaltime") == "" {
			t.Errorf("got %v, want an event of the type %s", header, want)
		}
	}
}

// TestTwoModelsOfOneName in two namespaces are two models, each with its own subscribers.
func TestTwoModelsOfOneName(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.yaml")
	text := ""
	for _, team := range []string{"blue", "red"} {
		text += fmt.Sprintf(`---
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m, namespace: %[1]s, annotations: {team: %[1]s}}
spec: {predictor: {logger: {metadataAnnotations: [team]}, containers: [{image: x}]}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: for-%[1]s, namespace: %[1]s}
spec: {broker: default, subscriber: {ref: {apiVersion: v1, kind: Service, name: s}}}
`, team)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	screen := run(t, dev.Options{Files: []string{file}})
	for _, address := range []string{`instead: (\S+)`, `(?s)instead: .*instead: (\S+)`} {
		post(t, screen.await(address)+"/v1/models/m:predict", `{"instances": [[1, 1]]}`)
	}
	for _, team := range []string{"blue", "red"} {
		screen.await("metadata  team=" + team + "\n  to        for-" + team)
	}
}

// TestTheExchangeOnTheScreen has a chat in front of which the command stands, and a
// model server that starts late.
func TestTheExchangeOnTheScreen(t *testing.T) {
	model := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodGet && r.URL.Path == "/v1/models" {
			_, _ = io.WriteString(w, `{"object":"list","data":[{"id":"tiny"}]}`)
			return
		}
		_, _ = io.WriteString(w, `{"model":"tiny-1","choices":[{"message":{"content":"Paris."},"finish_reason":"stop"}],"usage":{"prompt_tokens":5,"completion_tokens":2}}`)
	}))
	defer model.Close()
	target := "http://" + model.Listener.Addr().String()
	model.Listener.Close()

	screen := run(t, dev.Options{Targets: []string{target}, Metadata: []string{"team=risk, and=others"}})
	screen.await(regexp.QuoteMeta(target))
	restart(t, model, strings.TrimPrefix(target, "http://"))
	address := screen.await(`OPENAI_BASE_URL=(\S+)/v1`)
	post(t, address+"/v1/chat/completions", `{"messages":[{"role":"system","content":"Be short."},{"role":"user","content":"Capital of France?"}]}`)
	for _, want := range []string{"Capital of France", "Paris", "200 in", "tiny-1, 5 tokens in, 2 out", "team=risk, and=others"} {
		screen.await(want)
	}
}

// TestTheCommandForEachServer takes the printed command's path and body. The servers
// answer as their documentation says.
func TestTheCommandForEachServer(t *testing.T) {
	for name, test := range map[string]struct {
		// answers has the JSON of each path.
		answers map[string]string
		want    string
	}{
		"Ollama": {map[string]string{
			"GET /api/version": `{"version":"0.12.6"}`, "GET /v1/models": `{"object":"list","data":[{"id":"llama3.2:latest"}]}`,
		}, `/v1/chat/completions {"model": "llama3.2:latest", "messages": [{"role": "user", "content": "Say hello."}]}`},
		"vLLM": {map[string]string{"GET /v1/models": `{"object":"list","data":[{"id":"Qwen/Qwen3-0.6B","owned_by":"vllm"}]}`},
			`/v1/chat/completions {"model": "Qwen/Qwen3-0.6B", "messages": [{"role": "user", "content": "Say hello."}]}`},
		"Triton": {map[string]string{
			"GET /v2": `{"name":"triton","version":"2.50.0"}`, "POST /v2/repository/index": `[{"name":"simple","state":"READY"}]`,
			"GET /v2/models/simple": `{"name":"simple","inputs":[{"name":"INPUT0","datatype":"INT32","shape":[-1,3]},{"name":"TEXT","datatype":"BYTES","shape":[1]}]}`,
		}, `/v2/models/simple/infer {"inputs":[{"data":[0,0,0],"datatype":"INT32","name":"INPUT0","shape":[1,3]},{"data":["hello"],"datatype":"BYTES","name":"TEXT","shape":[1]}]}`},
		"a hostile name": {map[string]string{"GET /v1/models": `{"models":["a b;$(id)'ü"]}`}, `/v1/models/a%20b%3B%24%28id%29%27%C3%BC:predict {"instances": []}`},
		"KServe's V1":    {map[string]string{"GET /v1/models": `{"models":["iris"]}`}, `/v1/models/iris:predict {"instances": []}`},
		"TorchServe":     {map[string]string{"GET /ping": `{"status":"Healthy"}`}, `/predictions/MODEL {}`},
		"FastAPI": {map[string]string{"GET /openapi.json": `{"info":{"title":"Churn"},"paths":{"/health":{"get":{}},"/predict":{"post":{"requestBody":{"content":{
			"application/json":{"schema":{"$ref":"#/components/schemas/Customer"}}}}}}},"components":{"schemas":{"Customer":{
			"type":"object","required":["age","tags"],"properties":{"age":{"type":"integer"},"tags":{"type":"array","items":{"type":"string"}},"note":{"type":"string"}}}}}}`},
			`/predict {"age":1,"tags":["hello"]}`},
	} {
		t.Run(name, func(t *testing.T) {
			model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				answer, found := test.answers[r.Method+" "+r.URL.Path]
				if !found {
					http.NotFound(w, r)
				}
				_, _ = io.WriteString(w, answer)
			}))
			defer model.Close()
			screen := run(t, dev.Options{Targets: []string{model.URL}})
			path := screen.await(`curl http://[0-9.:]+(\S+)`)
			if got := path + " " + screen.await(`-d ['"](.*)['"]`); got != test.want {
				t.Errorf("%s\nwant %s", got, test.want)
			}
		})
	}
}

// TestWrongFlagsAreTold gives each a value that can't be.
func TestWrongFlagsAreTold(t *testing.T) {
	for want, o := range map[string]dev.Options{
		"--target":   {Targets: []string{"https://user:hidden@example.com"}},
		"http://h:1": {Targets: []string{"http://h:1/v1"}},
		"--metadata": {Metadata: []string{"type=x"}},
		"my-model":   {Files: []string{"../../samples/quickstart"}, Targets: []string{"other=http://h:1"}},
		"not-there":  {Files: []string{"not-there"}},
	} {
		o.Stdout, o.Stderr = io.Discard, io.Discard
		if err := dev.Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%+v: %v, want %s", o, err, want)
		}
	}
}

// TestPrintedYAMLDoesTheSame reads what --print-yaml prints, beside a Knative Service.
func TestPrintedYAMLDoesTheSame(t *testing.T) {
	var printed bytes.Buffer
	if err := dev.PrintYAML(dev.Options{Metadata: []string{"team=risk: 1"}, Stdout: &printed}); err != nil {
		t.Fatal(err)
	}
	printed.WriteString("---\napiVersion: serving.knative.dev/v1\nkind: Service\nmetadata: {name: model}\n")
	file := filepath.Join(t.TempDir(), "a.yaml")
	if err := os.WriteFile(file, printed.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	var events bytes.Buffer
	if err := dev.Run(t.Context(), dev.Options{Files: []string{file}, Once: true, JSON: true, Stdout: &events, Stderr: io.Discard}); err != nil {
		t.Fatal(err)
	}
	if strings.Count(events.String(), `"team":"risk: 1"`) != 2 {
		t.Errorf("events:\n%s", &events)
	}
}

// TestAPromptKeepsItsPhoto: nothing is left out on a developer's machine.
func TestAPromptKeepsItsPhoto(t *testing.T) {
	prompt := `{"messages":[{"role":"user","content":[{"type":"text","text":"What is this?"},` +
		`{"type":"image_url","image_url":{"url":"data:image/jpeg;base64,` + strings.Repeat("QUJD", 3<<20) + `"}}]}]}`
	model := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer model.Close()
	dir := t.TempDir()
	t.Run("", func(t *testing.T) {
		output := run(t, dev.Options{Save: dir, Targets: []string{model.URL}})
		post(t, output.await(`instead: (\S+)`)+"/v1/chat/completions", prompt)
		output.await(` in \d+ ms`)
	})
	saved, err := table.Open(table.Options{Dir: dir, Files: table.Folder(dir), Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	defer saved.Close()
	for x, err := range saved.Find(t.Context(), table.Filter{Text: "what is this?"}) {
		if err != nil || x.Request != prompt {
			t.Errorf("%v: the request has %d bytes of %d, left out: %s", err, len(x.Request), len(prompt), x.RequestOmitted)
		}
		return
	}
	t.Error("it isn't there")
}

// TestCommandsFindTheTable while it runs, at the address that is printed, and afterwards in its folder. From there, too, a replay
// spares the model that was asked.
func TestCommandsFindTheTable(t *testing.T) {
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"predictions":[7]}`) }))
	defer model.Close()
	say := func(arguments ...string) string {
		var said bytes.Buffer
		for _, c := range command.All(nil) {
			if c.Name() == arguments[0] {
				c.SetArgs(arguments[1:])
				c.SetOut(&said)
				c.SetErr(&said)
				_ = c.Execute()
			}
		}
		return said.String()
	}
	dir := t.TempDir()
	t.Run("", func(t *testing.T) {
		output := run(t, dev.Options{Save: dir, Targets: []string{model.URL}})
		post(t, output.await(`instead: (\S+)`)+"/v1/models/m:predict", `{"instances":["blue"]}`)
		output.await(` in \d+ ms`)
		from := output.await(`--from (http://\S+)`)
		// The table may have it a moment later than the screen.
		agenttest.Eventually(t, "find names the table", func() bool {
			return strings.Contains(say("find", "--from", from, "blue"), "1 of 1 exchanges in "+strings.TrimPrefix(from, "http://"))
		})
	})
	if said := say("find", "--from", dir, "blue"); !strings.Contains(said, "1 of 1 exchanges in "+dir) {
		t.Error(said)
	}
	if said := say("replay", "--from", dir, "--to", model.URL); !strings.Contains(said, "--to-same-model") {
		t.Error(said)
	}
}

// TestTheEndLosesNothing asks a model as fast as it answers, and ends with the last answer.
func TestTheEndLosesNothing(t *testing.T) {
	const clients, requests = 8, 500
	dir := t.TempDir()
	t.Run("", func(t *testing.T) {
		output := run(t, dev.Options{Save: dir})
		address := output.await(`instead: (\S+)`) + "/v1/models/model:predict"
		var asking sync.WaitGroup
		for range clients {
			asking.Go(func() {
				for range requests {
					post(t, address, `{"instances": [[1, 2]]}`)
				}
			})
		}
		asking.Wait()
	})
	saved, err := table.Open(table.Options{Dir: dir, Files: table.Folder(dir), Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	defer saved.Close()
	if count, _, err := saved.Count(t.Context(), table.Filter{}); err != nil || count != clients*requests {
		t.Errorf("%v: the table has %d of %d exchanges", err, count, clients*requests)
	}
}

// restart serves at an address that was free a moment ago.
func restart(t *testing.T, server *httptest.Server, address string) {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server.Listener = listener
	server.Start()
}

// TestThePageKeepsWhatIsSaved: the second run shows what the first one was asked, and each exchange is in the
// files once.
func TestThePageKeepsWhatIsSaved(t *testing.T) {
	dir := t.TempDir()
	jar, _ := cookiejar.New(nil)
	browser := http.Client{Jar: jar}
	for n := range 2 {
		t.Run("", func(t *testing.T) {
			output := run(t, dev.Options{Save: dir})
			page := output.await(`page: (\S+)`)
			post(t, output.await(`instead: (\S+)`)+"/v1/models/model:predict", fmt.Sprintf(`{"instances": [[%d, 1]]}`, n))
			for asked := range n + 1 {
				for shown := false; !shown; time.Sleep(10 * time.Millisecond) {
					response, err := browser.Get(page)
					if err != nil {
						t.Fatal(err)
					}
					text, _ := io.ReadAll(response.Body)
					response.Body.Close()
					shown = strings.Contains(string(text), fmt.Sprintf(`[[%d, 1]]`, asked))
				}
			}
		})
	}
	type row struct {
		Request string `parquet:"request"`
	}
	var rows []row
	files, _ := filepath.Glob(filepath.Join(dir, "day=*", "*.parquet"))
	for _, file := range files {
		some, err := parquet.ReadFile[row](file)
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, some...)
	}
	if len(rows) != 2 {
		t.Errorf("%d rows in %v: %v", len(rows), files, rows)
	}
	saved, err := table.Open(table.Options{Dir: dir, Files: table.Folder(dir), Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	defer saved.Close()
	verdicts, err := saved.Completeness(time.Time{})
	if err != nil || len(verdicts) != 1 || verdicts[0].String() != "complete" {
		t.Errorf("the table is %v, %v", verdicts, err)
	}
}
