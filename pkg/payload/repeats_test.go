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
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rows"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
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

func TestCredentialsAreMaskedInEveryValue(t *testing.T) {
	const body = `{"tools":[{"type":"mcp","authorization":"hidden1","authorization":"hidden2"}],` +
		`"tools":[{"type":"function","type":"mcp","headers":{"a":"hidden3"},"headers":{"a":"hidden4"}}]}`
	if got := redactCredentials(body); strings.Contains(got, "hidden") || strings.Count(got, payload.Mask) != 4 {
		t.Errorf("got %s, want four masks", got)
	}
}
