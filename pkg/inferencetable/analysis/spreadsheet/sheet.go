/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package spreadsheet reads tables as people save them, in CSV or in an Excel workbook, and writes workbooks.
package spreadsheet

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strings"
)

// sampleRows is the number of leading rows in which the header and the separator are looked for.
const sampleRows = 100

const (
	// MaxLineBytes bounds a line of a text file, and a cell of a workbook. Excel's cells have up to 32,767 characters.
	MaxLineBytes = 4 << 20
	// maxLineCells bounds the cells in a line of CSV, which take memory even if they are empty. Excel has 16,384 columns.
	maxLineCells = 100_000
)

// ErrEmpty means that a file has no cell with a value.
var ErrEmpty = errors.New("the file is empty")

// Row is a row of a sheet, without the spaces around its cells.
type Row struct {
	// Line counts from 1, as in an editor or a spreadsheet program.
	Line  int
	Cells []string
}

// extent returns the number of cells up to the last one that has a value.
func (r Row) extent() int {
	n := len(r.Cells)
	for n > 0 && r.Cells[n-1] == "" {
		n--
	}
	return n
}

// Sheet is a table with a header. It is not safe for concurrent use.
type Sheet struct {
	// Header has the names of the columns. A name can be empty.
	Header     []string
	HeaderLine int

	rows iter.Seq2[Row, error]
	// separator is 0 for a workbook.
	separator rune
	// habits has an element for each column. It is nil until an ambiguous cell needs it.
	habits []habit
}

// Open finds the table in a workbook, or in CSV with commas, semicolons or tabs. The content decides which it is. keys
// are names by which the header can be told from a title, if it has one of them.
//
// A workbook is held in memory. CSV is read from file each time that the rows are iterated.
func Open(file *io.SectionReader, keys ...string) (*Sheet, error) {
	start := make([]byte, 128)
	_, _ = file.ReadAt(start, 0) // The reader of CSV meets the same error.
	switch string(start[:4]) {
	case "PK\x03\x04":
		// Such an archive begins with its media type, uncompressed.
		if bytes.Contains(start, []byte("application/vnd.oasis.opendocument")) {
			return nil, errors.New("the file is in an OpenDocument format, such as .ods: save it as .xlsx or CSV")
		}
		return openWorkbook(file, keys)
	case "\xd0\xcf\x11\xe0":
		return nil, errors.New("the file is an .xls workbook, or has a password: save it as .xlsx, without a password")
	default:
		return openCSV(file, keys)
	}
}

// ErrTooLarge is the error of [Rereadable] for an input that exceeds the limit.
var ErrTooLarge = errors.New("the file is too large")

// Rereadable returns the content of a regular file without reading it. Any other input is read into memory.
func Rereadable(input io.Reader, maxBytes int64) (*io.SectionReader, error) {
	if file, isFile := input.(*os.File); isFile {
		info, statErr := file.Stat()
		offset, seekErr := file.Seek(0, io.SeekCurrent)
		if statErr == nil && seekErr == nil && info.Mode().IsRegular() {
			if info.Size()-offset > maxBytes {
				return nil, ErrTooLarge
			}
			return io.NewSectionReader(file, offset, info.Size()-offset), nil
		}
	}
	data, err := io.ReadAll(io.LimitReader(input, maxBytes+1))
	if int64(len(data)) > maxBytes {
		return nil, ErrTooLarge
	}
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data))), err
}

// Rows yields the rows below the header, each with a cell for every column. It skips empty rows and repetitions of the
// header. Cells is valid only until the next row. An error names the line, and is the last element.
func (s *Sheet) Rows() iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		padded := make([]string, len(s.Header))
		for row, err := range s.rows {
			// In a table of one column, "" is how pandas writes a missing value.
			isEmpty := row.extent() == 0 && len(s.Header) > 1
			switch {
			case err != nil:
			case row.Line <= s.HeaderLine, isEmpty, len(s.Header) > 1 && slices.Equal(row.Cells, s.Header):
				continue
			case s.separator == 0:
				clear(padded[copy(padded, row.Cells):])
				row.Cells = padded
			case len(row.Cells) != len(s.Header):
				err = fmt.Errorf("line %d: wrong number of fields: it has %d, and the header in line %d has %d. "+
					"Complete or remove the line, or put quotes around a value that contains %q",
					row.Line, len(row.Cells), s.HeaderLine, len(s.Header), s.separator)
			}
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// candidate is one way to read a file: a separator, or a sheet of a workbook.
type candidate struct {
	*Sheet
	hasKey bool
	// regularRows counts the sampled rows that have as many cells as the header. It is 0 for a single column.
	regularRows int
}

// findHeader takes the first row with a key for the header. Without one, it takes the first row that reaches as far to
// the right as most rows do, which a title does not.
func findHeader(rows iter.Seq2[Row, error], separator rune, keys []string) (candidate, error) {
	var sample []Row
	var extents []int
	failure := ErrEmpty
	for row, err := range rows {
		if err != nil {
			failure = err // If there is a header, Rows reports it.
			break
		}
		if row.extent() > 0 {
			sample, extents = append(sample, Row{row.Line, slices.Clone(row.Cells)}), append(extents, row.extent())
		}
		if len(sample) == sampleRows {
			break
		}
	}
	if len(sample) == 0 {
		return candidate{}, failure
	}

	isKey := func(cell string) bool { return slices.Contains(keys, fold(cell)) }
	index := slices.IndexFunc(sample, func(r Row) bool { return r.extent() > 1 && slices.ContainsFunc(r.Cells, isKey) })
	c := candidate{hasKey: index >= 0}
	if !c.hasKey {
		slices.Sort(extents)
		index = slices.IndexFunc(sample, func(r Row) bool { return r.extent() >= extents[(len(extents)-1)/2] })
	}
	c.Sheet = &Sheet{Header: sample[index].Cells, HeaderLine: sample[index].Line, rows: rows, separator: separator}
	for _, row := range sample {
		if len(row.Cells) == len(c.Header) && len(c.Header) > 1 {
			c.regularRows++
		}
	}
	if len(sample) == 1 && !c.hasKey && !errors.Is(failure, ErrEmpty) {
		return candidate{}, failure // The one row may be a title.
	}
	return c, nil
}

// fold returns what the spellings of a name have in common, such as request_id for "Request ID".
func fold(name string) string {
	return strings.ToLower(strings.ReplaceAll(name, " ", "_"))
}

// Respell returns a copy of header in which each of names is spelled exactly. A column may differ from its name in case,
// and in spaces for underscores, unless another column is an exact match. It is an error if the choice is ambiguous.
func Respell(header, names []string) ([]string, error) {
	counts := make(map[string]int)
	for _, column := range header {
		counts[column]++
	}
	isName := make(map[string]bool)
	unmatched := make(map[string][]string)
	for _, name := range names {
		if counts[name] > 1 {
			return nil, fmt.Errorf("the header has the column %.100q twice: rename or remove one", name)
		}
		if counts[name] == 0 && !isName[name] {
			unmatched[fold(name)] = append(unmatched[fold(name)], name)
		}
		isName[name] = true
	}

	respelled := slices.Clone(header)
	taken := make(map[string]string)
	for i, column := range header {
		matches := unmatched[fold(column)]
		if isName[column] || len(matches) == 0 {
			continue
		}
		if len(matches) > 1 {
			return nil, fmt.Errorf("the column %.100q of the header can be %.100q or %.100q: spell it exactly",
				column, matches[0], matches[1])
		}
		if other, isTaken := taken[matches[0]]; isTaken {
			return nil, fmt.Errorf("the columns %.100q and %.100q of the header can both be %.100q: spell one exactly",
				other, column, matches[0])
		}
		respelled[i], taken[matches[0]] = matches[0], column
	}
	return respelled, nil
}
