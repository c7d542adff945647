//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const chatsGuide = "../../../docs/table/export.md"

var trainingExample = regexp.MustCompile("```python\n([^`]*SFTTrainer[^`]*)```")

// otherChats has a conversation for each API that the recorded agents do not use. Their tools and arguments differ.
var otherChats = []struct{ path, request, response string }{
	{
		"/v1/responses",
		`{"model":"m","input":"Hello","text":{"format":{"type":"text"}},"chat_template_kwargs":{"enable_thinking":true}}`,
		`{"id":"resp_1","object":"response","status":"completed","output":[
			{"type":"message","role":"assistant","content":[{"type":"output_text","text":"Greet.</think>Grüß dich!"}]}]}`,
	},
	{
		"/v1/messages",
		`{"model":"m","system":"Be brief.","tool_choice":{"type":"auto"},
			"messages":[{"role":"user","content":"Is it dry in Rome?"},
			{"role":"assistant","content":[{"type":"thinking","thinking":"Ask."},{"type":"text","text":"One moment."},
			{"type":"tool_use","id":"t1","name":"weather","input":{"city":"Rome"}}]},
			{"role":"user","content":[{"type":"tool_result","tool_use_id":"t1","content":"sunny"}]}],
			"tools":[{"name":"weather","description":"Get the weather.",
			"input_schema":{"type":"object","properties":{"city":{"type":"string"}}}}]}`,
		`{"type":"message","content":[{"type":"text","text":"It is dry."}],"stop_reason":"end_turn"}`,
	},
	{
		"/v1beta/models/m:generateContent",
		`{"contents":[{"role":"user","parts":[{"text":"Where is Rome?"}]},
			{"role":"model","parts":[{"functionCall":{"name":"locate","args":{"city":{"id":7,"tags":[]}}}}]},
			{"role":"user","parts":[{"functionResponse":{"name":"locate","response":{"country":"Italy"}}}]}],
			"tools":[{"functionDeclarations":[{"name":"locate","description":"Locate a city.",
			"parameters":{"type":"OBJECT","properties":{"city":{"type":"OBJECT"}}}}]}]}`,
		`{"candidates":[{"content":{"role":"model","parts":[{"text":"In Italy."}]},"finishReason":"STOP"}]}`,
	},
	{
		"/api/chat",
		`{"model":"m","messages":[{"role":"user","content":"What time is it?"}],
			"tools":[{"type":"function","function":{"name":"clock","description":"Read the clock."}}]}`,
		`{"model":"m","done":true,"done_reason":"stop","message":{"role":"assistant","content":"","thinking":"Look.",
			"tool_calls":[{"function":{"name":"clock","arguments":{}}}]}}`,
	},
}

// TestTRL exports the recorded requests of real agent frameworks, and trains on them with the example of the guide.
func TestTRL(t *testing.T) {
	python := requireInstalled(t, "trl/bin/python")
	guide, err := os.ReadFile(chatsGuide)
	if err != nil {
		t.Fatal(err)
	}
	example := trainingExample.FindSubmatch(guide)
	if example == nil {
		t.Fatalf("%s has no example with SFTTrainer", chatsGuide)
	}
	script, err := filepath.Abs("train_chats.py")
	if err != nil {
		t.Fatal(err)
	}

	dev := recordChats(t)
	dir := t.TempDir()
	run := func(want, program string, args ...string) {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		if output, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(output), want) {
			t.Fatalf("%s: got error %v, want %q in the output:\n%s", filepath.Base(program), err, want, output)
		}
	}
	// The recording has three customers and two sub-agents, in 15 requests. An answer with reasoning has its own line.
	run("Wrote 18 chats from 19 requests",
		dev.sidenoteBinary, "export", "--from", dev.uiURL, "--output", "chats.jsonl")
	run("trained on 19 answers of 18 conversations", python, script, string(example[1]))

	// In a file without any tools, that field has another type.
	dir = t.TempDir()
	run("Wrote 1 chat from 1 request",
		dev.sidenoteBinary, "export", "--from", dev.uiURL, "--where", "response_id=resp_1", "--output", "chats.jsonl")
	run("trained on 1 answers of 1 conversations", python, script, string(example[1]))
}

// recordChats returns a session that has the recording and otherChats.
func recordChats(t *testing.T) *devSession {
	var requests []modelRequest
	recording, err := os.ReadFile("../table/testdata/agent_requests.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(recording) {
		var request agenttest.RecordedRequest
		if err := json.Unmarshal(line, &request); err != nil {
			t.Fatal(err)
		}
		requests = append(requests, modelRequest{path: chatPath, body: string(request.Body)})
	}

	mux := http.NewServeMux()
	mux.Handle("/", shopmodel.Server{})
	for _, chat := range otherChats {
		requests = append(requests, modelRequest{path: chat.path, body: chat.request})
		mux.HandleFunc(chat.path, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, chat.response)
		})
	}

	dev := startDev(t, buildBinary(t, "sidenote"), "http://127.0.0.1:"+agenttest.Serve(t, mux).Port())
	for i, request := range requests {
		sendRequest(t, dev.agentURL, fmt.Sprint("chat-", i), request)
	}
	dev.waitForRows(t, len(requests))
	return dev
}
