/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package strutil shortens and formats strings for messages.
package strutil

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// maxPreviewRunes is the length at which Preview truncates.
const maxPreviewRunes = 100

// Preview shortens s to a single line. It collapses whitespace, and truncates with an ellipsis after 100 characters.
func Preview(s string) string {
	line := strings.Join(strings.Fields(s), " ")
	if utf8.RuneCountInString(line) <= maxPreviewRunes {
		return line
	}
	return string([]rune(line)[:maxPreviewRunes]) + "…"
}

// Count returns a number with a noun, such as "1 file" or "2 bodies". The noun must have a regular plural.
func Count[N ~int | ~int64 | ~uint64](number N, noun string) string {
	if number == 1 {
		return "1 " + noun
	}
	stem, endsInY := strings.CutSuffix(noun, "y")
	followsVowel := strings.TrimRight(stem, "aeiou") != stem
	if endsInY && !followsVowel {
		noun = stem + "ie"
	}
	return fmt.Sprintf("%d %ss", number, noun)
}
