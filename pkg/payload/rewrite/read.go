/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// maxNesting limits the levels of documents within a body, such as JSON in a string. Deeper levels are prose.
const maxNesting = 3

// origin says where a text comes from. The zero value is a string in which no document is read any more.
type origin struct {
	// nesting is the number of levels of documents that may be read, including the text itself.
	nesting int
	// kind is what the content type and the bytes say. It is set only for a body or a file.
	kind bodyparse.Kind
	// isFile is true for a body and for a file within it, and isBody only for the former.
	isFile, isBody bool
}

func bodyOrigin(kind bodyparse.Kind) origin {
	return origin{nesting: maxNesting + 1, kind: kind, isFile: true, isBody: true}
}

// read returns the edits for a text, in order. It is the only function that chooses a reader.
func (p *pass) read(text string, from origin) []edit {
	if text == "" || p.err != nil || (!from.isFile && p.isPlainlyHarmless(text)) {
		return nil
	}
	if edits, isDocument := p.readDocument(text, from); isDocument || p.isMasking {
		return edits
	}
	return p.readProse(text, from.nesting)
}

// readDocument is read for a text that is wholly in one format.
func (p *pass) readDocument(text string, from origin) (edits []edit, isDocument bool) {
	if from.nesting == 0 {
		return nil, false
	}
	if from.isBody && from.kind == bodyparse.Multipart {
		return p.readMultipart(text), true
	}
	if (mayBeJSON(text) && from.kind != bodyparse.CSV) || (p.isMasking && !from.isFile && text[0] == '(') {
		if edits, isDocument = p.readJSON(text, from); isDocument {
			return edits, true
		}
	}
	switch {
	case !from.isFile:
		return nil, false
	case p.isMasking && from.kind != bodyparse.JSON && bodyparse.IsURLEncoded(text):
		return p.readURLEncoded(text, from.nesting-1), true
	case p.isMasking:
		return merge(append(p.maskEvents(text, from), p.maskTable(text, from)...)), true
	case from.isBody && from.kind == bodyparse.Events:
		return p.readEvents(text, from), true
	case from.isBody && from.kind != bodyparse.CSV && isStringLines(text):
		return p.readStringLines(text, from), true
	case from.isBody && from.kind == bodyparse.JSON && !bodyparse.IsBracketedText(text):
		p.refuseIfSensitive(text)
		return nil, true
	case from.kind == bodyparse.URLEncoded:
		edits, isDocument = p.readURLEncoded(text, from.nesting-1), true
	default:
		edits, isDocument = p.readCSV(text, from)
	}
	// If a client does not escape its fields, a separator can cut through a character reference or a data URL.
	mayCutValue := strings.Contains(text, "&") && strings.Contains(text, ";")
	if isDocument && (mayCutValue || strings.Contains(text, ";base64,")) && p.hasValue(applyToText(text, edits)) {
		p.fail()
	}
	return edits, isDocument
}

// readValue returns the edits for a string that its label, which may be nil, does not mask.
func (p *pass) readValue(label *Label, text string, nesting int) []edit {
	edits := p.read(text, origin{nesting: nesting})
	if !label.hasHint() {
		return edits
	}
	e := editor{pass: p, text: text, edits: edits}
	for _, match := range p.Matcher.FindLabelled(label, Value{Text: text, IsString: true}) {
		e.replaceMatch(match)
	}
	return merge(e.edits)
}

// rewriteText returns a string of a body, such as an element of a tensor, with its edits.
func (p *pass) rewriteText(text string) string {
	return applyToText(text, p.read(text, origin{nesting: maxNesting}))
}

// refuseIfSensitive makes Rewrite fail if raw may contain a sensitive name or value. raw is JSON that cannot be
// redacted, because it is malformed or too deeply nested.
func (p *pass) refuseIfSensitive(raw string) {
	if p.isMasking {
		return
	}
	mayHaveEscapedName := strings.Contains(raw, `\u`)
	hasValue := p.features.hasRules() || len(p.readProse(raw, 1)) > 0
	if hasValue || mayHaveEscapedName || p.hasName(raw) || mayHaveTokens(raw) {
		p.fail()
	}
}

func (p *pass) hasName(text string) bool {
	_, end := p.Matcher.NextName(text, 0)
	return end > 0
}

// hasValue reports whether a text has a sensitive value, apart from those that only a name marks.
func (p *pass) hasValue(text string) bool {
	defer func(sparesNames bool) { p.sparesNames = sparesNames }(p.sparesNames)
	p.sparesNames = true
	return len(p.readProse(text, 1)) > 0
}

func (p *pass) hasMisreadValue(raw, text string) bool {
	latin1, _ := bodyparse.FallbackCharset.NewDecoder().String(raw) // It replaces what is invalid.
	hasHiddenName := (p.hasName(raw) || p.hasName(latin1)) && !p.hasName(text)
	return hasHiddenName || p.hasValue(raw) || p.hasValue(latin1)
}

func mayBeJSON(text string) bool {
	if c := text[0]; c > ' ' && c < utf8.RuneSelf {
		return c == '{' || c == '[' || c == '"'
	}
	return jsonview.StartsWithContainer(text)
}

// The classes of bytes that decide whether a short text may have another reading than its own.
const (
	mayHide = 1 << iota
	notBase64
	upperCase
)

var byteClasses = func() (classes [256]uint8) {
	for b := range classes {
		switch c := byte(b); {
		case c >= utf8.RuneSelf, strings.IndexByte("%&\\;+\"`\n", c) >= 0:
			classes[b] = mayHide
		case 'A' <= c && c <= 'Z':
			classes[b] = upperCase
		case (c < 'a' || c > 'z') && strings.IndexByte("0123456789/-_=\r", c) < 0:
			classes[b] = notBase64
		}
	}
	return classes
}()

// isPlainlyHarmless is a fast check that no reader finds anything in a string. Most strings of a body are short.
func (p *pass) isPlainlyHarmless(text string) bool {
	const maxBytes, minBase64Chars = 128, 8

	if p.isMasking {
		return !mayBeJSON(text) && text[0] != '('
	}
	if len(text) > maxBytes {
		return false
	}
	var classes uint8
	for i := range len(text) {
		classes |= byteClasses[text[i]]
	}
	mayBeBase64 := classes&(notBase64|upperCase) == upperCase && len(text) >= minBase64Chars
	return classes&mayHide == 0 && !mayBeBase64 && !p.Matcher.MayMatch(text)
}
