/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
	"github.com/sidenote-dev/sidenote/pkg/payload/unescape"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
)

const (
	// maxIDBytes limits the memory of [IDs].
	maxIDBytes = 8 << 10
	// quotedChars is the number of consecutive characters of an ID that count as a quotation of it.
	quotedChars = 8
)

// IDs are the values that a [Pseudonymizer] has replaced in one exchange. The zero value is empty.
type IDs struct {
	// replacements are indexed by the normalized ID.
	replacements map[string]string
	// bytes also counts the IDs that did not fit.
	bytes int
	// hasContainer is true once an object or a list was masked. Its values are not kept.
	hasContainer bool
}

// add notes an ID, and returns its pseudonym, or the mask if key is nil.
func (ids *IDs) add(id string, key *pseudonym.Key) (replacement string) {
	id = pseudonym.Normalize(id)
	if known, isKnown := ids.replacements[id]; isKnown {
		return known
	}
	if replacement = payload.Mask; key != nil {
		replacement = key.Pseudonym(id)
	}
	if ids.replacements == nil {
		ids.replacements = map[string]string{}
	}
	if ids.bytes += len(id) + pseudonym.Length; ids.bytes <= maxIDBytes {
		ids.replacements[strings.Clone(id)] = replacement
	}
	return replacement
}

// IsEmpty reports whether nothing was replaced.
func (ids *IDs) IsEmpty() bool {
	return ids.bytes == 0 && !ids.hasContainer
}

// mayEqual reports whether a value is a string that is one of the IDs, or may be one.
func (ids *IDs) mayEqual(value rewrite.Value) bool {
	isUncertain := ids.bytes > maxIDBytes || (value.IsTruncated && ids.bytes > 0)
	return value.IsString && !value.IsContainer && (isUncertain || ids.replacements[pseudonym.Normalize(value.Text)] != "")
}

// MayBeQuotedIn reports whether a text has one of the IDs or quotedChars consecutive characters of one, in any letter
// case or escaped. It is also true if not all IDs are known.
func (ids *IDs) MayBeQuotedIn(text string) bool {
	const maxNesting = 3

	if ids.hasContainer || ids.bytes > maxIDBytes {
		return true
	}
	for level := 0; level <= maxNesting && !ids.IsEmpty(); level++ {
		if ids.occurIn(text) || (unescape.Index(text) >= 0 && ids.occurIn(unescape.Decode(text).String())) {
			return true
		}
		if !strings.Contains(text, `\`) {
			break
		}
		text = jsonview.Unescape(text)
	}
	return false
}

func (ids *IDs) occurIn(text string) bool {
	text, pieces := fold(text), map[string]bool{}
	for id := range ids.replacements {
		if id = fold(id); len(id) < quotedChars && strings.Contains(text, id) {
			return true
		}
		for ; len(id) >= quotedChars; id = id[1:] {
			pieces[id[:quotedChars]] = true
		}
	}
	for len(text) >= quotedChars && !pieces[text[:quotedChars]] {
		text = text[1:]
	}
	return len(text) >= quotedChars
}

// fold returns one byte for each character, whatever its letter case. Some characters beyond ASCII share a byte, which
// can only find too much.
func fold(text string) string {
	folded := make([]byte, 0, len(text))
	for _, r := range text {
		switch r = unicode.ToLower(unicode.ToUpper(r)); {
		case r == '+': // A form writes a space so.
			r = ' '
		case r >= utf8.RuneSelf:
			r = (r ^ r>>7) | utf8.RuneSelf
		}
		folded = append(folded, byte(r))
	}
	return jsonview.View(folded)
}
