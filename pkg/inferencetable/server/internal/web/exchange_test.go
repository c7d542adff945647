/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"encoding/base64"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

func getExchange(t *testing.T, x *table.Exchange, suffix string) page {
	t.Helper()
	return newClient(t, newStore(x)).get(pathOf(x) + suffix)
}

func TestChatShowsAllMessages(t *testing.T) {
	const request = `{"tools":[{"type":"function","function":{"name":"look"}}],"top_k":7,"messages":[
		{"role":"system","content":"Be brief"},
		{"role":"user","content":"Where?"},
		{"role":"assistant","tool_calls":[{"id":"1","function":{"name":"look","arguments":"{}"}}]},
		{"role":"tool","tool_call_id":"1","content":"Nothing found"}]}`
	const response = `{"choices":[{"message":{"reasoning_content":"It is elsewhere","content":"There"}}]}`

	p := getExchange(t, newExchange(1, chatPath, request, response), "")
	_, rest, _ := strings.Cut(p.body, "<main>")
	for _, text := range []string{
		"1 earlier message", "Be brief", ">User<", ">Where?<", ">assistant<", "look(", "Nothing found", "It is elsewhere",
		">Assistant<", ">There<",
	} {
		var isFound bool
		if _, rest, isFound = strings.Cut(rest, text); !isFound {
			t.Fatalf("%q is missing or out of order:\n%s", text, p.body)
		}
	}
	p.assertContains("<li>look</li>", "<dt>top_k</dt><dd>7</dd>", ">Tool results<")
	p.assertLacks(">Conversation<")
}

func TestResentReasoningIsLabeled(t *testing.T) {
	for _, said := range []string{`"reasoning_content":"Guess","content":"Here"`, `"content":"<think>Guess</think>Here"`} {
		x := newExchange(1, chatPath, `{"messages":[{"role":"user","content":"Where?"},{"role":"assistant",`+said+
			`},{"role":"user","content":"Sure?"}]}`, chatResponse("Yes"))
		c := newClient(t, newStore(x))
		assertEqual(t, "reasoning", c.get(pathOf(x)).findAll(`>Reasoning</summary>.*?>(\w+)<.*?</details>.*?>Here<`),
			[]string{"Guess"})
		c.get(pathOf(x)+"?search=guess").assertContains(`"folded" open>`, `"folded reasoning" open>`)
	}
}

func TestFormats(t *testing.T) {
	chat := newChat(1, "Why?", "*So*")
	prediction := newExchange(1, "/v1/models/m:predict", `{"instances":[1,2]}`, `{}`)
	tests := []struct {
		exchange            *table.Exchange
		format, label, want string
	}{
		{chat, "", "Chat", "<em>So</em>"},
		{chat, "unknown", "Chat", "<em>So</em>"},
		{chat, "text", "Text", `<div class="plain">*So*</div>`},
		{chat, "json", "Formatted", "{\n  &#34;choices&#34;: [\n"},
		{chat, "raw", "Raw", "{&#34;choices&#34;:[{"},
		{prediction, "chat", "Table", "2 rows of 1 feature<"},
		{prediction, "json", "Formatted", "&#34;instances&#34;: [1, 2]"},
	}
	for _, tc := range tests {
		p := getExchange(t, tc.exchange, "?_format="+tc.format)
		assertEqual(t, "current format", p.findAll(`_format=\w+" aria-current="true">(\w+)`), []string{tc.label})
		p.assertContains(tc.want)
	}
}

func TestStatusIsShown(t *testing.T) {
	tests := []struct {
		failed *bool
		status int64
		want   []string
	}{
		{failed: nil, want: []string{">…<", ">Assistant<"}},
		{failed: new(false), want: []string{">ok<", ">Assistant<"}},
		{failed: new(true), want: []string{">failed<", ">Error<"}},
		{failed: new(true), status: 200, want: []string{">200 broken<", ">The response is incomplete"}},
		{failed: new(true), status: 503, want: []string{">503<", ">Error<"}},
	}
	for _, tc := range tests {
		x := newChat(1, "Why?", "So")
		x.Failed, x.Status = tc.failed, tc.status
		getExchange(t, x, "").assertContains(tc.want...)
	}
}

func TestUnsplitExchangeHasItsRemedy(t *testing.T) {
	for reason, remedy := range map[string]string{
		"protocol": "use HTTP", "memory": "more memory", "frame": "could not read", "pairing": "an ID", "new": "",
	} {
		x := newExchange(1, "/ws", "", "")
		x.Unsplit = reason
		store := newStore(x, newExchange(2, "/other", "", ""))
		store.summaries = []completeness.Summary{{Day: now.AddDate(0, 0, -1), Service: x.Service, Unsplit: true}}
		c := newClient(t, store)

		list := c.get(c.get("/models/losses").find(`href="([^"]*)">Show why`))
		assertEqual(t, "rows", list.rowInputs(), []string{"/ws"})
		for _, p := range []page{list, c.get(pathOf(x))} {
			p.assertContains("not logged one by one", remedy)
			p.assertLacks("status success")
		}
	}
}

func TestErrorMessageIsExtracted(t *testing.T) {
	x := newExchange(1, "/v1/models/m:predict", `{}`, `{"error":"Traceback\nline 2"}`)
	x.Failed = new(true)
	getExchange(t, x, "").assertContains("<p class=\"error-message\">Traceback\nline 2</p>")
}

func TestGRPCErrorIsShown(t *testing.T) {
	x := newExchange(1, "/inference.GRPCInferenceService/ModelStreamInfer", "", "\x0a\x09no memory")
	x.ResponseType, x.Output = "application/protobuf", "no memory"
	x.Failed, x.Status, x.GRPCStatus = new(true), 200, new(int64(2))
	p := getExchange(t, x, "")
	p.assertContains(">gRPC UNKNOWN<", `<p class="error-message">no memory</p>`)
	if strings.Contains(p.body, "\x09no memory") {
		t.Error("the page has the raw protobuf")
	}
}

func TestMarkdownIsRenderedSafely(t *testing.T) {
	sparseTable := strings.Repeat("|a", 100) + "|\n" + strings.Repeat("|-", 100) + "|\n" + strings.Repeat("b\n", 500)
	tests := map[string]struct{ output, want, unwanted string }{
		"code":            {"```go\nx := \"<b>\"\n```", "x := &quot;&lt;b&gt;&quot;\n</code></pre>", "<b>"},
		"table":           {"|a|b|\n|-|-|\n|1|2|", "<td>1</td>", "|"},
		"sparse table":    {sparseTable, "<br>", "<td>"},
		"heading":         {"# One", "<h3>One</h3>", "<h1>"},
		"HTML block":      {"a\n\n<div class=x>\n**b**\n</div>", "&lt;div class=x&gt;", "<div class=x>"},
		"inline HTML":     {"a <i>b</i> c", "a &lt;i&gt;b&lt;/i&gt; c", "<i>"},
		"link":            {"[a](https://example.com/b 'c')", "[a](https://example.com/b 'c')", "href="},
		"image":           {"![a](https://example.com/b)", "https://example.com/b", "<img"},
		"link definition": {"[a]: https://example.com/b", "https://example.com/b", "href="},
		"tool call":       {`search({"a":{"b_c_":"*d*"}})`, `&quot;b_c_&quot;: &quot;*d*&quot;`, "<em>"},
		"JSON":            {`{"a":[1,2],"b":"*c* *d*"}`, "&quot;a&quot;: [1, 2],\n", "<em>"},
		"not JSON":        {"[1] is *the* source", "<em>the</em>", "<pre>"},
		"placeholders":    {"pin=***, key=***, <US_SSN>", "pin=***, key=***, &lt;US_SSN&gt;", "<em>"},
		"only a mask":     {"pin:\n***\n\n---", "pin:<br>\n***</p>\n<hr>", "<em>"},
		"bold italics":    {"***é*** ***1***", "<em><strong>é</strong></em> <em><strong>1</strong></em>", "*"},
		"32 KiB":          {"*a* " + strings.Repeat("b", 32<<10-4), "<em>a</em>", "*a*"},
		"over 32 KiB":     {"*a* " + strings.Repeat("b", 32<<10), "*a*", "<em>"},
	}
	outputPattern := regexp.MustCompile(`(?s)id="output".*?</div>(.*?)</section>`)
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			p := getExchange(t, newChat(1, "Why?", tc.output), "")
			p.body = outputPattern.FindStringSubmatch(p.body)[1]
			p.assertContains(tc.want)
			p.assertLacks(tc.unwanted)
		})
	}
}

func TestEmbeddedImagesAreShown(t *testing.T) {
	const png = "\x89PNG\r\n\x1a\n and some bytes ???>>>>>"
	encoded := base64.StdEncoding.EncodeToString([]byte(png))
	dataURL := "data:image/png;base64," + encoded
	svgURL := "data:image/svg+xml;base64," + base64.StdEncoding.EncodeToString([]byte("<svg/>"))
	withPart := func(part string) string { return `{"messages":[{"role":"user","content":[` + part + `]}]}` }
	withURL := func(url string) string { return withPart(`{"type":"image_url","image_url":{"url":"` + url + `"}}`) }
	withImages := func(count int) string {
		images := strings.Repeat(encoded+`","`, count)
		return `{"messages":[{"role":"user","content":"Why?","images":["` + images + `"]}]}`
	}

	tests := map[string]struct {
		path, request, response string
		wantImages              int
		wantCaption             bool
		wantText                string
	}{
		"OpenAI chat":     {path: chatPath, request: withURL(dataURL), wantImages: 1},
		"escaped slashes": {path: chatPath, request: withURL(strings.ReplaceAll(dataURL, "/", `\/`)), wantImages: 1},
		"URL-safe":        {path: chatPath, request: withURL(base64.URLEncoding.EncodeToString([]byte(png))), wantImages: 1},
		"escaped plus":    {path: chatPath, request: withURL(strings.ReplaceAll(dataURL, "+", `\u002B`)), wantImages: 1},
		"wrapped lines":   {path: chatPath, request: withURL(encoded[:16] + `\r\n` + encoded[16:]), wantImages: 1},
		"OpenAI responses": {
			path:       "/v1/responses",
			request:    `{"input":[{"role":"user","content":[{"type":"input_image","image_url":"` + dataURL + `"}]}]}`,
			wantImages: 1,
		},
		"Anthropic": {
			path:       "/v1/messages",
			request:    withPart(`{"type":"image","source":{"type":"base64","data":"` + encoded + `"}}`),
			wantImages: 1,
		},
		"Ollama":   {path: "/api/chat", request: withImages(2), wantImages: 2},
		"too many": {path: "/api/chat", request: withImages(200), wantImages: 12, wantText: "and 188 more"},
		"in an earlier turn": {
			path: "/api/chat",
			request: `{"messages":[{"role":"user","content":"What is it?","images":["` + encoded + `"]},` +
				`{"role":"assistant","content":"A cat."},{"role":"user","content":"Why?"}]}`,
			wantImages:  1,
			wantCaption: true,
		},
		"generated": {
			path:       "/v1/images/generations",
			response:   `{"data":[{"b64_json":"` + encoded + `"}]}`,
			wantImages: 1,
		},
		"whole body":   {path: "/v1/draw", response: png, wantImages: 1},
		"SVG":          {path: chatPath, request: withURL(svgURL)},
		"external URL": {path: chatPath, request: withURL("https://example.com/a.png"), wantText: "example.com/a.png"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			x := newExchange(1, tc.path, tc.request, tc.response)
			c := newClient(t, newStore(x))
			p := c.get(pathOf(x))
			p.assertContains(tc.wantText)

			imageURLs := p.findAll(`<img src="([^"]+)"`)
			assertEqual(t, "images", len(imageURLs), tc.wantImages)
			assertEqual(t, "has a caption", strings.Contains(p.body, "Pictures from all messages"), tc.wantCaption)
			for _, imageURL := range imageURLs {
				image := c.get(imageURL)
				assertEqual(t, "image", image.body, png)
				assertEqual(t, "content type", image.header.Get("Content-Type"), "image/png")
			}
			c.do(http.MethodGet, pathOf(x)+"/request/200", nil).assertStatus(http.StatusNotFound)
		})
	}
}

func TestBodiesAreDownloadedAsAttachments(t *testing.T) {
	x := newExchange(1, "/", "<script>", "\xff\x00")
	for name, want := range map[string]string{"request.txt": "<script>", "response.bin": "\xff\x00"} {
		bodyName, _, _ := strings.Cut(name, ".")
		download := getExchange(t, x, "/"+bodyName)
		assertEqual(t, name, download.body, want)
		assertEqual(t, "content type", download.header.Get("Content-Type"), "application/octet-stream")
		assertEqual(t, "disposition", download.header.Get("Content-Disposition"), "attachment; filename="+name)
	}
}

func TestOmittedBodyIsExplained(t *testing.T) {
	for _, reason := range []string{"size", "policy", "redaction"} {
		for _, x := range []*table.Exchange{{RequestOmitted: reason}, {ResponseOmitted: reason}} {
			x.CorrelationID = "1"
			x.Time = table.NewTimestamp(now)
			p := getExchange(t, x, "")
			p.assertContains("Reason: " + reason)
			assertEqual(t, reason+": names the limit", strings.Contains(p.body, "maxPayloadBytes"), reason == "size")
			assertEqual(t, reason+": names the risk", strings.Contains(p.body, "sensitive value"), reason == "redaction")
		}
	}
}

func TestOmittedMediaIsExplained(t *testing.T) {
	x := &table.Exchange{CorrelationID: "1", Time: table.NewTimestamp(now)}
	x.Request, x.RequestOmitted = `{"question":"marigold"}`, table.OmittedMedia
	x.Response, x.ResponseOmitted = `{}`, table.OmittedMedia
	p := getExchange(t, x, "")
	p.assertContains("marigold")
	p.assertContains("Files or log probabilities were left out of the request")
	p.assertContains("Files or log probabilities were left out of the response")
	assertEqual(t, "calls the body missing", strings.Contains(p.body, "body not stored"), false)
}

func TestToolResultNamesItsTool(t *testing.T) {
	const request = `{"messages":[{"role":"user","content":"Price?"},
		{"role":"assistant","tool_calls":[{"id":"1","function":{"name":"get_fare","arguments":"{}"}},
			{"id":"2","function":{"name":"get_rate","arguments":"{}"}}]},
		{"role":"tool","tool_call_id":"2","content":"10.8"},
		{"role":"tool","tool_call_id":"unknown","content":"0"},
		{"role":"tool","tool_call_id":"1","content":"120"}]}`
	x := newExchange(1, chatPath, request, chatResponse("1296"))

	p := newClient(t, newStore(x)).get(pathOf(x))
	assertEqual(t, "tools", p.findAll(`From <code>(\w*)</code>`), []string{"get_rate", "get_fare"})
}

func TestRequestIsTitledByServiceAndInput(t *testing.T) {
	chat, empty := newChat(1, "Where is <my> parcel?", "ok"), newExchange(2, "/health", "", "")
	c := newClient(t, newStore(chat, empty))
	for x, want := range map[*table.Exchange]string{chat: "Where is <my> parcel? – ", empty: ""} {
		p := c.get(pathOf(x))
		assertEqual(t, "title", p.find(`<title>(.*?)Request to my-model – Sidenote`), want)
		assertEqual(t, "heading", p.find(`<h1><bdi>([^<]*)</bdi>`), "Request to my-model")
	}
}

func TestRequestLinksToItsUserAndSession(t *testing.T) {
	first, second, third := newChat(1, "first", "ok"), newChat(2, "second", "ok"), newChat(3, "third", "ok")
	first.UserID, first.SessionID, second.UserID = "a&b", "s", "a&b"
	c := newClient(t, newStore(first, second, third))
	p := c.get(pathOf(first) + "?search=first")
	for title, want := range map[string][]string{"User": {"second", "first"}, "Session": {"first"}} {
		assertEqual(t, title, c.get(p.find(title+`</dt><dd><a href="(.*?)"`)).rowInputs(), want)
	}
}
