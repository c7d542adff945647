/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bodyparse

import (
	"io"
	"iter"
	"mime"
	"mime/quotedprintable"
	"net/url"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// FormPart is a field or a file of a multipart form. A preamble is a part without a header, and what follows the last
// boundary is a part with only a header.
type FormPart struct {
	// Name is empty if the header has none, or is invalid.
	Name, FileName, ContentType string
	IsFile                      bool
	Header, Content             Span

	isQuotedPrintable bool
}

// findBoundary returns the offset of a form's first boundary, or -1. It tells a form from a text that begins with
// dashes, such as a PEM key or a comment in SQL.
func findBoundary(text string) int {
	const maxHeadBytes = 1 << 10

	head := text[:min(len(text), maxHeadBytes)]
	start, header := len(head)-len(strings.TrimLeft(head, "\r\n")), "\r\ncontent-"
	if !strings.HasPrefix(head[start:], "--") {
		// RFC 2046 allows a preamble.
		preamble, _, hasBoundary := strings.Cut(head, "\r\n--")
		if !hasBoundary {
			return -1
		}
		start, header = len(preamble)+len("\r\n"), "\r\ncontent-disposition: form-data"
	}
	if !strings.Contains(strings.ToLower(head[start:]), header) {
		return -1
	}
	return start
}

// FormParts yields the parts of a multipart form, and nothing for another body. The boundary is taken from the body.
func FormParts(form string) iter.Seq[FormPart] {
	return func(yield func(FormPart) bool) {
		boundary := findBoundary(form)
		if boundary < 0 {
			return
		}
		preamble := strings.TrimRight(form[:boundary], "\r\n")
		if preamble != "" && !yield(FormPart{Content: Span{0, len(preamble)}}) {
			return
		}
		firstLine, rest, _ := strings.Cut(form[boundary:], "\r\n")
		delimiter := "\r\n" + strings.TrimRight(firstLine, " \t")
		start := len(form) - len(rest)
		for text := range strings.SplitSeq(rest, delimiter) {
			end := start + len(text)
			header, content, _ := strings.Cut(text, "\r\n\r\n")
			part := parsePartHeader(header)
			part.Header, part.Content = Span{start, start + len(header)}, Span{end - len(content), end}
			if !yield(part) {
				return
			}
			start = end + len(delimiter)
		}
	}
}

func parsePartHeader(header string) FormPart {
	part := FormPart{IsFile: strings.Contains(header, "filename")}
	for line := range strings.Lines(header) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), ":"); {
		case strings.EqualFold(key, "Content-Disposition") && part.Name == "":
			_, parameters, _ := mime.ParseMediaType(value) // An invalid header has no parameters.
			part.Name, part.FileName = parameters["name"], parameters["filename"]
		case strings.EqualFold(key, "Content-Type"):
			part.ContentType = value
		case strings.EqualFold(key, "Content-Transfer-Encoding"):
			part.isQuotedPrintable = strings.EqualFold(strings.TrimSpace(value), "quoted-printable")
		}
	}
	return part
}

// Classify is [Classify] for the content of a part of form.
func (p FormPart) Classify(form string) (kind Kind, text string) {
	data := jsonview.Bytes(p.Content.In(form))
	if p.isQuotedPrintable {
		data, _ = io.ReadAll(quotedprintable.NewReader(strings.NewReader(p.Content.In(form)))) // It may be truncated.
	}
	return Classify(p.ContentType, data)
}

// URLEncodedField is a field of a form of the type application/x-www-form-urlencoded. Both parts are still escaped.
type URLEncodedField struct {
	Name, Value Span
}

// IsURLEncoded recognizes a form by its shape, because curl gives any body the content type of a form.
func IsURLEncoded(text string) bool {
	end := strings.IndexAny(text, `=/,"<`)
	return end >= 0 && text[end] == '=' && !strings.ContainsAny(strings.TrimSpace(text), " \t\r\n")
}

// URLEncodedFields yields the fields of a body of the kind [URLEncoded], and nothing for another text.
func URLEncodedFields(text string) iter.Seq[URLEncodedField] {
	return func(yield func(URLEncodedField) bool) {
		if !IsURLEncoded(text) {
			return
		}
		start := 0
		for field := range strings.SplitSeq(strings.TrimRight(text, "\r\n"), "&") {
			end := start + len(field)
			name, value, _ := strings.Cut(field, "=")
			if !yield(URLEncodedField{Name: Span{start, start + len(name)}, Value: Span{end - len(value), end}}) {
				return
			}
			start = end + len("&")
		}
	}
}

// UnescapeForm decodes a name or a value of a URL-encoded form. If an escape is invalid, it decodes only the spaces.
func UnescapeForm(escaped string) string {
	if text, err := url.QueryUnescape(escaped); err == nil {
		return text
	}
	return strings.ReplaceAll(escaped, "+", " ")
}
