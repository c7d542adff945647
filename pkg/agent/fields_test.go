/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"cmp"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const featureSettings = "fields: {feature: metadata.feature}"

func TestFieldAttributes(t *testing.T) {
	withFeature := func(other, value string) string { return `{` + other + `,"metadata":{"feature":` + value + `}}` }
	short := withFeature(`"model":"m"`, `"search"`)
	text := `"prompt":"` + strings.Repeat("a ", 1<<19) + `"`
	tensor := `"instances":[` + strings.Repeat("1,", 1<<19) + `1]`
	image := `"image":"` + strings.Repeat("iVBORw0K", 125_000) + `"`
	gzipped := http.Header{"Content-Encoding": {"gzip"}}
	long := strings.Repeat("x", 1015)

	for name, test := range map[string]struct {
		path, body, settings string
		header               http.Header
		args                 []string
		status               int
		want                 string
		isOmitted, isFixed   bool
	}{
		"string":           {body: short, want: "search"},
		"number":           {body: withFeature(`"a":1`, "42"), want: "42"},
		"absent":           {body: `{"metadata":{}}`},
		"empty body":       {},
		"not JSON":         {body: "1,2,3", isOmitted: true},
		"object":           {body: withFeature(`"a":1`, "{}"), isOmitted: true},
		"invalid":          {body: withFeature(`"a":1`, `"a\nb"`), isOmitted: true},
		"denied":           {body: withFeature(`"a":1`, `"sk-`+strings.Repeat("a", 32)+`"`)},
		"oversized chat":   {body: withFeature(text, `"search"`), want: "search"},
		"oversized tensor": {path: predictPath, body: withFeature(tensor, `"search"`), want: "search"},
		"oversized image":  {path: predictPath, body: withFeature(image, `"search"`), want: "search"},
		"no memory":        {body: withFeature(text, `"search"`), args: []string{"--buffer-bytes=200000"}, want: "search"},
		"compressed":       {body: compress(t, "gzip", short), header: gzipped, want: "search"},
		"compressed and oversized": {
			body: compress(t, "gzip", withFeature(text, `"search"`)), header: gzipped, isOmitted: true,
		},
		"JSON in a binary tensor": {
			path: predictPath, body: `{"inputs":[]}` + withFeature(`"text":"a long element"`, "1"),
			header: http.Header{"Inference-Header-Content-Length": {"13"}},
		},
		"unknown encoding": {body: "]\x00", header: http.Header{"Content-Encoding": {"lzma"}}, isOmitted: true},
		"false encoding":   {body: short, header: http.Header{"Content-Encoding": {"br"}}, want: "search"},
		"large false gzip": {body: withFeature(text, `"search"`), header: gzipped, want: "search"},
		"bodies off":       {body: short, settings: "payload: None"},
		"opt-out":          {body: short, settings: optOutSettings, header: http.Header{"X-No-Log": {"1"}}},
		"KServe's format":  {body: short, settings: "profile: kserve", want: "search"},
		"fixed value":      {body: short, args: []string{"--metadata=feature=owner"}, want: "owner", isFixed: true},
		"unsampled failure": {
			body: short, settings: "sampling: {percent: 0.0000001}", status: http.StatusBadGateway, want: "search",
		},
		"no room after the headers": {
			body: short, settings: "headers: {a: X-L, b: X-L, c: X-L, d: X-L}", header: http.Header{"X-L": {long}},
			isOmitted: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			model := respondWith(cmp.Or(test.status, http.StatusOK), contentTypeJSON, `{"choices":[{}]}`)
			h := newHarness(t, fallbackLimit, agenttest.WithModel(model), agenttest.WithSettings(featureSettings, test.settings),
				agenttest.WithArgs(test.args...))

			h.Do(http.MethodPost, cmp.Or(test.path, chatPath), test.header, strings.NewReader(test.body))

			want := map[string]string{"feature": test.want, "bodyattributes": "", "omittedattributes": ""}
			if test.want != "" && !test.isFixed {
				want["bodyattributes"] = "feature=metadata.feature"
			}
			if test.isOmitted {
				want["omittedattributes"] = "feature"
			}
			for _, e := range h.Sink.WaitForEvents(2) {
				checkAttributes(t, e, want)
			}
		})
	}
}

func TestIndexIntoAShortenedHistoryIsOmitted(t *testing.T) {
	const fields = "fields: {first: messages.0.role, later: messages.5.role, tag: tags.2}"
	h := newHarness(t, agenttest.WithSettings(fields, "maxPayloadBytes: 2000"))
	turns := strings.Repeat(`{"role":"user","content":"Hi"},{"role":"assistant","content":"Hello"},`, 100)

	h.Post(chatPath, `{"messages":[`+turns+`{"role":"user","content":"Bye"}],"tags":["a","b","c"]}`)

	checkAttributes(t, h.Sink.WaitForKind("request"), map[string]string{
		"omitted": "history", "first": "user", "tag": "c", "later": "", "omittedattributes": "later",
	})
}

func TestBodyAttributesNameFieldsAndClaims(t *testing.T) {
	h := newHarness(t, agenttest.WithSettings(featureSettings, "maxPayloadBytes: 100"))

	h.Post(chatPath, `{"prompt":`+jsonString(200)+`,"user":"ada","metadata":{"feature":"search"}}`)

	checkAttributes(t, h.Sink.WaitForKind("request"), map[string]string{
		"userid": "ada", "feature": "search", "bodyattributes": "feature=metadata.feature&userid=user",
	})
}

func TestEachTurnOfASocketHasItsOwnField(t *testing.T) {
	answer := responsesEvents(1)
	h := newHarness(t, agenttest.WithModel(responsesModel(answer...)), agenttest.WithSettings(featureSettings))
	socket := dialSocket(t, h, responsesPath, nil, false)

	for i, turn := range []struct{ input, feature, want, wantOmitted string }{
		{input: "Hi", feature: "search", want: "search"},
		{input: strings.Repeat("a ", 1<<19), feature: "summary", want: "summary"},
		{input: strings.Repeat("a ", 1<<19), feature: strings.Repeat("x ", 2000), wantOmitted: "feature"},
	} {
		request := `{"type":"response.create","input":"` + turn.input + `","metadata":{"feature":"` + turn.feature + `"}}`
		takeTurn(t, socket, request, answer)
		for _, e := range waitForNextExchange(h.Sink, 2*i) {
			checkAttributes(t, e, map[string]string{"feature": turn.want, "omittedattributes": turn.wantOmitted})
		}
	}
}
