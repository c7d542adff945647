/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"encoding/base64"
	"slices"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/unescape"
)

// minFileChars is the length from which base64 is treated as a file or a vector rather than a secret. Such data is not
// searched, because it would match phone numbers and IBANs by chance.
const minFileChars = 512

// escapedBreaks turns \n, \r and \t in quoted JSON into real white space of the same length, so offsets stay valid.
var escapedBreaks = strings.NewReplacer(`\n`, "\r\n", `\r`, " \r", `\t`, " \t")

func (p *pass) rewriteText(text string, nesting int) string {
	return applyToText(text, p.findInText(text, nesting))
}

// findInText returns the edits for a decoded string, in order. nesting limits the depth of embedded documents.
func (p *pass) findInText(text string, nesting int) []edit {
	if text == "" {
		return nil
	}
	if nesting > 0 && bodyparse.IsJSON(text) {
		return p.newWalker(text, nesting-1).walkDocuments()
	}
	return p.findInPlainText(text, nesting)
}

// findInPlainText is findInText without parsing the text as JSON.
func (p *pass) findInPlainText(text string, nesting int) []edit {
	e := editor{pass: p, text: text}
	searched := 0
	for blob := range unescape.Blobs("", text) {
		if blob.IsText && nesting > 0 {
			if edits := p.findInText(blob.Text, nesting-1); len(edits) > 0 {
				e.replace(blob.Start, blob.End, base64.StdEncoding.EncodeToString(appendEdited(nil, blob.Text, edits)))
			}
		}
		if blob.End-blob.Start >= minFileChars {
			e.findInProse(searched, blob.Start)
			searched = blob.End
		}
	}
	e.findInProse(searched, len(text))
	return merge(e.edits)
}

// findInProse applies the rules to a range of the text, both raw and unescaped. The raw form matters because text can
// resemble an escape by chance, as "%da" does in 50%dana@x.test.
func (e *editor) findInProse(start, end int) {
	prose := e.text[start:end]
	if strings.Contains(prose, `\`) {
		prose = escapedBreaks.Replace(prose)
	}
	for span, replacement := range e.rules.Find(prose) {
		e.replaceFound(start+span.Start, start+span.End, replacement)
	}
	if decoded := unescape.Decode(prose); decoded.String() != prose {
		for span, replacement := range e.rules.Find(decoded.String()) {
			from, to := decoded.Source(span.Start, span.End)
			e.replaceFound(start+from, start+to, replacement)
		}
	}
}

func (e *editor) replaceFound(start, end int, replacement string) {
	if !e.sparesNames || replacement != payload.Mask {
		e.replace(start, end, replacement)
	}
}

// findAfterLabel returns the edits for a number that the rules recognize only after its field name, label. For example,
// it checks {"phone":"4155552671"} as the text "phone 4155552671".
func (p *pass) findAfterLabel(label, text string) []edit {
	const maxLabelledBytes = 64

	if label == "" || len(label)+len(text) > maxLabelledBytes || strings.ContainsFunc(text, unicode.IsLetter) {
		return nil
	}
	label += " "
	return clipEdits(p.findInText(label+text, 0), len(label), len(label)+len(text))
}

// rewritePieces rewrites the pieces of one text in place. A replacement is in the piece where its match began:
// "Write to ada@exa", "mple.com now" becomes "Write to <EMAIL_ADDRESS>", " now".
func (p *pass) rewritePieces(pieces []string, nesting int) {
	// Detect pieces that each repeat all earlier text, as some servers send them. The last one is then the whole text.
	isCumulative := true
	for i := 1; i < len(pieces) && isCumulative; i++ {
		isCumulative = strings.HasPrefix(pieces[i], pieces[i-1])
	}
	whole := pieces[len(pieces)-1]
	if !isCumulative {
		whole = strings.Join(pieces, "")
	}
	edits := p.findInText(whole, nesting)
	// Also check each piece alone, because joining can hide a sensitive word by attaching it to the next one. Skip this
	// if the pieces are cumulative, or are fragments of JSON.
	mayStandAlone := !isCumulative && !bodyparse.IsJSON(whole)

	start := 0
	for i, piece := range pieces {
		own := clipEdits(edits, start, start+len(piece))
		if mayStandAlone {
			own = merge(append(own, p.findInText(piece, nesting)...))
		}
		pieces[i] = applyToText(piece, own)
		if !isCumulative {
			start += len(piece)
		}
	}
}

// clipEdits restricts sorted edits to a range, and makes their offsets relative to start.
func clipEdits(edits []edit, start, end int) []edit {
	first, _ := slices.BinarySearchFunc(edits, start+1, func(change edit, offset int) int { return change.end - offset })
	var clipped []edit
	for _, change := range edits[first:] {
		if change.start >= end {
			break
		}
		if change.start < start {
			change.text = nil
		}
		change.start, change.end = max(change.start, start)-start, min(change.end, end)-start
		clipped = append(clipped, change)
	}
	return clipped
}

// hasValue reports whether a text has a sensitive value, apart from those that only a name marks.
func (p *pass) hasValue(text string) bool {
	defer func(sparesNames bool) { p.sparesNames = sparesNames }(p.sparesNames)
	p.sparesNames = true
	return len(p.findInPlainText(text, 1)) > 0
}

// HasMisreadValue reports whether the bytes of a text in another charset show a sensitive value, or a name that the
// text lacks, if they are read as UTF-8 or Latin-1, as a search reads them. That happens if the charset is false.
func (r Rewriter) HasMisreadValue(data []byte, text string) bool {
	p := r.newPass(Source{Decoder: payload.ForPath(""), Body: payload.Body{Data: data}})
	return p.hasMisreadValue(jsonview.View(data), text) || p.err != nil
}

func (p *pass) hasMisreadValue(raw, text string) bool {
	latin1, _ := bodyparse.FallbackCharset.NewDecoder().String(raw) // It replaces what is invalid.
	hasHiddenName := (p.rules.HasName(raw) || p.rules.HasName(latin1)) && !p.rules.HasName(text)
	return hasHiddenName || p.hasValue(raw) || p.hasValue(latin1)
}
