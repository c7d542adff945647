/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package markup

import (
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rivo/uniseg"
	"github.com/sergi/go-diff/diffmatchpatch"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// DiffSpan is a run of unchanged, deleted or inserted text in a diff. Only one of its fields is set.
type DiffSpan struct {
	Equal, Deleted, Inserted string
}

// Differ diffs several texts within one size limit and one time limit, so compare the most important text first.
type Differ struct {
	RemainingBytes int
	// IsTruncated is set once any text has been cut to fit a size limit.
	IsTruncated bool
	// deadline is the time after which diffs become coarser.
	deadline time.Time
}

// NewDiffer returns a Differ that shows maxBytes of text in all, and compares word by word for maxTime from now.
func NewDiffer(maxBytes int, maxTime time.Duration) *Differ {
	return &Differ{RemainingBytes: maxBytes, deadline: time.Now().Add(maxTime)}
}

// Take returns as much of a text as the page has room for, and at most maxBytes.
func (d *Differ) Take(text string, maxBytes int) string {
	maxBytes = min(maxBytes, d.RemainingBytes)
	d.IsTruncated = d.IsTruncated || len(text) > maxBytes
	d.RemainingBytes -= min(len(text), maxBytes)
	return strings.Clone(strutil.Truncate(text, maxBytes)) // The text may be part of a large body.
}

// Compare diffs two texts word by word. It first cuts each text to a third of d.RemainingBytes.
func (d *Differ) Compare(before, after string) []DiffSpan {
	// The diff library compares runes, so each word is mapped to a rune. This limit keeps those runes below the surrogate
	// range.
	const maxComparedBytes = 0xD800

	maxBytes := d.RemainingBytes / 3
	before, after = d.Take(IndentJSON(before), maxBytes), d.Take(IndentJSON(after), maxBytes)
	if before == after {
		return []DiffSpan{{Equal: after}}
	}
	timeout := time.Until(d.deadline)
	if len(before)+len(after) <= maxComparedBytes && timeout > 0 {
		return DiffWords(before, after, timeout)
	}

	prefix, suffix := commonEnds(before, after)
	before, after = before[len(prefix):len(before)-len(suffix)], after[len(prefix):len(after)-len(suffix)]
	return []DiffSpan{{Equal: prefix}, {Deleted: before}, {Inserted: after}, {Equal: suffix}}
}

// commonEnds returns the common prefix and suffix of two texts. They do not overlap or split a rune.
func commonEnds(a, b string) (prefix, suffix string) {
	shorter := min(len(a), len(b))
	start := strutil.CommonPrefixLen(a, b)
	for start > 0 && start < len(a) && !utf8.RuneStart(a[start]) {
		start--
	}
	length := 0
	for start+length < shorter && a[len(a)-1-length] == b[len(b)-1-length] {
		length++
	}
	for length > 0 && !utf8.RuneStart(a[len(a)-length]) {
		length--
	}
	return a[:start], a[len(a)-length:]
}

// DiffWords compares two texts of at most 54 KiB together. After the timeout, the result is less exact.
func DiffWords(before, after string, timeout time.Duration) []DiffSpan {
	library := diffmatchpatch.New()
	library.DiffTimeout = timeout
	words := wordTable{codes: make(map[string]rune)}
	diffs := library.DiffMainRunes(words.encode(before), words.encode(after), false)

	var spans []DiffSpan
	for _, diff := range library.DiffCleanupSemantic(diffs) {
		switch text := words.decode(diff.Text); diff.Type {
		case diffmatchpatch.DiffEqual:
			spans = append(spans, DiffSpan{Equal: text})
		case diffmatchpatch.DiffDelete:
			spans = append(spans, DiffSpan{Deleted: text})
		case diffmatchpatch.DiffInsert:
			spans = append(spans, DiffSpan{Inserted: text})
		}
	}
	return spans
}

// SplitSpans splits a diff into the spans of the old text and the spans of the new text. An empty text yields nil.
func SplitSpans(spans []DiffSpan) (before, after []DiffSpan) {
	for _, span := range spans {
		if span.Equal != "" || span.Deleted != "" {
			before = append(before, span)
		}
		if span.Equal != "" || span.Inserted != "" {
			after = append(after, span)
		}
	}
	return before, after
}

// wordTable assigns a rune to each distinct word. By Unicode's rules, spaces and punctuation are words too.
type wordTable struct {
	codes map[string]rune
	words []string
}

func (t *wordTable) encode(text string) []rune {
	var encoded []rune
	for state := -1; text != ""; {
		var word string
		word, text, state = uniseg.FirstWordInString(text, state)
		if _, isKnown := t.codes[word]; !isKnown {
			t.codes[word] = rune(len(t.words))
			t.words = append(t.words, word)
		}
		encoded = append(encoded, t.codes[word])
	}
	return encoded
}

func (t *wordTable) decode(encoded string) string {
	var text strings.Builder
	for _, code := range encoded {
		text.WriteString(t.words[code])
	}
	return text.String()
}
