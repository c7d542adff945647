/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// MaxDepth is the number of JSON levels that are visited. Each level scans its value once more. What is nested
	// more deeply is treated as opaque JSON.
	MaxDepth = 32
	// MaxLabelBytes limits a name or an ID. A longer one is dropped.
	MaxLabelBytes = 1 << 10
)

// Parse parses data lazily and without copying it, so the result aliases data.
func Parse(data []byte) gjson.Result {
	text := strings.TrimLeft(View(data), LeadingSpace)
	value := gjson.Parse(text)
	value.Index = len(data) - len(text)
	return value
}

// FirstField returns the first of the named fields that is not empty.
func FirstField(value gjson.Result, names ...string) gjson.Result {
	for _, name := range names {
		if field := value.Get(name); !IsEmpty(field) {
			return field
		}
	}
	return gjson.Result{}
}

// StringField is like Lookup for a field with a short string. It looks at both ends of a long object first, because a
// request has such a field before or after its messages, which take long to skip.
func StringField(object gjson.Result, name string) gjson.Result {
	const headBytes, tailBytes = 4 << 10, 64 << 10 // The tail may have the definitions of tools too.
	text := object.Raw
	if len(text) <= headBytes+tailBytes {
		return Lookup(object, name)
	}
	field := gjson.Get(text[:headBytes], name)
	if field.Type == gjson.String && !mayHaveKey(text[field.Index+len(field.Raw):], name) {
		return field
	}
	tail := text[len(text)-tailBytes:]
	if start := strings.LastIndex(tail, `"`+name+`"`); start > 0 && tail[start-1] != '\\' {
		// The field is at the top level only if the rest of the text closes exactly one object.
		if rest := "{" + tail[start:]; IsValid(rest) {
			return Lookup(gjson.Parse(rest), name)
		}
	}
	return Lookup(object, name)
}

// HasAnyField reports whether one of the named fields exists, even if it is empty.
func HasAnyField(value gjson.Result, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return value.Get(name).Exists() })
}

// IsEmpty reports whether a value is missing, null, "", {} or [].
func IsEmpty(value gjson.Result) bool {
	return isEmptyJSON(value.Raw)
}

func isEmptyJSON(raw string) bool {
	switch raw {
	case "", "null", `""`, "{}", "[]":
		return true
	}
	return false
}

// Label returns a copy of a short string, and "" for any other value.
func Label(value gjson.Result) string {
	if len(value.Str) > MaxLabelBytes {
		return ""
	}
	return strings.Clone(strutil.ValidUTF8(value.Str))
}

// SetLabel stores a short, non-empty string value in target. It does not allocate if target already equals the value.
func SetLabel(target *string, value gjson.Result) {
	if value.Str == *target {
		return
	}
	if text := Label(value); text != "" {
		*target = text
	}
}

// SetID stores the named string field of object in target, unless the field is empty, too long or truncated.
func SetID(target *string, object gjson.Result, name string) {
	id := object.Get(name)
	// A complete ID is followed by at least a closing brace, so an ID at the very end is truncated.
	isTruncated := strings.HasSuffix(strings.TrimRight(object.Raw, `"`), strings.TrimRight(id.Raw, `"`))
	if !isTruncated {
		SetLabel(target, id)
	}
}

// AppendCompact appends valid JSON without its insignificant white space.
func AppendCompact(target []byte, text string) []byte {
	if !strings.ContainsAny(text, " \t\r\n") {
		return append(target, text...)
	}
	var scanner StringScanner
	for i := range len(text) {
		if c := text[i]; scanner.Step(c) || c > ' ' {
			target = append(target, c)
		}
	}
	return target
}

// Compact removes insignificant white space from JSON. It returns invalid JSON unchanged.
func Compact(text string) string {
	if !IsValid(text) {
		return text
	}
	return string(AppendCompact(nil, text))
}

var (
	// unicodeEscapes matches runs of \uXXXX, with the extra backslashes of JSON that is nested in a JSON string.
	unicodeEscapes = regexp.MustCompile(`(\\+u[0-9a-fA-F]{4})+`)
	backslashes    = regexp.MustCompile(`\\+`)
)

// Readable returns valid UTF-8. If text is JSON, it stays JSON, but escaped letters are unescaped.
func Readable(text string) string {
	text = strutil.ValidUTF8(text)
	isJSON := strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[")
	if !isJSON || !strings.Contains(text, `\u`) {
		return text
	}
	return unicodeEscapes.ReplaceAllStringFunc(text, func(escaped string) string {
		letters := Unescape(backslashes.ReplaceAllString(escaped, `\`))
		if strings.ContainsFunc(letters, func(r rune) bool { return r < ' ' || r == '"' || r == '\\' }) {
			return escaped
		}
		return letters
	})
}
