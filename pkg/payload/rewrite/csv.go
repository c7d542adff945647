/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// findInCSV returns the edits that redact text as CSV. Column names come from its first line or Source.FeatureNames.
// isCSV says that the format is known. If it is not, text is treated as CSV only if a column name is sensitive.
func (p *pass) findInCSV(text string, isCSV bool, nesting int) (edits []edit, isTable bool) {
	rows := csvEditor{editor: editor{pass: p, text: text}, scanner: bodyparse.NewCSVScanner(text)}
	rows.scanRow()
	header := make([]string, len(rows.row))
	isNumbered := len(header) > 1 // pandas numbers the columns that have no names.
	for i, field := range rows.row {
		header[i], _ = bodyparse.UnquoteCSV(field.In(text))
		isNumbered = isNumbered && header[i] == strconv.Itoa(i)
	}

	var sensitive columns
	if rows.hasMore() && (isCSV || len(header) > 1) {
		sensitive = p.findHeader(header)
		// A remark below the header makes a table look like one column. Its rows are then masked whole.
		isSeparator := func(r rune) bool { return r == ';' || r == '\t' }
		if len(header) == 1 && p.findHeader(strings.FieldsFunc(rows.row[0].In(text), isSeparator)) != nil {
			sensitive = columns{true}
		}
	}
	switch {
	case sensitive != nil:
		rows.rewriteRow(nil, nesting)
	case p.features != nil && isNumbered:
		sensitive = p.features
	case p.features != nil, isCSV:
		sensitive = p.features
		rows.rewriteRow(sensitive, nesting)
	default:
		return nil, false
	}

	for rows.hasMore() {
		rows.scanRow()
		if isProse := !isCSV && p.features == nil && len(rows.row) != len(header); isProse {
			return nil, false
		}
		rows.rewriteRow(sensitive, nesting)
	}
	return rows.edits, true
}

// csvEditor collects the edits of a table, row by row.
type csvEditor struct {
	editor
	scanner bodyparse.CSVScanner
	// row holds the spans of the fields of the latest row, with their quotes.
	row []payload.Span
}

func (s *csvEditor) hasMore() bool {
	return s.err == nil && s.scanner.More()
}

func (s *csvEditor) scanRow() {
	const fieldBytes = 32

	s.row = s.row[:0]
	for field := range s.scanner.Record() {
		if len(s.row) == cap(s.row) && !s.spend(len(s.row)*fieldBytes) {
			return
		}
		s.row = append(s.row, field)
	}
}

func (s *csvEditor) rewriteRow(sensitive columns, nesting int) {
	for i, field := range s.row {
		text, _ := bodyparse.UnquoteCSV(field.In(s.text))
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
