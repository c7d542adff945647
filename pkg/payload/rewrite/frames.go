/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// documents yields the ranges of the objects and arrays that follow each other in a text. It validates nothing.
func documents(text string) iter.Seq[payload.Span] {
	return func(yield func(payload.Span) bool) {
		for rest := text; ; {
			if rest = strings.TrimLeft(rest, jsonview.LeadingSpace); rest == "" {
				return
			}
			size := len(rest)
			if jsonview.StartsWithContainer(rest) {
				var scanner jsonview.ValueScanner
				size, _ = scanner.Scan(rest)
			}
			start := len(text) - len(rest)
			if !yield(payload.Span{Start: start, End: start + size}) {
				return
			}
			rest = rest[size:]
		}
	}
}

// isJSON reports whether text is a JSON string, or a sequence of JSON objects and arrays, of which the last may be
// truncated. It checks the syntax strictly, because gjson silently skips invalid input.
func isJSON(text string) bool {
	if !jsonview.StartsWithContainer(text) {
		return strings.HasPrefix(text, `"`) && jsonview.IsValid(text)
	}
	for span := range documents(text) {
		if document := text[span.Start:span.End]; !jsonview.StartsWithContainer(document) || !isJSONPrefix(document) {
			return false
		}
	}
	return true
}

func isJSONPrefix(text string) bool {
	if jsonview.IsValid(text) {
		return true
	}
	// NUL is invalid anywhere in JSON, so the error's offset shows whether the text before it is a valid prefix.
	finite := jsonview.ReplaceNonFinite(text) + "\x00"
	invalid, isInvalid := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(finite), new(json.RawMessage)))
	return isInvalid && invalid.Offset == int64(len(finite))
}

// looksLikeJSON tells malformed JSON from a text such as "[INFO] Ready".
func looksLikeJSON(text string) bool {
	rest, isArray := strings.CutPrefix(strings.TrimLeft(text, jsonview.LeadingSpace), "[")
	isListOfStrings := isArray && strings.HasPrefix(rest, `"`)
	return jsonview.StartsWithContainer(rest) || isListOfStrings
}

func isEventStream(text string) bool {
	field, _, isField := strings.Cut(strings.TrimLeft(text, jsonview.LeadingSpace), ":")
	switch field {
	case "", "data", "event", "id", "retry", "error":
		return isField
	}
	return false
}

// walkDocuments returns the edits for a text for which isJSON is true.
func (w *walker) walkDocuments() []edit {
	for span := range documents(w.text) {
		w.walkFrame(span)
	}
	return w.finish()
}

// walkEvents returns the edits for server-sent events. Data that is not JSON forms one text.
func (w *walker) walkEvents() []edit {
	end := 0
	for line := range strings.Lines(w.text) {
		start := end
		end += len(line)
		line = strings.TrimRight(line, "\r\n")
		field, data, _ := strings.Cut(line, ":")
		data = strings.TrimPrefix(data, " ")
		span := payload.Span{Start: start + len(line) - len(data), End: start + len(line)}
		isData := strings.TrimPrefix(field, jsonview.ByteOrderMark) == "data" || field == "error"
		// Only the last frame can be truncated JSON. In an earlier frame, an unclosed "{" is plain text.
		isLast := end == len(w.text)
		switch {
		case !isData:
			w.addAt(start, w.findInText(line, w.nesting))
		case data == "[DONE]":
		case isJSON(data) && (isLast || jsonview.IsValid(jsonview.ReplaceNonFinite(data))):
			w.walkFrame(span)
		default:
			w.addPiece(place{}, piece{Span: span}, data)
		}
	}
	return w.finish()
}

func (w *walker) walkFrame(span payload.Span) {
	raw := w.text[span.Start:span.End]
	if span.End == len(w.text) && !jsonview.IsValid(raw) {
		raw += `""` // This ends a string that is cut off, even after a backslash.
	}
	trimmed := strings.TrimLeft(raw, jsonview.LeadingSpace)
	frame := gjson.Parse(trimmed)
	frame.Index = span.Start + len(raw) - len(trimmed)
	w.walk(frame, scope{columns: w.topColumns})
}

// place is the key that groups the pieces of one text. It is either the hash of their JSON path in a stream's frames,
// or the text's number in the result of payload.SplitTexts.
type place struct {
	pathHash  uint64
	splitText int
}

// piece locates one part of a split text in the body, such as the token in one frame of a stream.
type piece struct {
	payload.Span
	isQuoted bool
}

// splitText collects the positions and the contents of one text's pieces.
type splitText struct {
	pieces []piece
	texts  []string
}

func (w *walker) addPiece(at place, next piece, text string) {
	const pieceBytes, splitTextBytes = 40, 100

	if text == "" {
		return
	}
	split := w.splitTexts[at]
	if split == nil {
		split = new(splitText)
		w.splitTexts[at] = split
		w.spend(splitTextBytes)
	}
	if w.spend(pieceBytes) {
		split.pieces = append(split.pieces, next)
		split.texts = append(split.texts, text)
	}
}

// finish rewrites the split texts, and returns all edits in order.
func (w *walker) finish() []edit {
	// An unknown API may interleave several texts at one path, so a value that matches once may also remain in pieces.
	mayInterleave := w.isStream && !w.source.IsRequest && w.source.Decoder.Family() == payload.FamilyGeneric
	for _, split := range w.splitTexts {
		if w.err != nil {
			return nil
		}
		rewritten := slices.Clone(split.texts)
		w.rewritePieces(rewritten, w.nesting)
		for i, piece := range split.pieces {
			switch {
			case rewritten[i] == split.texts[i]:
			case piece.isQuoted && mayInterleave:
				w.fail()
			case piece.isQuoted:
				w.replace(piece.Start, piece.End, quote(rewritten[i]))
			default:
				w.replace(piece.Start, piece.End, rewritten[i])
			}
		}
	}
	if w.isBody && !w.source.IsRequest && len(w.edits) > 0 {
		for _, span := range payload.OutputRepeats(jsonview.Bytes(w.text)) {
			w.copies.replace(span.Start, span.End, "null")
		}
	}
	return merge(append(w.copies.edits, w.edits...))
}

func quote(text string) string {
	return jsonview.View(jsonview.AppendQuoted(make([]byte, 0, len(text)+len(`""`)), text))
}
