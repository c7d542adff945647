/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"regexp"
	"strings"
	"unicode"
)

const (
	// reorderedTextShare is the minimum amount of change, from 0 to 1, for texts that differ, even if only in word order.
	reorderedTextShare = 0.1

	// A text within maxLabelWords and maxLabelBytes is treated as a class label, such as "not spam", or as an ID.
	maxLabelWords = 2
	maxLabelBytes = 40
)

// numberInText matches a number with its separators. A hyphen is a sign only at the beginning of a word.
var numberInText = regexp.MustCompile(`(?:\B-)?\d+(?:[.,]\d+)*`)

// groupedNumber matches a number with commas between its thousands.
var groupedNumber = regexp.MustCompile(`^-?\d{1,3}(?:,\d{3})+(?:\.\d+)?$`)

// compareTexts records the Dice distance between the words of two texts.
func (c *comparison) compareTexts(a, b string) {
	if a == b || collapseSpace(a) == collapseSpace(b) {
		c.recordSame()
		return
	}

	// maxDistinctWords bounds the memory for counting words. Further words count as changed.
	const maxDistinctWords = 100_000
	unmatched := make(map[string]int)
	var words, common int
	for word := range strings.FieldsSeq(a) {
		words++
		if len(unmatched) < maxDistinctWords || unmatched[word] > 0 {
			unmatched[word]++
		}
	}
	for word := range strings.FieldsSeq(b) {
		words++
		if unmatched[word] > 0 {
			unmatched[word]--
			common++
		}
	}
	distance := 1 - 2*float64(common)/float64(words)
	c.recordChange(max(distance, reorderedTextShare), textSeverity(a, b), a, b)
}

// collapseSpace returns the words of a text with one space between them.
func collapseSpace(text string) string {
	var collapsed strings.Builder
	collapsed.Grow(len(text))
	for word := range strings.FieldsSeq(text) {
		if collapsed.Len() > 0 {
			collapsed.WriteByte(' ')
		}
		collapsed.WriteString(word)
	}
	return collapsed.String()
}

// textSeverity classifies the change between two texts whose words differ.
func textSeverity(a, b string) Severity {
	if _, _, isReplaced := findReplacedNumber(a, b); isReplaced {
		return SeverityNumber
	}
	isOneEmpty := strings.TrimSpace(a) == "" || strings.TrimSpace(b) == ""
	isOtherLabel := isLabel(a) && isLabel(b) && !strings.EqualFold(trimLabel(a), trimLabel(b))
	if isOneEmpty || isOtherLabel {
		return SeverityLabel
	}
	return SeverityWording
}

func isLabel(text string) bool {
	return len(text) <= maxLabelBytes && len(strings.Fields(text)) <= maxLabelWords
}

func trimLabel(label string) string {
	return strings.TrimFunc(label, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`.!*"'`, r) })
}

// findReplacedNumber returns the offset of each text's first number without a counterpart in the other. Both texts must
// contain such a number: merely adding or dropping numbers, as in a numbered list, counts as wording.
func findReplacedNumber(a, b string) (offsetA, offsetB int, isReplaced bool) {
	numbersA := findNumbers(a)
	numbersB := findNumbers(b)
	offsetA, isInA := firstUnmatched(numbersA, numbersB)
	offsetB, isInB := firstUnmatched(numbersB, numbersA)
	return offsetA, offsetB, isInA && isInB
}

type textNumber struct {
	offset int
	// digits is the number in normalized form: both 1,000.50 and 1000.5 become 1000.5.
	digits string
}

func findNumbers(text string) []textNumber {
	// These bound the memory for a text that has nothing but numbers, and the time for any text.
	const maxNumbers, maxScannedBytes = 20_000, 1 << 20

	var numbers []textNumber
	for _, match := range numberInText.FindAllStringIndex(text[:min(len(text), maxScannedBytes)], maxNumbers) {
		digits := text[match[0]:match[1]]
		if groupedNumber.MatchString(digits) {
			digits = strings.ReplaceAll(digits, ",", "")
		}
		if strings.Count(digits, ".") == 1 {
			digits = strings.TrimSuffix(strings.TrimRight(digits, "0"), ".")
		}
		numbers = append(numbers, textNumber{offset: match[0], digits: digits})
	}
	return numbers
}

func firstUnmatched(numbers, others []textNumber) (offset int, exists bool) {
	available := make(map[string]int)
	for _, other := range others {
		available[other.digits]++
	}
	for _, number := range numbers {
		if available[number.digits] == 0 {
			return number.offset, true
		}
		available[number.digits]--
	}
	return 0, false
}
