/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package markup formats untrusted text for the web UI: it renders Markdown, indents JSON, highlights the words of a
// search, and compares two texts. All HTML that it returns is safe to embed in a page.
package markup

import (
	"encoding/json"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// MaxTextBytes bounds the text that a page shows of an exchange, or of a conversation. Users download the rest.
const MaxTextBytes = 1 << 20

// UnescapeLetters returns JSON with its visible non-ASCII characters in place of their escapes, and any other text
// unchanged. Unlike [jsonview.Readable], it keeps the value of every string, so that the result can be sent to a model.
func UnescapeLetters(text string) string {
	if len(text) > MaxTextBytes || !strings.Contains(text, `\u`) || !json.Valid([]byte(text)) {
		return text
	}
	var unescaped strings.Builder
	for start := 0; start < len(text); {
		char, end, _ := jsonview.ReadChar(text, start, 1) // The escapes are valid.
		if char >= utf8.RuneSelf && char != utf8.RuneError && unicode.IsGraphic(char) {
			unescaped.WriteRune(char)
		} else {
			unescaped.WriteString(text[start:end])
		}
		start = end
	}
	return unescaped.String()
}

// IndentJSON returns JSON in a readable form. It returns the text unchanged if it is not JSON, or if the result would
// be too long to be shown in full, or mostly spaces.
func IndentJSON(text string) string {
	const maxGrowth, space = 10, " \t\r\n"

	if len(text) > MaxTextBytes || !json.Valid([]byte(text)) {
		return text
	}
	maxBytes := min(maxGrowth*len(text), MaxTextBytes)
	var indented strings.Builder
	depth := 0
	// With one line for each number, a small tensor would fill the page. So a container without strings or nested
	// containers stays on one line.
	isOneLine := false
	breakLine := func() {
		if !isOneLine {
			indented.WriteByte('\n')
			indented.WriteString(strings.Repeat("  ", depth))
		}
	}
	value := strings.TrimRight(text, space)
	for i := 0; i < len(value) && indented.Len() <= maxBytes; i++ {
		switch char := value[i]; char {
		case '"':
			start := i
			for i++; value[i] != '"'; i++ {
				if value[i] == '\\' {
					i++
				}
			}
			indented.WriteString(value[start : i+1])
		case '{', '[':
			next := value[i+1+strings.IndexAny(value[i+1:], `{}[]"`)]
			isOneLine = next == '}' || next == ']'
			depth++
			indented.WriteByte(char)
			breakLine()
		case '}', ']':
			depth--
			breakLine()
			indented.WriteByte(char)
			isOneLine = false
		case ',', ':':
			indented.WriteByte(char)
			if isOneLine || char == ':' {
				indented.WriteByte(' ')
			} else {
				breakLine()
			}
		case ' ', '\t', '\r', '\n':
		default:
			indented.WriteByte(char)
		}
	}
	if indented.Len() > maxBytes {
		return text
	}
	return indented.String() + text[len(value):]
}
