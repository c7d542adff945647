/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"iter"
	"net/url"
	"strings"
)

// URLEncodedField is a field of a form of the type application/x-www-form-urlencoded. Both parts are still escaped.
type URLEncodedField struct {
	Name, Value Span
}

// IsURLEncoded recognizes a form by its shape, because curl gives any body the content type of a form.
func IsURLEncoded(text string) bool {
	name, _, hasValue := strings.Cut(text, "=")
	return hasValue && !strings.ContainsAny(name, `/,"<`) && !strings.ContainsAny(strings.TrimSpace(text), " \t\r\n")
}

// URLEncodedFields yields the fields of a text for which [IsURLEncoded] is true.
func URLEncodedFields(text string) iter.Seq[URLEncodedField] {
	return func(yield func(URLEncodedField) bool) {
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
