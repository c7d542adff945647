/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package jsonview reads JSON in place, without unmarshalling it. The input is untrusted and may be truncated.
//
// Its scanners are kept in place of encoding/json/jsontext, which takes 1.2 to 1.7 times the tape's CPU time, rejects
// NaN and stops at an error.
package jsonview

import (
	"encoding/json"
	"iter"
	"strings"
	"unsafe"

	"github.com/tidwall/gjson"
)

const (
	// ByteOrderMark is what some Windows clients write at the start of a UTF-8 body.
	ByteOrderMark = "\uFEFF"
	// LeadingSpace is the set of characters that may precede a JSON value.
	LeadingSpace = whiteSpace + ByteOrderMark

	whiteSpace = " \t\r\n"
)

// View returns data as a string without copying it. No substring may outlive the call that received data.
func View(data []byte) string {
	return unsafe.String(unsafe.SliceData(data), len(data))
}

// Bytes is the inverse of View. The result must not be modified.
func Bytes(text string) []byte {
	return unsafe.Slice(unsafe.StringData(text), len(text))
}

// Fields yields the fields of an object, and nothing for another value.
func Fields(value gjson.Result) iter.Seq2[string, gjson.Result] {
	return func(yield func(string, gjson.Result) bool) {
		if value.IsObject() {
			value.ForEach(func(key, field gjson.Result) bool { return yield(key.Str, field) })
		}
	}
}

// Elements yields the elements of an array, and nothing for another value.
func Elements(value gjson.Result) iter.Seq2[int, gjson.Result] {
	return func(yield func(int, gjson.Result) bool) {
		if value.IsArray() {
			value.ForEach(func(key, element gjson.Result) bool { return yield(int(key.Num), element) })
		}
	}
}

// Scalars yields the JSON of each element of a list that has only scalars, and no white space between them. Unlike
// Elements, it converts no number.
func Scalars(list string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for start, last := 1, len(list)-1; start < last; {
			end := last
			if list[start] == '"' {
				end = min(closingQuote(list, start)+1, last)
			} else if size := strings.IndexByte(list[start:], ','); size > 0 {
				end = start + size
			}
			if !yield(list[start:end]) {
				return
			}
			start = end + 1
		}
	}
}

// FirstKey returns the name of the first field of an object, without reading its value.
func FirstKey(data []byte) string {
	rest, isObject := strings.CutPrefix(strings.TrimLeft(View(data), LeadingSpace), "{")
	rest, hasKey := strings.CutPrefix(strings.TrimLeft(rest, LeadingSpace), `"`)
	if !isObject || !hasKey {
		return ""
	}
	key, _, _ := strings.Cut(rest, `"`)
	return key
}

// IsValid reports whether text is one JSON value. It uses gjson's faster check only where its recursion is bounded.
func IsValid(text string) bool {
	const maxRecursion = 1000
	if len(text) <= maxRecursion || strings.Count(text, "{")+strings.Count(text, "[") <= maxRecursion {
		return gjson.Valid(text)
	}
	return json.Valid(Bytes(text))
}

// StartsWithContainer reports whether text begins like an object or an array.
func StartsWithContainer(text string) bool {
	text = strings.TrimLeft(text, LeadingSpace)
	return strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[")
}

// ReplaceNonFinite returns JSON with null in place of the NaN and the infinities that Python writes.
func ReplaceNonFinite(text string) string {
	if !strings.Contains(text, "NaN") && !strings.Contains(text, "Infinity") {
		return text
	}
	target := make([]byte, 0, len(text))
	var scanner StringScanner
	copied := 0
	for i := 0; i < len(text); i++ {
		c := text[i]
		isInString := scanner.Step(c)
		mayStartWord := c == 'N' || c == 'I' || c == '-'
		if isInString || !mayStartWord {
			continue
		}
		for _, word := range [...]string{"NaN", "Infinity", "-Infinity"} {
			if strings.HasPrefix(text[i:], word) {
				target = append(target, text[copied:i]...)
				target = append(target, "null"...)
				copied = i + len(word)
				i = copied - 1
				break
			}
		}
	}
	return View(append(target, text[copied:]...))
}

// AppendQuoted appends text as a JSON string, with as few escapes as possible.
func AppendQuoted(target []byte, text string) []byte {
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

// StringScanner tracks whether the bytes of JSON are inside a string.
type StringScanner struct {
	// InString reports whether a string is open.
	InString  bool
	isEscaped bool
}

// Step consumes a byte, and reports whether it belongs to a string, which includes the quotes.
func (s *StringScanner) Step(c byte) bool {
	switch {
	case !s.InString:
		s.InString = c == '"'
		return s.InString
	case s.isEscaped:
		s.isEscaped = false
	case c == '\\':
		s.isEscaped = true
	case c == '"':
		s.InString = false
	}
	return true
}

// ValueScanner finds the end of an object or array that may arrive in chunks.
type ValueScanner struct {
	StringScanner
	// Depth is the number of open objects and arrays.
	Depth int
}

// Scan returns how many bytes belong to the value, and whether it has ended. A line break inside a string also ends
// it, so that a corrupt line does not swallow the following ones.
func (s *ValueScanner) Scan(text string) (n int, hasEnded bool) {
	for i := 0; i < len(text); i++ {
		if s.InString && !s.isEscaped {
			i += plainStringBytes(text[i:])
		}
		c := text[i]
		if s.Step(c) {
			if c == '\n' {
				*s = ValueScanner{}
				return i + 1, true
			}
			continue
		}
		switch c {
		case '{', '[':
			s.Depth++
		case '}', ']':
			s.Depth--
			if s.Depth == 0 {
				return i + 1, true
			}
		case ',':
			i += scalarBytes(text[i+1:])
		}
	}
	return len(text), false
}

// scalarBytes returns how many bytes a scanner can skip in text, which begins outside a string: the numbers and
// literals, with their commas, up to the next quote, bracket or brace. It may stop earlier.
func scalarBytes(text string) int {
	const (
		delimiters = `]"}[{`
		// A search for each delimiter is faster than reading, but only in a long run, such as a vector.
		minRunBytes = 16
		// maxRunBytes bounds the search for a delimiter that lies beyond another one, so the total time stays linear.
		maxRunBytes = 2 << 10
	)
	for i := range min(len(text), minRunBytes) {
		switch text[i] {
		case ']', '"', '}', '[', '{':
			return i
		}
	}
	end := min(len(text), maxRunBytes)
	for i := range len(delimiters) {
		if found := strings.IndexByte(text[:end], delimiters[i]); found >= 0 {
			end = found
		}
	}
	return end
}

// plainStringBytes returns how many bytes a scanner can skip in text, which begins inside a JSON string. It stops at
// the first quote or line break, or else at the last byte. If that byte is escaped, it stops at the backslash.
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
