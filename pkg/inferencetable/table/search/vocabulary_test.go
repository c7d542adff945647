/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// collectWords returns nil if a value cannot be indexed.
func collectWords(values ...string) *Vocabulary {
	v := new(Vocabulary)
	for _, value := range values {
		if !v.Add(value, math.MaxInt) {
			return nil
		}
	}
	return v
}

func mayOccur(terms Terms, v *Vocabulary) bool {
	return v == nil || terms.MayOccurIn(v.Words, func() []byte { return v.HexWords })
}

func TestVocabulary(t *testing.T) {
	tests := []struct {
		search, value string
		want          bool
	}{
		{"voice 711", "Invoice_4711.pdf", true},
		{"voice 712", "Invoice_4711.pdf", false},
		{"invoices 711", "Invoice_4711.pdf", false},
		{"invoice4711", "Invoice_4711.pdf", false},
		{"DEAD", "undead", true},
		{`"jürgen müller"`, `J\\u00fcrgen\nM\u00dcLLER`, true},
		{"möller", `M\u00fcller`, false},
		{"ncaf e9s", `\ncaf\u00e9s`, true},
		{"31miş", `\u0131m\u0131\u015f`, true},
		{"e9" + strings.Repeat("x", 40), `\u00e9` + strings.Repeat("x", 40), true},
		{"Gr\u00e4fin", "Gra\u0308fin", true},
		{"Groß", "GROSS", true},
		{"Οδυσσέας O'Brien", "ΟΔΥΣΣΕΑΣ O’Brien", true},
		{"gross", `Gro\u00df`, true},
		{"e9ß", `\u00e9ß`, true},
		{"北京", `\u5728\u5317\u4eac`, true},
		{"南京", `\u5728\u5317\u4eac`, false},
		{"anything", "M\xfcller", true},
		{"hello", "h\x00e\x00l\x00l\x00o\x00", true},
		{"help", "h\x00e\x00l\x00l\x00o\x00", false},
		{"...", "anything", true},
		{"anything", `\u005cu00e9`, true},
	}
	for _, test := range tests {
		terms, err := Parse(test.search, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := mayOccur(terms, collectWords(test.value)); got != test.want {
			t.Errorf("%q in %q: got %t", test.search, test.value, got)
		}
	}
}

func TestOldestVocabularyRulesOutNoMatch(t *testing.T) {
	tests := []struct {
		// words are those of a value in Unicode 15.0.0.
		search, value, words string
		want                 bool
	}{
		{"ab\u1c8aqr", "ab\u1c8aqr", "AB\nQR\n", true},          // A new letter.
		{"ram\u0264horn", "RAM\ua7cbHORN", "RAM\nHORN\n", true}, // A new capital of an old letter.
		{"x\ua7d3x", "x\ua7d3x", "X\ua7d3X\n", true},            // That capital is now the canonical case.
		{"ab\u1c8aqs", "ab\u1c8aqr", "AB\nQR\n", false},
		{"möller", "Müller", "MÜLLER\n", false},
	}
	for _, test := range tests {
		terms, err := Parse(test.search, "")
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range []*Vocabulary{{Words: []byte(test.words)}, collectWords(test.value)} {
			if got := mayOccur(terms, v); got != test.want {
				t.Errorf("%+q in the words %+q: got %t", test.search, v.Words, got)
			}
		}
	}
}

// checkVocabulary fails if a phrase is ruled out although it occurs in the last value. It reports whether it occurs in a
// value that can be indexed.
func checkVocabulary(t *testing.T, phrase string, values ...string) bool {
	t.Helper()
	terms, err := Parse("", phrase)
	if err != nil || len(terms) == 0 || !terms[0].NewScanner()(values[len(values)-1]) {
		return false
	}
	v := collectWords(values...)
	if !mayOccur(terms, v) {
		t.Fatalf("%q is ruled out in %q, with the words %q and %q", phrase, values, v.Words, v.HexWords)
	}
	return v != nil
}

func TestVocabularyRulesOutNoMatch(t *testing.T) {
	alphabet := strings.Split(`a|B|n|u|k|K|ſ|ı|İ|é|ä|ß|ẞ|s|ﬁ|ᾳ|\u00df|ς|ι|ί|’|ͅ|п|ᲀ|北|😀|𐐀|𐐨|0|5c|-|"|"|/|\|\\| | `+
		`|xyzxyzxyzxyz`+
		`|\u0131|\u00e9|\\u00C4|\u212a|\u0308|\u0041|\ud83d|\ude00|\u005c|\u0020|\u00`+"|\u212a|\u0308|\n|\x00", "|")
	random := rand.New(rand.NewPCG(1, 2))
	randomText := func() (text string) {
		for range 1 + random.IntN(40) {
			text += alphabet[random.IntN(len(alphabet))]
		}
		return text
	}

	rounds := randomRounds(10_000)
	found := 0
	for range rounds {
		history := randomText()
		text := history + randomText()
		if random.IntN(4) == 0 {
			text = escapeRandomly(random, text)
		}

		// The phrase begins at any byte, and reads each backslash in any way.
		var phrase []byte
		for position, count := random.IntN(len(text)), 1+random.IntN(12); count > 0; count-- {
			r, next, isValid := jsonview.ReadChar(text, position, random.IntN(maxEscapeDepth+1))
			if !isValid {
				break
			}
			variants := caseVariants(r)
			if r = variants[random.IntN(len(variants))]; !unicode.IsLetter(r) && random.IntN(4) == 0 {
				r = ' '
			}
			phrase = append(phrase, encodeChar(r)...)
			position = next
		}
		if checkVocabulary(t, string(phrase), history, text) {
			found++
		}
	}
	if found < rounds/2 {
		t.Errorf("checked only %d of %d phrases", found, rounds)
	}
}

func FuzzVocabulary(f *testing.F) {
	f.Add("Zürich 😀", `Z\u00fcrich \\ud83d\\ude00`)
	f.Add("31mi", `\u0131m\\u0131`)
	f.Add("ü", "u\x00 \x00u\x00\x08\x03")
	f.Fuzz(func(t *testing.T, phrase, value string) {
		checkVocabulary(t, phrase, value[:len(value)/2], value)
	})
}

func TestVocabularyKeepsWordsWholeAtAnyOffset(t *testing.T) {
	for offset := range 600 {
		v := collectWords(strings.Repeat(" ", offset) + `one\ntwo café f00 x\u0079z end`)
		got := string(v.Words) + string(v.HexWords)
		if want := "ONE\nNTWO\nCAFÉ\nU0079Z\nXYZ\nEND\nF00\n"; got != want {
			t.Fatalf("at offset %d: got %q, want %q", offset, got, want)
		}
	}
}

func TestVocabularyStopsAtItsLimit(t *testing.T) {
	var v Vocabulary
	if !v.Add("one two one two", 8) || v.Add("three", 8) || v.SizeBytes() > 8 {
		t.Errorf("got the words %q, want the first two", v.Words)
	}
}

// Files keep their words for years. If this fails, increase rulesVersion. If only Go's Unicode has changed, let
// package block read the index of the previous version too.
func TestVocabularyVersion(t *testing.T) {
	var text strings.Builder
	for r := range rune(1 << 17) {
		text.WriteString("x" + string(r) + " ")
	}
	v := collectWords(text.String(), `a\nb\u00e9c\\u00e9d\\\u00e9 f00`, "a\x00b\x00")

	got := fmt.Sprintf("%s %x %x", VocabularyVersion, crc32.ChecksumIEEE(v.Words), crc32.ChecksumIEEE(v.HexWords))
	if want := "3-unicode-17.0.0 fedc494d 315de8ce"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
