/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"iter"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// readJSON reads a text that is a JSON string, or a sequence of objects and arrays of which the last may be truncated.
func (p *pass) readJSON(text string, from origin) (edits []edit, isJSON bool) {
	switch {
	case p.isMasking && from.isFile && strings.HasPrefix(strings.TrimLeft(text, "["), "{'"):
		return merge(append(p.maskLiterals(text, from), p.readLenient(text, from)...)), true
	case p.isMasking && text[0] != '"' && from.isFile:
		return p.readLenient(text, from), true
	case p.isMasking && text[0] != '"':
		return p.maskLiterals(text, from), true
	case p.isMasking && !p.Matcher.MayMatch(text):
		return nil, false
	}
	tape := p.newTape()
	defer p.releaseTape(tape)
	before := p.checkpoint()
	var w *walker
	for start := skipSpace(text, 0); start < len(text); {
		document, isValid := tape.Read(text, start)
		next := skipSpace(text, document.End())
		isLast := next == len(text)
		if document.IsString() {
			isValid = isValid && start == 0 && isLast && !document.IsOpen()
		}
		if !isValid || (!isLast && !jsonview.StartsWithContainer(text[next:])) {
			p.discard(before)
			return nil, false
		}
		if w == nil {
			w = p.newWalker(text, from)
			// Gemini sends its frames in an array.
			w.isStream = w.hasProtocol && !p.source.IsRequest && !p.source.Decoder.Protocol().HasWholeFrames() &&
				(!isLast || (document.IsArray() && p.source.Decoder.Family() == payload.FamilyLLM))
		}
		w.walkDocument(document, scope{})
		start = next
	}
	edits = w.finish()
	if w.hasProtocol && p.source.OnlyListsChanged != nil {
		*p.source.OnlyListsChanged = w.document.IsObject() && isWithinLists(w.document, edits)
	}
	return edits, true
}

// isWithinLists reports whether all edits are within the fields of an object that are arrays.
func isWithinLists(object jsonview.Value, edits []edit) bool {
	for _, value := range object.Fields() {
		for value.IsArray() && len(edits) > 0 && edits[0].start > value.Start() && edits[0].end < value.End() {
			edits = edits[1:]
		}
	}
	return len(edits) == 0
}

// readLenient reads all objects and arrays of a text as far as they make sense, for JSON that may be malformed.
func (p *pass) readLenient(text string, from origin) []edit {
	isStream := from.isFile && !p.source.IsRequest && strings.Contains(text, "\n{") && maySplitJSON(text)
	if p.isMasking && !isStream && !p.Matcher.MayMatch(text) {
		return nil
	}
	tape := p.newTape()
	defer p.releaseTape(tape)
	w := p.newWalker(text, from)
	w.isStream = isStream
	for document := range p.lenientDocuments(tape, text, 0) {
		w.walkDocument(document, scope{})
	}
	return w.finish()
}

// lenientDocuments yields the objects and arrays of text[from:], whatever is between them, until the pass fails.
func (p *pass) lenientDocuments(tape *jsonview.Tape, text string, from int) iter.Seq[jsonview.Value] {
	return func(yield func(jsonview.Value) bool) {
		for start := from; p.err == nil; {
			distance := strings.IndexAny(text[start:], "{[")
			if distance < 0 {
				return
			}
			document := tape.ReadLenient(text, start+distance)
			if !yield(document) {
				return
			}
			start = max(document.End(), start+distance+1)
		}
	}
}

// maySplitJSON reports whether the strings of a stream may be the pieces of JSON with a field, as the arguments of a
// tool are, or of a Python literal. No check of the whole stream can see a name in those.
func maySplitJSON(text string) bool {
	marks := []string{`\"`, `\u0022`, `':`, `'"`, `\u0027`} // Not every apostrophe, which most answers have.
	return slices.ContainsFunc(marks, func(mark string) bool { return strings.Contains(text, mark) })
}

// maskEvents is readEvents for any body or file in Mask. It also takes a line that begins with an object for a frame.
func (p *pass) maskEvents(text string, from origin) []edit {
	text = p.unfoldEvents(text)
	isStream := from.kind == bodyparse.Events && maySplitJSON(text)
	if !isStream && !p.Matcher.MayMatch(text) {
		return nil
	}
	tape := p.newTape()
	defer p.releaseTape(tape)
	w := p.newWalker(text, from)
	w.isStream = isStream
	for line := range bodyparse.EventLines(text) {
		frame := line.Data
		if !line.IsData {
			frame = line.Span
		}
		if frame.Start = skipSpace(text[:frame.End], frame.Start); jsonview.StartsWithContainer(frame.In(text)) {
			w.walkDocument(tape.ReadLenient(text[:frame.End], frame.Start), scope{})
		}
	}
	return w.finish()
}

// readEvents reads server-sent events. Data that is not JSON forms one text.
func (p *pass) readEvents(text string, from origin) []edit {
	text = p.unfoldEvents(text)
	tape := p.newTape()
	defer p.releaseTape(tape)
	w := p.newWalker(text, from)
	w.isStream = !p.source.Decoder.Protocol().HasWholeFrames()
	for line := range bodyparse.EventLines(text) {
		switch data := line.Data.In(text); {
		case !line.IsData:
			w.addAt(line.Start, p.read(line.In(text), origin{nesting: w.nesting}))
		case data == "[DONE]", data == "":
		default:
			if frame, isFrame := readFrame(tape, text, line.Data); isFrame {
				w.walkDocument(frame, scope{})
			} else {
				w.addPiece(place{}, piece{Span: line.Data}, data)
			}
		}
	}
	return w.finish()
}

// unfoldEvents puts each frame on one line. The edits for the result also fit the original text.
func (p *pass) unfoldEvents(text string) string {
	unfolded := bodyparse.UnfoldEvents(text)
	if unfolded != text {
		p.spend(len(unfolded)) // Without the memory, the pass fails.
	}
	return unfolded
}

// readFrame reads the part of a line that may be JSON. Only the last frame of a text can be truncated. In an earlier one,
// an unclosed "{" is plain text.
func readFrame(tape *jsonview.Tape, text string, span payload.Span) (frame jsonview.Value, isFrame bool) {
	if !mayBeJSON(span.In(text)) {
		return jsonview.Value{}, false
	}
	// With the line break, a frame that is not closed is malformed, or goes on beyond its line.
	end := span.End + strings.IndexAny(text[span.End:], "\r\n") + 1
	frame, isValid := tape.Read(text[:end], skipSpace(text[:span.End], span.Start))
	isWhole := frame.End() <= span.End && skipSpace(text[:span.End], frame.End()) == span.End
	return frame, isValid && isWhole && !frame.IsOpen()
}

// stringLines yields the non-empty lines of a text, each as an optional prefix such as "0:" and the rest.
func stringLines(text string) iter.Seq2[string, payload.Span] {
	return func(yield func(string, payload.Span) bool) {
		start := 0
		for line := range strings.Lines(text) {
			span := payload.Span{Start: start, End: start + len(strings.TrimRight(line, "\r\n"))}
			start += len(line)
			prefix := ""
			if len(line) > len("0:") && line[1] == ':' && line[0] != '"' {
				prefix, span.Start = line[:1], min(span.Start+len("0:"), span.End)
			}
			if span.Start < span.End && !yield(prefix, span) {
				return
			}
		}
	}
}

// isStringLines reports whether a text is a stream with JSON on each line, and strings on several, as in the data
// stream of Vercel's AI SDK.
func isStringLines(text string) bool {
	count := 0
	for _, span := range stringLines(text) {
		switch line := span.In(text); {
		case !bodyparse.IsJSON(line) && (span.End < len(text) || line[0] != '"'):
			return false
		case line[0] == '"':
			count++
		}
	}
	return count > 1
}

// readStringLines reads a text for which isStringLines is true. The strings with the same prefix form one text.
func (p *pass) readStringLines(text string, from origin) []edit {
	tape := p.newTape()
	defer p.releaseTape(tape)
	w := p.newWalker(text, from)
	w.isStream = true
	for prefix, span := range stringLines(text) {
		for start := skipSpace(text[:span.End], span.Start); start < span.End && p.err == nil; {
			frame := tape.ReadLenient(text[:span.End], start)
			w.walkDocument(frame, scope{label: p.label(prefix), pathHash: w.extendPath(0, prefix, 0)})
			start = skipSpace(text[:span.End], max(frame.End(), start+1))
		}
	}
	return w.finish()
}
