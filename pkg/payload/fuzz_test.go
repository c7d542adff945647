/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"encoding/json"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/valuetree"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

func FuzzOpenAIChat(f *testing.F)       { fuzzDecoder(f, payload.ProtocolOpenAIChat) }
func FuzzOpenAIResponses(f *testing.F)  { fuzzDecoder(f, payload.ProtocolOpenAIResponses) }
func FuzzOpenAIEmbeddings(f *testing.F) { fuzzDecoder(f, payload.ProtocolOpenAIEmbeddings) }
func FuzzOpenAIAudio(f *testing.F)      { fuzzDecoder(f, payload.ProtocolOpenAIAudio) }
func FuzzAnthropic(f *testing.F)        { fuzzDecoder(f, payload.ProtocolAnthropic) }
func FuzzGemini(f *testing.F)           { fuzzDecoder(f, payload.ProtocolGemini) }
func FuzzOllama(f *testing.F)           { fuzzDecoder(f, payload.ProtocolOllama) }
func FuzzLlamaCpp(f *testing.F)         { fuzzDecoder(f, payload.ProtocolLlamaCpp) }
func FuzzMCP(f *testing.F)              { fuzzDecoder(f, payload.ProtocolMCP) }
func FuzzA2A(f *testing.F)              { fuzzDecoder(f, payload.ProtocolA2A) }
func FuzzJSONRPC(f *testing.F)          { fuzzDecoder(f, payload.ProtocolJSONRPC) }
func FuzzKServeV1(f *testing.F)         { fuzzDecoder(f, payload.ProtocolKServeV1) }
func FuzzKServeForecast(f *testing.F)   { fuzzDecoder(f, payload.ProtocolKServeForecast) }
func FuzzOpenInference(f *testing.F)    { fuzzDecoder(f, payload.ProtocolOpenInference) }
func FuzzMLflow(f *testing.F)           { fuzzDecoder(f, payload.ProtocolMLflow) }
func FuzzCSV(f *testing.F)              { fuzzDecoder(f, payload.ProtocolCSV) }
func FuzzGeneric(f *testing.F)          { fuzzDecoder(f, payload.ProtocolGeneric) }

// fuzzDecoder decodes arbitrary bytes as the request and the response of each exchange in a protocol's test data.
func fuzzDecoder(f *testing.F, protocol payload.Protocol) {
	samples := loadSamples(f, string(protocol))
	for _, s := range loadSamples(f, "servers") {
		if s.decoder().Protocol() == protocol {
			samples = append(samples, s)
		}
	}
	for i, s := range samples {
		f.Add(uint8(i), uint8(i), s.body.Data)
	}
	f.Fuzz(func(t *testing.T, sampleIndex, chunkSize uint8, data []byte) {
		s := samples[int(sampleIndex)%len(samples)]
		decoder, body := s.decoder(), s.body
		body.Data = data
		replayable.FindBlocker(payload.Detect(payload.Request{Body: body}), body)
		replayable.FindBlocker(decoder, body)
		valuetree.ResponseValue(decoder, body)
		valuetree.Generated(decoder, body)
		search.HasOnlyTextTensors(data, s.isRequest, utf8.ValidString)
		replayable.WithModel(s.request.Path, data, "m")
		checkSpans(t, decoder, data)
		checkChat(t, decoder, body)

		response := contents.Response(decoder, body)
		for _, p := range []payload.Payload{contents.Request(decoder, body), response} {
			if text := llmtext.Input(p) + llmtext.Output(p) + llmtext.Reasoning(p) + p.SearchText; !utf8.ValidString(text) {
				t.Errorf("invalid UTF-8: %q", text)
			}
		}
		checkBrief(t, contents.BriefRequest(decoder, body), contents.Request(decoder, body))
		_ = llmtext.Input(contents.RequestWithoutAnswers(decoder, body))
		usage := response.Usage
		if usage.InputTokens < usage.CachedTokens || usage.OutputTokens < usage.ReasoningTokens {
			t.Errorf("a part exceeds the whole: %+v", usage)
		}

		whole := feed(decoder, body, defaultLimit, fixedSize(len(data)))
		chunked := feed(decoder, body, defaultLimit, fixedSize(int(chunkSize)+1))
		if !reflect.DeepEqual(chunked, whole) {
			t.Errorf("in chunks: %+v\nwhole: %+v", chunked, whole)
		}
		if whole.Err == nil && (!json.Valid([]byte(whole.Merged)) || response.Failure() != "") {
			t.Errorf("%+v was merged into %s", response.Metadata, whole.Merged)
		}
		if findsToken(decoder, data, int(chunkSize)+1) != findsToken(decoder, data, len(data)+1) {
			t.Error("the first token depends on the size of the chunks")
		}
	})
}

func findsToken(decoder payload.Decoder, data []byte, chunkSize int) bool {
	detector := decoder.NewTokenDetector()
	if detector == nil {
		return false
	}
	for chunk := range slices.Chunk(data, chunkSize) {
		detector.Write(chunk)
	}
	return detector.HasToken()
}

func checkSpans(t *testing.T, decoder payload.Decoder, data []byte) {
	if masked := redactCredentials(string(data)); json.Valid(data) && !json.Valid([]byte(masked)) {
		t.Errorf("%s was masked to %s", data, masked)
	}
	tape := jsonview.NewTape()
	defer tape.Release()
	all := [][]payload.Span{decoder.Structure(tape.ReadLenient(string(data), 0)), payload.OutputRepeats(data)}
	for _, text := range search.SplitTexts(data) {
		all = append(all, text.Spans)
	}
	for _, spans := range all {
		if redacted := payload.Replace(data, spans, `"***"`); json.Valid(data) && !json.Valid(redacted) {
			t.Errorf("%s was redacted to %s", data, redacted)
		}
	}
}

// TestAllocationFollowsTheBody packs many small values into bodies.
func TestAllocationFollowsTheBody(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency for the race detector")
	}
	const factor, fixedBytes = 10, 4 << 20
	calls := strings.Repeat(`{"function":{"name":"a"}},`, 1<<15)
	many := strings.Repeat("{},", 1<<17) + "{}"
	for name, text := range map[string]string{
		"usage":     `{"usage":{"a":[` + many + `]}}`,
		"choices":   `{"choices":[` + many + `]}`,
		"error":     `{"error":{"code":[` + many + `]}}`,
		"empty":     `{"messages":[` + many + `]}`,
		"array":     `[` + many + `]`,
		"nesting":   strings.Repeat(`{"a":`, 10_000) + `"a"` + strings.Repeat("}", 10_000),
		"strings":   `{"input":[` + strings.Repeat(`"a",`, 1<<17) + `"a"]}`,
		"messages":  `{"messages":[` + strings.Repeat(`{"role":"user","content":"a"},`, 1<<15) + `{}]}`,
		"calls":     `{"choices":[{"message":{"tool_calls":[` + calls + `{}]}}]}`,
		"instances": `{"instances":[` + strings.Repeat(`{"a":1.5},`, 1<<16) + `{}]}`,
	} {
		for _, path := range []string{chatPath, "/v1/models/m:predict"} {
			decoder := payload.ForPath(path)
			for _, body := range []payload.Body{textBody(text), textBody(events(text))} {
				for operation, run := range map[string]func(){
					"DecodeRequest":  func() { contents.Request(decoder, body) },
					"DecodeResponse": func() { contents.Response(decoder, body) },
					"Stream":         func() { feed(decoder, body, defaultLimit, fixedSize(32<<10)) },
				} {
					var before, after runtime.MemStats
					runtime.ReadMemStats(&before)
					run()
					runtime.ReadMemStats(&after)
					if got := after.TotalAlloc - before.TotalAlloc; got > factor*uint64(len(body.Data))+fixedBytes {
						t.Errorf("%s of %s at %s: %d bytes allocate %d", operation, name, path, len(body.Data), got)
					}
				}
			}
		}
	}
}

// checkChat verifies that what a chat has as exact JSON can be written as JSON.
func checkChat(t *testing.T, decoder payload.Decoder, body payload.Body) {
	chat := contents.Chat(decoder, body)
	for _, answer := range contents.Answers(decoder, body) {
		chat.Messages = append(chat.Messages, answer.Messages...)
	}
	var objects []string
	for _, tool := range chat.Tools {
		if tool.Inexact == llm.Exact {
			objects = append(objects, tool.Schema)
		}
	}
	for _, message := range chat.Messages {
		for _, part := range message.Parts {
			if part.Kind == llm.PartToolCall && part.Inexact == llm.Exact {
				objects = append(objects, part.Text)
			}
		}
	}
	for _, object := range objects {
		if !json.Valid([]byte(object)) || !utf8.ValidString(object) || object[0] != '{' {
			t.Errorf("not a JSON object: %q", object)
		}
	}
}
