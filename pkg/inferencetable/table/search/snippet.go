/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// A snippet has about this many characters before and after its first match.
	runesBefore, runesAfter = 40, 100
	// windowBytes is how much of a text is decoded on each side of a match, and how much of the match itself.
	windowBytes = 2 << 10
)

// Snippet returns one line around the first occurrence of the term in a text, with JSON escapes decoded. It has about
// 40 characters before the match, from the start of a word, up to 100 after it, and an ellipsis where it omits the rest.
func (t *Term) Snippet(text string) (line string, isFound bool) {
	match, isFound := t.phrase.first(text)
	if isFound && t.canMatchByChance() {
		match, isFound = t.skipChanceMatches(text, match.End)
	}
	if !isFound {
		return "", false
	}
	start := max(match.Start-windowBytes, 0)
	end := min(match.End+windowBytes, match.Start+2*windowBytes, len(text))
	before, matched, after := text[start:match.Start], text[match.Start:min(match.End, end)], text[min(match.End, end):end]

	// Decode escapes only if the text looks like JSON. In prose and in code, a backslash is literal.
	isJSON := strings.Contains(text, `":`) || strings.HasPrefix(text, `["`) || strings.Contains(matched, `\`)
	for depth := 0; isJSON && depth < maxEscapeDepth && t.OccursIn(jsonview.Unescape(matched)); depth++ {
		before, matched, after = jsonview.Unescape(before), jsonview.Unescape(matched), jsonview.Unescape(after)
	}

	head, tail := singleLine(before), []rune(singleLine(after))
	runes := []rune(head)
	omittedBytes := strutil.WordStart(head, len(string(runes[:max(len(runes)-runesBefore, 0)])))
	if omittedBytes > 0 || start > 0 {
		head = "…" + strings.TrimLeft(head[omittedBytes:], " ")
	}
	if len(tail) > runesAfter || end < len(text) {
		tail = append(tail[:min(len(tail), runesAfter)], '…')
	}
	return strings.TrimSpace(head + singleLine(matched) + string(tail)), true
}

// singleLine replaces each run of white space, control characters and invalid bytes with a space.
func singleLine(text string) string {
	var line strings.Builder
	followsSpace := false
	for _, r := range strings.Map(DropBidiControl, strings.ToValidUTF8(text, " ")) {
		isSpace := unicode.IsSpace(r) || unicode.IsControl(r)
		if !isSpace {
			line.WriteRune(r)
		} else if !followsSpace {
			line.WriteByte(' ')
		}
		followsSpace = isSpace
	}
	return line.String()
}

// DropBidiControl is a mapping for [strings.Map] that removes Unicode's bidi embeddings, overrides and isolates. A part
// of a text must not have them, because the character that ends their effect may be cut off.
func DropBidiControl(r rune) rune {
	isEmbedding := r >= 0x202A && r <= 0x202E
	isIsolate := r >= 0x2066 && r <= 0x2069
	if isEmbedding || isIsolate {
		return -1
	}
	return r
}
