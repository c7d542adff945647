/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spreadsheet

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Text returns the content of a text file from its start, as its byte order mark says, and otherwise unchanged.
func Text(file *io.SectionReader) io.Reader {
	return transform.NewReader(io.NewSectionReader(file, 0, file.Size()), unicode.BOMOverride(transform.Nop))
}

// openCSV chooses the separator that shows a key in the header, or else the one that gives the most regular table.
func openCSV(file *io.SectionReader, keys []string) (*Sheet, error) {
	best, bestErr := findHeader(readCSV(file, ','), ',', keys)
	for _, separator := range ";\t" {
		c, err := findHeader(readCSV(file, separator), separator, keys)
		// Commas lose a tie, because decimal commas can make a regular table too.
		isBetter := (c.hasKey && !best.hasKey) || (c.hasKey == best.hasKey && c.regularRows >= max(best.regularRows, 1))
		if err == nil && isBetter {
			best, bestErr = c, nil
		}
	}
	return best.Sheet, bestErr
}

func readCSV(file *io.SectionReader, separator rune) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		reader := csv.NewReader(&tidyReader{text: Text(file), separator: byte(separator)})
		reader.Comma, reader.FieldsPerRecord, reader.ReuseRecord = separator, -1, true
		for {
			cells, err := reader.Read()
			if errors.Is(err, io.EOF) {
				return
			}
			row := Row{Cells: cells}
			if parseErr, isSyntax := errors.AsType[*csv.ParseError](err); isSyntax {
				err = fmt.Errorf("line %d: %w: put quotes around the whole value, and double each quote in it",
					parseErr.StartLine, parseErr.Err)
			} else if err == nil {
				row.Line, _ = reader.FieldPos(0)
			}
			for i, cell := range cells {
				if !utf8.ValidString(cell) {
					err = cmp.Or(err, fmt.Errorf("line %d: %w", row.Line, errNotUTF8))
				}
				cells[i] = strings.TrimSpace(cell)
			}
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

var errNotUTF8 = errors.New(`the file is not in UTF-8: save it as "CSV UTF-8", or as .xlsx`)

// tidyReader removes what package csv refuses or misreads: spaces outside the quotes of a cell, and a carriage return
// that ends a line alone. It also limits a line, which that package reads whole.
type tidyReader struct {
	text      io.Reader
	separator byte
	// previous is the last byte that was not a dropped space, or 0 at the start.
	previous byte
	isQuoted bool
	// lineBreaks counts all line breaks so far, and linesBefore those before the current line, which can quote some.
	lineBreaks, linesBefore int
	lineBytes, lineCells    int
}

func (t *tidyReader) Read(p []byte) (int, error) {
	n, err := t.text.Read(p)
	kept := p[:0]
	for _, char := range p[:n] {
		previous := t.previous
		t.previous = char
		switch {
		case char == 0: // No text has this character, but UTF-16 without a byte order mark does.
			return 0, errNotUTF8
		case char == '"':
			t.isQuoted = !t.isQuoted
		case t.isQuoted:
		case char == ' ' && (previous == t.separator || previous == '"' || previous == '\n' || previous == 0):
			t.previous = previous
			continue
		case char == '\n' && previous == '\r':
			continue
		case char == '\r':
			char = '\n'
		}
		if err := t.count(char); err != nil {
			return len(kept), err
		}
		kept = append(kept, char)
	}
	return len(kept), err
}

// count adds a byte to the current line.
func (t *tidyReader) count(char byte) error {
	if char == '\n' {
		t.lineBreaks++
	}
	switch {
	case char == '\n' && !t.isQuoted:
		t.linesBefore, t.lineBytes, t.lineCells = t.lineBreaks, 0, 0
		return nil
	case char == t.separator && !t.isQuoted:
		t.lineCells++
	}
	if t.lineBytes++; t.lineBytes > MaxLineBytes || t.lineCells >= maxLineCells {
		return fmt.Errorf("line %d: it exceeds %d MiB or %d cells: shorten it, or close its quotes",
			t.linesBefore+1, MaxLineBytes>>20, maxLineCells)
	}
	return nil
}
