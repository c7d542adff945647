/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package jsonview

import (
	"strings"

	"github.com/tidwall/gjson"
)

// SeekField returns the rest of text from the value of the named field of the object with which text begins. isAbsent
// is true if the object lacks the field, or if text begins with another value. If text ends too early to tell, rest is
// empty and isAbsent is false.
//
// SeekField jumps from quote to quote and counts the braces in between, so it skips long texts and tensors without
// reading them byte by byte, as gjson would.
func SeekField(text, name string) (rest string, isAbsent bool) {
	if !strings.HasPrefix(text, "{") {
		return "", true
	}
	for depth := 0; ; {
		gap, _, hasString := strings.Cut(text, `"`)
		if depth = depthAfter(gap, depth); depth == 0 {
			return "", true
		}
		if !hasString {
			return "", false
		}
		quoted := leadingString(text[len(gap):])
		text = text[len(gap)+len(quoted):]
		if depth > 1 {
			continue
		}
		value, isKey := strings.CutPrefix(strings.TrimLeft(text, whiteSpace), ":")
		if isKey && gjson.Parse(quoted).Str == name {
			return strings.TrimLeft(value, whiteSpace), false
		}
	}
}

// SeekTopLevelField is [SeekField] for a whole document. JSON with thousands of short strings is slow to skip, so it
// first searches for the name, and reads a field in the second half from there on.
func SeekTopLevelField(text, name string) (rest string, isAbsent bool) {
	if !strings.HasPrefix(text, "{") {
		return "", true
	}
	const tailBytes = 1 << 10 // Most clients write their own fields last.
	key := name + `"`
	start := max(0, len(text)-tailBytes)
	if !strings.Contains(text[start:], key) {
		start = 0
	}
	gap, after, isMentioned := strings.Cut(text[start:], key)
	// The search for \u00 is slow in a chat, which is full of backslashes. The one for "00" usually spares it.
	mayBeEscaped := !isMentioned && strings.Contains(text, "00") && strings.Contains(text, `\u00`)
	if !isMentioned && !mayBeEscaped {
		return "", true
	}

	before := text[:start+len(gap)]
	value, isKey := strings.CutPrefix(strings.TrimLeft(after, whiteSpace), ":")
	isWholeKey := isKey && strings.HasSuffix(before, `"`) && !strings.HasSuffix(before, `\"`)
	if isWholeKey && len(after) < len(before) && countOpenedObjects(value) == -1 {
		return strings.TrimLeft(value, whiteSpace), false
	}
	return SeekField(text, name)
}

// countOpenedObjects returns the number of opening braces outside strings, less the number of closing ones.
func countOpenedObjects(text string) (opened int) {
	for {
		gap, _, hasString := strings.Cut(text, `"`)
		opened += strings.Count(gap, "{") - strings.Count(gap, "}")
		if !hasString {
			return opened
		}
		text = text[len(gap)+len(leadingString(text[len(gap):])):]
	}
}

// depthAfter returns how many objects are open after JSON without strings, if depth were open before it. It returns 0
// as soon as all are closed, because binary tensors may follow.
func depthAfter(text string, depth int) int {
	if text == ":" || text == "," { // Most gaps between two strings.
		return depth
	}
	for {
		before, after, isClosed := strings.Cut(text, "}")
		depth += strings.Count(before, "{")
		if !isClosed {
			return depth
		}
		depth--
		if depth == 0 {
			return 0
		}
		text = after
	}
}

// leadingString returns the JSON string with which text begins, including its quotes, or text if the string has no end.
func leadingString(text string) string {
	for end := len(`"`); ; {
		length := strings.IndexByte(text[end:], '"')
		if length < 0 {
			return text
		}
		end += length + len(`"`)
		isEscaped := false
		for i := end - 2; text[i] == '\\'; i-- {
			isEscaped = !isEscaped
		}
		if !isEscaped {
			return text[:end]
		}
	}
}
