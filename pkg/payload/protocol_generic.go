/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"path"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/unescape"
)

const (
	maxTextBytes  = 64 << 10
	maxFormFields = 100
	// minEmbeddedStringBytes is the shortest run of printable characters that is extracted from binary data.
	minEmbeddedStringBytes = 4
)

// ProtocolGeneric is the fallback. Each body is JSON, JSON lines, server-sent events, a form or plain bytes.
const ProtocolGeneric Protocol = "generic"

// generic is the fallback for an unknown protocol. Its bodies are decoded by decodeGeneric.
type generic struct {
	baseProtocol
}

func (generic) name() Protocol { return ProtocolGeneric }
func (generic) family() Family { return FamilyGeneric }

func (generic) describe() traits {
	return traits{
		// inferencePaths has the routes of vLLM and TorchServe that belong to no protocol.
		inferencePaths: []string{
			"/v1/chat/completions/batch", "/inference/v1/generate", "/generative_scoring", "/pooling", "/classify", "/score",
			"/v1/score", "/predictions/*", "/explanations/*",
		},
		credentials: noCredentials,
	}
}

// observe records metadata only for streams that resemble an LLM API. ReportsError detects errors in other bodies.
func (generic) observe(frame gjson.Result, s *summary) {
	isLLMFrame := observeLLMFrame(frame, s)
	if !isLLMFrame && s.hasLLMFrame {
		s.observeError(frame.Get("error"))
	}
}

// decodeGeneric is the fallback that sets p.Text and p.SearchText if the protocol's decoder found no text.
func decodeGeneric(body Body, isStream bool, p *Payload) {
	kind, text := bodyparse.Classify(body.ContentType, body.Data)
	switch {
	case body.IsProtobuf():
	case kind == bodyparse.Multipart:
		p.SearchText = formText(text)
		p.setText(p.SearchText)
		return
	case isStream || isJSONLines(body.Data):
		p.Text = joinFrames(body.Data)
		if p.Text != "" {
			return
		}
	}
	if kind == bodyparse.Binary {
		p.SearchText = EmbeddedStrings(body.Data)
		return
	}
	p.Truncated = p.Truncated || len(text) > maxTextBytes
	p.setText(unescapeJSON(strings.Clone(text[:min(len(text), maxTextBytes)])))
}

// withoutMedia returns a body with an ellipsis in place of the sound and pictures in its JSON strings.
func withoutMedia(body Body) Body {
	kind, text := bodyparse.Classify(body.ContentType, body.Data)
	if kind == bodyparse.Binary || kind == bodyparse.Multipart {
		return body
	}
	var result []byte
	var previous gjson.Result
	for copied, end := 0, 0; ; {
		gap, _, found := strings.Cut(text[end:], `"`)
		if !found {
			if copied > 0 {
				body.Data = append(result, text[copied:]...)
			}
			return body
		}
		start := end + len(gap)
		value := gjson.Parse(text[start:])
		end = start + len(value.Raw)
		var key string
		if strings.TrimSpace(gap) == ":" {
			key = previous.Str
		}
		if short := elideMedia(key, value.Str); short != value.Str {
			result = jsonview.AppendQuoted(append(result, text[copied:start]...), short)
			copied = end
		}
		previous = value
	}
}

// elideMedia replaces the base64 of binary data in the value of a field by an ellipsis.
func elideMedia(key, value string) string {
	var media []Span
	for blob := range unescape.Blobs(key, value) {
		if !blob.IsText {
			media = append(media, Span{Start: blob.Start, End: blob.End})
		}
	}
	if len(media) == 0 {
		return value
	}
	return string(Replace(jsonview.Bytes(value), media, "…"))
}

func (p *Payload) setText(text string) {
	p.Truncated = p.Truncated || len(text) > maxTextBytes
	p.Text = strutil.Clip(text, maxTextBytes)
}

// letterEscapes matches \uXXXX and \/ in JSON. It also matches \\, so that \\u0041 is not mistaken for an escape.
var letterEscapes = regexp.MustCompile(`\\\\|(\\u[0-9a-fA-F]{4}|\\/)+`)

// unescapeJSON replaces the escapes that some JSON encoders write for ordinary characters.
func unescapeJSON(text string) string {
	if !strings.Contains(text, `\u`) && !strings.Contains(text, `\/`) {
		return text
	}
	return letterEscapes.ReplaceAllStringFunc(text, func(escaped string) string {
		if escaped == `\\` {
			return escaped
		}
		return jsonview.Unescape(escaped)
	})
}

// isJSONLines reports whether one JSON object is followed by another.
func isJSONLines(data []byte) bool {
	if jsonview.FirstKey(data) == "" {
		return false
	}
	var scanner jsonview.ValueScanner
	n, _ := scanner.Scan(jsonview.View(data))
	return jsonview.FirstKey(data[n:]) != ""
}

// joinFrames extracts the text from a stream of an unknown API. It concatenates the strings at the same JSON path
// across frames, so that split words become searchable, and returns one line per path. If each string begins with the
// previous one, as a model's name does, only the last is kept. Non-JSON data is concatenated too. Fields named "type" are skipped.
func joinFrames(data []byte) string {
	joiner := newFrameJoiner()
	text := string(data)
	for frame := range bodyparse.Frames(text + `"`) {
		joiner.add(0, frame, jsonview.MaxDepth)
	}
	joiner.addTextEvents(text)
	return joiner.joinedTexts()
}

// joinTextEvents is joinFrames for only the server-sent events whose data is no JSON object.
func joinTextEvents(data []byte) string {
	joiner := newFrameJoiner()
	joiner.addTextEvents(string(data))
	return joiner.joinedTexts()
}

// frameJoiner joins the strings at the same JSON path across frames, in one assembler fragment per path.
type frameJoiner struct {
	assembler
	seed maphash.Seed
}

func newFrameJoiner() *frameJoiner {
	return &frameJoiner{seed: maphash.MakeSeed()}
}

// joinedTexts returns the joined texts, one per line.
func (j *frameJoiner) joinedTexts() string {
	lines := make([]string, len(j.fragments))
	for i, f := range j.fragments {
		lines[i] = cmp.Or(f.cumulativeText, string(f.text))
	}
	return strutil.ValidUTF8(strings.Join(lines, "\n"))
}

// splitTexts returns the joined texts, one per line. It skips those that the last frame holds in full, such as a model
// name.
func (j *frameJoiner) splitTexts() string {
	var lines []string
	for _, f := range j.fragments {
		if f.cumulativeText == "" {
			lines = append(lines, strutil.ValidUTF8(string(f.text)))
		}
	}
	return strings.Join(lines, "\n")
}

func (j *frameJoiner) add(pathHash int, value gjson.Result, depth int) {
	if value.Type != gjson.JSON {
		j.addString(pathHash, elideMedia("", value.Str))
		return
	}
	if depth == 0 {
		j.addString(pathHash, value.Raw)
		return
	}
	type pathElement struct {
		parent, position, index int
		name                    string
	}
	// Make the "index" field part of the path, to keep the interleaved frames of different choices apart.
	index := 0
	if value.IsObject() && depth < jsonview.MaxDepth {
		index = int(value.Get("index").Int())
	}
	for key, child := range value.ForEach {
		if key.Str == "type" && child.Type == gjson.String {
			continue
		}
		element := pathElement{parent: pathHash, position: int(key.Num), index: index, name: key.Str}
		j.add(int(maphash.Comparable(j.seed, element)), child, depth-1)
	}
}

// addTextEvents adds the server-sent events whose data is a JSON string or plain text.
func (j *frameJoiner) addTextEvents(stream string) {
	if jsonview.StartsWithContainer(stream) {
		return
	}
	for line := range bodyparse.EventLines(stream) {
		switch trimmed := strings.TrimSpace(line.Data.In(stream)); {
		case !line.IsData, trimmed == "[DONE]", strings.HasPrefix(trimmed, "{"):
		case hasAnyPrefix(trimmed, `"`, "[") && jsonview.IsValid(trimmed):
			j.add(0, gjson.Parse(trimmed), jsonview.MaxDepth)
		default:
			j.addString(0, line.Data.In(stream))
		}
	}
}

func (j *frameJoiner) addString(pathHash int, text string) {
	if text == "" {
		return
	}
	j.join(fragment{position: position{item: pathHash}}, maxFragments).appendPiece(text)
}

// EmbeddedStrings returns the runs of printable characters in binary data, one per line, as strings(1) does.
func EmbeddedStrings(data []byte) string {
	var result strings.Builder
	isSeparator := func(r rune) bool { return r == utf8.RuneError || !unicode.IsGraphic(r) }
	for run := range bytes.FieldsFuncSeq(data, isSeparator) {
		if len(run) < minEmbeddedStringBytes {
			continue
		}
		if result.Len() > 0 {
			result.WriteByte('\n')
		}
		result.Write(run)
	}
	return result.String()
}

// formText returns a line "name: text" per field of a multipart form. The content of a file follows if it is text.
func formText(form string) string {
	var lines []string
	for part := range bodyparse.FormParts(form) {
		if len(lines) >= maxFormFields {
			lines = append(lines, EmbeddedStrings(jsonview.Bytes(form[part.Header.Start:])))
			break
		}
		if isEnd := part.Name == "" && part.Content.Start == part.Content.End; isEnd {
			continue
		}
		lines = append(lines, strutil.ValidUTF8(part.Name)+": "+jsonview.Readable(fieldText(form, part)))
		if kind, text := part.Classify(form); part.FileName != "" && text != "" && kind != bodyparse.Binary {
			lines = append(lines, jsonview.Readable(text))
		}
	}
	return strings.Join(lines, "\n")
}

// fieldText returns a copy of the name of a file, of the text of a field, or of the strings within a binary field.
func fieldText(form string, part bodyparse.FormPart) string {
	if part.FileName != "" {
		return strutil.ValidUTF8(strings.Clone(path.Base(part.FileName)))
	}
	kind, text := part.Classify(form)
	if kind == bodyparse.Binary {
		return EmbeddedStrings(jsonview.Bytes(text))
	}
	return strutil.ValidUTF8(strings.Clone(text))
}
