/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package search

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// SplitTexts returns the texts of a body that are split over several strings: see [payload.AppendSplitTexts].
func SplitTexts(body []byte) (texts []payload.SplitText) {
	text := jsonview.View(body)
	if !mayHaveSplitText(text) {
		return nil
	}
	trimmed := strings.TrimLeft(text, jsonview.LeadingSpace)
	if list, isList := strings.CutPrefix(trimmed, "["); isList && startsWithString(list) {
		tape := jsonview.NewTape() // Only objects are frames.
		defer tape.Release()
		return payload.AppendSplitTexts(nil, tape.ReadLenient(text, len(text)-len(trimmed)))
	}
	payload.ReadFrames(body, func(frame jsonview.Value, offset int) {
		known := len(texts)
		texts = payload.AppendSplitTexts(texts, frame)
		for _, split := range texts[known:] {
			for i, span := range split.Spans {
				split.Spans[i] = payload.Span{Start: offset + span.Start, End: min(offset+span.End, len(body))}
			}
		}
	})
	return texts
}

// mayHaveSplitText is a fast check for a field named "text", or a list that begins with a string. It searches for the
// suffix xt" because a search that starts with a rare byte is faster.
func mayHaveSplitText(raw string) bool {
	// In JSON, x is also \u0078, and t \u0074. The search for "007" is faster, but every vector has it.
	if strings.Contains(raw, `xt"`) || (strings.Contains(raw, "007") && strings.Contains(raw, "u007")) {
		return true
	}
	for afterBracket := range strings.SplitSeq(raw, "[") {
		if startsWithString(afterBracket) {
			return true
		}
	}
	return false
}

func startsWithString(text string) bool {
	return strings.HasPrefix(strings.TrimSpace(text), `"`)
}
