/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestScannerFindsTheClaimsOfTheWholeBody(t *testing.T) {
	const editPath = "/v1/images/edits"
	text, longID := strings.Repeat("a b ", 5000), strings.Repeat("u", 1000)
	chat := `{"messages":[{"role":"user","content":"` + text + `"}],"model":"m",`
	part := func(name, value string) string {
		return "--b\r\nContent-Disposition: form-data; name=" + name + "\r\n\r\n" + value + "\r\n"
	}
	structuredUser := func(fields string) string { return `"metadata":{"user_id":` + strconv.Quote("{"+fields+"}") + `}}` }
	form := part("prompt", text) + part("model", "m")
	for name, test := range map[string]struct{ path, body, want string }{
		"user":           {chatPath, chat + `"safety_identifier":"bob","user":"ada"}`, "m/ada/"},
		"unknown path":   {"/invocations", chat + `"user":"ada"}`, "m/ada/"},
		"long user":      {"/v1/messages", chat + `"metadata":{"user_id":"` + longID + `"}}`, "m/" + longID + "/"},
		"account":        {"/v1/messages", chat + structuredUser(`"device_id":"d","account_uuid":"a","session_id":"s"`), "m/a/"},
		"device":         {"/v1/messages", chat + structuredUser(`"device_id":"d","account_uuid":"","session_id":"s"`), "m/d/"},
		"only a session": {"/v1/messages", chat + structuredUser(`"session_id":"s"`), "m//"},
		"via a gateway":  {chatPath, chat + `"user":"{\"device_id\":\"d\",\"session_id\":\"s\"}"}`, "m/d/"},
		"Letta's nobody": {chatPath, chat + `"user":"user-00000000-0000-4000-8000-000000000000"}`, "m//"},
		"number":         {chatPath, chat + `"user": 12345678901234567890 }`, "m/12345678901234567890/"},
		"float":          {"/v1/messages", chat + `"metadata":{"user_id":12.0}}`, "m/12/"},
		"exponent":       {chatPath, chat + `"user":1.2345678E7}`, "m/12345678/"},
		"beyond a float": {chatPath, chat + `"user":9007199254740993}`, "m/9007199254740993/"},
		"fraction":       {chatPath, chat + `"user":12.5}`, "m/12.5/"},
		"number, string": {chatPath, chat + `"user":1,"safety_identifier":"bob"}`, "m/bob/"},
		"boolean":        {chatPath, chat + `"user":true}`, "m//"},
		"many zeros":     {chatPath, chat + `"user":"user-00000000"}`, "m/user-00000000/"},
		"other object":   {"/v1/messages", chat + structuredUser(`"device_id":"d"`), `m/{"device_id":"d"}/`},
		"too long":       {chatPath, chat + `"user":"` + text + `","safety_identifier":"bob"}`, "m/bob/"},
		"unknown API":    {"/predict", `{"user":"ada"}`, "//"},
		"A2A":            {"/message:send", `{"message":{"parts":[{"text":"` + text + `"}],"contextId":"c"}}`, "//c"},
		"form":           {editPath, form + part("user", "ada") + part("image; filename=a", text) + "--b--", "m/ada/"},
		"file":           {editPath, form + part("user; filename=a", "ada") + "--b--", "m//"},
		"truncated form": {editPath, form + strings.TrimSpace(part("user", "ad")), "m//"},
	} {
		body := textBody(test.body)
		whole := contents.Request(payload.Detect(payload.Request{Path: test.path, Body: body}), body)
		if got := whole.RequestModel + "/" + whole.User + "/" + whole.Session; got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
		for _, size := range []int{1, 7, 2047, 1 << 20} {
			scanner := payload.ForPath(test.path).NewRequestScanner("")
			for chunk := range slices.Chunk(body.Data, size) {
				scanner.Write(chunk)
			}
			metadata, claims := scanner.Result()
			if got := metadata.RequestModel + "/" + claims.User.Value + "/" + claims.Session.Value; got != test.want {
				t.Errorf("%s in chunks of %d: got %q, want %q", name, size, got, test.want)
			}
		}
	}
}

func TestTruncatedUserIsNoClaim(t *testing.T) {
	for _, body := range []string{`{"user":"ad`, `{"user":12`, `{"metadata":{"user_id":12`, `{"metadata":{"user_id":"ad`} {
		if got := payload.ForPath(chatPath).RequestClaims(textBody(body)); got != (payload.Claims{}) {
			t.Errorf("%s: got %+v", body, got)
		}
	}
}
