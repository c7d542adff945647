//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
)

// TestReplayToTheSameLocalServer records requests to Ollama and llama.cpp one at a time, with greedy sampling. It needs
// only "install.sh DIRECTORY local-servers".
func TestReplayToTheSameLocalServer(t *testing.T) {
	requireInstalled(t, localModelFile)
	sidenoteBinary := buildBinary(t, "sidenote")

	for _, tc := range localServers {
		t.Run(tc.name, func(t *testing.T) {
			server := tc.start(t)
			server.modelPID(t) // This loads the model.
			dev := startDev(t, sidenoteBinary, server.url)

			var requests []modelRequest
			for _, name := range slices.Sorted(maps.Keys(tc.apis)) {
				requests = append(requests, tc.apis[name].request(shortTokens, false), tc.apis[name].request(shortTokens, true))
			}
			requests = append(requests, requestsWithoutText[tc.name]...)
			for n, request := range requests {
				mustPost(t, server.url, request) // This fills the prompt cache, which can change the rounding.
				sendRequest(t, dev.agentURL, fmt.Sprint(n), request)
			}
			dev.waitForRows(t, len(requests))

			report := runReplay(t, dev, "--to", server.url, "--to-same-model")
			if report.Outcomes[replay.OutcomeSame] != len(requests) || report.LatencyMS.IsIncomparable {
				t.Errorf("want %d unchanged outputs and a comparable latency", len(requests))
			}
			report = runReplay(t, dev, "--to", server.url, "--to-same-model", "--concurrency", "8")
			if !report.LatencyMS.IsIncomparable {
				t.Error("with --concurrency 8: want a latency that is not comparable")
			}

			if tc.name != "Ollama" {
				return
			}
			mustPost(t, server.url, jsonRequest("/api/copy", `"source": "`+localModelName+`"`, `"destination": "copy"`))
			report = runReplay(t, dev, "--to", server.url, "--as-model", "copy")
			if report.Outcomes[replay.OutcomeSame] != len(requests) {
				t.Errorf("with --as-model: want %d unchanged outputs", len(requests))
			}
		})
	}
}

// requestsWithoutText stop at the first space, so their responses have little but bookkeeping.
var requestsWithoutText = map[string][]modelRequest{
	"Ollama": {
		jsonRequest("/api/generate", modelField, promptField, `"stream": false`, `"options": {"stop": [" "]}`),
		jsonRequest("/api/chat", modelField, messagesField, `"options": {"stop": [" "]}`),
		jsonRequest(chatPath, modelField, messagesField, `"stream": true`, `"temperature": 0`, `"stop": [" "]`),
	},
	"llama.cpp": {
		jsonRequest("/completion", promptField, `"n_predict": 4`, `"stop": [" "]`),
		jsonRequest("/completion", promptField, `"n_predict": 4`, `"stop": [" "]`, `"stream": true`),
		jsonRequest("/v1/completions", promptField, `"max_tokens": 4`, `"stop": [" "]`, `"stream": true`),
	},
}

// runReplay runs "sidenote replay", which must succeed, and logs its report.
func runReplay(t *testing.T, dev *devSession, args ...string) *replay.Report {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), dev.sidenoteBinary,
		slices.Concat([]string{"replay", "--from", dev.uiURL, "-o", "json"}, args)...)
	cmd.Stderr = t.Output()
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("sidenote replay %q: %v: %s", args, err, output)
	}
	report := new(replay.Report)
	if err := json.Unmarshal(output, report); err != nil {
		t.Fatalf("decode the report: %v: %s", err, output)
	}
	t.Logf("sidenote replay %q:\n%s", args, report.Text())
	return report
}
