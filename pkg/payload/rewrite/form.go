/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"net/url"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// findInURLEncoded returns the edits for a form of the type application/x-www-form-urlencoded.
func (p *pass) findInURLEncoded(text string, nesting int) []edit {
	e := editor{pass: p, text: text}
	for field := range payload.URLEncodedFields(text) {
		e.rewriteEscaped(field.Name, nesting)
		if p.isSensitive("", payload.UnescapeForm(text[field.Name.Start:field.Name.End])) {
			e.replace(field.Value.Start, field.Value.End, payload.Mask)
		} else {
			e.rewriteEscaped(field.Value, nesting)
		}
	}
	return e.edits
}

func (e *editor) rewriteEscaped(span payload.Span, nesting int) {
	text := payload.UnescapeForm(e.text[span.Start:span.End]) // findInText decodes any valid escapes that are left.
	if edits := e.findInText(text, nesting); len(edits) > 0 {
		e.replace(span.Start, span.End, url.QueryEscape(applyToText(text, edits)))
	}
}

// isMultipart tells a form from a text that begins with a dash, such as a PEM key.
func isMultipart(data []byte) bool {
	for first := range payload.FormParts(data) {
		return first.Name != ""
	}
	return false
}

// findInMultipart returns the edits for a multipart form. For a binary file, only the file name is redacted.
func (p *pass) findInMultipart(data []byte) []edit {
	e := editor{pass: p, text: jsonview.View(data)}
	for part := range payload.FormParts(data) {
		header := e.text[part.Header.Start:part.Header.End]
		_, fileName, isFile := strings.Cut(header, "filename")
		e.addAt(part.Header.End-len(fileName), p.findInText(fileName, 0))

		content := e.text[part.Content.Start:part.Content.End]
		switch {
		case p.isSensitive("", part.Name):
			e.replace(part.Content.Start, part.Content.End, payload.Mask)
		case !jsonview.IsText(jsonview.Bytes(content)) && !isFile:
			p.fail()
		case !jsonview.IsText(jsonview.Bytes(content)):
		case isFile && !isJSON(content):
			e.addAt(part.Content.Start, p.findInFile(content, strings.Contains(header, "text/csv"), maxNesting))
		default:
			e.addAt(part.Content.Start, p.findInText(content, maxNesting))
		}
	}
	return e.edits
}
