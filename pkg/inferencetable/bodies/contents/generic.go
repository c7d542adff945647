/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"bytes"
	"path"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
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

// decodeGeneric is the fallback that sets p.Text and p.SearchText if the protocol's decoder found no text.
func decodeGeneric(body payload.Body, isStream bool, p *payload.Payload) {
	kind, text := bodyparse.Classify(body.ContentType, body.Data)
	switch {
	case body.IsProtobuf():
	case kind == bodyparse.Multipart:
		p.SearchText = formText(text)
		setText(p, p.SearchText)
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
	setText(p, unescapeJSON(strings.Clone(text[:min(len(text), maxTextBytes)])))
}

// withoutMedia returns a body with an ellipsis in place of the sound and pictures in its JSON strings.
func withoutMedia(body payload.Body) payload.Body {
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
	var media []payload.Span
	for blob := range unescape.Blobs(key, value) {
		if !blob.IsText {
			media = append(media, payload.Span{Start: blob.Start, End: blob.End})
		}
	}
	if len(media) == 0 {
		return value
	}
	return string(payload.Replace(jsonview.Bytes(value), media, "…"))
}

func setText(p *payload.Payload, text string) {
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
