/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"
)

// maxCSVCommas limits the separators of a body that is parsed, because each field takes about 50 bytes.
const maxCSVCommas = 1 << 20

// readCSV usually takes the first of several lines for a header if it has only text, or the numbers 0, 1, 2 and so on.
func (b *frameBuilder) readCSV(data []byte) {
	if bytes.Count(data, []byte(",")) > maxCSVCommas {
		b.fail(ProblemTooLarge)
		return
	}
	if b.csv == nil {
		b.csv = bufio.NewReader(nil)
	}
	b.csv.Reset(bytes.NewReader(bytes.TrimPrefix(data, []byte(rawjson.ByteOrderMark))))
	defer b.csv.Reset(nil)
	reader := csv.NewReader(b.csv)
	reader.ReuseRecord = true

	var firstLine []string
	for !b.hasFailed() {
		line, err := reader.Read()
		switch {
		case errors.Is(err, io.EOF):
			b.endCSV(firstLine)
			return
		case errors.Is(err, csv.ErrFieldCount):
			b.fail(ProblemRagged)
		case err != nil:
			b.fail(ProblemMalformed)
		case len(line) > MaxColumns:
			b.fail(ProblemTooLarge)
		default:
			if firstLine == nil {
				firstLine = slices.Clone(line)
			}
			for _, field := range line {
				b.addElement(b.csvCell(field))
			}
		}
	}
}

// endCSV decides whether the first line, which was read like the others, is a header.
func (b *frameBuilder) endCSV(firstLine []string) {
	width := len(firstLine)
	if len(b.placed) <= width {
		b.endTensor("", 0, width, false)
		return
	}
	lines := len(b.placed) / width
	first, rest := b.placed[:width], b.placed[width:]
	// The first name is empty if pandas wrote its index.
	isText := !hasNumber(first) && isCategory(first[width-1]) && !slices.ContainsFunc(first[1:], isMissing)
	isNumbered := isNumberedHeader(firstLine)

	// Names over numbers are a header for certain. A single 0 is more likely to be a value.
	hasTwoReadings := isNumbered || isText && !hasNumber(rest) || !isText && hasTextOverNumber(first, rest)
	hasHeader := isText || isNumbered && width > 1
	if b.reading == otherReading {
		hasHeader = !hasHeader
	}
	if hasHeader {
		b.placed = slices.Delete(b.placed, 0, width)
	}
	b.endTensor("", 0, width, false)
	if hasTwoReadings {
		b.otherRows = lines - 1
		b.isAmbiguous = isText
	}
	if !hasHeader || b.hasFailed() {
		return
	}

	if hasTwoReadings {
		b.otherRows = lines
	}
	b.columns = b.columns[:0]
	for _, name := range firstLine {
		b.addColumns(strings.TrimSpace(name), 1)
	}
	b.dropNumberedNames()
}

func hasNumber(cells []placedCell) bool {
	return slices.ContainsFunc(cells, func(cell placedCell) bool { return cell.Kind == CellNumber })
}

func hasTextOverNumber(line, nextLine []placedCell) bool {
	for i, cell := range line {
		if isCategory(cell) && nextLine[i].Kind == CellNumber {
			return true
		}
	}
	return false
}

func isMissing(cell placedCell) bool {
	return cell.Kind == CellMissing
}

func isCategory(cell placedCell) bool {
	return cell.Kind == CellCategory
}

func isNumberedHeader(line []string) bool {
	for i, field := range line {
		if field != strconv.Itoa(i) {
			return false
		}
	}
	return true
}

func (b *frameBuilder) csvCell(field string) Cell {
	trimmed := strings.TrimSpace(field)
	switch trimmed {
	case "", "null", "NULL", "nan", "NaN", "inf", "-inf", "Infinity", "-Infinity":
		return Cell{}
	case "true", "True", "TRUE":
		return boolCell(true)
	case "false", "False", "FALSE":
		return boolCell(false)
	}
	// ParseFloat allocates each error, and accepts hexadecimal numbers.
	if !strings.ContainsFunc(trimmed, isNotDecimal) {
		if number, err := strconv.ParseFloat(trimmed, 64); err == nil {
			return b.decimalCell(number, trimmed)
		}
	}
	return b.textCell(field)
}

func isNotDecimal(r rune) bool {
	return (r < '0' || r > '9') && r != '.' && r != '-' && r != '+' && r != 'e' && r != 'E'
}
