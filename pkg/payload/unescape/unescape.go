/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package unescape decodes the forms in which a payload hides text from a comparison of bytes: percent escapes,
// character references and base64. Search, erasure and redaction share it, so that they see the same text. Its main
// type is [Text].
package unescape

import (
	"html"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

const (
	// maxDepth limits the nested levels of escaping that are decoded. Three cover a URL in a URL's query in HTML.
	maxDepth = 3
	// maxReferenceBytes is the length of the longest named character reference.
	maxReferenceBytes = len("&CounterClockwiseContourIntegral;")
	// percentBytes is the length of a percent escape.
	percentBytes = len("%XX")
	// markIntervalBytes is the distance between the checkpoints that map decoded offsets back to the source.
	markIntervalBytes = 128
)

// Text is a decoded text that remembers its source.
type Text struct {
	decoded string
	// layers has an element for each level of escapes, the outermost first.
	layers []layer
}

// layer maps decoded offsets back to source offsets for one level of escaping. It stores periodic checkpoints (marks),
// and decodes again from the nearest one. Storing every escape's offset could take several times the text's size.
type layer struct {
	source string
	marks  []mark
}

// mark is a checkpoint that records one character's offsets before and after decoding.
type mark struct {
	source, decoded int
}

// Decode resolves percent escapes (RFC 3986) and the character references of HTML, nested up to three levels deep.
// Escaped bytes that are not UTF-8 are read as Windows-1252. A plus sign stays, and so does whatever is no valid
// escape. Without any escape, it allocates nothing.
func Decode(source string) Text {
	t := Text{decoded: source}
	for len(t.layers) < maxDepth && Index(t.decoded) >= 0 {
		next := layer{source: t.decoded}
		t.decoded = next.decode()
		t.layers = append(t.layers, next)
	}
	return t
}

// String returns the decoded text.
func (t Text) String() string {
	return t.decoded
}

// Source maps a range of bytes in the decoded text to the range of the source that it came from. A partly covered
// escape is included in full.
func (t Text) Source(start, end int) (int, int) {
	for i := len(t.layers) - 1; i >= 0; i-- {
		start, _ = t.layers[i].locate(start)
		_, end = t.layers[i].locate(end)
	}
	return start, end
}

// Index returns the offset of the first escape that [Decode] resolves, or -1.
func Index(source string) int {
	for i := range len(source) {
		if source[i] != '%' && source[i] != '&' {
			continue
		}
		if _, size := readChar(source[i:]); size > 1 {
			return i
		}
	}
	return -1
}

func (l *layer) decode() string {
	var decoded strings.Builder
	decoded.Grow(len(l.source))
	for position := 0; position < len(l.source); {
		if position >= len(l.marks)*markIntervalBytes {
			l.marks = append(l.marks, mark{source: position, decoded: decoded.Len()})
		}
		char, size := readChar(l.source[position:])
		decoded.WriteString(char)
		position += size
	}
	return decoded.String()
}

// locate maps a decoded offset to the source. If it falls inside an escape, before and after are that escape's bounds.
func (l *layer) locate(offset int) (before, after int) {
	at := l.marks[sort.Search(len(l.marks), func(i int) bool { return l.marks[i].decoded > offset })-1]
	for at.decoded < offset {
		char, size := readChar(l.source[at.source:])
		if at.decoded+len(char) > offset {
			return at.source, at.source + size
		}
		at = mark{source: at.source + size, decoded: at.decoded + len(char)}
	}
	return at.source, at.source
}

// readChar returns what the escape at the beginning of a text stands for, or else the first byte.
func readChar(text string) (char string, size int) {
	switch text[0] {
	case '%':
		char, size = readPercent(text)
	case '&':
		char, size = readReference(text)
	}
	if size == 0 {
		return text[:1], 1
	}
	return char, size
}

// readPercent reads the escaped bytes of one character. size is 0 if there are none.
func readPercent(text string) (char string, size int) {
	encoded := make([]byte, 0, utf8.UTFMax)
	for !utf8.FullRune(encoded) && len(text) >= percentBytes && text[0] == '%' && isHex(text[1]) && isHex(text[2]) {
		value, _ := strconv.ParseUint(text[1:percentBytes], 16, 8)
		encoded = append(encoded, byte(value))
		text = text[percentBytes:]
	}
	if len(encoded) == 0 {
		return "", 0
	}
	if !utf8.Valid(encoded) {
		return string(charmap.Windows1252.DecodeByte(encoded[0])), percentBytes
	}
	return string(encoded), len(encoded) * percentBytes
}

// readReference reads a character reference. size is 0 if there is none. A name needs its semicolon, so that the
// query a=1&copy=2 stays as it is.
func readReference(text string) (char string, size int) {
	text = text[:min(len(text), maxReferenceBytes)]
	start, isPart := len("&"), isAlphanumeric
	switch {
	case strings.HasPrefix(text, "&#x"), strings.HasPrefix(text, "&#X"):
		start, isPart = len("&#x"), isHex
	case strings.HasPrefix(text, "&#"):
		start, isPart = len("&#"), isDigit
	}
	end := start
	for end < len(text) && isPart(text[end]) {
		end++
	}
	isTerminated := strings.HasPrefix(text[end:], ";")
	isUnterminatedName := !isTerminated && start == len("&")
	if end == start || isUnterminatedName {
		return "", 0
	}

	// Reject an unknown entity name, which html.UnescapeString reveals by leaving the semicolon in place.
	char = html.UnescapeString(text[:end] + ";")
	if len(char) > 1 && strings.HasSuffix(char, ";") {
		return "", 0
	}
	if isTerminated {
		end++
	}
	return char, end
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isHex(c byte) bool { return isDigit(c) || ('a' <= c && c <= 'f') || ('A' <= c && c <= 'F') }

func isAlphanumeric(c byte) bool {
	return isDigit(c) || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
}
