/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package media_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
)

func randomBase64(size int) string {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return base64.StdEncoding.EncodeToString(data)
}

func wrap(text string, width int, lineBreak string) string {
	return string(bytes.Join(slices.Collect(slices.Chunk([]byte(text), width)), []byte(lineBreak)))
}

// cut returns the output for a body in chunks, and checks the bounds on which a caller's buffer relies.
func cut(t testing.TB, body []byte, chunkBytes int) (out []byte, savedBytes int64) {
	t.Helper()
	var cutter media.Cutter
	for chunk := range slices.Chunk(body, chunkBytes) {
		maxLength := len(out) + len(chunk)
		out = cutter.Append(out, chunk)
		if len(out) > maxLength || cutter.PendingBytes() >= 64<<10 {
			t.Fatalf("got %d bytes, %d of them pending, want at most %d", len(out), cutter.PendingBytes(), maxLength)
		}
	}
	return out, cutter.SavedBytes()
}

func TestCutter(t *testing.T) {
	file := randomBase64(10_000)
	replace := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(file) }

	// The value stands for @ in the body. Without a size, it must stay.
	for name, test := range map[string]struct{ body, value, wantSize string }{
		"whole strings":      {`{"a":"@","b":["@"]}`, file, "10000"},
		"data URL":           {`"data:image/png;base64,@"`, file, "10000"},
		"within a text":      {`"Look:\n@\nWhat is \"it\"?"`, file, "10000"},
		"between escapes":    {`"\u00e9@\t@\\"`, file, "10000"},
		"URL-safe":           {`"@"`, replace("+", "-", "/", "_", "=", ""), "10000"},
		"PHP":                {`"@"`, replace("/", `\/`), "10000"},
		"Gson and .NET":      {`"@"`, replace("=", `\u003d`, "+", `\u002B`), "10000"},
		"MIME":               {`"@"`, wrap(file, 76, `\r\n`), "10000"},
		"PEM":                {`"@\n-----END"`, wrap(file, 64, `\n`), "10000"},
		"JSON in a string":   {`"{\"data\":\"@\"}"`, replace("/", `\\\/`, "=", `\\u003d`), "10000"},
		"quote in a comment": {": 5\" disk\n\ndata: {\"a\":\"@\"}\n\n", file, "10000"},
		"shortest run":       {`"@"`, file[:4096], "3072"},
		"too short":          {`"@"`, file[:4095], ""},
		"list of words":      {`"@"`, wrap(file, 59, `\n`), ""},
		"long lines":         {`"@"`, wrap(file, 81, `\n`), ""},
		"paragraphs":         {`"@"`, wrap(file, 76, `\n\n`), ""},
		"escaped Chinese":    {`"@"`, strings.Repeat(`\u4e41`, 5000), ""},
		"number":             {`["\\",@]`, strings.Repeat("1", 5000), ""},
	} {
		t.Run(name, func(t *testing.T) {
			body := strings.ReplaceAll(test.body, "@", test.value)
			want := body
			if test.wantSize != "" {
				want = strings.ReplaceAll(test.body, "@", "[bytes omitted by Sidenote: "+test.wantSize+"]")
			}
			for _, chunkBytes := range []int{1, 7, 4096, len(body)} {
				if got, _ := cut(t, []byte(body), chunkBytes); string(got) != want {
					t.Errorf("chunks of %d: got %.200s, want %.200s", chunkBytes, got, want)
				}
			}

			var text, wantText string
			if json.Unmarshal([]byte(body), &text) == nil && json.Unmarshal([]byte(want), &wantText) == nil {
				if got := llmtext.CutMedia(text); got != wantText {
					t.Errorf("CutMedia: got %.200s, want %.200s", got, wantText)
				}
			}
		})
	}
}

func TestCutterEmptiesLogProbabilities(t *testing.T) {
	const (
		kept = `{"text":"\"logprobs\":[1] \\","name":"logprobs","data":[1],"top_logprobs":5,"token_ids":[7],`
		body = kept + `"logprobs" : {"content":[{"token":"\"}"}]},"prompt_logprobs":[null,{}],"end":[1]}`
		want = kept + `"logprobs" : {},"prompt_logprobs":[],"end":[1]}`
	)
	for chunkBytes := 1; chunkBytes <= len(body); chunkBytes++ {
		cutter := media.Cutter{CutsLogProbabilities: true}
		data := []byte(body)
		out := data[:0]
		for chunk := range slices.Chunk(data, chunkBytes) {
			out = cutter.Append(out, chunk)
		}
		if string(out) != want || cutter.SavedBytes() != int64(len(body)-len(want)) {
			t.Fatalf("in chunks of %d: got %s and %d saved bytes, want %s", chunkBytes, out, cutter.SavedBytes(), want)
		}
	}
}

func FuzzCutter(f *testing.F) {
	// Mutation alone would not produce long runs.
	expander := strings.NewReplacer("@", strings.Repeat("1", 4094), "#", strings.Repeat(randomBase64(57)+`\r\n`, 53))
	for _, seed := range []string{
		`{"a":"@ab\/c=\u002Bd\/=","b":@11}`, `["\\@\/\u003d\\","\"##\""]`,
		`"\\u00@ab\\\\\\\\\/@\ud83d\ude00"`, "data: \"@@\n\"@@\\",
	} {
		f.Add(seed, uint16(0))
		f.Add(seed, uint16(4095))
	}
	f.Fuzz(func(t *testing.T, pattern string, chunkBytes uint16) {
		body := []byte(expander.Replace(pattern[:min(len(pattern), 200)]))
		got, savedBytes := cut(t, body, int(chunkBytes)+1)

		inPlace := bytes.Clone(body)
		if !bytes.Equal(got, new(media.Cutter).Append(inPlace[:0], inPlace)) {
			t.Error("the output depends on the chunks")
		}
		if !json.Valid(body) {
			return
		}
		if !json.Valid(got) {
			t.Error("the output is not valid JSON")
		}
		if int64(len(body)-len(got)) != savedBytes || (savedBytes == 0 && !bytes.Equal(got, body)) {
			t.Errorf("%d bytes have changed into %d, but %d were saved", len(body), len(got), savedBytes)
		}
		middle := min(int(chunkBytes), len(body))
		if !json.Valid(append(new(media.Cutter).Append(nil, body[:middle]), body[middle:]...)) {
			t.Error("the rest of the body does not continue the output")
		}
	})
}

func BenchmarkCutter(b *testing.B) {
	file := randomBase64(1 << 20)
	for name, text := range map[string]string{
		"base64":          file,
		"escaped slashes": strings.ReplaceAll(file, "/", `\/`),
		"wrapped lines":   wrap(file, 76, `\r\n`),
		"prose":           strings.Repeat(`The parcel left on Monday.\n`, 25_000),
	} {
		b.Run(name, func(b *testing.B) {
			body := []byte(`"` + text + `"`)
			out := make([]byte, 0, len(body))
			b.SetBytes(int64(len(body)))
			for b.Loop() {
				new(media.Cutter).Append(out, body)
			}
		})
	}
}
