/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"net/url"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// findInURLEncoded returns the edits for a form of the type application/x-www-form-urlencoded.
func (p *pass) findInURLEncoded(text string, nesting int) []edit {
	e := editor{pass: p, text: text}
	for field := range bodyparse.URLEncodedFields(text) {
		e.rewriteEscaped(field.Name, nesting)
		if p.isSensitive("", bodyparse.UnescapeForm(field.Name.In(text))) {
			e.replace(field.Value.Start, field.Value.End, payload.Mask)
		} else {
			e.rewriteEscaped(field.Value, nesting)
		}
	}
	return e.edits
}

func (e *editor) rewriteEscaped(span payload.Span, nesting int) {
	text := bodyparse.UnescapeForm(e.text[span.Start:span.End]) // findInText decodes any valid escapes that are left.
	if edits := e.findInText(text, nesting); len(edits) > 0 {
		e.replace(span.Start, span.End, url.QueryEscape(applyToText(text, edits)))
	}
}

// findInMultipart returns the edits for a multipart form. For a binary file, only the file name is redacted.
func (p *pass) findInMultipart(form string) []edit {
	e := editor{pass: p, text: form}
	for part := range bodyparse.FormParts(form) {
		// Spare the header of a field up to its file name, or a rule for "name" would mask the name of every field.
		header := part.Header.In(form)
		if part.Name != "" {
			_, header, _ = strings.Cut(header, "filename")
		}
		e.addAt(part.Header.End-len(header), p.findInText(header, 0))

		switch kind, text := part.Classify(form); {
		case p.isSensitive("", part.Name):
			e.replace(part.Content.Start, part.Content.End, payload.Mask)
		case kind == bodyparse.Binary, kind == bodyparse.Multipart && !bodyparse.IsText(jsonview.Bytes(text)):
			// Only a file can stay unread, and not one that is a text in an unknown charset.
			isText := strings.HasPrefix(bodyparse.MediaType(part.ContentType), "text/") ||
				!bodyparse.LooksBinary(jsonview.Bytes(text))
			if !part.IsFile || (isText && !isMedia(part.ContentType, text)) {
				p.fail()
			}
		default:
			edits := p.findInPart(part, kind, text)
			// The positions in a decoded text are not those in the form.
			if raw := part.Content.In(form); text != raw && (len(edits) > 0 || p.hasMisreadValue(raw, text)) {
				p.fail()
				return nil
			}
			e.addAt(part.Content.Start, edits)
		}
	}
	return e.edits
}

func (p *pass) findInPart(part bodyparse.FormPart, kind bodyparse.Kind, text string) []edit {
	if part.IsFile && !bodyparse.IsJSON(text) {
		return p.findInFile(kind, text)
	}
	return p.findInText(text, maxNesting)
}
