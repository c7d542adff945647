/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// findInCSV returns the edits that redact text as CSV. Column names come from its first line or Source.FeatureNames.
// isCSV says that the format is known. If it is not, text is treated as CSV only if a column name is sensitive.
func (p *pass) findInCSV(text string, isCSV bool, nesting int) (edits []edit, isTable bool) {
	scanner := csvScanner{editor: editor{pass: p, text: text}, delimiter: findDelimiter(text)}
	scanner.scanRow()
	header := make([]string, len(scanner.row))
	isNumbered := len(header) > 1 // pandas numbers the columns that have no names.
	for i, field := range scanner.row {
		header[i] = scanner.unquote(field)
		isNumbered = isNumbered && header[i] == strconv.Itoa(i)
	}

	var sensitive columns
	if scanner.hasMore() && (isCSV || len(header) > 1) {
		sensitive = p.findHeader(header)
	}
	switch {
	case sensitive != nil:
		scanner.rewriteRow(nil, nesting)
	case p.features != nil && isNumbered:
		sensitive = p.features
	case p.features != nil, isCSV:
		sensitive = p.features
		scanner.rewriteRow(sensitive, nesting)
	default:
		return nil, false
	}

	for scanner.hasMore() {
		scanner.scanRow()
		if isProse := !isCSV && p.features == nil && len(scanner.row) != len(header); isProse {
			return nil, false
		}
		scanner.rewriteRow(sensitive, nesting)
	}
	return scanner.edits, true
}

// findDelimiter returns the first comma, semicolon or tab in the first line. The default is a comma.
func findDelimiter(text string) byte {
	firstLine, _, _ := strings.Cut(text, "\n")
	if i := strings.IndexAny(firstLine, ",;\t"); i >= 0 {
		return firstLine[i]
	}
	return ','
}

// csvScanner finds the fields of RFC 4180. Unlike encoding/csv, it gives their positions, and accepts any text.
type csvScanner struct {
	editor
	delimiter byte
	position  int
	// row holds the spans of the fields of the latest row, with their quotes.
	row []payload.Span
}

func (s *csvScanner) hasMore() bool {
	return s.err == nil && strings.TrimLeft(s.text[s.position:], "\r\n") != ""
}

func (s *csvScanner) scanRow() {
	const fieldBytes = 32

	s.position = len(s.text) - len(strings.TrimLeft(s.text[s.position:], "\r\n"))
	s.row = s.row[:0]
	for {
		start := s.position
		isQuoted := strings.HasPrefix(strings.TrimLeft(s.text[start:], " "), `"`)
		for isInQuotes := false; s.position < len(s.text); s.position++ {
			c := s.text[s.position]
			if !isInQuotes && (c == s.delimiter || c == '\n' || c == '\r') {
				break
			}
			if isQuoted && c == '"' {
				isInQuotes = !isInQuotes
			}
		}
		if len(s.row) == cap(s.row) && !s.spend(len(s.row)*fieldBytes) {
			return
		}
		s.row = append(s.row, payload.Span{Start: start, End: s.position})
		if s.position == len(s.text) || s.text[s.position] != s.delimiter {
			return
		}
		s.position++
	}
}

func (s *csvScanner) unquote(field payload.Span) string {
	text := s.text[field.Start:field.End]
	if inner, isQuoted := strings.CutPrefix(strings.TrimSpace(text), `"`); isQuoted {
		return strings.ReplaceAll(strings.TrimSuffix(inner, `"`), `""`, `"`)
	}
	return text
}

func (s *csvScanner) rewriteRow(sensitive columns, nesting int) {
	for i, field := range s.row {
		text := s.unquote(field)
		if sensitive.covers(i, len(s.row)) {
			s.replace(field.Start, field.End, payload.Mask)
		} else if rewritten := s.rewriteText(text, nesting); rewritten != text {
			if len(text) < field.End-field.Start {
				rewritten = `"` + strings.ReplaceAll(rewritten, `"`, `""`) + `"`
			}
			s.replace(field.Start, field.End, rewritten)
		}
	}
}
