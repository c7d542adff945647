/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"bytes"
	"encoding/json"
	"iter"
	"regexp"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/tidwall/gjson"
)

const (
	// maxDepth is the number of JSON levels that are visited. Each level scans its value once more. What is nested
	// more deeply is treated as opaque JSON.
	maxDepth = 32
	// maxLabelBytes limits a name or an ID. A longer one is dropped.
	maxLabelBytes = 1 << 10

	byteOrderMark = "\uFEFF"
	leadingSpace  = " \t\r\n" + byteOrderMark
)

// view returns data as a string without copying it. No substring may outlive the call that received data.
func view(data []byte) string {
	return unsafe.String(unsafe.SliceData(data), len(data))
}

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

// fields yields the fields of an object, and nothing for another value.
func fields(value gjson.Result) iter.Seq2[string, gjson.Result] {
	return func(yield func(string, gjson.Result) bool) {
		if value.IsObject() {
			value.ForEach(func(key, field gjson.Result) bool { return yield(key.Str, field) })
		}
	}
}

// elements yields the elements of an array, and nothing for another value.
func elements(value gjson.Result) iter.Seq2[int, gjson.Result] {
	return func(yield func(int, gjson.Result) bool) {
		if value.IsArray() {
			value.ForEach(func(key, element gjson.Result) bool { return yield(int(key.Num), element) })
		}
	}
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

// firstKey returns the name of the first field of an object, without reading its value.
func firstKey(data []byte) string {
	rest, isObject := strings.CutPrefix(strings.TrimLeft(view(data), leadingSpace), "{")
	rest, hasKey := strings.CutPrefix(strings.TrimLeft(rest, leadingSpace), `"`)
	if !isObject || !hasKey {
		return ""
	}
	key, _, _ := strings.Cut(rest, `"`)
	return key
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

func validUTF8(text string) string {
	if utf8.ValidString(text) { // This is many times faster than ToValidUTF8.
		return text
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

// isValidJSON uses gjson's faster check only where its recursion is bounded.
func isValidJSON(text string) bool {
	const maxRecursion = 1000
	if len(text) <= maxRecursion || strings.Count(text, "{")+strings.Count(text, "[") <= maxRecursion {
		return gjson.Valid(text)
	}
	return json.Valid(unsafe.Slice(unsafe.StringData(text), len(text)))
}

// stringScanner tracks whether the bytes of JSON are inside a string.
type stringScanner struct {
	inString, isEscaped bool
}

// step consumes a byte, and reports whether it belongs to a string, which includes the quotes.
func (s *stringScanner) step(c byte) bool {
	switch {
	case !s.inString:
		s.inString = c == '"'
		return s.inString
	case s.isEscaped:
		s.isEscaped = false
	case c == '\\':
		s.isEscaped = true
	case c == '"':
		s.inString = false
	}
	return true
}

// valueScanner finds the end of an object or array that may arrive in chunks.
type valueScanner struct {
	stringScanner
	depth int
}

// scan returns how many bytes belong to the value, and whether it has ended. A line break inside a string also ends
// it, so that a corrupt line does not swallow the following ones.
func (s *valueScanner) scan(text string) (n int, hasEnded bool) {
	for i := 0; i < len(text); i++ {
		if s.inString && !s.isEscaped {
			i += plainStringBytes(text[i:])
		}
		c := text[i]
		if s.step(c) {
			if c == '\n' {
				*s = valueScanner{}
				return i + 1, true
			}
			continue
		}
		switch c {
		case '{', '[':
			s.depth++
		case '}', ']':
			s.depth--
			if s.depth == 0 {
				return i + 1, true
			}
		}
	}
	return len(text), false
}

// plainStringBytes returns how much of the rest of a string can be skipped: up to its next quote or line break, or the
// backslash that escapes it. It never skips the last byte of text.
func plainStringBytes(text string) int {
	end := strings.IndexByte(text, '"')
	if end < 0 {
		end = len(text) - 1
	}
	if lineBreak := strings.IndexByte(text[:end], '\n'); lineBreak >= 0 {
		end = lineBreak
	}
	backslashes := end - len(strings.TrimRight(text[:end], `\`))
	return end - backslashes%2
}

// startsWithJSON reports whether text begins like an object or an array.
func startsWithJSON(text string) bool {
	return hasAnyPrefix(strings.TrimLeft(text, leadingSpace), "{", "[")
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
			var scanner valueScanner
			n, _ := scanner.scan(text[position:])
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
	var scanner stringScanner
	for i := range len(text) {
		if c := text[i]; scanner.step(c) || c > ' ' {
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

// appendQuoted appends text as a JSON string, with as few escapes as possible.
func appendQuoted(target []byte, text string) []byte {
	const hex = "0123456789abcdef"
	target = append(target, '"')
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"', c == '\\':
			target = append(target, '\\', c)
		case c == '\n':
			target = append(target, '\\', 'n')
		case c == '\t':
			target = append(target, '\\', 't')
		case c < ' ':
			target = append(target, '\\', 'u', '0', '0', hex[c>>4], hex[c&0xf])
		default:
			target = append(target, c)
		}
	}
	return append(target, '"')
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

// isText reports whether data is UTF-8 without NUL bytes. The last character may be truncated.
func isText(data []byte) bool {
	for i := len(data) - 1; i >= max(0, len(data)-utf8.UTFMax+1); i-- {
		if utf8.RuneStart(data[i]) && !utf8.FullRune(data[i:]) {
			data = data[:i]
			break
		}
	}
	return utf8.Valid(data) && bytes.IndexByte(data, 0) < 0
}

var idField = regexp.MustCompile(`"id"\s*:\s*"([^"\\]+)"`)

// firstID returns the first ID in the beginning of a body of any format.
func firstID(data []byte) string {
	match := idField.FindSubmatch(data[:min(len(data), maxLabelBytes)])
	if match == nil {
		return ""
	}
	return validUTF8(string(match[1]))
}
