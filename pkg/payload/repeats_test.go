/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

// visitKeys calls visit with the path of each field of a value, at any depth.
func visitKeys(value gjson.Result, prefix string, visit func(path string, key gjson.Result)) {
	if value.Type != gjson.JSON {
		return
	}
	for key, child := range value.ForEach {
		if value.IsObject() {
			visit(prefix+key.Str, key)
		}
		visitKeys(child, prefix+key.String()+".", visit)
	}
}

// readRequest returns what each reader of requests finds.
func readRequest(request payload.Request, paths []string) map[string]any {
	d, body := payload.Detect(request), request.Body
	scanner := d.NewRequestScanner(body.ContentType)
	scanner.Write(body.Data)
	scannedMetadata, scannedClaims := scanner.Result()
	items, previousID, isWhole := llmrequest.InputItems(body)
	_, renamed := replayable.WithModel(request.Path, body.Data, "other")
	read := map[string]any{
		"protocol": d.Protocol(), "metadata": d.RequestMetadata(body), "claims": d.RequestClaims(body),
		"fields":  payload.ReadFields(body.Data, paths),
		"scanner": []any{scannedMetadata, scannedClaims, scanner.Fields(paths)},
		"table":   contents.Request(d, body), "without answers": contents.RequestWithoutAnswers(d, body),
		"cache": new(contents.HistoryCache).Request(d, body), "after opening": contents.MessagesAfterOpening(d, body),
		"settings": llmrequest.ReadSettings(d, body), "task": llmrequest.TaskSettings(body),
		"items":  []any{items, previousID, isWhole, llmrequest.ItemReferences(body), llmrequest.RefersToResponses(body)},
		"replay": replayable.FindBlocker(d, body),
		"sent":   string(jsonview.DropRepeatedKeys(llmrequest.HTTPBody(renamed))),
		"rows":   new(rows.Reader).Read(rows.Source{Decoder: d, Request: body}).Features,
	}
	if d.Protocol().HistoryField() != "" {
		read["export"] = contents.Chat(d, body)
	}
	return read
}

func TestFalseTwinBeforeEachKeyChangesNothing(t *testing.T) {
	count := 0
	for _, s := range loadSamples(t, "*") {
		header := s.body.Data
		if s.body.JSONBytes > 0 {
			header = header[:s.body.JSONBytes]
		}
		if !s.isRequest || !jsonview.IsValid(string(header)) {
			continue
		}
		var paths []string
		var keys []gjson.Result
		visitKeys(jsonview.Parse(header), "", func(path string, key gjson.Result) {
			paths, keys = append(paths, path), append(keys, key)
		})
		want := readRequest(s.request, paths)
		for _, key := range keys {
			for _, value := range []string{`"false"`, `7`, `[{"role":"user","content":"false","name":"false"}]`} {
				twin, request := key.Raw+":"+value+",", s.request
				request.Body.Data = slices.Concat(s.body.Data[:key.Index], []byte(twin), s.body.Data[key.Index:])
				if request.Body.JSONBytes > 0 {
					request.Body.JSONBytes += int64(len(twin))
				}
				sent := bytes.Clone(request.Body.Data)
				if diff := cmp.Diff(want, readRequest(request, paths)); diff != "" || !bytes.Equal(sent, request.Body.Data) {
					t.Fatalf("%s: %s: (-want +got)\n%s", s.name, sent, diff)
				}
				count++
			}
		}
	}
	if count < 1000 {
		t.Errorf("tried %d requests, want at least 1000", count)
	}
}

func TestEveryValueIsMaskedAndRedacted(t *testing.T) {
	redactor, err := redaction.New(redaction.Labels{}, redaction.Rules{Fields: []string{"salary"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, body := range []string{
		`{"salary":"hidden","salary":"hidden","a":{"api_key":"hidden1"},"a":{"api_key":"hidden2","api_key":"hidden3"}}`,
		`{"tool":{"type":"other","type":"mcp","headers":{"a":"hidden"},"headers":{"a":"hidden"}}}`,
		`{"tool":{"type":"mcp","type":"other","headers":{"a":"hidden"}}}`,
		`{"tools":[{"headers":{"a":"hidden"},"headers":{}}]}`,
		`{"params":{"url":"u","taskId":"1","token":"hidden"},"params":{}}`,
		`{"params":{},"params":{"url":"u","taskId":"1","token":"hidden"}}`,
		`{"columns":[{"name":"other","name":"salary"}],"data":[["hidden"]],"data":[["hidden"]]}`,
		`{"columns":[{"name":"salary","name":"other"}],"data":[["hidden"]]}`,
		`{"name":"salary","key":"k1","value":"hidden"}`,
		`{"a":{"name":"salary","name":"other","value":"hidden"},"b":{"name":"salary","name":7,"value":"hidden"}}`,
		`{"parameters":{"feature_names":"salary","feature_names":"a"},"parameters":{},` +
			`"inputs":[{"name":"x","shape":[1,1],"datatype":"BYTES","data":["hidden"]}]}`,
		`{"parameters":{"feature_names":"a","feature_names":"salary"},` +
			`"inputs":[{"name":"x","shape":[1,1],"datatype":"BYTES","data":["hidden"]}]}`,
	} {
		source := rewrite.Source{Decoder: payload.ForPath("/predict"), Body: textBody(body), IsRequest: true}
		got, err := redactor.Body("/predict", source, 1<<20)
		if masks := bytes.Count(got.Data, []byte(payload.Mask)); err != nil || masks != strings.Count(body, "hidden") {
			t.Errorf("%s: got %s and error %v", body, got.Data, err)
		}
	}
}

func TestRepeatedKeyHidesNoBinaryTensor(t *testing.T) {
	redactor, err := redaction.New(redaction.Labels{}, redaction.Rules{Fields: []string{"salary"}})
	if err != nil {
		t.Fatal(err)
	}
	const layout = `"shape":[1,1],"datatype":"BYTES","parameters":{"binary_data_size":10}`
	for header, wantErr := range map[string]bool{
		`{"inputs":[{"name":"salary",` + layout + `}]}`:                                                    false,
		`{"inputs":[{"name":"salary","name":"x",` + layout + `}]}`:                                         true,
		`{"inputs":[{"name":"x",` + layout + `}],"inputs":[{"name":"salary",` + layout + `}]}`:             true,
		`{"parameters":{},"parameters":{"feature_names":"salary"},"inputs":[{"name":"x",` + layout + `}]}`: true,
	} {
		body := payload.Body{JSONBytes: int64(len(header)), Data: []byte(header + "\x06\x00\x00\x00hidden")}
		const path = "/v2/models/m/infer"
		got, err := redactor.Body(path, rewrite.Source{Decoder: payload.ForPath(path), Body: body, IsRequest: true}, 1<<20)
		if (err != nil) != wantErr || (err == nil && bytes.Contains(got.Data, []byte("hidden"))) {
			t.Errorf("%s: got %q and error %v", header, got.Data, err)
		}
	}
}
