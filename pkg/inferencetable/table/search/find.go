/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"slices"
	"sort"
)

// maxRanges bounds the occurrences of each term that [Terms.Find] returns.
const maxRanges = 1000

// Range is a part of a text, from the byte at Start up to, but not including, the byte at End.
type Range struct {
	Start int `json:"start"`
	End   int `json:"end"`
}

// Find returns where the terms occur in a text, up to 1000 times each. The ranges are in ascending order,
// and do not overlap.
func (ts Terms) Find(text string) []Range {
	var ranges []Range
	for _, term := range ts {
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

func (p phrase) first(text string) (match Range, isFound bool) {
	for _, form := range p {
		if ranges := form.find(text, 1); len(ranges) > 0 {
			return ranges[0], true
		}
	}
	return Range{}, false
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

// matchLength returns the length of the shortest suffix that contains the phrase. The automaton does not track where a
// match began, because that would slow down every search.
func (a *phraseAutomaton) matchLength(text string) int {
	isEnough := func(length int) bool { return a.occursIn(text[len(text)-length:]) }
	bound := a.finalState + 1
	for bound < len(text) && !isEnough(bound) {
		bound *= 2
	}
	return sort.Search(min(bound, len(text)), isEnough)
}
