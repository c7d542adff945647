/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"bytes"
	"cmp"
	"encoding/json"
	"hash/maphash"
	"io"
	"iter"
	"mime/multipart"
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
	maxTextBytes = 64 << 10
	// maxFormFields limits the parsed fields of a form, and maxBoundaryBytes is the limit of RFC 2046.
	maxFormFields    = 100
	maxBoundaryBytes = 70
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
	switch {
	case body.IsProtobuf():
		// Skip the cases below for protobuf, whose lengths and tags can look like the start of a form or of JSON.
	case isForm(body.Data):
		p.SearchText = formText(body.Data)
		p.setText(p.SearchText)
		if p.SearchText != "" {
			return
		}
	case isStream || isJSONLines(body.Data):
		p.Text = joinFrames(body.Data)
		if p.Text != "" {
			return
		}
	}
	if !jsonview.IsText(body.Data) || body.IsProtobuf() {
		p.SearchText = embeddedStrings(body.Data)
		return
	}
	p.Truncated = p.Truncated || len(body.Data) > maxTextBytes
	p.setText(unescapeJSON(string(body.Data[:min(len(body.Data), maxTextBytes)])))
}

// withoutMedia returns a body with an ellipsis in place of the sound and pictures in its JSON strings.
func withoutMedia(body Body) Body {
	if body.IsProtobuf() || !jsonview.IsText(body.Data) {
		return body
	}
	text := jsonview.View(body.Data)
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
		var letters string
		if escaped == `\\` || json.Unmarshal([]byte(`"`+escaped+`"`), &letters) != nil {
			return escaped
		}
		return letters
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

func (j *frameJoiner) addTextEvents(stream string) {
	if jsonview.StartsWithContainer(stream) {
		return
	}
	for line := range strings.Lines(stream) {
		j.addTextEvent(line)
	}
}

// addTextEvent adds a server-sent event whose data is a JSON string or plain text.
func (j *frameJoiner) addTextEvent(line string) {
	data, isData := strings.CutPrefix(strings.TrimRight(line, "\r\n"), "data:")
	trimmed := strings.TrimSpace(data)
	switch {
	case !isData, trimmed == "[DONE]", strings.HasPrefix(trimmed, "{"):
	case hasAnyPrefix(trimmed, `"`, "[") && jsonview.IsValid(trimmed):
		j.add(0, gjson.Parse(trimmed), jsonview.MaxDepth)
	default:
		j.addString(0, strings.TrimPrefix(data, " "))
	}
}

func (j *frameJoiner) addString(pathHash int, text string) {
	if text == "" {
		return
	}
	j.join(fragment{position: position{item: pathHash}}, maxFragments).appendPiece(text)
}

// embeddedStrings returns the runs of printable characters in binary data, one per line, as strings(1) does.
func embeddedStrings(data []byte) string {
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

// IsForm reports whether the body begins like a multipart form.
func (b Body) IsForm() bool {
	return isForm(b.Data)
}

func isForm(data []byte) bool {
	return bytes.HasPrefix(data, []byte("--"))
}

// formField is a field of a multipart form. The text of a file is its name.
type formField struct {
	name, text string
	// file reads the content of a file until the next field is yielded. It is nil for other fields.
	file io.Reader
}

// formFields yields the fields of a multipart form. The boundary is taken from the body, so no header is needed.
func formFields(form []byte) iter.Seq[formField] {
	return func(yield func(formField) bool) {
		firstLine, _, found := bytes.Cut(form[:min(len(form), len("--\r\n")+maxBoundaryBytes)], []byte("\r\n"))
		if !found {
			return
		}
		reader := multipart.NewReader(bytes.NewReader(form), string(firstLine[len("--"):]))
		for range maxFormFields {
			part, err := reader.NextPart()
			if err != nil {
				return
			}
			field := formField{name: strutil.ValidUTF8(part.FormName()), text: strutil.ValidUTF8(part.FileName()), file: part}
			if field.text == "" {
				field.text, field.file = readText(part), nil
			}
			if !yield(field) {
				return
			}
		}
	}
}

// readText returns what is available of a part: its text, or the strings within binary data.
func readText(part io.Reader) string {
	content, _ := io.ReadAll(part) // A truncated part is still worth reading.
	if !jsonview.IsText(content) {
		return embeddedStrings(content)
	}
	return strutil.ValidUTF8(string(content))
}

// formText returns a line "name: text" per field. The content of a file follows if it is text.
func formText(form []byte) string {
	var lines []string
	for field := range formFields(form) {
		lines = append(lines, field.name+": "+jsonview.Readable(field.text))
		if field.file == nil {
			continue
		}
		content, _ := io.ReadAll(field.file) // A truncated part is still worth reading.
		if len(content) > 0 && jsonview.IsText(content) {
			lines = append(lines, jsonview.Readable(string(content)))
		}
	}
	if len(lines) >= maxFormFields {
		lines = append(lines, embeddedStrings(form)) // The form may have more fields.
	}
	return strings.Join(lines, "\n")
}

// decodeValue parses a body as binary tensors, JSON or CSV for ResponseValue. Any other body is returned as a string.
func (p *ValueParser) decodeValue(d Decoder, body Body) any {
	if body.JSONBytes > 0 || d.Protocol() == ProtocolOpenInference {
		if value, ok := p.binaryTensorsValue(body); ok {
			return value
		}
	}
	text := string(body.Data)
	if value, ok := p.ParseJSON(text); ok {
		return value
	}
	if body.IsCSV() {
		if value, ok := p.csvValue(body.Data); ok {
			return value
		}
	}
	return text
}
