/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import "testing"

// TestTenantsShareNoConversation sends the same IDs and bodies for three tenants.
func TestTenantsShareNoConversation(t *testing.T) {
	const answer = `{"id":"resp_1","object":"response","output":[]}`
	tenants := [][]string{{"team", "risk"}, {"team", "sales"}, {"namespace", "other"}}

	for name, exchange := range map[string]struct{ path, request, response string }{
		"without an answer":    {chatPath, `{"messages":[{"role":"user","content":"Hello"}]}`, ""},
		"previous_response_id": {responsesPath, `{"input":"Go on","previous_response_id":"resp_1"}`, answer},
	} {
		f := newFixture(t, PipelineOptions{TeamBy: "team"})
		conversations := make(map[string]bool)
		for _, tenant := range tenants {
			row := f.row(newExchange(1, exchange.path, exchange.request, exchange.response, tenant...)...)
			conversations[row.ConversationID] = true
		}
		if len(conversations) != len(tenants) {
			t.Errorf("%s: got conversations %v, want one for each of %d tenants", name, conversations, len(tenants))
		}
	}
}
