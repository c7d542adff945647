/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// maxEscapeDepth is how many levels of JSON escaping a search decodes. Two levels cover JSON inside a JSON string.
const maxEscapeDepth = 2

// splitChars splits a text into runes. Each invalid UTF-8 byte becomes a pseudo-rune, and escapes are not decoded.
func splitChars(text string) []rune {
	var chars []rune
	for position := 0; position < len(text); {
		var r rune
		r, position, _ = jsonview.ReadChar(text, position, 0)
		chars = append(chars, r)
	}
	return chars
}

// encodeChar returns the UTF-8 bytes of r, or the original byte if r stands for an invalid one.
func encodeChar(r rune) []byte {
	if r >= jsonview.InvalidByteBase {
		return []byte{byte(r - jsonview.InvalidByteBase)}
	}
	return utf8.AppendRune(nil, r)
}
