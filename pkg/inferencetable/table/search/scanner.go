/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// compareBytes is the length from which a text is compared with an earlier one. A shorter one is searched in full.
	compareBytes = 1 << 10
	// unescapedLetters are the ASCII letters that occur in no JSON escape: all but the hexadecimal digits, n, r, t and u.
	unescapedLetters = "ghijklmopqsvwxyzGHIJKLMNOPQRSTUVWXYZ"
)

// phraseScanner finds a phrase in a series of texts. Each request of a chat begins with the one before it, so the
// scanner skips the prefix that a text shares with the last text that had no match. It is not safe for concurrent use.
//
// A match can begin in the shared prefix and end after it, so the search resumes at the last separator of the prefix.
// A separator is one of unescapedLetters that the phrase does not have in any case. This misses no match:
//
//  1. A match consists of the phrase's characters, of gaps, which have no letters, and of the escapes of both. So no
//     match contains a separator, and each lies wholly before or wholly after it.
//  2. A match before the separator lies in the shared prefix, so the earlier text would have had it too.
//
// For example, take the phrase "red car", the earlier text "a big red bus" and the new text "a big red car". They share
// "a big red ", whose last separator is the g, so only "g red car" is searched.
type phraseScanner struct {
	phrase     phrase
	separators string
	// lastMiss is a copy of the last long text in which the phrase does not occur.
	lastMiss []byte
}

func newPhraseScanner(p phrase) *phraseScanner {
	var separators []byte
	for _, letter := range []byte(unescapedLetters) {
		hasLetter := func(form *phraseAutomaton) bool { return form.asciiStates[letter] != nil }
		if !slices.ContainsFunc(p, hasLetter) {
			separators = append(separators, letter)
		}
	}
	return &phraseScanner{phrase: p, separators: string(separators)}
}

// findEnd is equivalent to phrase.findEnd. It does not retain the text.
func (s *phraseScanner) findEnd(text string) (end int, isFound bool) {
	if len(text) < compareBytes {
		return s.phrase.findEnd(text)
	}
	shared := strutil.CommonPrefixLen(jsonview.View(s.lastMiss), text)
	// Without a separator, the whole text is searched.
	start := max(strings.LastIndexAny(text[:shared], s.separators), 0)
	if length, isFound := s.phrase.findEnd(text[start:]); isFound {
		return start + length, true
	}
	s.lastMiss = append(s.lastMiss[:shared], text[shared:]...)
	return 0, false
}
