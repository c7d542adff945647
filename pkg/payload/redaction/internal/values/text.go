/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	digits    = "0123456789"
	hexDigits = digits + "ABCDEFabcdef"
	letters   = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
)

func isDigit(b byte) bool     { return '0' <= b && b <= '9' }
func isLower(b byte) bool     { return 'a' <= b && b <= 'z' }
func isUpper(b byte) bool     { return 'A' <= b && b <= 'Z' }
func isLetter(b byte) bool    { return isLower(b) || isUpper(b) }
func isAlnum(b byte) bool     { return isLetter(b) || isDigit(b) }
func isHex(b byte) bool       { return isDigit(b) || ('a' <= b && b <= 'f') || ('A' <= b && b <= 'F') }
func isBase64URL(b byte) bool { return isAlnum(b) || b == '-' || b == '_' }

func isOneOf(b byte, set string) bool { return strings.IndexByte(set, b) >= 0 }

// at returns text[i], or 0 outside the text.
func at(text string, i int) byte {
	if i < 0 || i >= len(text) {
		return 0
	}
	return text[i]
}

// skip returns the end of the run of bytes of a class that starts at i.
func skip(text string, i int, class func(byte) bool) int {
	for i < len(text) && class(text[i]) {
		i++
	}
	return i
}

// skipBack returns the start of the run of bytes of a class that ends at i.
func skipBack(text string, i int, class func(byte) bool) int {
	for i > 0 && class(text[i-1]) {
		i--
	}
	return i
}

// isEscape reports whether text[i:] starts with \n, \r or \t, which separate the words of quoted text.
func isEscape(text string, i int) bool {
	return at(text, i) == '\\' && isOneOf(at(text, i+1), "nrt")
}

func nextToken(text string, i int) int {
	if isEscape(text, i) {
		return i + 2
	}
	return max(i+1, skip(text, i, isAlnum))
}

// separator returns the character at i and its size. Every kind of space is ' ', and every kind of dash is '-'.
func separator(text string, i int) (b byte, size int) {
	if b := at(text, i); b < utf8.RuneSelf {
		return b, 1
	}
	r, size := utf8.DecodeRuneInString(text[i:])
	switch {
	case unicode.Is(unicode.Zs, r):
		return ' ', size
	case unicode.Is(unicode.Pd, r):
		return '-', size
	}
	return 0, size
}

// matchShape matches a pattern such as "999-99-9999", where 9 is any digit, at i. It returns the match's end, or 0.
func matchShape(text string, i int, shape string) int {
	for _, want := range []byte(shape) {
		b, size := separator(text, i)
		if isDigit(b) {
			b = '9'
		}
		if b != want {
			return 0
		}
		i += size
	}
	if isDigit(at(text, i)) {
		return 0
	}
	return i
}

// continuesLeft reports whether the number at start is the tail of a fraction, a version or an identifier.
func continuesLeft(text string, start int) bool {
	joiner, before := at(text, start-1), at(text, start-2)
	continuesNumber := joiner == '.' && isDigit(before)
	continuesIdentifier := isOneOf(joiner, "-_") && isBase64URL(before) && before != '-'
	return continuesNumber || continuesIdentifier
}

// continuesRight reports whether the number before end is the head of a fraction, a version or an identifier. A plain
// word may follow a hyphen, as in "555-0100-Fax".
func continuesRight(text string, end int) bool {
	switch next := at(text, end); next {
	case '.':
		return isDigit(at(text, end+1))
	case '-', '_':
		return isDigit(at(text, skip(text, end+1, isLetter)))
	default:
		return isAlnum(next)
	}
}

// isUnixTime reports whether digits are a recent time in seconds, milliseconds, microseconds or nanoseconds.
func isUnixTime(digits string) bool {
	return len(digits) >= 10 && len(digits)%3 == 1 && digits >= "15" && digits < "2"
}

// labelReach is how many bytes before a number a label may begin.
const labelReach = 48

// isLabelled reports whether one of the labels is among the last n words before start, with no number in between.
// phoneNumber and phone_number count as two words each. A non-ASCII label may match within a word.
func isLabelled(text string, start, n int, labels []string) bool {
	text = text[max(0, start-labelReach):start]
	text = text[skipBack(text, len(text), func(b byte) bool { return !isDigit(b) }):]
	for ; n > 0 && text != ""; n-- {
		end := skipBack(text, len(text), func(b byte) bool { return !isLetter(b) })
		if gap := text[end:]; utf8.RuneCountInString(gap) < len(gap) {
			inGap := func(label string) bool { return strings.Contains(gap, label) }
			if slices.ContainsFunc(labels, inGap) {
				return true
			}
		}
		start := skipBack(text, end, isLower)
		if start == end {
			start = skipBack(text, end, isUpper)
		} else if isUpper(at(text, start-1)) {
			start--
		}
		if isLabel(text[start:end], labels) {
			return true
		}
		text = text[:start]
	}
	return false
}

func isLabel(word string, labels []string) bool {
	return slices.ContainsFunc(labels, func(label string) bool {
		return len(label) == len(word) && strings.EqualFold(label, word)
	})
}
