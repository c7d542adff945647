/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"html"
	"html/template"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/search"
)

const (
	// matchAnchor is the ID of the first mark of a page. A link to it makes the browser unfold it and scroll there.
	matchAnchor = "match"
	// maxMarks bounds the marks of a page.
	maxMarks = 2000
)

// marker highlights the words of a search on one page. The first mark that it makes is the matchAnchor, so begin with
// the text that the page should open at. A nil marker marks nothing.
type marker struct {
	search *rowfilter.Search
	marks  int
	// holdsAnchor keeps the matchAnchor for a later text.
	holdsAnchor bool
	hasAnchor   bool
}

// newMarker returns nil for a filter without words.
func newMarker(filter table.Filter) *marker {
	search, err := rowfilter.NewSearch(filter)
	if err != nil || search == nil { // parseURLFilter has reported the error.
		return nil
	}
	return &marker{search: search}
}

// matches reports whether a text has a word of the search.
func (m *marker) matches(text string) bool {
	return m != nil && m.search.OccursIn(text)
}

// firstPlace returns the place of the snippet that the list shows for an exchange, or "".
func (m *marker) firstPlace(x *table.Exchange) string {
	if m == nil {
		return ""
	}
	if snippets, _ := m.search.Snippets(x); len(snippets) > 0 {
		return snippets[0].Place
	}
	return ""
}

// holdAnchor says whether the following texts must leave the matchAnchor to a later one.
func (m *marker) holdAnchor(isHeld bool) {
	if m != nil {
		m.holdsAnchor = isHeld
	}
}

// markText escapes a plain text, and marks the words in it.
func (m *marker) markText(text string) template.HTML {
	if m == nil || m.marks >= maxMarks && (m.hasAnchor || m.holdsAnchor) {
		return markRanges(text, nil, false)
	}
	ranges := m.search.Find(text)
	isFirst := !m.hasAnchor && !m.holdsAnchor && len(ranges) > 0
	m.hasAnchor = m.hasAnchor || isFirst
	m.marks += len(ranges)
	return markRanges(text, ranges, isFirst)
}

// markHTML marks the words in the text nodes of rendered Markdown, which has < and > only as the ends of tags. It
// misses a phrase that spans elements.
func (m *marker) markHTML(rendered template.HTML) template.HTML {
	if m == nil {
		return rendered
	}
	var marked strings.Builder
	for piece := range strings.SplitAfterSeq(string(rendered), ">") {
		text, _, _ := strings.Cut(piece, "<")
		marked.WriteString(string(m.markText(html.UnescapeString(text))))
		marked.WriteString(piece[len(text):])
	}
	return template.HTML(marked.String()) //nolint:gosec // The tags were safe before, and the text is escaped again.
}

// markRanges escapes a text, and marks ascending ranges of it.
func markRanges(text string, ranges []search.Range, hasAnchor bool) template.HTML {
	var marked strings.Builder
	position := 0
	for i, match := range ranges {
		tag := "<mark>"
		if hasAnchor && i == 0 {
			tag = `<mark id="` + matchAnchor + `">`
		}
		marked.WriteString(template.HTMLEscapeString(text[position:match.Start]))
		marked.WriteString(tag + template.HTMLEscapeString(text[match.Start:match.End]) + "</mark>")
		position = match.End
	}
	marked.WriteString(template.HTMLEscapeString(text[position:]))
	return template.HTML(marked.String()) //nolint:gosec // All of the text is escaped.
}
