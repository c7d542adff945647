/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay_test

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/replay"
)

// TestCompare: what is the same, and how much changed, for each kind of answer.
func TestCompare(t *testing.T) {
	const chat, embeddings, nothing = "/v1/chat/completions", "/v1/embeddings", ""
	says := func(message string) string { return `{"choices":[{"message":` + message + `}]}` }
	calls := func(calls ...string) string {
		return says(`{"content":null,"tool_calls":[` + strings.Join(calls, ",") + `]}`)
	}
	call := func(id int, name, arguments string) string {
		return fmt.Sprintf(`{"id":"call_%d","type":"function","function":{"name":%q,"arguments":%q}}`, id, name, arguments)
	}
	embedding := func(data string) string { return `{"data":[{"embedding":` + data + `}]}` }
	inBase64 := func(values ...float32) string {
		data, _ := binary.Append(nil, binary.LittleEndian, values)
		return `"` + base64.StdEncoding.EncodeToString(data) + `"`
	}
	tensor := func(datatype string, values any) string {
		data, _ := binary.Append(nil, binary.LittleEndian, values)
		head := fmt.Sprintf(`{"outputs":[{"name":"y","datatype":%q,"parameters":{"binary_data_size":%d}}]}`, datatype, len(data))
		return fmt.Sprintf("%d:%s%s", len(head), head, data)
	}
	for what, test := range map[string]struct {
		path, before, now string
		changed           float64
		where             string
	}{
		"members in another order":  {nothing, `{"a":1,"b":[true,null]}`, `{"b":[true,null],"a":1}`, 0, ""},
		"another type":              {nothing, `{"a":"1"}`, `{"a":1}`, 1, "a"},
		"a member more":             {nothing, `{"a":1}`, `{"a":1,"b":2}`, 0.5, "b"},
		"what names the answer":     {"/v2/models/m/infer", `{"id":"1","model_name":"a","predictions":[1]}`, `{"id":"2","model_name":"b","predictions":[1]}`, 0, ""},
		"a member that is left out": {nothing, `{"result":1,"request":{"id":"a"}}`, `{"result":1,"request":{"id":"b"}}`, 0, ""},
		"an id within":              {nothing, `{"result":1,"order":{"id":"a"}}`, `{"result":1,"order":{"id":"b"}}`, 0.5, "order.id"},

		"other items":                 {nothing, `{"predictions":[[4812345,4812399]]}`, `{"predictions":[[4812001,4812399]]}`, 0.5, "predictions"},
		"a long id":                   {nothing, `[1234567890123456789]`, `[1234567890123456788]`, 1, ""},
		"a measured number":           {nothing, `{"predictions":[1000.5]}`, `{"predictions":[1001.5]}`, 0, ""},
		"a measured number, rounded":  {nothing, `[1,0]`, `[0.9999,0.0000001]`, 0, ""},
		"a number outside":            {nothing, `{"predictions":[1.5,2.5]}`, `{"predictions":[1.5,4.5]}`, 0.5, "predictions"},
		"another sign":                {nothing, `[1.5]`, `[-1.5]`, 1, ""},
		"a score near 0":              {nothing, `{"score":0.0000000012}`, `{"score":0.0000000034}`, 0, ""},
		"an id beside a score":        {nothing, `[[100001,0.93]]`, `[[100007,0.93]]`, 0.5, ""},
		"a score that is whole once":  {nothing, `{"scores":[3,0.5]}`, `{"scores":[3.0001,0.5]}`, 0, ""},
		"a score beside an id":        {nothing, `[[100001,0.93]]`, `[[100001,0.02]]`, 0.5, ""},
		"items of other users":        {nothing, `[[101,102],[103]]`, `[[101],[102,103]]`, 0.75, ""},
		"a hidden value":              {nothing, `{"card":"***","a":1}`, `{"card":"4111","a":1}`, 0, ""},
		"an item's id":                {nothing, `{"id":17}`, `{"id":99}`, 1, "id"},
		"a ranking of names":          {nothing, `{"best":[{"name":"A"},{"name":"B"}]}`, `{"best":[{"name":"B"},{"name":"A"}]}`, 1, "best.name"},
		"no number, as Python has it": {nothing, `{"a":[NaN, 1.5],"b":"NaN, or \"Infinity"}`, `{"a":[NaN,1.5],"b":"NaN, or \"Infinity"}`, 0, ""},
		"a number for none":           {nothing, `[NaN,-Infinity]`, `[0.5,-Infinity]`, 0.5, ""},
		"a shorter list":              {nothing, `[1,2,3,4]`, `[1,2,3]`, 0.25, ""},

		"a tensor":                   {nothing, tensor("FP32", []float32{1, float32(math.NaN())}), tensor("FP32", []float32{1.001, float32(math.NaN())}), 0, ""},
		"another tensor":             {nothing, tensor("FP64", []float64{1, 2}), tensor("FP64", []float64{1, 3}), 0.25, "outputs.data"},
		"another precision":          {nothing, tensor("FP32", []float32{0.5, -2}), tensor("FP16", []uint16{0x3800, 0xc000}), 0.25, "outputs.datatype"}, // The datatype.
		"other whole numbers":        {nothing, tensor("INT64", []int64{-1, 1 << 60}), tensor("INT64", []int64{-1, 1<<60 + 1}), 0.25, "outputs.data"},
		"CSV":                        {nothing, "a,b\n1.5,cat\nnan,dog\n", "a,b\n1.501,cat\nNaN,dog\n", 0, ""},
		"a cell":                     {nothing, "1.5,cat\n2.5,dog\n", "1.5,cat\n2.5,cow\n", 0.25, ""},
		"embeddings":                 {embeddings, embedding(`[0.5,-0.5,0.25]`), embedding(`[0.501,-0.499,0.251]`), 0, ""},
		"embeddings in base64":       {embeddings, embedding(inBase64(0.5, -0.5, 0.25)), embedding(inBase64(0.501, -0.499, 0.251)), 0, ""},
		"an embedding of nothing":    {embeddings, embedding(`[0.1,0.2]`), embedding(`[0.0,0.0]`), 1, "data.embedding"},
		"one of many embeddings":     {"/api/embed", `{"embeddings":[[0.1,0.2],[0.3,0.4]]}`, `{"embeddings":[[0.1,0.2],[0.4,-0.3]]}`, 0.5, "embeddings"},
		"an order's number":          {chat, calls(call(1, "pay", `{"order":12345678901234567}`)), calls(call(1, "pay", `{"order":12345678901234568}`)), 0.5, ""},
		"another embedding":          {embeddings, embedding(inBase64(0.5, 0)), embedding(inBase64(0, 0.5)), 1, "data.embedding"},
		"labels":                     {nothing, `{"predictions":["cat","dog"]}`, `{"predictions":["cat","cow"]}`, 2. / 3, "predictions"},
		"another rank":               {nothing, `["cat","dog","cow"]`, `["dog","cat","cow"]`, 1. / 3, ""},
		"scores of labels":           {nothing, `[{"label":"cat","score":0.75},{"label":"dog","score":0.25}]`, `[{"label":"cat","score":0.751},{"label":"dog","score":0.249}]`, 0, ""},
		"ranked documents":           {"/v1/rerank", `{"results":[{"index":3,"relevance_score":0.75},{"index":1,"relevance_score":0.25}]}`, `{"results":[{"index":1,"relevance_score":0.75},{"index":3,"relevance_score":0.25}]}`, 0.5, "results.index"},
		"outputs in another order":   {nothing, `{"outputs":[{"name":"a","data":[1]},{"name":"b","data":[2]}]}`, `{"outputs":[{"name":"b","data":[2]},{"name":"a","data":[1]}]}`, 0, ""},
		"words on other lines":       {nothing, "the quick\nfox", "the  quick fox", 0, ""},
		"another word":               {nothing, "the quick fox", "the slow fox", 1. / 3, ""},
		"no answer any more":         {nothing, `{"a":1}`, "", 1, ""},
		"what a model says":          {chat, says(`{"content":"Paris is it"}`), says(`{"content":"Paris is it","refusal":null}`), 0, ""},
		"a stream":                   {chat, "data: {\"choices\":[{\"delta\":{\"content\":\"Hello\"}}]}\n\ndata: {\"choices\":[{\"delta\":{\"content\":\" you\"}}]}\n\ndata: [DONE]\n\n", says(`{"content":"Hello you"}`), 0, ""},
		"calls in another order":     {chat, calls(call(1, "book", `{"city": "Paris", "nights": 2}`), call(2, "pay", `{}`)), calls(call(3, "pay", `{}`), call(4, "book", `{"nights":2,"city":"Paris"}`)), 0, ""},
		"another argument of a tool": {chat, calls(call(1, "book", `{"nights":2}`)), calls(call(1, "book", `{"nights":3}`)), 0.5, ""},
	} {
		exchange := func(answer string) *table.Exchange {
			x := &table.Exchange{Path: test.path, Response: answer}
			if length, body, found := strings.Cut(answer, ":{\"outputs"); found {
				var n int64
				_, _ = fmt.Sscan(length, &n)
				x.Response, x.ResponseBinary, x.ResponseJSONBytes = "", []byte("{\"outputs"+body), &n
			}
			if strings.HasPrefix(what, "CSV") || what == "a cell" {
				x.ResponseType = "text/csv; charset=utf-8"
			}
			x.ReadOutput()
			return x
		}
		got := replay.Rules{Tolerance: 0.01, Ignore: []string{"request.id"}}.Compare(exchange(test.before), exchange(test.now))
		if math.Abs(got.Changed-test.changed) > 1e-9 || strings.Join(got.Where, " ") != test.where {
			t.Errorf("%s: %+v, want %v in %q", what, got, test.changed, test.where)
		}
	}
}
