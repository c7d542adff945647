/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/valuetree"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestRoutes(t *testing.T) {
	for request, want := range map[string]payload.RouteKind{
		"POST /api/copy":                              payload.RouteManagement,
		"POST /gateway/api/copy":                      payload.RouteInference,
		"POST /v2/repository/models/m/unload":         payload.RouteManagement,
		"DELETE /anything":                            payload.RouteInference,
		"DELETE /api/user/keys/abc":                   payload.RouteManagement,
		"GET /api/experimental/model-recommendations": payload.RouteDiscovery,
		"GET /assets/js/app.js":                       payload.RouteStatic,
		"POST /assets/app.js":                         payload.RouteInference,
		"GET /assets/../predict":                      payload.RouteInference,
		"POST /api/blobs/../chat":                     payload.RouteInference,
		"POST /v1/chat/completions":                   payload.RouteInference,
		"POST /api%2Fcopy":                            payload.RouteInference,
		"POST /v2/login":                              payload.RouteManagement,
		"POST /key/abc/regenerate":                    payload.RouteManagement,
		"GET /v1/loads":                               payload.RouteDiscovery,
		"GET /v1/":                                    payload.RouteDiscovery,
		"GET /v1/recommend":                           payload.RouteInference,
		"POST /v1/messages/count_tokens":              payload.RouteTokenizer,
		"POST /v1beta/models/m:countTokens":           payload.RouteTokenizer,
		"POST /predictions/tokenize":                  payload.RouteInference,
		"POST /v1/completions/derender":               payload.RouteInference,
		"POST /user/new":                              payload.RouteInference,
	} {
		method, path, _ := strings.Cut(request, " ")
		if got := payload.ClassifyRoute(method, path); got != want {
			t.Errorf("%s: got route %q, want %q", request, got, want)
		}
	}
}

func TestEscapedPaths(t *testing.T) {
	for _, test := range []struct {
		path     string
		protocol payload.Protocol
		model    string
	}{
		{"/v1/chat/%63ompletions", payload.ProtocolOpenAIChat, ""},
		{"/v1beta/models/g%3AgenerateContent", payload.ProtocolGemini, "g"},
		{"/v2/models/org%2Fm/infer", payload.ProtocolOpenInference, "org%2Fm"},
		{"/100%/chat/completions", payload.ProtocolOpenAIChat, ""},
	} {
		got := payload.ForPath(test.path).RequestMetadata(payload.Body{})
		if got.Protocol != test.protocol || got.RequestModel != test.model {
			t.Errorf("%s: got %q and %q, want %q and %q",
				test.path, got.Protocol, got.RequestModel, test.protocol, test.model)
		}
	}
}

func TestWithModel(t *testing.T) {
	path, body := replayable.WithModel("/v1/models/a:predict", []byte(` {"x":{"model":"a"}, "model": "a"}`), "b$1")
	if path != "/v1/models/b$1:predict" || string(body) != ` {"x":{"model":"a"}, "model": "b$1"}` {
		t.Errorf("got %s and %s", path, body)
	}
}

func TestHTTPBody(t *testing.T) {
	for _, test := range []struct{ body, want string }{
		{
			` {"type": "response.create", "stream_id": "a", "generate": true, "input": [{"type": "message"}], "n": 1.0}`,
			`{"input":[{"type": "message"}],"n":1.0,"stream":true}`,
		},
		{`{"stream":false,"type":"response.create"}`, `{"stream":true}`},
		{`{"type": "other", "stream_id": "a"}`, `{"type": "other", "stream_id": "a"}`},
		{`{"type":"response.create","input":"a`, `{"type":"response.create","input":"a`},
	} {
		if got := llmrequest.HTTPBody([]byte(test.body)); string(got) != test.want {
			t.Errorf("%s: got %s, want %s", test.body, got, test.want)
		}
	}
}

func TestWithModelInAForm(t *testing.T) {
	form := func(model string) string {
		return "--b\r\nContent-Disposition: form-data; name=\"prompt\"\r\n\r\nmodel\r\n" +
			"--b\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\n" + model + "\r\n--b--\r\n"
	}
	_, body := replayable.WithModel("/v1/audio/transcriptions", []byte(form("tiny")), "large")
	if string(body) != form("large") {
		t.Errorf("got %q, want %q", body, form("large"))
	}
}

func TestResponseValue(t *testing.T) {
	type object = map[string]any
	const header = `{"id":"1","outputs":[{"datatype":"FP32","parameters":{"binary_data_size":4}}]}`
	for _, test := range []struct {
		path string
		body payload.Body
		want any
	}{
		{
			"/invocations", textBody(`[NaN, -Infinity, "NaN"]`),
			[]any{json.Number("NaN"), json.Number("-Infinity"), "NaN"},
		},
		{
			"/api/embed", textBody(`{"total_duration":5,"embeddings":[1]}`),
			object{"embeddings": []any{json.Number("1")}},
		},
		{"/predict", payload.Body{ContentType: "text/csv", Data: []byte("a,1")}, []any{[]any{"a", json.Number("1")}}},
		{"/predict", textBody("{} and text"), "{} and text"},
		{
			"/v2/models/m/infer",
			payload.Body{JSONBytes: int64(len(header)), Data: []byte(header + "\x00\x00\x00\x3f")},
			object{"outputs": []any{object{"datatype": "FP32", "parameters": object{}, "data": []any{0.5}}}},
		},
	} {
		if got := valuetree.ResponseValue(payload.ForPath(test.path), test.body); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%q: got %#v, want %#v", test.body.Data, got, test.want)
		}
	}
}

func TestErrorMessage(t *testing.T) {
	for body, want := range map[string]string{
		`{"detail":"Not Found"}`: "Not Found",
		`{"predictions":[1]}`:    "",
		"upstream connect error": "upstream connect error",
	} {
		if got := llmtext.ErrorMessage([]byte(body)); got != want {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}
