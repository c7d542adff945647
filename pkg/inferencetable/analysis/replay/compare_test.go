/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

// compareCase has two response bodies, and the share and the space-separated fields by which they differ.
type compareCase struct {
	name               string
	recorded, replayed string
	wantShare          float64
	wantFields         string
}

// assertDifferences puts the bodies of each case into copies of an exchange, and compares those.
func assertDifferences(t *testing.T, template table.Exchange, cases []compareCase) {
	t.Helper()
	withResponse := func(body string) *table.Exchange {
		x := template
		if header, _, hasTensor := strings.Cut(body, tensorHeaderEnd); hasTensor {
			x.ResponseJSONBytes = new(int64(len(header) + len(tensorHeaderEnd)))
		}
		x.SetResponseBody([]byte(body))
		decode.Response(&x)
		return &x
	}
	comparer := Comparer{Tolerance: 0.01, AbsoluteTolerance: 1e-6, IgnoredFields: []string{"request.id"}}
	for _, c := range cases {
		got := comparer.Compare(withResponse(c.recorded), withResponse(c.replayed))
		if !(math.Abs(got.Share-c.wantShare) < 1e-9) || strings.Join(got.Fields, " ") != c.wantFields {
			t.Errorf("%s: got %+v, want a share of %v in %q", c.name, got, c.wantShare, c.wantFields)
		}
	}
}

func littleEndian(values any) []byte {
	data, _ := binary.Append(nil, binary.LittleEndian, values)
	return data
}

func TestCompareJSON(t *testing.T) {
	assertDifferences(t, table.Exchange{}, []compareCase{
		{"field order", `{"a":1,"b":[true,null]}`, `{"b":[true,null],"a":1}`, 0, ""},
		{"another type", `{"a":"1"}`, `{"a":1}`, 1, "a"},
		{"booleans", `{"a":true,"b":false}`, `{"a":false,"b":null}`, 1, "a b"},
		{"added field", `{"a":1}`, `{"a":1,"b":2}`, 0.5, "b"},
		{"ignored field", `{"result":1,"request":{"id":"a"}}`, `{"result":1,"request":{"id":"b"}}`, 0, ""},
		{"nested ID", `{"result":1,"order":{"id":"a"}}`, `{"result":1,"order":{"id":"b"}}`, 0.5, "order.id"},
		{"ID as the result", `{"id":17}`, `{"id":99}`, 1, "id"},
		{"shorter list", `[1,2,3,4]`, `[1,2,3]`, 0.25, ""},
		{"longer list", `[true]`, `[true,true]`, 0.5, ""},
		{"regrouped lists", `[[101,102],[103]]`, `[[101],[102,103]]`, 0.75, ""},
		{"number that became a list", `{"a":5}`, `{"a":[5]}`, 1, "a"},
		{"rows that became numbers", `[[0.5],[0.25]]`, `[0.5,0.25]`, 1, ""},
		{"empty response", `{"a":1}`, "", 1, ""},
		{"previously empty response", "", `{"a":1}`, 1, ""},
	})
}

func TestCompareNumbers(t *testing.T) {
	assertDifferences(t, table.Exchange{}, []compareCase{
		{"close integers", `{"items":[[4812345,4812399]]}`, `{"items":[[4812001,4812399]]}`, 0.5, "items"},
		{"integers beyond float64", `[1234567890123456789]`, `[1234567890123456788]`, 1, ""},
		{"within the tolerance", `{"predictions":[1000.5]}`, `{"predictions":[1001.5]}`, 0, ""},
		{"beyond the tolerance", `{"predictions":[1.5,2.5]}`, `{"predictions":[1.5,4.5]}`, 0.5, "predictions"},
		{"at the relative tolerance", `[1.0,0.3,70.0]`, `[0.99,0.297,69.3]`, 0, ""},
		{"just beyond the relative tolerance", `[1.0]`, `[0.98999]`, 1, ""},
		{"at the absolute tolerance", `[0.000002,0.000011,0.000031]`, `[0.000003,0.000012,0.000032]`, 0, ""},
		{"just beyond the absolute tolerance", `[0.000011]`, `[0.000012001]`, 1, ""},
		{"rounded floats", `[1,0]`, `[0.9999,0.0000001]`, 0, ""},
		{"float written as an integer", `{"scores":[3,0.5]}`, `{"scores":[3.0001,0.5]}`, 0, ""},
		{"another sign", `[1.5]`, `[-1.5]`, 1, ""},
		{"near zero", `{"score":0.0000000012}`, `{"score":0.0000000034}`, 0, ""},
		{"ID beside a score", `[[100001,0.93]]`, `[[100007,0.93]]`, 0.5, ""},
		{"score beside an ID", `[[100001,0.93]]`, `[[100001,0.02]]`, 0.5, ""},
		{"NaN", `{"a":[NaN, 1.5],"b":"NaN, or \"Infinity"}`, `{"a":[NaN,1.5],"b":"NaN, or \"Infinity"}`, 0, ""},
		{"number instead of NaN", `[NaN,-Infinity]`, `[0.5,-Infinity]`, 0.5, ""},
	})
}

func TestCompareRankings(t *testing.T) {
	assertDifferences(t, table.Exchange{}, []compareCase{
		{"another label", `{"predictions":["cat","dog"]}`, `{"predictions":["cat","cow"]}`, 2.0 / 3, "predictions"},
		{"another rank", `["cat","dog","cow"]`, `["dog","cat","cow"]`, 1.0 / 3, ""},
		{"classes", `[{"class":"a"},{"class":"b"}]`, `[{"class":"b"},{"class":"a"}]`, 0.25, ""},
		{"names", `{"best":[{"name":"A"},{"name":"B"}]}`, `{"best":[{"name":"B"},{"name":"A"}]}`, 1, "best.name"},
		{
			"scores within the tolerance",
			`[{"label":"cat","score":0.75},{"label":"dog","score":0.25}]`,
			`[{"label":"cat","score":0.751},{"label":"dog","score":0.249}]`, 0, "",
		},
	})
	assertDifferences(t, table.Exchange{Path: "/v1/rerank"}, []compareCase{{
		"reranked documents",
		`{"results":[{"index":3,"relevance_score":0.75},{"index":1,"relevance_score":0.25}]}`,
		`{"results":[{"index":1,"relevance_score":0.75},{"index":3,"relevance_score":0.25}]}`, 0.5, "results.index",
	}})
}

const tensorHeaderEnd = `}, "name":"y"}]}`

func TestCompareTensors(t *testing.T) {
	tensor := func(datatype string, values any) string {
		data := littleEndian(values)
		const format = `{"outputs":[{"datatype":%q,"parameters":{"binary_data_size":%d%s%s`
		return fmt.Sprintf(format, datatype, len(data), tensorHeaderEnd, data)
	}
	nan := float32(math.NaN())
	assertDifferences(t, table.Exchange{}, []compareCase{
		{"within the tolerance", tensor("FP32", []float32{1, nan}), tensor("FP32", []float32{1.001, nan}), 0, ""},
		{"other floats", tensor("FP64", []float64{1, 2}), tensor("FP64", []float64{1, 3}), 0.25, "outputs.data"},
		{
			"other integers",
			tensor("INT64", []int64{-1, 1 << 60}), tensor("INT64", []int64{-1, 1<<60 + 1}), 0.25, "outputs.data",
		},
		{
			"another precision",
			tensor("FP32", []float32{0.5, -2}), tensor("FP16", []uint16{0x3800, 0xc000}), 0.25, "outputs.datatype",
		},
		{
			"output order",
			`{"outputs":[{"name":"a","data":[1]},{"name":"b","data":[2]}]}`,
			`{"outputs":[{"name":"b","data":[2]},{"name":"a","data":[1]}]}`, 0, "",
		},
	})
	assertDifferences(t, table.Exchange{Path: "/v2/models/m/infer"}, []compareCase{{
		"response ID and model name",
		`{"id":"1","model_name":"a","predictions":[1]}`, `{"id":"2","model_name":"b","predictions":[1]}`, 0, "",
	}})
}

func TestCompareEmbeddings(t *testing.T) {
	list := func(vector string) string { return `{"data":[{"embedding":` + vector + `}]}` }
	encoded := func(vector ...float32) string {
		return list(`"` + base64.StdEncoding.EncodeToString(littleEndian(vector)) + `"`)
	}
	assertDifferences(t, table.Exchange{Path: "/v1/embeddings"}, []compareCase{
		{"small angle", list(`[0.5,-0.5,0.01]`), list(`[0.501,-0.499,0.011]`), 0, ""},
		{"small angle in base64", encoded(0.5, -0.5, 0.25), encoded(0.501, -0.499, 0.251), 0, ""},
		{"right angle", encoded(0.5, 0), encoded(0, 0.5), 1, "data.embedding"},
		{"opposite", encoded(0.5, 0), encoded(-0.5, 0), 1, "data.embedding"},
		{"zero vector", list(`[0.1,0.2]`), list(`[0.0,0.0]`), 1, "data.embedding"},
		{"another dimension", list(`[0.1,0.2]`), list(`[0.1,0.2,0.0]`), 1, "data.embedding"},
	})
	assertDifferences(t, table.Exchange{Path: "/api/embed"}, []compareCase{
		{"one of two", `{"embeddings":[[0.1,0.2],[0.3,0.4]]}`, `{"embeddings":[[0.1,0.2],[0.4,-0.3]]}`, 0.5, "embeddings"},
	})
}

func TestCompareTextAndCSV(t *testing.T) {
	assertDifferences(t, table.Exchange{}, []compareCase{
		{"white space", "the quick\nfox", "the  quick fox", 0, ""},
		{"another word", "the quick fox", "the slow fox", 1.0 / 3, ""},
		{"word order", "dog bites man", "man bites dog", 0.1, ""},
	})
	assertDifferences(t, table.Exchange{ResponseType: "text/csv; charset=utf-8"}, []compareCase{
		{"within the tolerance", "a,b\n1.5,cat\nnan,dog\n", "a,b\n1.501,cat\nNaN,dog\n", 0, ""},
		{"another cell", "1.5,cat\n2.5,dog\n", "1.5,cat\n2.5,cow\n", 0.25, ""},
	})
}

func TestCompareShowsBinaryBodiesAsTypeAndSize(t *testing.T) {
	speech := func(contentType, body string) *table.Exchange {
		x := &table.Exchange{Path: "/v1/audio/speech", ResponseType: contentType}
		x.SetResponseBody([]byte(body))
		decode.Response(x)
		return x
	}
	recorded := speech("audio/wav", "RIFF\xac 1 \x02")
	for _, c := range []struct {
		name         string
		replayed     *table.Exchange
		wantSeverity Severity
		wantNow      string
	}{
		{"other samples", speech("audio/wav", "RIFF\xac 2 \x02"), SeverityBinary, "audio/wav, 9 bytes"},
		{"silence", speech("audio/pcm", "\x00\x00"), SeverityBinary, "audio/pcm, 2 bytes"},
		{"no type", speech("", "\xff"), SeverityBinary, "binary, 1 byte"},
		{"JSON", speech("application/json", `{"a":1}`), SeverityLabel, `{"a":1}`},
	} {
		got := DefaultComparer().Compare(recorded, c.replayed)
		if got.Severity != c.wantSeverity || got.Before != "audio/wav, 9 bytes" || got.Now != c.wantNow {
			t.Errorf("%s: got %+v, want the severity %s and %q", c.name, got, c.wantSeverity, c.wantNow)
		}
	}
}

func TestCompareChats(t *testing.T) {
	call := func(id int, name, arguments string) string {
		return fmt.Sprintf(`{"id":"call_%d","type":"function","function":{"name":%q,"arguments":%q}}`, id, name, arguments)
	}
	calls := func(calls ...string) string {
		return `{"choices":[{"message":{"content":null,"tool_calls":[` + strings.Join(calls, ",") + `]}}]}`
	}
	const stream = `data: {"choices":[{"delta":{"content":"Hello"}}]}` + "\n\n" +
		`data: {"choices":[{"delta":{"content":" you"}}]}` + "\n\ndata: [DONE]\n\n"
	pay := call(1, "pay", `{}`)

	cases := []compareCase{
		{"other fields", chatResponse("Paris"), `{"choices":[{"message":{"content":"Paris","refusal":null}}]}`, 0, ""},
		{"stream", stream, chatResponse("Hello you"), 0, ""},
		{
			"call order",
			calls(call(2, "book", `{"city": "Paris", "nights": 2}`), pay),
			calls(call(3, "pay", `{}`), call(4, "book", `{"nights":2,"city":"Paris"}`)), 0, "",
		},
		{"another tool", calls(pay), calls(call(1, "refund", `{}`)), 0.5, ""},
		{"added call", calls(pay), calls(pay, pay), 1.0 / 3, ""},
		{"another argument", calls(call(1, "book", `{"nights":2}`)), calls(call(1, "book", `{"nights":3}`)), 0.25, ""},
		{"no tolerance", calls(call(1, "pay", `{"sum":1000.5}`)), calls(call(1, "pay", `{"sum":1001.5}`)), 0.25, ""},
		{
			"argument beyond float64",
			calls(call(1, "pay", `{"order":12345678901234567}`)),
			calls(call(1, "pay", `{"order":12345678901234568}`)), 0.25, "",
		},
	}
	assertDifferences(t, table.Exchange{Path: chatPath}, cases)
	// KServe's logger records no path.
	assertDifferences(t, table.Exchange{Request: chatRequest}, cases)
}

func TestCompareIgnoresBookkeeping(t *testing.T) {
	// Each body has a place for bookkeeping (#), and one for a part of the result ($).
	for _, c := range []struct{ name, path, body string }{
		{"Ollama's embeddings", "/api/embed", `{"model":"m#","embeddings":[[1,-$]],"total_duration":#,"load_duration":#}`},
		{
			"Ollama without text", "/api/generate",
			`{"created_at":"#","response":"","thinking":"$","done":true,"context":[#],"eval_duration":#}`,
		},
		{
			"llama.cpp without text", "/completion",
			`{"content":"","stop":true,"id_slot":#,"timings":{"prompt_ms":#},"completion_probabilities":[{"id":$}]}`,
		},
		{
			"stream that ends while it reasons", chatPath,
			`data: {"id":"#","created":#,"system_fingerprint":"#","choices":[{"delta":{"reasoning_content":"$"}}]}` +
				"\n\n" + `data: {"choices":[{"delta":{},"finish_reason":"length"}],"timings":{"cache_n":#}}` + "\n\n",
		},
		{
			"reasoning item", "/v1/responses",
			`{"id":"#","object":"response","output":[{"id":"rs_#","type":"reasoning","encrypted_content":"#",` +
				`"summary":[{"type":"summary_text","text":"$"}]}]}`,
		},
		{
			"chat at another path", "/invocations",
			`{"id":"#","choices":[{"finish_reason":"tool_calls","message":{"tool_calls":[` +
				`{"id":"call_#","function":{"name":"pay","arguments":"{\"sum\":$}"}}]}}]}`,
		},
		{"vLLM's classifier", "/classify", `{"id":"#","created":#,"model":"m","data":[$],"usage":{"prompt_tokens":#}}`},
		{"choices that are no chat", "/quiz", `{"choices":[{"text":"a"}],"correct":$}`},
		{"events", "/predict", ": ping #\n\nid: #\ndata: {\"token\":\"a\"}\n\ndata: $\n\n"},
		{
			"Triton's stream", "/v2/models/m/generate_stream",
			strings.Repeat(`data: {"model_name":"m#","model_version":"#","text_output":"$"}`+"\n\n", 2),
		},
		{"JSON lines", "/predict", `{"request":{"id":"#"},"output":"a"}` + "\n" + `{"output":"$"}` + "\n"},
	} {
		fill := func(bookkeeping, result string) string {
			return strings.NewReplacer("#", bookkeeping, "$", result).Replace(c.body)
		}
		comparer := Comparer{IgnoredFields: []string{"request.id"}}
		if got := compareBodies(comparer, c.path, fill("1", "1"), fill("2", "1")); got.Share != 0 {
			t.Errorf("%s: got %+v for other bookkeeping, want no difference", c.name, got)
		}
		if got := compareBodies(comparer, c.path, fill("1", "1"), fill("2", "2")); got.Share == 0 {
			t.Errorf("%s: got no difference for another result", c.name)
		}
	}
}

func TestCompareTakesBoundedMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const size, maxAllocated = 2 << 20, 110 << 20
	repeat := func(element string) string { return strings.Repeat(element, size/len(element)) }
	for name, body := range map[string]string{
		"numbers": `{"id":"a","outputs":[` + repeat("0,") + `0]}`,
		"objects": `{"id":"a","outputs":[` + repeat(`{"":0},`) + `0]}`,
		"words":   repeat("0 "),
	} {
		recorded := newExchange("/v2/models/m/infer", "{}", body)
		replayed := newExchange("/v2/models/m/infer", "{}", strings.Replace(body, "0", "1", 1))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		difference := DefaultComparer().Compare(recorded, replayed)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > maxAllocated || difference.Share == 0 {
			t.Errorf("%s: allocated %d MiB, and found a share of %v", name, allocated>>20, difference.Share)
		}
		if strings.Contains(body, "id") {
			replayed = newExchange("/v2/models/m/infer", "{}", strings.Replace(body, `"a"`, `"b"`, 1))
			if difference := DefaultComparer().Compare(recorded, replayed); difference.Share != 0 {
				t.Errorf("%s: got %+v for another ID, want no difference", name, difference)
			}
		}
	}
}
