//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bufio"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// TestResponsesOverWebSocket runs OpenAI's SDKs against a scripted server, directly and through "sidenote dev".
func TestResponsesOverWebSocket(t *testing.T) {
	python := requireInstalled(t, "openai/bin/python")
	sidenoteBinary := buildBinary(t, "sidenote")

	const (
		call     = `200 failed=false: How much is the kettle? -> get_price({"sku":"KET-7"})`
		thanks   = "200 failed=false: Thank you. -> I read: Thank you."
		rejected = "404 failed=true: Hello. -> The model does not exist."
		crashed  = "200 failed=true: Crash. -> I read: Crash.\nThe model crashed."
	)
	clients := []struct {
		name string
		// wantRows is in the order of the requests.
		wantRows []string
		// wantConversations has the sorted numbers of requests. Each failure is a conversation of its own.
		wantConversations []int
		// wantReplayed counts the successful turns that do not continue a stored response.
		wantReplayed int
	}{
		{
			name: "openai",
			wantRows: []string{
				"200 failed=false:  -> ", call, "200 failed=false:  -> I read: 49.90 €", rejected, crashed, thanks,
			},
			wantConversations: []int{1, 1, 4},
		},
		{
			name: "agents",
			wantRows: []string{
				rejected, crashed, call, "200 failed=false: How much is the kettle? -> I read: 49.90 €", thanks,
			},
			wantConversations: []int{1, 1, 3},
			wantReplayed:      3,
		},
	}
	for compression, wantExtensions := range map[string]string{"plain": "[]", "deflate": "['permessage-deflate']"} {
		for _, client := range clients {
			t.Run(client.name+"/"+compression, func(t *testing.T) {
				modelURL := startPythonServer(t, python, "responses_server.py", compression)
				dev := startDev(t, sidenoteBinary, modelURL)

				var rows map[string]table.Exchange
				proxied := runWebSocketClient(t, python, client.name, dev.agentURL, func() {
					rows = dev.waitForRows(t, len(client.wantRows))
				})
				if !strings.HasSuffix(proxied, extensionsPrefix+wantExtensions) {
					t.Errorf("got output %s, want the extensions %s", proxied, wantExtensions)
				}
				if diff := cmp.Diff(client.wantRows, describeTurns(rows)); diff != "" {
					t.Errorf("rows (-want +got):\n%s", diff)
				}
				conversations := groupSizes(rows, func(row table.Exchange) string { return row.ConversationID })
				if !slices.Equal(conversations, client.wantConversations) {
					t.Errorf("got conversations of %v requests, want %v", conversations, client.wantConversations)
				}
				assertServerUsage(t, modelURL, rows)
				assertShopChatIsExported(t, dev)
				if client.wantReplayed > 0 {
					report := runReplay(t, dev, "--to", modelURL, "--to-same-model", "--where", "failed=false")
					if report.Outcomes["same"] != client.wantReplayed {
						t.Errorf("got replay outcomes %v, want %d times the same", report.Outcomes, client.wantReplayed)
					}
				}

				direct := runWebSocketClient(t, python, client.name, modelURL, func() {})
				if diff := cmp.Diff(direct, proxied); diff != "" {
					t.Errorf("output of the client (-direct +proxied):\n%s", diff)
				}
			})
		}
	}
}

// extensionsPrefix begins the last line that responses_clients.py prints.
const extensionsPrefix = "Extensions: "

// runWebSocketClient returns the output of a client. It calls whileOpen between the last turn and the end of the
// connection.
func runWebSocketClient(t *testing.T, python, client, baseURL string, whileOpen func()) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), python, "responses_clients.py", client, baseURL+"/v1")
	cmd.Stderr = t.Output()
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	var lines []string
	for scanner := bufio.NewScanner(stdout); scanner.Scan(); {
		lines = append(lines, scanner.Text())
		if strings.HasPrefix(scanner.Text(), extensionsPrefix) {
			whileOpen()
			stdin.Close()
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("run the client against %s: %v", baseURL, err)
	}
	return strings.Join(lines, "\n")
}

// describeTurns returns a line for each row, oldest first.
func describeTurns(rows map[string]table.Exchange) []string {
	var lines []string
	byTime := func(a, b table.Exchange) int { return a.Time.Time().Compare(b.Time.Time()) }
	for _, row := range slices.SortedFunc(maps.Values(rows), byTime) {
		lines = append(lines, fmt.Sprintf("%d failed=%t: %s -> %s", row.Status, *row.Failed, row.Input, row.Output))
	}
	return lines
}

// assertServerUsage compares the tokens of the rows with those that responses_server.py has counted.
func assertServerUsage(t *testing.T, modelURL string, rows map[string]table.Exchange) {
	t.Helper()
	var want map[string]int64
	if err := json.Unmarshal([]byte(getWithRetry(t, modelURL+"/usage")), &want); err != nil {
		t.Fatalf("decode the server's usage: %v", err)
	}
	got := make(map[string]int64)
	for _, row := range rows {
		got["input_tokens"] += valueOrZero(row.InputTokens)
		got["output_tokens"] += valueOrZero(row.OutputTokens)
	}
	if !maps.Equal(got, want) {
		t.Errorf("got tokens %v in the table, want the server's %v", got, want)
	}
}

// assertShopChatIsExported checks that the successful turns become one line, from the question to the last answer.
func assertShopChatIsExported(t *testing.T, dev *devSession) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "chats.jsonl")
	cmd := exec.CommandContext(t.Context(), dev.sidenoteBinary,
		"export", "--from", dev.uiURL, "--format", "chats", "--output", path)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("sidenote export: %v: %s", err, output)
	}
	exported, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var line struct{ Messages []struct{ Role string } }
	if err := json.Unmarshal(exported, &line); err != nil {
		t.Fatalf("got export %s, want one line: %v", exported, err)
	}
	const want = "[{system} {user} {assistant} {tool} {assistant} {user} {assistant}]"
	if got := fmt.Sprint(line.Messages); got != want {
		t.Errorf("got exported roles %s, want %s", got, want)
	}
}
