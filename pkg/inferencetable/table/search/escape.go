/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// maxEscapeDepth is how many levels of JSON escaping a search decodes. Two levels cover JSON inside a JSON string.
	maxEscapeDepth = 2

	// shortEscapes lists the bytes that can follow a backslash in JSON, and shortEscaped what each decodes to.
	shortEscapes = `"\/bfnrt`
	shortEscaped = "\"\\/\b\f\n\r\t"

	// invalidByteBase is added to an invalid UTF-8 byte to form a pseudo-rune that matches only the same byte.
	invalidByteBase = unicode.MaxRune + 1
)

// splitChars splits a text into runes. Each invalid UTF-8 byte becomes a pseudo-rune, and escapes are not decoded.
func splitChars(text string) []rune {
	var chars []rune
	for position := 0; position < len(text); {
		var r rune
		r, position, _ = readChar(text, position, 0)
		chars = append(chars, r)
	}
	return chars
}

// encodeChar returns the UTF-8 bytes of r, or the original byte if r stands for an invalid one.
func encodeChar(r rune) []byte {
	if r >= invalidByteBase {
		return []byte{byte(r - invalidByteBase)}
	}
	return utf8.AppendRune(nil, r)
}

// readChar returns the character at a position of a text that was escaped for JSON depth times, and the position after
// it. It fails at the end of the text, and for an invalid escape.
func readChar(text string, position, depth int) (r rune, next int, isValid bool) {
	if position == len(text) {
		return 0, 0, false
	}
	first := text[position]
	if first >= utf8.RuneSelf {
		r, size := utf8.DecodeRuneInString(text[position:])
		if size == 1 {
			r = invalidByteBase + rune(first)
		}
		return r, position + size, true
	}
	if first != '\\' || depth == 0 {
		return rune(first), position + 1, true
	}

	r, next, isValid = readEscape(text, position, depth-1)
	if !utf16.IsSurrogate(r) {
		return r, next, isValid
	}
	// Like encoding/json, read half of a surrogate pair as the replacement character.
	low, afterPair, _ := readEscape(text, next, depth-1)
	if r = utf16.DecodeRune(r, low); r != unicode.ReplacementChar {
		next = afterPair
	}
	return r, next, true
}

// readEscape reads one character or JSON escape, such as \n, from a text that was then escaped depth more times. For
// example, at depth 1 it reads \\n as a newline. It does not combine surrogate pairs.
func readEscape(text string, position, depth int) (r rune, next int, isValid bool) {
	r, next, isValid = readChar(text, position, depth)
	if r != '\\' {
		return r, next, isValid
	}
	r, next, _ = readChar(text, next, depth)
	if r != 'u' {
		if i := strings.IndexRune(shortEscapes, r); i >= 0 {
			return rune(shortEscaped[i]), next, true
		}
		return 0, 0, false
	}

	var code rune
	for range 4 {
		r, next, _ = readChar(text, next, depth)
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
