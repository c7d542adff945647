/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"net/url"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/internal/jsonview"
)

// isURLEncoded recognises a form by its shape, because curl gives any body the content type of a form.
func isURLEncoded(text string) bool {
	name, _, hasValue := strings.Cut(text, "=")
	return hasValue && !strings.ContainsAny(name, `/,"<`) && !strings.ContainsAny(strings.TrimSpace(text), " \t\r\n")
}

// findInURLEncoded returns the edits for a form of the type application/x-www-form-urlencoded.
func (p *pass) findInURLEncoded(text string, nesting int) []edit {
	e := editor{pass: p, text: text}
	start := 0
	for field := range strings.SplitSeq(strings.TrimRight(text, "\r\n"), "&") {
		end := start + len(field)
		name, value, _ := strings.Cut(field, "=")
		e.rewriteEscaped(start, name, nesting)
		if p.isSensitive("", unescapeForm(name)) {
			e.replace(end-len(value), end, payload.Mask)
		} else {
			e.rewriteEscaped(end-len(value), value, nesting)
		}
		start = end + len("&")
	}
	return e.edits
}

func (e *editor) rewriteEscaped(start int, escaped string, nesting int) {
	text := unescapeForm(escaped)
	if edits := e.findInText(text, nesting); len(edits) > 0 {
		e.replace(start, start+len(escaped), url.QueryEscape(applyToText(text, edits)))
	}
}

func unescapeForm(escaped string) string {
	if text, err := url.QueryUnescape(escaped); err == nil {
		return text
	}
	return strings.ReplaceAll(escaped, "+", " ") // findInText decodes the escapes that are valid.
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
