/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Mask replaces a value that is redacted.
const Mask = "***"

// Span is the position of a value in a body.
type Span = bodyparse.Span

// Replace returns a copy of data in which each span is replaced. The spans must be in order and must not overlap, as
// this package returns them. The replacement is JSON, such as `"***"`.
func Replace(data []byte, spans []Span, replacement string) []byte {
	result := make([]byte, 0, len(data))
	copied := 0
	for _, span := range spans {
		result = append(result, data[copied:span.Start]...)
		result = append(result, replacement...)
		copied = span.End
	}
	return append(result, data[copied:]...)
}

// Structure returns the spans of the values that the protocol itself needs: roles, token counts, and tool names and
// definitions. Redaction by field name skips them, so that the sensitive name "token" does not mask max_tokens, and
// "password" does not mask a tool's parameter schema.
func (d Decoder) Structure(data []byte) []Span {
	return FindPatterns(data, d.structurePatterns())
}

// OutputRepeats returns the values in a response that repeat its output in another form, such as speech or the words of
// a transcript. Remove them if a text of the response was redacted. The fields of all protocols are searched, because a
// transcript can be recognized only by the request path, which KServe's logger does not send.
func OutputRepeats(response []byte) []Span {
	return FindPatterns(response, concatLists(protocols, func(t *traits) []string { return t.outputRepeats }))
}

// structurePatterns returns the field patterns for Structure. LLM APIs share one list, because servers mix them.
func (d Decoder) structurePatterns() []string {
	if d.Family() == FamilyLLM {
		return concatLists(llmProtocols, func(t *traits) []string { return t.structure })
	}
	return d.Protocol().traits().structure
}

// FindPatterns returns the non-empty values that match the patterns.
func FindPatterns(data []byte, patterns []string) []Span {
	if len(patterns) == 0 {
		return nil
	}
	var spans []Span
	for frame := range bodyparse.TerminatedFrames(data) {
		spans = appendMatches(spans, frame, patterns)
	}
	return orderSpans(spans, len(data))
}

// orderSpans sorts the spans of JSON values, drops nested spans, and clips a truncated value's span to bodyBytes.
func orderSpans(spans []Span, bodyBytes int) []Span {
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.Start, b.Start) })
	ordered, end := spans[:0], 0
	for _, span := range spans {
		if span.Start >= end && span.Start < bodyBytes {
			end = min(span.End, bodyBytes)
			ordered = append(ordered, Span{Start: span.Start, End: end})
		}
	}
	return ordered
}

// appendMatches appends the spans of the non-empty values that match a pattern, even under duplicate or escaped keys.
func appendMatches(spans []Span, value gjson.Result, patterns []string) []Span {
	if value.Type != gjson.JSON {
		return spans
	}
	var remainders []string
	for key, child := range value.ForEach {
		remainders = remainders[:0]
		isMatch := false
		for _, pattern := range patterns {
			if pattern[0] != '*' && (key.Str == "" || key.Str[0] != pattern[0]) {
				continue // This rules out most patterns at little cost.
			}
			name, remainder, hasMore := strings.Cut(pattern, ".")
			switch {
			case name != "*" && name != key.Str:
			case hasMore:
				remainders = append(remainders, remainder)
			default:
				isMatch = true
			}
		}
		switch {
		case isMatch && !jsonview.IsEmpty(child):
			spans = append(spans, spanOfValue(child))
		case len(remainders) > 0:
			spans = appendMatches(spans, child, remainders)
		}
	}
	return spans
}

func spanOfValue(value gjson.Result) Span {
	return Span{Start: value.Index, End: value.Index + len(value.Raw)}
}
