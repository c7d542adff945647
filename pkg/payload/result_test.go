/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"reflect"
	"regexp"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/valuetree"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// These match the beginning of a value that differs between two equal answers of a server.
var (
	volatileStrings = regexp.MustCompile(`"(id|item_id|call_id|responseId|model|modelVersion|created_at|createTime|` +
		`system_fingerprint|signature|thoughtSignature|encrypted_content|obfuscation)": ?"[^"]`)
	volatileNumbers = regexp.MustCompile(
		`"(created|created_at|completed_at|id_slot|context|tokens_cached|\w+_(duration|ms|tokens|per_second))": ?\[?[1-9]`)
)

func TestResultsOfAllServersLackBookkeeping(t *testing.T) {
	const minChecked = 60

	result := func(decoder payload.Decoder, body payload.Body) any {
		if parts := valuetree.Generated(decoder, body); len(parts) > 0 {
			return parts
		}
		return valuetree.ResponseValue(decoder, body)
	}
	checked := 0
	for _, s := range loadSamples(t, "*") {
		decoder := s.decoder()
		if s.isRequest || decoder.Family() != payload.FamilyLLM || decoder.ResponseMetadata(s.body).Failure() != "" {
			continue
		}
		other := s.body
		other.Data = volatileStrings.ReplaceAll(other.Data, []byte("${0}x"))
		other.Data = volatileNumbers.ReplaceAll(other.Data, []byte("${0}0"))
		if string(other.Data) == string(s.body.Data) {
			continue
		}
		checked++
		if got, want := result(decoder, other), result(decoder, s.body); !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %v\nwant %v", s.name, got, want)
		}
	}
	if checked < minChecked {
		t.Errorf("got %d responses with bookkeeping, want at least %d", checked, minChecked)
	}
}

func TestResponseValuesOfPredictiveModels(t *testing.T) {
	const infer, forecast = "/v2/models/m/infer", "/v1/timeseries/forecast"
	texts := func(data string) string { return `{"outputs":[{"datatype":"BYTES","data":` + data + `}]}` }
	for name, test := range map[string]struct {
		path, first, second string
		wantEqual           bool
	}{
		"JSON in a tensor":   {infer, texts(`["{\"a\":1,\"b\":2}"]`), texts(`["{\"b\": 2, \"a\": 1}"]`), true},
		"nested data":        {infer, texts(`[["[1,2]"]]`), texts(`[["[1, 2]"]]`), true},
		"another field":      {infer, texts(`["{\"a\":1}"]`), texts(`["{\"a\":2}"]`), false},
		"printed dictionary": {infer, texts(`["{'a':1}"]`), texts(`["{'a': 1}"]`), false},
		"ID of a forecast":   {forecast, `{"outputs":[{"id":"a"}]}`, `{"outputs":[{"id":"b"}]}`, true},
		"another forecast":   {forecast, `{"outputs":[{"content":[1]}]}`, `{"outputs":[{"content":[2]}]}`, false},
	} {
		decoder := payload.ForPath(test.path)
		first, second := valuetree.ResponseValue(decoder, textBody(test.first)), valuetree.ResponseValue(decoder, textBody(test.second))
		if reflect.DeepEqual(first, second) != test.wantEqual {
			t.Errorf("%s: got %v and %v, want equal: %t", name, first, second, test.wantEqual)
		}
	}
}
