/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// isBreak reports whether a line is empty, is a fence, or ends in a closing tag. Other text may follow a table there.
func isBreak(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || strings.HasPrefix(line, "```") || (line[len(line)-1] == '>' && strings.Contains(line, "</"))
}

var groupedNumber = regexp.MustCompile(`\b\d{1,3}(,\d{3})+\b`)

// isSentence reports whether a line after a break is prose. isPadded is true if spaces follow the table's separators.
func (t embeddedTable) isSentence(line string, isPadded bool) bool {
	line = strings.TrimRight(line, " \r\n")
	if strings.TrimRight(line, ".?:") == line || !strings.ContainsFunc(line, unicode.IsLetter) {
		return false
	}
	pieces := strings.Split(groupedNumber.ReplaceAllString(line, "0"), string(t.separator))
	if slices.ContainsFunc(pieces[1:], func(piece string) bool { return !strings.HasPrefix(piece, " ") }) {
		return false
	}
	// The rows of a padded table can pass those tests too, so its width or a cell without a word counts against prose.
	lacksWord := func(piece string) bool { return !strings.ContainsFunc(piece, unicode.IsLower) }
	return !isPadded || len(pieces) == 1 || (len(pieces) != t.width && !slices.ContainsFunc(pieces, lacksWord))
}

// otherTableWidth returns the width of a table whose header is the line from start to end, or 0 if the line may be a row.
func (s *rowScanner) otherTableWidth(table embeddedTable, start, end int) int {
	if line := s.text[start:end]; strings.ContainsFunc(line, unicode.IsDigit) || s.hasName(line) {
		return 0
	}
	next := s.scanRow(table, start, end)
	width := len(s.cells)
	if width < 2 || width == table.width || next == len(s.text) {
		return 0
	}
	if s.scanRow(table, next, next+len(lineAt(s.text, next))); len(s.cells) != width {
		return 0
	}
	return width
}
