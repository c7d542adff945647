/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// place is the key that groups the pieces of one text. It is either the hash of their JSON path in a stream's frames,
// or the text's number among those of payload.AppendSplitTexts.
type place struct {
	pathHash  uint64
	splitText int
}

// piece locates a text or a part of one, such as the token in one frame of a stream. The span has no quotes.
type piece struct {
	payload.Span
	// isQuoted is true for a JSON string, and isOpen if that lacks its closing quote.
	isQuoted, isOpen bool
}

func quotedPiece(value jsonview.Value) piece {
	start := value.Start() + len(`"`)
	span := payload.Span{Start: start, End: start + len(value.Content())}
	return piece{Span: span, isQuoted: true, isOpen: value.IsOpen()}
}

// splitText collects the positions and the contents of one text's pieces.
type splitText struct {
	pieces []piece
	texts  []string
}

// findParts notes the strings of the current document that are parts of longer texts.
func (w *walker) findParts() {
	const partBytes = 32

	w.parts = nil
	for _, split := range payload.AppendSplitTexts(nil, w.document) {
		// A stream's strings are joined across frames instead, unless a list within one frame spells a sensitive value.
		isJoined := !w.isStream || (split.IsList && len(w.read(split.Text, origin{nesting: w.nesting})) > 0)
		if !isJoined || !w.spend(partBytes*len(split.Spans)) {
			continue
		}
		if w.splitCount++; w.parts == nil {
			w.parts = map[int]place{}
		}
		for _, span := range split.Spans {
			w.parts[span.Start] = place{splitText: w.splitCount}
		}
	}
}

func (w *walker) addStringPiece(at place, value jsonview.Value) {
	if !value.IsEscaped() || w.borrow(len(value.Content())) {
		w.addPiece(at, quotedPiece(value), value.Str())
	}
}

func (w *walker) addPiece(at place, next piece, text string) {
	const pieceBytes, splitTextBytes = 40, 100

	if text == "" {
		return
	}
	split := w.splitTexts[at]
	if split == nil {
		if w.splitTexts == nil {
			w.splitTexts = map[place]*splitText{}
		}
		split = new(splitText)
		w.splitTexts[at] = split
		w.spend(splitTextBytes)
	}
	if w.spend(pieceBytes) {
		split.pieces = append(split.pieces, next)
		split.texts = append(split.texts, text)
	}
}

// finish reads the split texts, and returns all edits in order.
func (w *walker) finish() []edit {
	isResponse := w.hasProtocol && !w.source.IsRequest
	// An unknown API may interleave several texts at one path, so a value that matches once may also remain in pieces.
	mayInterleave := isResponse && w.isStream && w.source.Decoder.Family() == payload.FamilyGeneric
	for _, split := range w.splitTexts {
		w.readPieces(split.texts, w.nesting, func(i int, edits []edit) {
			switch at := split.pieces[i]; {
			case at.isQuoted && mayInterleave:
				w.fail()
			case at.isQuoted:
				w.addInString(at, edits)
			default:
				w.addAt(at.Start, edits)
			}
		})
	}
	if isResponse && len(w.edits) > 0 {
		for _, span := range payload.OutputRepeats(jsonview.Bytes(w.text)) {
			w.copies.replace(span.Start, span.End, "null")
		}
	}
	if len(w.copies.edits) == 0 {
		return merge(w.edits)
	}
	return merge(append(w.copies.edits, w.edits...))
}

// readPieces reads the pieces of one text, and calls change for each piece that has edits. A replacement is in the piece
// where its match began: "Write to ada@exa", "mple.com now" becomes "Write to <EMAIL_ADDRESS>", " now".
func (p *pass) readPieces(pieces []string, nesting int, change func(piece int, edits []edit)) {
	if p.err != nil {
		return
	}
	// Detect pieces that each repeat all earlier text, as some servers send them. The last one is then the whole text.
	isCumulative := true
	for i := 1; i < len(pieces) && isCumulative; i++ {
		isCumulative = strings.HasPrefix(pieces[i], pieces[i-1])
	}
	whole := pieces[len(pieces)-1]
	if !isCumulative {
		whole = strings.Join(pieces, "")
	}
	edits := p.read(whole, origin{nesting: nesting})
	// Also check each piece alone, because joining can hide a sensitive word by attaching it to the next one. Skip this
	// if the pieces are cumulative, or are fragments of JSON.
	mayStandAlone := !isCumulative && !bodyparse.IsJSON(whole)

	start := 0
	for i, piece := range pieces {
		own := clipEdits(edits, start, start+len(piece))
		if mayStandAlone {
			own = merge(append(own, p.read(piece, origin{nesting: nesting})...))
		}
		if len(own) > 0 {
			change(i, own)
		}
		if !isCumulative {
			start += len(piece)
		}
	}
}
