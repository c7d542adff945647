//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Each server script takes one of these model variants as its last argument.
const (
	// baselineModel serves the recorded traffic.
	baselineModel = "baseline"
	// equivalentModel produces the same outputs as the baseline, within the replay tolerance.
	equivalentModel = "equivalent"
	// differentModel was trained on half of the data, or is quantized to 4 bits.
	differentModel = "different"
)

// predictionCase is a request with the expected content of its row in the inference table.
type predictionCase struct {
	request modelRequest
	// wantOutput is a substring of the output column.
	wantOutput string
	// wantOutputTokens is not checked if it is 0.
	wantOutputTokens int64
	// wantChanged is set if a replay to differentModel must report the response as changed.
	wantChanged bool
}

// Two samples from the iris data set. The baseline model classifies them as 0 (setosa) and 2 (virginica).
const (
	setosaSample    = "[5.1, 3.5, 1.4, 0.2]"
	virginicaSample = "[6.7, 3.0, 5.0, 1.7]"
)

// kserveCases use the V1 and V2 protocols, with JSON and binary tensors. See kserve_server.py for the models.
var kserveCases = map[string]predictionCase{
	"unchanged-class": {
		request:    v1Request("iris", setosaSample),
		wantOutput: `{"predictions":[0]}`,
	},
	"classes": {
		request:     v1Request("iris", setosaSample, virginicaSample),
		wantOutput:  `{"predictions":[0,2]}`,
		wantChanged: true,
	},
	"labels": {
		request:     v1Request("iris-labels", setosaSample, virginicaSample),
		wantOutput:  `["setosa","virginica"]`,
		wantChanged: true,
	},
	"probabilities": {
		request:     v1Request("iris-probabilities", setosaSample),
		wantOutput:  "0.98158",
		wantChanged: true,
	},
	"regression": {
		request:     v1Request("diabetes", "[0.04, 0.05, 0.06, 0.02, -0.04, -0.03, -0.04, 0.0, 0.02, -0.02]"),
		wantChanged: true,
	},
	"setosa-tensor": {
		request:    v2Request("iris", setosaSample),
		wantOutput: `"data":[0]`,
	},
	"virginica-tensor": {
		request:     v2Request("iris", virginicaSample),
		wantOutput:  `"data":[2]`,
		wantChanged: true,
	},
	"binary-classes": {
		request: v2BinaryRequest("iris", 5.1, 3.5, 1.4, 0.2),
	},
	"binary-labels": {
		request:     v2BinaryRequest("iris-labels", 6.7, 3.0, 5.0, 1.7),
		wantChanged: true,
	},
	"binary-probabilities": {
		request:     v2BinaryRequest("iris-probabilities", 6.7, 3.0, 5.0, 1.7),
		wantChanged: true,
	},
}

// openInferenceCases are for MLServer and Triton. Their responses include probabilities, so both change.
var openInferenceCases = map[string]predictionCase{
	"setosa-tensor":    {request: v2Request("iris", setosaSample), wantOutput: `"data":[0]`, wantChanged: true},
	"virginica-tensor": {request: v2Request("iris", virginicaSample), wantOutput: `"data":[2]`, wantChanged: true},
}

var mlflowCases = map[string]predictionCase{
	"setosa": {
		request:    modelRequest{path: "/invocations", body: `{"inputs": [` + setosaSample + `]}`},
		wantOutput: `{"predictions": [0]}`,
	},
	"virginica": {
		request:     modelRequest{path: "/invocations", body: `{"inputs": [` + virginicaSample + `]}`},
		wantOutput:  `{"predictions": [2]}`,
		wantChanged: true,
	},
}

// Fields of chat requests. The small LLM only repeats its prompt, so the prompt for a tool call contains three of them.
const (
	capitalFields = `"messages": [{"role": "user", "content": "The capital of France is"}], ` +
		`"max_tokens": 12, "temperature": 0`
	capitalOutput = "The capital of France"

	weatherMessage = `{"role": "user", "content": "The weather in Rome?"}`
	weatherTurn    = weatherMessage + `, {"role": "assistant", "tool_calls": [{"id": "1", "type": "function", ` +
		`"function": {"name": "weather", "arguments": "{\"city\": \"Rome\"}"}}]}, `
	weatherFields = `"messages": [` + weatherTurn + weatherTurn + weatherTurn + weatherMessage + `], ` +
		`"max_tokens": 40, "temperature": 0, "tool_choice": "required", ` +
		`"tools": [{"type": "function", "function": {"name": "weather", ` +
		`"parameters": {"type": "object", "properties": {"city": {"type": "string"}}}}}]`
	weatherOutput = `weather({"city":"Rome"})`
)

var chatCases = map[string]predictionCase{
	"chat": {
		request:          modelRequest{path: chatPath, body: `{` + capitalFields + `}`},
		wantOutput:       capitalOutput,
		wantOutputTokens: 12,
		wantChanged:      true,
	},
	"chat-stream": {
		request: modelRequest{
			path: chatPath,
			body: `{` + capitalFields + `, "stream": true, "stream_options": {"include_usage": true}}`,
		},
		wantOutput:       capitalOutput,
		wantOutputTokens: 12,
		wantChanged:      true,
	},
	"messages-stream": {
		request:          modelRequest{path: "/v1/messages", body: `{` + capitalFields + `, "stream": true}`},
		wantOutput:       capitalOutput,
		wantOutputTokens: 12,
		wantChanged:      true,
	},
	"responses": {
		request: modelRequest{
			path: "/v1/responses",
			body: `{"input": "The capital of France is", "max_output_tokens": 12, "temperature": 0}`,
		},
		wantOutput:       capitalOutput,
		wantOutputTokens: 12,
		wantChanged:      true,
	},
	"tool-call": {
		request:          modelRequest{path: chatPath, body: `{` + weatherFields + `}`},
		wantOutput:       weatherOutput,
		wantOutputTokens: 40,
		wantChanged:      true,
	},
	"tool-call-stream": {
		request:     modelRequest{path: chatPath, body: `{` + weatherFields + `, "stream": true}`},
		wantOutput:  weatherOutput,
		wantChanged: true,
	},
}

var embeddingCases = map[string]predictionCase{
	"floats": {
		request: modelRequest{
			path: "/v1/embeddings",
			body: `{"input": ["The weather in Paris is fine.", "An invoice"]}`,
		},
		wantChanged: true,
	},
	"base64": {
		request: modelRequest{
			path: "/v1/embeddings",
			body: `{"input": "The weather in Paris is fine.", "encoding_format": "base64"}`,
		},
		wantChanged: true,
	},
}

var rerankCases = map[string]predictionCase{
	"rerank": {
		request: modelRequest{
			path: "/v1/rerank",
			body: `{"query": "What is the capital of France?", ` +
				`"documents": ["Bread is baked from flour.", "Paris is the capital of France."]}`,
		},
		wantOutput:  `"results":[{"index":1`,
		wantChanged: true,
	},
}

// v1Request returns a request in KServe's V1 protocol. Each instance is a JSON array.
func v1Request(model string, instances ...string) modelRequest {
	return modelRequest{
		path: "/v1/models/" + model + ":predict",
		body: `{"instances": [` + strings.Join(instances, ", ") + `]}`,
	}
}

// v2Request returns a request in the Open Inference Protocol. sample is a JSON array of four numbers.
func v2Request(model, sample string) modelRequest {
	return modelRequest{
		path: "/v2/models/" + model + "/infer",
		body: `{"inputs": [{"name": "x", "shape": [1, 4], "datatype": "FP64", "data": ` + sample + `}]}`,
	}
}

// v2BinaryRequest returns a request in the Open Inference Protocol that uses binary tensors for input and output.
func v2BinaryRequest(model string, features ...float64) modelRequest {
	var tensor []byte
	for _, feature := range features {
		tensor = binary.LittleEndian.AppendUint64(tensor, math.Float64bits(feature))
	}
	header := fmt.Sprintf(`{"inputs": [{"name": "x", "shape": [1, %d], "datatype": "FP64", `+
		`"parameters": {"binary_data_size": %d}}], "parameters": {"binary_data_output": true}}`,
		len(features), len(tensor))

	return modelRequest{
		path:                  "/v2/models/" + model + "/infer",
		body:                  header + string(tensor),
		contentType:           "application/octet-stream",
		inferenceHeaderLength: len(header),
	}
}

// modelServer describes a real model server and the requests to send to it.
type modelServer struct {
	name string
	// venv is the server's virtual environment in the installation directory. Its script is <venv>_server.py.
	venv string
	// args are the script's arguments before the model variant.
	args []string
	// cases are keyed by the request ID to send.
	cases map[string]predictionCase
}

// TestModelServers verifies that real model servers respond the same with and without "sidenote dev", that the
// inference table has their outputs, and that a replay tells an equivalent model from a different one.
func TestModelServers(t *testing.T) {
	requireInstallDir(t)
	sidenoteBinary := buildBinary(t, "sidenote")

	servers := []modelServer{
		{name: "KServe", venv: "kserve", cases: kserveCases},
		{name: "MLServer", venv: "mlserver", cases: openInferenceCases},
		{name: "Triton", venv: "triton", cases: openInferenceCases},
		{name: "MLflow", venv: "mlflow", cases: mlflowCases},
		{name: "llama.cpp chat", venv: "llama", args: []string{"chat"}, cases: chatCases},
		{name: "llama.cpp embeddings", venv: "llama", args: []string{"embeddings"}, cases: embeddingCases},
		{name: "llama.cpp rerank", venv: "llama", args: []string{"rerank"}, cases: rerankCases},
	}
	for _, server := range servers {
		t.Run(server.name, func(t *testing.T) {
			testModelServer(t, server, sidenoteBinary)
		})
	}
}

func testModelServer(t *testing.T, server modelServer, sidenoteBinary string) {
	baselineURL := server.start(t, baselineModel)
	equivalentURL := server.start(t, equivalentModel)
	differentURL := server.start(t, differentModel)
	dev := startDev(t, sidenoteBinary, baselineURL)

	for requestID, tc := range server.cases {
		// Warm the prompt cache, so that both of the compared requests hit it.
		sendRequest(t, baselineURL, requestID, tc.request)
		assertAgentIsTransparent(t, baselineURL, dev.agentURL, requestID, tc.request)
	}

	rows := dev.waitForRows(t, len(server.cases))
	var wantChanged []string
	for requestID, tc := range server.cases {
		row := rows[requestID]
		if *row.Failed || !strings.Contains(row.Output, tc.wantOutput) {
			t.Errorf("%s: got row %+v, want a success with an output containing %q", requestID, row, tc.wantOutput)
		}
		if got := valueOrZero(row.OutputTokens); tc.wantOutputTokens > 0 && got != tc.wantOutputTokens {
			t.Errorf("%s: got %d output tokens, want %d", requestID, got, tc.wantOutputTokens)
		}
		if tc.wantChanged {
			wantChanged = append(wantChanged, requestID)
		}
	}

	t.Run("replay to an equivalent model", func(t *testing.T) {
		assertReplay(t, dev, equivalentURL, rows, nil)
	})
	t.Run("replay to a different model", func(t *testing.T) {
		assertReplay(t, dev, differentURL, rows, wantChanged)
	})
}

// start starts the server with a model variant and returns its URL once it listens.
func (s modelServer) start(t *testing.T, variant string) string {
	t.Helper()
	python := requireInstalled(t, s.venv+"/bin/python")
	url := startPythonServer(t, python, s.venv+"_server.py", slices.Concat(s.args, []string{variant})...)
	getWithRetry(t, url) // Some scripts print the URL before they listen.
	return url
}

// assertReplay runs "sidenote replay" for all rows, which are keyed by request ID. It must report exactly the requests
// in wantChanged as changed, and exit with an error if there are any.
func assertReplay(
	t *testing.T, dev *devSession, targetURL string, rows map[string]table.Exchange, wantChanged []string,
) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), dev.sidenoteBinary, "replay",
		"--from", dev.uiURL, "--to", targetURL, "--tolerance", "0.1%", "--max-changed", "0%", "-o", "json")
	output, exitErr := cmd.Output()

	var report replay.Report
	if err := json.Unmarshal(output, &report); err != nil {
		t.Fatalf("decode replay report: %v (command error: %v): %s", err, exitErr, output)
	}
	if report.Requests != len(rows) {
		t.Errorf("got %d replayed requests, want %d\n%s", report.Requests, len(rows), output)
	}
	if wantFailure := len(wantChanged) > 0; (exitErr != nil) != wantFailure {
		t.Errorf("got command error %v, want failure: %t\n%s", exitErr, wantFailure, output)
	}

	var gotChanged []string
	for _, finding := range report.TopFindings {
		for requestID, row := range rows {
			if row.CorrelationID == finding.CorrelationID {
				gotChanged = append(gotChanged, requestID)
			}
		}
	}
	slices.Sort(gotChanged)
	slices.Sort(wantChanged)
	if !slices.Equal(gotChanged, wantChanged) {
		t.Errorf("got changed requests %q, want %q\n%s", gotChanged, wantChanged, output)
	}
}

// After a model's exception, KServe's Python server answers 500, logs the traceback, and then closes the connection
// without having announced it. The request that follows must not be sent on that connection.
func TestKServeRequestAfterException(t *testing.T) {
	python := requireInstalled(t, "kserve/bin/python")
	modelURL := startPythonServer(t, python, "kserve_server.py", baselineModel)
	dev := startDev(t, buildBinary(t, "sidenote"), modelURL)

	for range 30 {
		invalid := sendRequest(t, dev.agentURL, "invalid", v1Request("iris", `[5.1, "n/a", 1.4, 0.2]`))
		if !strings.HasPrefix(invalid, "500 ") {
			t.Fatalf("invalid request: got %s, want status 500", invalid)
		}
		valid := sendRequest(t, dev.agentURL, "valid", v1Request("iris", setosaSample))
		if !strings.HasPrefix(valid, "200 ") {
			t.Fatalf("valid request: got %s, want status 200", valid)
		}
	}
}
