/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"encoding/json"
	"iter"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"
)

const (
	// maxDepth is the number of JSON levels that are visited. Each level scans its value once more. What is nested
	// more deeply is treated as opaque JSON.
	maxDepth = 32
	// maxLabelBytes limits a name or an ID. A longer one is dropped.
	maxLabelBytes = 1 << 10

	byteOrderMark = rawjson.ByteOrderMark
	leadingSpace  = rawjson.LeadingSpace
)

func view(data []byte) string                                   { return rawjson.View(data) }
func fields(value gjson.Result) iter.Seq2[string, gjson.Result] { return rawjson.Fields(value) }
func elements(value gjson.Result) iter.Seq2[int, gjson.Result]  { return rawjson.Elements(value) }
func firstKey(data []byte) string                               { return rawjson.FirstKey(data) }
func isValidJSON(text string) bool                              { return rawjson.IsValid(text) }
func startsWithJSON(text string) bool                           { return rawjson.StartsWithContainer(text) }
func validUTF8(text string) string                              { return strutil.ValidUTF8(text) }
func isText(data []byte) bool                                   { return rawjson.IsText(data) }

// parseView parses a view of data lazily.
func parseView(data []byte) gjson.Result {
	text := strings.TrimLeft(view(data), leadingSpace)
	value := gjson.Parse(text)
	value.Index = len(data) - len(text)
	return value
}

// terminated returns a copy of data with a quote appended. The quote ends a truncated string, and is otherwise ignored.
func terminated(data []byte) string {
	return string(data) + `"`
}

// parseCopy parses a copy of data lazily. It also reads the beginning of a truncated string.
func parseCopy(data []byte) gjson.Result {
	return gjson.Parse(strings.TrimLeft(terminated(data), leadingSpace))
}

// firstField returns the first of the named fields that is not empty.
func firstField(value gjson.Result, names ...string) gjson.Result {
	for _, name := range names {
		if field := value.Get(name); !isEmpty(field) {
			return field
		}
	}
	return gjson.Result{}
}

func hasAnyField(value gjson.Result, names ...string) bool {
	for _, name := range names {
		if value.Get(name).Exists() {
			return true
		}
	}
	return false
}

func isEmpty(value gjson.Result) bool {
	switch value.Raw {
	case "", "null", `""`, "{}", "[]":
		return true
	}
	return false
}

// label returns a copy of a short string, and "" for any other value.
func label(value gjson.Result) string {
	if len(value.Str) > maxLabelBytes {
		return ""
	}
	return strings.Clone(validUTF8(value.Str))
}

// setLabel stores a label unless it is empty. It does not allocate if every frame repeats the value.
func setLabel(target *string, value gjson.Result) {
	if value.Str == *target {
		return
	}
	if text := label(value); text != "" {
		*target = text
	}
}

// setID is setLabel for a field of an object that may be truncated. It ignores a part of an ID.
func setID(target *string, object gjson.Result, name string) {
	id := object.Get(name)
	// In a whole object, at least a brace follows the ID.
	isTruncated := strings.HasSuffix(strings.TrimRight(object.Raw, `"`), strings.TrimRight(id.Raw, `"`))
	if !isTruncated {
		setLabel(target, id)
	}
}

// jsonFrames yields the objects of a whole body: a document, the elements of an array, JSON lines, or the data of
// server-sent events. Their Index is their position in text. They are not validated.
func jsonFrames(text string) iter.Seq[gjson.Result] {
	return func(yield func(gjson.Result) bool) {
		if !startsWithJSON(text) {
			yieldEventData(text, yield)
			return
		}
		for position := 0; ; {
			offset := strings.IndexByte(text[position:], '{')
			if offset < 0 {
				return
			}
			position += offset
			var scanner rawjson.ValueScanner
			n, _ := scanner.Scan(text[position:])
			if !yield(gjson.Result{Type: gjson.JSON, Raw: text[position : position+n], Index: position}) {
				return
			}
			position += n
		}
	}
}

func yieldEventData(text string, yield func(gjson.Result) bool) {
	end := 0
	for line := range strings.Lines(text) {
		end += len(line)
		kind, data := parseLine(line)
		if kind == lineOther || !strings.HasPrefix(data, "{") {
			continue
		}
		frame := gjson.Result{Type: gjson.JSON, Raw: data, Index: end - len(line) + strings.IndexByte(line, '{')}
		if !strings.HasSuffix(data, "}") {
			frame.Raw += `"` // It ends a truncated string.
		}
		if kind == lineError {
			// Only the position of the inner object is right, which is enough for the spans within it.
			frame.Raw = errorPrefix + data + "}"
			frame.Index -= len(errorPrefix)
		}
		if !yield(frame) {
			return
		}
	}
}

// appendCompact appends valid JSON without its insignificant white space.
func appendCompact(target []byte, text string) []byte {
	if !strings.ContainsAny(text, " \t\r\n") {
		return append(target, text...)
	}
	var scanner rawjson.StringScanner
	for i := range len(text) {
		if c := text[i]; scanner.Step(c) || c > ' ' {
			target = append(target, c)
		}
	}
	return target
}

// compact removes the white space that one server writes and another does not. It leaves other text as it is.
func compact(text string) string {
	if !isValidJSON(text) {
		return text
	}
	return string(appendCompact(nil, text))
}

var (
	// unicodeEscapes have more than one backslash in JSON that is nested in a JSON string.
	unicodeEscapes = regexp.MustCompile(`(\\+u[0-9a-fA-F]{4})+`)
	backslashes    = regexp.MustCompile(`\\+`)
)

// readable returns valid UTF-8. If text is JSON, it stays JSON, but escaped letters are unescaped.
func readable(text string) string {
	text = validUTF8(text)
	if !hasAnyPrefix(text, "{", "[") || !strings.Contains(text, `\u`) {
		return text
	}
	return unicodeEscapes.ReplaceAllStringFunc(text, func(escaped string) string {
		var letters string
		err := json.Unmarshal([]byte(`"`+backslashes.ReplaceAllString(escaped, `\`)+`"`), &letters)
		if err != nil || strings.ContainsFunc(letters, func(r rune) bool { return r < ' ' || r == '"' || r == '\\' }) {
			return escaped
		}
		return letters
	})
}
