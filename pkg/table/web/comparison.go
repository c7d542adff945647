/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"strings"

	"github.com/rivo/uniseg"
	"github.com/sergi/go-diff/diffmatchpatch"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// comparisonView shows a recorded exchange beside a replayed one, whose request the user may have edited.
type comparisonView struct {
	Input              []diffSpan
	Recorded, Replayed comparedOutput
}

type comparedOutput struct {
	// ID is that of the heading in the HTML.
	ID, Title string
	Exchange  *table.Exchange
	Output    []diffSpan
	// Response explains an output that is missing. It is nil if there is one.
	Response *bodyView
}

// diffSpan is a part of two texts. Only one of its fields is set.
type diffSpan struct {
	Equal, Deleted, Inserted string
}

func newComparisonView(recorded, replayed *table.Exchange) comparisonView {
	view := comparisonView{
		Input:    diffTexts(recorded.Input, replayed.Input),
		Recorded: newComparedOutput("recorded", "Recorded", recorded),
		Replayed: newComparedOutput("replayed", "Replayed", replayed),
	}
	for _, span := range diffTexts(recorded.Output, replayed.Output) {
		if span.Inserted == "" {
			view.Recorded.Output = append(view.Recorded.Output, span)
		}
		if span.Deleted == "" {
			view.Replayed.Output = append(view.Replayed.Output, span)
		}
	}
	return view
}

func newComparedOutput(id, title string, x *table.Exchange) comparedOutput {
	output := comparedOutput{ID: id, Title: title, Exchange: x}
	if x.Response == "" && x.Output == "" {
		// Not newBodyView: the URLs of a replayed exchange's images would lead to the recorded ones.
		output.Response = &bodyView{body: responseBody(x)}
	}
	return output
}

// diffTexts compares two texts word by word, as far as a page can show them.
func diffTexts(before, after string) []diffSpan {
	// The library compares runes, so each word becomes one. This many bytes have fewer words than there are runes below
	// the surrogates.
	const maxComparedBytes = 0xD800

	before = truncate(indentJSON(before), maxTextBytes)
	after = truncate(indentJSON(after), maxTextBytes)
	if before == after {
		return []diffSpan{{Equal: after}}
	}
	if len(before)+len(after) > maxComparedBytes {
		return []diffSpan{{Deleted: before}, {Inserted: after}}
	}

	// After one second, the library settles for a less exact result.
	differ := diffmatchpatch.New()
	words := wordTable{codes: make(map[string]rune)}
	diffs := differ.DiffMainRunes(words.encode(before), words.encode(after), false)

	var spans []diffSpan
	for _, diff := range differ.DiffCleanupSemantic(diffs) {
		switch text := words.decode(diff.Text); diff.Type {
		case diffmatchpatch.DiffEqual:
			spans = append(spans, diffSpan{Equal: text})
		case diffmatchpatch.DiffDelete:
			spans = append(spans, diffSpan{Deleted: text})
		case diffmatchpatch.DiffInsert:
			spans = append(spans, diffSpan{Inserted: text})
		}
	}
	return spans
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
