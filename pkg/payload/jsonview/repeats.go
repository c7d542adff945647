/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// If an object repeats a key, servers use the last value, and gjson the first. So a reader of a request uses Lookup for
// a few fields, or reads the result of DropRepeatedKeys. Masking and redaction walk a Tape, which has every value.

// Lookup is Get for a dotted path without wildcards, but returns the last value of a repeated key.
func Lookup(value gjson.Result, path string) gjson.Result {
	for name := range strings.SplitSeq(path, ".") {
		if value.Type != gjson.JSON || name == "" {
			return gjson.Result{}
		}
		parent := value
		value = parent.Get(name)
		rest := parent.Raw[min(value.Index-parent.Index+len(value.Raw), len(parent.Raw)):]
		if !value.Exists() || !parent.IsObject() || !mayHaveKey(rest, name) {
			continue
		}
		size, _ := new(ValueScanner).Scan(parent.Raw)
		parent.Raw = parent.Raw[:size] // ForEach would go on with the next line of JSON.
		for key, field := range Fields(parent) {
			if key == name {
				value = field
			}
		}
	}
	return value
}

// mayHaveKey reports whether the rest of an object may have a key at its top level. It jumps from colon to colon, which
// is many times faster than parsing.
func mayHaveKey(rest, name string) bool {
	const escapeBytes = len(`\u0000`)
	for {
		colon := strings.IndexByte(rest, ':')
		if colon < 0 {
			return false
		}
		end := colon - 1
		for end > 0 && rest[end] <= ' ' {
			end--
		}
		before := rest[:max(end, 0)]
		isKey := end > len(name) && rest[end] == '"'
		rest = rest[colon+1:]
		if !isKey || (before[end-1] != name[len(name)-1] && before[max(end-escapeBytes, 0)] != '\\') {
			continue
		}
		if key := before[strings.LastIndexByte(before, '"')+1:]; keyName(key) != name {
			continue
		}
		// The key is nested if its object is followed by more of an enclosing value.
		size, _ := (&ValueScanner{Depth: 1}).Scan(rest)
		if rest = strings.TrimLeft(rest[size:], whiteSpace); rest == "" || !strings.Contains(",]}", rest[:1]) {
			return true
		}
	}
}

func keyName(content string) string {
	if strings.IndexByte(content, '\\') < 0 {
		return content
	}
	return Unescape(content)
}

// maxRepeatDepth bounds the memory for nested objects. No reader of a request looks that deep.
const maxRepeatDepth = 128

// fieldSpan is a field of an object. It ends where the next one starts.
type fieldSpan struct {
	name       string
	start, end int
}

// DropRepeatedKeys returns JSON without the fields that a later field of their object overrides. All other
// bytes stay. It returns data itself if there is no such field, or if data is no object or array.
func DropRepeatedKeys(data []byte) []byte {
	if !StartsWithContainer(View(data)) {
		return data
	}
	overridden := findOverridden(View(data))
	if len(overridden) == 0 {
		return data
	}
	slices.SortFunc(overridden, func(a, b fieldSpan) int { return cmp.Compare(a.start, b.start) })
	result, copied := make([]byte, 0, len(data)), 0
	for _, field := range overridden {
		if field.start >= copied { // It is not within a field that was dropped.
			result, copied = append(result, data[copied:field.start]...), field.end
		}
	}
	return append(result, data[copied:]...)
}

func findOverridden(text string) (overridden []fieldSpan) {
	// fields has the fields of the open objects, and firsts the index of each object's first one.
	fields, firsts := make([]fieldSpan, 0, 32), make([]int, 0, 16)
	// distinct has the fields of the last object without a repeat. The records of a batch are like it, and need no sorting.
	var distinct []fieldSpan
	// tooDeep counts the open objects beyond maxRepeatDepth.
	var tooDeep int
	closeObject := func() {
		own := fields[firsts[len(firsts)-1]:]
		fields, firsts = fields[:len(fields)-len(own)], firsts[:len(firsts)-1]
		if len(own) < 2 || slices.EqualFunc(own, distinct, func(a, b fieldSpan) bool { return a.name == b.name }) {
			return
		}
		distinct = append(distinct[:0], own...)
		slices.SortFunc(own, func(a, b fieldSpan) int { return cmp.Or(strings.Compare(a.name, b.name), a.start-b.start) })
		for i := 1; i < len(own); i++ {
			if own[i-1].name == own[i].name {
				overridden, distinct = append(overridden, own[i-1]), distinct[:0]
			}
		}
	}

	for i := 0; i < len(text) && text[i] != 0; i++ { // A zero byte belongs to the binary tensors after the JSON.
		switch c := text[i]; {
		case c == '{' && len(firsts) == maxRepeatDepth:
			tooDeep++
		case c == '}' && tooDeep > 0:
			tooDeep--
		case c == '{':
			firsts = append(firsts, len(fields))
		case c == '}' && len(firsts) > 0:
			closeObject()
		case c == ',':
			i += scalarBytes(text[i+1:])
		case c == '"':
			start := i
			i = closingQuote(text, start)
			if next := skipSpace(text, i+1); next < len(text) && text[next] == ':' && len(firsts) > 0 && tooDeep == 0 {
				if len(fields) > firsts[len(firsts)-1] {
					fields[len(fields)-1].end = start
				}
				fields = append(fields, fieldSpan{name: keyName(text[start+1 : i]), start: start})
			}
		}
	}
	for len(firsts) > 0 {
		closeObject()
	}
	return overridden
}

// closingQuote returns the offset of the quote that ends the string at start, or len(text).
func closingQuote(text string, start int) int {
	for end := start; ; {
		distance := strings.IndexByte(text[end+1:], '"')
		if distance < 0 {
			return len(text)
		}
		end += 1 + distance
		if backslashes := end - len(strings.TrimRight(text[:end], `\`)); backslashes%2 == 0 {
			return end
		}
	}
}
