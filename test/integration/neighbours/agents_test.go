//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bytes"
	"encoding/json"
	"flag"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/shopmodel"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

var recordingPath = flag.String("record-agents", "", "`file` to which TestAgentFrameworks writes the agents' requests")

// TestAgentFrameworks runs a shop's support agent through "sidenote dev", and verifies that the table joins its
// requests into conversations and traces. The frameworks are real. The model is scripted, because no model that is
// small enough for a test calls tools reliably.
func TestAgentFrameworks(t *testing.T) {
	python := requireInstalled(t, "agents/bin/python")
	sidenoteBinary := buildBinary(t, "sidenote")
	var recording agenttest.SyncBuffer
	model := agenttest.Serve(t, recordRequests(t, shopmodel.Server{WordTime: 5 * time.Millisecond}, &recording))

	tests := []struct {
		framework     string
		conversations []string
		wantAnswers   []string
		wantRequests  int
		// The following fields are the sorted numbers of requests in each conversation and in each trace. A sub-agent
		// has its own conversation in its caller's trace. Each message of a customer starts a trace.
		wantConversations []int
		wantTraces        []int
	}{
		{
			framework: "pydantic-ai",
			conversations: []string{
				"The kettle from order 1042 arrived broken. Please refund it.|Thanks! When will I get the money?",
				"Where is my order 1057?",
			},
			wantAnswers:       []string{"€4990.00", "working days", "out for delivery"},
			wantRequests:      9,
			wantConversations: []int{2, 2, 5},
			wantTraces:        []int{1, 2, 6},
		},
		{
			framework:         "langgraph",
			conversations:     []string{"My teapot (order 1063) has a crack. Can I get a refund?"},
			wantAnswers:       []string{"€18.50"},
			wantRequests:      6,
			wantConversations: []int{2, 4},
			wantTraces:        []int{6},
		},
	}
	for _, tc := range tests {
		t.Run(tc.framework, func(t *testing.T) {
			dev := startDev(t, sidenoteBinary, "http://127.0.0.1:"+model.Port())
			args := append([]string{"shop_agents.py", tc.framework, dev.agentURL + "/v1"}, tc.conversations...)
			output, err := exec.CommandContext(t.Context(), python, args...).CombinedOutput()
			if err != nil {
				t.Fatalf("run the agent: %v: %s", err, output)
			}
			for _, want := range tc.wantAnswers {
				if !strings.Contains(string(output), want) {
					t.Errorf("got answers %q, want %q in them", output, want)
				}
			}

			rows := dev.waitForRows(t, tc.wantRequests)
			for _, row := range rows {
				if *row.Failed || valueOrZero(row.OutputTokens) == 0 || row.TraceID == "" {
					t.Errorf("got row %+v, want a success with token counts and a trace ID", row)
				}
			}
			conversations := groupSizes(rows, func(row table.Exchange) string { return row.ConversationID })
			if !slices.Equal(conversations, tc.wantConversations) {
				t.Errorf("got conversations of %v requests, want %v", conversations, tc.wantConversations)
			}
			traces := groupSizes(rows, func(row table.Exchange) string { return row.TraceID })
			if !slices.Equal(traces, tc.wantTraces) {
				t.Errorf("got traces of %v requests, want %v", traces, tc.wantTraces)
			}
		})
	}

	if *recordingPath != "" && !t.Failed() {
		if err := os.WriteFile(*recordingPath, []byte(recording.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// recordRequests writes each chat request to recording as a line of JSON, and passes it on to model.
func recordRequests(t *testing.T, model http.Handler, recording io.Writer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == chatPath {
			body, err := io.ReadAll(r.Body)
			if err == nil {
				request := agenttest.RecordedRequest{Traceparent: r.Header.Get("Traceparent"), Body: body}
				err = json.NewEncoder(recording).Encode(request)
			}
			if err != nil {
				t.Errorf("record request: %v", err)
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		model.ServeHTTP(w, r)
	}
}

// groupSizes returns the number of rows for each distinct key, in ascending order.
func groupSizes(rows map[string]table.Exchange, key func(table.Exchange) string) []int {
	sizes := make(map[string]int)
	for _, row := range rows {
		sizes[key(row)]++
	}
	return slices.Sorted(maps.Values(sizes))
}
