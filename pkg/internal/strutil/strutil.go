/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package strutil shortens, repairs and formats strings.
package strutil

import (
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// maxPreviewRunes is the length at which Preview truncates.
const maxPreviewRunes = 100

// Preview shortens s to a single line. It collapses whitespace, and truncates with an ellipsis after 100 characters.
func Preview(s string) string {
	return TruncateRunes(strings.Join(strings.Fields(s), " "), maxPreviewRunes)
}

// Clip returns the first maxBytes bytes of s as valid UTF-8. It drops a character that the limit splits, and any other
// invalid bytes. The result may alias s.
func Clip(s string, maxBytes int) string {
	return replaceInvalid(s[:min(len(s), maxBytes)], "")
}

// Truncate returns s if it has at most maxBytes bytes. Otherwise it clips s and appends an ellipsis.
func Truncate(s string, maxBytes int) string {
	if len(s) <= maxBytes {
		return s
	}
	return Clip(s, maxBytes) + "…"
}

// TruncateRunes is like Truncate, with a limit in characters.
func TruncateRunes(s string, maxRunes int) string {
	if utf8.RuneCountInString(s) <= maxRunes {
		return s
	}
	return string([]rune(s)[:maxRunes]) + "…"
}

// PreviewEnds is like Preview, but keeps both ends of s, because a long prompt often ends with the actual question.
func PreviewEnds(s string) string {
	return Abridge(strings.Join(strings.Fields(s), " "), maxPreviewRunes)
}

// WordStart returns where to begin an excerpt of s at about offset: at the start of the word there, if that is within 20
// bytes before it, and otherwise at the start of a character. An identifier such as issue_refund is one word.
func WordStart(s string, offset int) int {
	const maxDistance = 20
	for offset > 0 && offset < len(s) && !utf8.RuneStart(s[offset]) {
		offset--
	}
	isInWord := func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' }
	if start := len(strings.TrimRightFunc(s[:offset], isInWord)); offset-start <= maxDistance {
		return start
	}
	return offset
}

// Abridge returns s if it has at most maxRunes characters. Otherwise it replaces the middle of s with " … ", so that
// maxRunes characters remain. maxRunes must be at least 5.
func Abridge(s string, maxRunes int) string {
	const gap = " … "

	runes := []rune(s)
	if len(runes) <= maxRunes {
		return s
	}
	head := maxRunes * 2 / 5
	tail := maxRunes - head - utf8.RuneCountInString(gap)
	return string(runes[:head]) + gap + string(runes[len(runes)-tail:])
}

// Count returns a number with a noun, such as "1 file" or "2,000 bodies". The noun must have a regular plural.
func Count[N ~int | ~int64 | ~uint64](number N, noun string) string {
	integer, _ := new(big.Int).SetString(fmt.Sprint(number), 10) // It may be too large for an int64.
	return humanize.BigComma(integer) + " " + english.PluralWord(int(number), noun, "")
}

// NonBlank returns s unchanged, or "" if s has only white space.
func NonBlank(s string) string {
	if strings.TrimSpace(s) == "" {
		return ""
	}
	return s
}

// ValidUTF8 replaces each run of invalid bytes with U+FFFD. It returns a valid string as it is.
func ValidUTF8(s string) string {
	return replaceInvalid(s, "\uFFFD")
}

func replaceInvalid(s, replacement string) string {
	// ValidString is many times faster than ToValidUTF8, which matters for bodies.
	if utf8.ValidString(s) {
		return s
	}
	return strings.ToValidUTF8(s, replacement)
}

// CommonPrefixLen returns the number of bytes with which a and b both begin. The prefix may end within a character.
func CommonPrefixLen(a, b string) int {
	// Comparing blocks is many times faster than comparing bytes.
	const blockBytes = 1 << 10

	length, limit := 0, min(len(a), len(b))
	for length+blockBytes <= limit && a[length:length+blockBytes] == b[length:length+blockBytes] {
		length += blockBytes
	}
	for length < limit && a[length] == b[length] {
		length++
	}
	return length
}

// plainShellWord matches what a POSIX shell does not treat specially. The web UI's app.js has the same pattern.
var plainShellWord = regexp.MustCompile(`^[\w%+,./:=@-]+$`)

// ShellWord returns s as one word for a POSIX shell, in quotes if it needs them.
func ShellWord(s string) string {
	if plainShellWord.MatchString(s) {
		return s
	}
	return ShellQuote(s)
}

// ShellQuote returns one word for a POSIX shell. It spells out control characters, because a terminal acts on them even
// within quotes.
func ShellQuote(text string) string {
	var quoted strings.Builder
	for _, r := range text {
		switch {
		case r == '\'':
			quoted.WriteString(`'\''`)
		case IsTerminalControl(r):
			quoted.WriteString(`'"$(printf '`)
			for _, b := range []byte(string(r)) {
				fmt.Fprintf(&quoted, `\%03o`, b)
			}
			quoted.WriteString(`')"'`)
		default:
			quoted.WriteRune(r)
		}
	}
	return "'" + quoted.String() + "'"
}

// IsTerminalControl reports whether r is a control character other than a line feed or a tab.
func IsTerminalControl(r rune) bool {
	return unicode.IsControl(r) && r != '\n' && r != '\t'
}

// JoinFirst joins up to limit items, and counts the others: "a, b and 3 more".
func JoinFirst(items []string, limit int) string {
	if len(items) <= limit {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:limit], ", "), len(items)-limit)
}

// JSON encodes a value on one line. Unlike [json.Marshal], it does not escape <, > and &.
func JSON(value any) (string, error) {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return strings.TrimSuffix(text.String(), "\n"), err
}

// JoinLines joins two texts with a line break, unless one is empty.
func JoinLines(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "\n" + second
}
