/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"strings"
	"testing"
)

// The shared prefix ends at each byte of the match in turn.
func TestScannerFindsAMatchThatBeginsInASharedPrefix(t *testing.T) {
	tests := []struct{ name, phrase, match string }{
		{"word", "invoice", "invoice"},
		{"other case", "invoice", "INVOICE"},
		{"Kelvin sign", "\u212A1", "k1"},
		{"letter of the decomposed form only", "\u00f6\u00f6", "o\u0308o\u0308"},
		{"long white space", "erika mustermann", "Erika" + strings.Repeat(`\u0020`, 20) + "Mustermann"},
		{"short escapes", "1 2", `1\b\f\n\r\t2`},
		{"hexadecimal digits", "1\uabcd\uef00\uabcd\uef00", `1\uabcd\uef00\uABCD\uEF00`},
		{"surrogate pair", "a😀", `a\\ud83d\\ude00`},
		{"no separator", "ghijklmnopqrstuvwxyz", "ghijklmnopqrstuvwxyz"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			history := strings.Repeat(`"x",`, compareBytes)
			for split := range len(test.match) {
				prefix := history[split:] + test.match[:split]
				hit := prefix + test.match[split:]
				scanner := newPhraseScanner(mustPhrase(t, test.phrase))
				for i, step := range []struct {
					text string
					want bool
				}{
					{prefix + "x", false},
					{hit, true},
					{hit + history, true},
					{prefix + "x" + history, false},
					{test.match + hit[len(test.match):len(prefix)] + "x", true},
				} {
					if _, got := scanner.findEnd(step.text); got != step.want {
						t.Fatalf("split at %d, text %d: got %t", split, i, got)
					}
				}
			}
		})
	}
}
