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

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// tableSeparators divide the cells of CSV and of the tables of Markdown and SQL clients.
const tableSeparators = "|\t;,"

// isCode marks the bytes in headerBytes that no header has, and endsLeadIn those after which one may begin.
const isCode, endsLeadIn = 1 << len(tableSeparators), 2 << len(tableSeparators)

// headerBytes has a bit for each of tableSeparators, and those above.
var headerBytes = [256]uint8{
	'|': 1, '\t': 2, ';': 4, ',': 8, '{': isCode, '}': isCode, '=': isCode | endsLeadIn, ':': endsLeadIn, '>': endsLeadIn,
}

func classify(line string) (classes uint8) {
	for _, c := range []byte(strings.TrimLeft(line, "\t")) {
		classes |= headerBytes[c]
	}
	return classes
}

// embeddedTable is a table within prose. Nothing marks it but its shape, which lines of prose and code can have too.
type embeddedTable struct {
	separator byte
	width     int
	columns   *columns
	// isLoose is true if the header has spaces after its separators, or is indented, as prose and code are.
	isLoose bool
	// hasPlainHeader is true if the header is not indented, and its cells are single words or head two rows.
	hasPlainHeader bool
	// isCertain is true if the header's line alone is evidence of a table, and hasGutter if cutGutter shortens it.
	isCertain, hasGutter bool
	header               string
}

func (t embeddedTable) isOdd(line string) bool {
	return strings.Count(line, string(t.separator)) != t.width-1
}

// readTables reads the tables with a labelled column in prose, and returns the cells for which the
// words before them in the text are only the names of columns. Unless it needsHints, only a line with a name matters.
func (e *editor) readTables(nesting int, needsHints bool) (cells []payload.Span) {
	rows := rowScanner{editor: e}
	previous := ""
	for start, name := 0, -1; start < len(e.text) && name != 0 && e.err == nil; {
		line := lineAt(e.text, start)
		next := start + len(line)
		if !needsHints && name <= start {
			_, name = e.Matcher.NextName(e.text, start)
		}
		if name <= next {
			if table, isTable := rows.findHeader(start, line, cutGutter(previous)); isTable {
				next, cells = rows.readRows(table, next, nesting, cells)
				line = ""
			} else if !e.isMasking && strings.Contains(previous, "|") {
				e.readKeyAndValue(line, next, nesting)
			}
		}
		if !strings.Contains(line, "-") || !isRuleLine(cutGutter(line)) {
			previous = line
		}
		start = next
	}
	return cells
}

// readKeyAndValue reads a line such as "| salary | 71 |", which ends at end.
func (e *editor) readKeyAndValue(line string, end, nesting int) {
	name, rest, _ := strings.Cut(strings.TrimLeft(cutGutter(line), "| "), "|")
	rest = strings.TrimLeft(rest, " ")
	if value := strings.TrimRight(rest, "| \r\n"); value != "" && !strings.Contains(value, "|") {
		cell := payload.Span{Start: end - len(rest), End: end - len(rest) + len(value)}
		e.readCell(cell, e.labelHeader([]string{name}, true).at(0, 1), nesting)
	}
}

// cutGutter removes the number of a line in a listing, and the marks of a quotation.
func cutGutter(line string) string {
	if line = cutLineNumber(line); strings.HasPrefix(line, ">") {
		return strings.TrimLeft(line, "> ")
	}
	return line
}

// cutOpeningQuotes removes the quotes before a line that enclose the whole table, and not a cell.
func cutOpeningQuotes(line string) string {
	if strings.HasPrefix(line, `"`) && strings.Count(line, `"`)%2 == 1 {
		return strings.TrimLeft(line, `"`)
	}
	return line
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
		cell.End = cell.Start + len(strings.TrimRight(content, " \r\n"))
		s.cells = append(s.cells, cell)
	}
	return start + last + len(lineAt(s.text, start+last))
}

// findHeader reports whether a line is a header with a labelled column, perhaps after a tag or a lead-in such as "Data:".
func (s *rowScanner) findHeader(start int, line, previous string) (table embeddedTable, isTable bool) {
	end, content := start+len(line), cutGutter(line)
	endsParagraph := strings.HasPrefix(s.text[end:], "\n") && strings.Count(line, " ") > strings.Count(line, ",")
	if end == len(s.text) || (endsParagraph && strings.Contains(line, ", ")) {
		return table, false
	}
	classes := classify(content)
	table, isTable = s.readHeader(end, cutOpeningQuotes(content), classes, previous)
	if (!isTable || table.isLoose) && classes%isCode != 0 && classes&endsLeadIn != 0 && content[0] != '|' &&
		(classes%isCode != headerBytes[','] || content[strings.LastIndexByte(content, ',')+1] > ' ') {
		from := strings.LastIndex(content, ", ") + 1 // A lead-in can have commas too.
		leadIn := strings.LastIndexAny(content[:from+max(0, strings.IndexAny(content[from:], tableSeparators))], ":=>")
		rest := cutOpeningQuotes(strings.TrimLeft(content[leadIn+1:], " '"))
		// A digit after a colon belongs to a time.
		if leadIn >= 0 && rest[0]-'0' >= 10 && !strings.Contains(rest, ", ") && !strings.ContainsAny(rest, "'`[") {
			other, isOther := s.readHeader(end, rest, classify(rest), previous)
			mark := string(other.separator)
			if isOther && other.isCertain && strings.Count(previous, mark) != strings.Count(line, mark) {
				table, isTable = other, true
			}
		}
	}
	table.header, table.hasGutter = line, len(content) < len(line)
	// The number may be the first cell of a row.
	return table, isTable && (!table.hasGutter || table.separator != '\t' || !strings.Contains(previous, "\t"))
}

// readHeader is findHeader for the part of a line that ends at end.
func (s *rowScanner) readHeader(end int, line string, classes uint8, previous string) (table embeddedTable, isTable bool) {
	for i, separator := range []byte(tableSeparators) {
		if classes&(1<<i) == 0 || (line[0] == '|' && separator != '|') {
			continue
		}
		below := lineAt(s.text, end)
		isMarkdown := separator == '|' && isMarkdownRule(below)
		// Most prose and code needs no scan, because it is a header only above a row of its own width.
		isRagged := separator == ',' && strings.Count(line, ",") != strings.Count(below, ",") && len(below) > len("...\r\n") &&
			strings.Contains(line, ", ") && !strings.Contains(s.text[end-len(line):end+len(below)], `"`)
		if !isMarkdown && (classes&isCode != 0 || isRagged) {
			continue
		}
		s.scan(end-len(line), end, separator)
		names := make([]string, len(s.cells))
		for i, cell := range s.cells {
			names[i], _ = bodyparse.UnquoteCSV(cell.In(s.text))
		}
		if isMarkdown {
			table = embeddedTable{separator: separator, width: len(names), columns: s.labelColumns(names), isCertain: true}
			return table, table.columns != nil
		}
		hasWidth := func(row string) bool { return strings.Count(row, string(separator)) == len(names)-1 }
		// A title can be filled up with empty cells.
		isBelowTitle := strings.IndexByte(strings.Trim(previous, tableSeparators+" \r\n"), separator) < 0
		isBelowProse := separator == ',' && strings.Contains(previous, ", ") && !strings.Contains(line, ", ")
		continuesTable := !isBelowTitle && !isBelowProse && hasWidth(previous)
		isMarkup := separator != '|' && s.hasPadding && strings.ContainsAny(line, "<>")
		if isMarkup || (continuesTable && separator == '|') || !s.mayBeHeader(names, continuesTable) {
			continue
		}
		isThousands := func(name string) bool { return len(name)-len(strings.TrimLeft(name, "0123456789")) == len("000") }
		isTight := !s.hasPadding && line[0] > ' ' && !slices.ContainsFunc(names, isThousands) // Not "a salary of 50,000".
		isIndented := line[0] == ' ' || (line[0] == '\t' && separator != '\t')
		hasTwoRows := hasWidth(below) && hasWidth(lineAt(s.text, end+len(below))) && !slices.Contains(names, "")
		table = embeddedTable{
			separator:      separator,
			width:          len(names),
			isLoose:        separator != '|' && (s.hasPadding || isIndented),
			hasPlainHeader: !isIndented && (!slices.ContainsFunc(names, isNoWord) || (hasTwoRows && !s.isMasking)),
			isCertain:      !continuesTable && (line[0] == '|' || isTight),
		}
		if table.columns = s.labelHeader(names, table.isCertain); table.columns != nil {
			return table, true
		}
	}
	return table, false
}

// mayBeHeader tells the names of columns from code and from data. Of all numbers, only a year may come first.
func (s *rowScanner) mayBeHeader(names []string, continuesTable bool) bool {
	count, hasNumber := 0, false
	for _, name := range names {
		isBalanced := strings.Count(name, "(") == strings.Count(name, ")") &&
			strings.Count(name, "[") == strings.Count(name, "]")
		if !isBalanced || (count == 0 && isNumber(name) && (len(name) != len("2000") || name[0] > '2')) {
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

// otherThanYear matches the digits that tell a row from a header.
var otherThanYear = regexp.MustCompile(`(^|\D)(\d{1,3}|\d{5,}|[03-9]\d{3})(\D|$)`)

// readRows reads the rows below a header from start on, and returns the offset at which the table ends. It appends to
// the result of readTables.
func (s *rowScanner) readRows(table embeddedTable, start, nesting int, cells []payload.Span) (int, []payload.Span) {
	const maxGapLines = 3

	separator, first := string(table.separator), start
	// followsBreak is true from a break to the next row. otherWidth is that of another table since the last break, or 0.
	// That table does not end this one, because a later chunk of a document may continue it.
	followsBreak, otherWidth, isPadded := false, 0, table.isLoose || separator == "|"
	for gap, hasData := 0, false; start < len(s.text) && gap < maxGapLines && s.err == nil; {
		line := lineAt(s.text, start)
		end, content := start+len(line), line
		if table.hasGutter {
			content = cutGutter(line)
		}
		if isRuleLine(content) || line == table.header {
			start, table.isCertain = end, table.isCertain || !table.isLoose
			continue
		}
		if separator == "|" && start > first && isMarkdownRule(lineAt(s.text, end)) {
			break
		}
		// Another table may begin here. If it may also be a row of this one, the columns of both apply.
		hasSeparator, labels := strings.Contains(content, separator), table.columns
		hasNames := separator != "|" && !s.isMasking && s.hasName(content) && !otherThanYear.MatchString(content)
		if gap > 0 || followsBreak || hasNames || table.isOdd(content) {
			below := lineAt(s.text, end)
			switch other, isHeader := s.findHeader(start, line, ""); {
			case isHeader && other.separator == table.separator && other.width == table.width:
				table.columns = table.columns.union(other.columns)
			case isHeader && (!hasSeparator || isRuleLine(below) || (table.isOdd(below) && !other.isOdd(below))):
				return start, cells
			case !isHeader && followsBreak && hasData && otherWidth == 0 && !table.isSentence(content, false):
				otherWidth = s.otherTableWidth(table, end-len(content), end)
			}
		}
		next := s.scanRow(table, end-len(content), end)
		isSentence := followsBreak && next == end && table.isSentence(content, isPadded || !hasData)
		isBelow := (followsBreak || gap > 0) && (hasData || table.isCertain)
		switch {
		case len(s.cells) == otherWidth && !s.hasName(s.text[start:next]):
			gap, end = 0, next
		case hasSeparator && !isSentence && s.isRow(table, content, hasData, gap):
			for i, cell := range s.cells {
				s.readCell(cell, labels.inRow(i, len(s.cells)), nesting)
			}
			if !hasData && len(s.cells) == table.width && (table.separator == '|' || (!table.isLoose && !s.hasPadding)) {
				cells = append(cells, s.cellsBelowHeader()...)
			}
			if len(s.cells) == table.width {
				otherWidth, isPadded = 0, isPadded || s.hasPadding
			}
			gap, hasData, followsBreak, end = 0, true, false, next
		case hasSeparator && isBelow && s.readAddedRow(table, content, nesting):
			gap, end = 0, next
		case !hasData && !table.isCertain && !table.hasPlainHeader:
			return first, cells
		case !hasSeparator || !hasData:
			gap++
		}
		if isBreak(content) {
			followsBreak, otherWidth = true, 0
		}
		start = end
	}
	return start, cells
}

// scanRow is scan for a row of a table. A quoted cell of CSV can continue beyond the end of its line.
func (s *rowScanner) scanRow(table embeddedTable, start, end int) (next int) {
	// These bound the search for the quote that closes a cell of several lines.
	const maxRowBytes, maxStrayQuotes = 64 << 10, 8

	isMarkdown := table.separator == '|' && strings.HasPrefix(strings.TrimLeft(s.text[start:end], " "), "|")
	if s.strayQuotes < maxStrayQuotes && !isMarkdown && strings.Contains(s.text[start:end], `"`) {
		next = s.scan(start, min(len(s.text), end+maxRowBytes), table.separator)
		if next == end || len(s.cells) == table.width {
			return next
		}
		s.strayQuotes++
	}
	s.scan(start, end, table.separator)
	return end
}

// isRow reports whether the latest line, which has the table's separator, is data. gap counts the lines without it above.
func (s *rowScanner) isRow(table embeddedTable, line string, hasData bool, gap int) bool {
	isLoose := table.isLoose || s.hasPadding
	if table.separator == '|' {
		isLoose = !table.isCertain && s.hasPadding && !strings.HasPrefix(strings.TrimLeft(line, " "), "|")
	}
	if len(s.cells) == table.width && (!isLoose || ((gap == 0 || !hasData) && s.isLooseRow(table))) {
		return true
	}
	if !hasData && !table.isCertain {
		return false
	}
	// Of the other lines, only a sentence stays, such as the question about the table, and prose or code after a gap.
	line, separator := strings.TrimSpace(line), string(table.separator)
	cells := strings.Split(line, separator)
	isSpaced := separator != "|" && len(cells)-1 == strings.Count(line+" ", separator+" ")
	isDatum := func(cell string) bool { return strings.ContainsAny(cell, "0123456789") && !isPhrase(cell) }
	isProse := slices.ContainsFunc(cells, isPhrase) || strings.ContainsAny(line, "(=") || (gap > 0 && !table.isLoose)
	isSentence := (isProse && gap > 0) || strings.TrimRight(line, ".?!:") != line
	isInTable := gap == 0 && table.isOdd(line) && !strings.HasSuffix(line, "?")
	return !isSpaced || !isSentence || isInTable || slices.ContainsFunc(cells, isDatum)
}

// isBreak reports whether a line is empty, is a fence, or ends in a closing tag. Other text may follow a table there.
func isBreak(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || strings.HasPrefix(line, "```") || (line[len(line)-1] == '>' && strings.Contains(line, "</"))
}

var groupedNumber = regexp.MustCompile(`\b\d{1,3}(,\d{3})+\b`)

// isSentence reports whether a line after a break is prose. isPadded is true if spaces may follow the separators.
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

// readAddedRow reads the latest line, which is prose below the table, if it has data all the same: "I forgot Eve, 88000."
func (s *rowScanner) readAddedRow(table embeddedTable, line string, nesting int) (isRow bool) {
	pieces := strings.Split(groupedNumber.ReplaceAllString(line, "0"), string(table.separator))
	isAligned := len(pieces) == table.width && len(s.cells) == table.width
	for i, piece := range pieces {
		if len(pieces) == table.width && table.columns.inRow(i, table.width).hasRules() {
			isRow = isRow || strings.ContainsFunc(piece, unicode.IsDigit)
		} else if i > 0 && bareNumber.MatchString(piece) && otherThanYear.MatchString(piece) {
			isRow, isAligned = true, false // The sentence's own commas may have moved the number out of its column.
		}
	}
	if !isRow {
		return false
	}
	for i, cell := range s.cells {
		label := table.columns.all
		if isAligned {
			label = table.columns.inRow(i, table.width)
		}
		s.readCell(cell, label, nesting)
	}
	return true
}

// bareNumber matches a number with any punctuation or currency sign around it.
var bareNumber = regexp.MustCompile(`^[^\pL\d]*\d[\d.,'’\pZ]*[^\pL\d]*$`)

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
	_, rest, _ := strings.Cut(strings.TrimSpace(text), " ")
	return slices.ContainsFunc(strings.Fields(rest), func(word string) bool { return 'a' <= word[0] && word[0] <= 'z' })
}

func isNoWord(text string) bool {
	return text == "" || strings.ContainsAny(text, " ()=<>")
}

// isRuleLine reports whether a line only divides the rows of a table, as |---|---| does.
func isRuleLine(line string) bool {
	return strings.Contains(line, "-") && strings.TrimLeft(line, "-+|:\\ \r\n") == ""
}

func isMarkdownRule(line string) bool {
	return strings.Contains(line, "--") && strings.Contains(line, "|") && isRuleLine(cutGutter(line))
}

// maskTable is the reader of tables for a body or a file in Mask. It looks only at one that names a credential at its
// beginning, which spares all others a pass.
func (p *pass) maskTable(text string, from origin) []edit {
	const headBytes = 4 << 10

	if from.kind == bodyparse.Events || !p.hasName(text[:min(len(text), headBytes)]) {
		return nil
	}
	e := editor{pass: p, text: text}
	e.readTables(from.nesting-1, true)
	return e.edits
}
