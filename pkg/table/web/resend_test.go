/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/web"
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
	return newClient(t, newStore(x)).do(http.MethodPost, pathOf(x)+"/resend", form)
}

func TestResendSendsTheEditedRequest(t *testing.T) {
	modelURL, requests := startRecorder(t, `["new"]`)
	x := newExchange(1, "/v1/a%20b/it's[1-3]", `{"instances":[1]}`, `["old"]`)
	getExchange(t, x, "").assertContains(`href="` + pathOf(x) + `/resend"`)

	authorizationByKey := map[string]string{"": "", "secret": "Bearer secret", " Basic secret ": "Basic secret"}
	for apiKey, authorization := range authorizationByKey {
		p := resend(t, x, url.Values{"url": {modelURL}, "request": {"{\r\n2}"}, "api_key": {apiKey}})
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
			wantVerdict: "of the output changed",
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
			wantVerdict: "of the output changed",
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
	store := newStore(chat, management)

	tests := map[string]struct {
		exchange      *table.Exchange
		url           string
		allowLoopback bool
		wantText      string
	}{
		"not HTTP":        {chat, "file:///etc/hosts", true, "invalid model URL"},
		"own pod":         {chat, modelURL, false, "Service"},
		"management call": {management, modelURL, true, "management call"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			options := web.Options{Store: store, Replays: store, AllowLoopback: tc.allowLoopback}
			c := client{t: t, handler: web.New(options)}
			p := c.do(http.MethodPost, pathOf(tc.exchange)+"/resend", url.Values{"url": {tc.url}, "request": {"{}"}})
			p.assertStatus(http.StatusBadRequest)
			p.assertContains(tc.wantText)
			assertEqual(t, "requests to the model", len(requests), 0)
		})
	}

	for _, suffix := range []string{"", "/resend"} {
		p := getExchange(t, management, suffix)
		p.assertContains("Cannot be replayed: management call")
		p.assertLacks("/resend", "<form")
	}
}

func TestResendReportsAMissingResponse(t *testing.T) {
	modelURL := startModel(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	p := resend(t, newChat(1, "Why?", "So"), url.Values{"url": {modelURL}, "request": {"{}"}})
	p.assertStatus(http.StatusBadGateway)
	p.assertContains("no response from 127.0.0.1")
}

func TestCurlCommandRepeatsTheRequestInAShell(t *testing.T) {
	modelURL, requests := startRecorder(t, "{}")
	bodies := map[string]string{
		"JSON":               `{"instances":[1]}`,
		"quotes":             `it's '; touch owned; ' "$(touch owned)" \` + "`touch owned`",
		"file name":          "@/etc/passwd",
		"here document":      "a\n.\nEND\nb\n",
		"control characters": "a\x03\x1b[A\rb\x00c",
		"binary":             "\xff\xfe\x00",
		"large":              strings.Repeat("0123456789'", 30_000),
	}
	for name, body := range bodies {
		t.Run(name, func(t *testing.T) {
			x := newExchange(1, "/v1/a%20b/it's[1-3]", body, "")
			x.RequestType = "text/plain; charset=utf-8"
			store := newStore(x)
			store.models = []table.Model{{Namespace: x.Namespace, Source: x.Source, AgentURL: modelURL}}
			command := newClient(t, store).get(pathOf(x) + "/resend").find(curlPattern)

			shell := exec.CommandContext(t.Context(), "sh")
			shell.Dir = t.TempDir()
			shell.Stdin = strings.NewReader(command)
			if output, err := shell.CombinedOutput(); err != nil || len(requests) != 1 {
				t.Fatalf("got %d requests and error %v: %s\n%.300s", len(requests), err, output, command)
			}
			want := receivedRequest{Path: "/v1/a b/it's[1-3]", ContentType: x.RequestType, Body: body}
			assertEqual(t, "request", <-requests, want)
		})
	}
}

func TestModelURL(t *testing.T) {
	models := []table.Model{
		{Namespace: "dev", Source: "running", AgentURL: "http://localhost:8080"},
		{Namespace: "dev", Source: "stopped", ServerURLs: []string{"http://localhost:11434"}},
	}
	tests := []struct{ source, namespace, path, want string }{
		{"running", "dev", "/v1", "http://localhost:8080/v1"},
		{"running", "team-a", "/v1", "http://running.team-a.svc/v1"},
		{"stopped", "dev", "/v1", "http://stopped.dev.svc/v1"},
		{"http://localhost:9081/", "team-a", "", "http://my-model.team-a.svc"},
		// A sender cannot name a host outside the cluster.
		{"other", "example", "@other.example/", "http://other.example.svc"},
		{"other.example:80?", "team-a", "/v1", "http://my-model/v1"},
		{"my-model", "other.example#", "/v1", "http://my-model/v1"},
	}
	for _, tc := range tests {
		x := newExchange(1, tc.path, "", "")
		x.Source, x.Namespace = tc.source, tc.namespace
		store := newStore(x)
		store.models = models
		command := newClient(t, store).get(pathOf(x) + "/resend").find(curlPattern)
		assertEqual(t, "command", command, "curl '"+tc.want+"' -H 'Content-Type: application/json'")
	}
}
