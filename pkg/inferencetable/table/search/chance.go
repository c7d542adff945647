/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"cmp"
	"regexp"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"
)

const (
	// MinDistinctiveChars is the length from which a term is unlikely to occur by chance in random characters.
	MinDistinctiveChars = 8
	// minBase64Chars is the length from which a run of base64 characters is no longer a word, an ID or a path.
	minBase64Chars = 1024

	digits      = "0123456789"
	numberChars = digits + "+-.eE"
	base64Chars = digits + "+/-_ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	jsonSpace   = " \t\r\n"
)

// jsonWord matches the words outside the strings of JSON, as Python writes it, and of server-sent events.
var jsonWord = regexp.MustCompile(`^(true|false|null|NaN|Infinity|data:|(event|id):.*)`)

// skipChanceMatches returns the first occurrence of the term that is no chance match in a JSON number or in base64.
// end is the position after the term's very first occurrence. An occurrence counts when in doubt, because an erasure
// that misses one reports a false success.
func (t *Term) skipChanceMatches(text string, end int) (match Range, isFound bool) {
	automaton := t.phrase[0] // A term that can match by chance has one form.
	cursor := jsonCursor{text: text}
	for position := 0; ; {
		match = Range{Start: max(end-len(t.text), position), End: end}
		if isVerbatim := strings.EqualFold(text[match.Start:end], t.text); !isVerbatim {
			match.Start = end - automaton.matchLength(text[position:end])
		}

		if t.isNumeric && splitsNumber(&cursor, match) {
			position = match.Start + 1
		} else if run, isInBase64 := findBase64(text, match); t.isShort && isInBase64 {
			position = run.End
		} else {
			return match, true
		}

		length, isFound := automaton.findEnd(text[position:])
		if !isFound {
			return Range{}, false
		}
		end = position + length
	}
}

// findBase64 returns the long run of base64 that contains a match. [Reveal] supplies what the run decodes to.
func findBase64(text string, match Range) (run Range, isFound bool) {
	run = runAround(text, match.Start, base64Chars)
	chars := text[run.Start:run.End]
	if len(chars) < minBase64Chars || match.End > run.End {
		return Range{}, false
	}
	// A protein, a genome and names that are joined by dashes consist of base64 characters too.
	hasBothCases := strings.ContainsFunc(chars, unicode.IsUpper) && strings.ContainsFunc(chars, unicode.IsLower)
	return run, hasBothCases && strings.ContainsAny(chars, digits)
}

// runAround returns the longest run of chars that includes or ends at a position.
func runAround(text string, position int, chars string) Range {
	return Range{
		Start: len(strings.TrimRight(text[:position], chars)),
		End:   len(text) - len(strings.TrimLeft(text[position:], chars)),
	}
}

// splitsNumber reports whether a match begins or ends in the middle of a JSON number.
func splitsNumber(cursor *jsonCursor, match Range) bool {
	if number, isNumber := cursor.numberAt(match.Start); isNumber && !coversNumber(cursor.text, match, number) {
		return true
	}
	ahead := *cursor // The next match may begin before this one ends.
	number, isNumber := ahead.numberAt(match.End - 1)
	return isNumber && !coversNumber(cursor.text, match, number)
}

// coversNumber reports whether a match identifies a number that it overlaps. 42 covers 42, -42 and 42.0, but not 142 or
// 42.5. Eight digits also cover a longer integer part, such as a telephone number with its country code.
func coversNumber(text string, match, number Range) bool {
	start, end := max(match.Start, number.Start), min(match.End, number.End)
	before, matched, after := text[number.Start:start], text[start:end], text[end:number.End]

	hasOnlyZerosAfter := strings.Contains(matched+after, ".") && strings.Trim(strings.TrimPrefix(after, "."), "0") == ""
	isWhole := (before == "" || before == "-") && (after == "" || hasOnlyZerosAfter)
	isInIntegerPart := !strings.ContainsAny(before, ".eE") && !strings.ContainsAny(matched, ".eE")
	isDistinctive := isInIntegerPart && len(matched) >= MinDistinctiveChars
	return isWhole || isDistinctive
}

// jsonCursor moves forward through a text that may be JSON, JSON lines or server-sent events, and may be truncated.
type jsonCursor struct {
	text string
	// position is never within a string. It is the end of the text once the text has turned out not to be JSON.
	position int
	// depth counts the open objects and arrays.
	depth int
}

// numberAt returns the JSON number that includes a position. Positions must not decrease from one call to the next.
func (c *jsonCursor) numberAt(position int) (number Range, isNumber bool) {
	// maxNumberBytes exceeds any 64-bit number. It keeps the search linear in a text that consists of digits.
	const maxNumberBytes = 64

	number = runAround(c.text, position, numberChars)
	raw := c.text[number.Start:number.End]
	before := strings.TrimRight(c.text[:number.Start], jsonSpace)
	isValue := before != "" && strings.Contains("[,:", before[len(before)-1:])
	if !isValue || position == number.End || len(raw) > maxNumberBytes || !gjson.Valid(raw) {
		return Range{}, false
	}
	for c.position < number.Start {
		c.skipToken(number.Start)
	}
	return number, c.position == number.Start && c.depth > 0
}

// skipToken moves past a bracket, a string or a word, or past numbers and separators up to a limit.
func (c *jsonCursor) skipToken(limit int) {
	rest := c.text[c.position:]
	switch rest[0] {
	case '[', '{':
		c.depth++
		c.position++
	case ']', '}':
		c.depth--
		c.position++
	case '"':
		c.position += len(gjson.Parse(rest).Raw)
	case ',', ':', ' ', '\t', '\r', '\n':
		c.position++
	case '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
		c.position = limit - len(strings.TrimLeft(c.text[c.position:limit], numberChars+", "))
	default:
		c.position += len(cmp.Or(jsonWord.FindString(rest), rest))
	}
}
