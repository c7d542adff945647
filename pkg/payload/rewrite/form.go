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

// readURLEncoded reads a form of the type application/x-www-form-urlencoded.
func (p *pass) readURLEncoded(text string, nesting int) []edit {
	e := editor{pass: p, text: text}
	for field := range bodyparse.URLEncodedFields(text) {
		// The reader of prose decodes any valid escapes that UnescapeForm leaves.
		name, value := bodyparse.UnescapeForm(field.Name.In(text)), bodyparse.UnescapeForm(field.Value.In(text))
		e.readEscaped(field.Name, nil, name, nesting)
		if label := p.labelFormField(name); !e.mask(label, field.Value, value) && field.Name != field.Value {
			e.readEscaped(field.Value, label, value, nesting)
		}
	}
	return e.edits
}

func (e *editor) readEscaped(span payload.Span, label *Label, text string, nesting int) {
	if edits := e.readValue(label, text, nesting); len(edits) > 0 {
		e.replace(span.Start, span.End, url.QueryEscape(applyToText(text, edits)))
	}
}

// labelFormField returns the label of a field of a form, which nests with brackets, as in user[password].
func (p *pass) labelFormField(name string) *Label {
	return p.label(strings.TrimRight(name, "[]"))
}

// readMultipart reads a multipart form. Of a binary file, only the name is read.
func (p *pass) readMultipart(form string) []edit {
	e := editor{pass: p, text: form}
	for part := range bodyparse.FormParts(form) {
		// Spare the header of a field up to its file name, or a rule for "name" would mask the name of every field.
		header := part.Header.In(form)
		if part.Name != "" {
			_, header, _ = strings.Cut(header, "filename")
		}
		e.addAt(part.Header.End-len(header), p.read(header, origin{}))

		label, raw := p.labelFormField(part.Name), part.Content.In(form)
		switch {
		case e.mask(label, part.Content, raw):
		case p.isMasking:
			kind := bodyparse.Sniff(part.ContentType, jsonview.Bytes(raw))
			isFile := part.IsFile || kind != bodyparse.Text
			e.addAt(part.Content.Start, p.read(raw, origin{nesting: maxNesting, kind: kind, isFile: isFile}))
		default:
			e.readPart(part, label)
		}
	}
	return e.edits
}

func (e *editor) readPart(part bodyparse.FormPart, label *Label) {
	kind, text := part.Classify(e.text)
	data := jsonview.Bytes(text)
	if kind == bodyparse.Binary || (kind == bodyparse.Multipart && !bodyparse.IsText(data)) {
		// Only a file can stay unread, and not one that is a text in an unknown charset.
		isText := strings.HasPrefix(bodyparse.MediaType(part.ContentType), "text/") || !bodyparse.LooksBinary(data)
		if !part.IsFile || (isText && !isMedia(part.ContentType, text)) {
			e.fail()
		}
		return
	}
	var edits []edit
	if part.IsFile || kind == bodyparse.CSV {
		edits = e.read(text, origin{nesting: maxNesting, kind: kind, isFile: true})
	} else {
		edits = e.readValue(label, text, maxNesting)
	}
	// The positions in a decoded text are not those in the form.
	if raw := part.Content.In(e.text); text != raw && (len(edits) > 0 || e.hasMisreadValue(raw, text)) {
		e.fail()
		return
	}
	e.addAt(part.Content.Start, edits)
}
