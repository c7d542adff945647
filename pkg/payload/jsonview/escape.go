/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview

import (
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// ShortEscapes lists the bytes that can follow a backslash in JSON.
	ShortEscapes = `"\/bfnrt`
	// ShortEscaped lists what each of them decodes to.
	ShortEscaped = "\"\\/\b\f\n\r\t"

	// InvalidByteBase is added to an invalid UTF-8 byte to form a pseudo-rune that matches only the same byte.
	InvalidByteBase = unicode.MaxRune + 1
)

// ReadChar returns the character at a position of a text that was escaped for JSON depth times, and the position after
// it. It fails at the end of the text, and for an invalid escape.
func ReadChar(text string, position, depth int) (r rune, next int, isValid bool) {
	if position == len(text) {
		return 0, 0, false
	}
	first := text[position]
	if first >= utf8.RuneSelf {
		r, size := utf8.DecodeRuneInString(text[position:])
		if size == 1 {
			r = InvalidByteBase + rune(first)
		}
		return r, position + size, true
	}
	if first != '\\' || depth == 0 {
		return rune(first), position + 1, true
	}

	r, next, isValid = ReadEscape(text, position, depth-1)
	if !utf16.IsSurrogate(r) {
		return r, next, isValid
	}
	// Like encoding/json, read half of a surrogate pair as the replacement character.
	low, afterPair, _ := ReadEscape(text, next, depth-1)
	if r = utf16.DecodeRune(r, low); r != unicode.ReplacementChar {
		next = afterPair
	}
	return r, next, true
}

// ReadEscape reads one character or JSON escape, such as \n, from a text that was then escaped depth more times. For
// example, at depth 1 it reads \\n as a newline. It does not combine surrogate pairs.
func ReadEscape(text string, position, depth int) (r rune, next int, isValid bool) {
	r, next, isValid = ReadChar(text, position, depth)
	if r != '\\' {
		return r, next, isValid
	}
	r, next, _ = ReadChar(text, next, depth)
	if r != 'u' {
		if i := strings.IndexRune(ShortEscapes, r); i >= 0 {
			return rune(ShortEscaped[i]), next, true
		}
		return 0, 0, false
	}

	var code rune
	for range 4 {
		r, next, _ = ReadChar(text, next, depth)
		switch {
		case '0' <= r && r <= '9':
			code = code<<4 | (r - '0')
		case 'a' <= r && r <= 'f':
			code = code<<4 | (r - 'a' + 10)
		case 'A' <= r && r <= 'F':
			code = code<<4 | (r - 'A' + 10)
		default:
			return 0, 0, false
		}
	}
	return code, next, true
}

// Unescape decodes one level of JSON escapes, and keeps invalid escapes unchanged.
func Unescape(text string) string {
	decoded := make([]byte, 0, len(text))
	for {
		start := strings.IndexByte(text, '\\')
		if start < 0 {
			return string(append(decoded, text...))
		}
		r, next, isValid := ReadChar(text, start, 1)
		if !isValid {
			r, next = '\\', start+1
		}
		decoded = utf8.AppendRune(append(decoded, text[:start]...), r)
		text = text[next:]
	}
}
