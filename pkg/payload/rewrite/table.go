/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// tableSeparators divide the cells of CSV and of the tables of Markdown and SQL clients.
const tableSeparators = "|\t;,"

// isCode marks the bytes in headerBytes that no header has.
const isCode = 1 << len(tableSeparators)

// headerBytes has a bit for each of tableSeparators, and isCode.
var headerBytes = func() (table [256]uint8) {
	for i := range len(tableSeparators) {
		table[tableSeparators[i]] = 1 << i
	}
	for _, c := range []byte("={}<>") {
		table[c] = isCode
	}
	return table
}()

// embeddedTable is a table within prose. Nothing marks it but its shape, which lines of prose and code can have too.
type embeddedTable struct {
	separator byte
	width     int
	columns   *columns
	// isLoose is true if the header has spaces after its separators, or is indented, as prose and code are.
	isLoose bool
	// hasPlainHeader is true if the header is not indented, and its cells are single words.
	hasPlainHeader bool
}

// readTables reads the tables with a labelled column in prose, and returns the cells for which the
// words before them in the text are only the names of columns.
func (e *editor) readTables(nesting int) (cells []payload.Span) {
	rows := rowScanner{editor: e}
	previous := ""
	for start := 0; start < len(e.text) && e.err == nil; {
		line := lineAt(e.text, start)
		next := start + len(line)
		if next == len(e.text) {
			break
		}
		if endsParagraph := e.text[next] == '\n'; !endsParagraph {
			if table, isTable := rows.readHeader(start, line, previous); isTable {
				next, cells = rows.readRows(table, next, nesting, cells)
			}
		}
		if !isRuleLine(line) {
			previous = line
		}
		start = next
	}
	return cells
}

// lineAt returns the line that begins at start, with its line break.
func lineAt(text string, start int) string {
	if length := strings.IndexByte(text[start:], '\n'); length >= 0 {
		return text[start : start+length+1]
	}
	return text[start:]
}

// rowScanner splits the lines of a text into cells.
type rowScanner struct {
	*editor
	// cells are those of the latest row, without the spaces around them. hasPadding is true if one begins with a space.
	cells      []payload.Span
	hasPadding bool
	// strayQuotes counts the quotes that have joined lines which form no row.
	strayQuotes int
}

// scan reads the row that begins at start and does not go beyond end, and returns the offset of the next line.
func (s *rowScanner) scan(start, end int, separator byte) int {
	const cellBytes = 32

	s.cells, s.hasPadding = s.cells[:0], false
	text, last := s.text[start:end], 0
	scanner := bodyparse.NewSeparatedScanner(text, separator)
	for cell := range scanner.Record() {
		if len(s.cells) == cap(s.cells) && !s.spend(len(s.cells)*cellBytes) {
			break
		}
		last = cell.End
		content := strings.TrimLeft(cell.In(text), " ")
		s.hasPadding = s.hasPadding || (len(content) < cell.End-cell.Start && !strings.HasPrefix(content, `"`))
		cell.Start = start + cell.End - len(content)
		cell.End = cell.Start + len(strings.TrimRight(content, " "))
		s.cells = append(s.cells, cell)
	}
	return start + last + len(lineAt(s.text, start+last))
}

// readHeader reports whether a line is a header with a labelled column.
func (s *rowScanner) readHeader(start int, line, previous string) (table embeddedTable, isTable bool) {
	var separators uint8
	for _, c := range []byte(line) {
		separators |= headerBytes[c]
	}
	if separators == 0 || separators&isCode != 0 || isNumberedLine(line) {
		return table, false
	}
	for i, separator := range []byte(tableSeparators) {
		if separators&(1<<i) == 0 {
			continue
		}
		s.scan(start, start+len(line), separator)
		names := make([]string, len(s.cells))
		for i, cell := range s.cells {
			names[i], _ = bodyparse.UnquoteCSV(cell.In(s.text))
		}
		// A title can be filled up with empty cells.
		isBelowTitle := strings.IndexByte(strings.Trim(previous, tableSeparators+" \r\n"), separator) < 0
		continuesTable := !isBelowTitle && strings.Count(previous, string(separator)) == len(names)-1
		if (continuesTable && separator == '|') || !s.mayBeHeader(names, continuesTable) {
			continue
		}
		isIndented := line[0] == ' ' || (line[0] == '\t' && separator != '\t')
		table = embeddedTable{
			separator:      separator,
			width:          len(names),
			isLoose:        separator != '|' && (s.hasPadding || isIndented),
			hasPlainHeader: !isIndented && !slices.ContainsFunc(names, isNoWord),
		}
		if table.columns = s.labelHeader(names); table.columns != nil {
			return table, true
		}
	}
	return table, false
}

// isNumberedLine reports whether a line begins with its number, as in a listing.
func isNumberedLine(line string) bool {
	number, _, hasTab := strings.Cut(line, "\t")
	return hasTab && isNumber(number)
}

// mayBeHeader tells the names of columns from code and from data.
func (s *rowScanner) mayBeHeader(names []string, continuesTable bool) bool {
	count, hasNumber := 0, false
	for _, name := range names {
		isBalanced := strings.Count(name, "(") == strings.Count(name, ")") &&
			strings.Count(name, "[") == strings.Count(name, "]")
		if !isBalanced || (count == 0 && isNumber(name)) {
			return false
		}
		if name != "" {
			count++
		}
		hasNumber = hasNumber || isNumber(name)
	}
	if s.isMasking {
		return count > 1 && !hasNumber && !continuesTable
	}
	return count > 1 && (!hasNumber || !continuesTable)
}

// readRows reads the rows from start on, and returns the offset of the first line that is none. It appends to the
// result of readTables.
func (s *rowScanner) readRows(table embeddedTable, start, nesting int, cells []payload.Span) (int, []payload.Span) {
	// These bound the search for the quote that closes a cell of several lines.
	const maxRowBytes, maxStrayQuotes = 64 << 10, 8

	for isCertain, hasData := false, false; start < len(s.text) && s.err == nil; {
		line := lineAt(s.text, start)
		if isRuleLine(line) {
			start, isCertain = start+len(line), true
			continue
		}
		if strings.IndexByte(line, table.separator) < 0 {
			break
		}
		end := start + len(line)
		limit := end
		if s.strayQuotes < maxStrayQuotes {
			limit = min(len(s.text), end+maxRowBytes)
		}
		next := s.scan(start, limit, table.separator)
		if next > end && len(s.cells) != table.width {
			s.strayQuotes++
			next = s.scan(start, end, table.separator)
		}
		// A table of Markdown has a rule line, or a bar at the start of each line.
		isLoose := table.isLoose || s.hasPadding
		if table.separator == '|' {
			isLoose = !isCertain && s.hasPadding && !strings.HasPrefix(strings.TrimLeft(line, " "), "|")
		}
		isRow := isCertain && !isLoose
		if len(s.cells) == table.width {
			isRow = !isLoose || s.isLooseRow(table)
		}
		if !isRow && (!hasData || len(s.cells) != table.width) {
			break
		}
		if !isRow {
			start = next
			continue
		}
		for i, cell := range s.cells {
			s.readCell(cell, table.columns.at(i, len(s.cells)), nesting)
		}
		if !isLoose && len(s.cells) == table.width {
			if !hasData {
				cells = append(cells, s.cellsBelowHeader()...)
			}
			isCertain = true
		}
		hasData = true
		start = next
	}
	return start, cells
}

// cellsBelowHeader returns the cells of the first row up to one that may label the next, as in a table of keys and values.
func (s *rowScanner) cellsBelowHeader() []payload.Span {
	for i, cell := range s.cells {
		if s.label(clipName(cell.In(s.text))).hasHint() {
			return s.cells[:i]
		}
	}
	return s.cells
}

// isLooseRow reports whether the latest row is data, although it is spaced like prose.
func (s *rowScanner) isLooseRow(table embeddedTable) bool {
	isData := table.hasPlainHeader
	for i, cell := range s.cells {
		text, isLabelled := cell.In(s.text), table.columns.labels[i] != nil
		hasCode := strings.ContainsAny(text, "()=")
		if isLabelled && !hasCode && strings.ContainsAny(text, "0123456789") {
			return !s.isMasking || table.hasPlainHeader
		}
		isData = isData && !hasCode && (!isLabelled || !isPhrase(text))
	}
	return isData
}

// isPhrase reports whether a text has a later word in lower case, as a name or a place has not.
func isPhrase(text string) bool {
	_, rest, _ := strings.Cut(text, " ")
	return slices.ContainsFunc(strings.Fields(rest), func(word string) bool { return 'a' <= word[0] && word[0] <= 'z' })
}

func isNoWord(text string) bool {
	return text == "" || strings.ContainsAny(text, " ()=")
}

// isRuleLine reports whether a line only divides the rows of a table, as |---|---| does.
func isRuleLine(line string) bool {
	return strings.TrimLeft(line, "-+|: \r\n") == "" && strings.Contains(line, "-")
}

// maskTable is the reader of tables for a body or a file in Mask. It looks only at one that names a credential at its
// beginning, which spares all others a pass.
func (p *pass) maskTable(text string, from origin) []edit {
	const headBytes = 4 << 10

	if from.kind == bodyparse.Events || !p.hasName(text[:min(len(text), headBytes)]) {
		return nil
	}
	e := editor{pass: p, text: text}
	e.readTables(from.nesting - 1)
	return e.edits
}
