//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

var codeBlock = regexp.MustCompile("(?s)```\\w*\n(.*?)```")

// literalChats have texts that an evaluator could take for a template or a reference. The files do not exist.
var literalChats = []string{
	`{"messages":[{"role":"system","content":"Write {{ name }} and {{ env.HOME }} as they are."},
		{"role":"user","content":"{{ 1 + 1 }} {% if a %} {# b #} c #} {{{prompt}}} \\{{ <&> Grüß\n"}]}`,
	`{"messages":[{"role":"user","content":"file://missing.txt"},
		{"role":"assistant","tool_calls":[{"id":"1","type":"function","function":{"name":"open",
		"arguments":"{\"url\":\"file://missing.txt\",\"schema\":{\"$ref\":\"missing.json\"}}"}}]},
		{"role":"tool","tool_call_id":"1","content":"package:missing"}],
		"tools":[{"type":"function","function":{"name":"open","description":"Open {{ url }}.",
		"parameters":{"type":"object","properties":{"url":{"type":["string","null"]}}}}}]}`,
}

// schemaChat has a tool as Pydantic describes it.
const schemaChat = `{"messages":[{"role":"user","content":"Ship it."}],"tool_choice":"required",
	"tools":[{"type":"function","function":{"name":"ship","description":"Ship an order.","parameters":{"type":"object",
	"properties":{"to":{"$ref":"#/$defs/Address"}},"$defs":{"Address":{"type":"object"}}}}}]}`

// TestEvaluators runs the examples of the guide with the real evaluators, and checks what their model receives.
func TestEvaluators(t *testing.T) {
	e := newEvaluation(t)
	dev := recordChats(t)
	recorded := 19 // See TestTRL.
	send := func(body string) {
		recorded++
		sendRequest(t, dev.agentURL, fmt.Sprint("case-", recorded), modelRequest{path: chatPath, body: body})
		dev.waitForRows(t, recorded)
	}
	for _, body := range literalChats {
		send(body)
	}
	send(`{"messages":[{"role":"user","content":[{"type":"image_url","image_url":{"url":"http://example.com/a.png"}}]}]}`)
	export := func(want string) {
		output := e.run(t, dev.sidenoteBinary+" export --format evals --output cases.jsonl --from '"+dev.uiURL+"'")
		if !strings.Contains(output, want) || !strings.Contains(output, "Skipped 1 request: image") {
			t.Fatalf("got %s, want %q and a skipped image", output, want)
		}
	}

	// promptfoo follows more references in a file that is an item of a list.
	export("Wrote 21 test cases")
	e.write(t, "list.yaml", `{tests: ["file://cases.jsonl"], prompts: ["{{prompt}}"], providers: [openai:chat:new-model]}`)
	e.assertSends(t, "promptfoo eval --config list.yaml", literalChats)

	send(schemaChat)
	export("Wrote 22 test cases")
	e.assertSends(t, guideExample(t, chatsGuide, "promptfoo eval"), append(literalChats, schemaChat))
	e.write(t, "cases.py", guideExample(t, chatsGuide, "from inspect_ai"))
	spaced := strings.NewReplacer(`"file://`, `" file://`, `"$ref\"`, `" $ref\"`).Replace(literalChats[1])
	e.assertSends(t, guideExample(t, chatsGuide, "inspect eval"), []string{literalChats[0], spaced, schemaChat})
}

// TestScoresGuide runs the commands of the guide, and then the evaluators on its file.
func TestScoresGuide(t *testing.T) {
	e := newEvaluation(t)
	model := agenttest.Serve(t, &scriptedModel{steps: []step{
		{text: "Order 1042 is on its way."},
		{after: `"qwen3"`, text: "Your toaster arrives today."},
	}})
	modelURL := "http://127.0.0.1:" + model.Port()
	dev := startDev(t, buildBinary(t, "sidenote"), modelURL)
	e.env = append(e.env, "BROKER_URL="+dev.brokerURL)
	follow := func(command string) string {
		script := strings.NewReplacer("http://localhost:9081", dev.agentURL, "http://localhost:11434", modelURL).
			Replace(guideExample(t, scoresGuide, command))
		sidenote := fmt.Sprintf(`sidenote() { %s "$@" --from '%s' || echo "exit status $?"; }`, dev.sidenoteBinary, dev.uiURL)
		return e.run(t, sidenote+"\n"+script)
	}
	assertOutput := func(command string, wantFailure bool, wantTexts ...string) {
		output := follow(command)
		for _, want := range wantTexts {
			if !strings.Contains(output, want) || strings.Contains(output, "exit status") != wantFailure {
				t.Fatalf("%s: got %s, want %q", command, output, want)
			}
		}
	}

	sendRequest(t, dev.agentURL, "unrated", modelRequest{path: chatPath, body: schemaChat})
	assertOutput("X-Request-Id", false, "Order 1042")
	follow("Ce-Type")
	dev.waitForRows(t, 2)
	assertOutput("sidenote score", false, "1 score")
	agenttest.Eventually(t, "the thumbs-down", func() bool { return strings.Contains(follow("sidenote find"), "1057") })
	assertOutput("sidenote export", false, "Wrote 1 test case from 1 request")
	assertOutput("sidenote replay", true, "1 changed", "Your toaster arrives today.", "exit status 1")

	question := []string{`{"messages":[{"role":"user","content":"Where is my order 1057?"}]}`}
	e.assertSends(t, guideExample(t, chatsGuide, "promptfoo eval")+"promptfoo export eval latest >results.json", question)
	e.write(t, "cases.py", guideExample(t, chatsGuide, "from inspect_ai"))
	e.assertSends(t, guideExample(t, chatsGuide, "inspect eval")+"inspect log dump logs/* >log.json", question)
	for _, results := range []string{"results.json", "log.json"} {
		e.run(t, "grep -q 'Order 1042 is on its way' "+results+"; grep -q 'Wrong order' "+results)
	}
}

// guideExample returns the first code block of a guide that has a text.
func guideExample(t *testing.T, path, text string) string {
	t.Helper()
	guide, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range codeBlock.FindAllStringSubmatch(string(guide), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	t.Fatalf("%s has no example with %q", path, text)
	return ""
}

// evaluation is a directory in which evaluators run, and the model that they ask.
type evaluation struct {
	dir string
	env []string

	mutex    sync.Mutex
	received []string
}

func newEvaluation(t *testing.T) *evaluation {
	promptfoo, inspect := requireInstalled(t, "node/bin/promptfoo"), requireInstalled(t, "inspect/bin/inspect")
	e := &evaluation{dir: t.TempDir()}
	model := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // A truncated body fails the comparison.
		e.mutex.Lock()
		defer e.mutex.Unlock()
		e.received = append(e.received, string(body))
		answer, _ := chatCompletion("new-model", step{text: "A new answer."})
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer)
	}))
	e.env = []string{
		"PATH=" + filepath.Dir(promptfoo) + ":" + filepath.Dir(inspect) + ":" + os.Getenv("PATH"),
		"HOME=" + t.TempDir(),
		"OPENAI_BASE_URL=http://127.0.0.1:" + model.Port() + "/v1",
		"OPENAI_API_KEY=unused",
		"PROMPTFOO_DISABLE_TELEMETRY=1", "PROMPTFOO_DISABLE_UPDATE=1", "PROMPTFOO_CACHE_ENABLED=false",
		// promptfoo may call home although its telemetry is off. Nothing listens on this port.
		"HTTP_PROXY=http://127.0.0.1:1", "HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY=127.0.0.1",
		"INSPECT_DISPLAY=plain",
	}
	return e
}

func (e *evaluation) write(t *testing.T, name, content string) {
	if err := os.WriteFile(filepath.Join(e.dir, name), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (e *evaluation) run(t *testing.T, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", "-e", "-c", script)
	cmd.Dir, cmd.Env = e.dir, e.env
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v:\n%s", script, err, output)
	}
	return string(output)
}

// assertSends runs an evaluator. The model must get one request for each line of cases.jsonl, with its number of
// messages and tools, and among them the wanted chats.
func (e *evaluation) assertSends(t *testing.T, script string, wantChats []string) {
	t.Helper()
	output := e.run(t, script)
	e.mutex.Lock()
	defer e.mutex.Unlock()
	var gotChats []sentChat
	var gotSizes, wantSizes []string
	for _, body := range e.received {
		chat := parseSentChat(t, body)
		gotChats = append(gotChats, chat)
		gotSizes = append(gotSizes, fmt.Sprint(len(chat.Messages), len(chat.Tools)))
	}
	e.received = nil

	for line := range strings.Lines(e.run(t, "cat cases.jsonl")) {
		var sample struct {
			Input    []any
			Metadata struct{ Tools []any }
		}
		if err := json.Unmarshal([]byte(line), &sample); err != nil {
			t.Fatal(err)
		}
		wantSizes = append(wantSizes, fmt.Sprint(len(sample.Input), len(sample.Metadata.Tools)))
	}
	slices.Sort(gotSizes)
	slices.Sort(wantSizes)
	if diff := cmp.Diff(wantSizes, gotSizes); diff != "" {
		t.Fatalf("%s: numbers of messages and tools (-want +got):\n%s\n%s", script, diff, output)
	}
	for _, body := range wantChats {
		want := parseSentChat(t, body)
		if !slices.ContainsFunc(gotChats, func(got sentChat) bool { return cmp.Equal(got, want) }) {
			t.Errorf("%s: the model did not get %+v, but:\n%.200v", script, want, gotChats)
		}
	}
}

// sentChat has the fields of a chat completion that an evaluator must leave as they are.
type sentChat struct {
	Messages []struct {
		Role, Content string
		ToolCallID    string `json:"tool_call_id"`
		ToolCalls     []struct {
			ID       string
			Function struct{ Name, Arguments string }
		} `json:"tool_calls"`
	}
	Tools []struct {
		Function struct {
			Name, Description string
			Parameters        any
		}
	}
}

func parseSentChat(t *testing.T, body string) sentChat {
	t.Helper()
	var chat sentChat
	if err := json.Unmarshal([]byte(body), &chat); err != nil {
		t.Fatalf("%v: %s", err, body)
	}
	// Python writes JSON with spaces.
	compact := strings.NewReplacer(`": `, `":`, `, "`, `,"`)
	for _, message := range chat.Messages {
		for i, call := range message.ToolCalls {
			message.ToolCalls[i].Function.Arguments = compact.Replace(call.Function.Arguments)
		}
	}
	return chat
}
