/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"slices"
	"strings"
	"testing"
)

// The rows of each test differ from one byte of the match on, which is the first after a compared piece.
func TestSearchOfRowsThatShareAPrefix(t *testing.T) {
	tests := []struct{ name, phrase, match string }{
		{"word", "invoice", "invoice"},
		{"only quotes", `"""`, `"\"\\\"`},
		{"gap of quotes", "a b", "a" + strings.Repeat(`"`, 15) + "b"},
		{"long white space", "erika mustermann", "Erika" + strings.Repeat(`\u0020`, 20) + "Mustermann"},
		{"surrogate pair", "a😀", `a\\ud83d\\ude00`},
		{"decomposed form", "\u00e4\u00e4", "a\u0308a\u0308"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			matcher, err := Compile(Filter{Text: test.phrase})
			if err != nil {
				t.Fatal(err)
			}
			history := strings.Repeat(`"x",`, 1<<10)
			for split := range len(test.match) {
				prefix := history[split:] + test.match[:split]
				hit := prefix + test.match[split:]
				rows := Rows{
					{Request: prefix + "x"},
					{Request: hit},
					{Request: hit + history},
					{Request: prefix + "x" + history},
					{Request: test.match + hit[len(test.match):len(prefix)] + "x"},
				}
				got, err := matcher.Select(t.Context(), rows, AllRows(rows))
				if want := (Selection{1, 2, 4}); err != nil || !slices.Equal(got, want) {
					t.Fatalf("split at %d: got rows %v and error %v, want %v", split, got, err, want)
				}
			}
		})
	}
}
