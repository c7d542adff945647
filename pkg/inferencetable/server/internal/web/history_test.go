/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"net/url"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// newStoredRun returns a warm-up, a question, and a turn that refers to its answer from another conversation.
func newStoredRun() rowset.Rows {
	rows := rowset.Rows{
		newExchange(1, "/v1/responses", `{"type":"response.create","generate":false,"input":[]}`,
			`{"id":"resp_1","output":[]}`),
		newExchange(2, "/v1/responses", `{"previous_response_id":"resp_1","input":"Price?"}`,
			`{"id":"resp_2","output":[{"id":"msg_2","role":"assistant","content":"Nine euros."}]}`),
		newExchange(3, "/v1/responses", `{"previous_response_id":"resp_2","input":"Thanks."}`,
			`{"id":"resp_3","output":[]}`),
	}
	rows[0].ConversationID, rows[1].ConversationID, rows[2].ConversationID = "before", "before", "after"
	return rows
}

func TestConversationShowsAStoredHistory(t *testing.T) {
	rows := newStoredRun()
	c := newClient(t, newStore(rows...))
	c.get("/conversation/before").assertLacks("Begins a new history")
	for _, suffix := range []string{"", "/download.html", "/download.json"} {
		c.get("/conversation/after"+suffix).assertContains("Price?", "Nine euros.", "Thanks.")
	}
	newClient(t, newStore(rows[2])).get("/conversation/after").assertContains("that is not shown here")
}

func TestAStoredHistoryIsResent(t *testing.T) {
	const want = `{"input":[{"role":"user","content":"Price?"},{"role":"assistant","content":"Nine euros."},` +
		`{"role":"user","content":"Thanks."}]}`
	rows := newStoredRun()
	c, resendURL := newClient(t, newStore(rows...)), pathOf(rows[2])+"/resend"
	c.get(pathOf(rows[2])).assertContains(`href="` + resendURL + `"`)
	c.get(resendURL).assertContains("Nine euros.")

	for _, target := range []string{resendURL, "/compare?conversation_id=after"} {
		modelURL, requests := startRecorder(t, `{}`)
		c.submit(target, url.Values{"url": {modelURL}})
		if len(requests) != 1 {
			t.Fatalf("%s: got %d requests, want 1", target, len(requests))
		}
		assertEqual(t, "request", (<-requests).Body, want)
	}
}
