/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter_test

import (
	"encoding/base64"
	"net/url"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func inBase64(text string) string {
	return base64.StdEncoding.EncodeToString([]byte(text))
}

func requestWith(body string) table.Exchange {
	var x table.Exchange
	x.SetRequestBody([]byte(body))
	return x
}

func TestSearchFindsWhatAPersonWouldRecognize(t *testing.T) {
	const (
		phrase     = "Jürgen Groß jg@mail.test"
		reference  = "J&#252;rgen Gro&szlig; jg&#x40;mail.test"
		partHeader = "--b\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n"
	)
	// With this text, the base64 has a slash, a plus sign and padding.
	encoded := inBase64("???>>>" + phrase + "..")
	escaped := url.QueryEscape(phrase)
	padding := strings.Repeat("and more ", 100)
	chunk := func(text string) string {
		return `data: {"object":"chat.completion.chunk","choices":[{"index":0,"delta":{"content":"` + text + `"}}]}` + "\n\n"
	}

	for name, x := range map[string]table.Exchange{
		"capitals":              requestWith(`"JÜRGEN GROSS JG@MAIL.TEST"`),
		"form":                  requestWith("a=1&to=" + escaped),
		"form in Latin-1":       requestWith("to=J%FCrgen+Gro%DF+jg%40mail.test"),
		"URL in a URL in JSON":  requestWith(`{"a":"` + padding + `https:\/\/a.test?next=` + url.QueryEscape(escaped) + `"}`),
		"long run of escapes":   requestWith(strings.Repeat("%20", 1000) + escaped),
		"HTML":                  requestWith(padding + reference + padding),
		"HTML in Latin-1":       requestWith("J\xfcrgen Gro\xdf jg&#64;mail.test"),
		"HTML in Go's JSON":     requestWith(`"` + strings.ReplaceAll(reference, "&", `\u0026`) + `"`),
		"HTML in tool calls":    requestWith(`"\"` + strings.ReplaceAll(reference, "&", `\\u0026`) + `\""`),
		"Python's repr":         requestWith(`{"a":"` + padding + `{'to': 'Jürgen\\xa0Groß\\U000e0020jg@mail.test'}"}`),
		"Python's bytes":        requestWith(`{"a":"b'J\\xc3\\xbcrgen Gro\\xc3\\x9f\\njg@mail.test'"}`),
		"JSON in Python's repr": requestWith(`{"a":"['{\"to\": \"J\\\\u00fcrgen Gro\\\\u00df jg@mail.test\"}']"}`),
		"binary":                requestWith("\x00\xff\x01" + escaped),
		"path":                  {Path: "/users/" + url.PathEscape(phrase)},
		"query":                 {Query: "to=" + escaped},
		"attribute":             {Metadata: map[string]string{"customer": escaped}},
		"KServe":                requestWith(`{"instances":[{"b64": "` + encoded + `"}]}`),
		"tensor in JSON":        requestWith(`{"inputs":[{"data":["a","` + encoded + `"]}]}`),
		"data URL":              requestWith(`{"a":"See data:text/plain;base64,` + encoded + ` now"}`),
		"escaped base64":        requestWith(`"` + strings.NewReplacer("/", `\/`, "+", `\u002B`).Replace(encoded) + `"`),
		"base64 in tool calls":  requestWith(`"{\"blob\":\"` + encoded[:20] + `\\n` + encoded[20:] + `\"}"`),
		"base64 as the body":    requestWith(encoded),
		"base64 in a CSV":       requestWith("data:;base64," + encoded + ",1\n"),
		"base64 in a form":      requestWith("a=1&file=" + url.QueryEscape(encoded)),
		"base64 in a multipart": requestWith(partHeader + encoded + "\r\n--b--"),
		"HTML in base64":        requestWith(`{"data":"` + inBase64(reference) + `"}`),
		"base64 in base64":      requestWith(`{"data":"` + inBase64(`{"a":"`+encoded+`"}`) + `"}`),
		"parts": requestWith(`{"messages":[{"role":"user","content":[{"type":"text","text":"` + escaped[:3] +
			`"},{"type":"text","text":"` + escaped[3:] + `"}]}]}`),
		"stream":     {Path: "/v1/chat/completions", Response: chunk(escaped[:3]) + chunk(escaped[3:])},
		"JSON lines": {Response: `{"t":"` + escaped[:3] + `"}` + "\n" + `{"t":"` + escaped[3:] + `"}`},
	} {
		decode.Bodies(&x)
		search := mustSearch(t, `"`+phrase+`"`)
		snippets, _ := search.Snippets(&x)
		if !search.Matches(&x) || len(snippets) != 1 || len(snippets[0].Marks) == 0 {
			t.Errorf("%s: not found, with the snippets %v and the search_text %.300q", name, snippets, x.SearchText)
		}
		if mustSearch(t, "Jörgen").Matches(&x) {
			t.Errorf("%s: another name matches", name)
		}
	}
}

func TestQuotedTextIsFoundAsWrittenAndAsMeant(t *testing.T) {
	x := requestWith(`{"messages":[{"role":"user","content":"['Tobias O\\'Fenwick'] is in C:\\x41\\list"}]}`)
	decode.Bodies(&x)
	for text, want := range map[string]bool{"Tobias O'Fenwick": true, `C:\x41\list`: true, "Tobias OFenwick": false} {
		inInput := table.Comparison{Field: "input", Operator: table.Contains, Value: text}
		for _, filter := range []table.Filter{{Text: text}, {Comparisons: []table.Comparison{inInput}}} {
			matcher, err := rowfilter.Compile(filter)
			if err != nil {
				t.Fatal(err)
			}
			if got := matcher.Matches(&x); got != want {
				t.Errorf("%v: got %t, want %t", filter.Values(), got, want)
			}
		}
	}
}

func TestStreamOfBareTextIsJoinedDespiteAnError(t *testing.T) {
	const failure = `data: {"id":"c1","error":"out of memory"}` + "\n\n"
	for stream, want := range map[string]string{
		"data: Mar\n\ndata: go\n\ndata:  Thorn\n\n" + failure: "Margo Thorn\nout of memory",
		failure + "data: [DONE]\n\n":                          "out of memory",
	} {
		for _, path := range []string{"/v1/audio/transcriptions", "/v1/chat/completions"} {
			x := table.Exchange{Path: path, ResponseType: "text/event-stream", Response: stream}
			if decode.Bodies(&x); x.Output != want {
				t.Errorf("%s: got the output %q, want %q", path, x.Output, want)
			}
		}
	}
}

func TestBase64IsOpaqueUnlessItIsText(t *testing.T) {
	image := inBase64("\x89PNG\r\n\x1a\n" + strings.Repeat("\x00\xfe\xff", 30))
	wrap := func(text string) string { return `{"b64":"` + inBase64(text) + `"}` }

	for body, want := range map[string]int{
		wrap("Max"):             0,
		wrap(wrap("Max")):       0,
		wrap(wrap(wrap("Max"))): 1,
		wrap("\x0a\x03Max\x00"): 1,
		`{"b64":"RXJp a2E="}`:   1,
		`{"b64":"***"}`:         0,
		`{"image_url":{"url":"data:image/png;base64,AAAA"}}`:                   1,
		`{"source":{"type":"base64","data" : "` + inBase64("%PDF-1.7") + `"}}`: 1,
		`{"images":["` + strings.ReplaceAll(image, "/", `\/`) + `"]}`:          1,
		`{"content":"{\"screenshot\":\"` + image + `\"}"}`:                     1,
		"image=" + url.QueryEscape(image):                                      1,
		"%PDF-1.4\n%\x93\x8c\x8b\x9e\nstream\nGapQh0E=F":                       1,
		`{"id":"chatcmpl-Ab3dEf6hIj9kLm2nOp5qRs8tUv1","data":["Item1234"]}`:    0,
		`{"signature":"` + image + `","embedding":"` + image + `"}`:            0,
	} {
		matcher, err := rowfilter.Compile(table.Filter{Text: "Erika"})
		if err != nil {
			t.Fatal(err)
		}
		rows := rowset.Rows{new(requestWith(body))}
		if got, err := matcher.CountOpaqueBodies(t.Context(), rows, rowset.AllRows(rows)); got != want || err != nil {
			t.Errorf("%q: got %d opaque bodies and error %v, want %d", body, got, err, want)
		}
	}
}

func TestSearchTextIsBoundedAndThenOpaque(t *testing.T) {
	const limit = 32 << 20
	// The text that is there already stands for a huge body, which would take long to decode.
	x := requestWith(`{"b64":"` + inBase64(strings.Repeat("ü", 100)+"Erika") + `"}`)
	x.SearchText = strings.Repeat("x", limit-100)
	decode.Request(&x)

	matcher, err := rowfilter.Compile(table.Filter{Text: "Erika"})
	if err != nil {
		t.Fatal(err)
	}
	rows := rowset.Rows{&x}
	got, err := matcher.CountOpaqueBodies(t.Context(), rows, rowset.AllRows(rows))
	if got != 1 || err != nil || len(x.SearchText) > limit+4 {
		t.Errorf("got %d opaque bodies, error %v, and %d bytes", got, err, len(x.SearchText))
	}
}

func TestEncodedWordIsResentOnlyInHistory(t *testing.T) {
	const encoded, plain = `{"role":"user","content":"erika%40mail.test"}`, `{"role":"user","content":"Hi"}`
	const answer = `,{"role":"assistant","content":"Yes"},`
	rows := rowset.Rows{
		{Request: `{"messages":[` + plain + answer + encoded + `]}`},
		{Request: `{"messages":[` + encoded + answer + plain + `]}`},
		{Request: `{"messages":[` + plain + answer + plain + `]}`, Output: "erika&#64;mail.test"},
	}
	matcher, err := rowfilter.Compile(table.Filter{Search: "erika@mail.test"})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := matcher.SelectResent(t.Context(), rows, rowset.AllRows(rows)); err != nil || len(got) != 1 || got[0] != 1 {
		t.Errorf("got the rows %v and error %v, want row 1", got, err)
	}
}
