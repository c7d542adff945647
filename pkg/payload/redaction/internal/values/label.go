/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package values

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// maxLabelWords is how many words before a number any rule reads.
const maxLabelWords = 6

// labelWords maps a kind to the words after which it recognizes more than by form alone.
var labelWords = map[string][]string{
	"phone":  slices.Concat(phoneLabels, phoneHints),
	"card":   cardLabels,
	"ssn":    ssnLabels,
	"ip":     ipLabels,
	"secret": {authorizationHeader},
}

// Hint returns what [Finder.FindAfter] needs of the name of a field or a column, or "" if that says nothing about its
// values.
func (f *Finder) Hint(name string) string {
	name = strings.TrimRight(name, digits+"_- ") // The second column of phone numbers is phone_2.
	if !isLabelled(name, len(name), maxLabelWords, f.labelWords) {
		return ""
	}
	return name[max(0, len(name)-labelReach):]
}

// FindAfter finds values that only their field's name identifies, such as digits under "phone". The patterns expect a
// label in front of such a value, so it searches {"phone":"4155552671"} as the text "phone: 4155552671". hint is what
// [Finder.Hint] returns for the name, and the offsets of the matches are relative to value.
func (f *Finder) FindAfter(hint, value string) []Match {
	const maxNumberBytes = 64

	isNumber := len(value) <= maxNumberBytes && !strings.ContainsFunc(value, unicode.IsLetter)
	if !isNumber && !hasSuffixFold(hint, authorizationHeader) {
		return nil
	}
	const operator = ": "
	s := search{Finder: f, text: hint + operator + value}
	s.findKinds(0, len(s.text))
	offset := len(hint) + len(operator)
	found := slices.DeleteFunc(s.found, func(m Match) bool { return m.Start < offset })
	for i := range found {
		found[i].Start -= offset
		found[i].End -= offset
	}
	return merge(found)
}

// HintsAtCard reports whether FindInNumber can find anything after a hint.
func (f *Finder) HintsAtCard(hint string) bool {
	return f.hasCards && isLabelled(hint, len(hint), maxLabelWords, cardLabels)
}

// FindInNumber is FindAfter for a number of JSON or of a tensor. Only a card is recognized, because its checksum tells
// it from a quantity under a similar name, and a match covers the whole number.
func (f *Finder) FindInNumber(hint, number string) []Match {
	const minCardDigits = 12

	if len(number) < minCardDigits || !f.HintsAtCard(hint) {
		return nil
	}
	// pandas writes the numbers of a column with gaps as 4111111111111111.0, and Java as 4.111111111111111E15.
	whole := strings.TrimSuffix(number, ".0")
	if float, err := strconv.ParseFloat(whole, 64); err == nil && strings.ContainsAny(whole, "eE") {
		whole = strconv.FormatFloat(float, 'f', -1, 64)
	}
	found := f.FindAfter(hint, whole)
	if len(found) != 1 || found[0].Rule != "card" || found[0].End-found[0].Start != len(whole) {
		return nil
	}
	found[0].End = len(number)
	return found
}

func hasSuffixFold(text, suffix string) bool {
	return len(text) >= len(suffix) && strings.EqualFold(text[len(text)-len(suffix):], suffix)
}
