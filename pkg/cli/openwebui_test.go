/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
)

// openWebUIGuide matches the manifest, the connection's headers and the filter of the export.
var openWebUIGuide = regexp.MustCompile("(?s)```yaml\n(.*?)```.*```json\n(.*?)```.*export --where '(.*?)'")

// openWebUIChat has the shape of a chat of three questions in Open WebUI 0.12.4. Its answers are streamed, and have an
// empty task. Each task quotes the chat in one message.
func openWebUIChat(t *testing.T, headerTemplate string) recordedCase {
	var c recordedCase
	add := func(task, messages, contentType, response string) {
		headers := map[string]string{"Content-Type": "application/json", "X-OpenWebUI-User-Id": "42"}
		configured := strings.NewReplacer("{{CHAT_ID}}", "chat-1", "{{TASK}}", task).Replace(headerTemplate)
		if err := json.Unmarshal([]byte(configured), &headers); err != nil {
			t.Fatal(err)
		}
		request := fmt.Sprintf(`{"model":"m","stream":%t,"messages":[%s]}`, task == "", messages)
		c.Exchanges = append(c.Exchanges, recordedExchange{
			Request: recordedMessage{Method: http.MethodPost, Path: "/v1/chat/completions", Headers: headers, Body: request},
			Response: recordedMessage{
				Status: http.StatusOK, Headers: map[string]string{"Content-Type": contentType}, Body: response,
			},
		})
	}

	var history string
	addTask := func(task string) {
		prompt := fmt.Sprintf(`{"role":"user","content":%q}`, "### Task:\n"+task+"\n"+history)
		add(task+"_generation", prompt, "application/json",
			`{"choices":[{"message":{"role":"assistant","content":"{}"},"finish_reason":"stop"}]}`)
	}
	addTask("title") // It precedes the first answer.
	for i, tasks := range [][]string{{"follow_up", "tags"}, {"follow_up"}, {"follow_up"}} {
		history += fmt.Sprintf(`{"role":"user","content":"When is ferry %d?"}`, i)
		answer := fmt.Sprintf(`{"role":"assistant","content":"At %d."}`, i)
		frame := `{"choices":[{"index":0,"delta":` + answer + `,"finish_reason":"stop"}]}`
		add("", history, "text/event-stream", "data: "+frame+"\n\ndata: [DONE]\n\n")
		history += "," + answer + ","
		for _, task := range tasks {
			addTask(task)
		}
	}
	return c
}

func TestOpenWebUIGuide(t *testing.T) {
	guide, err := os.ReadFile("../../docs/table/recipes.md")
	if err != nil {
		t.Fatal(err)
	}
	match := openWebUIGuide.FindStringSubmatch(string(guide))
	if match == nil {
		t.Fatal("the guide lacks an example")
	}
	manifest, headers, filter := match[1], match[2], match[3]
	manifestFile, chatsFile := filepath.Join(t.TempDir(), "llama.yaml"), filepath.Join(t.TempDir(), "chats.jsonl")
	if err := os.WriteFile(manifestFile, []byte(manifest), 0o600); err != nil {
		t.Fatal(err)
	}
	dir := record(t, openWebUIChat(t, headers), "-f", manifestFile)
	run := func(args ...string) {
		var output bytes.Buffer
		if err := runCLI(t.Context(), &output, &output, args...); err != nil {
			t.Fatalf("sidenote %s: %v\n%s", args[0], err, &output)
		}
	}

	turns := findRows(t, dir, filter)
	if len(turns) != 3 {
		t.Fatalf("got %d turns, want 3", len(turns))
	}
	for column, want := range map[string]int{"conversation_id": 3, "parent_conversation_id": 5} {
		if got := len(findRows(t, dir, fmt.Sprintf("%s=%s", column, turns[0]["conversation_id"]))); got != want {
			t.Errorf("got %d rows with the chat as their %s, want %d", got, column, want)
		}
	}

	run("export", "--from", dir, "--where", filter, "--output", chatsFile)
	chats, err := os.ReadFile(chatsFile)
	if err != nil || bytes.Count(chats, []byte("\n")) != 1 || bytes.Count(chats, []byte(`"weight":1`)) != 3 {
		t.Errorf("got the export %s and the error %v, want one chat with three answers", chats, err)
	}

	server := clitest.NewTableWith(t, func(options *db.Options) { options.Dir, options.Bucket = dir, nil })
	if rows := findRows(t, server.URL); len(rows) != 8 {
		t.Fatalf("got %d rows before the erasure, want 8", len(rows))
	}
	run("erase", "--from", server.URL, "user_id=42", "--reason", "Ticket 1234", "--yes")
	if rows := findRows(t, server.URL); len(rows) != 0 {
		t.Errorf("got %d rows after the erasure, want none", len(rows))
	}
}
