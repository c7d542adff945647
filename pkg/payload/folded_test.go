/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// foldEvents indents the JSON object of each data line, so that it takes several.
func foldEvents(stream, lineBreak string, hasBlankLines bool) (folded string, count int) {
	var out strings.Builder
	for line := range strings.Lines(stream) {
		line = strings.TrimRight(line, "\r\n")
		var indented bytes.Buffer
		if data, isData := strings.CutPrefix(line, "data: {"); isData && json.Indent(&indented, []byte("{"+data), "", " ") == nil {
			line = "data: " + strings.ReplaceAll(indented.String(), "\n", lineBreak+"data: ")
			count++
		}
		if line != "" || hasBlankLines {
			out.WriteString(line + lineBreak)
		}
	}
	return out.String(), count
}

func compactJSON(text string) string {
	var compact bytes.Buffer
	_ = json.Compact(&compact, []byte(text)) // A stream that was not merged has no JSON.
	return compact.String()
}

func TestFoldedEventsSayTheSame(t *testing.T) {
	random, foldedCount := rand.New(rand.NewPCG(1, 2)), 0
	for _, s := range loadSamples(t, "*") {
		want := feed(s.decoder(), s.body, defaultLimit, fixedSize(1<<20))
		for _, lineBreak := range []string{"\n", "\r\n", "\r"} {
			text, count := foldEvents(string(s.body.Data), lineBreak, random.IntN(2) == 0)
			if count == 0 {
				continue
			}
			foldedCount++
			body := payload.Body{ContentType: s.body.ContentType, Data: []byte(text)}
			for _, size := range []int{1, 2 + random.IntN(300), 1 << 20} {
				got := feed(s.decoder(), body, defaultLimit, fixedSize(size))
				if !reflect.DeepEqual(got.Metadata, want.Metadata) || compactJSON(got.Merged) != compactJSON(want.Merged) {
					t.Fatalf("%s with %q in chunks of %d:\ngot  %+v\nwant %+v", s.name, lineBreak, size, got, want)
				}
			}
			got, want := llmtext.Output(contents.Response(s.decoder(), body)), llmtext.Output(contents.Response(s.decoder(), s.body))
			isWholeBody := strings.HasPrefix(want, "data:")
			if !isWholeBody && strings.Join(strings.Fields(got), "") != strings.Join(strings.Fields(want), "") {
				t.Errorf("%s with %q: got the output %q, want %q", s.name, lineBreak, got, want)
			}
		}
	}
	if foldedCount < 90 {
		t.Errorf("folded %d streams, want at least 90", foldedCount)
	}
}

func TestBrokenFrameDoesNotSwallowTheNext(t *testing.T) {
	const last = `data: {"object":"chat.completion.chunk","choices":[],"usage":{"prompt_tokens":3,"completion_tokens":2}}`
	decoder := payload.ForPath("/v1/chat/completions")
	want := decoder.ResponseMetadata(payload.Body{Data: []byte(last + "\n")}).Usage
	if reflect.ValueOf(want).IsZero() {
		t.Fatal("the last frame has no usage")
	}
	for _, broken := range []string{`{"a":"cut`, `{"a":1`, `{"a":{}`, "{", "{\"a\":[\n"} {
		body := payload.Body{Data: []byte("data: " + broken + "\n" + last + "\n")}
		for _, size := range []int{1, 1 << 20} {
			if got := feed(decoder, body, defaultLimit, fixedSize(size)).Metadata.Usage; !reflect.DeepEqual(got, want) {
				t.Errorf("after %q in chunks of %d: got %+v, want %+v", broken, size, got, want)
			}
		}
	}
}

func TestEndlessFoldedEventTakesBoundedMemory(t *testing.T) {
	stream := payload.ForPath("/v1/chat/completions").NewStream(payload.StreamOptions{})
	stream.Write([]byte("data: {\"a\": [\n"))
	for range 50_000 {
		stream.Write([]byte("data: {\"text\": \"a piece of an endless list\"},\n"))
	}
	if size := stream.MemoryBytes(); size > 256<<10 {
		t.Errorf("got %d bytes, want at most 256 KiB", size)
	}
}
