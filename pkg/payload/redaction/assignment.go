/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	// maxNameBytes is how far before a colon a name is looked for.
	maxNameBytes = 64
	// aroundName lists the characters that may come between a name and its colon or "=", as in x["pin"] = or **PIN**:.
	aroundName = " \t\"'`\\]*"
	quotes     = "\"'`"
	// wideColon is the colon of Chinese and Japanese.
	wideColon = "："
)

// findValues yields the values that follow a name in a text. For the name pin, these have the value 1234:
//
//	My PIN: 1234, thanks    SIM_PIN=1234&a=b    {'pin': '1234'}    **PIN:** 1234    <pin>1234</pin>
func (n sensitiveNames) findValues(text string) iter.Seq[payload.Span] {
	return func(yield func(payload.Span) bool) {
		for i := 0; i < len(text) && len(n) > 0; i++ {
			isOperator := text[i] == ':' || text[i] == '=' || text[i] == '>' ||
				(text[i] == wideColon[0] && strings.HasPrefix(text[i:], wideColon))
			if !isOperator || !n.endIn(text[max(0, i-maxNameBytes):i]) {
				continue
			}
			start, end := findAssigned(text[i:])
			if start == end {
				continue
			}
			if !yield(payload.Span{Start: i + start, End: i + end}) {
				return
			}
			i += end - 1
		}
	}
}

// endIn reports whether a sensitive name ends in text's last identifier, as card_number does in "my card number".
func (n sensitiveNames) endIn(text string) bool {
	text = strings.TrimRight(text, aroundName)
	before := strings.TrimRightFunc(text, func(r rune) bool { return r == '_' || r == '-' || !isSeparator(r) })
	isClosingTag := strings.HasSuffix(before, "</")
	return len(before) < len(text) && !isClosingTag && n.endAfter(text, len(before))
}

// findAssigned returns the range of the value in a text that begins with the operator after a name. The range is
// empty if there is no value.
func findAssigned(text string) (start, end int) {
	if strings.HasPrefix(text, ">") {
		end = strings.IndexAny(text[1:], "<>") + 1
		if !strings.HasPrefix(text[end:], "</") {
			return 0, 0
		}
		return 1, end
	}

	rest := strings.TrimLeft(text, ":=>"+wideColon)
	rest = strings.TrimLeft(strings.TrimPrefix(rest, "** "), " \t")
	if strings.HasPrefix(text, ":") {
		rest = strings.TrimLeft(strings.TrimPrefix(strings.TrimPrefix(rest, "\r"), "\n"), " \t")
	}
	start = len(text) - len(rest)

	// Treat leading backslashes as part of the opening quote, because JSON nested in a string escapes its quotes.
	afterEscapes := strings.TrimLeft(rest, `\`)
	switch {
	case afterEscapes != "" && strings.Contains(quotes, afterEscapes[:1]):
		quote := rest[:len(rest)-len(afterEscapes)+1]
		start += len(quote)
		return start, start + quotedLength(text[start:], quote)
	case strings.HasPrefix(rest, "["), strings.HasPrefix(rest, "{"):
		return start, start + bracketedLength(rest)
	}
	return start, start + bareLength(rest)
}

// quotedLength returns the offset of the closing quote, skipping escaped quotes, or len(text) if none is found.
func quotedLength(text, quote string) int {
	for end := 0; ; end += len(quote) {
		distance := strings.Index(text[end:], quote)
		if distance < 0 {
			return len(text)
		}
		end += distance
		// The quote ends the value unless it is escaped, so any backslashes before it must be literal ones. A literal
		// backslash is written as 2 backslashes if quote is ", and as 4 if quote is \" (JSON nested in a string).
		backslashes := end - len(strings.TrimRight(text[:end], `\`))
		if backslashes%(2*len(quote)) == 0 {
			return end
		}
	}
}

// bracketedLength returns the length of the [...] or {...} at the start of text, or len(text) if it is never closed.
func bracketedLength(text string) int {
	depth := 0
	for i := range len(text) {
		switch text[i] {
		case '[', '{':
			depth++
		case ']', '}':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return len(text)
}

// bareLength returns the length of an unquoted value: its first word, and any following words that contain a digit or a
// capital letter. So "4111 1111 1111 1111", "Erika Beispiel" and "Bearer a1b2" are one value each.
func bareLength(text string) int {
	const closing = ".,;)]}\"'`\\"

	end := 0
	for start := 0; ; start = end + len(" ") {
		word := text[start : start+wordLength(text[start:])]
		if start > 0 && (isPlainWord(word) || startsAssignment(word)) {
			return end
		}
		trimmed := strings.TrimRight(word, closing)
		end = start + len(trimmed)
		if trimmed != word || !strings.HasPrefix(text[end:], " ") {
			return end
		}
	}
}

// wordLength ends a word at white space, at the punctuation of Chinese and Japanese, and before the next field of a
// query or a connection string.
func wordLength(text string) int {
	for i, r := range text {
		isWidePunctuation := r >= '\u3000' && unicode.IsPunct(r)
		isDelimiter := (r == '&' || r == ';' || r == ',') && startsAssignment(text[i+1:])
		if unicode.IsSpace(r) || isWidePunctuation || isDelimiter {
			return i
		}
	}
	return len(text)
}

func isPlainWord(word string) bool {
	return !strings.ContainsFunc(word, func(r rune) bool { return unicode.IsUpper(r) || unicode.IsDigit(r) })
}

// startsAssignment reports whether a text begins like user=x or "user":. The padding of base64 is no assignment.
func startsAssignment(text string) bool {
	text = strings.TrimLeft(text[:min(len(text), maxNameBytes)], quotes+`\`)
	rest := strings.TrimLeftFunc(text, func(r rune) bool { return strings.ContainsRune("_-.", r) || !isSeparator(r) })
	first, _ := utf8.DecodeRuneInString(text)
	rest = strings.TrimLeft(rest, quotes+`\`)
	isPadding := strings.Trim(rest, "=") == ""
	hasEqualsSign := strings.HasPrefix(rest, "=") && !isPadding
	return unicode.IsLetter(first) && (strings.HasPrefix(rest, ":") || hasEqualsSign)
}
