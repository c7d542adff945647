/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// SplitText is a text that an SDK has split over consecutive parts of a message, or that a server returns as a
// list of pieces, such as ["It"," was"," Mar","isol"].
type SplitText struct {
	Text string
	// Spans are the strings that form Text. There are at least two.
	Spans []Span
	// Seams are the offsets in Text at which the second string and each later one begins.
	Seams []int
	// IsList is true if Text was joined from a list of strings, such as ["It"," was"], which keeps the spaces between
	// words. It is false for message parts, where a space may be missing between two parts.
	IsList bool
}

// SplitTexts returns the texts that are split over the parts of a message or a list of pieces, in any API. A name may
// be divided between two parts, so redaction must check the joined text. The spans of different texts never overlap,
// but may be interleaved.
func SplitTexts(data []byte) []SplitText {
	if !mayHaveSplitText(jsonview.View(data)) {
		return nil
	}
	var texts []SplitText
	values := bodyparse.Frames(jsonview.View(data))
	if whole := jsonview.Parse(data); isPieceList(whole) { // Only objects are frames.
		values = slices.Values([]gjson.Result{whole})
	}
	for frame := range values {
		texts = appendSplitTexts(texts, frame, jsonview.MaxDepth)
	}
	for _, text := range texts {
		last := &text.Spans[len(text.Spans)-1]
		last.End = min(last.End, len(data)) // A truncated string lacks its closing quote.
	}
	return texts
}

// partListReader appends the texts that are split over the elements of a list. It descends at most depth levels.
type partListReader func(texts []SplitText, list gjson.Result, depth int) []SplitText

var partLists = mergeMaps(func(t *traits) map[string]partListReader { return t.partLists })

func appendSplitTexts(texts []SplitText, value gjson.Result, depth int) []SplitText {
	if value.Type != gjson.JSON || depth <= 0 || !mayHaveSplitText(value.Raw) {
		return texts
	}
	if len(texts) < maxPieceLists && isPieceList(value) {
		return joinPieces(texts, value)
	}
	for key, child := range value.ForEach {
		if child.IsArray() && partLists[key.Str] != nil && !isPieceList(child) {
			texts = partLists[key.Str](texts, child, depth-1)
		} else {
			texts = appendSplitTexts(texts, child, depth-1)
		}
	}
	return texts
}

// joinParts concatenates the "text" fields of a message's parts, and appends the result to texts if there are several.
func joinParts(texts []SplitText, parts gjson.Result, _ int) []SplitText {
	var joiner partJoiner
	joiner.add(parts)
	return joiner.flush(texts)
}

// joinNestedParts is joinParts for parts that can have parts of their own, as the result of a tool does.
func joinNestedParts(texts []SplitText, parts gjson.Result, depth int) []SplitText {
	return joinParts(appendSplitTexts(texts, parts, depth), parts, depth)
}

// These limits bound the memory for a body of tiny strings. maxPieces is twice the longest output of today's LLMs.
const (
	maxPieces     = 1 << 18
	maxPieceLists = 1 << 16
)

// isPieceList reports whether a value is a list of strings that look like pieces of one text, such as ["It"," was"].
// Other lists must not be joined: ["4111","1111"] would become a number that was never sent, and could falsely match a
// redaction rule or an erasure.
func isPieceList(value gjson.Result) bool {
	if !value.IsArray() {
		return false
	}
	hasContinuation := false
	var last rune
	for i, element := range jsonview.Elements(value) {
		if element.Type != gjson.String || i == maxPieces {
			return false
		}
		first, _ := utf8.DecodeRuneInString(element.Str)
		if i > 0 && (unicode.IsSpace(last) || continuesText(first)) {
			hasContinuation = true
		}
		last, _ = utf8.DecodeLastRuneInString(element.Str)
	}
	return hasContinuation
}

// continuesText reports whether a string that starts with r probably continues the preceding string's text.
func continuesText(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune(".,!@", r) ||
		unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai, unicode.Lao, unicode.Khmer,
			unicode.Myanmar)
}

func joinPieces(texts []SplitText, pieces gjson.Result) []SplitText {
	joiner := partJoiner{isList: true}
	for _, piece := range jsonview.Elements(pieces) {
		joiner.addString(piece)
	}
	return joiner.flush(texts)
}

// mayHaveSplitText is a fast check for a field named "text", or a list that begins with a string. It searches for the
// suffix xt" because a search that starts with a rare byte is faster.
func mayHaveSplitText(raw string) bool {
	// In JSON, x is also \u0078, and t \u0074. The search for "007" is faster, but every vector has it.
	if strings.Contains(raw, `xt"`) || (strings.Contains(raw, "007") && strings.Contains(raw, "u007")) {
		return true
	}
	for afterBracket := range strings.SplitSeq(raw, "[") {
		if strings.HasPrefix(strings.TrimSpace(afterBracket), `"`) {
			return true
		}
	}
	return false
}

// partJoiner joins the texts of consecutive parts.
type partJoiner struct {
	text   []byte
	spans  []Span
	seams  []int
	isList bool
}

func (j *partJoiner) add(parts gjson.Result) {
	for _, part := range jsonview.Elements(parts) {
		if text := part.Get("text"); text.Type == gjson.String {
			j.addString(text)
		}
	}
}

func (j *partJoiner) addString(text gjson.Result) {
	if len(j.spans) > 0 {
		j.seams = append(j.seams, len(j.text))
	}
	j.text = append(j.text, text.Str...)
	j.spans = append(j.spans, spanOfValue(text))
}

// flush appends the text joined so far to texts, if it consists of several parts. It then resets the joiner.
func (j *partJoiner) flush(texts []SplitText) []SplitText {
	if len(j.spans) > 1 {
		texts = append(texts, SplitText{Text: string(j.text), Spans: j.spans, Seams: j.seams, IsList: j.isList})
	}
	*j = partJoiner{}
	return texts
}
