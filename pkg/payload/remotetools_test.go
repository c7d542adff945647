/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

func redactCredentials(body string) string {
	redactor, _ := redaction.New(redaction.Labels{})
	return redactor.Text(body)
}

// The shapes come from the SDKs openai 3.76.1, anthropic 2.25.0 and google-genai 3.12.0.
func TestMCPServerIsFoundAnywhere(t *testing.T) {
	definitions := map[string]string{
		"OpenAI":       `"tools":[{"authorization":"KEYS","headers":{"A":"KEYS","B":"KEYS"},"server_label":"s","type":"mcp"}]`,
		"no key":       `"tools":[{"type":"mcp","server_url":"litellm_proxy"}]`,
		"no list":      `"tool":{"type": "mcp", "authorization": "KEYS"}`,
		"no type":      `"tools":[{"server_label":"s","authorization":"KEYS"}]`,
		"escapes":      `"tool":{"type":"m\u0063p","\u0061uthorization":"KEYS"}`,
		"agent":        `"tools":[{"type":"mcp","transport":{"type":"http","authorization":"KEYS","headers":{"A":"KEYS"}}}]`,
		"stdio":        `"tools":[{"type":"mcp","transport":{"type":"stdio","command":"c","env":{"A":"KEYS"}}}]`,
		"found twice":  `"tools":[{"type":"mcp","transport":{"type":"mcp","authorization":"KEYS"}}]`,
		"Anthropic":    `"mcp_servers":[{"type":"url","name":"s","url":"u","authorization_token":"KEYS"}]`,
		"Gemini":       `"tools":[{"mcpServers":[{"name":"s","streamableHttpTransport":{"headers":{"A":"KEYS"}}}]}]`,
		"snake case":   `"tools":[{"mcp_servers":[{"streamable_http_transport":{"url":"u","headers":{"A":"KEYS"}}}]}]`,
		"LM Studio":    `"integrations":[{"type":"ephemeral_mcp","server_url":"u","headers":{"Private-Token":"KEYS"}}]`,
		"Interactions": `"tools":[{"type":"mcp_server","url":"u","headers":{"A":"KEYS"}}]`,
	}
	places := []struct {
		path, body string
		isRequest  bool
	}{
		{"/v1/chat/completions", `{"model":"m",DEFINITION}`, true},
		{"/v1/responses", `{"input":[{"type":"additional_tools",DEFINITION}]}`, true},
		{"/v1/responses", `{"type":"response.create","input":[{"type":"tool_search_output",DEFINITION}]}`, true},
		{"/v1/realtime/client_secrets", `{"session":{DEFINITION}}`, true},
		{"/v1/messages/batches", `{"requests":[{"params":{DEFINITION}}]}`, true},
		{"/v1/models/m:predict", `{"instances":[{DEFINITION}]}`, true},
		{"stream", "data: {}\n\nevent: e\ndata: {\"item\":{DEFINITION}}\n\n", false},
		{"JSON lines", "{}\n{\"body\":{DEFINITION}}\n", false},
		{"validation error", `{"detail":[{"input":[{DEFINITION}]}]}`, false},
		{"form", "--b\r\nContent-Disposition: form-data; name=\"session\"\r\n\r\n{DEFINITION}\r\n--b--\r\n", false},
	}
	for name, definition := range definitions {
		for _, place := range places {
			body := strings.Replace(place.body, "DEFINITION", definition, 1)
			if got, want := redactCredentials(body), strings.ReplaceAll(body, "KEYS", "***"); got != want {
				t.Errorf("%s in %s: got %s, want %s", name, place.path, got, want)
			}
			blocker := replayable.FindBlocker(payload.ForPath(place.path), textBody(body))
			if place.isRequest && blocker != replayable.AgentCall {
				t.Errorf("%s in %s: got blocker %q, want %q", name, place.path, blocker, replayable.AgentCall)
			}
			for end := range len(body) {
				if got := redactCredentials(body[:end]); strings.Contains(got, `"K`) {
					t.Errorf("%s in %s: truncated to %s", name, place.path, got)
				}
			}
		}
	}
}

func TestEscapedNamesOfSecrets(t *testing.T) {
	for _, body := range []string{
		`{"a":{"\u0041PI_KEY":"SECRET"}}`,
		`{"a":{"api_ke\u0079":"SECRET"}}`,
		`{"a":{"` + strings.Repeat("long", 50) + `\u00e9_api\u005fkey":"SECRET"}}`,
		`{"a":{"x\u002dapi\u002dkey":"SECRET"}}`,
		`{"time":"1:2:3","a":{"Password"` + " \n\t:\r\n " + `"SECRET"}}`,
		`{"a":{"path":"C:\\","api_key":"SECRET"}}`,
		`{"a":{"text":"\u003c \"api_key\":\"quoted\""}}`,
	} {
		if got, want := redactCredentials(body), strings.ReplaceAll(body, "SECRET", "***"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestOtherObjectsAreNoMCPServer(t *testing.T) {
	for _, body := range []string{
		`{"instances":[{"type":"mcp","angle":4}]}`,
		`{"instances":[{"authorization":"granted","headers":{"From":"a"}}]}`,
		`{"mcp_servers":[]}`,
		`{"tools":[{"type":"function","name":"a","headers":null}]}`,
		`{"input":[{"type":"mcp_call","server_label":"s","arguments":"{}"}]}`,
		`{"tools":[{"name":"mcp__a","input_schema":{"properties":{"headers":{"type":"object"},` +
			`"authorization":{"type":"string"},"mcp_servers":{"type":"array"},"tools":{"type":"array"}}}}]}`,
		`{"tools":[{"name":"a","input_schema":{"properties":{"mcp_servers":{"$ref":"#/$defs/a"}}}}]}`,
		`{"input":[{"type":"additional_tools","tools":[{"container":{"network_policy":` +
			`{"domain_secrets":[{"name":"A","value":"KEYS"}]}}}]}]}`,
	} {
		if got, want := redactCredentials(body), strings.ReplaceAll(body, "KEYS", "***"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if blocker := replayable.FindBlocker(payload.ForPath("/v1/responses"), textBody(body)); blocker != replayable.Safe {
			t.Errorf("%s: got blocker %q", body, blocker)
		}
	}
}

func TestSecretNamesInAnySpelling(t *testing.T) {
	const kept = `"accessKey":"aaaa","eos_token":"bbbb","prompt_cache_key":"cccc","api_key":1,"api_key_id":"dddd",` +
		`"invalid_token":"ffff","password_hint":"gggg","max_tokens":"7","tokenizer":"h",` +
		`"tools":[{"parameters":{"default":{"apiKey":"eeee"}}}]`
	for _, name := range []string{
		"apiKey", "x-api-key", "OPENAI_API_KEY", "accessToken", "db.connection.string", "SecretAccessKey",
		"aws_session_token", "vertexCredentials", "password", "ssl_keyfile_password", "refreshToken", "client_secret",
		"CLIENT-SECRET", "private_key", "id_token", "idToken",
	} {
		prefix := `{` + kept + `,"a":[{"` + name + `":`
		if got, want := redactCredentials(prefix+`"made-up"}]}`), prefix+`"***"}]}`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCredentialsInURLEncodedForms(t *testing.T) {
	for _, body := range []string{
		"grant_type=password&username=ada&password=SECRET&client_secret=SECRET\n",
		"user%5BPass%77ord%5D=SECRET&password=&q=password",
		"q=what+is+a+password",
		"My password=weak is too short",
	} {
		if got, want := redactCredentials(body), strings.ReplaceAll(body, "SECRET", "***"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// findCredentials returns the spans of a body that the default masking replaces.
func findCredentials(data []byte) (spans []payload.Span) {
	parts := strings.Split(redactCredentials(string(data)), `"***"`)
	position := len(parts[0])
	for _, part := range parts[1:] {
		end := position + len(gjson.ParseBytes(data[position:]).Raw)
		if raw := string(data[position:]); raw[0] == '{' || raw[0] == '[' {
			var scanner jsonview.ValueScanner
			size, _ := scanner.Scan(raw)
			end = position + size
		}
		spans = append(spans, payload.Span{Start: position, End: end})
		position = end + len(part)
	}
	return spans
}
