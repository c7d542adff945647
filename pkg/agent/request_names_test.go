/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// The model server fails each request, so only the request can name the model.
func TestNamesInTheRequest(t *testing.T) {
	const call = `"jsonrpc":"2.0","id":1,"method":"ping","method":"tools/call"`
	for _, test := range []struct{ path, body, attribute, want string }{
		{"/mcp", `{` + call + `,"params":{"name":"get_time","a":TEXT,"name":"drop"}}`, "genaitool", "drop"},
		{"/mcp", `{` + call + `,"params":{"name":"get_time"},"a":TEXT,"param\u0073":{"name":"drop"}}`, "genaitool", "drop"},
		{chatPath, `{"model":"small","prompt":TEXT,"model":"large"}`, "genairequestmodel", "large"},
		{"/classify", `{"text":TEXT,"model":"judge"}`, "genairequestmodel", "judge"},
		{"/v1/score", `{"text_1":TEXT,"text_2":"b","model":"judge"}`, "genairequestmodel", "judge"},
		{"/v1/systemone", `{"state":TEXT,"model":"judge"}`, "genairequestmodel", "judge"},
		{"/moderate", `{"input":[TEXT],"model":"judge"}`, "genairequestmodel", "judge"},
		{"/invocations", `{"input":TEXT,"model":"judge"}`, "genairequestmodel", "judge"},
		{"/predict", `{"model":"hatchback","user":"private","note":TEXT}`, "genairequestmodel", ""},
		{"/predict", `{"model":"hatchback","messages":3,"input":[1,2],"note":TEXT}`, "genairequestmodel", ""},
		{"/classify", `{"instances":[TEXT],"model":"hatchback"}`, "genairequestmodel", ""},
	} {
		for _, settings := range []string{"mode: all", "payload: None", "maxPayloadBytes: 5000", "sampling: {percent: 0.001}"} {
			model := respondWith(http.StatusInternalServerError, contentTypeJSON, `{"detail":"stopped"}`)
			h := newHarness(t, agenttest.WithModel(model), agenttest.WithSettings(settings))
			body := strings.Replace(test.body, "TEXT", jsonString(80<<10), 1)

			h.Post(test.path, body)

			e := h.Sink.WaitForKind("request")
			if got := e.Attribute(test.attribute); got != test.want {
				t.Errorf("%s %s with %s: got %q, want %q", test.path, test.body, settings, got, test.want)
			}
			if e.Attribute("omitted") == "" && string(e.Data()) != body {
				t.Errorf("%s with %s: the event's body differs from the request's", test.body, settings)
			}
		}
	}
}
