/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"cmp"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const curlPattern = `<pre id="curl"[^>]*>(.*?)</pre>`

// startModel returns the URL of a model server.
func startModel(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

type receivedRequest struct {
	Path, ContentType, Authorization, Body string
}

// startRecorder returns the URL of a model server that responds with a fixed body, and the requests that it receives.
func startRecorder(t *testing.T, response string) (string, <-chan receivedRequest) {
	requests := make(chan receivedRequest, 10)
	return startModel(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		contentType, authorization := r.Header.Get("Content-Type"), r.Header.Get("Authorization")
		requests <- receivedRequest{r.URL.Path, contentType, authorization, string(body)}
		_, _ = io.WriteString(w, response)
	}), requests
}

func resend(t *testing.T, x *table.Exchange, form url.Values) page {
	return newClient(t, newStore(x)).submit(pathOf(x)+"/resend", form)
}

func TestResendSendsTheEditedRequest(t *testing.T) {
	modelURL, requests := startRecorder(t, `["new"]`)
	x := newExchange(1, "/v1/a%20b/it's[1-3]", `{"instances":[1]}`, `["old"]`)
	getExchange(t, x, "").assertContains(`href="` + pathOf(x) + `/resend"`)

	authorizationByKey := map[string]string{"": "", "secret": "Bearer secret", " Basic secret ": "Basic secret"}
	for apiKey, authorization := range authorizationByKey {
		form := url.Values{"url": {modelURL}, "request": {"{\r\n2}"}, "api_key": {apiKey}, "allowed_path": {x.Path}}
		form.Set("any_text", "on")
		p := resend(t, x, form)
		p.assertStatus(http.StatusOK)
		p.assertContains("old", "new", "</html>")
		p.assertLacks("secret")
		want := receivedRequest{"/v1/a b/it's[1-3]", "application/json", authorization, "{\n2}"}
		assertEqual(t, "request", <-requests, want)
	}
}

func TestResendMarksDifferences(t *testing.T) {
	const stream = `data: {"choices":[{"delta":{"content":"It is gr"}}]}` + "\n\n" +
		`data: {"choices":[{"delta":{"content":"ey, today."}}]}` + "\n\ndata: [DONE]\n\n"
	tests := map[string]struct {
		recorded          *table.Exchange
		request, response string
		wantTexts         []string
		wantVerdict       string
	}{
		"chat": {
			recorded: newChat(1, "Why?", "It is blue, today."),
			request:  chatRequest("Why not?"),
			response: stream,
			wantTexts: []string{
				"Why<ins> not</ins>?",
				"It is <del>blue</del>, today.",
				"It is <ins>grey</ins>, today.",
			},
			wantVerdict: "The wording changed",
		},
		"prediction": {
			recorded: newExchange(1, "/v1/models/m:predict", `{"instances":[1]}`, `{"predictions":[0.25,0.5]}`),
			request:  `{"instances":[1]}`,
			response: `{"predictions":[0.25,0.75]}`,
			wantTexts: []string{
				"{\n  \"instances\": [1]\n}",
				"{\n  \"predictions\": [0.25, <del>0.5</del>]\n}",
				"{\n  \"predictions\": [0.25, <ins>0.75</ins>]\n}",
			},
			wantVerdict: "A number changed",
		},
		"same": {
			recorded:    newChat(1, "Why?", "So"),
			request:     chatRequest("Why?"),
			response:    chatResponse("So"),
			wantTexts:   []string{"Why?", "So", "So"},
			wantVerdict: "The output is the same",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			modelURL, _ := startRecorder(t, tc.response)
			p := resend(t, tc.recorded, url.Values{"url": {modelURL}, "request": {tc.request}})
			assertEqual(t, "texts", p.findAll(`<div class="[^"]*plain"[^>]*>(.*?)</div>`), tc.wantTexts)
			p.assertContains(tc.wantVerdict)
		})
	}
}

func TestResendIsRefused(t *testing.T) {
	modelURL, requests := startRecorder(t, "{}")
	chat := newChat(1, "Why?", "So")
	management := newExchange(2, "/api/copy", `{"source":"a","destination":"b"}`, `{}`)
	refused := newChat(3, "Why?", "So")
	refused.Status = http.StatusUnauthorized
	store := newStore(chat, management, refused)

	tests := map[string]struct {
		exchange      *table.Exchange
		url           string
		allowLoopback bool
		wantText      string
	}{
		"not HTTP":        {chat, "file:///etc/hosts", true, "invalid model URL"},
		"own pod":         {chat, modelURL, false, "Service"},
		"management call": {management, modelURL, true, "not a known inference path"},
		"refused":         {refused, modelURL, true, "refused with 401"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			options := web.Options{Store: store, Replays: store.replays, AllowLoopback: tc.allowLoopback}
			c := client{t: t, handler: web.New(options)}
			p := c.do(http.MethodPost, pathOf(tc.exchange)+"/resend", url.Values{"url": {tc.url}, "request": {"{}"}})
			p.assertStatus(http.StatusBadRequest)
			p.assertContains(tc.wantText)
			assertEqual(t, "requests to the model", len(requests), 0)
		})
	}

	for _, suffix := range []string{"", "/resend"} {
		p := getExchange(t, refused, suffix)
		p.assertContains("Cannot be replayed: refused with 401")
		p.assertLacks("/resend", `<form class="resend"`)
	}
}

func TestUnknownPathsAreSentOnlyIfSelected(t *testing.T) {
	const checkboxPattern = `name="allowed_path" type="checkbox" value="([^"]*)">`
	modelURL, requests := startRecorder(t, "{}")
	chat, own := newChat(1, "Why?", "So"), newExchange(2, "/predict", "{}", "{}")
	c := newClient(t, newStore(chat, own, newExchange(3, "/pause", "{}", "{}"), newExchange(4, "/../a", "{}", "{}")))

	c.get(pathOf(chat) + "/resend").assertLacks("allowed_path")
	assertEqual(t, "paths of one", c.get(pathOf(own)+"/resend").findAll(checkboxPattern), []string{"/predict"})
	assertEqual(t, "paths of all", c.get("/compare").findAll(checkboxPattern), []string{"/pause", "/predict"})

	c.submit("/compare", url.Values{"url": {modelURL}, "allowed_path": {"/predict", "/../a"}})
	var paths []string
	for range len(requests) {
		paths = append(paths, (<-requests).Path)
	}
	assertEqual(t, "sent paths", paths, []string{chatPath, "/predict"})
}

func TestResendReportsAMissingResponse(t *testing.T) {
	modelURL := startModel(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	p := resend(t, newChat(1, "Why?", "So"), url.Values{"url": {modelURL}, "request": {"{}"}})
	p.assertStatus(http.StatusBadGateway)
	p.assertContains("no response from 127.0.0.1")
}

// wireRequest is all that a server can tell about a request.
type wireRequest struct {
	Method, Target, Host string
	Header               http.Header
	Body                 string
}

// browserText returns what a browser submits for a text area with this content.
func browserText(content string) string {
	return strings.NewReplacer("\r\n", "\r\n", "\r", "\r\n", "\n", "\r\n", "\x00", "\uFFFD").Replace(content)
}

func TestFormAndCurlSendWhatReplaySends(t *testing.T) {
	const multipart = "--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\none\ntwo\r\n--b--\r\n"
	const tensorHeader = `{"inputs":[{"name":"x","shape":[4],"datatype":"UINT8","parameters":{"binary_data_size":4}}]}`
	tests := map[string]struct {
		path, query, contentType, body string
		jsonBytes                      *int64
	}{
		"compact JSON":       {body: `{"instances":[1,2],"a":{"b":"\u00e9<"}}`},
		"JSON with CRLF":     {body: "{\r\n\"a\": 1\r\n}\r\n"},
		"CRLF":               {contentType: "text/csv", body: "a,b\r\n1,2\r\n"},
		"LF":                 {contentType: "text/csv", body: "\na,b\n1,2\n"},
		"CR":                 {contentType: "text/csv", body: "a\rb"},
		"multipart":          {contentType: "multipart/form-data; boundary=b", body: multipart},
		"binary tensors":     {body: tensorHeader + "\x00\xff\r\n", jsonBytes: new(int64(len(tensorHeader)))},
		"tensors like text":  {body: tensorHeader + "abcd", jsonBytes: new(int64(len(tensorHeader)))},
		"NUL":                {contentType: "text/plain", body: "a\x00b"},
		"control characters": {contentType: "text/plain", body: "a\x03\x1b[A\u0085b"},
		"quotes":             {contentType: `text/plain; a="it's"`, body: `it's '; false; ' "$(false)" \` + "`false`"},
		"file name":          {body: "@body"},
		"here document":      {body: "a\n.\nEND\nb\n"},
		"query":              {query: "alt=sse&a=%20b+c&d='$HOME'", body: "{}"},
		"pattern in a query": {query: "a[1-3]={b,c}", body: "{}"},
		"unusual path":       {path: "/v1/.a/a%2Fb//it's[1-3]é\u0085", body: "{}"},
		"POST without body":  {},
		"above one argument": {body: strings.Repeat("0123456789'", 15_000)},
		"above one page":     {body: strings.Repeat("0123456789\r\n", 100_000)},
	}

	var mu sync.Mutex
	var requests []wireRequest
	modelURL := startModel(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Header.Del("Connection")   // Only a replay asks to close it, and it is no part of the request.
		r.Header.Del("X-Request-Id") // It is new each time.
		mu.Lock()
		defer mu.Unlock()
		requests = append(requests, wireRequest{r.Method, r.RequestURI, r.Host, r.Header, string(body)})
	})
	received := func(t *testing.T) wireRequest {
		t.Helper()
		mu.Lock()
		defer mu.Unlock()
		taken := requests
		requests = nil
		if len(taken) != 1 {
			t.Fatalf("the server has received %d requests, want 1", len(taken))
		}
		return taken[0]
	}
	// The recorded paths have /v1 too.
	base, err := url.Parse(modelURL + "/v1")
	if err != nil {
		t.Fatal(err)
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			x := newExchange(1, cmp.Or(tc.path, "/v1/predict"), tc.body, "")
			x.Query, x.RequestType = tc.query, tc.contentType
			x.RequestJSONBytes = tc.jsonBytes
			x.SetRequestBody([]byte(tc.body))
			store := newStore(x)
			store.models = []table.Model{{Namespace: x.Namespace, Source: x.Source, AgentURL: base.String()}}
			c := newClient(t, store)

			replayer := replay.New(replay.Options{Target: replay.Endpoint{URL: base}})
			replayer.Send(t.Context(), x)
			want := received(t)
			assertEqual(t, "body of the replay", want.Body, tc.body)
			assertEqual(t, "target of the replay", want.Target, strings.TrimSuffix(x.Path+"?"+x.Query, "?"))
			assertEqual(t, "tensor header", want.Header["Inference-Header-Content-Length"] != nil, tc.jsonBytes != nil)

			p := c.get(pathOf(x) + "/resend")
			form := url.Values{"url": {p.find(`name="url"[^>]*value="([^"]*)"`)}, "allowed_path": {x.Path}}
			for _, content := range p.findAll(`<textarea[^>]*>\n(.*?)</textarea>`) {
				form.Set("request", browserText(content))
			}
			c.do(http.MethodPost, pathOf(x)+"/resend", form).assertStatus(http.StatusSeeOther)
			assertEqual(t, "request of the form", received(t), want)

			shell := exec.CommandContext(t.Context(), "sh")
			shell.Dir = t.TempDir()
			shell.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + shell.Dir}
			if download := p.find(`href="([^"]*)">download the request`); download != "" {
				if err := os.WriteFile(filepath.Join(shell.Dir, p.find(`</a> as <code>(.*?)<`)), []byte(c.get(download).body), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			command := p.find(curlPattern)
			if strings.ContainsFunc(command, func(r rune) bool { return unicode.IsControl(r) && r != '\n' }) {
				t.Errorf("the command has a control character: %.300q", command)
			}
			shell.Stdin = strings.NewReader(command)
			if output, err := shell.CombinedOutput(); err != nil {
				t.Fatalf("%.300s\n%v: %s", command, err, output)
			}
			assertEqual(t, "request of curl", received(t), want)
		})
	}
}

func TestEditKeepsTheLineBreaks(t *testing.T) {
	modelURL, requests := startRecorder(t, "{}")
	for recorded, want := range map[string]string{"a\r\nb": "a\r\nc", "a\nb": "a\nc"} {
		resend(t, newExchange(1, "/invocations", recorded, "{}"), url.Values{"url": {modelURL}, "request": {"a\r\nc"}}).
			assertContains("The request was edited")
		assertEqual(t, "body", (<-requests).Body, want)
	}
}

func TestToolCallsAreComparedByTheirArguments(t *testing.T) {
	response := func(calls ...string) string {
		for i, call := range calls {
			name, arguments, _ := strings.Cut(call, " ")
			calls[i] = `{"function":{"name":"` + name + `","arguments":` + quoteJSON(arguments) + `}}`
		}
		return `{"choices":[{"message":{"tool_calls":[` + strings.Join(calls, ",") + `]}}]}`
	}
	const request = `{"model":"a","messages":[{"role":"user","content":"Refund it"},` +
		`{"role":"assistant","tool_calls":[{"id":"1","function":{"name":"price","arguments":"{}"}}]},` +
		`{"role":"tool","tool_call_id":"1","content":"4990 cents"}]}`
	x := newExchange(1, chatPath, request,
		response(`refund {"order":"7","amount":499.0}`, `log {"n":1}`, `log {"n":2}`, `email {"to":"x"}`))
	modelURL, requests := startRecorder(t,
		response(`log {"n":2}`, `log {"n":1}`, `refund {"amount":49.9,"order":"7"}`, `call {broken`))

	p := resend(t, x, url.Values{"url": {modelURL}, "model": {"b"}})
	assertEqual(t, "body", (<-requests).Body, strings.Replace(request, `"a"`, `"b"`, 1))
	p.assertContains("→ b: 1 of 1 changed", "A tool call changed.", "<dt>Result</dt><dd>4990 cents</dd>")
	assertEqual(t, "deleted", p.findAll(`<del>(.*?)</del>`), []string{"499.0", "email", `"x"`})
	assertEqual(t, "inserted", p.findAll(`<ins>(.*?)</ins>`), []string{"49.9", "call", "{broken"})
}

func TestModelURL(t *testing.T) {
	models := []table.Model{
		{Namespace: "dev", Source: "running", AgentURL: "http://localhost:8080"},
		{Namespace: "dev", Source: "known", AgentURL: "http://localhost:8081", ServerURLs: []string{"http://[::1]:8000"}},
		{Namespace: "dev", Source: "stopped", ServerURLs: []string{"http://localhost:11434"}},
	}
	tests := []struct{ source, namespace, path, want string }{
		{"running", "dev", "/v1", "http://localhost:8080/v1"},
		{"running", "team-a", "/v1", "http://running.team-a.svc/v1"},
		{"known", "dev", "/v1", "http://[::1]:8000/v1"},
		{"stopped", "dev", "/v1", "http://stopped.dev.svc/v1"},
		{"http://localhost:9081/", "team-a", "", "http://my-model.team-a.svc/"},
		// A sender cannot name a host outside the cluster.
		{"other", "example", "@other.example/", "http://other.example.svc/"},
		{"other.example:80?", "team-a", "/v1", "http://my-model/v1"},
		{"my-model", "other.example#", "/v1", "http://my-model/v1"},
	}
	for _, tc := range tests {
		x := newExchange(1, tc.path, "", "")
		x.Source, x.Namespace = tc.source, tc.namespace
		store := newStore(x)
		store.models = models
		command := newClient(t, store).get(pathOf(x) + "/resend").find(curlPattern)
		const headers = "-H 'Accept:' -H 'Content-Length: 0' -H 'User-Agent:' -H 'X-Sidenote-Derived-From: id/0001'"
		assertEqual(t, "command", command, "curl '"+tc.want+"' -X 'POST' "+headers)
	}
}

func TestEditorShowsEscapedLetters(t *testing.T) {
	// Only visible characters lose their escapes. A text about an escape, as in \\u6ce8, must keep its meaning.
	const kept = `\\u6ce8 \u0022 \u202e \ud83d `
	x := newExchange(1, chatPath, `{"messages":[{"role":"user","content":"\u6ce8\u6587 \ud83d\ude00 `+kept+`"}]}`, "")
	shown := newClient(t, newStore(x)).get(pathOf(x) + "/resend").find(`<textarea[^>]*>\n(.*?)</textarea>`)
	if !strings.Contains(shown, `"注文 😀 `+kept+`"`) {
		t.Errorf("got the text %s", shown)
	}

	modelURL, requests := startRecorder(t, chatResponse("So"))
	resend(t, x, url.Values{"url": {modelURL}, "request": {shown}})
	assertEqual(t, "unedited request", (<-requests).Body, x.Request)
}
