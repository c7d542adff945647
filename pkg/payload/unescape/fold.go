/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package unescape

import (
	"encoding/binary"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Fold returns the text with ASCII in place of the digits of other scripts and of full-width forms, as Japanese and
// Arabic keyboards type them. isFolded is false if it has none, and then nothing is allocated.
func Fold(text string) (folded Text, isFolded bool) {
	return Text{decoded: text}.Fold()
}

// Fold is [Fold] for a decoded text. The result maps its ranges to the source of t.
func (t Text) Fold() (folded Text, isFolded bool) {
	if nextFoldable(t.decoded, 0) == len(t.decoded) {
		return t, false
	}
	next := layer{source: t.decoded, readChar: readFolded}
	decoded := next.decode(nextFoldable)
	return Text{decoded: decoded, layers: append(slices.Clip(t.layers), next)}, true
}

// nextFoldable returns the offset of the first character to fold that is not before from, or len(text).
func nextFoldable(text string, from int) int {
	for start := from; start < len(text); start += blockBytes {
		end := min(start+blockBytes, len(text))
		if end-start == blockBytes && isASCII((*[blockBytes]byte)(jsonview.Bytes(text[start:end]))) {
			continue
		}
		for i := start; i < end; i++ {
			if !mayBeginFoldable[text[i]] {
				continue
			}
			if _, size := readFolded(text[i:]); size > 1 {
				return i
			}
		}
	}
	return len(text)
}

const blockBytes = 32

func isASCII(block *[blockBytes]byte) bool {
	const highBits = 0x8080808080808080
	order := binary.LittleEndian
	return (order.Uint64(block[:])|order.Uint64(block[8:])|order.Uint64(block[16:])|order.Uint64(block[24:]))&highBits == 0
}

const (
	minusSign = '−'
	// prolongedSoundMark is what the key for a hyphen types in Japanese.
	prolongedSoundMark = 'ー'
)

var mayBeginFoldable = func() (table [256]bool) {
	add := func(r rune) { table[string(r)[0]] = r >= utf8.RuneSelf }
	for _, digits := range unicode.Nd.R16 {
		add(rune(digits.Lo))
	}
	for _, r := range []rune{minusSign, prolongedSoundMark, rune(unicode.Nd.R32[0].Lo)} {
		add(r)
	}
	return table
}()

// readFolded returns the ASCII form of the character that begins a text, or else the first byte.
func readFolded(text string) (char string, size int) {
	const fullWidthOffset, firstCJK, lastCJK = '！' - '!', '\u3000', '\u9fff'

	r, size := utf8.DecodeRuneInString(text)
	switch {
	case r < utf8.RuneSelf:
	case isFullWidth(r):
		// Every Chinese sentence has such punctuation, and a value has it only before another character of its own.
		next, _ := utf8.DecodeRuneInString(text[size:])
		char = ascii(r - fullWidthOffset)
		if isAlphanumeric(char[0]) || (r != '，' && r != '：' && (next < utf8.RuneSelf || isFullWidth(next))) {
			return char, size
		}
	case r == minusSign, r == prolongedSoundMark:
		if next, _ := utf8.DecodeRuneInString(text[size:]); unicode.IsDigit(next) {
			return "-", size
		}
	case firstCJK <= r && r <= lastCJK: // This spares them the search below.
	case unicode.IsDigit(r):
		// Unicode encodes each set of digits in one run from 0 to 9, and runs may follow each other.
		zero := r
		for unicode.IsDigit(zero - 1) {
			zero--
		}
		return ascii('0' + (r-zero)%10), size
	}
	return text[:1], 1
}

func isFullWidth(r rune) bool {
	return '！' <= r && r <= '～'
}

// ascii returns a printable character as a string, without allocating.
func ascii(r rune) string {
	const printable = "!\"#$%&'()*+,-./0123456789:;<=>?@ABCDEFGHIJKLMNOPQRSTUVWXYZ[\\]^_`abcdefghijklmnopqrstuvwxyz{|}~"
	return printable[r-'!':][:1]
}
