/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bodyparse

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"iter"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// Documents yields the ranges of the objects and arrays that follow each other in a text. It validates nothing.
func Documents(text string) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		for rest := text; ; {
			if rest = strings.TrimLeft(rest, jsonview.LeadingSpace); rest == "" {
				return
			}
			size := len(rest)
			if jsonview.StartsWithContainer(rest) {
				var scanner jsonview.ValueScanner
				size, _ = scanner.Scan(rest)
			}
			start := len(text) - len(rest)
			if !yield(Span{Start: start, End: start + size}) {
				return
			}
			rest = rest[size:]
		}
	}
}

// IsOneObject reports, without parsing it, that a whole body is a single JSON object. Any other may be a stream.
func IsOneObject(contentType string, data []byte) bool {
	text := jsonview.View(data)
	return strings.HasPrefix(text, "{") && Declared(contentType) == JSON && !strings.Contains(text, "\n{")
}

// IsJSON reports whether text is a JSON string, or a sequence of JSON objects and arrays, of which the last may be
// truncated. It checks the syntax strictly, because gjson silently skips invalid input.
func IsJSON(text string) bool {
	if !jsonview.StartsWithContainer(text) {
		return strings.HasPrefix(text, `"`) && jsonview.IsValid(text)
	}
	for span := range Documents(text) {
		if document := text[span.Start:span.End]; !jsonview.StartsWithContainer(document) || !isJSONPrefix(document) {
			return false
		}
	}
	return true
}

// IsBracketedText tells a text such as "[INFO] Ready" from malformed JSON. Ask it if [IsJSON] rejects the kind [JSON].
func IsBracketedText(text string) bool {
	rest, isArray := strings.CutPrefix(strings.TrimLeft(text, jsonview.LeadingSpace), "[")
	return isArray && !jsonview.StartsWithContainer(rest) && !strings.HasPrefix(rest, `"`)
}

func isJSONPrefix(text string) bool {
	if jsonview.IsValid(text) {
		return true
	}
	finite := bytes.NewBufferString(jsonview.ReplaceNonFinite(text))
	decoder := jsontext.NewDecoder(finite, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if _, err := decoder.ReadValue(); err != nil {
		return errors.Is(err, io.ErrUnexpectedEOF)
	}
	_, err := decoder.ReadToken()
	return errors.Is(err, io.EOF)
}
