/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"
	"unicode"
	"unicode/utf8"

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

// AppendSplitTexts appends the texts of a document that are split over the parts of a message or a list of pieces, in
// any API. A name may be divided between two parts, so redaction must check the joined text. The spans of different
// texts never overlap, but may be interleaved.
func AppendSplitTexts(texts []SplitText, document jsonview.Value) []SplitText {
	if document.HasLists() && isPieceList(document) {
		return joinPieces(texts, document)
	}
	visitFrames(document, func(frame jsonview.Value) { texts = appendSplitTexts(texts, frame, jsonview.MaxDepth) })
	return texts
}

// partListReader appends the texts that are split over the elements of a list. It descends at most depth levels.
type partListReader func(texts []SplitText, list jsonview.Value, depth int) []SplitText

var partLists = mergeMaps(func(t *traits) map[string]partListReader { return t.partLists })

func appendSplitTexts(texts []SplitText, value jsonview.Value, depth int) []SplitText {
	if !value.HasLists() || depth <= 0 {
		return texts
	}
	if len(texts) < maxPieceLists && isPieceList(value) {
		return joinPieces(texts, value)
	}
	for _, element := range value.Elements() {
		texts = appendSplitTexts(texts, element, depth-1)
	}
	for key, child := range value.Fields() {
		switch {
		case !child.HasLists():
		case child.IsArray() && partLists[key.Str()] != nil && !isPieceList(child):
			texts = partLists[key.Str()](texts, child, depth-1)
		default:
			texts = appendSplitTexts(texts, child, depth-1)
		}
	}
	return texts
}

// joinParts concatenates the "text" fields of a message's parts, and appends the result to texts if there are several.
func joinParts(texts []SplitText, parts jsonview.Value, _ int) []SplitText {
	var joiner partJoiner
	joiner.add(parts)
	return joiner.flush(texts)
}

// joinNestedParts is joinParts for parts that can have parts of their own, as the result of a tool does.
func joinNestedParts(texts []SplitText, parts jsonview.Value, depth int) []SplitText {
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
func isPieceList(value jsonview.Value) bool {
	hasContinuation := false
	var last rune
	for i, element := range value.Elements() {
		if !element.IsString() || i == maxPieces {
			return false
		}
		if hasContinuation {
			continue
		}
		text := element.Str()
		first, _ := utf8.DecodeRuneInString(text)
		if i > 0 && (unicode.IsSpace(last) || continuesText(first)) {
			hasContinuation = true
		}
		last, _ = utf8.DecodeLastRuneInString(text)
	}
	return hasContinuation
}

// continuesText reports whether a string that starts with r probably continues the preceding string's text.
func continuesText(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune(".,!@", r) ||
		unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai, unicode.Lao, unicode.Khmer,
			unicode.Myanmar)
}

func joinPieces(texts []SplitText, pieces jsonview.Value) []SplitText {
	joiner := partJoiner{isList: true}
	for _, piece := range pieces.Elements() {
		joiner.addString(piece)
	}
	return joiner.flush(texts)
}

// partJoiner joins the texts of consecutive parts.
type partJoiner struct {
	// first is decoded only if another string follows, because most messages have one part.
	first  jsonview.Value
	text   []byte
	spans  []Span
	seams  []int
	isList bool
}

func (j *partJoiner) add(parts jsonview.Value) {
	for _, part := range parts.Elements() {
		if text := part.Get("text"); text.IsString() {
			j.addString(text)
		}
	}
}

func (j *partJoiner) addString(text jsonview.Value) {
	if !j.first.Exists() {
		j.first = text
		return
	}
	if len(j.spans) == 0 {
		j.appendPiece(j.first)
	}
	j.seams = append(j.seams, len(j.text))
	j.appendPiece(text)
}

func (j *partJoiner) appendPiece(text jsonview.Value) {
	j.text = text.AppendStr(j.text)
	j.spans = append(j.spans, Span{Start: text.Start(), End: text.End()})
}

// flush appends the text joined so far to texts, if it consists of several parts. It then resets the joiner.
func (j *partJoiner) flush(texts []SplitText) []SplitText {
	if len(j.spans) > 1 {
		texts = append(texts, SplitText{Text: jsonview.View(j.text), Spans: j.spans, Seams: j.seams, IsList: j.isList})
	}
	*j = partJoiner{}
	return texts
}
