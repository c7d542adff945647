/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

const csvSeparators = ",;\t"

// findInCSV returns the edits that redact text as CSV. Column names come from its headers or Source.FeatureNames.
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
		sensitive = rows.findNames()
	}
	// The first row of a known table may have names that read like sentences, such as "Annual gross salary in EUR".
	if sensitive == nil && isCSV && p.features == nil && len(header) > 1 && !rows.hasNumber() {
		sensitive = p.findColumns(header)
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
		widthAbove := len(rows.row)
		rows.scanRow()
		if isProse := !isCSV && p.features == nil && len(rows.row) != len(header); isProse {
			return nil, false
		}
		rows.rewriteRow(sensitive, nesting)
		// The rows above may be a title or another table. As this row may also be data, it only adds to what is masked.
		if !rows.isData(widthAbove) {
			sensitive = sensitive.union(rows.findNames())
		}
	}
	return rows.edits, true
}

// findBelowTitle returns the edits for a table that ends a text of unknown format.
func (p *pass) findBelowTitle(text string, nesting int) []edit {
	const maxAttempts = 16 // Each may read the rest of the text.

	start, attempts := 0, 0
	for line := range strings.Lines(text) {
		if start > 0 && strings.ContainsAny(line, csvSeparators) && p.rules.HasName(line) {
			if edits, isTable := p.findInCSV(text[start:], false, nesting); isTable {
				var whole editor
				whole.addAt(start, edits)
				return whole.edits
			}
			if attempts++; attempts == maxAttempts {
				break
			}
		}
		start += len(line)
	}
	return nil
}

// csvEditor collects the edits of a table, row by row.
type csvEditor struct {
	editor
	scanner bodyparse.CSVScanner
	// row holds the spans of the fields of the latest row, with their quotes.
	row []payload.Span
	// extent is the number of columns in which the rows above the latest one have values.
	extent int
}

func (s *csvEditor) hasMore() bool {
	return s.err == nil && s.scanner.More()
}

func (s *csvEditor) scanRow() {
	const fieldBytes = 32

	s.extent = max(s.extent, s.rowExtent())
	s.row = s.row[:0]
	for field := range s.scanner.Record() {
		if len(s.row) == cap(s.row) && !s.spend(len(s.row)*fieldBytes) {
			return
		}
		s.row = append(s.row, field)
	}
}

// rowExtent returns the number of fields up to the last one that has a value.
func (s *csvEditor) rowExtent() int {
	n := len(s.row)
	for n > 0 && strings.Trim(s.row[n-1].In(s.text), `" `) == "" {
		n--
	}
	return n
}

// isData reports whether the latest row has a number, and continues the table above it. A title is narrower than its
// header, or is filled up with empty fields.
func (s *csvEditor) isData(widthAbove int) bool {
	return len(s.row) == widthAbove && s.rowExtent() <= s.extent && s.hasNumber()
}

func (s *csvEditor) hasNumber() bool {
	return slices.ContainsFunc(s.row, func(field payload.Span) bool {
		text := strings.Trim(field.In(s.text), `"+-., `)
		return text != "" && strings.Trim(text, "0123456789.,") == ""
	})
}

// findNames returns the sensitive columns of the latest row, read as a header.
func (s *csvEditor) findNames() columns {
	if len(s.row) == 0 {
		return nil
	}
	line := s.text[s.row[0].Start:s.row[len(s.row)-1].End]
	if !s.rules.HasName(line) {
		return nil
	}
	names := make([]string, len(s.row))
	hasOtherSeparator := false
	for i, field := range s.row {
		names[i], _ = bodyparse.UnquoteCSV(field.In(s.text))
		name := strings.TrimSpace(names[i])
		isQuoted := len(names[i]) < field.End-field.Start && !strings.Contains(name, `"`)
		// A name may well have a comma, as in "weight, kg".
		if !isQuoted && (strings.ContainsAny(name, ";\t") || (len(s.row) == 1 && strings.Contains(name, ","))) {
			hasOtherSeparator = true
		}
	}
	// A title or a remark can hide the separator from the scanner. The rows are then masked whole.
	isSeparator := func(r rune) bool { return strings.ContainsRune(csvSeparators, r) }
	if hasOtherSeparator && s.findHeader(strings.FieldsFunc(line, isSeparator)) != nil {
		return columns{true}
	}
	return s.findHeader(names)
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
