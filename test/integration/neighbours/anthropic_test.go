//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestAnthropicToolRunner verifies that a run is one conversation, although the SDK leaves the history to the server.
func TestAnthropicToolRunner(t *testing.T) {
	const turns = 3

	python := requireInstalled(t, "anthropic/bin/python")
	dev := startDev(t, buildBinary(t, "sidenote"), "http://127.0.0.1:"+agenttest.Serve(t, gateModel(turns)).Port())
	output, err := exec.CommandContext(t.Context(), python, "anthropic_runner.py", dev.agentURL).CombinedOutput()
	if err != nil || !strings.Contains(string(output), "Both are shut.") {
		t.Fatalf("run the agent: %v: %s", err, output)
	}

	rows := dev.waitForRows(t, turns)
	conversations := groupSizes(rows, func(row table.Exchange) string { return row.ConversationID })
	if !slices.Equal(conversations, []int{turns}) {
		t.Fatalf("got conversations of %v requests, want one of %d", conversations, turns)
	}

	run := func(want string, args ...string) {
		t.Helper()
		args = append(args, "--from", dev.uiURL)
		output, err := exec.CommandContext(t.Context(), dev.sidenoteBinary, args...).CombinedOutput()
		if err != nil || !strings.Contains(string(output), want) {
			t.Errorf("sidenote %s: got %v: %s\nwant %q in the output", args[0], err, output, want)
		}
	}
	// The count also shows that the SDK has continued a thread, instead of resending its history.
	run("Skipped 2 requests: previous response not available",
		"export", "--format", "chats", "--output", filepath.Join(t.TempDir(), "chats.jsonl"))
	var conversationID string
	for _, row := range rows {
		conversationID = row.ConversationID
	}
	run("Erased 3 requests", "erase", "--yes", "conversation_id="+conversationID)
}

// gateModel answers in Anthropic's Messages API. It calls a tool in each turn but the last.
func gateModel(turns int64) http.HandlerFunc {
	var requests atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/messages" {
			return
		}
		turn := requests.Add(1)
		block, stopReason := `{"type":"text","text":"Both are shut."}`, "end_turn"
		if turn < turns {
			block = fmt.Sprintf(`{"type":"tool_use","id":"toolu_%d","name":"look_up_gate","input":{"number":%[1]d}}`, turn)
			stopReason = "tool_use"
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"id":"msg_%d","type":"message","role":"assistant","model":"scripted","content":[%s],`+
			`"stop_reason":%q,"usage":{"input_tokens":30,"output_tokens":8}}`, turn, block, stopReason)
	}
}
