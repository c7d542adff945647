/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package markup

import (
	"html"
	"html/template"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

const (
	// MatchAnchor is the HTML ID of a page's first search match. A link to it makes the browser reveal that match.
	MatchAnchor = "match"
	// maxMarks limits the search matches that are highlighted on one page.
	maxMarks = 2000
)

// Marker highlights the words of a search on one page. The first mark that it makes is the MatchAnchor, so begin with
// the text that the page should open at. A nil Marker marks nothing.
type Marker struct {
	search *rowfilter.Search
	marks  int
	// holdsAnchor prevents matches from receiving the ID MatchAnchor, so that a later text gets it.
	holdsAnchor bool
	hasAnchor   bool
}

// NewMarker returns a Marker for the filter's search words, or nil if the filter is invalid or has none.
func NewMarker(filter table.Filter) *Marker {
	search, err := rowfilter.NewSearch(filter)
	if err != nil || search == nil {
		return nil
	}
	return &Marker{search: search}
}

// Matches reports whether a text has a word of the search.
func (m *Marker) Matches(text string) bool {
	return m != nil && m.search.OccursIn(text)
}

// Find returns where a text has the words of the search. The Marker must not be nil.
func (m *Marker) Find(text string) []search.Range {
	return m.search.Find(text)
}

// HasMarked reports whether any text so far had a word of the search.
func (m *Marker) HasMarked() bool {
	return m != nil && m.marks > 0
}

// FirstPlace returns which part of an exchange contains the first search match, such as "input", or "" if none does.
func (m *Marker) FirstPlace(x *table.Exchange) string {
	if m == nil {
		return ""
	}
	if snippets, _ := m.search.Snippets(x); len(snippets) > 0 {
		return snippets[0].Place
	}
	return ""
}

// HoldAnchor sets whether matches are kept from becoming the page's scroll target, MatchAnchor.
func (m *Marker) HoldAnchor(isHeld bool) {
	if m != nil {
		m.holdsAnchor = isHeld
	}
}

// MarkText escapes a plain text, and marks the words in it.
func (m *Marker) MarkText(text string) template.HTML {
	isExhausted := m != nil && m.marks >= maxMarks && (m.hasAnchor || m.holdsAnchor)
	if m == nil || isExhausted {
		return MarkRanges(text, nil, false)
	}
	ranges := m.search.Find(text)
	isFirst := !m.hasAnchor && !m.holdsAnchor && len(ranges) > 0
	m.hasAnchor = m.hasAnchor || isFirst
	m.marks += len(ranges)
	return MarkRanges(text, ranges, isFirst)
}

// MarkHTML highlights the search words in the text nodes of rendered Markdown. It relies on < and > occurring only as
// tag delimiters, and misses a phrase that spans elements.
func (m *Marker) MarkHTML(rendered template.HTML) template.HTML {
	if m == nil {
		return rendered
	}
	var marked strings.Builder
	for piece := range strings.SplitAfterSeq(string(rendered), ">") {
		text, _, _ := strings.Cut(piece, "<")
		marked.WriteString(string(m.MarkText(html.UnescapeString(text))))
		marked.WriteString(piece[len(text):])
	}
	return template.HTML(marked.String()) //nolint:gosec // The tags were safe before, and the text is escaped again.
}

// MarkRanges escapes a text, and marks ascending ranges of it.
func MarkRanges(text string, ranges []search.Range, hasAnchor bool) template.HTML {
	var marked strings.Builder
	position := 0
	for i, match := range ranges {
		tag := "<mark>"
		if hasAnchor && i == 0 {
			tag = `<mark id="` + MatchAnchor + `">`
		}
		marked.WriteString(template.HTMLEscapeString(text[position:match.Start]))
		marked.WriteString(tag + template.HTMLEscapeString(text[match.Start:match.End]) + "</mark>")
		position = match.End
	}
	marked.WriteString(template.HTMLEscapeString(text[position:]))
	return template.HTML(marked.String()) //nolint:gosec // All of the text is escaped.
}
