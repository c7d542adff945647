/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page_test

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

// open adds an exchange to a new table, and returns the address of its page and its text.
func open(t *testing.T, path, request, contentType, response string) (address, text string) {
	t.Helper()
	server, to := serve(t, nil)
	for _, e := range []*cloudevents.Event{
		event("request", nil, "application/json", []byte(request)),
		event("response", map[string]string{"statuscode": "200"}, cmp.Or(contentType, "application/json"), []byte(response)),
	} {
		e.SetSubject(path)
		if err := to.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	_, list := get(t, server.URL, nil)
	address = server.URL + html.UnescapeString(regexp.MustCompile(`href="(/exchange/[^"]+)"`).FindStringSubmatch(list)[1])
	_, text = get(t, address, nil)
	return address, text
}

// TestAnswersAreRendered as Markdown. Nothing in them is obeyed, and nothing that was written vanishes.
func TestAnswersAreRendered(t *testing.T) {
	for name, test := range map[string]struct{ answer, want, never string }{
		"code":                   {"```go\nx := \"<b>\"\n```", "x := &quot;&lt;b&gt;&quot;\n</code></pre>", ""},
		"a table":                {"|a|b|\n|-|-|\n|1|2|", "<td>1</td>", ""},
		"a table that grows":     {strings.Repeat("|a", 100) + "|\n" + strings.Repeat("|-", 100) + "|\n" + strings.Repeat("b\n", 500), "<br>", "<td>"},
		"a heading":              {"# One", "<h3>One</h3>", "<h1>One"},
		"HTML":                   {"a\n\n<div class=x>\n**b**\n</div>", "&lt;div class=x&gt;", "<div class=x>"},
		"HTML within":            {"a <i>b</i> c", "a &lt;i&gt;b&lt;/i&gt; c", "<i>"},
		"a link":                 {"[a](https://example.com/b)", "https://example.com/b", `href="https://example.com`},
		"an image":               {"![a](https://example.com/b)", "https://example.com/b", "<img"},
		"the address of a link":  {"[a]: https://example.com/b", "https://example.com/b", `href="https://example.com`},
		"a call of a tool":       {`search({"a":{"b_c_":"*d*"}})`, `&quot;b_c_&quot;: &quot;*d*&quot;`, "<em>"},
		"JSON":                   {`{"a":[1,2],"b":"*c* *d*"}`, "&quot;a&quot;: [1, 2],\n", "<em>"},
		"a text that is no JSON": {"[1] is *the* source", "<em>the</em>", ""},
	} {
		t.Run(name, func(t *testing.T) {
			response, _ := json.Marshal(map[string]any{"choices": []any{map[string]any{"message": map[string]any{"content": test.answer}}}})
			_, page := open(t, "/v1/chat/completions", `{"messages":[{"role":"user","content":"Why?"}]}`, "application/json", string(response))
			rendered := regexp.MustCompile(`(?s)<div class="markdown">.*?</section>`).FindAllString(page, -1)[1]
			if !strings.Contains(rendered, test.want) || test.never != "" && strings.Contains(rendered, test.never) {
				t.Errorf("%s", rendered)
			}
		})
	}
}

// TestImagesAreShown, however an API has them, and none is loaded from elsewhere.
func TestImagesAreShown(t *testing.T) {
	const png = "\x89PNG\r\n\x1a\n and some bytes ???>>>"
	encoded := base64.StdEncoding.EncodeToString([]byte(png))
	chat := func(content string) string { return `{"messages":[{"role":"user","content":[` + content + `]}]}` }
	for name, test := range map[string]struct {
		path, request, contentType, response string
		images                               int
	}{
		"OpenAI's chat":      {"/v1/chat/completions", chat(`{"type":"image_url","image_url":{"url":"data:image/png;base64,` + encoded + `"}}`), "", "{}", 1},
		"OpenAI's responses": {"/v1/responses", `{"input":[{"role":"user","content":[{"type":"input_image","image_url":"data:image/png;base64,` + encoded + `"}]}]}`, "", "{}", 1},
		"escaped slashes":    {"/v1/chat/completions", chat(`{"type":"image_url","image_url":{"url":"data:image\/png;base64,` + strings.ReplaceAll(encoded, "/", `\/`) + `"}}`), "", "{}", 1},
		"Anthropic":          {"/v1/messages", chat(`{"type":"image","source":{"type":"base64","media_type":"image/png","data":"` + encoded + `"}}`), "", "{}", 1},
		"Ollama":             {"/api/chat", `{"messages":[{"role":"user","content":"Why?","images":["` + encoded + `","` + encoded + `"]}]}`, "", "{}", 2},
		"a generated one":    {"/v1/images/generations", `{"prompt":"a"}`, "", `{"data":[{"b64_json":"` + encoded + `"}]}`, 1},
		"a body":             {"/v1/draw", `{}`, "image/png", png, 1},
		"a drawing":          {"/v1/chat/completions", chat(`{"type":"image_url","image_url":{"url":"data:image/svg+xml;base64,` + base64.StdEncoding.EncodeToString([]byte("<svg/>")) + `"}}`), "", "{}", 0},
		"from elsewhere":     {"/v1/chat/completions", chat(`{"type":"image_url","image_url":{"url":"https://example.com/a.png"}}`), "", "{}", 0},
		"very many":          {"/api/chat", `{"messages":[{"role":"user","images":["` + strings.Repeat(encoded+`","`, 200) + `"]}]}`, "", "{}", 12},
	} {
		t.Run(name, func(t *testing.T) {
			address, page := open(t, test.path, test.request, test.contentType, test.response)
			images := regexp.MustCompile(`<img src="([^"]+)"`).FindAllStringSubmatch(page, -1)
			if len(images) != test.images {
				t.Errorf("%d images: %s", len(images), page)
			}
			for _, image := range images {
				status, body := get(t, address[:strings.Index(address, "/exchange")]+html.UnescapeString(image[1]), nil)
				if status != http.StatusOK || body != png {
					t.Errorf("%s: %d %q", image[1], status, body)
				}
			}
			if name == "from elsewhere" && !strings.Contains(page, "https://example.com/a.png") {
				t.Error("the page doesn't tell the address")
			}
		})
	}
}

// TestDifferencesAreMarked word by word, also in the question, and in predictions.
func TestDifferencesAreMarked(t *testing.T) {
	for name, test := range map[string]struct{ path, request, before, changed, now, want string }{
		"an answer": {
			"/v1/chat/completions", `{"messages":[{"role":"user","content":"Why?"}]}`, `{"choices":[{"message":{"content":"It is blue, today."}}]}`,
			`{"messages":[{"role":"user","content":"Why not?"}]}`, "data: {\"choices\":[{\"delta\":{\"content\":\"It is gr\"}}]}\n\ndata: {\"choices\":[{\"delta\":{\"content\":\"ey, today.\"}}]}\n\ndata: [DONE]\n\n",
			"Why<ins> not</ins>? It is <del>blue</del>, today. It is <ins>grey</ins>, today.",
		},
		"a prediction": {
			"/v1/models/m:predict", `{"instances":[1]}`, `{"predictions":[0.25,0.5]}`, `{"instances":[1]}`, `{"predictions":[0.25,0.75]}`,
			`{ "instances": [1] } { "predictions": [0.25, <del>0.5</del>] } { "predictions": [0.25, <ins>0.75</ins>] }`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, test.now) }))
			defer model.Close()
			address, _ := open(t, test.path, test.request, "", test.before)
			_, page := get(t, address+"/again", func(r *http.Request) {
				r.Method, r.Body = http.MethodPost, io.NopCloser(strings.NewReader(url.Values{"to": {model.URL}, "request": {test.changed}}.Encode()))
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			})
			var texts []string
			for _, text := range regexp.MustCompile(`(?s)<div class="[^"]*plain"[^>]*>(.*?)</div>`).FindAllStringSubmatch(page, -1) {
				texts = append(texts, strings.Fields(html.UnescapeString(text[1]))...)
			}
			if got := strings.Join(texts, " "); got != test.want {
				t.Errorf("%s", got)
			}
		})
	}
}

// TestAKeyIsSentAndNotShown when somebody sends a request again.
func TestAKeyIsSentAndNotShown(t *testing.T) {
	got := ""
	model := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.Header.Get("Authorization") }))
	defer model.Close()
	address, _ := open(t, "/v1/chat/completions", `{"messages":[{"role":"user","content":"Why?"}]}`, "", "{}")
	for key, want := range map[string]string{"": "", "secret": "Bearer secret", " Basic secret ": "Basic secret"} {
		status, page := get(t, address+"/again", func(r *http.Request) {
			r.Method, r.Body = http.MethodPost, io.NopCloser(strings.NewReader(url.Values{"to": {model.URL}, "request": {"{}"}, "key": {key}}.Encode()))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		})
		if status != http.StatusOK || got != want || strings.Contains(page, "secret") {
			t.Errorf("%q: status %d, the model got %q: %s", key, status, got, page)
		}
	}
}

// TestEverythingSaidIsShown: how the model came to its answer, and what came before.
func TestEverythingSaidIsShown(t *testing.T) {
	_, page := open(t, "/v1/chat/completions", `{"tools":[{"type":"function","function":{"name":"look"}}],"top_k":7,"messages":[{"role":"system","content":"Be brief"},{"role":"user","content":"Where?"},
		{"role":"assistant","tool_calls":[{"id":"1","function":{"name":"look","arguments":"{}"}}]},{"role":"tool","tool_call_id":"1","content":"Nothing found"}]}`,
		"", `{"choices":[{"message":{"reasoning_content":"It is elsewhere","content":"There"}}]}`)
	for _, text := range []string{"Be brief", "Where?", "Nothing found", "It is elsewhere", "There", "look", "top_k"} {
		if !strings.Contains(page, text) {
			t.Errorf("without %q: %s", text, page)
		}
	}
}

func TestManagementCallIsNotSentAgain(t *testing.T) {
	model := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the model was called")
	}))
	defer model.Close()
	address, text := open(t, "/api/copy", `{"source":"a","destination":"b"}`, "", `{}`)
	if strings.Contains(text, "/again") || !strings.Contains(text, "Cannot be replayed: management call") {
		t.Errorf("the page offers to send the request again, or does not say why not:\n%s", text)
	}
	if _, text := get(t, address+"/again", nil); strings.Contains(text, `class="again"`) {
		t.Errorf("the page has the form:\n%s", text)
	}
	status, text := get(t, address+"/again", func(r *http.Request) {
		r.Method = http.MethodPost
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Body = io.NopCloser(strings.NewReader("request=1&to=" + model.URL))
	})
	if status != http.StatusBadRequest || !strings.Contains(text, "management call") {
		t.Errorf("status %d:\n%s", status, text)
	}
}

func TestOmittedBodySaysHowToRaiseTheLimit(t *testing.T) {
	for reason, wantHint := range map[string]bool{"size": true, "policy": false} {
		for _, kind := range []string{"request", "response"} {
			server, to := serve(t, nil)
			if err := to.Add(event(kind, map[string]string{"omitted": reason}, "", nil)); err != nil {
				t.Fatal(err)
			}
			_, list := get(t, server.URL, nil)
			_, text := get(t, server.URL+regexp.MustCompile(`/exchange/[^"]+`).FindString(list), nil)
			if strings.Contains(text, "maxPayloadBytes") != wantHint {
				t.Errorf("%s omitted for %s: want hint %t:\n%s", kind, reason, wantHint, text)
			}
		}
	}
}
