/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"strings"

	"github.com/rivo/uniseg"
	"github.com/sergi/go-diff/diffmatchpatch"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// comparison has the texts of two exchanges with the same request, or nearly the same one.
type comparison struct{ Question, Answer []difference }

// difference is a part of two texts: both have it, or only the first one, or only the second one.
type difference struct{ Both, Before, Now string }

// compare is for the template "compare".
func compare(before, now *table.Exchange) comparison {
	shown := func(text string) string {
		left := room(maxShown)
		return left.take(indented(text))
	}
	return comparison{
		Question: differences(shown(before.Input), shown(now.Input)),
		Answer:   differences(shown(before.Output), shown(now.Output)),
	}
}

// differences compares two texts by their words.
func differences(before, now string) (parts []difference) {
	// Each word is a rune for the library. So many bytes have fewer words than there are runes below the surrogates.
	const most = 0xD800
	if before == now {
		return []difference{{Both: now}}
	}
	if len(before)+len(now) > most {
		return []difference{{Before: before, Now: now}}
	}
	var known []string
	places := make(map[string]rune)
	encode := func(text string) (encoded []rune) {
		for state := -1; text != ""; {
			var word string // By Unicode's rules, which also divide spaces and signs.
			word, text, state = uniseg.FirstWordInString(text, state)
			place, found := places[word]
			if !found {
				place = rune(len(known))
				places[word], known = place, append(known, word)
			}
			encoded = append(encoded, place)
		}
		return encoded
	}
	differ := diffmatchpatch.New() // It takes a second at most, and is less exact then.
	a, b := encode(before), encode(now)
	for _, d := range differ.DiffCleanupSemantic(differ.DiffMainRunes(a, b, false)) {
		var text strings.Builder
		for _, place := range d.Text {
			text.WriteString(known[place])
		}
		switch d.Type {
		case diffmatchpatch.DiffEqual:
			parts = append(parts, difference{Both: text.String()})
		case diffmatchpatch.DiffDelete:
			parts = append(parts, difference{Before: text.String()})
		case diffmatchpatch.DiffInsert:
			parts = append(parts, difference{Now: text.String()})
		}
	}
	return parts
}
