/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"cmp"
	"slices"
	"strings"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// edit replaces the bytes from start to end with text.
type edit struct {
	start, end int
	text       []byte
}

// apply returns data with the edits, which are in order and do not overlap. Without any, it returns data itself.
func apply(data []byte, edits []edit) []byte {
	if len(edits) == 0 {
		return data
	}
	return appendEdited(nil, jsonview.View(data), edits)
}

func applyToText(text string, edits []edit) string {
	if len(edits) == 0 {
		return text
	}
	return jsonview.View(appendEdited(nil, text, edits))
}

func appendEdited(target []byte, text string, edits []edit) []byte {
	size := len(text)
	for _, change := range edits {
		size += len(change.text) - (change.end - change.start)
	}
	target = slices.Grow(target, size)
	copied := 0
	for _, change := range edits {
		target = append(append(target, text[copied:change.start]...), change.text...)
		copied = change.end
	}
	return append(target, text[copied:]...)
}

// merge sorts edits, and combines overlapping edits into one that covers both ranges with the first edit's text.
func merge(edits []edit) []edit {
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Compare(a.start, b.start) })
	merged := edits[:0]
	for _, change := range edits {
		if last := len(merged) - 1; last >= 0 && change.start < merged[last].end {
			merged[last].end = max(merged[last].end, change.end)
		} else {
			merged = append(merged, change)
		}
	}
	return merged
}

// editor collects the edits of one text, and charges them to the memory budget of its pass.
type editor struct {
	*pass
	text  string
	edits []edit
}

// replace adds an edit. The range may end beyond the text, if that was cut off within a string.
func (e *editor) replace(start, end int, replacement string) {
	const maxGapBytes = 32

	end = min(end, len(e.text))
	if start >= end || e.text[start:end] == replacement {
		return
	}
	// Combine nearby edits to save memory: in a list of numbers, an edit is far larger than the number it replaces.
	if last := len(e.edits) - 1; last >= 0 && start >= e.edits[last].end && start-e.edits[last].end <= maxGapBytes {
		gap := e.text[e.edits[last].end:start]
		if strings.Trim(gap, "0123456789.,-[] ") == "" && e.spend(len(gap)+len(replacement)) {
			e.edits[last].text = append(append(e.edits[last].text, gap...), replacement...)
			e.edits[last].end = end
			return
		}
	}
	if e.spend(int(unsafe.Sizeof(edit{})) + len(replacement)) {
		e.edits = append(e.edits, edit{start: start, end: end, text: []byte(replacement)})
	}
}

// addAt adds edits whose positions are relative to offset.
func (e *editor) addAt(offset int, edits []edit) {
	for _, change := range edits {
		e.edits = append(e.edits, edit{start: offset + change.start, end: offset + change.end, text: change.text})
	}
}
