//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bytes"
	"cmp"
	encoding "encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/llm"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/replay"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// prediction is a request to a real model server.
type prediction struct {
	path, body string
	// form is the content type of a body that is no JSON.
	form string
	// tensors is the length of the JSON in front of binary tensors, or 0.
	tensors int
	// answer is a part of what the table must show, and tokens are those of the answer.
	answer string
	tokens int64
	// changed says that another model gives another answer.
	changed bool
}

// kserve are predictions of flowers and of a disease. The other models have seen half of the data.
var kserve = map[string]prediction{
	"same-classes":    {path: "/v1/models/flower:predict", body: `{"instances": [[5.1, 3.5, 1.4, 0.2]]}`, answer: `{"predictions":[0]}`},
	"classes":         {path: "/v1/models/flower:predict", body: `{"instances": [[5.1, 3.5, 1.4, 0.2], [6.7, 3.0, 5.0, 1.7]]}`, answer: `{"predictions":[0,2]}`, changed: true},
	"labels":          {path: "/v1/models/flower-name:predict", body: `{"instances": [[5.1, 3.5, 1.4, 0.2], [6.7, 3.0, 5.0, 1.7]]}`, answer: `["setosa","virginica"]`, changed: true},
	"probabilities":   {path: "/v1/models/flower-probabilities:predict", body: `{"instances": [[5.1, 3.5, 1.4, 0.2]]}`, answer: "0.98158", changed: true},
	"measure":         {path: "/v1/models/disease:predict", body: `{"instances": [[0.04, 0.05, 0.06, 0.02, -0.04, -0.03, -0.04, 0.0, 0.02, -0.02]]}`, changed: true},
	"tensor":          {path: "/v2/models/flower/infer", body: `{"inputs": [{"name": "x", "shape": [1, 4], "datatype": "FP64", "data": [5.1, 3.5, 1.4, 0.2]}]}`, answer: `"data":[0]`},
	"other-tensor":    {path: "/v2/models/flower/infer", body: `{"inputs": [{"name": "x", "shape": [1, 4], "datatype": "FP64", "data": [6.7, 3.0, 5.0, 1.7]}]}`, answer: `"data":[2]`, changed: true},
	"binary-classes":  binary("flower", false, 5.1, 3.5, 1.4, 0.2),
	"binary-labels":   binary("flower-name", true, 6.7, 3.0, 5.0, 1.7),
	"binary-measures": binary("flower-probabilities", true, 6.7, 3.0, 5.0, 1.7),
}

// tensors are those of the Open Inference Protocol, for servers that have the model of flowers.
var tensors = map[string]prediction{
	"tensor":       {path: "/v2/models/flower/infer", body: `{"inputs": [{"name": "x", "shape": [1, 4], "datatype": "FP64", "data": [5.1, 3.5, 1.4, 0.2]}]}`, answer: `"data":[0]`, changed: true},
	"other-tensor": {path: "/v2/models/flower/infer", body: `{"inputs": [{"name": "x", "shape": [1, 4], "datatype": "FP64", "data": [6.7, 3.0, 5.0, 1.7]}]}`, answer: `"data":[2]`, changed: true},
}

var invocations = map[string]prediction{
	"inputs":       {path: "/invocations", body: `{"inputs": [[5.1, 3.5, 1.4, 0.2]]}`, answer: `{"predictions": [0]}`},
	"other-inputs": {path: "/invocations", body: `{"inputs": [[6.7, 3.0, 5.0, 1.7]]}`, answer: `{"predictions": [2]}`, changed: true},
}

// A small language model repeats what it was told, also calls of tools.
const (
	capital = `"messages": [{"role": "user", "content": "The capital of France is"}], "max_tokens": 12, "temperature": 0`
	rome    = `{"role": "user", "content": "The weather in Rome?"}, {"role": "assistant", "tool_calls": [{"id": "1", "type": "function", "function": {"name": "weather", "arguments": "{\"city\": \"Rome\"}"}}]}, `
	weather = `"messages": [` + rome + rome + rome + `{"role": "user", "content": "The weather in Rome?"}], "max_tokens": 40, "temperature": 0, "tool_choice": "required", ` +
		`"tools": [{"type": "function", "function": {"name": "weather", "parameters": {"type": "object", "properties": {"city": {"type": "string"}}}}}]`
)

var chats = map[string]prediction{
	"chat":        {path: "/v1/chat/completions", body: `{` + capital + `}`, answer: "The capital of France", tokens: 12, changed: true},
	"stream":      {path: "/v1/chat/completions", body: `{` + capital + `, "stream": true, "stream_options": {"include_usage": true}}`, answer: "The capital of France", tokens: 12, changed: true},
	"messages":    {path: "/v1/messages", body: `{` + capital + `, "stream": true}`, answer: "The capital of France", tokens: 12, changed: true},
	"response":    {path: "/v1/responses", body: `{"input": "The capital of France is", "max_output_tokens": 12, "temperature": 0}`, answer: "The capital of France", tokens: 12, changed: true},
	"tool":        {path: "/v1/chat/completions", body: `{` + weather + `}`, answer: `weather({"city":"Rome"})`, tokens: 40, changed: true},
	"tool-stream": {path: "/v1/chat/completions", body: `{` + weather + `, "stream": true}`, answer: `weather({"city":"Rome"})`, changed: true},
}

var embeddings = map[string]prediction{
	"floats": {path: "/v1/embeddings", body: `{"input": ["The weather in Paris is fine.", "An invoice"]}`, changed: true},
	"base64": {path: "/v1/embeddings", body: `{"input": "The weather in Paris is fine.", "encoding_format": "base64"}`, changed: true},
}

var ranks = map[string]prediction{
	"ranks": {
		path: "/v1/rerank", body: `{"query": "What is the capital of France?", "documents": ["Bread is baked from flour.", "Paris is the capital of France."]}`,
		answer: `"results":[{"index":1`, changed: true,
	},
}

// binary asks for a prediction with binary tensors in both directions.
func binary(model string, changed bool, values ...float64) prediction {
	head := fmt.Sprintf(`{"inputs": [{"name": "x", "shape": [1, %d], "datatype": "FP64", "parameters": {"binary_data_size": %d}}], "parameters": {"binary_data_output": true}}`, len(values), 8*len(values))
	body := []byte(head)
	for _, value := range values {
		body = encoding.LittleEndian.AppendUint64(body, math.Float64bits(value))
	}
	return prediction{path: "/v2/models/" + model + "/infer", body: string(body), tensors: len(head), changed: changed}
}

// TestModels asks a model with and without sidenote dev, and replays its traffic to the same model and to another one.
func TestModels(t *testing.T) {
	need(t, "")
	sidenote := build(t, "sidenote")
	for _, server := range []struct {
		name, folder string
		arguments    []string
		asked        map[string]prediction
	}{
		{"KServe", "kserve", nil, kserve},
		{"MLServer", "mlserver", nil, tensors},
		{"Triton", "triton", nil, tensors},
		{"MLflow", "mlflow", nil, invocations},
		{"llama.cpp", "llama", []string{"chat"}, chats},
		{"embeddings of llama.cpp", "llama", []string{"embeddings"}, embeddings},
		{"ranks of llama.cpp", "llama", []string{"ranks"}, ranks},
	} {
		t.Run(server.name, func(t *testing.T) {
			python := need(t, server.folder+"/bin/python")
			models := make(map[string]string)
			for _, model := range []string{"first", "same", "other"} {
				models[model] = start(t, python, slices.Concat([]string{server.folder + "_server.py"}, server.arguments, []string{model})...).await(t, `(http://\S+)`)
				get(t, models[model]) // Some print it before they listen.
			}
			page, agent := dev(t, sidenote, models["first"])
			for name, asked := range server.asked {
				ask(t, models["first"], name, asked) // Now both find the prompt in the cache.
				same(t, name, ask(t, models["first"], name, asked), ask(t, agent, name, asked))
			}

			rows := find(t, sidenote, page, len(server.asked))
			var changed []string
			for name, asked := range server.asked {
				if row := rows[name]; *row.Failed || !strings.Contains(row.Output, asked.answer) || asked.tokens > 0 && value(row.OutputTokens) != asked.tokens {
					t.Errorf("%s: %+v", name, row)
				}
				if asked.changed {
					changed = append(changed, name)
				}
			}

			for model, want := range map[string][]string{"same": nil, "other": changed} {
				command := exec.CommandContext(t.Context(), sidenote, "replay", "--from", page, "--to", models[model], "--tolerance", "0.1%", "--max-changed", "0%", "-o", "json")
				output, err := command.Output()
				var report replay.Report
				if invalid := json.Unmarshal(output, &report); invalid != nil {
					t.Fatalf("%v, %v: %s", err, invalid, output)
				}
				var got []string
				for _, found := range report.Worst {
					for name, row := range rows {
						if row.CorrelationID == found.ID {
							got = append(got, name)
						}
					}
				}
				slices.Sort(got)
				slices.Sort(want)
				if !slices.Equal(got, want) || report.Requests != len(server.asked) || (err != nil) != (len(want) > 0) {
					t.Errorf("to the %s model: %q changed, want %q, %v\n%s", model, got, want, err, output)
				}
			}
		})
	}
}

// need returns the path of what install.sh installs, and skips the test without it.
func need(t testing.TB, name string) string {
	t.Helper()
	path := filepath.Join(*installed, name)
	if _, err := os.Stat(path); *installed == "" || err != nil {
		t.Skip("make neighbours installs", name)
	}
	return path
}

// build returns the path of a program of ours.
func build(t testing.TB, name string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if output, err := exec.CommandContext(t.Context(), "go", "build", "-o", path, "../../cmd/"+name).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return path
}

// dev runs sidenote dev in front of a model, and returns the addresses of its page and its agent.
func dev(t *testing.T, sidenote, model string, arguments ...string) (page, agent string) {
	t.Helper()
	p := start(t, sidenote, append([]string{"dev", "--target", model}, arguments...)...)
	return p.await(t, `page: (\S+)`), p.await(t, `instead: (\S+)`)
}

// program is one that runs until the test ends.
type program struct{ stdout, stderr agenttest.SyncBuffer }

func start(t testing.TB, path string, arguments ...string) *program {
	t.Helper()
	p := new(program)
	command := exec.CommandContext(t.Context(), path, arguments...)
	command.Stdout, command.Stderr = &p.stdout, &p.stderr
	// sidenote dev removes what it has recorded.
	command.Cancel, command.WaitDelay = func() error { return command.Process.Signal(os.Interrupt) }, 10*time.Second
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = command.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s%s", command, p.stdout.Tail(4<<10), p.stderr.Tail(4<<10))
		}
	})
	return p
}

// await waits until the output matches, and returns the group.
func (p *program) await(t *testing.T, pattern string) (found string) {
	t.Helper()
	agenttest.Eventually(t, pattern, func() bool {
		groups := regexp.MustCompile(pattern + `\s`).FindStringSubmatch(p.stdout.String())
		if groups != nil {
			found = groups[1]
		}
		return groups != nil
	})
	return found
}

// get waits until a server listens, and returns a page of it.
func get(t testing.TB, address string) (page string) {
	t.Helper()
	agenttest.Eventually(t, address+" answers", func() bool {
		response, err := http.Get(address)
		if err == nil {
			page = agenttest.ReadAll(t, response)
		}
		return err == nil
	})
	return page
}

// ask returns what a client sees: the status, the headers and the body. It makes one answer of a stream, because a busy
// server puts several tokens into a frame.
func ask(t *testing.T, address, name string, asked prediction) string {
	t.Helper()
	method := http.MethodPost
	if asked.body == "" {
		method = http.MethodGet
	}
	request, err := http.NewRequestWithContext(t.Context(), method, address+asked.path, strings.NewReader(asked.body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", cmp.Or(asked.form, "application/json"))
	request.Header.Set("X-Request-Id", name)
	if asked.tensors > 0 {
		request.Header.Set("Content-Type", "application/octet-stream")
		request.Header.Set("Inference-Header-Content-Length", fmt.Sprint(asked.tensors))
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	body := agenttest.ReadAll(t, response)
	if merged, possible := llm.Merge(asked.path, []byte(body)); possible {
		body = string(merged)
	}
	var head strings.Builder
	_ = response.Header.WriteSubset(&head, map[string]bool{"Date": true, "Content-Length": true, "Keep-Alive": true})
	return response.Status + "\n" + head.String() + body
}

// fleeting are the ids and times, which differ between any two answers.
var fleeting = regexp.MustCompile(`"(id|created|created_at|completed_at)": ?("[^"]*"|\d+)|"timings":{[^}]*}|Ce-(Id|Requestid): .*`)

// same compares what a client sees without the agent and with it.
func same(t *testing.T, name, without, with string) {
	t.Helper()
	if fleeting.ReplaceAllString(without, "") != fleeting.ReplaceAllString(with, "") {
		t.Errorf("%s without the agent:\n%s\nwith it:\n%s", name, without, with)
	}
}

// find waits until so many exchanges have ended, and returns them by the names of their requests, or else by their ids.
func find(t *testing.T, sidenote, page string, count int, arguments ...string) map[string]table.Exchange {
	t.Helper()
	rows := make(map[string]table.Exchange)
	agenttest.Eventually(t, "the table has all answers", func() bool {
		output, err := exec.CommandContext(t.Context(), sidenote, append([]string{"find", "--from", page, "--limit", "0", "-o", "json"}, arguments...)...).Output()
		if err != nil {
			t.Fatal(err)
		}
		for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
			var row table.Exchange
			if err := decoder.Decode(&row); err != nil {
				t.Fatal(err)
			}
			if row.Failed != nil {
				rows[cmp.Or(row.RequestID, row.CorrelationID)] = row
			}
		}
		return len(rows) == count
	})
	return rows
}

// value is 0 where the table has NULL.
func value(count *int64) int64 { return *cmp.Or(count, new(int64)) }
