/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// maxPatternBytes bounds the length of a pattern, so that all patterns of a prefilter fit into 64 bits.
const maxPatternBytes = 7

// bytePattern lists the bytes that are allowed at each offset.
type bytePattern []string

// prefilter finds the places where a phrase may begin: every way to write the phrase begins with one of its patterns.
// It looks for all of them at once with the shift-and algorithm, at a few CPU cycles per byte whatever the text is.
type prefilter struct {
	// allowed maps each byte to a bit mask of the pattern positions at which that byte may occur.
	allowed [256]uint64
	// firstBits and lastBits mark the ends of the patterns.
	firstBits, lastBits uint64
	usedBits            int
}

func newPrefilter(words []string) *prefilter {
	f := new(prefilter)
	chars := splitChars(words[0])

	// A text can spell each character plainly, as an escape, or as a longer variant such as ß for ss. For each
	// character, add a pattern in which it is the first one not spelled plainly. plain is the pattern for the
	// characters so far, all spelled plainly.
	var plain bytePattern
	for len(chars) > 0 && len(plain)+2 <= maxPatternBytes {
		variants := slices.Concat(caseVariants(chars[0]), contractions(chars))
		shortest, longer := encodeVariants(variants)
		if len(plain) == 0 && !hasIrregularEscape(chars[0]) {
			// Match the first character's whole \uXXXX escape, because \u alone occurs too often in bodies.
			f.addUnicodeEscapes(variants)
		} else {
			longer[0] += `\`
			longer[1] += `\u` + shortEscape(chars[0])
		}
		f.add(slices.Concat(plain, longer))
		plain = append(plain, shortest...)
		chars = chars[1:]
	}
	if len(chars) == 0 && len(words) > 1 {
		plain = append(plain, gapBytes)
	}
	f.add(plain[:min(len(plain), maxPatternBytes)])
	return f
}

// encodeVariants returns two patterns for the case variants of a character. shortest matches the variants with the
// shortest UTF-8 encoding, such as s and S. longer matches the first two bytes of the other variants, such as ß.
func encodeVariants(variants []rune) (shortest, longer bytePattern) {
	length := len(encodeChar(leastVariant(variants[0])))
	shortest, longer = make(bytePattern, length), make(bytePattern, 2)
	for _, variant := range variants {
		encoded := string(encodeChar(variant))
		pattern := longer
		if len(encoded) == length && expansions()[variant] == nil {
			pattern = shortest
		}
		for i := range pattern {
			pattern[i] += encoded[i : i+1]
		}
	}
	return shortest, longer
}

// shortEscape returns the character after the backslash in r's JSON escape, such as "n" for a newline, or else "".
func shortEscape(r rune) string {
	if i := strings.IndexRune(jsonview.ShortEscaped, r); i >= 0 {
		return jsonview.ShortEscapes[i : i+1]
	}
	return ""
}

// hasIrregularEscape reports whether r can be escaped other than by its own code point, as a newline is by \n.
func hasIrregularEscape(r rune) bool {
	return shortEscape(r) != "" || r == unicode.ReplacementChar
}

// gapBytes lists the bytes that can begin the separator between two words: all but ASCII letters.
var gapBytes = func() string {
	var allowed []byte
	for b := range math.MaxUint8 + 1 {
		if b >= utf8.RuneSelf || !unicode.IsLetter(rune(b)) {
			allowed = append(allowed, byte(b))
		}
	}
	return string(allowed)
}()

// addUnicodeEscapes adds patterns that detect a character's case variants as \uXXXX escapes, or doubly escaped.
func (f *prefilter) addUnicodeEscapes(variants []rune) {
	digits := make(bytePattern, 4)
	for _, variant := range variants {
		code := fmt.Sprintf("%04x", utf16.AppendRune(nil, variant)[0])
		for i := range digits {
			digits[i] += code[i:i+1] + strings.ToUpper(code[i:i+1])
		}
	}
	f.add(slices.Concat(bytePattern{`\`, "u"}, digits))
	// Add the doubly escaped forms, in which the backslash can be \u005c, the u \u0075, and any digit \u00XX.
	f.add(bytePattern{`\`, "u", "0", "0", "5", "cC"})
	f.add(bytePattern{`\`, `\`, `u\`, digits[0] + `\u`, digits[1] + `\u0`, digits[2] + `\u0`, digits[3] + `\u07`})
}

func (f *prefilter) add(pattern bytePattern) {
	for offset, allowed := range pattern {
		for _, b := range []byte(allowed) {
			f.allowed[b] |= 1 << (f.usedBits + offset)
		}
	}
	f.firstBits |= 1 << f.usedBits
	f.usedBits += len(pattern)
	f.lastBits |= 1 << (f.usedBits - 1)
}

func (f *prefilter) canBegin(b byte) bool {
	return f.allowed[b]&f.firstBits != 0
}

// find returns the end of the first pattern that occurs in the text from a position on.
func (f *prefilter) find(text string, position int) (end int, isFound bool) {
	allowed, firstBits, lastBits := &f.allowed, f.firstBits, f.lastBits
	var state uint64
	for i, b := range []byte(text[position:]) {
		// This is the search's hot loop. The operands share no bit, so + equals |, but saves an instruction.
		state = (2*state + firstBits) & allowed[b]
		if state&lastBits != 0 {
			return position + i + 1, true
		}
	}
	return 0, false
}
