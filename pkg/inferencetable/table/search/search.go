/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package search finds words and phrases in stored text, whatever its case, its escapes and its encoding. Its main
// type is [Terms]. It knows only strings: package table decides which columns are searched.
package search

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// MaxTerms bounds the words and phrases of a search, each of which can take a pass over the bodies.
const MaxTerms = 32

// termPattern matches a quoted phrase or a word. Quotes count only at the ends of words, so "a":"b" is one phrase.
// Phones type curly quotes.
var termPattern = regexp.MustCompile(`(?s)["“„](.*?)(?:["”“](?:[\s\pZ]|$)|$)|([^\s\pZ]+)`)

// Terms are the words and phrases of a search. The longest comes first, because it is likely to be the rarest. They are
// safe for concurrent use.
type Terms []*Term

// Parse compiles a search into distinct terms. words holds up to 32 words and "quoted phrases", and phrase is one more
// phrase, without quotes. Each may be empty, and is limited to 1000 characters. The error is meant for the user.
func Parse(words, phrase string) (Terms, error) {
	texts, err := splitTerms(words)
	if err != nil {
		return nil, err
	}
	if phrase != "" {
		texts = append(texts, phrase)
	}
	slices.SortFunc(texts, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })

	var terms Terms
	for _, text := range slices.Compact(texts) {
		term, err := newTerm(text)
		if err != nil {
			return nil, err
		}
		terms = append(terms, term)
	}
	return terms, nil
}

// Validate returns the error that [Parse] would, without the work of compiling the terms.
func Validate(words, phrase string) error {
	if _, err := splitTerms(words); err != nil {
		return err
	}
	return checkPhraseLength(phrase)
}

func splitTerms(search string) ([]string, error) {
	if utf8.RuneCountInString(search) > maxPhraseLength {
		return nil, fmt.Errorf("search is too long: must have at most %d characters", maxPhraseLength)
	}
	terms := Split(search)
	if len(terms) == 0 && search != "" {
		return nil, fmt.Errorf("invalid search %q: must have a word", search)
	}
	if len(terms) > MaxTerms {
		return nil, fmt.Errorf("search has too many words: use at most %d, or put quotes around a phrase", MaxTerms)
	}
	return terms, nil
}

// Split returns the words and phrases of a search, without their quotes.
func Split(search string) []string {
	var terms []string
	for _, match := range termPattern.FindAllStringSubmatch(search, -1) {
		if term := strings.TrimSpace(match[1] + match[2]); term != "" {
			terms = append(terms, term)
		}
	}
	return terms
}

// CutTerm splits a text after its first word or quoted phrase. The text must not be blank.
func CutTerm(text string) (term, rest string) {
	end := termPattern.FindStringIndex(text)[1]
	return strings.TrimSpace(text[:end]), text[end:]
}

// OccursIn reports whether a text contains any of the terms.
func (ts Terms) OccursIn(text string) bool {
	return slices.ContainsFunc(ts, func(term *Term) bool { return term.OccursIn(text) })
}

// OccursInUnescaped is like OccursIn, but also reads the escapes of Python's repr.
func (ts Terms) OccursInUnescaped(text string) bool {
	if ts.OccursIn(text) {
		return true
	}
	return strings.Contains(text, `\`) && slices.ContainsFunc(decodeEscapesAt(text, backslashMarkers), ts.OccursIn)
}

// Set has bit i set for the term at index i of a [Terms].
type Set uint64

// All returns the set of all terms.
func (ts Terms) All() Set {
	return 1<<len(ts) - 1
}

// AddOccurring returns found plus the terms that occur in text.
func (ts Terms) AddOccurring(found Set, text string) Set {
	for i, term := range ts {
		if found&(1<<i) == 0 && term.OccursIn(text) {
			found |= 1 << i
		}
	}
	return found
}

// AddRevealed returns found plus the terms that occur in the encoded parts of a text, such as base64: see [Reveal].
func (ts Terms) AddRevealed(found Set, text string) Set {
	if found == ts.All() {
		return found
	}
	return ts.AddOccurring(found, strings.Join(Reveal(text), "\n"))
}

// Term is one word or phrase. It is safe for concurrent use.
type Term struct {
	text   string
	phrase phrase
	// isASCII is true if each match has the same bytes in UTF-8 and in bodyparse.FallbackCharset.
	isASCII bool
	// isLatin is true if bodyparse.FallbackCharset can express the phrase.
	isLatin bool
	// isShort is true if the term can occur by chance in base64, and isNumeric if it can in a number.
	isShort, isNumeric bool
}

func newTerm(text string) (*Term, error) {
	wanted, err := newPhrase(text, false)
	if err != nil {
		return nil, err
	}
	_, err = bodyparse.FallbackCharset.NewEncoder().String(norm.NFC.String(expand(text)))
	isASCII := !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
	return &Term{
		text:      text,
		phrase:    wanted,
		isASCII:   isASCII && wanted[0].charStates['ß'] == nil && wanted[0].charStates['’'] == nil,
		isLatin:   err == nil,
		isShort:   len(wanted) == 1 && len(text) < MinDistinctiveChars,
		isNumeric: isASCII && !strings.ContainsFunc(text, unicode.IsLetter),
	}, nil
}

// AcrossDigits returns a term whose words can also be separated by digits, such as a line number or a postal code. A
// number gets no digits in front, so "order 57" still misses "Order 1057". It returns nil for a single word.
func (t *Term) AcrossDigits() *Term {
	if len(strings.Fields(t.text)) < 2 {
		return nil
	}
	wider := *t
	wider.phrase, _ = newPhrase(t.text, true) // newTerm has checked the length.
	return &wider
}

// String returns the term as it was written, without quotes.
func (t *Term) String() string {
	return t.text
}

// OccursIn reports whether a text in UTF-8 contains the term, other than by chance in a JSON number or in base64.
// docs/table/reference/erasure.md#chance-matches specifies the rule.
func (t *Term) OccursIn(text string) bool {
	return t.occursBy(t.phrase.findEnd, text)
}

// occursBy implements OccursIn with a function that finds the end of the first occurrence.
func (t *Term) occursBy(findEnd func(string) (int, bool), text string) bool {
	end, isFound := findEnd(text)
	if isFound && t.canMatchByChance() {
		_, isFound = t.skipChanceMatches(text, end)
	}
	return isFound
}

func (t *Term) canMatchByChance() bool {
	return t.isShort || t.isNumeric
}

// NewScanner returns a function like OccursIn for the values of one column, which can also be in UTF-16 or Latin-1. The
// function does not retain its argument, and is not safe for concurrent use.
func (t *Term) NewScanner() func(value string) bool {
	scanner := newPhraseScanner(t.phrase)
	return func(value string) bool { return t.occursBy(scanner.findEnd, value) || t.occursInDecoded(value) }
}
