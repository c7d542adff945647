/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import "strings"

// compareBytes is how much of two texts is compared at a time. A shorter text is not worth remembering.
const compareBytes = 1 << 10

// phraseScanner finds a phrase in a series of texts, and skips the beginning that a text shares with an earlier one.
// Each request of a chat begins with the one before it, and comparing is many times faster than searching. It is not
// safe for concurrent use.
type phraseScanner struct {
	phrase phrase
	// lastMiss is a copy of the last long text in which the phrase does not occur.
	lastMiss []byte
}

// occursIn has the same result as that of the phrase. It does not retain the text.
func (s *phraseScanner) occursIn(text string) bool {
	if len(text) < compareBytes {
		return s.phrase.occursIn(text)
	}
	shared := sharedPrefixBytes(s.lastMiss, text)
	if s.phrase.occursIn(text[s.phrase.resumePosition(text[:shared]):]) {
		return true
	}
	s.lastMiss = append(s.lastMiss[:shared], text[shared:]...)
	return false
}

// sharedPrefixBytes returns the length of the common prefix, rounded down to a multiple of compareBytes.
func sharedPrefixBytes(a []byte, b string) int {
	for start := 0; ; start += compareBytes {
		end := start + compareBytes
		if end > min(len(a), len(b)) || string(a[start:end]) != b[start:end] {
			return start
		}
	}
}

// resumePosition returns a position such that a match that begins before it does not depend on what follows the prefix.
//
// White space is free, so a match can have any number of bytes. But each quote in it takes a state of the automaton,
// and no character or escape continues after a quote.
func (p phrase) resumePosition(prefix string) int {
	maxQuotes := 0
	for _, automaton := range p {
		maxQuotes = max(maxQuotes, automaton.finalState+1)
	}
	for range maxQuotes + 1 {
		prefix = prefix[:max(strings.LastIndexByte(prefix, '"'), 0)]
	}
	return len(prefix)
}
