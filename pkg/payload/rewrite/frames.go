/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// walkDocuments returns the edits for a text for which bodyparse.IsJSON is true.
func (w *walker) walkDocuments() []edit {
	for span := range bodyparse.Documents(w.text) {
		w.walkFrame(span)
	}
	return w.finish()
}

// walkEvents returns the edits for server-sent events. Data that is not JSON forms one text.
func (w *walker) walkEvents() []edit {
	for line := range bodyparse.EventLines(w.text) {
		// Only the last frame can be truncated JSON. In an earlier frame, an unclosed "{" is plain text.
		isLast := !strings.Contains(w.text[line.End:], "\n")
		switch data := line.Data.In(w.text); {
		case !line.IsData:
			w.addAt(line.Start, w.findInText(line.In(w.text), w.nesting))
		case data == "[DONE]":
		case bodyparse.IsJSON(data) && (isLast || jsonview.IsValid(jsonview.ReplaceNonFinite(data))):
			w.walkFrame(line.Data)
		default:
			w.addPiece(place{}, piece{Span: line.Data}, data)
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
