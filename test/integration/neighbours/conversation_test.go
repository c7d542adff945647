//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// conversationTurns is the length of the sample conversation. Its requests grow to 750 kB and add up to 30 MB, so they
// fill several of the large pages in which the table stores repeated history.
const conversationTurns = 80

// sendConversation sends a table server the events of a conversation in which each request repeats the history. It
// returns queries that check whether an engine reads them correctly.
func sendConversation(t *testing.T, eventsURL, namespace string) []parquetQuery {
	t.Helper()
	var messages []string
	var totalBytes int
	start := time.Now()
	for turn := range conversationTurns {
		var question strings.Builder
		for line := range 400 {
			fmt.Fprintf(&question, "line %03d of file_%02d.go; ", line, turn)
		}
		answer := fmt.Sprintf(`{"role":"assistant","content":"answer %02d"}`, turn)

		messages = append(messages, `{"role":"user","content":"`+question.String()+`"}`)
		request := `{"model":"coder","messages":[` + strings.Join(messages, ",") + `]}`
		messages = append(messages, answer)
		totalBytes += len(request)

		attributes := map[string]string{
			"Correlationid": fmt.Sprintf("turn-%02d", turn),
			"Namespace":     namespace,
			"Time":          start.Add(time.Duration(turn) * time.Microsecond).UTC().Format(time.RFC3339Nano),
		}
		sendChatEvent(t, eventsURL, "request", attributes, request)
		attributes["Durationms"] = fmt.Sprint(turn)
		sendChatEvent(t, eventsURL, "response", attributes, `{"choices":[{"message":`+answer+`}]}`)
	}

	return []parquetQuery{
		{
			sql: "SELECT count(*) AS turns, count(DISTINCT conversation_id) AS conversations, " +
				"sum(length(request)) AS bytes FROM exchanges WHERE conversation_id IS NOT NULL",
			want: fmt.Sprint(conversationTurns, 1, totalBytes),
		},
		{
			// Integers are stored as deltas, which some vectorized readers lack.
			sql:  "SELECT correlation_id FROM exchanges WHERE duration_ms = 42",
			want: "turn-42",
		},
		{
			sql:    "SELECT correlation_id FROM exchanges WHERE request LIKE '%line 399 of file_77.go%' ORDER BY 1",
			filter: "{request: {$ne: null}, output: {$gte: 'answer 77'}}",
			want:   "turn-77 turn-78 turn-79",
		},
		{
			// This row is in the middle of a page.
			sql:  "SELECT correlation_id FROM exchanges WHERE output = 'answer 50' AND request LIKE '%file_50.go; \"}]}'",
			want: "turn-50",
		},
	}
}

func sendChatEvent(t *testing.T, eventsURL, kind string, attributes map[string]string, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, eventsURL, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{
		"Content-Type":   {"application/json"},
		"Ce-Specversion": {"1.0"},
		"Ce-Id":          {attributes["Correlationid"] + "-" + kind},
		"Ce-Source":      {"coder"},
		"Ce-Subject":     {chatPath},
		"Ce-Type":        {agenttest.TypePrefix + kind},
	}
	for name, value := range attributes {
		req.Header.Set("Ce-"+name, value)
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if message := agenttest.ReadAll(t, resp); resp.StatusCode != http.StatusOK {
		t.Fatalf("send %s event: got status %d, want 200: %s", kind, resp.StatusCode, message)
	}
}
