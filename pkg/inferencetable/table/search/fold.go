/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
)

// extraVariants lists characters that match each other beyond Unicode's case folding: Turkish pairs i with İ and ı with
// I, a Greek word in capitals has no accent, and phones and models write the typographic apostrophe.
var extraVariants = []string{
	"iIİı", "αΑάΆ", "εΕϵέΈ", "ηΗήΉ", "ιΙ\u0345\u1fbeίΊ", "οΟόΌ", "υΥύΎ", "ωΩ\u2126ώΏ", "'’",
}

// caseVariants returns r in all its cases. Changing it, jsonview.ReadChar or expansions requires a new
// [VocabularyVersion].
func caseVariants(r rune) []rune {
	for _, variants := range extraVariants {
		if strings.ContainsRune(variants, r) {
			return []rune(variants)
		}
	}
	variants := []rune{r}
	for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
		variants = append(variants, other)
	}
	return variants
}

// leastVariant returns the canonical case of r: its variant with the lowest code point.
func leastVariant(r rune) rune {
	return slices.Min(caseVariants(r))
}

// expansions maps each letter that case-folds to several characters, such as ß and the ligature ﬁ, to those characters
// in canonical case. It omits İ, which is treated as a case of i.
var expansions = sync.OnceValue(func() map[rune][]rune {
	table := make(map[rune][]rune)
	fold := cases.Fold()
	for r := range rune(1 << 16) {
		if r == 'İ' || !unicode.In(r, unicode.Lower, unicode.Upper, unicode.Title) {
			continue
		}
		if folded := fold.String(string(r)); utf8.RuneCountInString(folded) > 1 {
			table[r] = []rune(strings.Map(leastVariant, folded))
		}
	}
	return table
})

// expand replaces each letter that case-folds to several characters with those characters, such as ß with SS.
func expand(text string) string {
	var expanded []byte
	for _, r := range splitChars(text) {
		if chars := expansions()[r]; chars != nil {
			expanded = append(expanded, string(chars)...)
		} else {
			expanded = append(expanded, encodeChar(r)...)
		}
	}
	return string(expanded)
}

// expandingLetters groups the letters that case-fold to several characters by the first one, such as ß under S.
var expandingLetters = sync.OnceValue(func() map[rune][]rune {
	letters := make(map[rune][]rune)
	for letter, expansion := range expansions() {
		letters[expansion[0]] = append(letters[expansion[0]], letter)
	}
	return letters
})

// contractions returns the letters whose expansion is a prefix of chars, ignoring case, such as ß for "ss".
func contractions(chars []rune) []rune {
	isVariant := func(r, least rune) bool { return leastVariant(r) == least }
	var letters []rune
	for _, letter := range expandingLetters()[leastVariant(chars[0])] {
		expansion := expansions()[letter]
		if len(expansion) <= len(chars) && slices.EqualFunc(chars[:len(expansion)], expansion, isVariant) {
			letters = append(letters, letter)
		}
	}
	return letters
}
