/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/decimalmark"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

func (p *parser) parseCSV(text string) layouts {
	var firstLine, line []string
	for scanner := bodyparse.NewCSVScanner(text); scanner.More() && !p.hasFailed(); line = line[:0] {
		for span := range scanner.Record() {
			field, isValid := bodyparse.UnquoteCSV(span.In(text))
			switch {
			case !isValid:
				return noLayout(ProblemMalformed)
			case len(line) == MaxColumns:
				return noLayout(ProblemTooLarge)
			}
			line = append(line, field)
			p.addCell(p.csvCell(field))
		}
		if firstLine == nil {
			firstLine = slices.Clone(line)
		} else if len(line) != len(firstLine) {
			return noLayout(ProblemRagged)
		}
	}
	if p.hasFailed() {
		return noLayout(p.problem)
	}
	if slices.ContainsFunc(p.cells, isNumberWithComma) {
		p.readDecimalCommas(text, len(firstLine))
	}
	return csvLayouts(firstLine, p.cells)
}

func isNumberWithComma(cell Cell) bool {
	return strings.Contains(cell.Category, ",") && decimalmark.Of(strings.TrimSpace(cell.Category)) != 0
}

// readDecimalCommas corrects the cells of a table in which numbers have commas. A number that can be read in two ways,
// such as 1,234 or 1.234, becomes a category unless the table shows its decimal mark.
func (p *parser) readDecimalCommas(text string, width int) {
	type number struct {
		index int
		field string
		fits  decimalmark.Set
	}
	var numbers []number
	var inTable decimalmark.Set
	inColumns := make([]decimalmark.Set, width)
	scanner := bodyparse.NewCSVScanner(text)
	for index := 0; scanner.More(); {
		for span := range scanner.Record() {
			field, _ := bodyparse.UnquoteCSV(span.In(text))
			if field = strings.TrimSpace(field); strings.ContainsAny(field, ".,") {
				fits := decimalmark.Of(field)
				numbers = append(numbers, number{index: index, field: field, fits: fits})
				// Several points are no evidence of a decimal comma: 10.100.200.250 is an address.
				if fits == decimalmark.Point || (fits == decimalmark.Comma && strings.Contains(field, ",")) {
					inColumns[index%width] |= fits
					inTable |= fits
				}
			}
			index++
		}
	}

	for _, n := range numbers {
		mark, inColumn, hasComma := n.fits, inColumns[n.index%width], strings.Contains(n.field, ",")
		if mark == decimalmark.Both && (hasComma || inTable&decimalmark.Comma != 0) {
			if mark = decimalmark.Decide(n.field, rune(scanner.Separator), inColumn, inTable); mark == 0 {
				p.cells[n.index] = p.textCell(n.field)
			}
		}
		if mark != 0 && (hasComma || inColumn == decimalmark.Comma) {
			p.cells[n.index] = p.csvCell(decimalmark.Normalize(n.field, mark))
		}
	}
}

// csvLayouts decides whether the first line is a header. cells has all lines, including the first. The first of several
// lines is probably a header if it has only text, or the numbers 0, 1, 2 and so on.
func csvLayouts(firstLine []string, cells []Cell) layouts {
	width := len(firstLine)
	if width == 0 {
		return noLayout(ProblemEmpty)
	}
	withoutHeader := arraySet{arrays: []array{{cells: cells, width: width}}, maxCells: len(cells)}.join()
	first, rest := cells[:width], cells[width:]
	// A redacted cell may have been a number. Headers are never redacted, so a line with such a cell is data.
	if len(rest) == 0 || slices.Contains(firstLine, payload.Mask) {
		return layouts{preferred: withoutHeader}
	}
	// Check whether the first line is all text, like a header. Allow an empty first cell, because pandas leaves its index
	// column unnamed.
	isText := !hasKind(first, CellNumber) && !hasKind(first[1:], CellMissing) && first[width-1].Kind == CellCategory
	isNumbered := isDefaultHeader(firstLine)

	names := make([]string, width)
	for i, name := range firstLine {
		names[i] = strings.Clone(strings.TrimSpace(name))
	}
	withHeader := table{columns: withoutHeader.columns, cells: rest}.withHeader(names)

	switch {
	case isText && hasKind(rest, CellNumber): // Names over numbers are a header for certain.
		return layouts{preferred: withHeader}
	case isText:
		return twoLayouts(withHeader, withoutHeader, true)
	case isNumbered && width > 1:
		return twoLayouts(withHeader, withoutHeader, false)
	case isNumbered, hasTextOverNumber(first, rest): // A single 0 is more likely to be a value.
		return twoLayouts(withoutHeader, withHeader, false)
	default:
		return layouts{preferred: withoutHeader}
	}
}

func twoLayouts(preferred, other table, isAsLikely bool) layouts {
	return layouts{
		preferred: preferred,
		alternative: alternative{
			rowCount:   other.rowCount(),
			isAsLikely: isAsLikely,
			arrange:    func() table { return other },
		},
	}
}

func hasKind(cells []Cell, kind CellKind) bool {
	return slices.ContainsFunc(cells, func(cell Cell) bool { return cell.Kind == kind })
}

func hasTextOverNumber(line, nextLine []Cell) bool {
	for i, cell := range line {
		if cell.Kind == CellCategory && nextLine[i].Kind == CellNumber {
			return true
		}
	}
	return false
}

func (p *parser) csvCell(field string) Cell {
	cell := ParseCell(field)
	if cell.Kind == CellCategory {
		return p.textCell(cell.Category)
	}
	return cell
}

// ParseCell converts a CSV field to a number, a category or a missing value. A category shares the field's memory.
func ParseCell(field string) Cell {
	trimmed := strings.TrimSpace(field)
	switch trimmed {
	case "", "null", "NULL", "nan", "NaN", "inf", "-inf", "Infinity", "-Infinity":
		return Cell{}
	case "true", "True", "TRUE":
		return BoolCell(true)
	case "false", "False", "FALSE":
		return BoolCell(false)
	}
	// Check the characters first, because ParseFloat allocates on each failure and would accept hexadecimal numbers.
	if !strings.ContainsFunc(trimmed, isNotDecimal) {
		number, err := strconv.ParseFloat(trimmed, 64)
		if isLargeInteger(trimmed, number) {
			field = trimmed
		} else if err == nil {
			return NumberCell(number)
		}
	}
	return Cell{Kind: CellCategory, Category: field}
}

func isNotDecimal(r rune) bool {
	return (r < '0' || r > '9') && r != '.' && r != '-' && r != '+' && r != 'e' && r != 'E'
}
