/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"
)

const (
	// MaxSearchTerms bounds the words and phrases of [Filter.Search], each of which can take a pass over the bodies.
	MaxSearchTerms = 32
	// maxRanges bounds the occurrences of each term that [Search.Find] returns.
	maxRanges = 1000
)

// minIDSearchBytes is the length of the shortest word that is searched in a random ID. A shorter one, such as 4990 or
// ada, occurs in some by chance, so an erasure would delete unrelated exchanges.
const minIDSearchBytes = 8

var (
	randomIDColumns = []*Column{CorrelationIDColumn, MustColumn("agent"), MustColumn("trace_id"), MustColumn("span_id")}
	// randomIDPattern matches UUIDs and the IDs of W3C Trace Context, and not what a client of KServe might choose.
	randomIDPattern = regexp.MustCompile(`^[0-9a-f-]{16,}$`)
)

// ignores reports whether a match in a value would be a coincidence.
func (s *textSearch) ignores(column *Column, value string) bool {
	return s.isShort && slices.Contains(randomIDColumns, column) && randomIDPattern.MatchString(value)
}

// termPattern matches a quoted phrase or a word. Quotes count only at the ends of words, so "a":"b" is one phrase.
// Phones type curly quotes.
var termPattern = regexp.MustCompile(`(?s)["“„](.*?)(?:["”“](?:[\s\pZ]|$)|$)|([^\s\pZ]+)`)

// Search locates the words and phrases of a filter in a text. A nil Search finds nothing. It is safe for concurrent
// use.
type Search struct {
	// terms has the longest first, which is likely to be the rarest.
	terms []*textSearch
}

// NewSearch returns the search for [Filter.Text] and [Filter.Search], or nil if the filter has neither. The error
// matches [ErrInvalid].
func NewSearch(filter Filter) (*Search, error) {
	texts, err := splitTerms(filter.Search)
	if err != nil {
		return nil, err
	}
	if filter.Text != "" {
		texts = append(texts, filter.Text)
	}
	if len(texts) == 0 {
		return nil, nil
	}
	slices.SortFunc(texts, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })

	search := new(Search)
	for _, text := range slices.Compact(texts) {
		term, err := newTextSearch(text)
		if err != nil {
			return nil, err
		}
		search.terms = append(search.terms, term)
	}
	return search, nil
}

func splitTerms(search string) ([]string, error) {
	if utf8.RuneCountInString(search) > MaxPhraseLength {
		return nil, Invalidf("search is too long: must have at most %d characters", MaxPhraseLength)
	}
	var terms []string
	for _, match := range termPattern.FindAllStringSubmatch(search, -1) {
		if term := strings.TrimSpace(match[1] + match[2]); term != "" {
			terms = append(terms, term)
		}
	}
	if len(terms) == 0 && search != "" {
		return nil, Invalidf("invalid search %q: must have a word", search)
	}
	if len(terms) > MaxSearchTerms {
		return nil, Invalidf("search has too many words: use at most %d, or put quotes around a phrase", MaxSearchTerms)
	}
	return terms, nil
}

// Range is a part of a text, from the byte at Start up to, but not including, the byte at End.
type Range struct {
	Start int `json:"start"`
	End   int `json:"end"`
}

// OccursIn reports whether a text has any of the words and phrases.
func (s *Search) OccursIn(text string) bool {
	return s != nil && slices.ContainsFunc(s.terms, func(term *textSearch) bool { return term.phrase.occursIn(text) })
}

// Matches reports whether an exchange has all of the words and phrases.
func (s *Search) Matches(x *Exchange) bool {
	return (&Matcher{conditions: s.conditions()}).Matches(x)
}

func (s *Search) conditions() []condition {
	if s == nil {
		return nil
	}
	var conditions []condition
	for _, term := range s.terms {
		conditions = append(conditions, condition{columns: searchedColumns, newPredicate: term.newPredicate})
	}
	return conditions
}

// Find returns where the words and phrases occur in a text, up to 1000 times each. The ranges are in ascending order,
// and do not overlap.
func (s *Search) Find(text string) []Range {
	if s == nil {
		return nil
	}
	var ranges []Range
	for _, term := range s.terms {
		for _, form := range term.phrase {
			ranges = append(ranges, form.find(text, maxRanges)...)
		}
	}
	slices.SortFunc(ranges, func(a, b Range) int { return a.Start - b.Start })

	var merged []Range
	for _, next := range ranges {
		if last := len(merged) - 1; last >= 0 && next.Start <= merged[last].End {
			merged[last].End = max(merged[last].End, next.End)
		} else {
			merged = append(merged, next)
		}
	}
	return merged
}

// find returns up to limit occurrences that do not overlap.
func (a *phraseAutomaton) find(text string, limit int) []Range {
	var ranges []Range
	for position := 0; len(ranges) < limit; {
		length, isFound := a.findEnd(text[position:])
		if !isFound {
			break
		}
		end := position + length
		ranges = append(ranges, Range{Start: end - a.matchLength(text[position:end]), End: end})
		position = end
	}
	return ranges
}

// matchLength returns the length of the shortest suffix that has the phrase. The automaton does not track where a
// match began, because that would slow down every search.
func (a *phraseAutomaton) matchLength(text string) int {
	isEnough := func(length int) bool { return a.occursIn(text[len(text)-length:]) }
	bound := a.finalState + 1
	for bound < len(text) && !isEnough(bound) {
		bound *= 2
	}
	return sort.Search(min(bound, len(text)), isEnough)
}
