/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"slices"
	"strings"
	"sync"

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

// Structure returns the spans of the values in a document that the protocol itself needs: roles, token counts, and tool
// names and definitions. Redaction by field name skips them, so that the sensitive name "token" does not mask
// max_tokens, and "password" does not mask a tool's parameter schema.
func (d Decoder) Structure(document jsonview.Value) []Span {
	var spans []Span
	visitFrames(document, func(frame jsonview.Value) {
		for _, value := range appendMatches(nil, frame, d.structurePatterns()) {
			spans = append(spans, Span{Start: value.Start(), End: value.End()})
		}
	})
	return orderSpans(spans, document.End())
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
		return llmStructure()
	}
	return d.Protocol().traits().structure
}

var llmStructure = sync.OnceValue(func() []string {
	return concatLists(llmProtocols, func(t *traits) []string { return t.structure })
})

// FindPatterns returns the non-empty values that match the patterns.
func FindPatterns(data []byte, patterns []string) []Span {
	if len(patterns) == 0 {
		return nil
	}
	var spans []Span
	ReadFrames(data, func(frame jsonview.Value, offset int) {
		for _, value := range appendMatches(nil, frame, patterns) {
			spans = append(spans, Span{Start: offset + value.Start(), End: offset + value.End()})
		}
	})
	return orderSpans(spans, len(data))
}

// ReadFrames calls visit for each of the [bodyparse.Frames] of a body. A position in the frame plus offset is one in data.
func ReadFrames(data []byte, visit func(frame jsonview.Value, offset int)) {
	tape := jsonview.NewTape()
	defer tape.Release()
	for frame := range bodyparse.Frames(jsonview.View(data)) {
		visit(tape.ReadLenient(frame.Raw, 0), frame.Index)
	}
}

// visitFrames calls visit for a document that is an object, or else for the objects in its arrays.
func visitFrames(document jsonview.Value, visit func(frame jsonview.Value)) {
	if document.IsObject() {
		visit(document)
	} else if document.HasStrings() {
		for _, element := range document.Elements() {
			visitFrames(element, visit)
		}
	}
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

// appendMatches appends the non-empty values that match a pattern, even under duplicate or escaped keys.
func appendMatches(found []jsonview.Value, parent jsonview.Value, patterns []string) []jsonview.Value {
	if len(patterns) == 0 {
		return found
	}
	for key, child := range parent.Fields() {
		found = appendChildMatches(found, key.Str(), child, patterns)
	}
	if !parent.HasStrings() && !slices.Contains(patterns, "*") {
		return found // It has only numbers, and is long if it is a tensor.
	}
	for _, element := range parent.Elements() {
		found = appendChildMatches(found, "", element, patterns)
	}
	return found
}

func appendChildMatches(found []jsonview.Value, key string, child jsonview.Value, patterns []string) []jsonview.Value {
	const usualPatterns = 16

	remainders := make([]string, 0, usualPatterns)
	for _, pattern := range patterns {
		if pattern[0] != '*' && (key == "" || key[0] != pattern[0]) {
			continue // This rules out most patterns at little cost.
		}
		switch name, remainder, hasMore := strings.Cut(pattern, "."); {
		case name != "*" && name != key:
		case hasMore:
			remainders = append(remainders, remainder)
		case !child.IsEmpty():
			return append(found, child)
		}
	}
	if !child.IsContainer() {
		return found
	}
	return appendMatches(found, child, remainders)
}
